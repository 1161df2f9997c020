//! A set of states and provinces that is cheap to copy and to compare.

use std::collections::BTreeSet;
use std::ops::{BitAnd, BitOr};
use std::sync::LazyLock;

use crate::number::area::Area;
use crate::number::jurisdiction::Jurisdiction;

/// Sorted. A state's index is its bit.
static STATES: LazyLock<Vec<Jurisdiction>> = LazyLock::new(|| {
    let states = BTreeSet::from_iter(Jurisdiction::all().filter(|jurisdiction| !jurisdiction.is_country()));
    assert!(states.len() <= u128::BITS as usize, "the table of area codes has too many states");
    states.into_iter().collect()
});
/// Indexed by [`Area::to_u16`].
static BY_AREA: LazyLock<Vec<StateSet>> = LazyLock::new(|| {
    (0..Area::END).map(|code| Jurisdiction::for_area(Area::from_code(code)).iter().copied().collect()).collect()
});

/// It never contains a country.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct StateSet(u128);

impl StateSet {
    pub fn for_area(area: Area) -> Self {
        BY_AREA[usize::from(area.to_u16())]
    }

    pub fn insert(&mut self, state: Jurisdiction) {
        self.0 |= STATES.binary_search(&state).map_or(0, |index| 1 << index);
    }

    pub fn contains(self, state: Jurisdiction) -> bool {
        !(self & Self::from_iter([state])).is_empty()
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn iter(self) -> impl Iterator<Item = Jurisdiction> {
        let remainders = std::iter::successors(Some(self.0), |bits| Some(bits & bits.checked_sub(1)?));
        remainders.take_while(|bits| *bits != 0).map(|bits| STATES[bits.trailing_zeros() as usize])
    }
}

impl FromIterator<Jurisdiction> for StateSet {
    fn from_iter<I: IntoIterator<Item = Jurisdiction>>(states: I) -> Self {
        let mut set = Self::default();
        states.into_iter().for_each(|state| set.insert(state));
        set
    }
}

impl BitOr for StateSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for StateSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}
