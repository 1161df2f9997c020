//! Measures how the cost of a check, memory and import time grow with the list, with TLS, API keys and the audit log.
//!
//! The servers and the load generator share all cores, so the benchmark reports CPU time instead of throughput.

use std::time::Duration;

use anyhow::{Context, Result};
use dnc_core::number::generate::NationalList;
use dnc_tests::cluster::ClusterSize;

use crate::args::GrowthArgs;
use crate::cluster::{BenchCluster, CheckMode, Rpc};
use crate::lists;
use crate::queries::QueryPool;
use crate::report::{Column, column_table, describe_run, log, print, replace_section, thousands};
use crate::wrk::Endpoint;

const SEED: u64 = 1;
const WORKLOADS: [(&str, CheckMode); 6] = [
    ("REST check: router, nodes", CheckMode::Wrk(Endpoint::Check)),
    ("`Check`: router, nodes", CheckMode::RawHttp2(Rpc::Check, 16)),
    ("`CheckStream`: router, nodes", CheckMode::Stream(256)),
    ("REST bulk: router, nodes", CheckMode::RestBulk(1_000)),
    ("`BulkCheck`: router, nodes", CheckMode::Bulk(1_000)),
    ("`PackedCheck`: router, nodes", CheckMode::Packed(1_000)),
];

pub async fn run(args: &GrowthArgs) -> Result<()> {
    let (window, mut columns) = (Duration::from_secs_f64(args.seconds.clamp(0.5, 600.0)), Vec::new());
    for numbers in &args.sizes {
        let column = measure(*numbers, window).await.with_context(|| format!("measure {numbers} numbers"))?;
        log(format_args!("{column:?}"));
        columns.push(column);
    }
    let section =
        format!("One run of {} s for each API. {}\n\n{}", args.seconds, describe_run(), column_table(&columns));
    print(&section);
    args.markdown.as_ref().map_or(Ok(()), |path| replace_section(path, "growth", &section))
}

async fn measure(numbers: u64, window: Duration) -> Result<Column> {
    let list = NationalList::new(SEED, numbers).context("read --sizes")?;
    let file = tempfile::Builder::new().prefix("dnc-bench-").suffix(".txt").tempfile()?;
    lists::write_full(&list, file.path())?;
    let mut cluster = BenchCluster::start_secured(ClusterSize { meta: 1, nodes: 3, routers: 1 }, 16).await?;
    let import = cluster.import_full_list(file.path()).await?;
    file.close()?;
    let (imported, _) = cluster.resource_usage()?;
    // After the restart, no background work from the import remains.
    let restart = cluster.restart().await?;
    let (restarted, _) = cluster.resource_usage()?;
    let (mut pool, mut column) = (QueryPool::new(&list, SEED), vec![("listed numbers", thousands(numbers as f64))]);
    cluster.archive().await?;
    for (title, mode) in WORKLOADS {
        let before = cluster.cpu_time()?;
        let checks = cluster.measure(mode, &mut pool, window).await.context(title)?.total_numbers as f64;
        cluster.archive().await?;
        let cpu = cluster.cpu_time()? - before;
        let [router, nodes] = [cpu.routers, cpu.nodes].map(|time| time.as_secs_f64() * 1e6 / checks);
        column.push((title, format!("{router:.1}, {nodes:.1} µs")));
    }
    cluster.ensure_no_record_was_dropped().await?;
    let [peak, memory, disk] = [imported.peak_memory, restarted.memory, imported.disk].map(|bytes| bytes / 1_000_000);
    column.extend([
        ("import, restart", format!("{:.1}, {:.1} s", import.as_secs_f64(), restart.as_secs_f64())),
        ("node memory: peak, after a restart", format!("{peak}, {memory} MB")),
        ("node disk", format!("{disk} MB")),
    ]);
    cluster.finish().map(|()| column)
}
