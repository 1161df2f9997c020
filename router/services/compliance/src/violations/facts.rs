//! The facts of a call, merged field by field from its reports, its check and the defaults.

use dnc_core::base::scope_name;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::UndeterminedCause;
use super::profiles::{PROFILE_FIELDS, ProfileSet};

/// The hash of a string, or 0 for an empty one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TextHash(u64);

/// The hashes of a normalized brand name and campaign name, in that order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ScopeHash(pub [TextHash; 2]);

/// What the client stated in one report of a call, or in one check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StatedFacts {
    pub names: ScopeHash,
    pub profile: ProfileSet,
    /// For each of [`PROFILE_FIELDS`], whether its value is not understood. That may conflict with any other.
    pub is_other: [bool; 3],
    /// The states of the address.
    pub states: TextHash,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FactSource {
    #[default]
    Missing,
    Default,
    Check,
    Call,
    Conflict,
}

/// The facts that [`CallFacts::sources`] describes.
pub const FACTS: [UndeterminedCause; 6] = {
    use UndeterminedCause::*;
    [Technology, Purpose, Channel, Brand, Campaign, Address]
};

/// The merged facts. Of conflicting names and states, `stated` has the first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallFacts {
    pub stated: StatedFacts,
    /// The stated profile, narrowed by the defaults.
    pub profile: ProfileSet,
    pub sources: [FactSource; 6],
}

impl TextHash {
    /// Stands for every name that none of a number's opt-outs and exemptions has.
    pub const OTHER: Self = Self(u64::MAX);

    pub fn new(text: &str) -> Self {
        Self(if text.is_empty() { 0 } else { xxh3_64(text.as_bytes()).max(1) })
    }

    pub fn value(self) -> u64 {
        self.0
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// An empty text matches any other.
    pub fn matches(self, other: Self) -> bool {
        self.is_empty() || other.is_empty() || self == other
    }
}

impl ScopeHash {
    pub fn new(brand: &str, campaign: &str) -> Self {
        let key = |name: &str| Some(name).filter(|name| !name.is_empty()).and_then(scope_name::key);
        Self([brand, campaign].map(|name| TextHash::new(&key(name).unwrap_or_default())))
    }

    /// Whether both scopes can apply to the same call.
    pub fn matches(self, other: Self) -> bool {
        self.0[0].matches(other.0[0]) && self.0[1].matches(other.0[1])
    }

    pub fn campaign(self) -> TextHash {
        self.0[1]
    }
}

impl StatedFacts {
    fn texts(self) -> [TextHash; 3] {
        [self.names.0[0], self.names.0[1], self.states]
    }

    /// For each of [`FACTS`], whether its value differs.
    pub fn differences(self, other: Self) -> [bool; 6] {
        std::array::from_fn(|index| match PROFILE_FIELDS.get(index) {
            Some(&field) => self.profile.field(field) != other.profile.field(field),
            None => self.texts()[index - 3] != other.texts()[index - 3],
        })
    }
}

impl CallFacts {
    pub fn with(mut self, new: StatedFacts, source: FactSource) -> Self {
        if new == StatedFacts::default() || new == self.stated {
            return self;
        }
        let (old, mut texts) = (self.stated.profile, self.stated.texts());
        self.profile = ProfileSet::ANY;
        for ((field, is_other), origin) in PROFILE_FIELDS.into_iter().zip(new.is_other).zip(&mut self.sources) {
            if is_other {
                *origin = FactSource::Conflict;
                continue;
            }
            let (old, new) = (old.field(field), new.profile.field(field));
            // A third statement does not settle a conflict.
            let merged = if *origin == FactSource::Conflict { old.union(old.merge(new)) } else { old.merge(new) };
            if merged != old {
                *origin = if old.overlaps(new) { source } else { FactSource::Conflict };
            }
            self.profile = self.profile.narrow(merged);
        }
        for ((text, new), origin) in texts.iter_mut().zip(new.texts()).zip(&mut self.sources[3..]) {
            if !text.matches(new) {
                *origin = FactSource::Conflict;
            } else if text.is_empty() && !new.is_empty() {
                (*text, *origin) = (new, source);
            }
        }
        Self {
            stated: StatedFacts {
                names: ScopeHash([texts[0], texts[1]]),
                profile: self.profile,
                states: texts[2],
                ..Default::default()
            },
            ..self
        }
    }

    /// Call this after [`Self::with_defaults`]. Adds each value of `hints` that the other facts rule out, as a conflict.
    pub fn with_hints(mut self, hints: ProfileSet) -> Self {
        for (field, origin) in PROFILE_FIELDS.into_iter().zip(&mut self.sources).filter(|_| hints != ProfileSet::ANY) {
            // A recording is more restricted than any dialer.
            let is_recording = field.fact == UndeterminedCause::Technology && !self.profile.overlaps(ProfileSet::LIVE);
            if !self.profile.overlaps(hints.field(field)) && !is_recording {
                (self.profile, *origin) = (self.profile.merge(hints.field(field)), FactSource::Conflict);
                self.stated.profile = self.stated.profile.union(self.profile);
            }
        }
        self
    }

    /// Call this after all stated facts. A default does not settle a conflict.
    pub fn with_defaults(mut self, defaults: ProfileSet) -> Self {
        for (field, origin) in PROFILE_FIELDS.into_iter().zip(&mut self.sources).filter(|_| defaults != ProfileSet::ANY)
        {
            let narrowed = self.profile.narrow(defaults.field(field));
            if narrowed != self.profile && *origin != FactSource::Conflict {
                (self.profile, *origin) = (narrowed, FactSource::Default);
            }
        }
        self
    }

    /// Keeps the facts on which two readings of a call agree.
    pub fn common(mut self, other: Self) -> Self {
        for (origin, differs) in self.sources.iter_mut().zip(self.stated.differences(other.stated)) {
            *origin = if differs { FactSource::Missing } else { *origin };
        }
        for (name, other) in self.stated.names.0.iter_mut().zip(other.stated.names.0) {
            *name = if *name == other { other } else { TextHash::default() };
        }
        self
    }

    pub fn has_conflict(self) -> bool {
        self.sources.contains(&FactSource::Conflict)
    }
}
