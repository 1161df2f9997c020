//! Warnings that an admin has acknowledged. One counts as information until it changes, grows or becomes critical.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_api::{Call, Error, Result};
use dnc_clock::now_ms;
use dnc_cluster::{SharedCluster, actor, shared_values};
use dnc_core::base::failure::{FailureKind, InvalidField};
use dnc_core::base::release::LEVEL_7;
use dnc_core::shard::shared_value::SharedValueName;
use dnc_diagnostic::reason;
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use dnc_retry::Periodic;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::OperateApi;

const MAX_ACKNOWLEDGMENTS: usize = 200;
const MAX_REASON_BYTES: usize = 256;
/// How often each router notes which acknowledged warnings it still sees.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// An acknowledgment ends once no router has seen its warning for this long, so that a recurrence is reported.
const MAX_UNSEEN_MS: u64 = 150_000;
/// How long after its start a router may still lack some warnings.
const WARM_UP: Duration = Duration::from_secs(300);
/// The parameters that change with the time alone.
const DRIFTING_PARAMS: [&str; 3] = ["days_left", "seconds", "now"];
/// The parameters that give the size of a problem. It is worse once it has grown by 10%.
const SIZE_PARAMS: [&str; 3] = ["count", "records", "used"];

/// The content of the shared value, by the IDs of findings.
type Stored = BTreeMap<String, Acknowledgment>;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Acknowledgment {
    reason: String,
    principal: String,
    at_ms: u64,
    seen_ms: u64,
    size: u64,
}

/// The last value that was read, so that an outage does not bring the warnings back.
#[derive(Clone, Default)]
pub struct Acknowledgments(Arc<Mutex<Stored>>);

/// Identifies a finding for as long as it does not change.
pub fn id_of(finding: &v1::Finding) -> String {
    let is_stable = |name: &&String| !DRIFTING_PARAMS.contains(&name.as_str()) && !SIZE_PARAMS.contains(&name.as_str());
    let params = BTreeMap::from_iter(
        finding.params.iter().filter(|(name, _)| is_stable(name)).map(|(name, value)| (name, value.to_string())),
    );
    let identity = dnc_core::codec::encode(&(&finding.code, &finding.tenant, &finding.subject, params));
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&identity))
}

fn size_of(finding: &v1::Finding) -> u64 {
    SIZE_PARAMS.iter().find_map(|name| finding.params.get(*name)?.to_string().parse().ok()).unwrap_or(0)
}

/// Turns the acknowledged warnings into information, and keeps the most severe findings first.
fn apply(stored: &Stored, findings: &mut [v1::Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.severity == "warning") {
        let Some(found) = stored.get(&finding.id).filter(|found| size_of(finding) <= found.size + found.size / 10)
        else {
            continue;
        };
        finding.severity = "info".into();
        finding.acknowledgment = Some(v1::Acknowledgment {
            reason: found.reason.clone(),
            principal: found.principal.clone(),
            acknowledged_at: dnc_clock::format_rfc3339(found.at_ms),
        });
    }
    findings.sort_by_key(|finding| finding.severity == "info");
}

impl Acknowledgments {
    pub async fn apply_to(&self, cluster: &SharedCluster, findings: &mut [v1::Finding]) {
        let has_warning = findings.iter().any(|finding| finding.severity == "warning");
        if has_warning
            && cluster.snapshot().catalog.level >= LEVEL_7
            && let Ok((_, stored)) = shared_values::read(cluster, SharedValueName::Acknowledgments).await
        {
            *self.0.lock() = stored;
        }
        apply(&self.0.lock(), findings);
    }
}

async fn update(cluster: &SharedCluster, edit: impl Fn(&mut Stored) -> Result<()>) -> Result<()> {
    let unavailable = |cause: &dyn std::fmt::Display| {
        // Reference: The acknowledgments of warnings cannot be read or written now; retry.
        let reason = reason!("acknowledgments_unavailable");
        Error::of(FailureKind::Unavailable, reason.message(format!("cannot store the change: {cause}")))
    };
    let read = shared_values::read::<Stored>(cluster, SharedValueName::Acknowledgments).await;
    let (version, before) = read.map_err(|error| unavailable(&error))?;
    let mut stored = before.clone();
    edit(&mut stored)?;
    if stored == before {
        return Ok(());
    }
    match shared_values::compare_and_swap(cluster, SharedValueName::Acknowledgments, version, &stored).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(unavailable(&"another request changed the acknowledgments; retry")),
        Err(error) => Err(unavailable(&error)),
    }
}

