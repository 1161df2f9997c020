//! A bitset of area codes and country codes, for membership tests that run for every checked number.

use crate::number::area::Area;

const WORDS: usize = (Area::END as usize).div_ceil(64);

/// A set of areas with one bit per area.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AreaBitSet([u64; WORDS]);

// === impl AreaBitSet ===

impl AreaBitSet {
    #[inline]
    pub fn contains(&self, area: Area) -> bool {
        let code = usize::from(area.to_u16());
        self.0[code / 64] >> (code % 64) & 1 == 1
    }

    /// Iterates over the set in code order.
    pub fn iter(&self) -> impl Iterator<Item = Area> + '_ {
        AreaBitSet::all().filter(|area| self.contains(*area))
    }

    /// Iterates over every valid area.
    pub fn all() -> impl Iterator<Item = Area> {
        (0..Area::END).filter_map(|code| Area::try_from(code).ok())
    }
}

impl FromIterator<Area> for AreaBitSet {
    fn from_iter<I: IntoIterator<Item = Area>>(areas: I) -> AreaBitSet {
        let mut set = AreaBitSet::default();
        for code in areas.into_iter().map(|area| usize::from(area.to_u16())) {
            set.0[code / 64] |= 1 << (code % 64);
        }
        set
    }
}
