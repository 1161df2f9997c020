//! Batches of packed checks, such as the pipelines of many Redis connections.

use dnc_core::number::PhoneNumber;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::{Batcher, PendingCheck, enqueue, is_alike};
use crate::admission::Overloaded;
use crate::context::PACKED_RESULT_BYTES;
use crate::evaluate::{Evaluation, Lookup, is_traced};
use crate::{CheckKind, RequestContext};

/// The sizes of checks that are batched. A smaller one may miss a shard that hangs, and must not wait for it with the others.
const SIZES: std::ops::RangeInclusive<usize> = 64..=1_024;
/// The most numbers in a batch, which keeps several cores busy and each lookup short.
const MAX_NUMBERS: usize = 4_096;

pub(super) struct PackedCheck {
    context: RequestContext,
    numbers: Vec<PhoneNumber>,
    reply: oneshot::Sender<Result<Evaluation, Overloaded>>,
}

/// Whether a check of this many numbers can be batched. The result has no policy details.
pub(crate) fn takes(context: &RequestContext, numbers: usize) -> bool {
    SIZES.contains(&numbers) && !context.with_hours && !is_traced()
}

/// Checks numbers, together with the packed checks that arrive at the same time.
pub(crate) async fn check(context: &RequestContext, numbers: Vec<PhoneNumber>) -> Result<Evaluation, Overloaded> {
    let (count, (reply, evaluation)) = (numbers.len(), oneshot::channel());
    enqueue(context.stages(), PackedCheck { context: context.clone(), numbers, reply });
    // The sender is dropped only by a panic or at shutdown.
    evaluation.await.unwrap_or_else(|_| Ok(Evaluation::unavailable(context, count)))
}

impl PendingCheck for PackedCheck {
    fn queue(batcher: &Batcher) -> &Mutex<Vec<Self>> {
        &batcher.packed
    }

    /// A batch has one audit record, so the IDs must be equal too.
    fn can_join(&self, batch: &[Self]) -> bool {
        let (own, first) = (&self.context, &batch[0].context);
        is_alike(own, first)
            && (own.audit_ids(), own.options.address) == (first.audit_ids(), first.options.address)
            && batch.iter().chain([self]).map(|check| check.numbers.len()).sum::<usize>() <= MAX_NUMBERS
    }

    async fn run(batch: Vec<Self>) {
        let numbers: Vec<&[PhoneNumber]> = batch.iter().map(|check| &*check.numbers).collect();
        let (numbers, context) = (numbers.concat(), &batch[0].context);
        let lookup = Lookup { requests: batch.len() as u64, ..context.lookup(CheckKind::Packed, &numbers) };
        let result = context.evaluate_in_turn(lookup, PACKED_RESULT_BYTES).await;
        let mut start = 0;
        for PackedCheck { context, numbers, reply } in batch {
            let range = start..start + numbers.len();
            start = range.end;
            // The slot is free by the time the client has its response.
            drop(context);
            let part = |all: &Evaluation| Evaluation { judgements: all.judgements.part(range), ..*all };
            // The client may have disconnected.
            let _ = reply.send(result.as_ref().map(part).map_err(|why| *why));
        }
    }
}
