//! Creates tenants and changes their settings. Policies are changed through [`Tenants::patch_policies`], and all else
//! through [`Tenants::patch`].
//!
//! Settings change verdicts, so a change is acknowledged only once every shard has confirmed it, after which no router
//! evaluates checks with the old settings. Below feature level 5, only the patches that have an equivalent legacy
//! change can be committed.
//!
//! `edition` is a tenant's resource version; 0 in a request makes the change unconditional. [`ListTerms`] are its
//! subscriptions (`holds` in the API) and required coverage. `keep_held` adds to the current subscriptions, and `drops`
//! removes some.

mod all_tenants;
mod api;
mod defaults;
pub mod keys;
mod law;
mod patch;
mod policies;
pub mod rollout;
mod terms;
pub mod users;

use std::sync::Arc;

use dnc_cluster::SharedCluster;
use dnc_cluster::commit::{self, ChangeError, MAX_CONFLICT_RETRIES};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{LEVEL_5, LEVEL_7};
use dnc_core::catalog::access::{Access, AccessDeniedError, Principal};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, PolicyModes, SettingsPatch, Tenant, TenantOptions};
use dnc_core::catalog::{Catalog, CatalogRejection, Change, Decision};
use dnc_core::registry::check_name;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use tracing::info;

pub use self::api::TenantsApi;

/// Creates, looks up and updates tenants.
#[derive(Clone)]
pub struct Tenants {
    cluster: SharedCluster,
    is_server: bool,
    /// Unset while a change is made to many tenants, which are confirmed together.
    confirms: bool,
}

/// A tenant as of one snapshot of the catalog (the cluster metadata).
#[derive(Clone, Debug)]
pub struct TenantSnapshot {
    /// The catalog snapshot that contains the tenant.
    pub snapshot: Arc<CatalogSnapshot>,
    id: TenantId,
}

/// An error from looking up or changing a tenant.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    #[error("there is no tenant of this name")]
    #[failure(kind = NotFound, code = "tenant_not_found")]
    NotFound,
    /// The key does not allow changing this setting.
    #[error("cannot change {0}: {1}")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    Denied(&'static str, #[source] AccessDeniedError),
    /// The key does not allow a change that can turn listed numbers CLEAR.
    #[error("this change can turn blocked numbers CLEAR, so it needs a cluster-wide key with dnc:write: {0}")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    LooseningDenied(#[source] AccessDeniedError),
    /// Reference: The change shortens the audit retention and would destroy older records; confirm it with `shorten`.
    #[error(
        "this shortens the audit retention, and older records would be destroyed within an hour: set the \
         `shorten` option to confirm"
    )]
    #[failure(kind = Precondition, code = "retention_not_confirmed")]
    ShortensRetention,
    #[error("a legal hold forbids shortening the audit retention and turning recording off; lift the hold first")]
    #[failure(kind = Precondition, code = "legal_hold")]
    LegalHold,
    #[error("this setting needs feature level {LEVEL_5}; `dnc cluster upgrade` shows the remaining steps")]
    #[failure(kind = Precondition, code = "upgrade_required")]
    NotUpgraded,
    /// Reference: The law table may allow calls that are forbidden now; review its preview, and set `allow_loosening`.
    #[error("this law table may allow calls that are forbidden now: review the preview, and set `allow_loosening`")]
    #[failure(kind = Precondition, code = "loosening_not_confirmed")]
    LoosensLaw,
    /// Reference: No import of a law table is left to undo.
    #[error("no import of a law table is left to undo")]
    #[failure(kind = Precondition, code = "no_law_import")]
    NoLawImport,
    /// The change was not committed, or not confirmed by every shard.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
}

impl From<CatalogRejection> for Error {
    fn from(error: CatalogRejection) -> Self {
        Error::Change(ChangeError::Rejected(error))
    }
}

// === impl TenantSnapshot ===

impl TenantSnapshot {
    /// The tenant's record in the snapshot.
    pub fn tenant(&self) -> &Tenant {
        self.snapshot
            .catalog
            .tenants
            .get(&self.id)
            .expect("the tenant was in this snapshot, and tenants are never removed")
    }
}

// === impl Tenants ===

