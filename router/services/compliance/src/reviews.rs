//! Records a person's review of findings, after verifying that each is still as it was shown.

use std::collections::{BTreeMap, BTreeSet};

use dnc_audit::search::CATCH_UP_TIMEOUT;
use dnc_audit::{JOB_TIMEOUT, convert};
use dnc_cluster::actor;
use dnc_cluster::shares::Account;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use jiff::Span;
use tokio::time::Instant;

use crate::calendar::Calendar;
use crate::calls::details::REVIEWED;
use crate::violations::AssessedCall;
use crate::violations::review::{
    CALL_RECORD, FINDING_ID, FindingId, PROPOSAL, REFERENCE, RESULT, REVIEWED_BY, ReviewResult,
};
use crate::{ComplianceService, Error};

const MAX_FINDINGS: usize = 10_000;
const MAX_TEXT_BYTES: usize = 900;
/// Findings that are at most this many days apart are evaluated together.
const MAX_RUN_DAYS: i64 = 62;

/// Each finding that was found, with its call. A gap has none.
type Findings = BTreeMap<FindingId, Option<AssessedCall>>;

impl ComplianceService {
    pub async fn review(
        &self,
        tenant: TenantId,
        request: v1::ReviewFindingsRequest,
    ) -> Result<v1::ReviewFindingsResponse, Error> {
        let result = ReviewResult::parse(&request.result)
            .ok_or_else(|| InvalidField::new("result", "must be explained or confirmed"))?;
        InvalidField::require("reason", request.reason.trim(), MAX_TEXT_BYTES)?;
        InvalidField::require("reference", request.reference.trim(), MAX_TEXT_BYTES)?;
        InvalidField::require("reviewed_by", request.reviewed_by.trim(), MAX_ID_BYTES)?;
        let ids = parse_ids(&request.finding_ids)?;
        let mut batch = self.start_records(actor::current(), None)?;
        let slot = self.audit.acquire_slot(Account::Tenant(tenant))?;
        let findings = self.audit.run_job(slot, JOB_TIMEOUT, Box::pin(self.find(tenant, &ids))).await?;
        if let Some(missing) = ids.iter().find(|id| !findings.contains_key(id)) {
            return Err(Error::FindingChanged(missing.to_string()));
        }
        for (id, call) in &findings {
            let outcome = RecordOutcome::new(REVIEWED)
                .with(FINDING_ID, id)
                .with(RESULT, result.as_str())
                .with("reason", request.reason.trim())
                .with(REFERENCE, request.reference.trim())
                .with(REVIEWED_BY, request.reviewed_by.trim());
            match call {
                None => batch.add_change(None, "", outcome),
                Some(call) => {
                    let proposal = call.proposal.map_or("", |proposal| proposal.as_str());
                    let outcome = outcome.with(CALL_RECORD, call.record).with(PROPOSAL, proposal);
                    batch.add_change(PhoneNumber::from_u64(call.number).ok(), &call.call_id, outcome);
                }
            }
        }
        self.write_records(tenant, batch, Instant::now() + CATCH_UP_TIMEOUT).await?;
        Ok(v1::ReviewFindingsResponse { reviewed: findings.len() as u64 })
    }

    async fn find(&self, tenant: TenantId, ids: &BTreeSet<FindingId>) -> Result<Findings, dnc_audit::Error> {
        let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
        let (log, behind) = self.audit.prepare_read(&dir, "review", Instant::now() + CATCH_UP_TIMEOUT).await?;
        let (mut findings, mut days) =
            (Findings::new(), Vec::from_iter(ids.iter().map(|id| id.day)).into_iter().peekable());
        while let Some(first) = days.next() {
            let limit = first.saturating_add(Span::new().days(MAX_RUN_DAYS));
            let last = std::iter::from_fn(|| days.next_if(|day| *day <= limit)).last().unwrap_or(first);
            let evaluation =
                self.read_period((&log, behind), (tenant, &dir), &Calendar::utc(first..=last), true).await?;
            let wanted = ids.clone();
            let keep = move |findings: &mut Findings, call: &AssessedCall| {
                if let Some(id) = call.result.has_finding().then(|| call.finding_id()).filter(|id| wanted.contains(id))
                {
                    findings.insert(id, Some(call.clone()));
                }
                Ok(())
            };
            let (totals, found) = evaluation.finish(findings, keep).await?;
            let erasures = (totals.period.erased_records > 0).then(|| totals.period.erasures().id);
            let gaps = totals.gaps.iter().map(|gap| gap.id).chain(erasures);
            findings = found;
            findings.extend(gaps.filter(|id| ids.contains(id)).map(|id| (id, None)));
        }
        Ok(findings)
    }
}

fn parse_ids(texts: &[String]) -> Result<BTreeSet<FindingId>, InvalidField> {
    if !(1..=MAX_FINDINGS).contains(&texts.len()) {
        return Err(InvalidField::new("finding_ids", format!("must have 1 to {MAX_FINDINGS} items")));
    }
    let invalid =
        |()| InvalidField::new("finding_ids", "each must be a finding ID from a report or a list of violations");
    texts.iter().map(|text| text.trim().parse().map_err(invalid)).collect()
}
