//! Which of the files that a source offers follow each other, and which stand beside each other. Pure.
//!
//! Files whose names say for which area and date they are follow each other, area by area; so do others whose names differ in a date
//! alone, as the registry's pattern for names says or as it is usually written. Of such a series the newest full list counts, and
//! every change list that is newer. All others stand beside each other: nobody knows that one replaces another, so all of them
//! count. What has been loaded before is told by the evidence that versions keep: names and hashes of what they were made from.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::area::Area;
use dnc_core::ids::VersionId;
use dnc_core::registry::{Coverage, Registry, Source};
use dnc_files::{NamePattern, declared_by};
use jiff::civil::Date;
use sha2::{Digest, Sha256};

use super::source::Offer;

/// What was loaded into a registry before, as far as its versions tell.
pub struct Loaded<'a> {
    registry: &'a Registry,
}

/// Files that follow each other, newest first.
pub type Series = Vec<Offer>;

/// What may have to be loaded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choice {
    /// One series for each area that names say.
    pub areas: Vec<Series>,
    /// Series of which only the load knows for what they are.
    pub others: Vec<Series>,
}

/// What a file's name says of its place among the others.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Area(Area),
    /// The name without its date.
    Dated(String),
    Alone(String),
}

/// Sorts the offers into series, without what is older than what is active.
pub fn choose(offers: Vec<Offer>, loaded: &Loaded<'_>) -> Choice {
    let mut series: BTreeMap<Place, Vec<(Option<Date>, Offer)>> = BTreeMap::new();
    for offer in offers {
        let (place, date) = place_of(&offer.name, loaded.registry.settings.reading.names.as_ref());
        if let Place::Area(area) = place
            && loaded.has(area, date, &offer.name)
        {
            continue;
        }
        series.entry(place).or_default().push((date, offer));
    }
    let mut choice = Choice::default();
    for (place, mut files) in series {
        files.sort_by(|(one, a), (other, b)| (other, order(b)).cmp(&(one, order(a))));
        let files = files.into_iter().map(|(_, offer)| offer).collect();
        match place {
            Place::Area(_) => choice.areas.push(files),
            Place::Dated(_) | Place::Alone(_) => choice.others.push(files),
        }
    }
    choice
}

fn place_of(name: &str, names: Option<&NamePattern>) -> (Place, Option<Date>) {
    let declared = declared_by(names, name);
    if declared.list_date.is_some() && declared.areas.is_empty() {
        let series = names.and_then(|names| names.series(name)).unwrap_or_default();
        return (Place::Dated(series), declared.list_date);
    }
    if let (Some(date), 1, Some(area)) = (declared.list_date, declared.areas.len(), declared.areas.first()) {
        return (Place::Area(*area), Some(date));
    }
    match date_in(name) {
        Some((date, rest)) => (Place::Dated(rest), Some(date)),
        None => (Place::Alone(name.to_owned()), None),
    }
}

/// The date in a name, year first, and the name without it.
fn date_in(name: &str) -> Option<(Date, String)> {
    (0..name.len()).find_map(|at| {
        let (before, rest) = name.split_at_checked(at)?;
        if before.ends_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        ["%Y-%m-%d", "%Y_%m_%d", "%Y.%m.%d", "%Y%m%d"].into_iter().find_map(|form| {
            let length = if form.len() > 6 { 10 } else { 8 };
            let (text, after) = rest.split_at_checked(length)?;
            let is_whole = text.starts_with("20") && !after.starts_with(|c: char| c.is_ascii_digit());
            let date = is_whole.then(|| Date::strptime(form, text).ok())??;
            Some((date, format!("{before}*{after}")))
        })
    })
}

/// Files come in this order.
fn order(offer: &Offer) -> (u64, &str) {
    (offer.modified_ms.unwrap_or(0), &offer.name)
}

// === impl Loaded ===

impl<'a> Loaded<'a> {
    /// What was loaded into this registry.
    pub fn of(registry: &'a Registry) -> Self {
        Self { registry }
    }

    /// The version that holds exactly these files already, be it active, waiting, or newer than the active one.
    ///
    /// A newer one was held back, or rolled back from: loading the same files again would undo what somebody decided.
    pub fn holds(&self, hashes: &[[u8; 32]]) -> Option<VersionId> {
        self.holding(hashes, |version| Some(version) >= self.registry.active)
    }

    /// The version that these files became, if the active one was made from it since.
    pub fn went_into(&self, hashes: &[[u8; 32]]) -> Option<VersionId> {
        let active = self.registry.active.and_then(|active| self.registry.versions.get(&active))?;
        self.holding(hashes, |version| active.ancestry.contains(&version))
    }