impl Tenants {
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster, is_server: false, confirms: true }
    }

    /// In `dnc server`, new tenants start with the policy modes of the first one.
    pub fn in_server(self, is_server: bool) -> Self {
        Self { is_server, ..self }
    }

    /// Returns the current catalog snapshot, which contains all tenants.
    pub fn catalog_snapshot(&self) -> Arc<CatalogSnapshot> {
        self.cluster.snapshot()
    }

    /// Looks up a tenant by name. Waits briefly in case another router has just created it.
    pub async fn get_by_name(&self, name: &str) -> Result<TenantSnapshot, Error> {
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| catalog.tenant_named(name).is_some()).await;
        let id = snapshot.catalog.tenant_named(name).ok_or(Error::NotFound)?.id;
        Ok(TenantSnapshot { snapshot, id })
    }

    /// Looks up a tenant by ID.
    pub fn get_by_id(&self, id: TenantId) -> Result<TenantSnapshot, Error> {
        let snapshot = self.cluster.snapshot();
        snapshot.catalog.tenants.get(&id).ok_or(CatalogRejection::NotBootstrapped)?;
        Ok(TenantSnapshot { snapshot, id })
    }

    /// Creates a tenant, or returns an existing identical one. By default, it has no subscriptions and requires a
    /// federal registry.
    pub async fn create(
        &self,
        principal: &Principal,
        request: v1::CreateTenantRequest,
    ) -> Result<TenantSnapshot, Error> {
        let deadline = commit::deadline();
        check_name(&request.name)
            .map_err(|error| InvalidField::new("name", error.to_string()).with_code("invalid_name"))?;
        let (subscriptions, requires) = (request.holds.as_ref(), request.requires.as_ref());
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| {
            terms::parse(catalog, &ListTerms::default(), subscriptions, requires).is_ok()
        })
        .await;
        let terms = terms::parse(&snapshot.catalog, &ListTerms::default(), subscriptions, requires)?;
        if terms.is_looser_than(&ListTerms::default()) {
            principal.check(Access::LOOSEN).map_err(Error::LooseningDenied)?;
        }
        let (name, modes) = (request.name, snapshot.catalog.tenants.default_modes(self.is_server));
        let sets_modes = modes != PolicyModes::default() && snapshot.catalog.tenant_named(&name).is_none();
        let is_atomic = sets_modes && self.cluster.wait_for_level(LEVEL_7).await;
        let change = if is_atomic {
            Change::CreateTenantWithModes { name, terms, modes }
        } else {
            Change::CreateTenant { name, terms }
        };
        let (Decision::Tenant { id, .. }, snapshot) = commit::propose(&self.cluster, &change, deadline).await? else {
            return Err(ChangeError::Unexpected.into());
        };
        if sets_modes && !is_atomic {
            let set_modes = |options: &mut TenantOptions| {
                modes.apply_to(&mut options.policies);
                Ok(())
            };
            return self.edit_options(id, set_modes).await;
        }
        let tenant = TenantSnapshot { snapshot, id };
        // A new tenant needs no confirmation, because no router serves checks for a tenant that it does not know. An
        // existing one may have a recent change that is not confirmed yet.
        if tenant.tenant().edition > 1 {
            commit::confirm(&self.cluster, &tenant.snapshot, deadline).await?;
        }
        info!(tenant = %id, "tenant created");
        Ok(tenant)
    }

    /// Changes a tenant's subscriptions and requirements.
    pub async fn update(
        &self,
        principal: &Principal,
        request: v1::UpdateTenantRequest,
    ) -> Result<TenantSnapshot, Error> {
        let v1::UpdateTenantRequest { name, holds: subscriptions, requires, edition, keep_held, drops } = request;
        let tenant = self.get_by_name(&name).await?;
        let patch =
            v1::TenantSettingsPatch { edition, holds: subscriptions, keep_held, drops, requires, ..Default::default() };
        self.patch(principal, tenant.id, &patch).await
    }

    /// Changes any settings of a tenant. When it returns, no router uses the old ones.
    pub async fn patch(
        &self,
        principal: &Principal,
        id: TenantId,
        request: &v1::TenantSettingsPatch,
    ) -> Result<TenantSnapshot, Error> {
        patch::authorize(principal, request)?;
        let build_patch = |catalog: &Catalog, current: &Tenant| {
            patch::build(principal, catalog, current, request, dnc_clock::today())
        };
        self.commit_patch(id, request.edition == 0, build_patch).await
    }

    /// Changes a tenant's policies, or the rules of all tenants. When it returns, no router uses the old ones.
    pub async fn patch_policies(&self, id: TenantId, request: &v1::PoliciesPatch) -> Result<TenantSnapshot, Error> {
        let build_patch = |catalog: &Catalog, current: &Tenant| {
            let mut options = crate::policies::apply(
                current.options.clone(),
                request,
                catalog.tenants.law(),
                dnc_clock::timestamp(),
            )?;
            if request.accept_attempt_gap {
                options.policies.attempts.accepted_gap = catalog.attempt_gap();
            }
            let has_mode = [&request.hours, &request.state_rules].iter().any(|mode| !mode.is_empty());
            options.has_chosen_modes |= has_mode && current.id != DEFAULT_TENANT_ID && catalog.level >= LEVEL_7;
            let needed = options.policies_level();
            if catalog.level < needed {
                return Err(CatalogRejection::LevelTooLow { current: catalog.level, needed }.into());
            }
            Ok(SettingsPatch { options: Some(options), ..SettingsPatch::new(current.id, Some(current.edition)) })
        };
        let TenantSnapshot { snapshot, .. } =
            self.commit_patch(if request.global { DEFAULT_TENANT_ID } else { id }, true, build_patch).await?;
        Ok(TenantSnapshot { snapshot, id })
    }

    /// Suspends a tenant, revokes its keys, and deletes its users and webhooks.
    pub async fn close(&self, name: &str) -> Result<TenantSnapshot, Error> {
        let id = self.get_by_name(name).await?.id;
        if id == DEFAULT_TENANT_ID {
            return Err(InvalidField::new("name", "the tenant `default` cannot be closed; suspend it instead").into());
        }
        let change = Change::CloseTenant { tenant: id, now_ms: dnc_clock::now_ms() };
        let (_, snapshot) = commit::propose_and_confirm(&self.cluster, &change, commit::deadline()).await?;
        info!(tenant = %id, "tenant closed");
        Ok(TenantSnapshot { snapshot, id })
    }

    /// The caller must have checked the permission and the feature level.
    async fn edit_options(
        &self,
        id: TenantId,
        edit: impl Fn(&mut TenantOptions) -> Result<(), Error>,
    ) -> Result<TenantSnapshot, Error> {
        let build_patch = |_: &Catalog, current: &Tenant| {
            let mut options = current.options.clone();
            edit(&mut options)?;
            Ok(SettingsPatch { options: Some(options), ..SettingsPatch::new(id, Some(current.edition)) })
        };
        self.commit_patch(id, true, build_patch).await
    }

    /// Commits the patch that `build_patch` derives from the current settings. After a concurrent change, it retries
    /// only if `may_retry`.
    async fn commit_patch(
        &self,
        id: TenantId,
        may_retry: bool,
        build_patch: impl Fn(&Catalog, &Tenant) -> Result<SettingsPatch, Error>,
    ) -> Result<TenantSnapshot, Error> {
        let (deadline, mut retries) = (commit::deadline(), 0);
        loop {
            // Omitted settings keep their current values, which this router may not have seen yet.
            let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
            let current = snapshot.catalog.tenants.get(&id).ok_or(Error::NotFound)?;
            let patch = match build_patch(&snapshot.catalog, current) {
                Err(Error::Change(ChangeError::Rejected(CatalogRejection::LevelTooLow { needed, .. })))
                    if self.cluster.wait_for_level(needed).await =>
                {
                    continue;
                }
                result => result?,
            };
            let change = match patch.to_legacy_change() {
                _ if snapshot.catalog.level >= LEVEL_5 => Change::PatchTenant(patch.into()),
                Some(change) => change,
                None if self.cluster.wait_for_level(LEVEL_5).await => continue,
                None => return Err(Error::NotUpgraded),
            };
            match commit::propose(&self.cluster, &change, deadline).await {
                Err(ChangeError::Rejected(CatalogRejection::ConcurrentChange))
                    if may_retry && retries < MAX_CONFLICT_RETRIES =>
                {
                    retries += 1
                }
                result => {
                    let (_, snapshot) = result?;
                    if self.confirms {
                        commit::confirm(&self.cluster, &snapshot, deadline).await?;
                    }
                    info!(tenant = %id, "tenant changed");
                    return Ok(TenantSnapshot { snapshot, id });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
