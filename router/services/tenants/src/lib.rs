//! Creates tenants and changes their settings. Policies are changed through [`Tenants::patch_policies`], and all else through [`Tenants::patch`].
//!
//! Settings change verdicts, so a change is acknowledged only once it is in force on every router.

mod api;
pub mod keys;
mod patch;
mod policies;
pub mod rollout;
mod terms;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::decide::{self, ChangeError, RETRIES};
use dnc_core::access::{Access, Denied, Principal};
use dnc_core::catalog::{Catalog, Change, Decision, Refusal};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::TenantId;
use dnc_core::registry::check_name;
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::tenant::{DEFAULT_TENANT_ID, SettingsPatch, Tenant, Terms};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use tracing::info;

pub use self::api::TenantsApi;

/// Makes, shows and changes tenants.
#[derive(Clone)]
pub struct Tenants {
    cluster: SharedCluster,
}

/// A tenant, and the catalog that it is in.
#[derive(Clone, Debug)]
pub struct Found {
    /// The catalog.
    pub known: Arc<CatalogSnapshot>,
    id: TenantId,
}

/// Why there is no tenant to show, or why it was not changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No such tenant.
    #[error("there is no tenant of this name")]
    Unknown,
    /// The key does not allow changing this setting.
    #[error("cannot change {0}: {1}")]
    Denied(&'static str, #[source] Denied),
    /// The key does not allow a change that can turn listed numbers CLEAR.
    #[error("this change can turn listed numbers CLEAR, so it needs a cluster-wide key with dnc:write: {0}")]
    Loosens(#[source] Denied),
    /// The audit retention would shrink.
    #[error(
        "this shortens the audit retention, and older records would be destroyed within an hour: set the \
         `shorten` option to confirm"
    )]
    Shortens,
    /// A legal hold forbids the change.
    #[error("a legal hold forbids shortening the audit retention and turning recording off; lift the hold first")]
    Held,
    /// The cluster's feature level is too low.
    #[error("this setting needs feature level {TENANT_ISOLATION}; `dnc cluster upgrade` shows the remaining steps")]
    NotUpgraded,
    /// It is not decided, or not everywhere.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::Unknown => Kind::NotFound,
            Error::Denied(..) | Error::Loosens(_) => Kind::Forbidden,
            Error::Shortens | Error::Held | Error::NotUpgraded => Kind::Precondition,
            Error::Change(why) => why.kind(),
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
    /// The tenant.
    pub fn tenant(&self) -> &Tenant {
        self.known.catalog.tenants.get(&self.id).expect("found in this very catalog, and none is ever removed")
    }
}

// === impl Tenants ===

