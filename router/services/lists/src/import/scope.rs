//! Resolves an import's scope: the areas (area codes or countries) that it covers and their list dates, as declared by
//! the files and the operator. Only `unchanged` does I/O.
//!
//! The scope is never inferred from the numbers. A list with no numbers in an area still covers it, and a truncated
//! list must not pass for a complete list of fewer areas. `compatibility` checks a scope against the parent version.

mod compatibility;
mod dates;
mod declaration;
mod unchanged;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::RangeInclusive;

use dnc_core::hex;
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{Coverage, RegistryKind, SourceFile};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileSummary, ListKind};
use dnc_proto::v1;
use jiff::civil::Date;
use sha2::{Digest, Sha256};

pub use self::dates::is_undated;
pub use self::declaration::Declaration;
pub use self::unchanged::area_checksums;
use super::areas::{self, AreaCounts};
use super::error::Error;
use super::read::{Entries, ParsedFile, ParsedLists};

/// How many areas a note lists.
const MAX_LISTED_AREAS: usize = 5;
/// The length limit for the joined file names in a [`SourceFile`].
const MAX_FILE_NAMES_BYTES: usize = 1_024;

/// The areas that an import covers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImportScope {
    Everywhere(AreaSource),
    /// Only these areas.
    Areas(BTreeMap<Area, AreaSource>),
}

/// The files that supply one area, or the whole import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AreaSource {
    /// The combined date of the files' lists.
    list_date: Date,
    /// The name and SHA-256 of each distinct file, in upload order.
    files: Vec<(String, [u8; 32])>,
}

// === impl ImportScope ===

impl ImportScope {
    /// Resolves the scope of `lists` for a registry of type `kind`, and appends warnings for the operator to `notes`.
    pub fn resolve(
        kind: RegistryKind,
        declaration: &Declaration,
        lists: &ParsedLists,
        notes: &mut Vec<Diagnostic>,
    ) -> Result<Self, Error> {
        // Overstated coverage of a federal or state list makes numbers CLEAR, so its coverage must be explicit.
        let must_declare = matches!(kind, RegistryKind::Federal | RegistryKind::State);
        let declaration = &*declaration.with_default_coverage(lists);
        let everywhere = covers_everything(declaration, lists, must_declare, notes)?;
        // Merged full lists take the oldest date, and merged change lists take the newest.
        let merge_dates: fn(Date, Date) -> Date = match lists.kind() {
            ListKind::Full => Ord::min,
            ListKind::Changes => Ord::max,
        };
        let mut covers_used = false;
        let mut combined: Option<AreaSource> = None;
        let mut areas: BTreeMap<Area, AreaSource> = BTreeMap::new();
        for file in &lists.files {
            for list in &file.lists {
                let date = dates::list_date(declaration, file, list, must_declare || kind.is_line_type(), notes)?;
                let source = AreaSource::new(date, file);
                AreaSource::merge(&mut combined, &source, merge_dates);
                covers_used |= list.declared.areas.is_empty();
                for area in declared_areas(declaration, list) {
                    let mut merged = areas.remove(area);
                    AreaSource::merge(&mut merged, &source, merge_dates);
                    areas.extend(merged.map(|source| (*area, source)));
                }
            }
        }
        let area_without_file = declaration.covers.iter().find(|area| !areas.contains_key(area));
        if let Some(area) = area_without_file.filter(|_| !covers_used) {
            // Reference: An area code was specified as covered, but no file has it; add its file, or remove it from the
            // coverage.
            return Err(Error::Coverage(reason!("area_code_without_file", area = area.to_string()).message(format!(
                "area code {area} was specified as covered, but every file declares its own area codes and none \
                 declares this one; add its file or remove it from the coverage"
            ))));
        }
        if let Some(jurisdiction) = declaration.jurisdiction {
            if let Some(area) = areas.keys().find(|area| jurisdiction.excludes(**area)) {
                return Err(Error::Coverage(reason!("invalid_area", area = area.to_string()).message(format!(
                    "area code {area} is outside this registry's jurisdiction, {jurisdiction}: load its list into a \
                     separate registry"
                ))));
            }
            if everywhere {
                notes.extend(outside_jurisdiction_note(jurisdiction, lists));
            }
        }
        match combined {
            None => Err(Error::Coverage(reason!("file_empty").message("the files contain no list"))),
            Some(source) if everywhere => Ok(ImportScope::Everywhere(source)),
            Some(_) => Ok(ImportScope::Areas(areas)),
        }
    }

