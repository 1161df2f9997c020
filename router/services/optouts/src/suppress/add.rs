//! Adds a single opt-out to an internal DNC registry.

use dnc_clock::now_ms;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{self, ShardCommand, ShardReply};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use super::target::{name_or_default, writable_registry};
use super::{Addition, Error, Suppressions, details, entry, outcome_label, scopes};
use crate::telemetry;

/// The result of adding an opt-out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddResult {
    /// The new entry's ID.
    pub id: RequestId,
    /// The number that was opted out.
    pub number: PhoneNumber,
    /// The name of the registry that contains the entry.
    pub registry: String,
    /// How many of the number's exemptions the opt-out revoked.
    pub exemptions_ended: u64,
    /// A warning about the entry's scope or request date.
    pub note: Option<Diagnostic>,
}

impl From<AddResult> for v1::AddSuppressionResponse {
    fn from(added: AddResult) -> Self {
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
    /// Adds an opt-out for one number.
    pub async fn add(&self, tenant: TenantId, addition: Addition) -> Result<AddResult, Error> {
        let result = self.try_add(tenant, addition).await;
        telemetry::count_suppression("add", outcome_label(&result));
        self.counters.add_suppressions(tenant, u64::from(result.is_ok()), 0);
        result
    }

    /// Validates the default fields for a file of additions, independently of any phone number.
    pub async fn validate_defaults(&self, tenant: TenantId, defaults: &Addition) -> Result<(), Error> {
        entry::parse_origin(&defaults.origin)?;
        entry::parse_scope(&defaults.scope)?;
        details::encode_suppression(&defaults.clone().take_details())?;
        let registry = name_or_default(&defaults.registry);
        writable_registry(&*self.await_registries(&[registry]).await?, tenant, registry).map(drop)
    }

    /// A warning if the date of the consumer's request was given, but the cluster is below feature level 5 and cannot
    /// store it.
    pub(super) async fn date_warning(&self, has_date: bool) -> Option<Diagnostic> {
        (has_date && !self.cluster.wait_for_level(LEVEL_5).await).then(|| {
            // Reference: The opt-out is dated today, because request dates are not stored until the cluster's upgrade
            // is finished.
            reason!("request_date_not_stored").warning(
                "the request date was not stored, because the cluster's upgrade is not finalized; the opt-out is \
             dated today",
            )
        })
    }

    async fn try_add(&self, tenant: TenantId, addition: Addition) -> Result<AddResult, Error> {
        let request_id = super::request_id_or_new(&addition.request_id)?;
        let registry = addition.registry.clone();
        let (number, mut suppression) = entry::parse_addition(
            addition,
            request_id,
            tenant,
            self.cluster.snapshot().catalog.tenants.law(),
            now_ms(),
        )?;
        let target = self.resolve_target_with(writable_registry, tenant, number, &registry, request_id).await?;
        let date_warning = self.date_warning(suppression.requested_ms.is_some()).await;
        let snapshot = self.cluster.snapshot();
        writable_registry(&snapshot, tenant, name_or_default(&registry))?;
        let note = scopes::normalize(&snapshot.catalog, &mut suppression).or(date_warning);
        let command = ShardCommand::Suppress(command::Addition { number, registry: target.registry, suppression });
        let (id, exemptions_ended) = match self.write(&target, &command).await? {
            ShardReply::Suppressed { id, exemptions_ended } => (id, exemptions_ended),
            _ => return Err(Error::Unexpected),
        };
        self.log(&target, "opt-out added");
        Ok(AddResult { id, number, registry: target.registry_name, exemptions_ended, note })
    }
}
