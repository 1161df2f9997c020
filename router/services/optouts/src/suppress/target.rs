//! What a request is about: registries as the tenant may see them, shards, and the write itself.

use std::sync::Arc;

use dnc_cluster::{WriteError, can_answer};
use dnc_core::catalog::Catalog;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::ids::{RegistryId, RequestId, ShardId, TenantId};
use dnc_core::log_key::LogKey;
use dnc_core::number::PhoneNumber;
use dnc_core::registry::Registry;
use dnc_meta_client::CatalogSnapshot;
use tokio::time::Instant;
use tracing::info;

use super::{DEFAULT_REGISTRY, Error, REGISTRY_WAIT, Suppressions};

/// One number of one registry.
pub struct Target {
    pub number: PhoneNumber,
    pub registry: RegistryId,
    pub registry_name: String,
    pub shard: ShardId,
    pub request: RequestId,
    pub deadline: Instant,
}

/// The name that is meant.
pub fn named(registry: &str) -> &str {
    if registry.is_empty() { DEFAULT_REGISTRY } else { registry }
}

/// A live registry as this tenant sees it: another tenant's does not exist for it.
pub fn live<'a>(known: &'a CatalogSnapshot, tenant: TenantId, name: &str) -> Result<&'a Registry, Error> {
    let found = known.catalog.registry_named(name).filter(|found| found.owner.is_none_or(|owner| owner == tenant));
    let found =
        found.ok_or(if known.catalog.restoring.is_some() { Error::Restoring } else { Error::UnknownRegistry })?;
    if found.kind.is_live() { Ok(found) } else { Err(Error::BulkRegistry(found.kind)) }
}

/// A registry that a running restore has staged. Its ID is final, so it can take opt-outs, which the restore merges with its own.
fn staged<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a Registry> {
    catalog.restoring.as_ref()?.registries.values().find(|registry| registry.name == name)
}

/// A live registry that takes entries, also during a restore.
pub fn open<'a>(known: &'a CatalogSnapshot, tenant: TenantId, name: &str) -> Result<&'a Registry, Error> {
    let is_usable = |found: &&Registry| found.kind.is_live() && found.owner.is_none_or(|owner| owner == tenant);
    let found = staged(&known.catalog, name).filter(is_usable).map_or_else(|| live(known, tenant, name), Ok)?;
    if found.retired {
        return Err(Error::Closed("retired"));
    }
    if !found.settings.enabled {
        return Err(Error::Closed("disabled"));
    }
    Ok(found)
}

/// The shard of a number.
pub fn shard(known: &CatalogSnapshot, number: PhoneNumber) -> ShardId {
    ShardId(number.block().shard(known.catalog.shard_map.shards()))
}

// === impl Suppressions ===

impl Suppressions {
    /// A catalog with these registries, if there is one: another router may have made them a moment ago.
    pub(super) async fn catalog(&self, names: &[&str]) -> Result<Arc<CatalogSnapshot>, Error> {
        let has = |catalog: &Catalog, name| catalog.registry_named(name).or_else(|| staged(catalog, name)).is_some();
        let all_there = |catalog: &Catalog| can_answer(catalog) && names.iter().all(|name| has(catalog, name));
        let known = match self.cluster.wait_for(REGISTRY_WAIT, all_there).await {
            Ok(known) => known,
            Err(_) => self.cluster.known(),
        };
        if can_answer(&known.catalog) { Ok(known) } else { Err(Error::NotReady) }
    }

    /// Understands which entries of a number a request is about.
    pub(super) async fn target(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        registry: &str,
        request: RequestId,
    ) -> Result<Target, Error> {
        self.target_by(live, tenant, number, registry, request).await
    }

    /// The same, with a rule for finding the registry.
    pub(super) async fn target_by(
        &self,
        find: for<'a> fn(&'a CatalogSnapshot, TenantId, &str) -> Result<&'a Registry, Error>,
        tenant: TenantId,
        number: PhoneNumber,
        registry: &str,
        request: RequestId,
    ) -> Result<Target, Error> {
        let deadline = Instant::now() + self.limit;
        let name = named(registry);
        let known = self.catalog(&[name]).await?;
        let found = find(&known, tenant, name)?;
        Ok(Target {
            number,
            registry: found.id,
            registry_name: found.name.clone(),
            shard: shard(&known, number),
            request,
            deadline,
        })
    }

    pub(super) async fn write(&self, target: &Target, command: &ShardCommand) -> Result<ShardReply, Error> {
        self.write_to(target.shard, target.request, command, target.deadline).await
    }

    pub(super) async fn write_to(
        &self,
        shard: ShardId,
        request_id: RequestId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, Error> {
        self.room.single();
        match self.cluster.write(shard, command, deadline).await {
            Ok(ShardReply::Refused(why)) => Err(Error::Refused(why)),
            Ok(reply) => Ok(reply),
            Err(why @ (WriteError::NoLeader(_) | WriteError::Held { .. } | WriteError::NotPlaced)) => {
                Err(Error::NotDone { why: why.to_string(), request_id })
            }
            Err(WriteError::Unknown(_) | WriteError::BadReply(_)) => Err(Error::Unknown { request_id }),
        }
    }

    /// What logs call a number.
    pub(super) fn name_in_logs(&self, number: PhoneNumber) -> Option<String> {
        let known = self.cluster.known();
        known.catalog.founding.as_ref().map(|founding| LogKey(founding.log_key).of(number))
    }

    pub(super) fn log(&self, target: &Target, what: &'static str) {
        info!(
            number = self.name_in_logs(target.number),
            registry = target.registry_name,
            write = %target.request,
            "{what}"
        );
    }
}
