//! Versions made active by request: one that a guard held back, or one of before.
//!
//! The version is summoned, so that the nodes make it resident; when all live voters have it, one entry of the
//! catalog makes it active, and a barrier tells every shard. Until that entry nothing changes for anybody.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::catalog::{Change, Decision, Refusal};
use dnc_core::ids::VersionId;
use dnc_core::registry::{Content, Objection, Outcome, Registry, SyncRecord, Trigger, VersionState};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_meta_client::ProposeError;
use tokio::time::Instant;
use tracing::{info, warn};
use uuid::Uuid;

use super::error::{Error, listed};
use super::ready::{self, Expected};
use super::record::{self, Job};
use super::version::{PROPOSE, let_go, tell};
use super::{Imports, REGISTRY_WAIT};

/// How often an activation is proposed whose answer does not come.
const ACTIVATE_ATTEMPTS: usize = 3;
/// What the history says of it.
const BY_REQUEST: &str = "activated manually";

/// A version was made active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Activated {
    /// The registry's name.
    pub registry: String,
    /// The version that answers checks now.
    pub version: VersionId,
    /// The one that did so before.
    pub before: Option<VersionId>,
    /// Numbers in it.
    pub numbers: u64,
    /// The catalog revision from which on it does.
    pub revision: u64,
    /// What the change of version unlisted.
    pub notes: Vec<Diagnostic>,
}

/// Notes about the numbers that the active version lists and another one does not.
fn unlisted(registry: &Registry, target: VersionId, content: &Content) -> Vec<Diagnostic> {
    let Some((active, current)) =
        registry.active_version().filter(|_| registry.active != Some(target)).map(|(_, it)| (registry.active, it))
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
    let lost = current.additions.keys().filter(|number| !content.additions.contains_key(number)).count();
    let lost = (lost > 0).then(|| {
        reason!("additions_lost", count = lost).message(format!(
            "WARNING: {lost} numbers that were added manually are not kept in this version; add them again"
        ))
    });
    [reason!("numbers_unlisted", registry = registry.name)
        .message(format!("numbers no longer listed by {}: {count}", registry.name))]
    .into_iter()
    .chain(lost)
    .collect()
}

// === impl Imports ===

impl Imports {
    /// Makes a complete version the one that answers checks. Repeating it changes nothing.
    pub async fn activate(&self, name: &str, version: VersionId, force: bool) -> Result<Activated, Error> {
        let registry = self.with_version(name, version).await?;
        let known = registry.versions.get(&version).ok_or(Error::Refused(Refusal::UnknownVersion))?;
        let content = match &known.state {
            VersionState::Discarded => return Err(Error::Refused(Refusal::IsDiscarded)),
            VersionState::Staging => return Err(Error::Refused(Refusal::NotSealed)),
            VersionState::Sealed(content) => content,
        };
        let was_never_active = known.activated_ms == 0;
        let mut said = BY_REQUEST.to_owned();
        if registry.active != Some(version) && was_never_active {
            // It is what was active then and a load; what became active since is not in it.
            if known.parent() != registry.active {
                return Err(Error::Outdated(version));
            }
            // What spoke against it when it was loaded does so still: what it was made from is active.
            let objections = content.report.objections.clone().unwrap_or_else(|| vec![Objection::Unjudged]);
            if !force && !objections.is_empty() {
                return Err(Error::Held { registry: registry.name, version, objections });
            }
            if !objections.is_empty() {
                said = format!("{said}, forced: {}", listed(&objections));
            }
        }
        self.change_over(&registry, version, content, &said).await
    }

