//! Groups a source's files into series: successive issues of the same list. No I/O.
//!
//! Files with an area and a date in their names form one series per area. Other files form a series if their names
//! differ only in a date, written as in the registry's file name pattern or in a common format. A sync imports the
//! newest full list of each series and all newer change lists. Every remaining file is its own series and is imported,
//! because nothing shows that another replaces it. Files that were imported before are recognized by the names and
//! hashes stored in the registry's versions.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::VersionId;
use dnc_core::number::area::Area;
use dnc_core::registry::{Coverage, Registry, SourceFile};
use dnc_files::{NamePattern, parse_list_name};
use jiff::civil::Date;
use sha2::{Digest, Sha256};

use super::source::RemoteFile;

/// Looks up previously imported files in a registry's versions.
pub struct ImportHistory<'a> {
    registry: &'a Registry,
}

/// Successive issues of one list, newest first.
pub type Series = Vec<RemoteFile>;

/// The files that a sync may need to import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidates {
    /// One series for each area that appears in file names.
    pub areas: Vec<Series>,
    /// Series whose coverage is only determined during the import.
    pub others: Vec<Series>,
}

/// Identifies a file's series, based on its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SeriesKey {
    Area(Area),
    /// The name without its date.
    Dated(String),
    Undated(String),
}

/// Groups files into series, skipping per-area files that are older than the active version or already part of it.
pub fn group_into_series(remote_files: Vec<RemoteFile>, history: &ImportHistory<'_>) -> Candidates {
    let mut series: BTreeMap<SeriesKey, Vec<(Option<Date>, RemoteFile)>> = BTreeMap::new();
    for file in remote_files {
        let (key, date) = series_key(&file.name, history.registry.settings.reading.names.as_ref());
        if let SeriesKey::Area(area) = key
            && history.is_obsolete(area, date, &file.name)
        {
            continue;
        }
        series.entry(key).or_default().push((date, file));
    }
    let mut candidates = Candidates::default();
    for (key, mut files) in series {
        files.sort_by(|(a_date, a), (b_date, b)| (b_date, sort_key(b)).cmp(&(a_date, sort_key(a))));
        let files = files.into_iter().map(|(_, file)| file).collect();
        match key {
            SeriesKey::Area(_) => candidates.areas.push(files),
            SeriesKey::Dated(_) | SeriesKey::Undated(_) => candidates.others.push(files),
        }
    }
    candidates
}

fn series_key(name: &str, pattern: Option<&NamePattern>) -> (SeriesKey, Option<Date>) {
    let declared = parse_list_name(pattern, name);
    if declared.list_date.is_some() && declared.areas.is_empty() {
        let series = pattern.and_then(|pattern| pattern.series(name)).unwrap_or_default();
        return (SeriesKey::Dated(series), declared.list_date);
    }
    if let (Some(date), 1, Some(area)) = (declared.list_date, declared.areas.len(), declared.areas.first()) {
        return (SeriesKey::Area(*area), Some(date));
    }
    match extract_date(name) {
        Some((date, rest)) => (SeriesKey::Dated(rest), Some(date)),
        None => (SeriesKey::Undated(name.to_owned()), None),
    }
}

/// Finds a year-first date in a name. Returns it, and the name with `*` instead of the date.
fn extract_date(name: &str) -> Option<(Date, String)> {
    (0..name.len()).find_map(|start| {
        let (before, rest) = name.split_at_checked(start)?;
        if before.ends_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        ["%Y-%m-%d", "%Y_%m_%d", "%Y.%m.%d", "%Y%m%d"].into_iter().find_map(|date_format| {
            let length = if date_format.len() > 6 { 10 } else { 8 };
            let (text, after) = rest.split_at_checked(length)?;
            let looks_like_date = text.starts_with("20") && !after.starts_with(|c: char| c.is_ascii_digit());
            let date = looks_like_date.then(|| Date::strptime(date_format, text).ok())??;
            Some((date, format!("{before}*{after}")))
        })
    })
}

/// Orders files that have the same date.
fn sort_key(file: &RemoteFile) -> (u64, &str) {
    (file.modified_ms.unwrap_or(0), &file.name)
}

// === impl ImportHistory ===

impl<'a> ImportHistory<'a> {
    /// Uses the versions that `registry` still retains.
    pub fn new(registry: &'a Registry) -> Self {
        Self { registry }
    }

    /// Finds a version that was built from these files and is the active one or newer.
    ///
    /// A newer version was held for review or rolled back, and importing its files again would undo that decision.
    pub fn find_active_or_newer(&self, hashes: &[[u8; 32]]) -> Option<VersionId> {
        self.find_version(hashes, |version| Some(version) >= self.registry.active)
    }

    /// Finds an ancestor of the active version that was built from these files.
    pub fn find_ancestor(&self, hashes: &[[u8; 32]]) -> Option<VersionId> {
        let active = self.registry.active.and_then(|active| self.registry.versions.get(&active))?;
        self.find_version(hashes, |version| active.ancestry.contains(&version))
    }

