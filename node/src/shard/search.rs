//! Suppressions by what an index orders them by.
//!
//! A search walks an index from a place on, and is bounded: by entries, by bytes, and by how many
//! places it looks at. If it stops early with entries at hand, it says that there may be more, and the
//! place of the last entry is where to go on. It never says that there is no more without having
//! looked: if it finds nothing for too long, that is an error.

use std::ops::ControlFlow;
use std::time::Instant;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::codec;
use dnc_core::query::{By, Entry, MAX_PAGE, Search, ShardAnswer};
use dnc_core::suppression::{Removal, Suppression};

use super::bundles::Bundled;
use super::keys::{self, EntryName, Place};
use super::query::{MAX_BYTES, MAX_LOOKED};
use super::records::{Trace, entry, hash, said};
use super::{ShardError, caught};

/// An index, and the part of it that a search walks.
struct Walk<'a> {
    /// Prefix of the index's keys.
    prefix: Vec<u8>,
    /// Prefix of the bundles in it, if it has any, and their last time.
    bundles: Option<(Vec<u8>, u64)>,
    /// The first and the last place, each as far as it matters.
    first: Vec<u8>,
    last: Vec<u8>,
    /// Where whole suppressions are.
    table: u8,
    /// What an entry must have in common with the search, because the index knows only its hash.
    same: Same<'a>,
}

