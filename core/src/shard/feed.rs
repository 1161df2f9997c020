//! Feeds: each shard's ordered event logs, which subscribers and webhooks consume (`docs/contributing/adr/0031`).
//!
//! Events are numbered from 1, so a consumer's position is a single integer. Unlike the [`crate::shard::journal`], a feed does
//! not wait for consumers: new entries evict old ones.

use serde::{Deserialize, Serialize};

use crate::base::ids::{RegistryId, RequestId, ShardId, TenantId};
use crate::number::PhoneNumber;
use crate::optouts::suppression::{Origin, Scope};
use crate::shard::changes::ChangeGroup;

/// How long an entry is retained, unless the feed fills up first.
pub const RETENTION_MS: u64 = 7 * 86_400_000;
/// The shard that stores the violations feed.
pub const VIOLATIONS_SHARD: ShardId = ShardId(0);

/// The subject of a feed. Each topic has its own capacity, so a flood of violations cannot evict opt-out events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// Opt-outs of the shard's numbers.
    OptOuts,
    /// Calls that the gate denied, or would have denied without a gradual rollout, and changes of lead lists.
    Violations,
    /// All changes of opt-outs and exemptions, for continuous backups. Kept from feature level 5.
    Changes,
}

/// The events that one command appends to a feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedEntry {
    /// The time of the events, in Unix milliseconds.
    pub at_ms: u64,
    /// The events, in order.
    pub items: Vec<FeedItem>,
}

/// One event, or a group of events that differ only in number and ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedItem {
    /// These opt-outs changed in the same way.
    OptOuts(OptOutChange, Vec<(PhoneNumber, RequestId)>),
    /// The gate was queried about a call that must not be made.
    Violation(Violation),
    /// A router dropped this many of a tenant's violations for lack of capacity.
    Dropped(TenantId, u64),
    /// These opt-outs or exemptions have changed in the same way.
    Changes(ChangeGroup, Vec<(PhoneNumber, RequestId)>),
    /// The record of this import or scrub has changed. Needs feature level 6.
    Job(TenantId, RequestId),
    /// The answers about this number's reassignment have changed. Needs feature level 6.
    Answers(TenantId, PhoneNumber),
    /// A violation, and the following ones that have the same tenant and result. Needs feature level 6.
    Violations(Violation, Vec<SimilarViolation>),
    /// Numbers of a lead list in use may no longer be called. Needs feature level 7.
    LeadsBlocked(LeadsBlocked),
}

/// What a check of a lead list in use found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadsBlocked {
    /// The event's ID.
    pub id: RequestId,
    pub tenant: TenantId,
    /// The ID of the scrub's history record.
    pub list: RequestId,
    /// The count of numbers that became LISTED.
    pub blocked: u64,
    /// The count of numbers that became UNKNOWN.
    pub unknown: u64,
}

/// The event ID, number, time and call ID that distinguish a [`Violation`] from an earlier one. A tuple is stored
/// without field names.
pub type SimilarViolation = (RequestId, PhoneNumber, u64, String);

/// A change to an opt-out. It has no personal details, so it never needs to be erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OptOutChange {
    /// The tenant that owns the opt-out.
    pub tenant: TenantId,
    pub registry: RegistryId,
    /// The calls that the opt-out applies to.
    pub scope: Scope,
    /// Who requested the opt-out.
    pub origin: Origin,
    /// The expiration time, in Unix milliseconds.
    pub expires_ms: Option<u64>,
    /// The state after the change.
    pub state: OptOutState,
    /// After a removal or expiration, whether the tenant has another opt-out for the number. Set from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others_remain: Option<bool>,
}

/// The state of an opt-out after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OptOutState {
    Added,
    Removed,
    /// The opt-out reached its expiration time.
    Expired,
    /// The opt-out was added because of an SMS reply that a person must review. Needs feature level 5.
    NeedsReview,
}

