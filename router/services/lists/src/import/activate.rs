//! Manual choice of a list version: activating or discarding one that a safety check held, or rolling back to an older one.
//!
//! The nodes first preload the version into memory. Once all reachable replicas have it, one catalog change activates
//! it, and an entry in each shard's log makes checks use that catalog. Checks are unaffected until that change.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::base::ids::VersionId;
use dnc_core::catalog::{CatalogRejection, Change, Decision};
use dnc_core::registry::{ContentSummary, Registry, SafetyFailure, SyncOutcome, SyncRecord, SyncTrigger, VersionState};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_meta_client::ProposeError;
use tokio::time::Instant;
use tracing::{info, warn};
use uuid::Uuid;

use super::error::{Error, format_failures};
use super::history::{self, Job};
use super::ready::{self, ExpectedContent};
use super::version::{PROPOSE_TIMEOUT, cancel_preload, propagate};
use super::{Imports, REGISTRY_WAIT_TIMEOUT, record};

/// How many times an activation is proposed if the meta group does not respond.
const MAX_ACTIVATE_ATTEMPTS: usize = 3;
/// The message recorded in the registry's history.
const MANUAL_ACTIVATION_MESSAGE: &str = "activated manually";

/// The result of an activation or rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activation {
    pub registry: String,
    /// The version that is now active.
    pub version: VersionId,
    /// The previously active version.
    pub previous: Option<VersionId>,
    /// How many numbers the active version lists.
    pub numbers: u64,
    /// The catalog revision from which the version is active.
    pub revision: u64,
    /// Notes about numbers that are no longer listed.
    pub notes: Vec<Diagnostic>,
}

/// Returns notes about the numbers that the active version lists and `target` does not.
fn unlisted_notes(registry: &Registry, target: VersionId, content: &ContentSummary) -> Vec<Diagnostic> {
    let Some((active, current)) = registry
        .active_version()
        .filter(|_| registry.active != Some(target))
        .map(|(_, current)| (registry.active, current))
    else {
        return Vec::new();
    };
    let parent = |id: VersionId| registry.versions.get(&id).and_then(|version| version.parent());
    let since_target = std::iter::successors(active, |id| parent(*id)).take_while(|id| *id != target);
    let added: Option<Vec<u64>> =
        since_target.map(|id| Some(registry.versions.get(&id)?.content()?.report.added)).collect();
    let count = match added {
        _ if parent(target) == active => content.report.dropped.to_string(),
        _ if active.and_then(parent) == Some(target) => current.report.added.to_string(),
        Some(added) => format!("up to {}", added.iter().sum::<u64>().min(current.numbers)),
        None => format!("up to {}", current.numbers),
    };
    let lost_count = current.additions.keys().filter(|number| !content.additions.contains_key(number)).count();
    let lost_note = (lost_count > 0).then(|| {
        // Reference: Numbers that were added manually are not in this list version; add them again.
        reason!("additions_lost", count = lost_count).warning(format!(
            "{lost_count} numbers that were added manually are not kept in this version; add them again"
        ))
    });
    // Reference: The change ended the listing of some numbers by this registry.
    [reason!("numbers_unlisted", registry = registry.name)
        .info(format!("numbers no longer on the {}: {count}", dnc_core::registry::list_title(&registry.name)))]
    .into_iter()
    .chain(lost_note)
    .collect()
}

// === impl Imports ===

impl Imports {
    /// Activates a sealed (completely written) version. `force` overrides its failed safety checks.
    /// Idempotent.
    pub async fn activate(&self, name: &str, version: VersionId, force: bool) -> Result<Activation, Error> {
        let registry = self.wait_for_version(name, version).await?;
        let target = registry.versions.get(&version).ok_or(Error::Rejected(CatalogRejection::UnknownVersion))?;
        let content = match &target.state {
            VersionState::Discarded => return Err(Error::Rejected(CatalogRejection::IsDiscarded)),
            VersionState::Staging => return Err(Error::Rejected(CatalogRejection::NotSealed)),
            VersionState::Sealed(content) => content,
        };
        let was_never_active = target.activated_ms == 0;
        let mut message = MANUAL_ACTIVATION_MESSAGE.to_owned();
        if registry.active != Some(version) && was_never_active {
            // The version is its parent plus one import, so it lacks anything that was activated since.
            if target.parent() != registry.active {
                return Err(Error::Outdated(version));
            }
            // The parent is still active, so the safety checks that failed at import time still apply.
            let failures = content.report.failures.clone().unwrap_or_else(|| vec![SafetyFailure::Unchecked]);
            if !force && !failures.is_empty() {
                return Err(Error::Held { registry: registry.name, version, failures, causes: Vec::new() });
            }
            if !failures.is_empty() {
                message = format!("{message}, forced: {}", format_failures(&failures));
            }
        }
        let mut activation = self.switch_to(&registry, version, content, &message).await?;
        if was_never_active {
            activation.notes.extend(Box::pin(record::write_activation(&self.cluster, &registry, version)).await);
        }
        Ok(activation)
    }

