//! Tests that a packed check (a bulk check with the numbers sent as integers) does not allocate per number, counting
//! the client, the router and the nodes together.

use std::alloc::System;

use anyhow::ensure;
use dnc_client::Client;
use dnc_core::number::generate::{NationalList, Random};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use super::*;
use crate::listen::bind_loopback;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const LIST_SIZE: u64 = 50_000;
/// Checks per batch size. Background tasks also allocate, so the test uses the minimum.
const ROUNDS: usize = 200;

/// Repeatedly checks `batch_size` numbers, half of them listed, and returns the fewest allocations that one check made.
async fn min_allocations(
    client: &mut CheckServiceClient<Channel>,
    list: &NationalList,
    batch_size: usize,
) -> Result<usize> {
    let mut rng = Random::new(7);
    let mut fewest = usize::MAX;
    for _ in 0..ROUNDS {
        let batch = (0..batch_size).map(|i| if i % 2 == 0 { list.hit(&mut rng) } else { list.miss(&mut rng) });
        let batch: Vec<u64> = batch.map(|number| number.to_u64()).collect();
        let region = Region::new(ALLOCATOR);
        let request = v1::PackedCheckRequest { numbers: batch, ..v1::PackedCheckRequest::default() };
        let verdicts = client.packed_check(request).await?.into_inner().verdicts;
        let change = region.change();
        fewest = fewest.min(change.allocations + change.reallocations);
        let listed = verdicts.iter().filter(|verdict| **verdict == v1::PackedVerdict::Listed as u8).count();
        ensure!(
            (verdicts.len(), listed) == (batch_size, batch_size / 2),
            "{} verdicts, {listed} LISTED",
            verdicts.len()
        );
    }
    Ok(fewest)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packed_check_does_not_allocate_per_number() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (grpc, http, stop) = (bind_loopback()?, bind_loopback()?, CancellationToken::new());
    let router = format!("http://{}", grpc.address);
    let no_metrics: recorder::MetricsRenderer = std::sync::Arc::new(String::new);
    let mut cluster = DevCluster::start(
        dir.path(),
        dnc_router::Options { audit: super::cluster::audit_options(dir.path())?, ..Default::default() },
        grpc.listener,
        http.listener,
        no_metrics,
        &stop,
    )?;
    ensure!(cluster.wait_ready(READY_TIMEOUT).await?, "the cluster stopped before it was ready");

    let list = NationalList::new(7, LIST_SIZE)?;
    let file = dir.path().join("list.txt");
    let lines: String = list.ascending().map(|number| format!("{}\n", number.to_u64() % 10_000_000_000)).collect();
    std::fs::write(&file, lines)?;
    let header = v1::ImportHeader {
        registry: "federal".into(),
        list_date: jiff::Zoned::now().date().to_string(),
        covers_everywhere: true,
        force: true,
        format: "digits".into(),
        ..v1::ImportHeader::default()
    };
    Client::new([&router])?.import(header, &[file], |_| {}).await?;

    let mut client = CheckServiceClient::connect(router).await?;
    let (small_batch, large_batch) =
        (min_allocations(&mut client, &list, 1_000).await?, min_allocations(&mut client, &list, 9_000).await?);
    // Both sizes allocate per shard and per node RPC. The margin allows for extra RPCs on a busy machine.
    ensure!(large_batch < small_batch + 800, "{small_batch} allocations for 1,000 numbers, {large_batch} for 9,000");
    stop.cancel();
    cluster.join().await
}
