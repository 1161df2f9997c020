//! One number into a live registry.

use dnc_clock::now_ms;
use dnc_core::command::{self, ShardCommand, ShardReply};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::release::TENANT_ISOLATION;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use super::target::{named, open};
use super::{Addition, Error, Suppressions, entry, limits, outcome_of, scopes};
use crate::telemetry;

/// A number that is listed now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Added {
    /// The entry.
    pub id: RequestId,
    /// The number.
    pub number: PhoneNumber,
    /// The registry.
    pub registry: String,
    /// Exemptions of the number that it ended.
    pub exemptions_ended: u64,
    /// A warning about its scope or date.
    pub note: Option<Diagnostic>,
}

impl From<Added> for v1::AddSuppressionResponse {
    fn from(added: Added) -> Self {
        Self {
            suppression_id: added.id.to_string(),
            phone_number: added.number.to_string(),
            registry: added.registry,
            exemptions_ended: added.exemptions_ended,
            notes: dnc_diagnostic::messages(&added.note),
            diagnostics: added.note.into_iter().collect(),
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Lists a number.
    pub async fn add(&self, tenant: TenantId, addition: Addition) -> Result<Added, Error> {
        let outcome = self.try_add(tenant, addition).await;
        telemetry::suppression("add", outcome_of(&outcome));
        self.counting.suppressions(tenant, u64::from(outcome.is_ok()), 0);
        outcome
    }

    /// Fails unless additions with these fields are possible, whatever their numbers.
    pub(crate) async fn validate(&self, tenant: TenantId, usual: &Addition) -> Result<(), Error> {
        entry::origin(&usual.origin)?;
        entry::scope(&usual.scope)?;
        limits::suppression(&usual.clone().take_details())?;
        let registry = named(&usual.registry);
        open(&*self.catalog(&[registry]).await?, tenant, registry).map(drop)
    }

    /// A warning if a request date was given and the cluster cannot store it yet.
    pub(super) async fn date_note(&self, has_date: bool) -> Option<Diagnostic> {
        (has_date && !self.cluster.reaches_level(TENANT_ISOLATION).await).then(|| {
            reason!("request_date_not_stored").message(
                "the request date was not stored, because the cluster's upgrade is not finalized; the opt-out is \
             dated today",
            )
        })
    }

    async fn try_add(&self, tenant: TenantId, addition: Addition) -> Result<Added, Error> {
        let request = entry::request_id(&addition.request_id)?;
        let registry = addition.registry.clone();
        let (number, mut suppression) = entry::read(addition, request, tenant, now_ms())?;
        let target = self.target_by(open, tenant, number, &registry, request).await?;
        let date_note = self.date_note(suppression.requested_ms.is_some()).await;
        let known = self.cluster.known();
        open(&known, tenant, named(&registry))?;
        let note = scopes::settle(&known.catalog, &mut suppression).or(date_note);
        let command = ShardCommand::Suppress(command::Addition { number, registry: target.registry, suppression });
        let (id, exemptions_ended) = match self.write(&target, &command).await? {
            ShardReply::Suppressed { id, exemptions_ended } => (id, exemptions_ended),
            _ => return Err(Error::Unexpected),
        };
        self.log(&target, "opt-out added");
        Ok(Added { id, number, registry: target.registry_name, exemptions_ended, note })
    }
}