    fn holding(&self, hashes: &[[u8; 32]], among: impl Fn(VersionId) -> bool) -> Option<VersionId> {
        let versions = self.registry.versions.values().filter(|version| among(version.id)).rev();
        let mut sealed = versions.filter_map(|version| Some((version.id, version.content()?)));
        sealed.find(|(_, content)| are_in(hashes, &content.coverage)).map(|(id, _)| id)
    }

    /// Whether a file of this name and date is surely in what the active version holds for an area, or older than that. One that
    /// is there by itself may have been replaced under its name: its hash tells.
    fn has(&self, area: Area, date: Option<Date>, name: &str) -> bool {
        self.active().and_then(|active| active.source(area)).is_some_and(|known| {
            let is_part = known.file != name && known.file.split("; ").any(|part| part == name);
            date < Some(known.list_date) || (date == Some(known.list_date) && is_part)
        })
    }

    fn active(&self) -> Option<&'a Coverage> {
        Some(&self.registry.active_version()?.1.coverage)
    }

    /// What the operator said that a list covers which does not say so itself: what the active version covers.
    pub fn covers(&self) -> (bool, Vec<String>) {
        match self.active() {
            None => (false, Vec::new()),
            Some(Coverage::Everywhere(_)) => (true, Vec::new()),
            Some(Coverage::Areas(areas)) => (false, areas.keys().map(Area::to_string).collect()),
        }
    }
}

fn sources(coverage: Option<&Coverage>) -> Box<dyn Iterator<Item = &Source> + '_> {
    match coverage {
        None => Box::new(std::iter::empty()),
        Some(Coverage::Everywhere(source)) => Box::new(std::iter::once(source)),
        Some(Coverage::Areas(areas)) => Box::new(areas.values()),
    }
}

