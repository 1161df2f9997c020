//! A copy-on-write sorted map, for data such as the catalog that is cloned on every change. Clones share unchanged
//! pages, so a clone is nearly free, a write copies one page, and a diff skips the shared pages.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

const MAX_PAGE_ENTRIES: usize = 128;

type Page<K, V> = Arc<Vec<(K, V)>>;

/// A sorted map with cheap clones. It serializes exactly like a [`BTreeMap`].
#[derive(Clone)]
pub struct SharedMap<K, V> {
    /// Sorted by key. No page is empty.
    pages: Arc<Vec<Page<K, V>>>,
    len: usize,
}

/// An entry that differs between two maps.
#[derive(Debug, PartialEq, Eq)]
pub struct Difference<'m, K, V> {
    pub key: &'m K,
    /// The old value, or `None` if the key was added.
    pub before: Option<&'m V>,
    /// The new value, or `None` if the key was removed.
    pub after: Option<&'m V>,
}

/// An iteration position: the remaining pages, and an index into the first of them.
struct Cursor<'m, K, V> {
    pages: &'m [Page<K, V>],
    index: usize,
}

// === impl SharedMap ===

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let page = self.pages.get(self.page_of(key))?;
        find(page, key).ok().map(|index| &page[index].1)
    }

    /// Returns the value for `key` mutably, first copying its page if a clone shares it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let page = self.page_of(key);
        let index = find(self.pages.get(page)?, key).ok()?;
        Some(&mut Arc::make_mut(&mut Arc::make_mut(&mut self.pages)[page])[index].1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Inserts an entry and returns the key's previous value.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        // A key greater than all others goes into the last page.
        let page = self.page_of(&key).min(self.pages.len().saturating_sub(1));
        let pages = Arc::make_mut(&mut self.pages);
        let Some(entries) = pages.get_mut(page) else {
            pages.push(Arc::new(vec![(key, value)]));
            self.len = 1;
            return None;
        };
        let entries = Arc::make_mut(entries);
        let index = match find(entries, &key) {
            Ok(index) => return Some(std::mem::replace(&mut entries[index].1, value)),
            Err(index) => index,
        };
        entries.insert(index, (key, value));
        self.len += 1;
        if entries.len() > MAX_PAGE_ENTRIES {
            // Most keys arrive in ascending order. Splitting off only the appended key keeps the pages full.
            let rest =
                entries.split_off(if index == MAX_PAGE_ENTRIES { MAX_PAGE_ENTRIES } else { MAX_PAGE_ENTRIES / 2 });
            pages.insert(page + 1, Arc::new(rest));
        }
        None
    }

    /// Removes an entry and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let page = self.page_of(key);
        let index = find(self.pages.get(page)?, key).ok()?;
        let pages = Arc::make_mut(&mut self.pages);
        let (_, value) = Arc::make_mut(&mut pages[page]).remove(index);
        if pages[page].is_empty() {
            pages.remove(page);
        }
        self.len -= 1;
        Some(value)
    }

    /// Returns the index of the first page whose last key is at least `key`.
    fn page_of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.pages.partition_point(|page| page.last().is_some_and(|(last, _)| last.borrow() < key))
    }
}

impl<K, V> SharedMap<K, V> {
    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns whether one map is a clone of the other and neither has been modified since.
    pub fn is_copy_of(&self, other: &SharedMap<K, V>) -> bool {
        Arc::ptr_eq(&self.pages, &other.pages)
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.pages.iter().flat_map(|page| page.iter().map(|(key, value)| (key, value)))
    }

    /// The value of the greatest key.
    pub fn last(&self) -> Option<&V> {
        self.pages.last()?.last().map(|(_, value)| value)
    }

    /// Iterates over the keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// The values in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord, V: PartialEq> SharedMap<K, V> {
    /// Returns the entries that differ from those in `before`, in key order.
    pub fn differences<'m>(&'m self, before: &'m SharedMap<K, V>) -> Vec<Difference<'m, K, V>> {
        let (mut old, mut new) = (Cursor { pages: &before.pages, index: 0 }, Cursor { pages: &self.pages, index: 0 });
        let mut diff = Vec::new();
        loop {
            if old.skip_shared(&mut new) {
                continue;
            }
            let (old_entry, new_entry) = (old.entry(), new.entry());
            let order = match (old_entry, new_entry) {
                (None, None) => return diff,
                (None, Some(_)) => Ordering::Greater,
                (Some(_), None) => Ordering::Less,
                (Some((old_key, _)), Some((new_key, _))) => old_key.cmp(new_key),
            };
            let old_entry = old_entry.filter(|_| order.is_le()).inspect(|_| old.advance());
            let new_entry = new_entry.filter(|_| order.is_ge()).inspect(|_| new.advance());
            let (before, after) = (old_entry.map(|(_, value)| value), new_entry.map(|(_, value)| value));
            if let Some((key, _)) = old_entry.or(new_entry)
                && before != after
            {
                diff.push(Difference { key, before, after });
            }
        }
    }
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        SharedMap { pages: Arc::default(), len: 0 }
    }
}

impl<K: Ord + Clone + Borrow<Q>, V: Clone, Q: Ord + ?Sized> Index<&Q> for SharedMap<K, V> {
    type Output = V;

    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("no entry found for key")
    }
}

