//! Measures the cost of a replicated write, with 3 replicas in one process that use loopback and share one disk.
//!
//! Run it with `cargo bench -p dnc-consensus --bench replicate`. To compare two builds, interleave their runs and
//! compare CPU time, because writes per second depend on the disk.

#![allow(clippy::print_stdout)]

use std::time::{Duration, Instant};

use dnc_consensus::testing::{Cluster, TIMEOUT};
use futures::StreamExt;
use nix::time::{ClockId, clock_gettime};

/// For each round: the command size in bytes, the number of writes, and the number of concurrent writes.
const ROUNDS: [(usize, usize, usize); 3] = [(100, 40_000, 256), (16 << 10, 8_000, 64), (1 << 20, 300, 8)];

/// The CPU time that this process has used, across all replicas.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every process has this clock").into()
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader().await;
    let group = &cluster.nodes[&leader].group;
    for (bytes, writes, concurrency) in ROUNDS {
        let command = |number: usize| {
            let mut command = format!("{}=", number % 64).into_bytes();
            command.resize(bytes, b'v');
            command
        };
        let (started, cpu_before) = (Instant::now(), cpu_time());
        let pending_writes = futures::stream::iter(0..writes).map(|number| group.write(command(number), TIMEOUT));
        let positions = pending_writes.buffer_unordered(concurrency).map(|result| result.expect("written").0);
        let last = positions.fold(None, |last, position| async move { last.max(Some(position)) }).await;
        cluster.wait_applied(last.expect("at least one write")).await;
        let (elapsed, cpu_used) = (started.elapsed(), cpu_time() - cpu_before);
        println!(
            "{bytes:>8} bytes: {:>7.0} writes/s, {:>7.1} us of CPU time per write",
            writes as f64 / elapsed.as_secs_f64(),
            cpu_used.as_secs_f64() * 1e6 / writes as f64
        );
    }
    cluster.stop().await;
}
