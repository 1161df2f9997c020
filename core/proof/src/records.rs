//! Records in columns. The numbers of one request share a [`Head`], and many heads and numbers share a context and an outcome.

use std::collections::HashMap;
use std::ops::Range;

pub use crate::columns::BadColumns;
use crate::merkle::{self, Hash};
use crate::padded;

/// Keeps a record from being guessed by its hash: there are only so many numbers.
pub type Salt = [u8; 16];

/// One record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Record<'a> {
    /// When, milliseconds since 1970.
    pub at_ms: u64,
    /// How long the answer took, microseconds.
    pub micros: u32,
    /// The phone number, E.164 digits; 0 if it is about none.
    pub number: u64,
    /// The caller's id of the call; of a change, the id of the opt-out or the exemption.
    pub id: &'a str,
    /// A [`crate::facts::Context`].
    pub context: &'a str,
    /// An [`crate::facts::Outcome`].
    pub outcome: &'a str,
}

/// What records in a row have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head<'a> {
    /// When.
    pub at_ms: u64,
    /// How long it took.
    pub micros: u32,
    /// Which of the contexts.
    pub context: usize,
    /// The id.
    pub id: &'a str,
    /// The records.
    pub rows: Range<usize>,
}

/// Records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    pub(crate) contexts: Vec<String>,
    pub(crate) outcomes: Vec<String>,
    pub(crate) heads: Vec<Start>,
    /// Those of all heads, one after the other.
    pub(crate) ids: String,
    pub(crate) numbers: Vec<u64>,
    pub(crate) outcome_of: Vec<u32>,
}

/// A head as it is held: its id and its records end where the next one's begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Start {
    pub at_ms: u64,
    pub micros: u32,
    pub context: u32,
    pub id: usize,
    pub row: usize,
}

/// Gathers records, and holds each context and each outcome once.
#[derive(Default)]
pub struct Builder {
    records: Records,
    contexts: HashMap<String, u32>,
    outcomes: HashMap<String, u32>,
    text_bytes: usize,
}

// === impl Record ===

impl Record<'_> {
    /// The hash of its leaf.
    pub fn leaf(&self, salt: &Salt) -> Hash {
        let [context, outcome] = [self.context, self.outcome].map(|text| merkle::sha256(text.as_bytes()));
        let head = Head { at_ms: self.at_ms, micros: self.micros, context: 0, id: self.id, rows: 0..1 };
        Leaf::default().of(&head, &context).hash(salt, self.number, &outcome)
    }
}

/// The bytes of a leaf, with the 0 of RFC 6962 in front: salt, number, the outcome's hash, what its head says, and the padding.
#[derive(Default)]
struct Leaf(Vec<u8>);

impl Leaf {
    fn of(&mut self, head: &Head<'_>, context: &Hash) -> &mut Leaf {
        self.0.resize(1 + 16 + 8 + 32, 0);
        for part in [context.as_slice(), &head.at_ms.to_be_bytes(), &head.micros.to_be_bytes(), head.id.as_bytes()] {
            self.0.extend_from_slice(part);
        }
        let length = self.0.len();
        self.0.resize(padded::size(length), 0);
        padded::pad(&mut self.0, length);
        self
    }

    fn hash(&mut self, salt: &Salt, number: u64, outcome: &Hash) -> Hash {
        self.0[1..17].copy_from_slice(salt);
        self.0[17..25].copy_from_slice(&number.to_be_bytes());
        self.0[25..57].copy_from_slice(outcome);
        padded::sha256(&self.0)
    }
}

// === impl Records ===

impl Records {
    /// How many.
    pub fn len(&self) -> usize {
        self.numbers.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    /// The contexts that heads refer to.
    pub fn contexts(&self) -> &[String] {
        &self.contexts
    }

    /// The outcomes that records refer to.
    pub fn outcomes(&self) -> &[String] {
        &self.outcomes
    }

    /// The number of a record, and which outcome it has.
    pub fn row(&self, row: usize) -> (u64, usize) {
        (self.numbers[row], self.outcome_of[row] as usize)
    }

    /// All heads, in the order of their records.
    pub fn heads(&self) -> impl Iterator<Item = Head<'_>> {
        self.heads.iter().enumerate().map(|(at, head)| {
            let (id, row) = self.heads.get(at + 1).map_or((self.ids.len(), self.len()), |next| (next.id, next.row));
            let Start { at_ms, micros, context, .. } = *head;
            Head { at_ms, micros, context: context as usize, id: &self.ids[head.id..id], rows: head.row..row }
        })
    }

