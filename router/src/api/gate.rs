//! The gate, for both APIs: a check, what the rollout makes of it, and the traces that a call leaves which is not CLEAR.

use dnc_audit::Outcome;
use dnc_clock as clock;
use dnc_cluster::actor;
use dnc_core::counts::Counts;
use dnc_core::feed::Violation;
use dnc_core::gate::{self, Passage};
use dnc_core::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_read::answer::Answer;
use tokio::time::Instant;

use super::state::State;
use crate::caller::Caller;
use crate::telemetry;

/// Whether a call may pass, and what its check has said.
pub async fn pass(state: &State, caller: &Caller, number: PhoneNumber, deadline: Instant) -> (bool, Answer) {
    let answer = state.checks.one(caller, number, deadline).await;
    let (judged, tenant) = (answer.judged.judgement(), caller.asker.tenant);
    // A view that is gone already has no rollout.
    let view = state.cluster.cache().view(answer.revision).unwrap_or_default();
    let passage = gate::passage(number, judged, &view, &caller.asker, clock::now());
    telemetry::gate(passage.as_str());
    let let_pass = if let Passage::LetPass(registries) = &passage { registries.as_slice() } else { &[] };
    let counters = let_pass.iter().copied().map(Passage::counter_of).chain([passage.as_str().into()]);
    state.counting.add(tenant, &Counts { gate: counters.map(|word| (word, 1)).collect(), ..Counts::default() });
    let stopped = passage == Passage::Stopped;
    if passage != Passage::Clear {
        let by = actor::current();
        let violation = Violation {
            id: RequestId(rand::random()),
            tenant,
            number,
            at_ms: by.at_ms,
            stopped,
            verdict: judged.verdict.to_string(),
            reasons: judged.grounds(),
            registries: judged.registries(),
            call_id: caller.call_id.clone(),
        };
        let outcome = Outcome::of(if stopped { "call_stopped" } else { "call_let_pass" })
            .with("why", violation.reasons.join(", "))
            .with("registries", violation.registries.join(", "))
            .with("call_id", &violation.call_id);
        state.audit.note(Some(tenant), &by, Some(number), &outcome);
        state.violations.add(violation);
    }
    (!stopped, answer)
}
