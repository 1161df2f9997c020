//! The requests that the fake cluster's shards have applied, so that a retry gets its original reply.

use std::collections::HashMap;

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardRejection, ShardReply};
use dnc_core::shard::counts::Counts;
use jiff::civil::Date;

/// Selects one tenant's opt-outs for one number in one registry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Target {
    pub number: PhoneNumber,
    pub registry: RegistryId,
    pub tenant: TenantId,
}

/// The part of a request that a retry must repeat. The same ID with another fingerprint is a different request.
#[derive(Clone, PartialEq)]
pub enum Fingerprint {
    Suppress(Target),
    SuppressMany(Vec<(Target, RequestId)>),
    Unsuppress(Target),
    Verify(Target),
    Grant(PhoneNumber, TenantId),
    Revoke(PhoneNumber, TenantId),
    AddCounts(TenantId, Date, Box<Counts>),
    Claim(u128),
}

/// A request ID in its namespace.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct RequestKey {
    /// `None` for the namespace that all tenants share.
    tenant: Option<TenantId>,
    id: RequestId,
}

/// The applied requests of one shard. Unlike a real shard, the fake never evicts one.
#[derive(Default)]
pub struct AppliedRequests(HashMap<RequestKey, (Fingerprint, ShardReply)>);

impl RequestKey {
    pub fn shared(id: RequestId) -> Self {
        Self { tenant: None, id }
    }

    /// The key of a tenant's request. Tenants have their own namespaces from feature level 5.
    pub fn of_tenant(tenant: TenantId, id: RequestId, level: u32) -> Self {
        Self { tenant: (level >= dnc_core::base::release::LEVEL_5).then_some(tenant), id }
    }
}

impl AppliedRequests {
    /// The reply to this request, if it was already applied. Rejects it if a different request used its ID.
    pub fn reply(&self, key: RequestKey, fingerprint: &Fingerprint) -> Result<Option<ShardReply>, ShardRejection> {
        match self.0.get(&key) {
            None => Ok(None),
            Some((stored, reply)) if stored == fingerprint => Ok(Some(reply.clone())),
            Some(_) => Err(ShardRejection::RequestReused),
        }
    }

    /// Records an applied request, and returns its reply.
    pub fn record(&mut self, key: RequestKey, fingerprint: Fingerprint, reply: ShardReply) -> ShardReply {
        self.0.insert(key, (fingerprint, reply.clone()));
        reply
    }

    /// Calls `apply` unless the request was already applied.
    pub fn apply_once(
        &mut self,
        key: RequestKey,
        fingerprint: Fingerprint,
        apply: impl FnOnce() -> Result<ShardReply, ShardRejection>,
    ) -> Result<ShardReply, ShardRejection> {
        match self.reply(key, &fingerprint)? {
            Some(reply) => Ok(reply),
            None => Ok(self.record(key, fingerprint, apply()?)),
        }
    }

    pub fn forget(&mut self, key: RequestKey) {
        self.0.remove(&key);
    }
}