impl<K: Ord, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.differences(other).is_empty()
    }
}

impl<K: Ord, V: Eq> Eq for SharedMap<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord + Clone, V: Clone> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(entries: T) -> Self {
        let mut map = SharedMap::default();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Serialize, V: Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Pass the length explicitly, because the flattened iterator has no exact size.
        use serde::ser::SerializeMap;
        let mut map = serializer.serialize_map(Some(self.len))?;
        for (key, value) in self.iter() {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de, K, V> Deserialize<'de> for SharedMap<K, V>
where
    K: Deserialize<'de> + Ord + Clone,
    V: Deserialize<'de> + Clone,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(BTreeMap::deserialize(deserializer)?.into_iter().collect())
    }
}

fn find<K: Borrow<Q>, V, Q: Ord + ?Sized>(page: &[(K, V)], key: &Q) -> Result<usize, usize> {
    page.binary_search_by(|(candidate, _)| candidate.borrow().cmp(key))
}

// === impl Cursor ===

impl<'m, K, V> Cursor<'m, K, V> {
    fn entry(&self) -> Option<&'m (K, V)> {
        self.pages.first().map(|page| &page[self.index])
    }

    fn advance(&mut self) {
        self.index += 1;
        if self.pages.first().is_some_and(|page| page.len() == self.index) {
            (self.pages, self.index) = (&self.pages[1..], 0);
        }
    }

    /// If both cursors are at the start of the same shared page, skips it and returns `true`.
    fn skip_shared(&mut self, other: &mut Self) -> bool {
        let same = match (self.pages.first(), other.pages.first()) {
            (Some(left), Some(right)) => self.index == 0 && other.index == 0 && Arc::ptr_eq(left, right),
            _ => false,
        };
        if same {
            (self.pages, other.pages) = (&self.pages[1..], &other.pages[1..]);
        }
        same
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug)]
    enum Operation {
        Insert(u16, u8),
        Remove(u16),
        Change(u16, u8),
        /// Takes the snapshot that the final map is diffed against.
        Snapshot,
    }

    fn operations() -> impl Strategy<Value = Vec<Operation>> {
        let operation = prop_oneof![
            6 => (0..900u16, any::<u8>()).prop_map(|(key, value)| Operation::Insert(key, value)),
            2 => (0..900u16).prop_map(Operation::Remove),
            2 => (0..900u16, any::<u8>()).prop_map(|(key, value)| Operation::Change(key, value)),
            1 => Just(Operation::Snapshot),
        ];
        proptest::collection::vec(operation, 0..1_200)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn contents_and_differences_match_btree_map(operations in operations()) {
            let (mut map, mut tree) = (SharedMap::default(), BTreeMap::new());
            let (mut copy, mut tree_copy) = (map.clone(), tree.clone());
            for operation in operations {
                match operation {
                    Operation::Insert(key, value) => prop_assert_eq!(map.insert(key, value), tree.insert(key, value)),
                    Operation::Remove(key) => prop_assert_eq!(map.remove(&key), tree.remove(&key)),
                    Operation::Change(key, value) => {
                        let (one, other) = (map.get_mut(&key), tree.get_mut(&key));
                        prop_assert_eq!(&one, &other);
                        if let (Some(one), Some(other)) = (one, other) {
                            (*one, *other) = (value, value);
                        }
                    }
                    Operation::Snapshot => (copy, tree_copy) = (map.clone(), tree.clone()),
                }
            }
            prop_assert_eq!(map.len(), tree.len());
            prop_assert!(map.iter().eq(tree.iter()));
            prop_assert!(copy.iter().eq(tree_copy.iter()), "later writes must not affect a clone");
            prop_assert!((0..900).all(|key| map.get(&key) == tree.get(&key)));
            prop_assert!(map.pages.iter().all(|page| (1..=MAX_PAGE_ENTRIES).contains(&page.len())));
            let keys: std::collections::BTreeSet<_> = tree.keys().chain(tree_copy.keys()).collect();
            let expected: Vec<_> = keys
                .into_iter()
                .map(|key| Difference { key, before: tree_copy.get(key), after: tree.get(key) })
                .filter(|diff| diff.before != diff.after)
                .collect();
            prop_assert_eq!(map.differences(&copy), expected);
            prop_assert_eq!(map == copy, tree == tree_copy);
        }
    }

    #[test]
    fn encodes_like_btree_map() {
        let tree: BTreeMap<u32, String> = (0..300).map(|key| (key, key.to_string())).collect();
        let map: SharedMap<u32, String> = tree.clone().into_iter().collect();
        let encoded = crate::codec::encode(&tree);
        assert_eq!(crate::codec::encode(&map), encoded);
        assert_eq!(crate::codec::decode::<SharedMap<u32, String>>(&encoded).expect("should decode"), map);
    }

    #[test]
    fn insert_into_large_map_copies_one_page() {
        let map: SharedMap<u32, u32> = (0..20_000).map(|key| (key, key)).collect();
        let mut next = map.clone();
        next.insert(20_000, 0);
        let shared = map.pages.iter().filter(|page| next.pages.iter().any(|other| Arc::ptr_eq(page, other))).count();
        assert_eq!((map.pages.len(), shared), (157, 156));
    }
}
