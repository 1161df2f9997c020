//! Records as bytes. Numbers are as good as random, so they and their outcomes are packed into as few bits as they span, which is fast;
//! all else repeats itself, and is deflated.

use std::io::{Read, Write};

use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};

use crate::records::{Records, Start};

/// Most records that are read at once, and most bytes that their heads and texts inflate to.
const MAX_RECORDS: usize = 1 << 20;
const MAX_INFLATED: u64 = 256 << 20;

/// Bytes that are no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the block's records are malformed")]
pub struct BadColumns;

/// MessagePack, by these names.
#[derive(Serialize, Deserialize)]
struct Columns {
    records: usize,
    numbers: Packed,
    outcomes: Packed,
    /// [`Shared`], deflated.
    #[serde(with = "serde_bytes")]
    shared: Vec<u8>,
}

/// Each value less the least one, in so many bits, the lowest bit first.
#[derive(Serialize, Deserialize)]
struct Packed {
    least: u64,
    bits: u32,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
}

/// What records share: texts, and a column for each field of the heads.
#[derive(Default, Serialize, Deserialize)]
struct Shared<Texts, Text> {
    contexts: Texts,
    outcomes: Texts,
    ids: Text,
    /// Since the head before.
    ms: Vec<i64>,
    micros: Vec<u32>,
    context: Vec<u32>,
    id_bytes: Vec<usize>,
    records: Vec<usize>,
}

// === impl Records ===

impl Records {
    /// As they are sent and stored.
    pub fn encode(&self) -> Vec<u8> {
        let (contexts, outcomes, ids) = (self.contexts(), self.outcomes(), self.ids.as_str());
        let (mut shared, mut before) = (Shared { contexts, outcomes, ids, ..Shared::default() }, 0u64);
        for head in self.heads() {
            shared.ms.push(head.at_ms.wrapping_sub(before).cast_signed());
            before = head.at_ms;
            shared.micros.push(head.micros);
            shared.context.push(head.context as u32);
            shared.id_bytes.push(head.id.len());
            shared.records.push(head.rows.len());
        }
        let mut deflated = DeflateEncoder::new(Vec::new(), Compression::new(2));
        let shared = deflated.write_all(&pack(&shared)).and_then(|()| deflated.finish()).expect("memory takes all");
        let (numbers, outcomes) = (Packed::of(&self.numbers), Packed::of(&self.outcome_of));
        pack(&Columns { records: self.len(), numbers, outcomes, shared })
    }

    /// Reads them.
    pub fn decode(bytes: &[u8]) -> Result<Records, BadColumns> {
        Ok(Records::decode_if(bytes, None)?.expect("nothing was looked for"))
    }

    /// Reads them, unless a number is looked for that none of them has. That is found out at a fraction of the cost.
    pub fn decode_if(bytes: &[u8], number: Option<u64>) -> Result<Option<Records>, BadColumns> {
        let columns: Columns = rmp_serde::from_slice(bytes).map_err(|_| BadColumns)?;
        let numbers: Vec<u64> = columns.numbers.values(columns.records)?.collect();
        if number.is_some_and(|number| !numbers.contains(&number)) {
            return Ok(None);
        }
        let mut inflated = Vec::new();
        let mut reader = DeflateDecoder::new(columns.shared.as_slice()).take(MAX_INFLATED);
        reader.read_to_end(&mut inflated).map_err(|_| BadColumns)?;
        let shared: Shared<Vec<String>, String> = rmp_serde::from_slice(&inflated).map_err(|_| BadColumns)?;
        let heads = shared.heads(columns.records).ok_or(BadColumns)?;
        let outcome_of = columns.outcomes.values(columns.records)?;
        let outcome_of: Vec<u32> = outcome_of.map(|at| u32::try_from(at).unwrap_or(u32::MAX)).collect();
        let Shared { contexts, outcomes, ids, .. } = shared;
        if outcome_of.iter().max().is_some_and(|last| *last as usize >= outcomes.len()) {
            return Err(BadColumns);
        }
        Ok(Some(Records { contexts, outcomes, heads, ids, numbers, outcome_of }))
    }
}

