//! From feature level 7, a backup has one line for many numbers whose only answer is the same deactivation. That takes
//! about 8 bytes a number, instead of 193.

use std::collections::BTreeMap;

use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::reassigned::{AnswerKind, AnswerLog, ReassignedAnswer};
use dnc_core::shard::record::Record;

/// Limits the memory of a backup to about 8 MB.
const MAX_BUFFERED_NUMBERS: usize = 1 << 20;
/// Keeps a line far below the size limit of a restore.
const MAX_NUMBERS_PER_LINE: usize = 8_000;

/// The numbers that wait for their lines.
#[derive(Default)]
pub struct DeactivationGroups {
    groups: BTreeMap<(TenantId, ReassignedAnswer), Vec<PhoneNumber>>,
    count: usize,
}

/// The content of one line.
pub struct DeactivationLine {
    /// The record of the lowest number.
    pub first: Record,
    /// The difference from each further number to the one before it.
    pub steps: Vec<u64>,
}

impl DeactivationGroups {
    /// Takes a record that can share a line, and returns any other.
    pub fn offer(&mut self, record: Record) -> Option<Record> {
        match &record {
            Record::Answers { tenant, number, answers: AnswerLog(answers) }
                if answers.len() == 1 && answers[0].kind == AnswerKind::Deactivated =>
            {
                self.groups.entry((*tenant, answers[0])).or_default().push(*number);
                self.count += 1;
                None
            }
            _ => Some(record),
        }
    }

    pub fn is_full(&self) -> bool {
        self.count >= MAX_BUFFERED_NUMBERS
    }

    pub fn take_lines(&mut self) -> Vec<DeactivationLine> {
        let mut lines = Vec::new();
        for ((tenant, answer), mut numbers) in std::mem::take(self).groups {
            numbers.sort_unstable_by_key(|number| number.to_u64());
            lines.extend(numbers.chunks(MAX_NUMBERS_PER_LINE).map(|numbers| DeactivationLine {
                first: Record::Answers { tenant, number: numbers[0], answers: AnswerLog(vec![answer]) },
                steps: numbers.windows(2).map(|pair| pair[1].to_u64() - pair[0].to_u64()).collect(),
            }));
        }
        lines
    }
}

impl DeactivationLine {
    /// Returns `None` if a step does not lead to a phone number.
    pub fn into_records(self) -> Option<Vec<Record>> {
        let mut records = vec![self.first];
        for step in self.steps {
            let Some(Record::Answers { tenant, number, answers }) = records.last() else { return None };
            let number = PhoneNumber::from_u64(number.to_u64().checked_add(step)?).ok()?;
            records.push(Record::Answers { tenant: *tenant, number, answers: answers.clone() });
        }
        Some(records)
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::RequestId;
    use dnc_core::shard::record::Table;
    use jiff::ToSpan;
    use jiff::civil::date;
    use rand::{Rng, SeedableRng};

    use super::*;
    use crate::lines::NameMap;

    /// The numbers of one of 16 shards, in 10 days of a national feed.
    #[test]
    fn a_national_feed_takes_under_9_bytes_a_number_and_is_read_back_whole() {
        let (mut random, tenant) = (rand::rngs::StdRng::seed_from_u64(1), TenantId(1));
        let names = NameMap::new([(tenant, "default".into())].into(), BTreeMap::new());
        let (mut groups, mut written) = (DeactivationGroups::default(), Vec::new());
        for index in 0..60_000_i64 {
            let day = date(2027, 1, 1) + (index / 6_000).days();
            let (kind, import) = (AnswerKind::Deactivated, Some(RequestId(index as u128 / 6_000)));
            let answers =
                AnswerLog(vec![ReassignedAnswer { answered_on: day, since: day, kind, import, is_undone: false }]);
            if let Ok(number) = random.random_range(2_000_000_000..10_000_000_000_u64).to_string().parse() {
                written.push(Record::Answers { tenant, number, answers });
                assert!(groups.offer(written.last().unwrap().clone()).is_none());
            }
        }
        let lines =
            Vec::from_iter(groups.take_lines().into_iter().map(|line| names.encode_deactivations(line).unwrap()));
        assert!(written.len() > 30_000 && lines.concat().len() < 9 * written.len(), "{}", lines.concat().len());
        let mut read =
            Vec::from_iter(lines.iter().flat_map(|line| names.decode_records(Table::Answers, line).unwrap()));
        for records in [&mut read, &mut written] {
            records.sort_by_cached_key(dnc_core::codec::encode);
        }
        assert!(read == written);
    }
}