    pub fn covers(&self, area: Area) -> bool {
        match self {
            ImportScope::Everywhere(_) => true,
            ImportScope::Areas(areas) => areas.contains_key(&area),
        }
    }

    /// Returns the IDs of the blocks (10,000 numbers each) to replace, as sorted and disjoint ranges.
    pub fn block_ranges(&self) -> Vec<RangeInclusive<u64>> {
        match self {
            ImportScope::Everywhere(_) => vec![0..=u64::MAX],
            ImportScope::Areas(areas) => {
                let mut ranges: Vec<_> = areas.keys().flat_map(|a| a.block_ranges()).collect();
                ranges.sort_by_key(|range| *range.start());
                ranges
            }
        }
    }

    /// Returns the coverage of the imported files. `counts` are those of the whole new version.
    pub fn coverage(&self, counts: &AreaCounts) -> Coverage {
        match self {
            ImportScope::Everywhere(source) => Coverage::Everywhere(source.to_source_file(counts.values().sum())),
            ImportScope::Areas(areas) => {
                let numbers = |area: &Area| counts.get(area).copied().unwrap_or(0);
                Coverage::Areas(
                    areas.iter().map(|(area, source)| (*area, source.to_source_file(numbers(area)))).collect(),
                )
            }
        }
    }

    /// Describes each list for the import result.
    pub fn imported_files(&self, lists: &ParsedLists) -> Vec<v1::ImportedFile> {
        let mut files = Vec::new();
        for file in &lists.files {
            for list in &file.lists {
                let includes_file = |source: &AreaSource| source.files.iter().any(|(name, _)| *name == file.name);
                let (covers, list_date) = match self {
                    ImportScope::Everywhere(source) => (Vec::new(), Some(source.list_date)),
                    ImportScope::Areas(areas) => {
                        let declared = &list.declared.areas;
                        let parts: Vec<_> = areas
                            .iter()
                            .filter(|(area, source)| {
                                includes_file(source) && (declared.is_empty() || declared.contains(area))
                            })
                            .collect();
                        let oldest = parts.iter().map(|(_, source)| source.list_date).min();
                        (parts.iter().map(|(area, _)| area.to_string()).collect(), oldest)
                    }
                };
                files.push(v1::ImportedFile {
                    name: list.name.clone(),
                    format: list.format.to_string(),
                    sha256: hex(&file.sha256),
                    list_date: list_date.map_or_else(String::new, |date| date.to_string()),
                    covers,
                    numbers: list.numbers,
                    read_as: list.read_as.to_string(),
                });
            }
        }
        files
    }
}

/// Returns a note if a list that covers all areas has numbers outside the jurisdiction. They stay listed, because
/// people keep their number when they move.
fn outside_jurisdiction_note(jurisdiction: Jurisdiction, lists: &ParsedLists) -> Option<Diagnostic> {
    let Entries::Full(blocks) = &lists.entries else {
        return None;
    };
    let mut counts = areas::count_by_area(blocks);
    counts.retain(|area, _| jurisdiction.excludes(*area));
    let numbers: u64 = counts.values().sum();
    let shown: Vec<String> = counts.keys().take(MAX_LISTED_AREAS).map(Area::to_string).collect();
    let more = if counts.len() > MAX_LISTED_AREAS { ", ..." } else { "" };
    (numbers > 0).then(|| {
        // Reference: Some numbers are outside the registry's jurisdiction; they are listed, but the list makes no other
        // number there CLEAR.
        reason!("numbers_outside_jurisdiction", count = numbers).info(format!(
            "{numbers} of the numbers are outside {jurisdiction} ({}{more}): they are listed, but this list makes no \
             other number there CLEAR",
            shown.join(", ")
        ))
    })
}