    /// All records.
    pub fn iter(&self) -> impl Iterator<Item = Record<'_>> {
        self.heads().flat_map(move |Head { at_ms, micros, context, id, rows }| {
            rows.map(move |row| {
                let (number, outcome) = self.row(row);
                Record { at_ms, micros, number, id, context: &self.contexts[context], outcome: &self.outcomes[outcome] }
            })
        })
    }

    /// The hashes of their leaves, each with its salt.
    pub fn leaves(&self, salts: &[Salt]) -> Vec<Hash> {
        let hashes = |texts: &[String]| texts.iter().map(|text| merkle::sha256(text.as_bytes())).collect::<Vec<_>>();
        let (contexts, outcomes) = (hashes(&self.contexts), hashes(&self.outcomes));
        let (mut leaves, mut leaf) = (Vec::with_capacity(self.len()), Leaf::default());
        for head in self.heads() {
            leaf.of(&head, &contexts[head.context]);
            for row in head.rows {
                let (number, outcome) = self.row(row);
                leaves.push(leaf.hash(&salts[row], number, &outcomes[outcome]));
            }
        }
        leaves
    }

    /// Adds a context; which one it is.
    pub fn add_context(&mut self, context: String) -> u32 {
        append(&mut self.contexts, context)
    }

    /// Adds an outcome; which one it is. Records may refer to it before, but it must be there when they are read.
    pub fn add_outcome(&mut self, outcome: String) -> u32 {
        append(&mut self.outcomes, outcome)
    }

    /// Says what the next records have in common.
    pub fn begin(&mut self, at_ms: u64, micros: u32, context: u32, id: &str) {
        let goes_on = self.heads.last().is_some_and(|last| {
            // Most ids are empty, and to compare those would touch an address that they do not have.
            let before = &self.ids[last.id..];
            (last.at_ms, last.micros, last.context, before.len()) == (at_ms, micros, context, id.len())
                && (id.is_empty() || before == id)
        });
        if !goes_on {
            self.heads.push(Start { at_ms, micros, context, id: self.ids.len(), row: self.len() });
            self.ids.push_str(id);
        }
    }

    /// Adds a record to the last head.
    #[inline]
    pub fn push(&mut self, number: u64, outcome: u32) {
        self.numbers.push(number);
        self.outcome_of.push(outcome);
    }
}

fn append(texts: &mut Vec<String>, text: String) -> u32 {
    texts.push(text);
    u32::try_from(texts.len() - 1).expect("no more than records")
}

// === impl Builder ===

impl Builder {
    /// How many records it has.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether it has none.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The size of its distinct contexts and outcomes.
    pub fn text_bytes(&self) -> usize {
        self.text_bytes
    }

    /// Adds a record.
    pub fn push(&mut self, record: &Record<'_>) {
        let context = intern(&mut self.contexts, &mut self.records.contexts, &mut self.text_bytes, record.context);
        let outcome = intern(&mut self.outcomes, &mut self.records.outcomes, &mut self.text_bytes, record.outcome);
        self.records.begin(record.at_ms, record.micros, context, record.id);
        self.records.push(record.number, outcome);
    }

    /// Adds the records of some heads. Each of their texts is looked up once, however many share it.
    pub fn extend<'a>(&mut self, from: &Records, heads: impl IntoIterator<Item = Head<'a>>) {
        let Builder { records, contexts, outcomes, text_bytes } = self;
        let (mut context_at, mut outcome_at) = (vec![None; from.contexts.len()], vec![None; from.outcomes.len()]);
        for head in heads {
            let context = || intern(contexts, &mut records.contexts, text_bytes, &from.contexts[head.context]);
            let context = *context_at[head.context].get_or_insert_with(context);
            records.begin(head.at_ms, head.micros, context, head.id);
            for (number, theirs) in head.rows.map(|row| from.row(row)) {
                let outcome = || intern(outcomes, &mut records.outcomes, text_bytes, &from.outcomes[theirs]);
                let outcome = *outcome_at[theirs].get_or_insert_with(outcome);
                records.push(number, outcome);
            }
        }
    }

    /// All that was added.
    pub fn finish(self) -> Records {
        self.records
    }
}

impl<'a> FromIterator<Record<'a>> for Records {
    fn from_iter<I: IntoIterator<Item = Record<'a>>>(records: I) -> Records {
        let mut builder = Builder::default();
        records.into_iter().for_each(|record| builder.push(&record));
        builder.finish()
    }
}

fn intern(known: &mut HashMap<String, u32>, texts: &mut Vec<String>, bytes: &mut usize, text: &str) -> u32 {
    if let Some(at) = known.get(text) {
        return *at;
    }
    *bytes += text.len();
    let at = append(texts, text.into());
    known.insert(text.into(), at);
    at
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Records that share much, as those of requests do.
    pub fn any_records() -> impl Strategy<Value = Records> {
        let text = || proptest::sample::select(vec!["", "a", "{\"é\":1}"]);
        let number = prop_oneof![Just(0), 12_015_550_100..12_015_550_103u64, any::<u64>()];
        let record = (prop_oneof![5..7u64, any::<u64>()], 0..2u32, number, text(), text(), text()).prop_map(
            |(at_ms, micros, number, id, context, outcome)| Record { at_ms, micros, number, id, context, outcome },
        );
        proptest::collection::vec(record, 0..40).prop_map(Records::from_iter)
    }

    proptest! {
        #[test]
        fn records_are_the_same_however_they_were_gathered(first in any_records(), second in any_records()) {
            let mut both = Builder::default();
            for records in [&first, &second] {
                both.extend(records, records.heads());
            }
            let both = both.finish();
            prop_assert!(both.iter().eq(first.iter().chain(second.iter())));
            let salts: Vec<Salt> = (0..both.len()).map(|row| [row as u8; 16]).collect();
            let each: Vec<Hash> = both.iter().zip(&salts).map(|(record, salt)| record.leaf(salt)).collect();
            prop_assert_eq!(both.leaves(&salts), each);
        }
    }
}