    fn find_version(&self, hashes: &[[u8; 32]], is_candidate: impl Fn(VersionId) -> bool) -> Option<VersionId> {
        let versions = self.registry.versions.values().filter(|version| is_candidate(version.id)).rev();
        let mut complete_versions = versions.filter_map(|version| Some((version.id, version.content()?)));
        complete_versions.find(|(_, content)| built_from(hashes, &content.coverage)).map(|(id, _)| id)
    }

    /// Returns whether a file is older than the active data for `area`, or certainly part of it. A file that was
    /// imported alone may have been overwritten under the same name, so its hash must be compared instead.
    fn is_obsolete(&self, area: Area, date: Option<Date>, name: &str) -> bool {
        self.active_coverage().and_then(|active| active.source(area)).is_some_and(|source| {
            let is_part = source.file != name && source.file.split("; ").any(|part| part == name);
            date < Some(source.list_date) || (date == Some(source.list_date) && is_part)
        })
    }

    fn active_coverage(&self) -> Option<&'a Coverage> {
        Some(&self.registry.active_version()?.1.coverage)
    }

    /// Returns the active version's coverage as `(everywhere, areas)`. It is the operator's earlier declaration for
    /// files that declare none.
    pub fn declared_coverage(&self) -> (bool, Vec<String>) {
        match self.active_coverage() {
            None => (false, Vec::new()),
            Some(Coverage::Everywhere(_)) => (true, Vec::new()),
            Some(Coverage::Areas(areas)) => (false, areas.keys().map(Area::to_string).collect()),
        }
    }
}

fn sources(coverage: Option<&Coverage>) -> Box<dyn Iterator<Item = &SourceFile> + '_> {
    match coverage {
        None => Box::new(std::iter::empty()),
        Some(Coverage::Everywhere(source)) => Box::new(std::iter::once(source)),
        Some(Coverage::Areas(areas)) => Box::new(areas.values()),
    }
}

