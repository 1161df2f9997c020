//! The table from area codes and calling codes to jurisdictions, parsed once from `areas.txt`.

use std::sync::LazyLock;

use smallvec::SmallVec;

use super::{Jurisdiction, parse_alpha2};
use crate::number::area::Area;

pub(crate) static TABLE: LazyLock<AreaTable> = LazyLock::new(|| {
    AreaTable::parse(include_str!("areas.txt")).expect("areas.txt is generated and validated by tests")
});

pub(crate) struct AreaTable {
    /// The jurisdictions that share each area, indexed by [`Area::to_u16`]. Empty for an unknown or non-geographic
    /// area.
    by_area: Vec<SmallVec<[Jurisdiction; 4]>>,
}

// === impl AreaTable ===

impl AreaTable {
    /// Parses lines that each have a jurisdiction code followed by its areas.
    fn parse(text: &str) -> Option<AreaTable> {
        let mut by_area = vec![SmallVec::new(); usize::from(Area::END)];
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (jurisdiction, areas) = line.split_once(' ')?;
            let (country, part) = jurisdiction.split_once('-').unwrap_or((jurisdiction, ""));
            let part = if part.is_empty() { [0; 2] } else { parse_alpha2(part)? };
            let jurisdiction = Jurisdiction { country: parse_alpha2(country)?, part };
            for area in areas.split(' ') {
                let area: Area = area.parse().ok()?;
                by_area[usize::from(area.to_u16())].push(jurisdiction);
            }
        }
        Some(AreaTable { by_area })
    }

    /// Returns the jurisdictions that share `area`.
    pub fn lookup(&self, area: Area) -> &[Jurisdiction] {
        &self.by_area[usize::from(area.to_u16())]
    }

    /// Returns the country that contains all of `area`, if there is one.
    pub fn only_country(&self, area: Area) -> Option<Jurisdiction> {
        let country = self.lookup(area).first()?.country();
        country.contains(area).then_some(country)
    }

    /// Returns every jurisdiction in the table, with duplicates.
    pub fn jurisdictions(&self) -> impl Iterator<Item = Jurisdiction> {
        self.by_area.iter().flatten().copied()
    }
}
