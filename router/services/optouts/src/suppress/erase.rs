//! What was said of a person, erased. What ended when stays, and with it what keeps the number from being called.

use dnc_cluster::decide;
use dnc_core::catalog::{Change, Refusal};
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::erasure::{self, Erased};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Cause, Judgement, Verdict};
use dnc_proto::v1;
use tokio::time::Instant;

use super::target::shard;
use super::{Erasure, Error, Suppressions, entry, new_request, outcome_of};
use crate::telemetry;

const OPT_OUT: &str = "an active opt-out keeps the number from being called; only its timestamps, scope and origin \
    (consumer or company) remain";
const EXEMPTION: &str =
    "an active exemption allows calls to the number, so you must keep its proof; revoke it, then erase again";
const PAST: &str = "only the timestamps of removed opt-outs and ended exemptions remain, so that an older purchase or \
    a retried request cannot reinstate them";
const UNKNOWN_LISTS: &str =
    "not all lists could be checked in time; repeat the request as a dry run to see which lists contain the number";
const LIST: &str = "the list contains only the number, and no other personal data; the number stays until the list's \
    source removes it";
const RULE: &str = "a pattern that matches the number";
const AUDIT: &str = "audit records of checks, changes and calls are evidence, kept under the tenant's retention \
    policy; `dnc audit erase` removes them";
const BACKUP: &str = "existing backups keep the data until they are deleted; a restore erases it again if the location has the change log";
const DISK: &str = "deleted data stays on disk until the nodes next compact their logs and files";

// === impl Suppressions ===

impl Suppressions {
    /// Erases what a tenant keeps of a person, or tells what that would be.
    pub async fn erase(&self, tenant: TenantId, asked: Erasure) -> Result<v1::EraseNumberResponse, Error> {
        let outcome = self.try_erase(tenant, asked).await;
        telemetry::suppression("erase", outcome_of(&outcome));
        outcome
    }

    async fn try_erase(&self, tenant: TenantId, asked: Erasure) -> Result<v1::EraseNumberResponse, Error> {
        let deadline = Instant::now() + self.limit;
        let number = entry::number(&asked.phone_number)?;
        let known = self.catalog(&[]).await?;
        let (now, needed) = (known.catalog.level, erasure::LEVEL);
        if now < needed {
            return Err(Error::Early(Refusal::LevelTooLow { now, needed }));
        }
        // Read through the meta group's log, so that a router with an outdated catalog cannot miss a hold.
        let (_, known) = decide::propose(&self.cluster, &Change::Read, deadline).await.map_err(Error::HoldUnknown)?;
        if known.catalog.tenants.get(&tenant).is_some_and(|tenant| tenant.audit.hold.is_some()) {
            return Err(Error::Held);
        }
        let request = new_request();
        let command = ShardCommand::Erase { number, tenant, dry_run: asked.dry_run };
        let erased = match self.write_to(shard(&known, number), request, &command, deadline).await {
            Ok(ShardReply::Erased(erased)) => erased,
            Ok(_) => return Err(Error::Unexpected),
            Err(Error::Unknown { .. }) => return Err(Error::Unconfirmed),
            Err(why) => return Err(why),
        };
        if !asked.dry_run {
            tracing::info!(number = self.name_in_logs(number), write = %request, "number erased");
        }
        let checked = self.cluster.check(&[number], &CallScope::tenant(tenant), "", deadline).await;
        let judged = checked.judgements.get(0).map(|judged| judged.judgement().clone());
        Ok(shown(number, asked.dry_run, &erased, judged.as_ref(), known.catalog.audit.log.is_some()))
    }
}

fn shown(
    number: PhoneNumber,
    dry_run: bool,
    erased: &Erased,
    judged: Option<&Judgement>,
    is_audited: bool,
) -> v1::EraseNumberResponse {
    let rest = |kind: &str, count, name: &str, why: &str| v1::ErasureRest {
        kind: kind.into(),
        count,
        name: name.into(),
        why: why.into(),
    };
    let counted = [
        ("opt_out", erased.standing_opt_outs, OPT_OUT),
        ("exemption", erased.standing_exemptions, EXEMPTION),
        ("past", erased.past, PAST),
    ];
    let counted = counted.into_iter().filter(|(_, count, _)| *count > 0);
    let mut rests: Vec<_> = counted.map(|(kind, count, why)| rest(kind, count, "", why)).collect();
    let evidence = judged.map(|judged| judged.evidence.as_slice()).unwrap_or_default();
    // Nothing is said of any list where the shard did not answer.
    if judged.is_none_or(|judged| judged.verdict == Verdict::Unknown(Cause::Unavailable)) {
        rests.push(rest("list", 0, "", UNKNOWN_LISTS));
    }
    for one in evidence.iter().filter(|one| one.listed && one.suppression.is_none()) {
        rests.push(match &one.rule {
            Some((id, _)) => rest("rule", 1, &id.to_string(), RULE),
            None => rest("list", 1, &one.registry, LIST),
        });
    }
    rests.extend(is_audited.then(|| rest("audit", 0, "", AUDIT)));
    rests.extend([rest("backup", 0, "", BACKUP), rest("disk", 0, "", DISK)]);
    v1::EraseNumberResponse {
        phone_number: number.to_string(),
        dry_run,
        opt_outs: erased.opt_outs,
        removed_opt_outs: erased.removed_opt_outs,
        ended_exemptions: erased.ended_exemptions,
        rests,
    }
}