fn pack(value: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec_named(value).expect("memory takes all")
}

// === impl Shared ===

impl Shared<Vec<String>, String> {
    /// The heads, if they are those of so many records and refer to what is there.
    fn heads(&self, records: usize) -> Option<Vec<Start>> {
        let (mut heads, mut at_ms, mut id, mut row) = (Vec::with_capacity(self.ms.len()), 0u64, 0usize, 0usize);
        for (at, ms) in self.ms.iter().enumerate() {
            at_ms = at_ms.wrapping_add_signed(*ms);
            let context = self.context.get(at).filter(|context| (**context as usize) < self.contexts.len())?;
            heads.push(Start { at_ms, micros: *self.micros.get(at)?, context: *context, id, row });
            id = id.checked_add(*self.id_bytes.get(at)?).filter(|end| self.ids.is_char_boundary(*end))?;
            row = row.checked_add(*self.records.get(at)?)?;
        }
        (id == self.ids.len() && row == records).then_some(heads)
    }
}

// === impl Packed ===

impl Packed {
    fn of<T: Copy + Into<u64>>(values: &[T]) -> Packed {
        let values = || values.iter().map(|value| (*value).into());
        let (least, most) = values().fold((u64::MAX, 0), |(least, most), value| (value.min(least), value.max(most)));
        let bits = u64::BITS - most.saturating_sub(least).leading_zeros();
        let length = (values().len() * bits as usize).div_ceil(8);
        let (mut bytes, mut waiting, mut count) = (Vec::with_capacity(length + 8), 0u128, 0);
        for value in values() {
            waiting |= u128::from(value - least) << count;
            count += bits;
            if count >= u64::BITS {
                bytes.extend_from_slice(&(waiting as u64).to_le_bytes());
                (waiting, count) = (waiting >> u64::BITS, count - u64::BITS);
            }
        }
        bytes.extend_from_slice(&(waiting as u64).to_le_bytes());
        bytes.truncate(length);
        Packed { least, bits, bytes }
    }

    fn values(&self, count: usize) -> Result<impl Iterator<Item = u64> + '_, BadColumns> {
        let bits = self.bits as usize;
        if count > MAX_RECORDS || self.bits > u64::BITS || self.bytes.len() != (count * bits).div_ceil(8) {
            return Err(BadColumns);
        }
        let mask = (1u128 << bits) - 1;
        Ok((0..count).map(move |at| {
            let rest = &self.bytes[at * bits / 8..];
            let word = rest.first_chunk().copied().unwrap_or_else(|| {
                let mut last = [0; 16];
                last[..rest.len()].copy_from_slice(rest);
                last
            });
            self.least.wrapping_add(((u128::from_le_bytes(word) >> (at * bits % 8)) & mask) as u64)
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::Record;
    use crate::records::tests::any_records;

    proptest! {
        #[test]
        fn records_read_back_and_are_passed_over_without_the_number(records in any_records()) {
            let (bytes, number) = (records.encode(), 12_015_550_101);
            let has_it = records.iter().any(|record| record.number == number);
            prop_assert_eq!(Records::decode_if(&bytes, Some(number)), Ok(has_it.then(|| records.clone())));
            prop_assert_eq!(Records::decode(&bytes), Ok(records));
        }

        #[test]
        fn damaged_bytes_are_refused_or_are_records(records in any_records(), at: prop::sample::Index, byte: u8) {
            let mut bytes = records.encode();
            *at.get_mut(&mut bytes) = byte;
            if let Ok(read) = Records::decode(&bytes) {
                prop_assert_eq!(read.iter().count(), read.len());
            }
        }
    }

    #[test]
    fn a_number_of_a_bulk_takes_under_five_bytes() {
        let record = |at: u64| Record {
            number: 12_000_000_000 + at.wrapping_mul(0x9e37_79b9_7f4a_7c15) % 8_000_000_000,
            outcome: if at.is_multiple_of(3) { "listed" } else { "clear" },
            at_ms: at / 1_000,
            ..Record::default()
        };
        assert!((0..10_000).map(record).collect::<Records>().encode().len() < 45_000);
    }
}
