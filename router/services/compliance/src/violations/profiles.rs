//! Sets of call profiles, and a policy's result for each profile.
//!
//! There are 12 profiles. Their order is stored: voice before text, within each marketing before informational, and
//! within each manual, autodialer and prerecorded.

use std::fmt;

use dnc_core::policy::{CallProfile, Channel, Compliance, Location, Purpose, Rulebook, Technology};
use serde::{Deserialize, Serialize};

use super::UndeterminedCause;

const COUNT: usize = 12;

/// One field of a profile: each of its values, with a bit for each profile that has it.
#[derive(Clone, Copy)]
pub struct ProfileField {
    pub fact: UndeterminedCause,
    values: &'static [(&'static str, u16)],
}

pub const PROFILE_FIELDS: [ProfileField; 3] = [
    ProfileField {
        fact: UndeterminedCause::Technology,
        values: &[("manual", 0x249), ("autodialer", 0x492), ("prerecorded", 0x924)],
    },
    ProfileField { fact: UndeterminedCause::Purpose, values: &[("marketing", 0x1c7), ("informational", 0xe38)] },
    ProfileField { fact: UndeterminedCause::Channel, values: &[("voice", 0x03f), ("text", 0xfc0)] },
];

/// The profiles that a call may have had: every combination of some values of each field. It is never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProfileSet(u16);

/// A policy's result for each profile. By default, all are indeterminate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ProfileTable {
    compliant: u16,
    violated: u16,
}

impl Default for ProfileSet {
    fn default() -> Self {
        Self::ANY
    }
}

impl ProfileSet {
    pub const ANY: Self = Self(0xfff);
    /// The calls that are not prerecorded.
    pub const LIVE: Self = Self(0x6db);

    /// The profiles that have all of these values. Unknown ones are ignored.
    pub fn with_values<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let named = |name| {
            let name = if name == Technology::AiVoice.as_str() { Technology::Prerecorded.as_str() } else { name };
            PROFILE_FIELDS.iter().flat_map(|field| field.values).find(|(value, _)| *value == name)
        };
        names.into_iter().filter_map(named).fold(Self::ANY, |set, (_, bits)| set.merge(Self(*bits)))
    }

    fn values(self, field: ProfileField) -> impl Iterator<Item = &'static (&'static str, u16)> + Clone {
        field.values.iter().filter(move |(_, bits)| self.0 & bits != 0)
    }

    pub fn names(self, field: ProfileField) -> Vec<&'static str> {
        self.values(field).map(|(name, _)| *name).collect()
    }

    /// What this set says about one field alone.
    pub fn field(self, field: ProfileField) -> Self {
        Self(self.values(field).map(|(_, bits)| bits).sum())
    }

    pub fn overlaps(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    fn by_field(self, other: Self, combine: fn(u16, u16) -> u16) -> Self {
        Self(
            PROFILE_FIELDS
                .iter()
                .fold(Self::ANY.0, |all, &field| all & combine(self.field(field).0, other.field(field).0)),
        )
    }

    /// Combines two statements. Where they conflict, either can be right.
    pub fn merge(self, other: Self) -> Self {
        self.by_field(other, |own, other| if own & other == 0 { own | other } else { own & other })
    }

    /// Narrows each field to `other`, unless they conflict.
    pub fn narrow(self, other: Self) -> Self {
        self.by_field(other, |own, other| if own & other == 0 { own } else { own & other })
    }

    pub fn union(self, other: Self) -> Self {
        self.by_field(other, |own, other| own | other)
    }

    /// Whether the technology and the purpose are known.
    pub fn is_specific(self) -> bool {
        PROFILE_FIELDS[..2].iter().all(|field| self.values(*field).count() == 1)
    }
}

impl ProfileTable {
    pub fn from_fn(mut result: impl FnMut(CallProfile) -> Compliance) -> Self {
        (0..COUNT).fold(Self::default(), |table, index| {
            let (channel, purpose) = (Some(Channel::ALL[index / 6]), Some(Purpose::ALL[index / 3 % 2]));
            let profile = CallProfile { channel, purpose, technology: Some(Technology::ALL[index % 3]) };
            table.with(ProfileSet(1 << index), result(profile))
        })
    }

    pub fn of_hours(rulebook: Rulebook<'_>, location: &Location, at: jiff::Timestamp) -> Self {
        match rulebook.hours_compliance(location, CallProfile::default(), at).0 {
            Compliance::Indeterminate => Self::from_fn(|profile| rulebook.hours_compliance(location, profile, at).0),
            for_all => Self::default().with(ProfileSet::ANY, for_all),
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        let bits = |letter| text.bytes().enumerate().map(|(index, byte)| u16::from(byte == letter) << index).sum();
        (text.len() == COUNT).then(|| Self { compliant: bits(b'm'), violated: bits(b'b') })
    }

    /// Sets the result of some profiles.
    pub fn with(self, profiles: ProfileSet, result: Compliance) -> Self {
        let update = |bits: u16, own| if result == own { bits | profiles.0 } else { bits & !profiles.0 };
        Self {
            compliant: update(self.compliant, Compliance::Compliant),
            violated: update(self.violated, Compliance::Violated),
        }
    }

    /// Takes the results that are indeterminate here from `other`.
    pub fn or(self, other: Self) -> Self {
        Self {
            compliant: self.compliant | (other.compliant & !self.violated),
            violated: self.violated | (other.violated & !self.compliant),
        }
    }

    /// Keeps the results on which both tables agree.
    pub fn common(self, other: Self) -> Self {
        Self { compliant: self.compliant & other.compliant, violated: self.violated & other.violated }
    }

    /// Makes the compliant results indeterminate.
    pub fn violations(self) -> Self {
        Self { compliant: 0, ..self }
    }

    pub fn without_violations(self) -> Self {
        Self { violated: 0, ..self }
    }

    /// The result that all of these profiles have.
    pub fn result(self, profiles: ProfileSet) -> Compliance {
        match profiles.0 {
            bits if self.compliant & bits == bits => Compliance::Compliant,
            bits if self.violated & bits == bits => Compliance::Violated,
            _ => Compliance::Indeterminate,
        }
    }

    /// Whether one of these profiles has an indeterminate result of its own.
    pub fn has_unknown(self, profiles: ProfileSet) -> bool {
        profiles.0 & !(self.compliant | self.violated) != 0
    }

    /// Whether changing only one field can change the result.
    pub fn depends_on(self, field: ProfileField, profiles: ProfileSet) -> bool {
        let mut results = profiles.values(field).map(|(_, value)| {
            [self.compliant, self.violated].map(|bits| (bits & profiles.0 & value) >> value.trailing_zeros())
        });
        results.next().is_some_and(|first| results.any(|other| other != first))
    }
}

impl fmt::Display for ProfileTable {
    /// The first letter of each result: met, doubtful or broken.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (0..COUNT).try_for_each(|index| f.write_str(&self.result(ProfileSet(1 << index)).as_str()[..1]))
    }
}
