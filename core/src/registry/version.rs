//! Versions of bulk registries: what each covers, what it was made from, and how far it has come.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{Moment, Objection};
use crate::area::Area;
use crate::ids::VersionId;
use crate::number::PhoneNumber;

/// Where one area's part of a version comes from. This is evidence: it is kept as long as the version is.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Source {
    /// The list's own date: the clock of the safe harbour, neither the import's nor the check's.
    pub list_date: Date,
    /// File name, as the operator gave it.
    pub file: String,
    /// SHA-256 of the file as it arrived.
    #[serde(with = "serde_bytes")]
    pub sha256: [u8; 32],
    /// Numbers that the version holds from this file.
    pub numbers: u64,
    /// The last change that was applied since the full list; none if there was none.
    #[serde(default)]
    pub changed: Option<Moment>,
}

/// Which area codes a version speaks for. Declared by file names, tags or the operator; never inferred from the numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    /// All numbers there are.
    Everywhere(Source),
    /// These area codes (or, outside +1, countries).
    Areas(BTreeMap<Area, Source>),
}

/// Areas that versions have spoken for, without saying where each part came from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// One of them spoke for all numbers there are.
    pub everywhere: bool,
    /// The areas that the others named.
    pub areas: BTreeSet<Area>,
}

/// What is known of one version of a bulk registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// Which version.
    pub id: VersionId,
    /// The versions that it was made from, newest first: a block that it does not hold is found in the first of these that does.
    pub ancestry: Vec<VersionId>,
    /// How far it has come.
    pub state: VersionState,
    /// Whoever loads it; a repeated request to begin finds the same version by it.
    pub load: u128,
    /// When loading began, milliseconds since 1970.
    pub begun_ms: u64,
    /// When it last became active, milliseconds since 1970; 0 if it never was.
    pub activated_ms: u64,
}

/// How far a version has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "nearly all versions are complete")]
pub enum VersionState {
    /// Being loaded. No check is answered from it.
    Staging,
    /// Complete on all shards. Checks are answered from it while it is its registry's active version, and it can be made active again.
    Sealed(Content),
    /// Given up, or older than the versions that are kept. Its blocks may be deleted.
    Discarded,
}

/// What a complete version holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// What it speaks for.
    pub coverage: Coverage,
    /// Numbers in it.
    pub numbers: u64,
    /// Numbers in it by area, those that its coverage does not name apart included.
    pub by_area: BTreeMap<Area, u64>,
    /// Wrapping sum of the shards' checksums.
    pub checksum: u64,
    /// Areas without one number, for which a list of everything does not speak: nobody said that this is right. Empty in versions
    /// that were loaded by release 0.1.
    #[serde(default)]
    pub unconfirmed: BTreeSet<Area>,
    /// What loading it changed.
    pub report: LoadReport,
    /// In a litigation registry, the numbers that later loads keep.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub additions: Arc<Additions>,
}

/// Numbers that were added to a list by hand, each with whether the vendor's list has it too.
pub type Additions = BTreeMap<PhoneNumber, bool>;

/// What a load changed against the version that it was made from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadReport {
    /// Lines (or tags) that held a number, duplicates included.
    pub processed: u64,
    /// Numbers that came in.
    pub added: u64,
    /// Numbers that went.
    pub dropped: u64,
    /// Numbers that were there before and still are, of what the load spoke for.
    pub unchanged: u64,
    /// Bad lines that were put up with.
    pub failed: u64,
    /// How long it took, milliseconds.
    pub duration_ms: u64,
    /// What would have stopped it, if somebody said that it is all right.
    pub forced: bool,
    /// What speaks against it. Unknown of versions that were loaded by release 0.1.
    #[serde(default)]
    pub objections: Option<Vec<Objection>>,
}

// === impl Content ===

impl Content {
    /// Where this area's part comes from; `None` if this version does not speak for the area.
    pub fn source(&self, area: Area) -> Option<&Source> {
        self.coverage.source(area).filter(|_| !self.unconfirmed.contains(&area))
    }
}

// === impl Source ===

impl Source {
    /// Days between the list's own date and a day; a list dated later is as fresh as can be.
    pub fn age_days(&self, today: Date) -> i64 {
        today.since(self.list_date).map_or(i64::MAX, |span| i64::from(span.get_days()).max(0))
    }

    /// Up to when it speaks. What changed on the day of a full list may be in it or not.
    pub fn upto(&self) -> Moment {
        self.changed.unwrap_or(Moment::end_of(self.list_date))
    }
}

// === impl Coverage ===

impl Coverage {
    /// Where this area's part comes from; `None` if the version does not speak for the area.
    pub fn source(&self, area: Area) -> Option<&Source> {
        match self {
            Coverage::Everywhere(source) => Some(source),
            Coverage::Areas(areas) => areas.get(&area),
        }
    }

    /// The coverage of a version that was made from `parent` by loading `loaded`: what was loaded replaces, the rest stays.
    pub fn over(parent: Option<&Coverage>, loaded: Coverage) -> Coverage {
        match (parent, loaded) {
            (Some(Coverage::Areas(before)), Coverage::Areas(loaded)) => {
                let mut areas = before.clone();
                areas.extend(loaded);
                Coverage::Areas(areas)
            }
            (_, loaded) => loaded,
        }
    }

    /// How many areas are covered; `None` means all there are.
    pub fn areas(&self) -> Option<usize> {
        match self {
            Coverage::Everywhere(_) => None,
            Coverage::Areas(areas) => Some(areas.len()),
        }
    }

    /// The oldest of its lists' dates; `None` if it covers nothing.
    pub fn oldest(&self) -> Option<Date> {
        match self {
            Coverage::Everywhere(source) => Some(source.list_date),
            Coverage::Areas(areas) => areas.values().map(|source| source.list_date).min(),
        }
    }
}

// === impl Extent ===

impl Extent {
    /// With what a version speaks for.
    pub fn add(&mut self, coverage: &Coverage) {
        match coverage {
            Coverage::Everywhere(_) => self.everywhere = true,
            Coverage::Areas(areas) => self.areas.extend(areas.keys()),
        }
    }
}

// === impl Version ===

impl Version {
    /// The version that it was made from.
    pub fn parent(&self) -> Option<VersionId> {
        self.ancestry.first().copied()
    }

    /// What it holds, if it is complete.
    pub fn content(&self) -> Option<&Content> {
        match &self.state {
            VersionState::Sealed(content) => Some(content),
            VersionState::Staging | VersionState::Discarded => None,
        }
    }

    /// This version and those that it was made from, newest first: the ancestry of one made from it.
    pub fn line(&self) -> Vec<VersionId> {
        let mut line = Vec::with_capacity(self.ancestry.len() + 1);
        line.push(self.id);
        line.extend(&self.ancestry);
        line
    }
}
