//! Erases the personal data stored for a phone number. The timestamps of past opt-outs and exemptions remain, as does
//! the data needed to keep the number from being called.
//!
//! The response's `rests` lists each kind of retained data (`ErasureRest`), with one of the explanations below as its
//! `why`.

use dnc_cluster::commit;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::erasure::{self, ErasureCounts};
use dnc_core::policy::PolicyMode;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::verdict::{CallScope, Cause, Evaluation, Verdict};
use dnc_proto::v1;
use tokio::time::Instant;

use super::target::shard_for;
use super::{Erasure, Error, Suppressions, new_request_id, outcome_label};
use crate::telemetry;

const OPT_OUT_NOTE: &str = "an active opt-out keeps the number from being called; only its timestamps, scope and origin \
    (consumer or company) remain";
const EXEMPTION_NOTE: &str =
    "an active exemption allows calls to the number, so you must keep its proof; revoke it, then erase again";
const HISTORY_NOTE: &str = "only the timestamps and terms (such as the brand) of removed opt-outs and ended exemptions remain, so that an older purchase or \
    a retried request cannot reinstate them";
const DATES_NOTE: &str =
    "any recent call attempts and answers about the number's reassignment remain, without free text";
const UNKNOWN_LISTS_NOTE: &str =
    "not all lists could be checked in time; repeat the request as a dry run to see which lists contain the number";
const LIST_NOTE: &str = "the list contains only the number, and no other personal data; the number stays until the list's \
    source removes it";
const RULE_NOTE: &str = "a pattern that matches the number";
const AUDIT_NOTE: &str = "audit records of checks, changes and calls are evidence, kept under the tenant's retention \
    policy; `dnc audit erase` removes them";
const BACKUP_NOTE: &str = "existing backups keep the data until they are deleted; a restore erases it again if the location has the change log";
const DISK_NOTE: &str = "deleted data stays on disk until the nodes next compact their logs and files";

// === impl Suppressions ===

impl Suppressions {
    /// Erases a tenant's personal data for one number. A dry run only reports the effect.
    pub async fn erase(&self, tenant: TenantId, request: Erasure) -> Result<v1::EraseNumberResponse, Error> {
        let result = self.try_erase(tenant, request).await;
        telemetry::count_suppression("erase", outcome_label(&result));
        result
    }

    async fn try_erase(&self, tenant: TenantId, request: Erasure) -> Result<v1::EraseNumberResponse, Error> {
        let deadline = Instant::now() + self.timeout;
        let number = super::parse_number(&request.phone_number)?;
        let snapshot = self.await_registries(&[]).await?;
        let (level, needed) = (snapshot.catalog.level, erasure::ERASURE_LEVEL);
        if level < needed {
            return Err(Error::LevelTooLow(CatalogRejection::LevelTooLow { current: level, needed }));
        }
        // Read through the meta group's log, so that a router with an outdated catalog cannot miss a legal hold.
        let (_, snapshot) =
            commit::propose(&self.cluster, &Change::Read, deadline).await.map_err(Error::HoldCheckFailed)?;
        if snapshot.catalog.tenants.get(&tenant).is_some_and(|tenant| tenant.audit.hold.is_some()) {
            return Err(Error::LegalHold);
        }
        let request_id = new_request_id();
        let command = ShardCommand::Erase { number, tenant, dry_run: request.dry_run };
        let erased = match self.write_to(shard_for(&snapshot, number), request_id, &command, deadline).await {
            Ok(ShardReply::Erased(erased)) => erased,
            Ok(_) => return Err(Error::Unexpected),
            Err(Error::OutcomeUnknown { .. }) => return Err(Error::Unconfirmed),
            Err(error) => return Err(error),
        };
        if !request.dry_run {
            tracing::info!(number = self.pseudonym(number), write = %request_id, "number erased");
        }
        let results = self.cluster.check(&[number], &CallScope::tenant(tenant), "", deadline).await;
        let evaluation = results.evaluations.get(0).map(|evaluation| evaluation.evaluation().clone());
        let mut response =
            erase_response(number, request.dry_run, &erased, evaluation.as_ref(), snapshot.catalog.audit.log.is_some());
        let options = snapshot.catalog.tenants.get(&tenant).map(|tenant| &tenant.options);
        if options.is_some_and(|it| it.has_reassigned_answers || it.policies.attempts.mode != PolicyMode::Off) {
            response.rests.push(v1::ErasureRest { kind: "past".into(), why: DATES_NOTE.into(), ..Default::default() });
        }
        Ok(response)
    }
}

fn erase_response(
    number: PhoneNumber,
    dry_run: bool,
    erased: &ErasureCounts,
    evaluation: Option<&Evaluation>,
    is_audited: bool,
) -> v1::EraseNumberResponse {
    let retained_item = |kind: &str, count, name: &str, note: &str| v1::ErasureRest {
        kind: kind.into(),
        count,
        name: name.into(),
        why: note.into(),
    };
    let counts = [
        ("opt_out", erased.active_opt_outs, OPT_OUT_NOTE),
        ("exemption", erased.active_exemptions, EXEMPTION_NOTE),
        ("past", erased.inactive_entries, HISTORY_NOTE),
    ];
    let counts = counts.into_iter().filter(|(_, count, _)| *count > 0);
    let mut retained: Vec<_> = counts.map(|(kind, count, note)| retained_item(kind, count, "", note)).collect();
    let evidence = evaluation.map(|evaluation| evaluation.evidence.as_slice()).unwrap_or_default();
    // If the shard did not respond, it is unknown which lists contain the number.
    if evaluation.is_none_or(|evaluation| evaluation.verdict == Verdict::Unknown(Cause::Unavailable)) {
        retained.push(retained_item("list", 0, "", UNKNOWN_LISTS_NOTE));
    }
    for item in evidence.iter().filter(|item| item.listed && item.suppression.is_none()) {
        retained.push(match &item.rule {
            Some((id, _)) => retained_item("rule", 1, &id.to_string(), RULE_NOTE),
            None => retained_item("list", 1, &item.registry, LIST_NOTE),
        });
    }
    retained.extend(is_audited.then(|| retained_item("audit", 0, "", AUDIT_NOTE)));
    retained.extend([retained_item("backup", 0, "", BACKUP_NOTE), retained_item("disk", 0, "", DISK_NOTE)]);
    v1::EraseNumberResponse {
        phone_number: number.to_string(),
        dry_run,
        opt_outs: erased.opt_outs,
        removed_opt_outs: erased.removed_opt_outs,
        ended_exemptions: erased.ended_exemptions,
        rests: retained,
        scrub_results: 0,
        lead_lists: 0,
    }
}
