//! The check: what the replicas here know, and where they stand in their logs. It comes by gRPC and on check channels.

use std::fmt::Display;
use std::sync::atomic::Ordering;

use dnc_consensus::{ClusterId, Moment, Tail};
use dnc_core::ids::{NodeId, ShardId};
use dnc_core::number::PhoneNumber;
use dnc_core::view::View;
use dnc_meta_client::check_channel::Answering;
use dnc_meta_client::heavily;
use dnc_meta_client::trace::Parent;
use dnc_proto::{ShardQuestion, internal as wire};
use tonic::Status;

use super::Service;
use crate::clock;
use crate::hosting::{Replica, Running};
use crate::identity::Identity;
use crate::response::{self, Answers};
use crate::shard::{self, ShardError};

/// Numbers of a check from which on it is answered where it holds up no other: of as many, each with a record, it takes some
/// milliseconds, and of others a tenth of that. Handing the thread's other work over takes about as long as some hundred numbers.
const LARGE_CHECK: usize = 2_000;

/// What holds for all questions of a call.
struct Call<'a> {
    view: Option<&'a View>,
    /// Whether to whoever asks a lease suffices.
    leases: bool,
    /// When it came in: what leases are held against.
    came: Moment,
    /// The same for exemptions, milliseconds since 1970. By a clock that makes no sense all have ended: the safe side.
    came_ms: u64,
}

/// A question of which the answer is not complete yet.
struct OpenQuestion<'a> {
    question: ShardQuestion,
    /// Who answers, where it stood before it looked, and what it has found so far; or why there is no answer.
    looked: Result<(&'a Replica, wire::Standing, shard::Begun<'a>), wire::NoAnswer>,
}

// === impl Service ===

impl Answering for Service {
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status> {
        match self.identity {
            Identity { cluster: ours, .. } if ours != cluster => Err(self.of_another_cluster(ClusterId(cluster))),
            Identity { node: ours, .. } if ours != node => Err(self.for_another_node(node)),
            _ => Ok(()),
        }
    }

    async fn answer(&self, question: wire::NodeCheckRequest) -> Result<wire::NodeCheckResponse, Status> {
        Service::answer(self, question)
    }
}

impl Service {
    #[allow(clippy::result_large_err)] // tonic's own error type.
    pub(super) fn answer(&self, request: wire::NodeCheckRequest) -> Result<wire::NodeCheckResponse, Status> {
        if request.count() >= LARGE_CHECK { heavily(|| self.look_up(request)) } else { self.look_up(request) }
    }

    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn look_up(&self, request: wire::NodeCheckRequest) -> Result<wire::NodeCheckResponse, Status> {
        let total = request.count();
        let parent = Parent::named(Some(request.traceparent.as_bytes()));
        let (node, shards) = (self.identity.node, request.shards.len());
        let _span = parent.child(|| tracing::debug_span!("node_check", node, shards, numbers = total)).entered();
        let most = wire::NodeCheckRequest::MAX_NUMBERS;
        if total > most {
            return Err(Status::invalid_argument(format!("the request has {total} numbers, but the limit is {most}")));
        }
        metrics::counter!("dnc_node_checks_total").increment(1);
        metrics::counter!("dnc_node_numbers_total").increment(total as u64);
        tracing::debug!(request_id = request.request_id, node, shards, numbers = total, view = request.view, "check");
        let view = self.cache.view(request.view);
        // Once for all: whoever led alone now knows all that was acknowledged before, however late it is read.
        let (came, came_ms) = (Moment::now(), clock::now_ms().unwrap_or(u64::MAX));
        let call = Call { view: view.as_deref(), leases: request.leases, came, came_ms };
        let refused = |why: &dyn Display| Status::invalid_argument(format!("invalid check request: {why}"));
        let mut numbers = Vec::with_capacity(total);
        for digits in request.digits() {
            numbers.push(PhoneNumber::from_u64(digits).map_err(|error| refused(&error))?);
        }
        let (mut answers, running) = (Answers::to(&request), self.hosting.running());
        // What lists hold of a shard's numbers comes from memory while the next shard is looked at.
        let mut before = None::<OpenQuestion>;
        for question in request.questions().map_err(|error| refused(&error))? {
            let open = self.begin(&running, question, &numbers, &call)?;
            before.replace(open).into_iter().for_each(|open| open.finish(&mut answers));
        }
        before.into_iter().for_each(|open| open.finish(&mut answers));
        Ok(answers.by(self.identity.node, self.cache.get().view.revision))
    }

    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn begin<'a>(
        &self,
        running: &'a Running,
        question: ShardQuestion,
        numbers: &'a [PhoneNumber],
        call: &Call<'_>,
    ) -> Result<OpenQuestion<'a>, Status> {
        let Some(replica) = running.get(ShardId(question.shard)) else {
            return Ok(OpenQuestion { question, looked: Err(wire::NoAnswer::NotHere) });
        };
        // First where it stands, then what it knows: the read rule rests on this order.
        let brief = replica.group.brief(call.came);
        let tail = match call.leases && brief.leased {
            // Nobody counts answers, so nobody has to know of whom.
            true => Tail { last: replica.group.last(), ..Tail::default() },
            false => replica.group.tail(),
        };
        let standing = response::standing(&tail, brief, replica.shard.barrier(), call.leases);
        let looked = match replica.shard.begin(&numbers[question.numbers.clone()], call.view, call.came_ms) {
            Ok(found) => Ok((replica, standing, found)),
            Err(ShardError::Foreign) => {
                let id = replica.shard.id();
                return Err(Status::invalid_argument(format!("a number does not belong to shard {id}")));
            }
            Err(ShardError::Starting) => Err(wire::NoAnswer::Starting),
            // Logged when it came into the log.
            Err(ShardError::Unreadable(_)) => Err(wire::NoAnswer::Damaged),
            Err(error) => {
                metrics::counter!("dnc_node_damaged_answers_total").increment(1);
                // Ever more seldom: this is met with at every check.
                let times = self.damaged.fetch_add(1, Ordering::Relaxed) + 1;
                if times.is_power_of_two() {
                    tracing::error!(
                        shard = replica.shard.id().0,
                        node = self.identity.node,
                        %error,
                        times,
                        "failed to serve a check"
                    );
                }
                Err(wire::NoAnswer::Damaged)
            }
        };
        Ok(OpenQuestion { question, looked })
    }
}

// === impl OpenQuestion ===

impl OpenQuestion<'_> {
    fn finish(self, answers: &mut Answers) {
        let answer = self.looked.and_then(|(replica, standing, found)| {
            let found = found.finish();
            if replica.is_asked() { Ok((standing, found)) } else { Err(wire::NoAnswer::NotHere) }
        });
        answers.add(&self.question, answer);
    }
}