enum Same<'a> {
    Anything,
    Reason(&'a str),
    AddedBy(&'a str),
}

/// A page of what is searched for.
pub fn page(state: &Keyspace, search: &Search, deadline: Instant) -> Result<ShardAnswer, ShardError> {
    let limit = search.limit.clamp(1, MAX_PAGE) as usize;
    let mut entries: Vec<Entry> = Vec::new();
    let mut more = false;
    let Some(walk) = Walk::of(search) else {
        return Ok(ShardAnswer::Entries { entries, more });
    };
    let start = walk.start(&search.by, search.after.as_deref())?;
    let (mut looked, mut bytes) = (0, 0);
    let view = state.read_view();
    walk.places(&view, &start, |place, value| {
        looked += 1;
        if looked % MAX_LOOKED == 0 {
            if !entries.is_empty() {
                more = true;
                return Ok(ControlFlow::Break(()));
            }
            if Instant::now() >= deadline {
                return Err(ShardError::TooLong(looked));
            }
        }
        let Place { number, registry, id, ms: _ } = Place::parse(place)?;
        if search.registry.is_some_and(|only| only != registry) {
            return Ok(ControlFlow::Continue(()));
        }
        if entries.len() == limit || bytes >= MAX_BYTES {
            more = true;
            return Ok(ControlFlow::Break(()));
        }
        let name = EntryName { number, registry, tenant: search.tenant, id };
        if let Some((suppression, removal, size)) = whole(&view, name, walk.table, value)?
            && walk.same.holds(&suppression)?
        {
            bytes += size;
            entries.push(Entry { place: place.to_vec(), number, registry, suppression, removal });
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(ShardAnswer::Entries { entries, more })
}

/// A suppression, how it was removed if it was, and how many bytes that takes. Its value is looked up unless it is at hand.
fn whole(
    view: &ReadView<'_>,
    name: EntryName,
    table: u8,
    value: Option<&[u8]>,
) -> Result<Option<(Suppression, Option<Removal>, usize)>, ShardError> {
    let key = name.whole(table);
    let Some(bytes) = value.map_or_else(|| view.get(&key), |value| Ok(Some(value.to_vec())))? else {
        return Ok(None);
    };
    if table == keys::ENTRY {
        let (_, suppression) = entry(&key, &bytes, |key| view.get(key))?;
        let size = suppression.size();
        return Ok(Some((suppression, None, size)));
    }
    let (suppression, removal): Trace = codec::open(&bytes)?;
    Ok(Some((suppression, Some(removal), bytes.len())))
}

// === impl Walk ===

impl Walk<'_> {
    fn of(search: &Search) -> Option<Walk<'_>> {
        let Search { tenant, by, .. } = search;
        let all = |index, table, from: u64, until: u64| Walk {
            prefix: keys::index(index, *tenant, None),
            bundles: None,
            first: from.to_be_bytes().to_vec(),
            last: until.to_be_bytes().to_vec(),
            table,
            same: Same::Anything,
        };
        let bundled = |index, text: Option<&str>, from, until| Walk {
            prefix: keys::index(index, *tenant, text.map(hash)),
            bundles: Some((keys::bundles(index, *tenant, text.map(hash)), until)),
            ..all(index, keys::ENTRY, from, until)
        };
        Some(match by {
            By::Number { first, last } => all(keys::ENTRY, keys::ENTRY, *first, *last),
            By::Removed { from_ms, until_ms } => all(keys::REMOVED, keys::TRACE, *from_ms, *until_ms),
            By::Added { from_ms, until_ms } => bundled(keys::ADDED, None, *from_ms, *until_ms),
            By::NotVerifiedSince { since_ms } => bundled(keys::VERIFIED, None, 0, since_ms.checked_sub(1)?),
            By::Reason { reason, from_ms, until_ms } => {
                Walk { same: Same::Reason(reason), ..bundled(keys::WHY, Some(reason), *from_ms, *until_ms) }
            }
            By::AddedBy { added_by, from_ms, until_ms } => {
                Walk { same: Same::AddedBy(added_by), ..bundled(keys::WHO, Some(added_by), *from_ms, *until_ms) }
            }
        })
    }

    /// The place to begin with.
    fn start(&self, by: &By, after: Option<&[u8]>) -> Result<Vec<u8>, ShardError> {
        let Some(after) = after else { return Ok(self.first.clone()) };
        let place = Place::parse(after).map_err(|_| ShardError::BadPlace)?;
        if place.ms.is_none() != matches!(by, By::Number { .. }) {
            return Err(ShardError::BadPlace);
        }
        // The next one at the earliest.
        let next = [after, &[0]].concat();
        Ok(next.max(self.first.clone()))
    }

    /// Calls `each` for the places from this one on, in their order, until it breaks; with the value, where the table itself is walked.
    fn places(
        &self,
        view: &ReadView<'_>,
        start: &[u8],
        mut each: impl FnMut(&[u8], Option<&[u8]>) -> Result<ControlFlow<()>, ShardError>,
    ) -> Result<(), ShardError> {
        let mut each = |place: &[u8], value: Option<&[u8]>| match place.get(..self.last.len()) {
            Some(begin) if begin <= self.last.as_slice() => each(place, value),
            _ => Ok(ControlFlow::Break(())),
        };
        let mut bundled = self.bundles.as_ref().map(|(prefix, last)| Bundled::new(view, prefix, start, *last));
        let mut flow = ControlFlow::Continue(());
        let from = [self.prefix.as_slice(), start].concat();
        caught(
            |each| view.scan_from(&self.prefix, &from, each),
            |key, value| {
                let place = &key[self.prefix.len()..];
                while flow.is_continue()
                    && let Some(before) =
                        bundled.as_mut().map_or(Ok(None), |bundled| bundled.next_before(Some(place)))?
                {
                    flow = each(&before, None)?;
                }
                if flow.is_continue() {
                    flow = each(place, (key[0] == self.table).then_some(value))?;
                }
                Ok(flow)
            },
        )?;
        while flow.is_continue()
            && let Some(place) = bundled.as_mut().map_or(Ok(None), |bundled| bundled.next_before(None))?
        {
            flow = each(&place, None)?;
        }
        Ok(())
    }
}

// === impl Same ===

impl Same<'_> {
    fn holds(&self, suppression: &Suppression) -> Result<bool, ShardError> {
        Ok(match self {
            Same::Anything => true,
            Same::Reason(reason) => said(suppression)?.reason == *reason,
            Same::AddedBy(who) => said(suppression)?.added_by == *who,
        })
    }
}