    /// Reactivates the parent of the active version. If `from` is set, it must be the active version, except that the
    /// request is a no-op if the parent of `from` is already active.
    pub async fn roll_back(&self, name: &str, from: Option<VersionId>) -> Result<Activation, Error> {
        let registry = self.versioned_registry(name).await?;
        let active = registry.active.ok_or(Error::NoRollbackTarget("the registry has no active version"))?;
        let parent = |id| registry.versions.get(&id).and_then(|version| version.parent());
        let target = match from {
            Some(from) if from != active && parent(from) == Some(active) => active,
            Some(from) if from != active => {
                return Err(Error::NoRollbackTarget("the version to roll back from is not the active version"));
            }
            _ => parent(active).ok_or(Error::NoRollbackTarget("the active version has no previous version"))?,
        };
        let content = registry.versions.get(&target).and_then(|version| version.content());
        let content = content.ok_or(Error::NoRollbackTarget("the previous version is no longer kept"))?;
        self.switch_to(&registry, target, content, MANUAL_ACTIVATION_MESSAGE).await
    }

    /// Deletes a complete version that was never active, and returns the catalog's revision.
    pub async fn discard_held(&self, name: &str, version: VersionId) -> Result<u64, Error> {
        let registry = self.wait_for_version(name, version).await?;
        let target = registry.versions.get(&version).ok_or(Error::Rejected(CatalogRejection::UnknownVersion))?;
        if target.activated_ms > 0 || target.state == VersionState::Staging {
            return Err(Error::NotHeld(version));
        }
        let revision = self.propose_once(Change::Discard { registry: registry.id, version }).await?;
        info!(registry = registry.name, %version, "held version discarded");
        Ok(revision)
    }

    async fn propose_once(&self, change: Change) -> Result<u64, Error> {
        match self.cluster.propose(&change, PROPOSE_TIMEOUT).await {
            Ok(Decision::Done { revision }) => Ok(revision),
            Ok(Decision::Rejected(error)) => Err(Error::Rejected(error)),
            Ok(_) => Err(Error::Unexpected),
            Err(_) => Err(Error::MetaUnavailable),
        }
    }

    async fn switch_to(
        &self,
        registry: &Registry,
        version: VersionId,
        content: &ContentSummary,
        message: &str,
    ) -> Result<Activation, Error> {
        let job = Job { id: Uuid::now_v7().as_u128(), trigger: SyncTrigger::Request, started_ms: now_ms() };
        let activation = |revision| Activation {
            registry: registry.name.clone(),
            version,
            previous: registry.active,
            numbers: content.numbers,
            revision,
            notes: unlisted_notes(registry, version, content),
        };
        if registry.active == Some(version) {
            // An earlier attempt may have failed before all shards confirmed the activation.
            let revision = propagate(&self.cluster, version, self.cluster.snapshot().catalog.view_revision).await?;
            return Ok(activation(revision));
        }
        if let Err(error) = self.preload(registry, version, content).await {
            cancel_preload(&self.cluster, registry.id, version).await;
            return Err(error);
        }
        let revision = self.propose_activation(registry, version).await?;
        let propagated = propagate(&self.cluster, version, revision).await;
        info!(registry = registry.name, %version, "version activated manually");
        let record = SyncRecord { version: Some(version), ..job.into_record(SyncOutcome::Done, message) };
        history::append(&self.cluster, registry.id, record).await;
        self.prune_signal.notify_one();
        propagated.map(activation)
    }

    /// Has the nodes load a version into memory, and waits until they are ready.
    async fn preload(&self, registry: &Registry, version: VersionId, content: &ContentSummary) -> Result<(), Error> {
        self.propose_once(Change::Preload { registry: registry.id, version: Some(version) }).await?;
        let deadline = Instant::now() + Duration::from_secs(self.options.import.verify_s);
        ready::wait(&self.cluster, (registry.id, version), ExpectedContent::from_content(content), deadline).await
    }

    /// Proposes the activation and returns its revision. Retrying is safe, and resolves a proposal whose response was
    /// lost.
    async fn propose_activation(&self, registry: &Registry, version: VersionId) -> Result<u64, Error> {
        let change = Change::Activate { registry: registry.id, version, from: registry.active, now_ms: now_ms() };
        for _ in 0..MAX_ACTIVATE_ATTEMPTS {
            match self.cluster.propose(&change, PROPOSE_TIMEOUT).await {
                Ok(Decision::Done { revision }) => return Ok(revision),
                Ok(Decision::Rejected(error)) => return Err(Error::Rejected(error)),
                Ok(_) => return Err(Error::Unexpected),
                Err(ProposeError::Rejected(_)) => return Err(Error::MetaUnavailable),
                Err(error) => warn!(%version, %error, "failed to activate version"),
            }
        }
        Err(Error::ActivationUnknown(version))
    }

    /// Finds a registry, first waiting briefly until this router's catalog shows that `version` has finished staging.
    async fn wait_for_version(&self, name: &str, version: VersionId) -> Result<Registry, Error> {
        let is_complete = |registry: &Registry| {
            registry.versions.get(&version).is_some_and(|version| version.state != VersionState::Staging)
        };
        // On a timeout, the current catalog determines which error the client gets.
        let _ = self.cluster.wait_for(REGISTRY_WAIT_TIMEOUT, |c| c.registry_named(name).is_some_and(is_complete)).await;
        self.versioned_registry(name).await
    }
}
