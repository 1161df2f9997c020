//! Creates, updates and retires registries. Every request is idempotent: a retry confirms the existing state again.

use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_cluster::commit::{self, ChangeError, MAX_CONFLICT_RETRIES};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RegistryId, ShardId, TenantId};
use dnc_core::catalog::{CatalogRejection, Change, Decision, NewRegistry};
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{
    FEDERAL_MAX_AGE_DAYS, Registry, RegistryKind, SealedKey, Settings, check_name, prune_waivers,
};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_keyring::secrets::SecretError;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};
use tokio::time::Instant;
use tracing::info;

use super::settings::{changes_origin, merge, resolve_jurisdiction};
use super::{Error, Registries, RegistryRef, find};

const MAX_CONCURRENT_QUERIES: usize = 16;

// === impl Registries ===

impl Registries {
    /// Creates a registry, or returns the existing one if it is identical.
    pub async fn create(&self, request: v1::CreateRegistryRequest) -> Result<RegistryRef, Error> {
        let deadline = commit::deadline();
        check_name(&request.name)
            .map_err(|error| InvalidField::new("name", error.to_string()).with_code("invalid_name"))?;
        let kind: RegistryKind =
            request.r#type.parse().map_err(|error| InvalidField::new("type", format!("{error}")))?;
        let owner = self.resolve_owner(&request.owner).await?;
        let mut requested = request.settings.unwrap_or_default();
        requested.jurisdiction =
            Some(resolve_jurisdiction(kind, &requested.jurisdiction.unwrap_or(request.jurisdiction))?);
        requested.max_age_days = requested.max_age_days.or(Some(request.max_age_days).filter(|days| *days > 0));
        let (jurisdiction, snapshot) = (requested.jurisdiction.as_deref().unwrap_or_default(), self.cluster.snapshot());
        let defaults = Settings::defaults_for(kind, jurisdiction, snapshot.catalog.tenants.law());
        let settings = self.with_supported_grace(merge(&defaults, &requested, kind)?, &requested).await?;
        self.check_feature_level(kind.is_line_type() || !settings.subscription.is_empty()).await?;
        let key = requested.api_key.take().filter(|key| !key.is_empty());
        if key.is_some() && !self.secrets.has_key() {
            return Err(no_secret_key_error().into());
        }

        let new = NewRegistry { name: request.name, kind, owner, settings: settings.clone(), now_ms: now_ms() };
        let proposed = commit::propose(&self.cluster, &Change::CreateRegistry(new.clone()), deadline).await;
        let created = match (proposed, &key) {
            (Ok((Decision::Registry { id, .. }, snapshot)), _) => RegistryRef { snapshot, id },
            (Ok(_), _) => return Err(ChangeError::Unexpected.into()),
            // This may still be a retry: the stored registry has its API key while the proposal has none, and the
            // defaults may have changed.
            (Err(ChangeError::Rejected(CatalogRejection::NameTaken)), key) => {
                self.find_identical(&new, key.as_deref(), &requested)?
            }
            (Err(error), _) => return Err(error.into()),
        };
        info!(registry = new.name, id = %created.id, %kind, "registry created");
        let created = match key {
            Some(key) if created.registry().settings == settings => self.store_key(created, &key, deadline).await?,
            _ => created,
        };
        commit::confirm(&self.cluster, &created.snapshot, deadline).await?;
        Ok(created)
    }

    /// Rejects line type registries and subscription settings below feature level 5, because metadata servers of an
    /// earlier release would not understand them.
    async fn check_feature_level(&self, uses_new_feature: bool) -> Result<(), CatalogRejection> {
        let needed = dnc_core::base::release::LEVEL_5;
        if !uses_new_feature || self.cluster.wait_for_level(needed).await {
            return Ok(());
        }
        Err(CatalogRejection::LevelTooLow { current: self.cluster.snapshot().catalog.level, needed })
    }

    /// Below feature level 7, drops a default grace period and rejects a requested one.
    async fn with_supported_grace(
        &self,
        settings: Settings,
        requested: &v1::RegistrySettings,
    ) -> Result<Settings, CatalogRejection> {
        let needed = dnc_core::base::release::LEVEL_7;
        if settings.grace_days == 0 || self.cluster.wait_for_level(needed).await {
            return Ok(settings);
        }
        match requested.grace_days {
            None => Ok(Settings { grace_days: 0, ..settings }),
            Some(_) => Err(CatalogRejection::LevelTooLow { current: self.cluster.snapshot().catalog.level, needed }),
        }
    }

