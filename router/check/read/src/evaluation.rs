//! An evaluation (a verdict with its reasons and evidence) and its serialized forms. Many numbers share one evaluation,
//! so each form is built once, on first use.

use std::sync::{Arc, OnceLock};

use dnc_core::verdict::{Cause, Evaluation, Verdict};
use dnc_meta_client::run_blocking_bounded;
use dnc_proto::v1;
use prost::Message;

use crate::policy::PolicyKind;
use crate::response;

/// Computing or encoding more evaluations than this takes over a millisecond.
pub const MAX_INLINE_EVALUATIONS: usize = 500;

/// An evaluation that one or more numbers share, with its cached encodings.
#[derive(Debug)]
pub struct SharedEvaluation {
    evaluation: Evaluation,
    proto: OnceLock<v1::PackedAnswer>,
    packed: OnceLock<Vec<u8>>,
    encoded: OnceLock<Vec<u8>>,
    json: OnceLock<String>,
    /// The UNKNOWN copies of this evaluation, indexed by the [`PolicyKind`] that forbids the call.
    blocked: [OnceLock<Arc<SharedEvaluation>>; 3],
}

/// Runs `work` on `count` distinct evaluations: off the threads that serve single checks, if there are many.
pub fn offload_if_many<T>(count: usize, work: impl FnOnce() -> T) -> T {
    if count > MAX_INLINE_EVALUATIONS { run_blocking_bounded(work) } else { work() }
}

// === impl SharedEvaluation ===

impl SharedEvaluation {
    pub fn evaluation(&self) -> &Evaluation {
        &self.evaluation
    }

    /// The verdict. Only a CLEAR number may be called.
    pub fn verdict(&self) -> Verdict {
        self.evaluation.verdict
    }

    /// The evaluation as a protobuf message.
    pub fn as_proto(&self) -> &v1::PackedAnswer {
        self.proto.get_or_init(|| response::evaluation_to_proto(&self.evaluation))
    }

    /// An owned [`Self::as_proto`]. It caches nothing, which saves a copy of an evaluation that only one number has.
    pub fn to_proto(&self) -> v1::PackedAnswer {
        self.proto.get().cloned().unwrap_or_else(|| response::evaluation_to_proto(&self.evaluation))
    }

    /// The encoded form of [`Self::as_proto`].
    pub fn packed(&self) -> &[u8] {
        self.packed.get_or_init(|| self.as_proto().encode_to_vec())
    }

    /// The encoded `CheckResponse` fields that depend only on the evaluation.
    pub fn encoded(&self) -> &[u8] {
        self.encoded.get_or_init(|| response::shared_fields(self).encode_to_vec())
    }

    /// Returns a copy whose verdict is UNKNOWN because `policy` forbids the call. It keeps the evidence.
    pub(crate) fn blocked_by(&self, policy: PolicyKind) -> &Arc<SharedEvaluation> {
        self.blocked[policy as usize].get_or_init(|| {
            let cause = match policy {
                PolicyKind::Hours => Cause::OutsideHours,
                PolicyKind::Consent => Cause::NoConsent,
                PolicyKind::StateRules => Cause::StateRules,
            };
            Arc::new(
                Evaluation { verdict: Verdict::Unknown(cause), valid_until_ms: None, ..self.evaluation.clone() }.into(),
            )
        })
    }

    /// The fields of [`Self::encoded`] as a JSON fragment.
    pub(crate) fn json(&self) -> &str {
        self.json.get_or_init(|| response::JsonWriter::shared_fragment(self))
    }
}

/// Whether the evaluation has the ID of an opt-out or an exemption, so that no other number has an equal one.
pub fn is_unique(evaluation: &Evaluation) -> bool {
    evaluation.exemption.is_some() || evaluation.evidence.iter().any(|evidence| evidence.suppression.is_some())
}

impl From<Evaluation> for SharedEvaluation {
    fn from(evaluation: Evaluation) -> SharedEvaluation {
        let (proto, packed, encoded, json, blocked) = Default::default();
        SharedEvaluation { evaluation, proto, packed, encoded, json, blocked }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_work_on_many_evaluations() {
        let request = tokio::spawn(async {
            let (sender, receiver) = std::sync::mpsc::sync_channel(1);
            tokio::spawn(async move { sender.send(()) });
            offload_if_many(MAX_INLINE_EVALUATIONS + 1, || receiver.recv_timeout(std::time::Duration::from_secs(10)))
        });
        assert_eq!(request.await.expect("no panic"), Ok(()));
    }
}