/// Whether a version was made from all of these files: each by itself, or all as one part, which has the hash of their hashes.
fn are_in(hashes: &[[u8; 32]], coverage: &Coverage) -> bool {
    let known: BTreeSet<[u8; 32]> = sources(Some(coverage)).map(|source| source.sha256).collect();
    let mut joined = Sha256::new();
    hashes.iter().for_each(|hash| joined.update(hash));
    !hashes.is_empty()
        && (hashes.iter().all(|hash| known.contains(hash)) || known.contains(&<[u8; 32]>::from(joined.finalize())))
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_core::catalog::{Change, Decision};
    use dnc_core::registry::{Content, LoadReport};
    use jiff::civil::date;

    use super::*;

    fn offer(name: &str, modified_ms: u64) -> Offer {
        Offer { name: name.into(), path: name.into(), bytes: None, modified_ms: Some(modified_ms), mark: String::new() }
    }

    fn source(file: &str, hash: u8) -> Source {
        Source { list_date: date(2026, 11, 9), file: file.into(), sha256: [hash; 32], numbers: 1, changed: None }
    }

    fn areas(parts: &[(&str, Source)]) -> Coverage {
        Coverage::Areas(parts.iter().map(|(area, source)| (area.parse().expect("an area"), source.clone())).collect())
    }

    /// Loads a version into `federal`; makes it active if `active`.
    fn load(fake: &Fake, coverage: Coverage, active: bool) -> VersionId {
        let registry = fake.known().catalog.registry_named("federal").expect("founded").clone();
        let load = registry.versions.len() as u128;
        let Decision::Version { id, .. } = fake.change(Change::BeginVersion { registry: registry.id, load, now_ms: 1 })
        else {
            panic!("a version");
        };
        let (by_area, report) = (BTreeMap::new(), LoadReport::default());
        let content = Content {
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

    fn federal(fake: &Fake) -> Registry {
        fake.known().catalog.registry_named("federal").expect("founded").clone()
    }

    fn names(offers: &[Offer]) -> Vec<&str> {
        offers.iter().map(|offer| offer.name.as_str()).collect()
    }

    #[test]
    fn lists_of_an_area_follow_each_other_and_none_is_older_than_what_is_active() {
        let fake = Fake::founded();
        load(&fake, areas(&[("212", source("2026-11-9_212_x.txt", 1))]), true);
        let offers = vec![
            offer("2026-10-9_201_a.txt", 9),
            offer("2026-11-9_201_b.txt", 1),
            offer("2026-11-9_201_c.txt", 2),
            offer("2026-10-9_212_a.txt", 9),
            offer("2026-11-8_818_a.txt", 3),
        ];
        let choice = choose(offers, &Loaded::of(&federal(&fake)));
        let areas: Vec<Vec<&str>> = choice.areas.iter().map(|series| names(series)).collect();
        let of_201 = vec!["2026-11-9_201_c.txt", "2026-11-9_201_b.txt", "2026-10-9_201_a.txt"];
        assert_eq!(areas, [of_201, vec!["2026-11-8_818_a.txt"]]);
        assert_eq!(choice.others, [] as [Series; 0]);
    }

    #[test]
    fn files_that_were_loaded_together_are_known_by_their_names() {
        let fake = Fake::founded();
        load(&fake, areas(&[("201", source("2026-11-8_201_a.txt; 2026-11-9_201_b.txt", 1))]), true);
        let offers = ["2026-11-8_201_a.txt", "2026-11-9_201_b.txt", "2026-11-9_201_c.txt", "2026-11-10_201_d.txt"];
        let choice = choose(offers.map(|name| offer(name, 1)).to_vec(), &Loaded::of(&federal(&fake)));
        assert_eq!(names(&choice.areas[0]), ["2026-11-10_201_d.txt", "2026-11-9_201_c.txt"]);
    }

    #[test]
    fn other_files_follow_each_other_only_if_their_names_differ_in_a_date_alone() {
        let offers = [
            "b.csv",
            "part1.csv",
            "part2.csv",
            "x-2026-11-02.csv",
            "x-2026-11-09.csv",
            "y_20261109.csv",
            "z-2026-13-01.csv",
        ];
        let fake = Fake::founded();
        let choice = choose(offers.map(|name| offer(name, 1)).to_vec(), &Loaded::of(&federal(&fake)));
        let mut others: Vec<Vec<&str>> = choice.others.iter().map(|series| names(series)).collect();
        others.sort_unstable();
        let alone = |name| vec![name];
        let dated = vec!["x-2026-11-09.csv", "x-2026-11-02.csv"];
        let expected = [
            alone("b.csv"),
            alone("part1.csv"),
            alone("part2.csv"),
            dated,
            alone("y_20261109.csv"),
            alone("z-2026-13-01.csv"),
        ];
        assert_eq!(others, expected);
    }

    #[test]
    fn lists_that_a_pattern_dates_follow_each_other_only_if_the_rest_of_their_names_is_the_same() {
        let mut registry = federal(&Fake::founded());
        registry.settings.reading.names = Some("tx*{date:%B%Y}".parse().expect("a pattern"));
        let names = ["tx-homes-July2026.zip", "tx-homes-October2026.zip", "tx-firms-July2026.zip"];
        let choice = choose(names.map(|name| offer(name, 1)).to_vec(), &Loaded::of(&registry));
        let series: Vec<Vec<&str>> = choice.others.iter().map(|series| self::names(series)).collect();
        assert_eq!(series, [vec!["tx-firms-July2026.zip"], vec!["tx-homes-October2026.zip", "tx-homes-July2026.zip"]]);
    }

    #[test]
    fn files_are_known_by_their_hashes_one_by_one_or_joined() {
        let fake = Fake::founded();
        let joined: [u8; 32] = Sha256::new().chain_update([7; 32]).chain_update([8; 32]).finalize().into();
        let both = Source { sha256: joined, ..source("c; d", 0) };
        let id = load(&fake, areas(&[("201", source("a", 1)), ("202", source("b", 2)), ("203", both)]), true);
        let registry = federal(&fake);
        let loaded = Loaded::of(&registry);
        for known in [&[[1; 32]][..], &[[2; 32], [1; 32]], &[[7; 32], [8; 32]]] {
            assert_eq!(loaded.holds(known), Some(id));
        }
        for unknown in [&[][..], &[[3; 32]], &[[1; 32], [3; 32]], &[[8; 32], [7; 32]]] {
            assert_eq!(loaded.holds(unknown), None);
        }
        assert_eq!(loaded.covers(), (false, vec!["201".into(), "202".into(), "203".into()]));
    }

    #[test]
    fn what_waits_to_be_forced_or_was_rolled_back_from_is_not_loaded_again_and_what_is_older_is() {
        let fake = Fake::founded();
        let old = load(&fake, Coverage::Everywhere(source("a", 1)), true);
        let active = load(&fake, Coverage::Everywhere(source("b", 2)), true);
        let held = load(&fake, Coverage::Everywhere(source("c", 3)), false);
        let registry = federal(&fake);
        assert!(old < active && registry.active == Some(active));
        let loaded = Loaded::of(&registry);
        assert_eq!(loaded.holds(&[[3; 32]]), Some(held));
        assert_eq!(loaded.holds(&[[2; 32]]), Some(active));
        assert_eq!(loaded.holds(&[[1; 32]]), None);
        assert_eq!((loaded.went_into(&[[1; 32]]), loaded.went_into(&[[2; 32]])), (Some(old), None));
    }
}
