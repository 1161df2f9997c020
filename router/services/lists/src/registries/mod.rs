//! Creates, reads, updates and retires registries. A registry is a named Do-Not-Call list with its settings.
//!
//! Each change is committed to the catalog (cluster metadata), and acknowledged once it is in effect on all shards.
//! `settings` parses the settings in a request. Providers' API keys are encrypted before they are stored there.

mod change;
pub mod gaps;
mod settings;
#[cfg(test)]
mod tests;
mod waivers;

use std::sync::Arc;

use dnc_cluster::commit::{self, ChangeError};
use dnc_cluster::{QueryError, SharedCluster};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::{Catalog, CatalogRejection};
use dnc_core::registry::Registry;
use dnc_keyring::secrets::{SecretError, Secrets};
use dnc_meta_client::CatalogSnapshot;

/// Creates, reads, updates and retires registries.
#[derive(Clone)]
pub struct Registries {
    cluster: SharedCluster,
    secrets: Secrets,
}

/// A registry in a specific catalog snapshot.
#[derive(Clone, Debug)]
pub struct RegistryRef {
    /// The snapshot that contains the registry.
    pub snapshot: Arc<CatalogSnapshot>,
    id: RegistryId,
}

/// Why reading or changing a registry failed.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    #[error("there is no registry of this name or ID")]
    #[failure(kind = NotFound, code = "registry_not_found")]
    NotFound,
    /// The change was not committed, or not confirmed by all shards.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
    /// The registry cannot be retired, because it contains this many opt-outs.
    ///
    /// Reference: The registry cannot be retired while it contains opt-outs; remove them, or disable it instead.
    #[error(
        "the registry contains {0} opt-outs; remove them first, or disable the registry so that it accepts no new \
         ones"
    )]
    #[failure(kind = Precondition, code = "registry_not_empty", params(count = _0))]
    HasOptOuts(u64),
    #[error("cannot determine whether the registry contains opt-outs: {0}; nothing was changed, try again")]
    #[failure(kind = Unavailable, code = "shard_unavailable")]
    CountFailed(QueryError),
    /// A shard sent a response of the wrong type.
    #[error("unexpected response from a shard; nothing was changed")]
    #[failure(kind = Internal, code = "internal")]
    Unexpected,
    /// The stored API key cannot be decrypted.
    #[error(transparent)]
    #[failure(kind = Precondition, code = "secret_unavailable")]
    Secret(SecretError),
}

impl From<CatalogRejection> for Error {
    fn from(error: CatalogRejection) -> Self {
        Error::Change(ChangeError::Rejected(error))
    }
}

// === impl RegistryRef ===

impl RegistryRef {
    /// Returns the registry as of the snapshot.
    pub fn registry(&self) -> &Registry {
        self.snapshot
            .catalog
            .registries
            .get(&self.id)
            .expect("the ID came from the catalog, and registries are never removed")
    }
}

// === impl Registries ===

impl Registries {
    /// Creates the service. `secrets` encrypts providers' API keys.
    pub fn new(cluster: SharedCluster, secrets: Secrets) -> Self {
        Self { cluster, secrets }
    }

    /// Returns the current catalog snapshot, which contains all registries.
    pub fn list(&self) -> Arc<CatalogSnapshot> {
        self.cluster.snapshot()
    }

    /// Finds a registry by name or ID. Waits briefly for one that another router may have just created.
    pub async fn get(&self, name_or_id: &str) -> Result<RegistryRef, Error> {
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| find(catalog, name_or_id).is_some()).await;
        let id = find(&snapshot.catalog, name_or_id).ok_or(Error::NotFound)?.id;
        Ok(RegistryRef { snapshot, id })
    }
}

/// Finds a registry by name, or else by numeric ID.
pub(crate) fn find<'a>(catalog: &'a Catalog, name_or_id: &str) -> Option<&'a Registry> {
    catalog.registry_named(name_or_id).or_else(|| catalog.registries.get(&RegistryId(name_or_id.parse().ok()?)))
}
