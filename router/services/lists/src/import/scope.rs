//! What a load speaks for, and as of when: settled from what files declare and what the operator says.
//!
//! `fits` says what a load can be made from. Pure. Never inferred from the numbers: a list that happens to hold none of an area still covers
//! it, and one that is cut off must not pass for a complete list of less.

mod dates;
mod declaration;
mod fits;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::RangeInclusive;

use dnc_core::area::Area;
use dnc_core::hex;
use dnc_core::place::Place;
use dnc_core::registry::{Coverage, RegistryKind, Source};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileSummary, ListKind};
use dnc_proto::v1;
use jiff::civil::Date;
use sha2::{Digest, Sha256};

pub use self::dates::is_undated;
pub use self::declaration::Declaration;
use super::areas::{self, Counts};
use super::error::Error;
use super::read::{Entries, Lists, ReadFile};

/// Areas that a note names.
const NAMED: usize = 5;
/// Longest text of file names in a source, bytes.
const MAX_NAMES: usize = 1_024;

/// What a load speaks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All numbers there are.
    Everywhere(Origin),
    /// These areas.
    Areas(BTreeMap<Area, Origin>),
}

/// Where a part of a load comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The date of its lists.
    list_date: Date,
    /// The files, each once, in the order they came.
    files: Vec<(String, [u8; 32])>,
}

// === impl Scope ===

impl Scope {
    /// Settles what these lists speak for in a registry of this kind, and notes what the operator should know.
    pub fn settle(
        kind: RegistryKind,
        declaration: &Declaration,
        lists: &Lists,
        notes: &mut Vec<Diagnostic>,
    ) -> Result<Self, Error> {
        // A federal or state list that speaks for too much makes numbers CLEAR; so it must say for what it speaks.
        let must_declare = matches!(kind, RegistryKind::Federal | RegistryKind::State);
        let declaration = &*declaration.or_usual(lists);
        let everywhere = speak_for_everything(declaration, lists, must_declare, notes)?;
        // What several full lists make together is as old as the oldest, and what follows from several change lists as new as
        // the newest.
        let joined_date: fn(Date, Date) -> Date = match lists.kind() {
            ListKind::Full => Ord::min,
            ListKind::Changes => Ord::max,
        };
        let mut covers_used = false;
        let mut whole: Option<Origin> = None;
        let mut areas: BTreeMap<Area, Origin> = BTreeMap::new();
        for file in &lists.files {
            for list in &file.lists {
                let date = dates::list_date(declaration, file, list, must_declare || kind.is_line_type(), notes)?;
                let origin = Origin::of(date, file);
                Origin::join(&mut whole, &origin, joined_date);
                covers_used |= list.declared.areas.is_empty();
                for area in declared(declaration, list) {
                    let mut joined = areas.remove(area);
                    Origin::join(&mut joined, &origin, joined_date);
                    areas.extend(joined.map(|origin| (*area, origin)));
                }
            }
        }
        let forgotten = declaration.covers.iter().find(|area| !areas.contains_key(area));
        if let Some(area) = forgotten.filter(|_| !covers_used) {
            return Err(Error::Coverage(reason!("area_code_without_file", area = area.to_string()).message(format!(
                "area code {area} was specified as covered, but every file declares its own area codes and none \
                 declares this one; add its file or remove it from the coverage"
            ))));
        }
        if let Some(place) = declaration.jurisdiction {
            if let Some(area) = areas.keys().find(|area| place.excludes(**area)) {
                return Err(Error::Coverage(reason!("invalid_area", area = area.to_string()).message(format!(
                    "area code {area} is outside this registry's jurisdiction, {place}: load its list into a \
                     separate registry"
                ))));
            }
            if everywhere {
                notes.extend(elsewhere(place, lists));
            }
        }
        match whole {
            None => Err(Error::Coverage(reason!("file_empty").message("the files contain no list"))),
            Some(origin) if everywhere => Ok(Scope::Everywhere(origin)),
            Some(_) => Ok(Scope::Areas(areas)),
        }
    }

    /// Whether the load speaks for this area.
    pub fn covers(&self, area: Area) -> bool {
        match self {
            Scope::Everywhere(_) => true,
            Scope::Areas(areas) => areas.contains_key(&area),
        }
    }

    /// The ranges of blocks that are replaced, ascending and apart.
    pub fn ranges(&self) -> Vec<RangeInclusive<u64>> {
        match self {
            Scope::Everywhere(_) => vec![0..=u64::MAX],
            Scope::Areas(areas) => {
                let mut ranges: Vec<_> = areas.keys().flat_map(|a| a.block_ranges()).collect();
                ranges.sort_by_key(|range| *range.start());
                ranges
            }
        }
    }

    /// The coverage of what is loaded; `counts` are those of the whole version.
    pub fn coverage(&self, counts: &Counts) -> Coverage {
        match self {
            Scope::Everywhere(origin) => Coverage::Everywhere(origin.source(counts.values().sum())),
            Scope::Areas(areas) => {
                let numbers = |area: &Area| counts.get(area).copied().unwrap_or(0);
                Coverage::Areas(areas.iter().map(|(area, origin)| (*area, origin.source(numbers(area)))).collect())
            }
        }
    }

