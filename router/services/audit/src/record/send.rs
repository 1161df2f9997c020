//! Sends batches. Any shard will do, so one that has no leader or no room holds nothing up.

use std::time::Duration;

use dnc_cluster::{SharedCluster, WriteError};
use dnc_core::codec;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::ids::ShardId;
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::Inner;

/// How long a record waits for others, unless somebody waits for it.
pub const EVERY: Duration = Duration::from_millis(250);
/// A router without records says so often that it lives.
pub const HEARTBEAT: Duration = Duration::from_secs(5);
/// Time for a shard to take a small batch, well within that of a check; a large one has a microsecond more for each byte.
const ATTEMPT: Duration = Duration::from_millis(300);
/// It doubles while answers do not come, up to this: a slow shard takes each attempt all the same.
const MAX_ATTEMPT: Duration = Duration::from_secs(5);
/// Delays between attempts. They grow only after every shard has been tried.
const RETRY: RetryPolicy = RetryPolicy::exact(Duration::from_millis(20), Duration::from_secs(2));
/// After so many bytes the next shard has its turn.
const TURN: usize = 4 << 20;

/// The sending end of a run.
pub struct Sender {
    cluster: SharedCluster,
    run: u128,
    room: u64,
    /// The shard that takes batches now, counted on, and the bytes that it has taken.
    turn: (u32, usize),
    /// The batch that is being made or sent. It stays here, so that whoever stops waiting for it loses nothing.
    encoding: Option<tokio::task::JoinHandle<Encoded>>,
    sending: Option<Encoded>,
    last_sent: Option<Instant>,
}

struct Encoded {
    bytes: Vec<u8>,
    end: u64,
    records: u64,
    is_last: bool,
}

// === impl Sender ===

impl Sender {
    pub fn new(cluster: SharedCluster, room: u64) -> Sender {
        let turn = (rand::random::<u16>().into(), 0);
        Sender { cluster, run: rand::random(), room, turn, encoding: None, sending: None, last_sent: None }
    }

    /// Sends all full batches and the open one. If the run `ends`, the last of them says so.
    pub async fn send_all(&mut self, inner: &Inner, ends: bool) {
        loop {
            let mut was_open = false;
            if self.encoding.is_none() && self.sending.is_none() {
                let is_open = self.cluster.known().catalog.audit.log.is_some();
                let is_due = self.last_sent.is_none_or(|last| last.elapsed() >= HEARTBEAT);
                let mut queue = inner.queue.lock();
                was_open = !queue.has_full();
                let Some(filling) = queue.next(is_open && (ends || is_due)) else { return };
                let (run, is_last) = (self.run, ends && was_open);
                self.encoding = Some(tokio::task::spawn_blocking(move || {
                    let batch = filling.into_batch(run, is_last);
                    let records = batch.end - batch.first - batch.dropped.map_or(0, |dropped| dropped.records);
                    Encoded { bytes: codec::encode(&batch), end: batch.end, records, is_last }
                }));
            }
            if let Some(encoding) = &mut self.encoding {
                // To go on without a batch would confirm its records with the next one.
                self.sending = Some(encoding.await.expect("a batch is encoded"));
                self.encoding = None;
            }
            self.replicate().await;
            let sent = self.sending.take().expect("it was sent");
            inner.replicated.send_replace(sent.end);
            dnc_pipeline::telemetry::audit_records("replicated", sent.records);
            self.last_sent = Some(Instant::now());
            if sent.is_last || was_open && !ends {
                return;
            }
        }
    }

    /// Offers the batch to one shard after the other, until one has it.
    async fn replicate(&mut self) {
        let Some(Encoded { bytes, .. }) = &self.sending else { return };
        let shards = self.cluster.known().catalog.shard_map.shards().max(1);
        let command = ShardCommand::Record { batch: bytes.clone(), room: self.room / u64::from(shards) };
        let (mut limit, mut backoff) = (ATTEMPT + Duration::from_micros(bytes.len() as u64), RETRY.backoff());
        for attempt in 1u64.. {
            let (turn, taken) = self.turn;
            let shard = ShardId(turn % shards);
            let written = self.cluster.write(shard, &command, Instant::now() + limit).await;
            let (is_done, taken) = (written == Ok(ShardReply::Done), taken + bytes.len());
            self.turn = if is_done && taken < TURN { (turn, taken) } else { (turn.wrapping_add(1), 0) };
            if is_done {
                return;
            }
            tracing::debug!(shard = shard.0, ?written, "failed to replicate audit records; retrying");
            if matches!(written, Err(WriteError::Unknown(_))) {
                limit = (limit * 2).min(MAX_ATTEMPT);
            }
            sleep(if attempt < shards.into() { backoff.peek() } else { backoff.next_delay() }).await;
        }
    }
}