/// Returns whether a version was built from all these files: individually, or as one source whose hash is the hash of
/// their hashes.
fn built_from(hashes: &[[u8; 32]], coverage: &Coverage) -> bool {
    let source_hashes: BTreeSet<[u8; 32]> = sources(Some(coverage)).map(|source| source.sha256).collect();
    let mut joined = Sha256::new();
    hashes.iter().for_each(|hash| joined.update(hash));
    !hashes.is_empty()
        && (hashes.iter().all(|hash| source_hashes.contains(hash))
            || source_hashes.contains(&<[u8; 32]>::from(joined.finalize())))
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::{Change, Decision};
    use dnc_core::registry::{ContentSummary, ImportReport};
    use jiff::civil::date;

    use super::*;

    fn remote_file(name: &str, modified_ms: u64) -> RemoteFile {
        RemoteFile {
            name: name.into(),
            path: name.into(),
            bytes: None,
            modified_ms: Some(modified_ms),
            etag: String::new(),
        }
    }

    fn source(file: &str, hash: u8) -> SourceFile {
        SourceFile {
            list_date: date(2026, 11, 9),
            file: file.into(),
            sha256: [hash; 32],
            numbers: 1,
            last_change: None,
        }
    }

    fn areas(parts: &[(&str, SourceFile)]) -> Coverage {
        Coverage::Areas(
            parts.iter().map(|(area, source)| (area.parse().expect("valid area code"), source.clone())).collect(),
        )
    }

    /// Adds a complete version to `federal`, and activates it if `active` is set.
    fn add_version(fake: &FakeCluster, coverage: Coverage, active: bool) -> VersionId {
        let registry = fake.snapshot().catalog.registry_named("federal").expect("registry exists").clone();
        let import_id = registry.versions.len() as u128;
        let Decision::Version { id, .. } =
            fake.change(Change::BeginVersion { registry: registry.id, import_id, now_ms: 1 })
        else {
            panic!("expected a new version");
        };
        let (by_area, report) = (BTreeMap::new(), ImportReport::default());
        let content = ContentSummary {
            coverage,
            numbers: 1,
            by_area,
            checksum: 0,
            additions: Default::default(),
            unconfirmed: BTreeSet::new(),
            report,
        };
        fake.change(Change::SealVersion { registry: registry.id, version: id, content });
        if active {
            let from = registry.active;
            fake.change(Change::Activate { registry: registry.id, version: id, from, now_ms: 1 });
        }
        id
    }

    fn federal(fake: &FakeCluster) -> Registry {
        fake.snapshot().catalog.registry_named("federal").expect("registry exists").clone()
    }

    fn names(remote_files: &[RemoteFile]) -> Vec<&str> {
        remote_files.iter().map(|file| file.name.as_str()).collect()
    }

    #[test]
    fn groups_by_area_and_skips_files_older_than_active() {
        let fake = FakeCluster::bootstrapped();
        add_version(&fake, areas(&[("212", source("2026-11-9_212_x.txt", 1))]), /* active */ true);
        let remote_files = vec![
            remote_file("2026-10-9_201_a.txt", 9),
            remote_file("2026-11-9_201_b.txt", 1),
            remote_file("2026-11-9_201_c.txt", 2),
            remote_file("2026-10-9_212_a.txt", 9),
            remote_file("2026-11-8_818_a.txt", 3),
        ];
        let candidates = group_into_series(remote_files, &ImportHistory::new(&federal(&fake)));
        let areas: Vec<Vec<&str>> = candidates.areas.iter().map(|series| names(series)).collect();
        let series_201 = vec!["2026-11-9_201_c.txt", "2026-11-9_201_b.txt", "2026-10-9_201_a.txt"];
        assert_eq!(areas, [series_201, vec!["2026-11-8_818_a.txt"]]);
        assert_eq!(candidates.others, [] as [Series; 0]);
    }

    #[test]
    fn files_imported_together_are_recognized_by_name() {
        let fake = FakeCluster::bootstrapped();
        add_version(&fake, areas(&[("201", source("2026-11-8_201_a.txt; 2026-11-9_201_b.txt", 1))]), true);
        let remote_files =
            ["2026-11-8_201_a.txt", "2026-11-9_201_b.txt", "2026-11-9_201_c.txt", "2026-11-10_201_d.txt"];
        let candidates = group_into_series(
            remote_files.map(|name| remote_file(name, 1)).to_vec(),
            &ImportHistory::new(&federal(&fake)),
        );
        assert_eq!(names(&candidates.areas[0]), ["2026-11-10_201_d.txt", "2026-11-9_201_c.txt"]);
    }

    #[test]
    fn names_that_differ_only_by_date_form_a_series() {
        let remote_files = [
            "b.csv",
            "part1.csv",
            "part2.csv",
            "x-2026-11-02.csv",
            "x-2026-11-09.csv",
            "y_20261109.csv",
            "z-2026-13-01.csv",
        ];
        let fake = FakeCluster::bootstrapped();
        let candidates = group_into_series(
            remote_files.map(|name| remote_file(name, 1)).to_vec(),
            &ImportHistory::new(&federal(&fake)),
        );
        let mut others: Vec<Vec<&str>> = candidates.others.iter().map(|series| names(series)).collect();
        others.sort_unstable();
        let single = |name| vec![name];
        let dated = vec!["x-2026-11-09.csv", "x-2026-11-02.csv"];
        let expected = [
            single("b.csv"),
            single("part1.csv"),
            single("part2.csv"),
            dated,
            single("y_20261109.csv"),
            single("z-2026-13-01.csv"),
        ];
        assert_eq!(others, expected);
    }

    #[test]
    fn pattern_groups_files_by_name_without_date() {
        let mut registry = federal(&FakeCluster::bootstrapped());
        registry.settings.reading.names = Some("tx*{date:%B%Y}".parse().expect("valid pattern"));
        let names = ["tx-homes-July2026.zip", "tx-homes-October2026.zip", "tx-firms-July2026.zip"];
        let candidates =
            group_into_series(names.map(|name| remote_file(name, 1)).to_vec(), &ImportHistory::new(&registry));
        let series: Vec<Vec<&str>> = candidates.others.iter().map(|series| self::names(series)).collect();
        assert_eq!(series, [vec!["tx-firms-July2026.zip"], vec!["tx-homes-October2026.zip", "tx-homes-July2026.zip"]]);
    }

    #[test]
    fn files_are_recognized_by_individual_or_combined_hash() {
        let fake = FakeCluster::bootstrapped();
        let joined: [u8; 32] = Sha256::new().chain_update([7; 32]).chain_update([8; 32]).finalize().into();
        let both = SourceFile { sha256: joined, ..source("c; d", 0) };
        let id = add_version(&fake, areas(&[("201", source("a", 1)), ("202", source("b", 2)), ("203", both)]), true);
        let registry = federal(&fake);
        let history = ImportHistory::new(&registry);
        for imported in [&[[1; 32]][..], &[[2; 32], [1; 32]], &[[7; 32], [8; 32]]] {
            assert_eq!(history.find_active_or_newer(imported), Some(id));
        }
        for unknown in [&[][..], &[[3; 32]], &[[1; 32], [3; 32]], &[[8; 32], [7; 32]]] {
            assert_eq!(history.find_active_or_newer(unknown), None);
        }
        assert_eq!(history.declared_coverage(), (false, vec!["201".into(), "202".into(), "203".into()]));
    }

    #[test]
    fn only_active_and_newer_versions_prevent_a_reimport() {
        let fake = FakeCluster::bootstrapped();
        let old = add_version(&fake, Coverage::Everywhere(source("a", 1)), /* active */ true);
        let active = add_version(&fake, Coverage::Everywhere(source("b", 2)), /* active */ true);
        let held = add_version(&fake, Coverage::Everywhere(source("c", 3)), /* active */ false);
        let registry = federal(&fake);
        assert!(old < active && registry.active == Some(active));
        let history = ImportHistory::new(&registry);
        assert_eq!(history.find_active_or_newer(&[[3; 32]]), Some(held));
        assert_eq!(history.find_active_or_newer(&[[2; 32]]), Some(active));
        assert_eq!(history.find_active_or_newer(&[[1; 32]]), None);
        assert_eq!((history.find_ancestor(&[[1; 32]]), history.find_ancestor(&[[2; 32]])), (Some(old), None));
    }
}