    /// Updates the specified settings. With `replace`, also resets the others to their defaults.
    pub async fn update(&self, request: v1::UpdateRegistryRequest) -> Result<RegistryRef, Error> {
        let deadline = commit::deadline();
        let mut requested = request.settings.unwrap_or_default();
        let mut current = self.get(&request.registry).await?;
        if let Some(text) =
            requested.jurisdiction.as_mut().filter(|text| **text != current.registry().settings.jurisdiction)
        {
            *text = resolve_jurisdiction(current.registry().kind, text)?;
        }
        let id = current.id;
        let has_edition = |edition: u64| {
            move |catalog: &dnc_core::catalog::Catalog| {
                catalog.registries.get(&id).is_some_and(|registry| registry.edition >= edition)
            }
        };
        let mut retries = 0;
        loop {
            // A client that specifies an edition (resource version) has seen it, so its update must not be applied to
            // an older one.
            current.snapshot = commit::wait_briefly(&self.cluster, has_edition(request.edition)).await;
            let registry = current.registry();
            if registry.retired {
                return Err(CatalogRejection::Retired.into());
            }
            let settings = self.updated_settings(registry, &requested, request.replace)?;
            let settings = self.with_supported_grace(settings, &requested).await?;
            self.check_feature_level(!settings.subscription.is_empty()).await?;
            let edition = registry.edition;
            if request.edition > 0 && request.edition != edition && settings != registry.settings {
                return Err(CatalogRejection::ConcurrentChange.into());
            }
            let change = Change::UpdateRegistry { registry: id, edition, settings };
            match commit::propose_and_confirm(&self.cluster, &change, deadline).await {
                Ok((_, snapshot)) => {
                    info!(registry = %id, edition = current.registry().edition, "registry changed");
                    return Ok(RegistryRef { snapshot, id });
                }
                // This router's catalog was stale. Retry with a newer one.
                Err(ChangeError::Rejected(CatalogRejection::ConcurrentChange))
                    if request.edition == 0 && retries < MAX_CONFLICT_RETRIES =>
                {
                    retries += 1;
                    commit::wait_briefly(&self.cluster, has_edition(edition + 1)).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Retires a registry, unless it contains opt-outs.
    ///
    /// An opt-out that is added between the count and the commit is safe: checks still honor a retired registry's
    /// opt-outs.
    pub async fn retire(&self, name_or_id: &str) -> Result<RegistryRef, Error> {
        let deadline = commit::deadline();
        let current = self.get(name_or_id).await?;
        let registry = current.registry();
        if registry.kind.is_internal() && !registry.retired {
            match self.count_opt_outs(current.id, &current.snapshot, deadline).await? {
                0 => {}
                count => return Err(Error::HasOptOuts(count)),
            }
        }
        let change = Change::RetireRegistry { registry: current.id };
        let (_, snapshot) = commit::propose_and_confirm(&self.cluster, &change, deadline).await?;
        info!(registry = %current.id, "registry retired");
        Ok(RegistryRef { snapshot, id: current.id })
    }

    /// Counts a registry's opt-outs across all shards.
    async fn count_opt_outs(
        &self,
        registry: RegistryId,
        snapshot: &Arc<CatalogSnapshot>,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let shards = snapshot.catalog.shard_map.shards();
        futures::stream::iter((0..shards).map(ShardId))
            .map(|shard| async move {
                match self.cluster.query(shard, &ShardQuery::ActiveCounts, deadline).await {
                    Ok(QueryResponse::ActiveCounts(counts)) => {
                        Ok(counts.iter().filter(|(id, ..)| *id == registry).map(|(_, _, count)| count).sum::<u64>())
                    }
                    Ok(_) => Err(Error::Unexpected),
                    Err(error) => Err(Error::CountFailed(error)),
                }
            })
            .buffer_unordered(MAX_CONCURRENT_QUERIES)
            .try_fold(0u64, |sum, count| async move { Ok(sum.saturating_add(count)) })
            .await
    }

    async fn resolve_owner(&self, name: &str) -> Result<Option<TenantId>, Error> {
        if name.is_empty() {
            return Ok(None);
        }
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| catalog.tenant_named(name).is_some()).await;
        let tenant = snapshot.catalog.tenant_named(name);
        let tenant = tenant.ok_or_else(|| InvalidField::new("owner", "there is no tenant of this name"))?;
        Ok(Some(tenant.id))
    }

    /// Returns the registry that an identical earlier request created, comparing the API key too. A default that
    /// an earlier release or law table had also counts as a match.
    fn find_identical(
        &self,
        new: &NewRegistry,
        key: Option<&str>,
        requested: &v1::RegistrySettings,
    ) -> Result<RegistryRef, Error> {
        let snapshot = self.cluster.snapshot();
        let name_taken = || Error::from(CatalogRejection::NameTaken);
        let registry = find(&snapshot.catalog, &new.name).ok_or_else(name_taken)?;
        let mut settings = registry.settings.clone();
        let encrypted = settings.fetch.as_mut().and_then(|fetch| fetch.key.take());
        if requested.max_age_days.is_none() && settings.max_age_days == FEDERAL_MAX_AGE_DAYS {
            settings.max_age_days = new.settings.max_age_days;
        }
        if requested.grace_days.is_none() && settings.grace_days == 0 {
            settings.grace_days = new.settings.grace_days;
        }
        if requested.purchase_months.is_none()
            && settings.exemption_months.purchase == 0
            && new.kind == RegistryKind::State
        {
            settings.exemption_months.purchase = new.settings.exemption_months.purchase;
        }
        let same = registry.kind == new.kind && registry.owner == new.owner && settings == new.settings;
        let same_key = match (&encrypted, key) {
            (Some(encrypted), Some(key)) => self.key_matches(registry.id, encrypted, key),
            (encrypted, key) => encrypted.is_none() && key.is_none(),
        };
        if !same || !same_key || registry.retired {
            return Err(name_taken());
        }
        let id = registry.id;
        Ok(RegistryRef { snapshot, id })
    }

    /// Stores the API key of a newly created registry. This is a second step because the ciphertext is bound to the
    /// registry's ID.
    async fn store_key(&self, created: RegistryRef, key: &str, deadline: Instant) -> Result<RegistryRef, Error> {
        let registry = created.registry();
        let mut settings = registry.settings.clone();
        if let Some(fetch) = &mut settings.fetch {
            fetch.key = Some(self.encrypt_key(created.id, key)?);
        }
        let change = Change::UpdateRegistry { registry: created.id, edition: registry.edition, settings };
        let (_, snapshot) = commit::propose(&self.cluster, &change, deadline).await?;
        Ok(RegistryRef { snapshot, id: created.id })
    }

    /// Returns the registry's settings with the request applied.
    fn updated_settings(
        &self,
        registry: &Registry,
        requested: &v1::RegistrySettings,
        replace: bool,
    ) -> Result<Settings, Error> {
        let snapshot = self.cluster.snapshot();
        let law = snapshot.catalog.tenants.law();
        let base = match replace {
            true => &Settings::defaults_for(registry.kind, requested.jurisdiction.as_deref().unwrap_or_default(), law),
            false => match &requested.jurisdiction {
                Some(jurisdiction) => &registry.settings.with_jurisdiction(registry.kind, jurisdiction, law),
                None => &registry.settings,
            },
        };
        let mut settings = merge(base, requested, registry.kind)?;
        check_jurisdiction_unchanged(registry, &settings)?;
        let coverage = registry.active_version().map(|(_, content)| &content.coverage);
        if let Some(coverage) =
            coverage.filter(|_| settings.enabled && !registry.settings.enabled && requested.waivers.is_none())
        {
            // Re-enabling a registry revokes the waivers for the areas that it covers again.
            prune_waivers(&mut settings.waivers, None, coverage);
        }
        let before = registry.settings.fetch.as_ref();
        let Some(fetch) = &mut settings.fetch else {
            return Ok(settings);
        };
        let stored = before.and_then(|fetch| fetch.key.clone());
        fetch.key = match (requested.api_key.as_deref(), stored) {
            (Some(""), _) => None,
            // An unchanged key keeps its ciphertext, so that a retry changes nothing.
            (Some(key), Some(encrypted)) if self.key_matches(registry.id, &encrypted, key) => {
                Some(self.secrets.reencrypt(registry.id, encrypted))
            }
            (Some(key), _) => Some(self.encrypt_key(registry.id, key)?),
            (None, Some(encrypted)) => {
                if before.is_some_and(|before| changes_origin(before, fetch)) {
                    let detail = "the stored key was set for a different location; set it again, or remove it with an \
                         empty value";
                    return Err(InvalidField::new("api_key", detail).into());
                }
                Some(self.secrets.reencrypt(registry.id, encrypted))
            }
            (None, None) => None,
        };
        Ok(settings)
    }

    fn key_matches(&self, registry: RegistryId, encrypted: &SealedKey, key: &str) -> bool {
        self.secrets.open(registry, encrypted).is_ok_and(|decrypted| decrypted == key)
    }

    fn encrypt_key(&self, registry: RegistryId, key: &str) -> Result<SealedKey, Error> {
        self.secrets.seal(registry, key).map_err(|error| match error {
            SecretError::NoSecretKey | SecretError::InvalidLength => {
                InvalidField::new("api_key", error.to_string()).into()
            }
            SecretError::Undecryptable => Error::Secret(error),
        })
    }
}

fn no_secret_key_error() -> InvalidField {
    InvalidField::new("api_key", SecretError::NoSecretKey.to_string())
}

/// Rejects a change of jurisdiction for a federal or state registry that has a list. The list would make numbers CLEAR
/// in a jurisdiction that it has no data for.
fn check_jurisdiction_unchanged(registry: &Registry, settings: &Settings) -> Result<(), InvalidField> {
    let jurisdiction = |settings| Jurisdiction::for_registry(registry.kind, settings);
    match jurisdiction(&registry.settings) {
        Some(before)
            if registry.kind.is_official() && registry.active.is_some() && jurisdiction(settings) != Some(before) =>
        {
            let detail = format!(
                "cannot be changed, because the registry has lists for {before}: create a separate registry for \
                 another jurisdiction"
            );
            Err(InvalidField::new("jurisdiction", detail))
        }
        _ => Ok(()),
    }
}