/// Returns the areas that a list declares, or else those that the operator declared.
fn declared_areas<'a>(declaration: &'a Declaration, list: &'a FileSummary) -> &'a BTreeSet<Area> {
    if list.declared.areas.is_empty() { &declaration.covers } else { &list.declared.areas }
}

/// Returns whether the lists cover all areas. One list without declared areas never widens the coverage of the others.
fn covers_everything(
    declaration: &Declaration,
    lists: &ParsedLists,
    must_declare: bool,
    notes: &mut Vec<Diagnostic>,
) -> Result<bool, Error> {
    let all_lists = || lists.files.iter().flat_map(|file| &file.lists);
    let partial = all_lists().find(|list| !list.declared.areas.is_empty());
    if declaration.everywhere {
        return match partial {
            None => Ok(true),
            // Reference: The import covers only some area codes where it must cover all, or the reverse.
            Some(list) => Err(Error::Coverage(reason!("coverage_conflict", file = list.name).message(format!(
                "{}: the file declares specific area codes, so it cannot be imported as covering all area codes",
                list.name
            )))),
        };
    }
    let Some(undeclared) = all_lists().find(|list| declared_areas(declaration, list).is_empty()) else {
        return Ok(false);
    };
    if must_declare || lists.kind() == ListKind::Changes {
        // Reference: The area codes that the file covers cannot be determined; specify them, or that it covers all.
        return Err(Error::Coverage(reason!("coverage_missing", file = undeclared.name).message(format!(
            "{}: cannot determine which area codes the file covers from its name or XML tags; specify them, or \
             that it covers all of them",
            undeclared.name
        ))));
    }
    if let Some(partial) = partial {
        // Reference: The import must specify its area codes, because the other files or the active version cover
        // specific ones.
        return Err(Error::Coverage(reason!("area_codes_required", file = undeclared.name).message(format!(
            "{} declares its area codes, but {} does not: specify the area codes, or import the files separately",
            partial.name, undeclared.name
        ))));
    }
    notes.push(
        // Reference: No coverage was specified, so the files are treated as the complete list for all area codes.
        reason!("covers_everything")
            .info("no coverage was specified, so the files are treated as the complete list for all area codes"),
    );
    Ok(true)
}

// === impl AreaSource ===

impl AreaSource {
    fn new(list_date: Date, file: &ParsedFile) -> Self {
        Self { list_date, files: vec![(file.name.clone(), file.sha256)] }
    }

    /// Merges `other` into `into`, combining their dates with `merge_dates`.
    fn merge(into: &mut Option<AreaSource>, other: &AreaSource, merge_dates: fn(Date, Date) -> Date) {
        match into {
            None => *into = Some(other.clone()),
            Some(source) => {
                source.list_date = merge_dates(source.list_date, other.list_date);
                for file in &other.files {
                    if !source.files.contains(file) {
                        source.files.push(file.clone());
                    }
                }
            }
        }
    }

    /// Builds the evidence for verdicts. For several files, it joins their names and hashes their hashes in order.
    fn to_source_file(&self, numbers: u64) -> SourceFile {
        let (file, sha256) = match &self.files[..] {
            [(name, sha256)] => (name.clone(), *sha256),
            files => {
                let mut names = String::new();
                let mut hash = Sha256::new();
                for (index, (name, sha256)) in files.iter().enumerate() {
                    hash.update(sha256);
                    if names.len() + name.len() > MAX_FILE_NAMES_BYTES {
                        continue;
                    }
                    let separator = if index == 0 { "" } else { "; " };
                    write!(names, "{separator}{name}").expect("writing to a String succeeds");
                }
                (names, hash.finalize().into())
            }
        };
        SourceFile { list_date: self.list_date, file, sha256, numbers, last_change: None }
    }
}

#[cfg(test)]
pub(super) mod tests;
