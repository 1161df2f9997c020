//! Asks the replicas: the leader alone if it is likely to be under its lease, else a majority; a further one after a short
//! delay, an error or an answer that does not suffice; and again until every shard has an answer that counts or the deadline is there.
//!
//! What a node fails at is asked of the replicas that have not been tried since the last wave, at once; whoever failed is
//! asked again with the next wave, so that an error that comes at once makes no loop. A shard is given up as soon as no
//! majority of it can be reached and everybody else has answered: its numbers keep no others waiting.
//!
//! Whoever does not answer in time is asked after the others for a while. Where all answer late they are busy or far away, and more
//! questions would only make them busier: then each shard's leader is asked alone, and waited for a little longer. A node that does not
//! answer at all is not waited for.
//!
//! Nodes are given more time for more numbers. When a node names a newer view than the one that judges, nothing that is
//! gathered by the older one can count, and asking ends.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use dnc_core::catalog::Catalog;
use dnc_core::ids::NodeId;
use dnc_meta_client::{CatalogSnapshot, trace};
use dnc_planted::Bug;
use dnc_proto::internal as wire;
use dnc_proto::status::never_left;
use dnc_retry::RetryPolicy;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Status;

use super::listed::ParsedResponse;
use super::nodes::Health;
use super::shard_read::ShardRead;
use super::{ShardClient, plan};

/// How long one call may take before the node is asked anew, with few numbers and with many.
const ATTEMPT: Duration = Duration::from_millis(300);
const MAX_ATTEMPT: Duration = Duration::from_millis(1_000);
/// What each number of a call adds to that.
const ATTEMPT_EACH: Duration = Duration::from_micros(50);
/// What each number of a check adds to the delay before a further replica is asked.
const HEDGE_EACH: Duration = Duration::from_micros(1);

/// Longest pause between two waves of questions. So long those that answer late are spared while others like them are waited for.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// The newest catalog revision that any of the asked nodes named.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewestRevision {
    /// The revision.
    pub revision: u64,
    /// Who named it.
    pub by: Option<NodeId>,
}

/// One call's outcome: whom it went to, for which of the shard reads, and what came back.
struct Reply {
    node: NodeId,
    reads: Vec<usize>,
    /// It came before a further replica would have been asked.
    in_time: bool,
    outcome: Result<wire::NodeCheckResponse, Status>,
}

/// Calls to make: for each node, which shard reads to ask it about.
type Wave = BTreeMap<NodeId, Vec<usize>>;

/// Whom one shard read is asked of: a bit for each of its hosts, by their places.
#[derive(Clone, Copy, Default)]
struct Outstanding {
    /// To whom no connection opened when they were asked last.
    unreachable: u8,
    /// Who is being asked, so that nobody is asked the same twice at a time.
    now: u8,
    /// Who was since the last wave.
    lately: u8,
}

// === impl NewestRevision ===

impl NewestRevision {
    fn note(&mut self, revision: u64, node: NodeId) {
        if revision > self.revision {
            *self = NewestRevision { revision, by: Some(node) };
        }
    }
}

// === impl ShardClient ===

