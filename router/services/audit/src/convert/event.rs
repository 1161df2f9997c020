//! The records of a shard's journal: changes to opt-outs, exemptions, refusals and reassigned numbers.

use dnc_clock::format_rfc3339;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::optouts::suppression::PREVIOUS_IMPORT_FIELD;
use dnc_core::optouts::suppression::{Removal, Scope};
use dnc_core::policy::Relationship;
use dnc_core::shard::journal::JournalEvent;
use dnc_proof::facts::RecordOutcome;

use super::{
    CONSENT_REFUSED, DO_NOT_CALL, EXEMPTION_ENDED, EXEMPTION_GRANTED, MISSING_FIELDS, OPT_OUT_ADDED, OPT_OUT_REMOVED,
    REASSIGNED_ANSWER, REFUSAL_UNDONE, UNDECLARED_SCOPE, UNDONE, missing_fields, or_empty, registry_name,
};

/// Describes a change to an opt-out or an exemption.
pub fn event_outcome(event: &JournalEvent, tenant: TenantId, catalog: &Catalog) -> RecordOutcome {
    let removal_outcome = |name, removal: &Removal| {
        RecordOutcome::new(name).with("reason", &removal.reason).with("removed_by", &removal.removed_by)
    };
    match event {
        JournalEvent::Suppressed {
            registry,
            scope,
            origin,
            added_ms,
            requested_ms,
            expires_ms,
            added_by,
            missing,
            previous_import_ms,
        } => {
            let is_undeclared = catalog.tenants.get(&tenant).is_some_and(|tenant| !tenant.options.recognizes(scope));
            let scope = match scope {
                Scope::Tenant => "tenant".to_owned(),
                Scope::Brand(name) => format!("brand {name}"),
                Scope::Campaign(name) => format!("campaign {name}"),
            };
            let outcome = RecordOutcome::new(OPT_OUT_ADDED)
                .with("registry", registry_name(catalog, *registry))
                .with("scope", scope)
                .with(UNDECLARED_SCOPE, or_empty(is_undeclared.then_some(true)))
                .with("origin", origin.as_str())
                .with("added_at", format_rfc3339(*added_ms))
                .with(PREVIOUS_IMPORT_FIELD, or_empty(previous_import_ms.map(format_rfc3339)))
                .with("expires_at", or_empty(expires_ms.map(format_rfc3339)))
                .with("added_by", added_by)
                .with(MISSING_FIELDS, or_empty(missing.as_ref().map(missing_fields)));
            requested_ms.iter().fold(outcome, |outcome, ms| outcome.with("requested_at", format_rfc3339(*ms)))
        }
        JournalEvent::Unsuppressed(removal) => {
            removal_outcome(OPT_OUT_REMOVED, removal).with(UNDONE, or_empty(removal.is_undone().then_some(true)))
        }
        JournalEvent::Verified => RecordOutcome::new("opt_out_verified"),
        JournalEvent::Granted { exemption, granted_by, proof_sha256, missing } => RecordOutcome::new(EXEMPTION_GRANTED)
            .with(MISSING_FIELDS, or_empty(missing.as_ref().map(missing_fields)))
            .with("ground", exemption.basis.as_str())
            .with("since", exemption.since)
            .with("limited_to_brand", exemption.brand())
            .with("limited_to_purpose", or_empty(exemption.is_informational().then_some("informational")))
            .with("open_contract", or_empty((exemption.relationship() == Some(Relationship::Contract)).then_some(true)))
            .with("expires_at", or_empty(exemption.expires_ms.map(format_rfc3339)))
            .with("granted_by", granted_by)
            .with("granted_in_import", or_empty(exemption.import))
            .with("proof_sha256", proof_sha256),
        JournalEvent::ExemptionEnded(removal) => {
            removal_outcome(EXEMPTION_ENDED, removal).with(UNDONE, or_empty(removal.is_undone().then_some(true)))
        }
        JournalEvent::Refused { date, brand, is_do_not_call, recorded_by, renewed_ms } => {
            RecordOutcome::new(CONSENT_REFUSED)
                .with(DO_NOT_CALL, or_empty(is_do_not_call.then_some(true)))
                .with("since", date)
                .with("limited_to_brand", brand)
                .with("added_by", recorded_by)
                .with("renewed_at", or_empty(renewed_ms.map(format_rfc3339)))
        }
        JournalEvent::RefusalUndone(removal) => removal_outcome(REFUSAL_UNDONE, removal),
        JournalEvent::Answer { answer, source, author } => RecordOutcome::new(REASSIGNED_ANSWER)
            .with("answer", answer.kind.as_str())
            .with("since", answer.since)
            .with("answered_on", answer.answered_on)
            .with("import_id", or_empty(answer.import))
            .with(UNDONE, or_empty(answer.is_undone.then_some(true)))
            .with("source", source)
            .with("added_by", author),
        JournalEvent::Erased => RecordOutcome::new("words_erased"),
    }
}
