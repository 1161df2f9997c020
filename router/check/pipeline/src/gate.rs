//! The gate, which allows or denies a phone call. It checks the number, applies rollouts (registries that are not fully
//! enforced yet), and records a violation if the verdict is not CLEAR.

use dnc_cluster::actor;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::audit::Actor;
use dnc_core::catalog::view::View;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::counts::Counts;
use dnc_core::shard::feed::Violation;
use dnc_core::verdict::gate::{self, GateOutcome};
use dnc_core::verdict::{CallScope, Evaluation, Verdict};
use dnc_proof::facts::RecordOutcome;
use dnc_read::policy::PolicyResults;
use dnc_read::response::NumberResult;

use crate::attempts::Intent;
use crate::{Rejection, RequestContext, batch, telemetry};

/// The gate's decision about one call.
#[derive(Clone, Debug)]
pub struct GateDecision {
    /// Whether the call may be made.
    pub allowed: bool,
    /// The result of the check. A rollout never changes it.
    pub result: NumberResult,
}

impl RequestContext {
    /// Allows or denies a phone call. It is allowed if the number is CLEAR, or is listed only by registries that are
    /// being rolled out. An allowed call has reserved an attempt.
    pub async fn gate(&self, number: PhoneNumber) -> Result<GateDecision, Rejection> {
        let result = batch::single::check(self, number, Intent::Gate(rand::random())).await;
        let decision = if result.verdict() == Verdict::Clear {
            GateOutcome::Clear
        } else {
            // If that revision's view (registries and tenant settings) is no longer cached, no rollout applies.
            let view = self.stages().cluster.cache().view(result.revision).unwrap_or_default();
            decide(number, result.evaluation.evaluation(), &result.policy, &view, &self.scope)
        };
        record(self, &result, &decision);
        self.recheck_key(GateDecision { allowed: decision != GateOutcome::Denied, result })
    }
}

pub(crate) fn decide(
    number: PhoneNumber,
    evaluation: &Evaluation,
    policy: &PolicyResults,
    view: &View,
    scope: &CallScope,
) -> GateOutcome {
    let is_forbidden = evaluation.state_rules.as_ref().is_some_and(|result| result.forbids_call())
        || evaluation.attempts.as_ref().is_some_and(|result| result.forbids_call());
    match gate::decide_call(number, evaluation, view, scope, dnc_clock::now()) {
        // A rollout waives the listing, never a policy.
        GateOutcome::AllowedByRollout(_) if is_forbidden || policy.forbids_call() => GateOutcome::Denied,
        decision => decision,
    }
}

/// Counts the call. One that is not CLEAR also gets an audit record and a violation event.
fn record(context: &RequestContext, result: &NumberResult, decision: &GateOutcome) {
    let (outputs, tenant) = (&context.stages().outputs, context.scope.tenant);
    let (number, evaluation) = (result.number, result.evaluation.evaluation());
    telemetry::count_gate_call(decision.as_str());
    let waived = if let GateOutcome::AllowedByRollout(registries) = decision { registries.as_slice() } else { &[] };
    let counters = waived.iter().copied().map(GateOutcome::rollout_counter_key).chain([decision.as_str().into()]);
    outputs.counters.add(tenant, &Counts { gate: counters.map(|name| (name, 1)).collect(), ..Counts::default() });
    let stopped = *decision == GateOutcome::Denied;
    if *decision != GateOutcome::Clear {
        let actor = Actor { key: context.audit_ids().key.into(), ..actor::current() };
        let violation = Violation {
            id: RequestId(rand::random()),
            tenant,
            number,
            at_ms: actor.at_ms,
            stopped,
            verdict: evaluation.verdict.to_string(),
            reasons: evaluation.reason_codes(),
            registries: evaluation.registries(),
            call_id: context.call_id().into(),
        };
        let outcome = RecordOutcome::new(if stopped { "call_stopped" } else { "call_let_pass" })
            .with("why", violation.reasons.join(", "))
            .with("registries", violation.registries.join(", "))
            .with("call_id", &violation.call_id);
        outputs.audit.record_action(Some(tenant), &actor, Some(number), &outcome);
        outputs.events.publish_violation(violation);
    }
}
