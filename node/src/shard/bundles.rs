//! A bundle is a group of suppressions that one command added and that have equal indexed fields, as most rows of a
//! file do. Each index has one key for the whole bundle, and the members' common fields are stored once, because the
//! store's cost depends on keys and bytes.
//!
//! An entry leaves its bundle before it is changed or removed. From then on, it has its own record and index keys. An
//! entry's *position* is its sort key in an index: timestamp, number, registry and ID.

use std::ops::ControlFlow;
use std::vec;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::suppression::Suppression;
use dnc_proto::internal::SuppressionDetails;
use prost::Message;

use super::keys::{self, BundleId, IndexPosition, SuppressionKey};
use super::records::{hash_text, suppression_details};
use super::{ShardError, scan_from, try_scan};

/// Maximum entries per bundle. The member list is rewritten whenever an entry leaves.
pub const MAX_MEMBERS: usize = 64;
/// Once a timestamp has this many bundles, further entries are not bundled, because each page of an index scan reads
/// all bundles of a timestamp. Timestamps from a file can be plain dates, shared by any number of entries.
pub const MAX_BUNDLES_PER_TIMESTAMP: usize = 64;

/// The indexed fields of a suppression. The field order determines how a command's bundles are numbered, and must be
/// the same in all releases.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IndexedFields {
    pub tenant: TenantId,
    pub added_ms: u64,
    pub verified_ms: u64,
    /// Hash of the reason text.
    pub reason_hash: u128,
    /// Hash of the name of the user or system that added the entry.
    pub added_by_hash: u128,
}

/// A bundle's member list: the concatenated index positions of its entries, without timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(pub Vec<u8>);

/// Iterates over the bundled entries of one index, in index order.
pub struct BundleCursor<'v> {
    view: &'v ReadView<'v>,
    prefix: &'v [u8],
    /// The lowest position still to be read, or `None` at the end.
    from: Option<Vec<u8>>,
    /// The inclusive upper bound on timestamps.
    last_ms: u64,
    /// The remaining positions of the most recently read timestamp.
    buffered: vec::IntoIter<Vec<u8>>,
}

/// Returns the record that a bundle's entries share. It is kept until the last entry leaves, so it omits text that only
/// some entries have, which would otherwise survive their erasure.
pub fn shared_record<'s>(
    first: &Suppression,
    mut others: impl Iterator<Item = &'s Suppression>,
) -> Result<Suppression, ShardError> {
    if others.all(|other| other.details == first.details) {
        return Ok(first.clone());
    }
    let SuppressionDetails { reason, added_by, .. } = suppression_details(first)?;
    let details = SuppressionDetails { reason, added_by, ..SuppressionDetails::default() }.encode_to_vec();
    Ok(Suppression { details, ..first.clone() })
}

// === impl IndexedFields ===

impl IndexedFields {
    pub fn from_suppression(suppression: &Suppression) -> Result<IndexedFields, ShardError> {
        let details = suppression_details(suppression)?;
        let Suppression { tenant, added_ms, verified_ms, .. } = *suppression;
        Ok(IndexedFields {
            tenant,
            added_ms,
            verified_ms,
            reason_hash: hash_text(&details.reason),
            added_by_hash: hash_text(&details.added_by),
        })
    }

    /// The key prefix, hash and timestamp for each index.
    fn indexes(&self) -> [(u8, Option<u128>, u64); 4] {
        [
            (keys::BY_ADDED_TIME, None, self.added_ms),
            (keys::BY_REASON, Some(self.reason_hash), self.added_ms),
            (keys::BY_AUTHOR, Some(self.added_by_hash), self.added_ms),
            (keys::BY_VERIFIED_TIME, None, self.verified_ms),
        ]
    }

    /// The index keys of an unbundled entry.
    pub fn entry_keys(&self, entry_key: SuppressionKey) -> [Vec<u8>; 4] {
        self.indexes().map(|(table, hash, ms)| entry_key.index_key(table, hash, ms))
    }

