//! Resolves the registry and shard of an opt-out request, within the tenant's visibility, and sends single writes.

use std::sync::Arc;

use dnc_cluster::can_serve;
use dnc_core::base::ids::{RegistryId, RequestId, ShardId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::number::log_key::LogKey;
use dnc_core::registry::Registry;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_meta_client::CatalogSnapshot;
use tokio::time::Instant;
use tracing::info;

use super::{DEFAULT_REGISTRY, Error, REGISTRY_WAIT_TIMEOUT, Suppressions, write_result};

/// The resolved destination of a request for one number, with the request's ID and deadline.
pub struct RequestTarget {
    pub number: PhoneNumber,
    pub registry: RegistryId,
    pub registry_name: String,
    pub shard: ShardId,
    pub request_id: RequestId,
    pub deadline: Instant,
}

/// Returns `registry`, or the default registry's name if it is empty.
pub fn name_or_default(registry: &str) -> &str {
    if registry.is_empty() { DEFAULT_REGISTRY } else { registry }
}

/// Looks up an internal (opt-out) registry. Another tenant's registry is treated as nonexistent.
pub fn internal_registry<'a>(
    snapshot: &'a CatalogSnapshot,
    tenant: TenantId,
    name: &str,
) -> Result<&'a Registry, Error> {
    let registry =
        snapshot.catalog.registry_named(name).filter(|registry| registry.owner.is_none_or(|owner| owner == tenant));
    let registry =
        registry.ok_or_else(|| if snapshot.expects_restore() { Error::Restoring } else { Error::UnknownRegistry })?;
    if registry.kind.is_internal() { Ok(registry) } else { Err(Error::ImportedRegistry(registry.kind)) }
}

/// Looks up a registry that a running restore has staged. Its ID is final, so it can accept opt-outs, which the restore
/// merges with its own.
fn staged_registry<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a Registry> {
    catalog.restoring.as_ref()?.registries.values().find(|registry| registry.name == name)
}

/// Looks up an internal registry that accepts new entries, including one staged by a restore.
pub fn writable_registry<'a>(
    snapshot: &'a CatalogSnapshot,
    tenant: TenantId,
    name: &str,
) -> Result<&'a Registry, Error> {
    let is_usable =
        |registry: &&Registry| registry.kind.is_internal() && registry.owner.is_none_or(|owner| owner == tenant);
    let registry = staged_registry(&snapshot.catalog, name)
        .filter(is_usable)
        .map_or_else(|| internal_registry(snapshot, tenant, name), Ok)?;
    if registry.retired {
        return Err(Error::RegistryInactive("retired"));
    }
    if !registry.settings.enabled {
        return Err(Error::RegistryInactive("disabled"));
    }
    Ok(registry)
}

/// Returns the shard that stores `number`.
pub fn shard_for(snapshot: &CatalogSnapshot, number: PhoneNumber) -> ShardId {
    ShardId(number.block().shard(snapshot.catalog.shard_map.shards()))
}

// === impl Suppressions ===

impl Suppressions {
    /// Returns a catalog snapshot after waiting briefly for the registries in `names`, which another router may have
    /// just created. They may still be missing from it.
    pub(super) async fn await_registries(&self, names: &[&str]) -> Result<Arc<CatalogSnapshot>, Error> {
        let has_registry =
            |catalog: &Catalog, name| catalog.registry_named(name).or_else(|| staged_registry(catalog, name)).is_some();
        let is_ready = |catalog: &Catalog| can_serve(catalog) && names.iter().all(|name| has_registry(catalog, name));
        let snapshot = match self.cluster.wait_for(REGISTRY_WAIT_TIMEOUT, is_ready).await {
            Ok(snapshot) => snapshot,
            Err(_) => self.cluster.snapshot(),
        };
        if can_serve(&snapshot.catalog) { Ok(snapshot) } else { Err(Error::NotReady) }
    }

    /// Resolves the registry and shard for a request about a number's existing entries.
    pub(super) async fn resolve_target(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        registry: &str,
        request_id: RequestId,
    ) -> Result<RequestTarget, Error> {
        self.resolve_target_with(internal_registry, tenant, number, registry, request_id).await
    }

    /// Like [`Self::resolve_target`], but looks up the registry with `find`.
    pub(super) async fn resolve_target_with(
        &self,
        find: for<'a> fn(&'a CatalogSnapshot, TenantId, &str) -> Result<&'a Registry, Error>,
        tenant: TenantId,
        number: PhoneNumber,
        registry: &str,
        request_id: RequestId,
    ) -> Result<RequestTarget, Error> {
        let deadline = Instant::now() + self.timeout;
        let name = name_or_default(registry);
        let snapshot = self.await_registries(&[name]).await?;
        let resolved = find(&snapshot, tenant, name)?;
        Ok(RequestTarget {
            number,
            registry: resolved.id,
            registry_name: resolved.name.clone(),
            shard: shard_for(&snapshot, number),
            request_id,
            deadline,
        })
    }

    pub(super) async fn write(&self, target: &RequestTarget, command: &ShardCommand) -> Result<ShardReply, Error> {
        self.write_to(target.shard, target.request_id, command, target.deadline).await
    }

    pub(super) async fn write_to(
        &self,
        shard: ShardId,
        request_id: RequestId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, Error> {
        self.limiter.record_single_write();
        write_result(self.cluster.write(shard, command, deadline).await, request_id)
    }

    /// Returns the keyed hash that identifies a number in logs.
    pub(super) fn pseudonym(&self, number: PhoneNumber) -> Option<String> {
        let snapshot = self.cluster.snapshot();
        snapshot.catalog.bootstrap.as_ref().map(|config| LogKey(config.log_key).pseudonym(number))
    }

    pub(super) fn log(&self, target: &RequestTarget, event: &'static str) {
        info!(
            number = self.pseudonym(target.number),
            registry = target.registry_name,
            write = %target.request_id,
            "{event}"
        );
    }
}
