//! Keeps the shards' counts of attempts in step with what a dialer reports: calls that were made, and calls that were not.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_api::fields::{parse_number, request_id_or_new};
use dnc_cluster::actor;
use dnc_cluster::attempts::AttemptClient;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::{LEVEL_6, LEVEL_7};
use dnc_core::catalog::view::View;
use dnc_core::policy::{CallProfile, PolicyMode, Rulebook};
use dnc_core::shard::attempts::{
    AttemptAction, AttemptReply, AttemptRequest, CallKey, CallTags, LogTags, MAX_ZONE_SHIFT,
};
use dnc_core::shard::job::Job;
use dnc_history::History;
use dnc_pipeline::AuditSink;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::ReportedCall;
use super::details::{NOT_DIALED, OTHER};
use crate::{ComplianceService, Error};

/// The requests that count the calls that are still within the window of a limit.
pub(super) fn requests(
    view: &View,
    tenant: TenantId,
    calls: &[ReportedCall],
    log: Option<LogTags>,
    now_ms: u64,
) -> Vec<AttemptRequest> {
    let options = view.tenant(tenant).map(|tenant| &tenant.options);
    let Some(options) = options.filter(|options| options.policies.attempts.mode != PolicyMode::Off) else {
        return Vec::new();
    };
    let (rules, mut repeats) =
        (Rulebook::for_tenant(view, tenant).attempt_rules(dnc_clock::utc_date(now_ms)), BTreeMap::new());
    let request = |call: &ReportedCall| {
        let is_other = |field| call.details.get(field).is_some_and(|value| value == OTHER);
        let campaign = Some(call.campaign.as_str()).filter(|name| !name.is_empty());
        let mut profile = options.resolve_profile(call.options.profile, campaign);
        let is_contradicted = call.hints.kinds.iter().any(|hint| !hint.is_empty() && !profile.names().contains(hint));
        if is_contradicted || ["channel", "purpose", "technology"].into_iter().any(is_other) {
            profile = CallProfile::default();
        }
        let brand = if call.hints.possible.is_empty() { call.brand.as_str() } else { "" };
        let tags = CallTags::new(options, [brand, &call.campaign], profile);
        // Without seconds, only their order tells the calls of one minute apart.
        let ordinal =
            repeats.entry((call.number, call.at_ms, call.id.clone())).and_modify(|count| *count += 1).or_insert(0);
        let request = AttemptRequest {
            tenant,
            number: call.number,
            action: log
                .map_or(AttemptAction::Report(call.end_ms()), |log| AttemptAction::ReportFromLog(call.end_ms(), log)),
            id: call.at_ms / 1_000 + if call.lacks_seconds { *ordinal << 40 } else { 0 },
            call: CallKey::new(&call.id),
            at_ms: call.at_ms,
            tags,
            // The address may be corrected before the next call, so this one counts in every state.
            limits: rules.iter().filter_map(|rule| rule.limit(options, tags)).collect(),
        };
        // The replaced log may have put the call within the window.
        let shift_ms = if log.is_some_and(LogTags::is_correction) { MAX_ZONE_SHIFT.as_millis() as u64 } else { 0 };
        (!request.limits.is_empty() && call.end_ms() + shift_ms + request.longest_window_ms() > now_ms)
            .then_some(request)
    };
    calls.iter().filter_map(request).collect()
}

impl ComplianceService {
    /// Identifies a call log and the one that it corrects: the one that it replaces, or else the last withdrawn one.
    pub(super) async fn attempt_log(
        &self,
        tenant: TenantId,
        import: Option<&Job>,
        replaces: &str,
        timeout: Duration,
    ) -> Result<Option<LogTags>, Error> {
        let catalog = &self.cluster.snapshot().catalog;
        let counts =
            catalog.tenants.get(&tenant).is_some_and(|it| it.options.policies.attempts.mode != PolicyMode::Off);
        let Some(job) = import.filter(|_| counts && catalog.level >= LEVEL_7) else { return Ok(None) };
        let replaced = match replaces.parse() {
            Ok(id) if job.details.replace => Some(id),
            _ => History::new(self.cluster.clone(), timeout).last_withdrawn_log(tenant).await?,
        };
        Ok(Some(LogTags::new(job.id, replaced)))
    }

    /// Fails unless every request is applied. A retry is safe.
    pub(super) async fn send_attempts(
        &self,
        requests: Vec<AttemptRequest>,
        deadline: Instant,
    ) -> Result<Vec<AttemptReply>, Error> {
        let replies = AttemptClient::new(self.cluster.clone()).send(requests, deadline, deadline).await;
        Ok(replies.into_iter().collect::<Option<_>>().ok_or(dnc_history::Error::Unconfirmed)?)
    }

    pub(crate) async fn release_attempt(
        &self,
        tenant: TenantId,
        request: v1::ReleaseAttemptRequest,
        timeout: Duration,
    ) -> Result<v1::ReleaseAttemptResponse, Error> {
        InvalidField::require("call_id", &request.call_id, MAX_ID_BYTES)?;
        let (number, actor) = (parse_number(&request.phone_number)?, actor::current());
        let release = AttemptRequest {
            tenant,
            number,
            action: AttemptAction::Release,
            id: xxh3_64(&request_id_or_new(&request.request_id)?.0.to_be_bytes()),
            call: CallKey::new(&request.call_id),
            at_ms: actor.at_ms,
            tags: CallTags::default(),
            limits: Vec::new(),
        };
        let released = self.cluster.snapshot().catalog.level >= LEVEL_6
            && self.send_attempts(vec![release], Instant::now() + timeout).await? == [AttemptReply::Applied(true)];
        if released {
            let outcome = RecordOutcome::new(NOT_DIALED).with("call_id", request.call_id);
            self.audit.record_action(Some(tenant), &actor, Some(number), &outcome);
        }
        Ok(v1::ReleaseAttemptResponse { released })
    }
}