    /// The lists, for the report.
    pub fn files(&self, lists: &Lists) -> Vec<v1::ImportedFile> {
        let mut files = Vec::new();
        for file in &lists.files {
            for list in &file.lists {
                let mine = |origin: &Origin| origin.files.iter().any(|(name, _)| *name == file.name);
                let (covers, list_date) = match self {
                    Scope::Everywhere(origin) => (Vec::new(), Some(origin.list_date)),
                    Scope::Areas(areas) => {
                        let own = &list.declared.areas;
                        let parts: Vec<_> = areas
                            .iter()
                            .filter(|(area, origin)| mine(origin) && (own.is_empty() || own.contains(area)))
                            .collect();
                        let oldest = parts.iter().map(|(_, origin)| origin.list_date).min();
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

/// A note about numbers of other places in a list of everything. They stay listed: people keep their number when they move.
fn elsewhere(place: Place, lists: &Lists) -> Option<Diagnostic> {
    let Entries::Full(blocks) = &lists.entries else {
        return None;
    };
    let mut counts = areas::of(blocks);
    counts.retain(|area, _| place.excludes(*area));
    let numbers: u64 = counts.values().sum();
    let named: Vec<String> = counts.keys().take(NAMED).map(Area::to_string).collect();
    let more = if counts.len() > NAMED { ", ..." } else { "" };
    (numbers > 0).then(|| {
        reason!("numbers_outside_jurisdiction", count = numbers).message(format!(
            "{numbers} of the numbers are outside {place} ({}{more}): they are listed, but this list makes no \
             other number there CLEAR",
            named.join(", ")
        ))
    })
}

/// The areas that a list is for: its own, or those that the operator names.
fn declared<'a>(declaration: &'a Declaration, list: &'a FileSummary) -> &'a BTreeSet<Area> {
    if list.declared.areas.is_empty() { &declaration.covers } else { &list.declared.areas }
}

/// Whether the lists are all there is. Never because of one of several.
fn speak_for_everything(
    declaration: &Declaration,
    lists: &Lists,
    must_declare: bool,
    notes: &mut Vec<Diagnostic>,
) -> Result<bool, Error> {
    let all = || lists.files.iter().flat_map(|file| &file.lists);
    let partial = all().find(|list| !list.declared.areas.is_empty());
    if declaration.everywhere {
        return match partial {
            None => Ok(true),
            Some(list) => Err(Error::Coverage(reason!("coverage_conflict", file = list.name).message(format!(
                "{}: the file declares specific area codes, so it cannot be imported as covering all area codes",
                list.name
            )))),
        };
    }
    let Some(silent) = all().find(|list| declared(declaration, list).is_empty()) else {
        return Ok(false);
    };
    if must_declare || lists.kind() == ListKind::Changes {
        return Err(Error::Coverage(reason!("coverage_missing", file = silent.name).message(format!(
            "{}: cannot determine which area codes the file covers from its name or XML tags; specify them, or \
             that it covers all of them",
            silent.name
        ))));
    }
    if let Some(partial) = partial {
        return Err(Error::Coverage(reason!("area_codes_required", file = silent.name).message(format!(
            "{} declares its area codes, but {} does not: specify the area codes, or import the files separately",
            partial.name, silent.name
        ))));
    }
    notes.push(
        reason!("covers_everything")
            .message("no coverage was specified, so the files are treated as the complete list for all area codes"),
    );
    Ok(true)
}

// === impl Origin ===

impl Origin {
    fn of(list_date: Date, file: &ReadFile) -> Self {
        Self { list_date, files: vec![(file.name.clone(), file.sha256)] }
    }

    /// Several lists speak for one part together; `date` makes one date of two.
    fn join(into: &mut Option<Origin>, other: &Origin, date: fn(Date, Date) -> Date) {
        match into {
            None => *into = Some(other.clone()),
            Some(origin) => {
                origin.list_date = date(origin.list_date, other.list_date);
                for file in &other.files {
                    if !origin.files.contains(file) {
                        origin.files.push(file.clone());
                    }
                }
            }
        }
    }

    /// As evidence. Of several files it names all, and its hash is that of their hashes in this order.
    fn source(&self, numbers: u64) -> Source {
        let (file, sha256) = match &self.files[..] {
            [(name, sha256)] => (name.clone(), *sha256),
            files => {
                let mut names = String::new();
                let mut hash = Sha256::new();
                for (at, (name, sha256)) in files.iter().enumerate() {
                    hash.update(sha256);
                    if names.len() + name.len() > MAX_NAMES {
                        continue;
                    }
                    let separator = if at == 0 { "" } else { "; " };
                    write!(names, "{separator}{name}").expect("writing to a String succeeds");
                }
                (names, hash.finalize().into())
            }
        };
        Source { list_date: self.list_date, file, sha256, numbers, changed: None }
    }
}

#[cfg(test)]
pub(super) mod tests;