    /// Counts the bundles with the same timestamps, up to [`MAX_BUNDLES_PER_TIMESTAMP`].
    pub fn count_bundles(&self, state: &Keyspace) -> Result<usize, ShardError> {
        let count = |table, ms: u64| {
            let prefix = [keys::bundles(table, self.tenant, None).as_slice(), &ms.to_be_bytes()].concat();
            let mut count = 0;
            scan_from(state, &prefix, &prefix, |_, _| {
                count += 1;
                Ok(if count < MAX_BUNDLES_PER_TIMESTAMP { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            })?;
            Ok::<_, ShardError>(count)
        };
        Ok(count(keys::BY_ADDED_TIME, self.added_ms)?.max(count(keys::BY_VERIFIED_TIME, self.verified_ms)?))
    }

    pub fn bundle_keys(&self, id: BundleId) -> [Vec<u8>; 4] {
        self.indexes().map(|(table, hash, ms)| id.index_key(table, self.tenant, hash, ms))
    }
}

// === impl Members ===

impl Members {
    pub fn new(entry_keys: impl Iterator<Item = SuppressionKey>) -> Members {
        Members(entry_keys.flat_map(|entry_key| entry_key.position(None).to_bytes()).collect())
    }

    /// Removes an entry from the list.
    pub fn remove(&mut self, entry_key: SuppressionKey) {
        let removed = entry_key.position(None).to_bytes();
        let remaining = self.positions().filter(|position| *position != removed);
        self.0 = remaining.flatten().copied().collect();
    }

    fn positions(&self) -> impl Iterator<Item = &[u8]> {
        self.0.chunks(IndexPosition::UNTIMED_LEN)
    }
}

// === impl BundleCursor ===

impl<'v> BundleCursor<'v> {
    /// Iterates over the index with `prefix`, from position `from` through timestamp `last_ms`.
    pub fn new(view: &'v ReadView<'v>, prefix: &'v [u8], from: &[u8], last_ms: u64) -> BundleCursor<'v> {
        BundleCursor { view, prefix, from: Some(from.to_vec()), last_ms, buffered: Vec::new().into_iter() }
    }

    /// Returns the next position, unless it is at or after `upper_bound`.
    pub fn next_before(&mut self, upper_bound: Option<&[u8]>) -> Result<Option<Vec<u8>>, ShardError> {
        if self.buffered.as_slice().is_empty() {
            self.buffered = self.read_next_positions()?.into_iter();
        }
        let is_before = |position: &Vec<u8>| upper_bound.is_none_or(|upper_bound| position.as_slice() < upper_bound);
        Ok(if self.buffered.as_slice().first().is_some_and(is_before) { self.buffered.next() } else { None })
    }

    /// Reads the sorted positions of the next timestamp that has any.
    fn read_next_positions(&mut self) -> Result<Vec<Vec<u8>>, ShardError> {
        let mut positions = Vec::new();
        while let Some(from) = self.from.take_if(|_| positions.is_empty()) {
            let Some((ms, bundles)) = self.next_timestamp(&from)? else { break };
            let time = ms.to_be_bytes();
            for id in bundles {
                let members = Members(self.view.get(&id.members_key())?.ok_or(ShardError::Inconsistent)?);
                positions.extend(members.positions().map(|position| [time.as_slice(), position].concat()));
            }
            positions.retain(|position| *position >= from);
            positions.sort_unstable();
            self.from = ms.checked_add(1).map(|next| next.to_be_bytes().to_vec());
        }
        Ok(positions)
    }

    /// Returns the next timestamp that has bundles, with their IDs.
    fn next_timestamp(&self, from: &[u8]) -> Result<Option<(u64, Vec<BundleId>)>, ShardError> {
        let mut found: Option<(u64, Vec<BundleId>)> = None;
        let time = &from[..from.len().min(size_of::<u64>())];
        let start = [self.prefix, time].concat();
        try_scan(
            |visit| self.view.scan_from(self.prefix, &start, visit),
            |key, _| {
                let (ms, id) = BundleId::parse_index_suffix(&key[self.prefix.len()..])?;
                if ms > self.last_ms || found.as_ref().is_some_and(|(first, _)| ms != *first) {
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