impl OperateApi {
    pub(crate) async fn acknowledge_finding(
        &self,
        call: &Call,
        request: v1::AcknowledgeFindingRequest,
    ) -> Result<v1::Finding> {
        let (id, text) = (&request.id, request.reason.trim());
        InvalidField::check_len("reason", text, MAX_REASON_BYTES)?;
        call.require_level(LEVEL_7).await?;
        let find = async || {
            let findings = self.list_findings(call, v1::ListFindingsRequest::default()).await?.findings;
            // Reference: The finding does not exist; it may have changed or been resolved.
            let gone =
                reason!("finding_not_found").message("there is no such finding; it may have changed or been resolved");
            findings.into_iter().find(|finding| finding.id == *id).ok_or_else(|| Error::of(FailureKind::NotFound, gone))
        };
        let (finding, principal) = (find().await?, call.principal()?.to_string());
        // Reference: Only a warning can be acknowledged, and at most 200 at a time.
        let refusal = |message| Error::of(FailureKind::Precondition, reason!("not_acknowledgeable").message(message));
        if finding.severity != "warning" && finding.acknowledgment.is_none() {
            return Err(refusal("only a warning can be acknowledged"));
        }
        let (at_ms, size) = (now_ms(), size_of(&finding));
        let new = Acknowledgment { reason: text.into(), principal, at_ms, seen_ms: at_ms, size };
        let edit = |stored: &mut Stored| {
            stored.remove(id);
            stored.extend((!text.is_empty()).then(|| (id.clone(), new.clone())));
            if stored.len() > MAX_ACKNOWLEDGMENTS { Err(refusal("too many warnings are acknowledged")) } else { Ok(()) }
        };
        update(&call.cluster, edit).await?;
        let event = if text.is_empty() { "acknowledgment_withdrawn" } else { "finding_acknowledged" };
        let outcome = RecordOutcome::new(event).with("finding", &finding.code).with("subject", &finding.subject);
        call.pipeline.audit().record_action(None, &actor::current(), None, &outcome.with("reason", text));
        find().await
    }

    /// Ends the acknowledgments of warnings that are gone. Never returns.
    pub(crate) async fn sweep_acknowledgments(&self, cluster: &SharedCluster) {
        let started = Instant::now();
        let round = || async {
            if cluster.snapshot().catalog.level < LEVEL_7
                || shared_values::read::<Stored>(cluster, SharedValueName::Acknowledgments)
                    .await
                    .map_or(true, |(_, all)| all.is_empty())
            {
                return;
            }
            let findings = self.own_findings(cluster).await;
            let is_complete = crate::alerts::is_complete(&findings) && started.elapsed() > WARM_UP;
            let edit = |stored: &mut Stored| {
                for (id, acknowledgment) in stored.iter_mut() {
                    if !is_complete || findings.findings.iter().any(|finding| finding.id == *id) {
                        acknowledgment.seen_ms = now_ms();
                    }
                }
                stored.retain(|_, acknowledgment| now_ms().saturating_sub(acknowledgment.seen_ms) < MAX_UNSEEN_MS);
                Ok(())
            };
            // The next round repeats it.
            let _: Result<()> = update(cluster, edit).await;
        };
        Periodic::every(SWEEP_INTERVAL).run(round).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(severity: &str, count: u64, days_left: i64, state: &str) -> v1::Finding {
        let params = reason!("state_list_missing", count, days_left, state).params;
        let finding = v1::Finding { severity: severity.into(), params, ..Default::default() };
        v1::Finding { id: id_of(&finding), ..finding }
    }

    #[test]
    fn an_acknowledgment_lasts_until_its_warning_gets_worse() {
        let first = finding("warning", 100, 5, "TX");
        let size = size_of(&first);
        let acknowledgment =
            Acknowledgment { reason: "known".into(), principal: "a".into(), at_ms: 1, seen_ms: 1, size };
        let stored = Stored::from([(first.id.clone(), acknowledgment)]);
        for (later, expected) in [
            (first, "info"),
            (finding("warning", 110, 2, "TX"), "info"),
            (finding("warning", 111, 5, "TX"), "warning"),
            (finding("warning", 100, 5, "FL"), "warning"),
            (finding("critical", 100, 5, "TX"), "critical"),
        ] {
            let mut findings = [later];
            apply(&stored, &mut findings);
            assert_eq!(
                (findings[0].severity.as_str(), findings[0].acknowledgment.is_some()),
                (expected, expected == "info")
            );
        }
    }
}