    /// Makes the version active again from which the active one was made. With `from`, only if that one is
    /// active; if it was left for its parent already, nothing changes.
    pub async fn roll_back(&self, name: &str, from: Option<VersionId>) -> Result<Activated, Error> {
        let registry = self.registry(name).await?;
        let active = registry.active.ok_or(Error::NoWayBack("the registry has no active version"))?;
        let parent = |id| registry.versions.get(&id).and_then(|version| version.parent());
        let target = match from {
            Some(from) if from != active && parent(from) == Some(active) => active,
            Some(from) if from != active => {
                return Err(Error::NoWayBack("the version to roll back from is not the active version"));
            }
            _ => parent(active).ok_or(Error::NoWayBack("the active version has no previous version"))?,
        };
        let content = registry.versions.get(&target).and_then(|version| version.content());
        let content = content.ok_or(Error::NoWayBack("the previous version is no longer kept"))?;
        self.change_over(&registry, target, content, BY_REQUEST).await
    }

    async fn change_over(
        &self,
        registry: &Registry,
        version: VersionId,
        content: &Content,
        said: &str,
    ) -> Result<Activated, Error> {
        let job = Job { load: Uuid::now_v7().as_u128(), trigger: Trigger::Request, started_ms: now_ms() };
        let activated = |revision| Activated {
            registry: registry.name.clone(),
            version,
            before: registry.active,
            numbers: content.numbers,
            revision,
            notes: unlisted(registry, version, content),
        };
        if registry.active == Some(version) {
            // Whoever asked before may not have been told that everybody knows.
            let revision = tell(&self.cluster, version, self.cluster.known().catalog.view_revision).await?;
            return Ok(activated(revision));
        }
        if let Err(why) = self.make_ready(registry, version, content).await {
            let_go(&self.cluster, registry.id, version).await;
            return Err(why);
        }
        let revision = self.propose_activation(registry, version).await?;
        let told = tell(&self.cluster, version, revision).await;
        info!(registry = registry.name, %version, "version activated manually");
        let record = SyncRecord { version: Some(version), ..job.ended(Outcome::Done, said) };
        record::keep(&self.cluster, registry.id, record).await;
        self.pruning.notify_one();
        told.map(activated)
    }

    /// Has the nodes make a version resident, and waits for them.
    async fn make_ready(&self, registry: &Registry, version: VersionId, content: &Content) -> Result<(), Error> {
        let change = Change::Summon { registry: registry.id, version: Some(version) };
        match self.cluster.propose(&change, PROPOSE).await {
            Ok(Decision::Done { .. }) => {}
            Ok(Decision::Refused(why)) => return Err(Error::Refused(why)),
            Ok(_) => return Err(Error::Unexpected),
            Err(_) => return Err(Error::NoDecision),
        }
        let deadline = Instant::now() + Duration::from_secs(self.options.import.verify_s);
        ready::wait(&self.cluster, (registry.id, version), Expected::of(content), deadline).await
    }

    /// To propose it again is safe, and settles what became of a proposal that was not answered.
    async fn propose_activation(&self, registry: &Registry, version: VersionId) -> Result<u64, Error> {
        let change = Change::Activate { registry: registry.id, version, from: registry.active, now_ms: now_ms() };
        for _ in 0..ACTIVATE_ATTEMPTS {
            match self.cluster.propose(&change, PROPOSE).await {
                Ok(Decision::Done { revision }) => return Ok(revision),
                Ok(Decision::Refused(why)) => return Err(Error::Refused(why)),
                Ok(_) => return Err(Error::Unexpected),
                Err(ProposeError::Rejected(_)) => return Err(Error::NoDecision),
                Err(error) => warn!(%version, %error, "failed to activate version"),
            }
        }
        Err(Error::ActivationUnknown(version))
    }

    /// A registry, once this router knows that this version of it is complete, as far as it hears of it soon.
    async fn with_version(&self, name: &str, version: VersionId) -> Result<Registry, Error> {
        let complete = |registry: &Registry| {
            registry.versions.get(&version).is_some_and(|version| version.state != VersionState::Staging)
        };
        // If it does not hear of it, what it knows says why not.
        let _ = self.cluster.wait_for(REGISTRY_WAIT, |c| c.registry_named(name).is_some_and(complete)).await;
        self.registry(name).await
    }
}
