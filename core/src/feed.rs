//! Feeds: what subscribers and webhooks are told, in the order in which it happened (`docs/adr/0031`).
//!
//! A feed counts its events from 1, so one number says how far somebody has read. Unlike the [`crate::journal`] it waits for nobody:
//! old entries leave when new ones come.

use serde::{Deserialize, Serialize};

use crate::changes::ChangeGroup;
use crate::ids::{RegistryId, RequestId, ShardId, TenantId};
use crate::number::PhoneNumber;
use crate::suppression::{Origin, Scope};

/// The feature level from which on there are feeds, webhooks and rollouts.
pub const LEVEL: u32 = 4;
/// How long an entry stays, if there is room.
pub const KEEP_MS: u64 = 7 * 86_400_000;
/// The shard whose feed has the violations.
pub const VIOLATIONS_SHARD: ShardId = ShardId(0);

/// What a feed is of. Each has room of its own: no flood of violations pushes an opt-out out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// Opt-outs of the shard's numbers.
    OptOuts,
    /// What the gate has stopped, or would have.
    Violations,
    /// All changes of opt-outs and exemptions, for continuous backups. Kept from feature level 5.
    Changes,
}

/// What one command adds to a feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedEntry {
    /// When, milliseconds since 1970.
    pub at_ms: u64,
    /// In their order.
    pub items: Vec<Item>,
}

/// One event, or several that are alike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    /// The same has become of these opt-outs.
    OptOuts(OptOutChange, Vec<(PhoneNumber, RequestId)>),
    /// A call came to the gate that must not be made.
    Violation(Violation),
    /// A router had no room for so many violations of a tenant.
    Dropped(TenantId, u64),
    /// These opt-outs or exemptions have changed in the same way.
    Changes(ChangeGroup, Vec<(PhoneNumber, RequestId)>),
}

/// What has become of an opt-out. Nothing that was said of the person is in it, so there is nothing to erase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OptOutChange {
    /// Whose it is.
    pub tenant: TenantId,
    /// In which live registry.
    pub registry: RegistryId,
    /// For which calls.
    pub scope: Scope,
    /// Who asked for it.
    pub origin: Origin,
    /// When it ends by itself, milliseconds since 1970.
    pub expires_ms: Option<u64>,
    /// What it is from now on.
    pub state: OptOutState,
    /// After its end: whether the tenant has another opt-out for the number. Known from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub others_remain: Option<bool>,
}

/// Whether an opt-out stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OptOutState {
    /// It does.
    Added,
    /// Somebody has removed it.
    Removed,
    /// Its time is over.
    Expired,
    /// It was just added for a text reply that a person must review. From feature level 5.
    NeedsReview,
}

/// A call that came to the gate, and was not CLEAR.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// Names it.
    pub id: RequestId,
    /// Whose call.
    pub tenant: TenantId,
    /// To which number.
    pub number: PhoneNumber,
    /// When, milliseconds since 1970.
    pub at_ms: u64,
    /// False if a rollout has let it pass.
    pub stopped: bool,
    /// `LISTED` or `UNKNOWN`.
    pub verdict: String,
    /// The reasons of the one, or the cause of the other.
    pub reasons: Vec<String>,
    /// The registries that list it, or are missing.
    pub registries: Vec<String>,
    /// The caller's id of the call.
    pub call_id: String,
}

/// A part of a feed. All places in it count the events before them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// Where what is kept begins.
    pub begin: u64,
    /// Where it ends.
    pub end: u64,
    /// Entries, each with the place behind it. The first one may begin before the place that was asked for.
    pub entries: Vec<(u64, FeedEntry)>,
    /// The newest revision of the catalog that the shard was told of.
    pub barrier: u64,
}

// === impl Topic ===

impl Topic {
    /// Bytes that such a feed holds at most in each of so many shards.
    pub fn room(self, shards: u32) -> u64 {
        match self {
            Topic::OptOuts | Topic::Changes => ((512 << 20) / u64::from(shards.max(1))).max(1 << 20),
            Topic::Violations => 64 << 20,
        }
    }
}

// === impl FeedEntry ===

impl FeedEntry {
    /// How many events it is.
    pub fn events(&self) -> u64 {
        let of = |item: &Item| match item {
            Item::OptOuts(_, entries) | Item::Changes(_, entries) => entries.len() as u64,
            Item::Violation(_) | Item::Dropped(..) => 1,
        };
        self.items.iter().map(of).sum()
    }

    /// Adds what has become of an opt-out.
    pub fn add(&mut self, change: OptOutChange, number: PhoneNumber, id: RequestId) {
        match self.items.last_mut() {
            Some(Item::OptOuts(last, entries)) if *last == change => entries.push((number, id)),
            _ => self.items.push(Item::OptOuts(change, vec![(number, id)])),
        }
    }

    /// The opt-out events of one number, each as an entry of its own with its position. `end` is the position after this entry.
    pub fn of_number(&self, end: u64, tenant: TenantId, number: PhoneNumber) -> Vec<(u64, FeedEntry)> {
        let changes = self
            .items
            .iter()
            .filter_map(|item| if let Item::OptOuts(change, all) = item { Some((change, all)) } else { None });
        let events = changes.flat_map(|(change, all)| all.iter().map(move |one| (change, *one)));
        let own = (end + 1 - self.events()..)
            .zip(events)
            .filter(|(_, (change, one))| (change.tenant, one.0) == (tenant, number));
        let alone = |change: &OptOutChange, one| FeedEntry {
            at_ms: self.at_ms,
            items: vec![Item::OptOuts(change.clone(), vec![one])],
        };
        own.map(|(position, (change, one))| (position, alone(change, one))).collect()
    }

    /// Adds a changed opt-out or exemption.
    pub fn add_change(&mut self, group: ChangeGroup, number: PhoneNumber, id: RequestId) {
        match self.items.last_mut() {
            Some(Item::Changes(last, entries)) if *last == group => entries.push((number, id)),
            _ => self.items.push(Item::Changes(group, vec![(number, id)])),
        }
    }
}
