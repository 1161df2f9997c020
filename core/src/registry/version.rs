//! Metadata of imported list versions: their coverage, ancestry and lifecycle state. A version is the immutable content
//! of a registry after one import.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{ListTime, SafetyFailure};
use crate::base::ids::VersionId;
use crate::number::PhoneNumber;
use crate::number::area::Area;

/// The file that a version's data for an area came from. This is legal evidence, and is kept as long as the version.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SourceFile {
    /// The publisher's date for the list. The safe harbor period runs from this date, not from the import or the check.
    pub list_date: Date,
    /// File name, as the operator gave it.
    pub file: String,
    /// SHA-256 of the file as it arrived.
    #[serde(with = "serde_bytes")]
    pub sha256: [u8; 32],
    /// The count of numbers in the version that came from this file.
    pub numbers: u64,
    /// The time of the last change applied on top of the full list, if any.
    #[serde(default)]
    #[serde(rename = "changed")]
    pub last_change: Option<ListTime>,
}

/// The area codes that a version covers. They are declared by file names, XML tags or the operator, and never inferred
/// from the numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Coverage {
    /// All phone numbers.
    Everywhere(SourceFile),
    /// These area codes (or, outside +1, countries).
    Areas(BTreeMap<Area, SourceFile>),
}

/// The combined coverage of several versions, without the source files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoverageUnion {
    /// Whether any of the versions covered all phone numbers.
    pub everywhere: bool,
    /// The areas that the other versions covered.
    pub areas: BTreeSet<Area>,
}

/// The catalog's record of one list version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub id: VersionId,
    /// The versions that this one is derived from, newest first. A block (10,000 consecutive numbers) that this version
    /// does not store is read from the first ancestor that does.
    pub ancestry: Vec<VersionId>,
    pub state: VersionState,
    /// The ID of the import. It makes the request that starts the version idempotent.
    #[serde(rename = "load")]
    pub import_id: u128,
    /// When the import started, in Unix milliseconds.
    #[serde(rename = "begun_ms")]
    pub started_ms: u64,
    /// When the version was last activated, in Unix milliseconds, or 0 if it never was.
    pub activated_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "nearly all versions are complete")]
pub enum VersionState {
    /// Being imported. Checks do not use it.
    Staging,
    /// Complete on all shards. It serves checks while it is the registry's active version, and can be reactivated.
    Sealed(ContentSummary),
    /// Aborted, or older than the retained versions. Its blocks may be deleted.
    Discarded,
}

/// A summary of a sealed version's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentSummary {
    /// The areas that the version covers.
    pub coverage: Coverage,
    /// The total count of numbers.
    pub numbers: u64,
    /// The count of numbers per area, including areas that `coverage` does not list individually.
    pub by_area: BTreeMap<Area, u64>,
    /// Wrapping sum of the shards' checksums.
    pub checksum: u64,
    /// Areas excluded from [`Coverage::Everywhere`] because they have no numbers and no operator has confirmed that.
    /// Empty in versions imported by release 0.1.
    #[serde(default)]
    pub unconfirmed: BTreeSet<Area>,
    /// The changes that the import made.
    pub report: ImportReport,
    /// In a litigation registry, the manually added numbers, which later imports preserve.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub additions: Arc<Additions>,
}

/// Numbers that were added to a list by hand, each with whether the vendor's list has it too.
pub type Additions = BTreeMap<PhoneNumber, bool>;

/// The changes that an import made relative to the parent version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportReport {
    /// The count of lines or XML tags with a number, including duplicates.
    pub processed: u64,
    /// The count of numbers added.
    pub added: u64,
    /// The count of numbers removed.
    pub dropped: u64,
    /// The count of numbers retained, within the areas that the import covered.
    pub unchanged: u64,
    /// The count of invalid lines that were skipped.
    pub failed: u64,
    pub duration_ms: u64,
    /// Whether an operator overrode the safety checks.
    pub forced: bool,
    /// The failed safety checks. `None` for versions imported by release 0.1.
    #[serde(default, rename = "objections")]
    pub failures: Option<Vec<SafetyFailure>>,
}

// === impl ContentSummary ===

impl ContentSummary {
    /// Returns the source file for `area`, or `None` if the area is not covered or is unconfirmed.
    pub fn source(&self, area: Area) -> Option<&SourceFile> {
        self.coverage.source(area).filter(|_| !self.unconfirmed.contains(&area))
    }
}

// === impl SourceFile ===

impl SourceFile {
    /// Returns the days from the list date to `today`. A list dated in the future has age 0.
    pub fn age_days(&self, today: Date) -> i64 {
        today.since(self.list_date).map_or(i64::MAX, |span| i64::from(span.get_days()).max(0))
    }

    /// Returns the time through which the data is current. A full list may or may not include changes made on its own
    /// date.
    pub fn current_through(&self) -> ListTime {
        self.last_change.unwrap_or(ListTime::end_of(self.list_date))
    }
}

// === impl Coverage ===

impl Coverage {
    /// Returns the source file for `area`, or `None` if the area is not covered.
    pub fn source(&self, area: Area) -> Option<&SourceFile> {
        match self {
            Coverage::Everywhere(source) => Some(source),
            Coverage::Areas(areas) => areas.get(&area),
        }
    }

    /// Returns the coverage after applying `imported` on top of `parent`. If both list individual areas, the parent's
    /// other areas are kept.
    pub fn merge(parent: Option<&Coverage>, imported: Coverage) -> Coverage {
        match (parent, imported) {
            (Some(Coverage::Areas(before)), Coverage::Areas(imported)) => {
                let mut areas = before.clone();
                areas.extend(imported);
                Coverage::Areas(areas)
            }
            (_, imported) => imported,
        }
    }

    /// Returns the number of covered areas, or `None` for [`Coverage::Everywhere`].
    pub fn area_count(&self) -> Option<usize> {
        match self {
            Coverage::Everywhere(_) => None,
            Coverage::Areas(areas) => Some(areas.len()),
        }
    }

    /// Returns the oldest list date, or `None` if nothing is covered.
    pub fn oldest_list_date(&self) -> Option<Date> {
        match self {
            Coverage::Everywhere(source) => Some(source.list_date),
            Coverage::Areas(areas) => areas.values().map(|source| source.list_date).min(),
        }
    }
}

// === impl CoverageUnion ===

impl CoverageUnion {
    /// Adds a version's coverage to the union.
    pub fn add(&mut self, coverage: &Coverage) {
        match coverage {
            Coverage::Everywhere(_) => self.everywhere = true,
            Coverage::Areas(areas) => self.areas.extend(areas.keys()),
        }
    }
}

// === impl Version ===

impl Version {
    /// Returns the version that this one is directly derived from.
    pub fn parent(&self) -> Option<VersionId> {
        self.ancestry.first().copied()
    }

    /// Returns the content summary, if the version is sealed.
    pub fn content(&self) -> Option<&ContentSummary> {
        match &self.state {
            VersionState::Sealed(content) => Some(content),
            VersionState::Staging | VersionState::Discarded => None,
        }
    }

    /// Returns this version and its ancestors, newest first. This is the `ancestry` of a child version.
    pub fn lineage(&self) -> Vec<VersionId> {
        let mut lineage = Vec::with_capacity(self.ancestry.len() + 1);
        lineage.push(self.id);
        lineage.extend(&self.ancestry);
        lineage
    }
}
