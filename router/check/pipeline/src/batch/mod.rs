//! Batching of concurrent checks.
//!
//! A round trip to a node costs far more than one more phone number in it. So a check joins a queue, and one task
//! yields to the scheduler once and then looks up everything that is queued. No timer is involved: on an idle router a
//! check is a batch of one.
//!
//! The queues are bounded by admission control, because each entry holds its request's [`Ticket`](crate::Ticket).

pub(crate) mod packed;
pub(crate) mod single;

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{RequestContext, Stages};

/// A check is compared with this many of the newest batches, which bounds the work when every check has a different
/// campaign.
const MAX_OPEN_BATCHES: usize = 16;

/// The checks that wait for the next lookup.
#[derive(Default)]
pub(crate) struct Batcher {
    single: Mutex<Vec<single::SingleCheck>>,
    packed: Mutex<Vec<packed::PackedCheck>>,
}

/// A check that can share its lookup.
trait PendingCheck: Send + Sized + 'static {
    fn queue(batcher: &Batcher) -> &Mutex<Vec<Self>>;

    fn can_join(&self, batch: &[Self]) -> bool;

    /// Looks up a batch, and replies to each of its checks.
    fn run(batch: Vec<Self>) -> impl Future<Output = ()> + Send;
}

fn enqueue<C: PendingCheck>(stages: &Arc<Stages>, check: C) {
    let is_first = {
        let mut queue = C::queue(&stages.batcher).lock();
        queue.push(check);
        queue.len() == 1
    };
    if is_first {
        // A task of its own, so that a client that disconnects does not cancel the checks of others.
        tokio::spawn(flush::<C>(Arc::clone(stages)));
    }
}

async fn flush<C: PendingCheck>(stages: Arc<Stages>) {
    // Lets every connection that has a request ready add it first.
    tokio::task::yield_now().await;
    let queue = std::mem::take(&mut *C::queue(&stages.batcher).lock());
    let mut batches: Vec<Vec<C>> = Vec::new();
    for check in queue {
        match batches.iter_mut().rev().take(MAX_OPEN_BATCHES).find(|batch| check.can_join(batch)) {
            Some(batch) => batch.push(check),
            None => batches.push(vec![check]),
        }
    }
    for batch in batches {
        tokio::spawn(C::run(batch));
    }
}

/// Whether both checks can use one lookup. gRPC clients send their timeouts in microseconds, so time budgets within
/// 1/16 count as equal.
fn can_share_lookup(candidate: &RequestContext, first: &RequestContext) -> bool {
    candidate.ticket.0.api == first.ticket.0.api
        && candidate.scope == first.scope
        && candidate.options.profile == first.options.profile
        && (candidate.call_later, candidate.with_hours) == (first.call_later, first.with_hours)
        && candidate.ticket.0.check_timeout.abs_diff(first.ticket.0.check_timeout) <= first.ticket.0.check_timeout / 16
}
