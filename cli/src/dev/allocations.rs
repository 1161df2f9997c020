//! What a number of a packed check costs in allocations, counted over all that it meets: client, router and nodes.

use std::alloc::System;

use anyhow::ensure;
use dnc_client::Client;
use dnc_core::generate::{NationalList, Random};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use super::*;
use crate::listen::bind_loopback;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const LISTED: u64 = 50_000;
/// Checks of one size. What else the process does meanwhile allocates too, so the one that cost least counts.
const ROUNDS: usize = 200;

/// Asks about so many numbers at a time, half of them listed; the fewest allocations that it took.
async fn fewest(client: &mut CheckServiceClient<Channel>, list: &NationalList, numbers: usize) -> Result<usize> {
    let mut random = Random::new(7);
    let mut fewest = usize::MAX;
    for _ in 0..ROUNDS {
        let asked = (0..numbers).map(|at| if at % 2 == 0 { list.hit(&mut random) } else { list.miss(&mut random) });
        let asked: Vec<u64> = asked.map(|number| number.to_u64()).collect();
        let region = Region::new(ALLOCATOR);
        let request = v1::PackedCheckRequest { numbers: asked, ..v1::PackedCheckRequest::default() };
        let verdicts = client.packed_check(request).await?.into_inner().verdicts;
        let change = region.change();
        fewest = fewest.min(change.allocations + change.reallocations);
        let listed = verdicts.iter().filter(|verdict| **verdict == v1::PackedVerdict::Listed as u8).count();
        ensure!((verdicts.len(), listed) == (numbers, numbers / 2), "{} verdicts, {listed} LISTED", verdicts.len());
    }
    Ok(fewest)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_packed_number_costs_no_allocation() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (grpc, http, stop) = (bind_loopback()?, bind_loopback()?, CancellationToken::new());
    let router = format!("http://{}", grpc.address);
    let no_metrics: recorder::Metrics = std::sync::Arc::new(String::new);
    let mut cluster = Cluster::start(
        folder.path(),
        dnc_router::Options { audit: super::cluster::audit(folder.path())?, ..Default::default() },
        grpc.listener,
        http.listener,
        no_metrics,
        &stop,
    )?;
    ensure!(cluster.ready(READY_LIMIT).await?, "it was stopped");

    let list = NationalList::new(7, LISTED)?;
    let file = folder.path().join("list.txt");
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
    let (few, many) = (fewest(&mut client, &list, 1_000).await?, fewest(&mut client, &list, 9_000).await?);
    // What is made for each shard and each call to a node is made for both, and where the machine is busy there are more calls.
    ensure!(many < few + 800, "{few} allocations for 1,000 numbers, {many} for 9,000");
    stop.cancel();
    cluster.ended().await
}