impl Tenants {
    /// The tenants of this cluster.
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster }
    }

    /// All tenants, and the catalog they are in.
    pub fn list(&self) -> Arc<CatalogSnapshot> {
        self.cluster.known()
    }

    /// Finds a tenant by its name; waits a moment for one that another router may just have made.
    pub async fn get(&self, name: &str) -> Result<Found, Error> {
        let known = decide::recent(&self.cluster, |catalog| catalog.tenant_named(name).is_some()).await;
        let id = known.catalog.tenant_named(name).ok_or(Error::Unknown)?.id;
        Ok(Found { known, id })
    }

    /// Finds a tenant by its id.
    pub fn find(&self, id: TenantId) -> Result<Found, Error> {
        let known = self.cluster.known();
        known.catalog.tenants.get(&id).ok_or(Refusal::NotFounded)?;
        Ok(Found { known, id })
    }

    /// Creates a tenant, or finds an identical one. By default it has no subscriptions and requires a federal registry.
    pub async fn create(&self, by: &Principal, request: v1::CreateTenantRequest) -> Result<Found, Error> {
        let deadline = decide::deadline();
        check_name(&request.name).map_err(|why| Invalid::new("name", why.to_string()).with_code("invalid_name"))?;
        let (holds, requires) = (request.holds.as_ref(), request.requires.as_ref());
        let known =
            decide::recent(&self.cluster, |catalog| terms::read(catalog, &Terms::default(), holds, requires).is_ok())
                .await;
        let terms = terms::read(&known.catalog, &Terms::default(), holds, requires)?;
        if terms.is_looser_than(&Terms::default()) {
            by.check(Access::LOOSEN).map_err(Error::Loosens)?;
        }
        let change = Change::CreateTenant { name: request.name, terms };
        let (Decision::Tenant { id, .. }, known) = decide::propose(&self.cluster, &change, deadline).await? else {
            return Err(ChangeError::Unexpected.into());
        };
        let found = Found { known, id };
        // No router checks for a tenant that it does not know. But an existing one may have been changed a moment ago.
        if found.tenant().edition > 1 {
            decide::confirm(&self.cluster, &found.known, deadline).await?;
        }
        info!(tenant = %id, "tenant created");
        Ok(found)
    }

    /// Changes a tenant's subscriptions and requirements.
    pub async fn update(&self, by: &Principal, request: v1::UpdateTenantRequest) -> Result<Found, Error> {
        let v1::UpdateTenantRequest { name, holds, requires, edition, keep_held, drops } = request;
        let found = self.get(&name).await?;
        let asked = v1::TenantSettingsPatch { edition, holds, keep_held, drops, requires, ..Default::default() };
        self.patch(by, found.id, &asked).await
    }

    /// Changes any settings of a tenant. When it returns, no router uses the old ones.
    pub async fn patch(&self, by: &Principal, id: TenantId, asked: &v1::TenantSettingsPatch) -> Result<Found, Error> {
        patch::authorize(by, asked)?;
        let read = |catalog: &Catalog, before: &Tenant| patch::read(by, catalog, before, asked, dnc_clock::today());
        self.change(id, asked.edition == 0, read).await
    }

    /// Changes a tenant's policies, or the rules of all tenants. When it returns, no router uses the old ones.
    pub async fn patch_policies(&self, id: TenantId, asked: &v1::PoliciesPatch) -> Result<Found, Error> {
        let read = |_: &Catalog, before: &Tenant| {
            let options = crate::policies::apply(before.options.clone(), asked, dnc_clock::timestamp())?;
            Ok(SettingsPatch { options: Some(options), ..SettingsPatch::new(before.id, Some(before.edition)) })
        };
        let Found { known, .. } = self.change(if asked.global { DEFAULT_TENANT_ID } else { id }, true, read).await?;
        Ok(Found { known, id })
    }

    /// Proposes the patch that `read` makes of the current settings. If they change meanwhile, it `may_retry`.
    async fn change(
        &self,
        id: TenantId,
        may_retry: bool,
        read: impl Fn(&Catalog, &Tenant) -> Result<SettingsPatch, Error>,
    ) -> Result<Found, Error> {
        let (deadline, mut retries) = (decide::deadline(), 0);
        loop {
            // Omitted settings keep their current values, which this router may not have seen yet.
            let (_, known) = decide::propose(&self.cluster, &Change::Read, deadline).await?;
            let patch = read(&known.catalog, known.catalog.tenants.get(&id).ok_or(Error::Unknown)?)?;
            let change = match patch.single_change() {
                _ if known.catalog.level >= TENANT_ISOLATION => Change::PatchTenant(patch.into()),
                Some(change) => change,
                None if self.cluster.reaches_level(TENANT_ISOLATION).await => continue,
                None => return Err(Error::NotUpgraded),
            };
            match decide::decide(&self.cluster, &change, deadline).await {
                Err(ChangeError::Refused(Refusal::Edited)) if may_retry && retries < RETRIES => retries += 1,
                decided => {
                    let (_, known) = decided?;
                    info!(tenant = %id, "tenant changed");
                    return Ok(Found { known, id });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Unknown => reason!("tenant_not_found"),
            Self::Denied(..) => reason!("permission_denied"),
            Self::Loosens(..) => reason!("permission_denied"),
            Self::Shortens => reason!("retention_not_confirmed"),
            Self::Held => reason!("legal_hold"),
            Self::NotUpgraded => reason!("upgrade_required"),
            Self::Change(why) => why.reason(),
        }
    }
}
