//! A cache of recently applied requests, so that a retry is detected and gets the original reply. No I/O.

use std::collections::{BTreeMap, VecDeque};

use dnc_core::base::ids::RequestId;
use dnc_core::codec::{StoredType, codec3};
use dnc_core::shard::command::ShardReply;
use serde::{Deserialize, Serialize};

/// The capacity of the cache in each shard.
pub const MAX_REQUESTS: usize = 65_536;

/// A hash of a request's content. The same ID with another fingerprint is a different request. It excludes fields that
/// may change in a retry, such as the time or the entry IDs that the client read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprint(u64);

/// The kind of a request, which is part of its fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum RequestKind {
    Suppress,
    SuppressMany,
    #[serde(rename = "Release")]
    Unsuppress,
    Verify,
    Grant,
    Revoke,
    #[serde(rename = "Count")]
    AddCounts,
    Claim,
}

/// The result of a request, with the count of affected entries where there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppliedOutcome {
    Suppressed,
    SuppressedMany(u64),
    #[serde(rename = "Released")]
    Unsuppressed(u64),
    Verified(u64),
    Granted,
    Revoked(u64),
    Counted,
    Claimed,
}

/// The stored record of an applied request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedRequest {
    pub request: RequestId,
    #[serde(rename = "subject")]
    pub fingerprint: Fingerprint,
    pub outcome: AppliedOutcome,
}

impl StoredType for AppliedRequest {
    // Values that release 0.1 stored in its encoding (codec 3) decode directly as this type.
    type Codec3 = AppliedRequest;
}

/// The result of looking up a request in the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestStatus {
    /// The ID is not in the cache.
    New,
    /// The same request was already applied.
    Applied(AppliedOutcome),
    /// A different request used this ID.
    Conflict,
}

/// Recently applied requests, in log order.
#[derive(Default)]
pub struct RecentRequests {
    order: VecDeque<(u64, RequestId)>,
    /// A tree, because the tombstones of evicted requests make a full hash table double its size once more.
    by_id: BTreeMap<RequestId, (Fingerprint, AppliedOutcome)>,
}

// === impl Fingerprint ===

impl Fingerprint {
    /// Hashes a request's kind and content. Fingerprints are stored, so they must be the same in all releases.
    pub fn new(kind: RequestKind, content: &impl Serialize) -> Fingerprint {
        Fingerprint(xxhash_rust::xxh3::xxh3_64(&codec3::encode(&(kind, content))))
    }
}

// === impl AppliedOutcome ===

impl AppliedOutcome {
    pub fn to_reply(self, request: RequestId) -> ShardReply {
        match self {
            AppliedOutcome::Suppressed => ShardReply::Suppressed { id: request, exemptions_ended: 0 },
            AppliedOutcome::SuppressedMany(added) => ShardReply::SuppressedMany { added, exemptions_ended: Vec::new() },
            AppliedOutcome::Unsuppressed(removed) => ShardReply::Unsuppressed { removed },
            AppliedOutcome::Verified(entries) => ShardReply::Verified { entries },
            AppliedOutcome::Granted => ShardReply::Granted { id: request },
            AppliedOutcome::Revoked(removed) => ShardReply::Revoked { removed },
            AppliedOutcome::Counted => ShardReply::Done,
            AppliedOutcome::Claimed => ShardReply::Claimed { first: false },
        }
    }
}

// === impl RecentRequests ===

impl RecentRequests {
    /// Determines whether a request is new, a retry, or a conflicting use of its ID.
    pub fn status(&self, request: RequestId, fingerprint: Fingerprint) -> RequestStatus {
        match self.by_id.get(&request) {
            None => RequestStatus::New,
            Some((stored, outcome)) if *stored == fingerprint => RequestStatus::Applied(*outcome),
            Some(_) => RequestStatus::Conflict,
        }
    }

    /// Adds a request. If that evicts the oldest one, returns the evicted request's log index.
    pub fn insert(&mut self, index: u64, applied: AppliedRequest) -> Option<u64> {
        // Evict first, or the queue would double its capacity for one more element.
        let evicted = if self.order.len() < MAX_REQUESTS { None } else { self.order.pop_front() };
        self.order.push_back((index, applied.request));
        self.by_id.insert(applied.request, (applied.fingerprint, applied.outcome));
        let (index, request) = evicted?;
        self.by_id.remove(&request);
        Some(index)
    }

    /// Removes a request and returns its log index. Searches from the end, because the request is usually recent.
    pub fn remove(&mut self, request: RequestId) -> Option<u64> {
        self.by_id.remove(&request)?;
        let position = self.order.iter().rposition(|(_, stored)| *stored == request)?;
        self.order.remove(position).map(|(index, _)| index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied_request(id: u128) -> AppliedRequest {
        AppliedRequest {
            request: RequestId(id),
            fingerprint: Fingerprint::new(RequestKind::Unsuppress, &7),
            outcome: AppliedOutcome::Unsuppressed(3),
        }
    }

    #[test]
    fn oldest_request_is_evicted_first() {
        let mut requests = RecentRequests::default();
        for index in 0..MAX_REQUESTS as u64 {
            assert_eq!(requests.insert(index, applied_request(index.into())), None);
        }
        assert_eq!(requests.insert(1 << 40, applied_request(1 << 40)), Some(0));
        let fingerprint = applied_request(0).fingerprint;
        assert_eq!(requests.status(RequestId(0), fingerprint), RequestStatus::New);
        assert_eq!(requests.status(RequestId(1), fingerprint), RequestStatus::Applied(AppliedOutcome::Unsuppressed(3)));
    }

    #[test]
    fn full_cache_stops_growing() {
        let mut requests = RecentRequests::default();
        for index in 0..2 * MAX_REQUESTS as u64 {
            requests.insert(index, applied_request(index.into()));
        }
        assert_eq!((requests.order.capacity(), requests.by_id.len()), (MAX_REQUESTS, MAX_REQUESTS));
    }

    #[test]
    fn reused_id_with_other_content_is_a_conflict() {
        let mut requests = RecentRequests::default();
        requests.insert(1, applied_request(7));
        let same = requests.status(RequestId(7), Fingerprint::new(RequestKind::Unsuppress, &7));
        assert_eq!(same, RequestStatus::Applied(AppliedOutcome::Unsuppressed(3)));
        assert_eq!(
            requests.status(RequestId(7), Fingerprint::new(RequestKind::Unsuppress, &8)),
            RequestStatus::Conflict
        );
        assert_eq!(requests.status(RequestId(7), Fingerprint::new(RequestKind::Verify, &7)), RequestStatus::Conflict);
    }
}
