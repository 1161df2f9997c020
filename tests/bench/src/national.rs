//! Benchmarks a full-size national registry on 3 replicas on this machine: the time, memory and disk usage of imports,
//! a restart and a node rebuild.
//!
//! A *packed* check is a bulk check that sends phone numbers as integers.

use std::time::Duration;

use anyhow::{Context, Result};
use dnc_core::number::generate::NationalList;
use dnc_proto::v1;
use dnc_tests::cluster::ClusterSize;

use crate::args::NationalArgs;
use crate::cluster::{BenchCluster, CheckMode};
use crate::lists;
use crate::queries::QueryPool;
use crate::report::{self, thousands};

/// The name of the Markdown section that the table replaces.
const SECTION: &str = "national";
/// Seed for the lists and the queries.
const SEED: u64 = 1;
/// About one busy day of changes.
const CHANGE_LIST_LINES: u64 = 50_000;
/// How long each check workload is measured.
const WINDOW: Duration = Duration::from_secs(5);

/// Runs the benchmark and writes the report.
pub async fn run(args: &NationalArgs) -> Result<()> {
    let list = NationalList::new(SEED, args.numbers).context("read --numbers")?;
    let dir = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = dir.path().join("list.txt");
    let mut cluster = BenchCluster::start_with_size(ClusterSize { meta: 3, nodes: 3, routers: 1 })
        .await
        .context("start the cluster")?;
    let mut lines = Vec::new();
    let mut record_step = |cluster: &BenchCluster, title: &str, elapsed: Duration, detail: String| -> Result<()> {
        let (node, router) = cluster.resource_usage()?;
        let line = format!(
            "| {title} | {:.1} s | {detail} | {} | {} | {} | {} |",
            elapsed.as_secs_f64(),
            mb(node.memory),
            mb(node.peak_memory),
            mb(node.disk),
            mb(router.peak_memory)
        );
        report::log(&line);
        lines.push(line);
        Ok(())
    };
    let rate = |elapsed: Duration| format!("{:.1} million/s", args.numbers as f64 / elapsed.as_secs_f64() / 1e6);
    lists::write_full(&list, &file)?;
    let elapsed = cluster.import_full_list(&file).await?;
    record_step(&cluster, "first import", elapsed, rate(elapsed))?;
    let check_summary = measure_checks(&cluster, &list).await?;
    lists::write_updated(&list, SEED, &file)?;
    let elapsed = cluster.import_full_list(&file).await?;
    record_step(&cluster, "second import, 1% changed", elapsed, rate(elapsed))?;
    lists::write_changes(&list, SEED, CHANGE_LIST_LINES, &file)?;
    let header = v1::ImportHeader { format: "change".into(), covers_everywhere: true, ..v1::ImportHeader::default() };
    let elapsed = cluster.import(header, &file).await?;
    record_step(&cluster, "change list import", elapsed, format!("{} changes", thousands(CHANGE_LIST_LINES as f64)))?;
    let elapsed = cluster.restart().await?;
    record_step(&cluster, "restart of all processes", elapsed, String::new())?;
    let elapsed = cluster.wipe_and_rebuild_node(0).await?;
    record_step(&cluster, "rebuild of a lost node", elapsed, String::new())?;
    cluster.finish()?;
    let mut section = format!("{} numbers. {}\n\n", thousands(args.numbers as f64), report::describe_run());
    section.push_str("| step | time | rate | node memory | node peak | node disk | router peak |\n| --- | --- | --- | --- | --- | --- | --- |\n");
    lines.iter().for_each(|line| section.push_str(&format!("{line}\n")));
    section.push_str(&format!(
        "\nChecks after the first import, with servers and load on the same cores. {check_summary}.\n"
    ));
    report::print(&section);
    match &args.markdown {
        Some(path) => report::replace_section(path, SECTION, &section),
        None => Ok(()),
    }
}

async fn measure_checks(cluster: &BenchCluster, list: &NationalList) -> Result<String> {
    let mut pool = QueryPool::new(list, SEED);
    let mut summaries = Vec::new();
    for (title, mode) in
        [("PackedCheck of 1,000", CheckMode::Packed(1_000)), ("Check, 64 in flight", CheckMode::Unary(16))]
    {
        let rate = cluster.measure(mode, &mut pool, WINDOW).await.with_context(|| format!("measure {title}"))?;
        let (p50, p99) = (rate.p50_us, rate.p99_us);
        summaries.push(format!("{title}: {} numbers/s (p50 {p50:.0} µs, p99 {p99:.0} µs)", thousands(rate.per_second)));
    }
    Ok(summaries.join("; "))
}

fn mb(bytes: u64) -> String {
    format!("{:.0} MB", bytes as f64 / 1e6)
}