impl ShardClient {
    /// Asks until all shard reads are done, a newer catalog than this must judge, or the deadline. With `bulk`, an answer on the
    /// view's versions is needed too.
    pub(super) async fn ask(
        &self,
        reads: &mut [ShardRead<'_>],
        known: &CatalogSnapshot,
        bulk: bool,
        request_id: &str,
        deadline: Instant,
    ) -> NewestRevision {
        let (mut named, traceparent) = (NewestRevision::default(), trace::current());
        let mut asked = vec![Outstanding::default(); reads.len()];
        let mut calls = FuturesUnordered::new();
        let mut wave = self.first_wave(reads);
        let hedge = self.inner.reading.hedge + each(HEDGE_EACH, reads.iter().map(ShardRead::size).sum());
        let mut backoff = RetryPolicy::exact(hedge, MAX_PAUSE).backoff();
        let began = Instant::now();
        let mut next_wave = began + backoff.next_delay();
        // One alarm for both times: each that is set costs more than a number does.
        let mut alarm = pin!(sleep_until(next_wave.min(deadline)));
        loop {
            for (node, mut indices) in std::mem::take(&mut wave) {
                while !indices.is_empty() {
                    let rest = indices.split_off(plan::fitting(reads, &indices));
                    let mut message = wire::NodeCheckRequest {
                        view: known.view.revision,
                        revision: known.catalog.revision,
                        request_id: request_id.to_owned(),
                        leases: self.inner.reading.leases,
                        traceparent: traceparent.clone(),
                        ..wire::NodeCheckRequest::default()
                    };
                    message.reserve(indices.len(), indices.iter().map(|index| reads[*index].size()).sum());
                    for index in &indices {
                        let read = &reads[*index];
                        asked[*index].ask(read.hosts().bit(node));
                        read.ask(&mut message);
                    }
                    calls.push(self.call(node, indices, message, &known.catalog));
                    indices = rest;
                }
            }
            let outdated = named.revision > known.catalog.revision && !dnc_planted::is(Bug::JudgeByOldCatalog);
            let is_over = |(read, asked): (&ShardRead<'_>, &Outstanding)| read.is_done(bulk) || asked.is_hopeless(read);
            if outdated || reads.iter().zip(&asked).all(is_over) {
                return named;
            }
            tokio::select! {
                // The deadline before all, and the next wave before replies: however many of these come, both are kept.
                biased;
                () = &mut alarm => {
                    let now = Instant::now();
                    if now >= deadline {
                        return named;
                    }
                    asked.iter_mut().for_each(|asked| asked.lately = asked.now);
                    let waiting = reads.iter().zip(&asked).enumerate().filter(|(_, (read, _))| !read.is_done(bulk));
                    let nodes = &self.inner.nodes;
                    let is_late = |node| nodes.health(node) == Health::Late;
                    for (_, (read, asked)) in waiting.clone() {
                        read.hosts().of(asked.now).filter(|node| !is_late(*node)).for_each(|node| nodes.suspect(node));
                    }
                    for (index, (read, asked)) in waiting {
                        let spares = now < began + MAX_PAUSE && asked.now != 0 && read.hosts().of(asked.now).all(is_late);
                        // Also those that answered without the view's versions, which they may have by now.
                        further(&mut wave, index, read, *asked, |node| !spares || nodes.health(node) == Health::Well);
                    }
                    if !wave.is_empty() {
                        metrics::counter!("dnc_router_further_waves_total").increment(1);
                    }
                    next_wave = now + backoff.next_delay();
                    alarm.as_mut().reset(next_wave.min(deadline));
                }
                Some(reply) = calls.next(), if !calls.is_empty() => {
                    let node = reply.node;
                    let about = reply.reads.clone();
                    let is_unreachable = reply.outcome.as_ref().is_err_and(never_left);
                    let failed = self.take(reply, reads, known, &mut named, request_id);
                    for index in about {
                        let (read, asked) = (&reads[index], &mut asked[index]);
                        asked.answered(read.hosts().bit(node), is_unreachable);
                        if !read.is_done(bulk) && (asked.now == 0 || failed.contains(&index)) {
                            // Do not wait for the delay: the next replica may answer at once.
                            further(&mut wave, index, read, *asked, |node| !read.has_answer_of(node));
                        }
                    }
                }
            }
        }
    }

    /// Of each shard's replicas the leader under its lease, or a majority.
    fn first_wave(&self, reads: &[ShardRead<'_>]) -> Wave {
        let turn = self.inner.nodes.turn();
        let nodes = self.inner.nodes.snapshot();
        let mut wave = Wave::new();
        for (index, read) in reads.iter().enumerate() {
            let candidates = nodes.candidates(read.shard(), read.hosts().placed);
            plan::first_wave(candidates, turn, |node| wave.entry(node).or_default().push(index));
        }
        wave
    }

    async fn call(&self, node: NodeId, reads: Vec<usize>, message: wire::NodeCheckRequest, catalog: &Catalog) -> Reply {
        let limit = time_for(message.count());
        let late = Instant::now() + self.inner.reading.hedge + each(HEDGE_EACH, message.count());
        let outcome = async {
            let asking = self.inner.nodes.asking(catalog, node)?;
            match timeout(limit, asking.check(message, limit)).await {
                Ok(answered) => answered,
                Err(_) => Err(Status::deadline_exceeded("the node did not respond")),
            }
        }
        .await;
        Reply { node, reads, in_time: Instant::now() < late, outcome }
    }

    /// Takes a reply in; the shard reads for which it brought no answer.
    fn take(
        &self,
        reply: Reply,
        reads: &mut [ShardRead<'_>],
        known: &CatalogSnapshot,
        named: &mut NewestRevision,
        request_id: &str,
    ) -> Vec<usize> {
        let node = reply.node;
        let response = match reply.outcome {
            // Whoever else answers at the address does not count as the node: it may be another replica, asked already.
            Ok(response) if !self.is_from(node, response.node) => return reply.reads,
            Ok(response) => response,
            Err(status) => {
                tracing::debug!(node, code = ?status.code(), "the node did not respond");
                metrics::counter!("dnc_router_node_errors_total", "node" => node.to_string()).increment(1);
                if status.code() == tonic::Code::FailedPrecondition {
                    // Another node, or another cluster's, listens there.
                    self.inner.nodes.disconnect(node);
                } else {
                    self.inner.nodes.suspect(node);
                }
                return reply.reads;
            }
        };
        named.note(response.view, node);
        if response.view < known.view.revision {
            self.offer_soon(node, known);
        }
        let (leases, shards) = (self.inner.reading.leases, reply.reads.len());
        let numbers = reply.reads.iter().map(|index| reads[*index].size()).sum();
        let mut said = match ParsedResponse::read(response, leases, shards, numbers) {
            Ok(said) => said,
            Err(error) => {
                tracing::warn!(node, request_id, %error, "invalid response from node");
                self.inner.nodes.suspect(node);
                return reply.reads;
            }
        };
        match reply.in_time {
            true => self.inner.nodes.trust(node),
            false => self.inner.nodes.note_late(node),
        }
        let (mut plain, mut failed) = (Vec::with_capacity(reply.reads.len()), Vec::new());
        let mut first = 0;
        for (place, index) in reply.reads.into_iter().enumerate() {
            let read = &mut reads[index];
            let shard = read.shard();
            let listed = said.lists.from(first);
            first += read.size();
            if said.plain.get(place) {
                read.add_plain(listed);
                plain.push(shard);
                continue;
            }
            let mut answer = said.answers.next().expect("there is one for each shard whose answer is not plain");
            if let Some(standing) = &mut answer.standing {
                standing.leased &= leases;
                self.inner.nodes.note_standing(shard, node, standing);
            }
            let barrier = answer.standing.as_ref().map_or(0, |standing| standing.barrier);
            match read.add(node, answer, listed) {
                Ok(()) => {
                    self.inner.nodes.trust_replica(shard, node);
                    named.note(barrier, node);
                }
                Err(error) => {
                    tracing::debug!(node, shard = shard.0, %error, "no usable response from replica");
                    self.inner.nodes.suspect_replica(shard, node);
                    failed.push(index);
                }
            }
        }
        self.inner.nodes.note_leased(node, plain.iter().copied());
        failed
    }
}

// === impl Outstanding ===

impl Outstanding {
    fn ask(&mut self, host: u8) {
        self.now |= host;
        self.lately |= host;
    }

    fn answered(&mut self, host: u8, is_unreachable: bool) {
        self.now &= !host;
        self.unreachable = if is_unreachable { self.unreachable | host } else { self.unreachable & !host };
    }

    /// Nobody who is asked can help any more: there is no connection to so many that the others are no majority.
    fn is_hopeless(&self, read: &ShardRead<'_>) -> bool {
        self.now == 0 && self.unreachable != 0 && !read.can_do_without(self.unreachable)
    }
}

/// Adds to a wave whom else to ask about a shard read: of its hosts that were not asked lately, those that `fit`.
fn further(wave: &mut Wave, index: usize, read: &ShardRead<'_>, asked: Outstanding, fit: impl Fn(NodeId) -> bool) {
    for node in read.hosts().of(!asked.lately).filter(|node| fit(*node)) {
        wave.entry(node).or_default().push(index);
    }
}

/// How long a call about so many numbers may take.
fn time_for(numbers: usize) -> Duration {
    (ATTEMPT + each(ATTEMPT_EACH, numbers)).min(MAX_ATTEMPT)
}

fn each(time: Duration, count: usize) -> Duration {
    time * u32::try_from(count).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_numbers_are_given_more_time_up_to_a_limit() {
        assert_eq!(time_for(1), ATTEMPT + ATTEMPT_EACH);
        assert_eq!(time_for(10_000), ATTEMPT + ATTEMPT_EACH * 10_000);
        assert_eq!(time_for(usize::MAX), MAX_ATTEMPT);
    }
}
