//! Batches of single checks, from all APIs and connections.

use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_read::response::NumberResult;
use dnc_retry::RetryPolicy;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Batcher, PendingCheck, can_share_lookup, enqueue};
use crate::attempts::Intent;
use crate::evaluate::{Lookup, LookupResult, evaluate, is_traced};
use crate::{CheckKind, RequestContext};

/// The time limit of each lookup attempt for a batch. When it expires, the checks that have a result complete, and the
/// rest are retried.
const ATTEMPT_TIMEOUTS: RetryPolicy = RetryPolicy::without_jitter(Duration::from_millis(50), Duration::MAX);

pub(super) struct SingleCheck {
    context: RequestContext,
    number: PhoneNumber,
    intent: Intent,
    reply: oneshot::Sender<NumberResult>,
}

/// Checks one number, together with the checks that arrive at the same time.
pub(crate) async fn check(context: &RequestContext, number: PhoneNumber, intent: Intent) -> NumberResult {
    if is_traced() {
        // Each check needs its own span, in its client's trace.
        let numbers = [number];
        let lookup = Lookup { intents: &[intent], ..context.new_lookup(CheckKind::Single, &numbers) };
        let results = Box::pin(evaluate(context, lookup)).await;
        return results.unwrap_or_else(|| LookupResult::unavailable(context, 1)).result_at(0, number);
    }
    let (reply, receiver) = oneshot::channel();
    enqueue(context.stages(), SingleCheck { context: context.clone(), number, intent, reply });
    // The sender is dropped only by a panic or at shutdown.
    receiver.await.unwrap_or_else(|_| LookupResult::unavailable(context, 1).result_at(0, number))
}

impl PendingCheck for SingleCheck {
    fn queue(batcher: &Batcher) -> &Mutex<Vec<Self>> {
        &batcher.single
    }

    fn can_join(&self, batch: &[Self]) -> bool {
        can_share_lookup(&self.context, &batch[0].context)
    }

    /// An unresponsive shard delays the checks of other shards by at most the first of [`ATTEMPT_TIMEOUTS`].
    async fn run(mut batch: Vec<Self>) {
        // The batch must finish within the shortest time limit of its checks.
        let deadline =
            Instant::now() + batch.iter().map(|check| check.context.ticket.0.check_timeout).min().unwrap_or_default();
        let mut timeouts = ATTEMPT_TIMEOUTS.backoff();
        // Nodes see the request id of the first check.
        while let Some(first) = batch.first() {
            let retry_at =
                Some(Instant::now() + timeouts.next_delay()).filter(|retry_at| batch.len() > 1 && *retry_at < deadline);
            let numbers: Vec<PhoneNumber> = batch.iter().map(|check| check.number).collect();
            let ids: Vec<_> = batch.iter().map(|check| check.context.audit_ids()).collect();
            // The called parties' postal addresses.
            let addresses = batch.iter().map(|check| check.context.options.address);
            let addresses =
                if addresses.clone().all(|address| address.is_empty()) { Vec::new() } else { addresses.collect() };
            let intents = batch.iter().map(|check| check.intent);
            let intents =
                if intents.clone().all(|intent| intent == Intent::Check) { Vec::new() } else { intents.collect() };
            // `call_later` means that the calls are not made now, so calling hours do not block them.
            let (kind, call_later) = (CheckKind::Single, first.context.call_later);
            let lookup = Lookup {
                kind,
                numbers: &numbers,
                invalid: &[],
                ids: &ids,
                addresses: &addresses,
                intents: &intents,
                call_later,
                // Ignored for single checks, which count as one request each.
                requests: 1,
                deadline,
                retry_at,
            };
            let results = evaluate(&first.context, lookup).await;
            let results = results.unwrap_or_else(|| LookupResult::unavailable(&first.context, numbers.len()));
            let mut pending = Vec::new();
            for (index, check) in batch.into_iter().enumerate() {
                let result = results.result_at(index, check.number);
                if Lookup::is_final(retry_at, result.verdict()) {
                    // Free the admission slot before the client gets its response.
                    drop(check.context);
                    // The client may have disconnected.
                    let _ = check.reply.send(result);
                } else {
                    pending.push(check);
                }
            }
            batch = pending;
        }
    }
}
