//! Registries through their life: made, shown, changed, given up.
//!
//! Each change is decided by the meta group and acknowledged once it is in force everywhere (`decide`). `settings` reads
//! what a request says of them; keys of providers are sealed before they leave this process (`secrets`).

mod change;
pub mod gaps;
mod settings;
#[cfg(test)]
mod tests;
mod waivers;

use std::sync::Arc;

use dnc_cluster::decide::{self, ChangeError};
use dnc_cluster::{QueryError, SharedCluster};
use dnc_core::catalog::{Catalog, Refusal};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::RegistryId;
use dnc_core::registry::Registry;
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_keyring::secrets::{SecretError, Secrets};
use dnc_meta_client::CatalogSnapshot;

/// Makes, shows, changes and retires registries.
#[derive(Clone)]
pub struct Registries {
    cluster: SharedCluster,
    secrets: Secrets,
}

/// A registry, and the catalog that it is in.
#[derive(Clone, Debug)]
pub struct Found {
    /// The catalog.
    pub known: Arc<CatalogSnapshot>,
    id: RegistryId,
}

/// Why there is no registry to show, or why it was not changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No such registry.
    #[error("there is no registry of this name or ID")]
    Unknown,
    /// It is not decided, or not everywhere.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// It holds suppressions.
    #[error(
        "the registry contains {0} opt-outs; remove them first, or disable the registry so that it accepts no new \
         ones"
    )]
    HoldsLive(u64),
    /// Whether it holds suppressions is not known.
    #[error("cannot determine whether the registry contains opt-outs: {0}; nothing was changed, try again")]
    NotCounted(QueryError),
    /// A shard answered what it should not have.
    #[error("unexpected response from a shard; nothing was changed")]
    Unexpected,
    /// The stored key does not open.
    #[error(transparent)]
    Secret(SecretError),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::Unknown => Kind::NotFound,
            Error::Change(why) => why.kind(),
            Error::HoldsLive(_) | Error::Secret(_) => Kind::Precondition,
            Error::NotCounted(_) => Kind::Unavailable,
            Error::Unexpected => Kind::Internal,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

impl From<Refusal> for Error {
    fn from(why: Refusal) -> Self {
        Error::Change(ChangeError::Refused(why))
    }
}

// === impl Found ===

impl Found {
    /// The registry.
    pub fn registry(&self) -> &Registry {
        self.known.catalog.registries.get(&self.id).expect("found in this very catalog, and none is ever removed")
    }
}

// === impl Registries ===

impl Registries {
    /// The registries of this cluster; providers' keys are sealed with `secrets`.
    pub fn new(cluster: SharedCluster, secrets: Secrets) -> Self {
        Self { cluster, secrets }
    }

    /// All registries, and the catalog they are in.
    pub fn list(&self) -> Arc<CatalogSnapshot> {
        self.cluster.known()
    }

    /// Finds a registry by its name or number; waits a moment for one that another router may just have made.
    pub async fn get(&self, named: &str) -> Result<Found, Error> {
        let known = decide::recent(&self.cluster, |catalog| find(catalog, named).is_some()).await;
        let id = find(&known.catalog, named).ok_or(Error::Unknown)?.id;
        Ok(Found { known, id })
    }
}

/// A registry by its name, or else by its number.
fn find<'a>(catalog: &'a Catalog, named: &str) -> Option<&'a Registry> {
    catalog.registry_named(named).or_else(|| catalog.registries.get(&RegistryId(named.parse().ok()?)))
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Unknown => reason!("registry_not_found"),
            Self::Change(why) => why.reason(),
            Self::HoldsLive(count) => reason!("registry_not_empty", count),
            Self::NotCounted(..) => reason!("shard_unavailable"),
            Self::Unexpected => reason!("internal"),
            Self::Secret(..) => reason!("secret_unavailable"),
        }
    }
}
