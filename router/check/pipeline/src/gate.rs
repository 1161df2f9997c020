//! The gate: a check, the rollout's decision about it, and the violation that a call leaves if it is not CLEAR.

use dnc_cluster::actor;
use dnc_core::audit::Actor;
use dnc_core::counts::Counts;
use dnc_core::feed::Violation;
use dnc_core::gate::{self, Passage};
use dnc_core::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_proof::facts::Outcome;
use dnc_read::answer::Answer;

use crate::{Rejection, RequestContext, batch, telemetry};

/// The gate's decision about one call.
#[derive(Clone, Debug)]
pub struct GateDecision {
    /// Whether the call may be made.
    pub passes: bool,
    /// The result of the check. A rollout never changes it.
    pub answer: Answer,
}

impl RequestContext {
    /// Decides whether a call may pass: it may if the number is CLEAR, or is listed only by registries that are being rolled out.
    pub async fn gate(&self, number: PhoneNumber) -> Result<GateDecision, Rejection> {
        let answer = batch::single::check(self, number).await;
        let passage = passage(self, &answer);
        record(self, &answer, &passage);
        self.confirmed(GateDecision { passes: passage != Passage::Stopped, answer })
    }
}

fn passage(context: &RequestContext, answer: &Answer) -> Passage {
    if answer.verdict() == Verdict::Clear {
        return Passage::Clear;
    }
    // A view that is no longer cached has no rollout.
    let view = context.stages().cluster.cache().view(answer.revision).unwrap_or_default();
    match gate::passage(answer.number, answer.judged.judgement(), &view, &context.scope, dnc_clock::now()) {
        // A rollout waives the listing, never a policy.
        Passage::LetPass(_) if answer.policy.blocks() => Passage::Stopped,
        passage => passage,
    }
}

/// Counts the call. One that is not CLEAR also gets an audit record and a violation event.
fn record(context: &RequestContext, answer: &Answer, passage: &Passage) {
    let (outputs, tenant) = (&context.stages().outputs, context.scope.tenant);
    let (number, judged) = (answer.number, answer.judged.judgement());
    telemetry::gate(passage.as_str());
    let let_pass = if let Passage::LetPass(registries) = passage { registries.as_slice() } else { &[] };
    let counters = let_pass.iter().copied().map(Passage::counter_of).chain([passage.as_str().into()]);
    outputs.counters.add(tenant, &Counts { gate: counters.map(|word| (word, 1)).collect(), ..Counts::default() });
    let stopped = *passage == Passage::Stopped;
    if *passage != Passage::Clear {
        let by = Actor { key: context.audit_ids().key.into(), ..actor::current() };
        let violation = Violation {
            id: RequestId(rand::random()),
            tenant,
            number,
            at_ms: by.at_ms,
            stopped,
            verdict: judged.verdict.to_string(),
            reasons: judged.grounds(),
            registries: judged.registries(),
            call_id: context.call_id().into(),
        };
        let outcome = Outcome::of(if stopped { "call_stopped" } else { "call_let_pass" })
            .with("why", violation.reasons.join(", "))
            .with("registries", violation.registries.join(", "))
            .with("call_id", &violation.call_id);
        outputs.audit.note(Some(tenant), &by, Some(number), &outcome);
        outputs.events.publish_violation(violation);
    }
}
