//! Bundles: entries that one command added and that are alike in all that indexes go by, as those of a file mostly are. Each index has one
//! key for all of them, and what most of them have in common altogether is stored once: keys and bytes are what the store's work is counted in.
//!
//! An entry that is changed or removed leaves its bundle first, and has a record and index keys of its own from then on.

use std::ops::ControlFlow;
use std::vec;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::ids::TenantId;
use dnc_core::suppression::Suppression;
use dnc_proto::internal::SuppressionDetails;
use prost::Message;

use super::keys::{self, BundleId, EntryName, Place};
use super::records::{hash, said};
use super::{ShardError, caught, scan_from};

/// Most entries of a bundle. Whenever one leaves, the others are written again.
pub const MAX_MEMBERS: usize = 64;
/// Entries of a time that has so many bundles are bundled no more: who pages through an index reads all bundles of a time for each page.
/// Times that come with a file can be days, with any number of entries.
pub const MAX_AT_ONCE: usize = 64;

/// What indexes go by. The order of these fields is that in which the bundles of a command are numbered, by all releases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attributes {
    pub tenant: TenantId,
    pub added_ms: u64,
    pub verified_ms: u64,
    /// Hash of the reason.
    pub why: u128,
    /// Hash of who added it.
    pub who: u128,
}

/// The entries of a bundle: their places without a time, one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(pub Vec<u8>);

/// Entries of bundles in one index, in the order of their places.
pub struct Bundled<'v> {
    view: &'v ReadView<'v>,
    prefix: &'v [u8],
    /// No place before this one is wanted; none if all were read.
    from: Option<Vec<u8>>,
    /// No later time is wanted.
    last: u64,
    /// The places of the time that was read last.
    ready: vec::IntoIter<Vec<u8>>,
}

/// What is stored once for the entries of a bundle. It stays until the last of them leaves, so it has no words that were said of only some:
/// these would outlast an erasure.
pub fn common<'s>(
    first: &Suppression,
    mut others: impl Iterator<Item = &'s Suppression>,
) -> Result<Suppression, ShardError> {
    if others.all(|other| other.details == first.details) {
        return Ok(first.clone());
    }
    let SuppressionDetails { reason, added_by, .. } = said(first)?;
    let details = SuppressionDetails { reason, added_by, ..SuppressionDetails::default() }.encode_to_vec();
    Ok(Suppression { details, ..first.clone() })
}

// === impl Attributes ===

impl Attributes {
    /// Those of a suppression.
    pub fn of(suppression: &Suppression) -> Result<Attributes, ShardError> {
        let said = said(suppression)?;
        let Suppression { tenant, added_ms, verified_ms, .. } = *suppression;
        Ok(Attributes { tenant, added_ms, verified_ms, why: hash(&said.reason), who: hash(&said.added_by) })
    }

    /// Each index with its hash and its time.
    fn indexes(&self) -> [(u8, Option<u128>, u64); 4] {
        [
            (keys::ADDED, None, self.added_ms),
            (keys::WHY, Some(self.why), self.added_ms),
            (keys::WHO, Some(self.who), self.added_ms),
            (keys::VERIFIED, None, self.verified_ms),
        ]
    }

    /// The index keys of an entry alone.
    pub fn keys_of(&self, name: EntryName) -> [Vec<u8>; 4] {
        self.indexes().map(|(table, hash, ms)| name.indexed(table, hash, ms))
    }

    /// How many bundles there are of these times, counted up to [`MAX_AT_ONCE`].
    pub fn bundles(&self, state: &Keyspace) -> Result<usize, ShardError> {
        let bundles = |table, ms: u64| {
            let of_time = [keys::bundles(table, self.tenant, None).as_slice(), &ms.to_be_bytes()].concat();
            let mut bundles = 0;
            scan_from(state, &of_time, &of_time, |_, _| {
                bundles += 1;
                Ok(if bundles < MAX_AT_ONCE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })?;
            Ok::<_, ShardError>(bundles)
        };
        Ok(bundles(keys::ADDED, self.added_ms)?.max(bundles(keys::VERIFIED, self.verified_ms)?))
    }

    /// The index keys of a bundle.
    pub fn keys_of_bundle(&self, id: BundleId) -> [Vec<u8>; 4] {
        self.indexes().map(|(table, hash, ms)| id.indexed(table, self.tenant, hash, ms))
    }
}

// === impl Members ===

impl Members {
    pub fn new(names: impl Iterator<Item = EntryName>) -> Members {
        Members(names.flat_map(|name| name.place(None).to_bytes()).collect())
    }

    /// An entry is no longer among them.
    pub fn leave(&mut self, name: EntryName) {
        let leaving = name.place(None).to_bytes();
        let stay = self.places().filter(|place| *place != leaving);
        self.0 = stay.flatten().copied().collect();
    }

    fn places(&self) -> impl Iterator<Item = &[u8]> {
        self.0.chunks(Place::NAMED)
    }
}

// === impl Bundled ===

impl<'v> Bundled<'v> {
    /// Those of the index with this prefix, from a place on, and until a time.
    pub fn new(view: &'v ReadView<'v>, prefix: &'v [u8], from: &[u8], last: u64) -> Bundled<'v> {
        Bundled { view, prefix, from: Some(from.to_vec()), last, ready: Vec::new().into_iter() }
    }

    /// The next place, if it is before this one.
    pub fn next_before(&mut self, limit: Option<&[u8]>) -> Result<Option<Vec<u8>>, ShardError> {
        if self.ready.as_slice().is_empty() {
            self.ready = self.read()?.into_iter();
        }
        let is_before = |place: &Vec<u8>| limit.is_none_or(|limit| place.as_slice() < limit);
        Ok(if self.ready.as_slice().first().is_some_and(is_before) { self.ready.next() } else { None })
    }

    /// The places of the next time at which there are any.
    fn read(&mut self) -> Result<Vec<Vec<u8>>, ShardError> {
        let mut places = Vec::new();
        while let Some(from) = self.from.take_if(|_| places.is_empty()) {
            let Some((ms, bundles)) = self.next_time(&from)? else { break };
            let time = ms.to_be_bytes();
            for id in bundles {
                let members = Members(self.view.get(&id.members())?.ok_or(ShardError::Index)?);
                places.extend(members.places().map(|place| [time.as_slice(), place].concat()));
            }
            places.retain(|place| *place >= from);
            places.sort_unstable();
            self.from = ms.checked_add(1).map(|next| next.to_be_bytes().to_vec());
        }
        Ok(places)
    }

    /// The next time at which something was bundled, and all bundles of it.
    fn next_time(&self, from: &[u8]) -> Result<Option<(u64, Vec<BundleId>)>, ShardError> {
        let mut found: Option<(u64, Vec<BundleId>)> = None;
        let time = &from[..from.len().min(size_of::<u64>())];
        let start = [self.prefix, time].concat();
        caught(
            |each| self.view.scan_from(self.prefix, &start, each),
            |key, _| {
                let (ms, id) = BundleId::parse_indexed(&key[self.prefix.len()..])?;
                if ms > self.last || found.as_ref().is_some_and(|(first, _)| ms != *first) {
                    return Ok(ControlFlow::Break(()));
                }
                let (_, bundles) = found.get_or_insert_with(|| (ms, Vec::new()));
                bundles.push(id);
                Ok(ControlFlow::Continue(()))
            },
        )?;
        Ok(found)
    }
}
