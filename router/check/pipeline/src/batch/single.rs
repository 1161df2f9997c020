//! Batches of single checks, from all APIs and connections.

use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_read::answer::Answer;
use dnc_retry::RetryPolicy;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Batcher, PendingCheck, enqueue, is_alike};
use crate::evaluate::{Evaluation, Lookup, evaluate, is_traced};
use crate::{CheckKind, RequestContext};

/// How long the checks of a batch wait for each other. Those without a result by then are retried, and the others are answered.
const PATIENCE: RetryPolicy = RetryPolicy::exact(Duration::from_millis(50), Duration::MAX);

pub(super) struct SingleCheck {
    context: RequestContext,
    number: PhoneNumber,
    reply: oneshot::Sender<Answer>,
}

/// Checks one number, together with the checks that arrive at the same time.
pub(crate) async fn check(context: &RequestContext, number: PhoneNumber) -> Answer {
    if is_traced() {
        // Each check needs its own span, in its client's trace.
        let numbers = [number];
        return Box::pin(evaluate(context, context.lookup(CheckKind::Single, &numbers))).await.answer(0, number);
    }
    let (reply, answer) = oneshot::channel();
    enqueue(context.stages(), SingleCheck { context: context.clone(), number, reply });
    // The sender is dropped only by a panic or at shutdown.
    answer.await.unwrap_or_else(|_| Evaluation::unavailable(context, 1).answer(0, number))
}

impl PendingCheck for SingleCheck {
    fn queue(batcher: &Batcher) -> &Mutex<Vec<Self>> {
        &batcher.single
    }

    fn can_join(&self, batch: &[Self]) -> bool {
        is_alike(&self.context, &batch[0].context)
    }

    /// A shard that does not respond delays the checks of other shards by the first [`PATIENCE`] at most.
    async fn run(mut batch: Vec<Self>) {
        let deadline =
            Instant::now() + batch.iter().map(|check| check.context.ticket.0.budget).min().unwrap_or_default();
        let mut patience = PATIENCE.backoff();
        // Nodes see the request id of the first check.
        while let Some(first) = batch.first() {
            let retry_at = Some(Instant::now() + patience.next_delay()).filter(|at| batch.len() > 1 && *at < deadline);
            let numbers: Vec<PhoneNumber> = batch.iter().map(|check| check.number).collect();
            let ids: Vec<_> = batch.iter().map(|check| check.context.audit_ids()).collect();
            let addresses: Vec<_> = batch.iter().map(|check| check.context.options.address).collect();
            let (kind, call_later) = (CheckKind::Single, first.context.call_later);
            let lookup = Lookup {
                kind,
                numbers: &numbers,
                invalid: &[],
                ids: &ids,
                addresses: &addresses,
                call_later,
                requests: 1,
                deadline,
                retry_at,
            };
            let evaluation = evaluate(&first.context, lookup).await;
            let mut unanswered = Vec::new();
            for (at, check) in batch.into_iter().enumerate() {
                let answer = evaluation.answer(at, check.number);
                if Lookup::is_final(retry_at, answer.verdict()) {
                    // The slot is free by the time the client has its response.
                    drop(check.context);
                    // The client may have disconnected.
                    let _ = check.reply.send(answer);
                } else {
                    unanswered.push(check);
                }
            }
            batch = unanswered;
        }
    }
}