/// A call attempt at the gate (the allow/deny endpoint) whose verdict was not CLEAR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The event's ID.
    pub id: RequestId,
    /// The tenant that attempted the call.
    pub tenant: TenantId,
    /// The called number.
    pub number: PhoneNumber,
    /// The time of the attempt, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether the gate denied the call. `false` if a gradual rollout allowed it.
    pub stopped: bool,
    /// `LISTED` or `UNKNOWN`.
    pub verdict: String,
    /// The reasons for `LISTED`, or the cause of `UNKNOWN`.
    pub reasons: Vec<String>,
    /// The registries that list the number, or whose lists are missing.
    pub registries: Vec<String>,
    /// The client's ID for the call.
    pub call_id: String,
}

/// A page of a feed. A position is the number of events that precede it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The position before the oldest retained event.
    #[serde(rename = "begin")]
    pub start: u64,
    /// The position after the newest event.
    pub end: u64,
    /// The entries, each with its end position. The first may start before the requested position.
    pub entries: Vec<(u64, FeedEntry)>,
    /// The newest catalog revision that the shard has been notified of.
    #[serde(rename = "barrier")]
    pub barrier_revision: u64,
}

// === impl Topic ===

impl Topic {
    /// The maximum size of this topic's feed per shard, in a cluster with `shards` shards.
    pub fn capacity_bytes(self, shards: u32) -> u64 {
        match self {
            Topic::OptOuts | Topic::Changes => ((512 << 20) / u64::from(shards.max(1))).max(1 << 20),
            Topic::Violations => 64 << 20,
        }
    }
}

// === impl FeedEntry ===

impl FeedEntry {
    pub fn event_count(&self) -> u64 {
        let count = |item: &FeedItem| match item {
            FeedItem::OptOuts(_, entries) | FeedItem::Changes(_, entries) => entries.len() as u64,
            FeedItem::Violations(_, others) => 1 + others.len() as u64,
            FeedItem::Violation(_)
            | FeedItem::Dropped(..)
            | FeedItem::Job(..)
            | FeedItem::Answers(..)
            | FeedItem::LeadsBlocked(_) => 1,
        };
        self.items.iter().map(count).sum()
    }

    /// Appends an opt-out event.
    pub fn add_opt_out(&mut self, change: OptOutChange, number: PhoneNumber, id: RequestId) {
        match self.items.last_mut() {
            Some(FeedItem::OptOuts(last, entries)) if *last == change => entries.push((number, id)),
            _ => self.items.push(FeedItem::OptOuts(change, vec![(number, id)])),
        }
    }

    /// Appends a violation. Needs feature level 6.
    pub fn add_violation(&mut self, violation: &Violation) {
        let Violation { id, tenant, number, at_ms, stopped, verdict, reasons, registries, call_id } = violation;
        match self.items.last_mut() {
            Some(FeedItem::Violations(first, others))
                if (&first.tenant, &first.stopped, &first.verdict, &first.reasons, &first.registries)
                    == (tenant, stopped, verdict, reasons, registries) =>
            {
                others.push((*id, *number, *at_ms, call_id.clone()));
            }
            _ => self.items.push(FeedItem::Violations(violation.clone(), Vec::new())),
        }
    }

    /// Returns one number's opt-out events, each as a separate entry with its feed position. `end` is the position
    /// after this entry.
    pub fn events_for_number(&self, end: u64, tenant: TenantId, number: PhoneNumber) -> Vec<(u64, FeedEntry)> {
        let changes = self.items.iter().filter_map(|item| {
            if let FeedItem::OptOuts(change, entries) = item { Some((change, entries)) } else { None }
        });
        let events = changes.flat_map(|(change, entries)| entries.iter().map(move |entry| (change, *entry)));
        let matching = (end + 1 - self.event_count()..)
            .zip(events)
            .filter(|(_, (change, entry))| (change.tenant, entry.0) == (tenant, number));
        let single_event = |change: &OptOutChange, entry| FeedEntry {
            at_ms: self.at_ms,
            items: vec![FeedItem::OptOuts(change.clone(), vec![entry])],
        };
        matching.map(|(position, (change, entry))| (position, single_event(change, entry))).collect()
    }

    /// Adds a changed opt-out or exemption.
    pub fn add_change(&mut self, group: ChangeGroup, number: PhoneNumber, id: RequestId) {
        match self.items.last_mut() {
            Some(FeedItem::Changes(last, entries)) if *last == group => entries.push((number, id)),
            _ => self.items.push(FeedItem::Changes(group, vec![(number, id)])),
        }
    }
}
