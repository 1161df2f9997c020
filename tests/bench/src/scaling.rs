//! Measures what predicts the throughput of a large cluster: the rate at which it grows if every process has the same small
//! CPU quota, the CPU time and messages for each check, and the cost of being idle.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use dnc_core::number::generate::NationalList;
use dnc_tests::cluster::ClusterSize;

use crate::args::ScalingArgs;
use crate::cluster::{BenchCluster, CheckMode, Rpc};
use crate::lists;
use crate::measure::median;
use crate::queries::QueryPool;
use crate::quota::CpuQuota;
use crate::report::{describe_run, log, print, replace_section, thousands};

const SEED: u64 = 1;
/// Routers, nodes and shards. The first is the baseline.
const SIZES: [(usize, usize, u32); 5] = [(1, 3, 16), (2, 6, 32), (4, 12, 64), (1, 3, 128), (8, 24, 128)];
/// 64 single checks in flight on each router. Under quotas there are 256, so that a process has work when its pause ends.
const LOAD: CheckMode = CheckMode::RawHttp2(Rpc::Check, 16);
const LOAD_UNDER_QUOTAS: CheckMode = CheckMode::RawHttp2(Rpc::Check, 64);
/// The share of the machine that the quotas may add up to. The load generator needs the rest.
const MAX_QUOTA_PERCENT: u64 = 80;

/// One round on one cluster.
#[derive(Clone, Copy, Default)]
struct Sample {
    /// `None` if the machine is too small for the quotas.
    limited_rate: Option<f64>,
    /// Without quotas, for each check.
    routers_us: f64,
    nodes_us: f64,
    segments: f64,
    /// Of one core, for all routers and nodes.
    idle_percent: f64,
}

/// Measures each size in turn. Rounds cannot be interleaved: a paused cluster elects other leaders, which unbalances it.
pub async fn run(args: &ScalingArgs) -> Result<()> {
    let list = NationalList::new(SEED, args.numbers).context("read --numbers")?;
    let dir = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = dir.path().join("list.txt");
    lists::write_full(&list, &file)?;
    let (mut pool, mut baseline) = (QueryPool::new(&list, SEED), None);
    let mut table = format!(
        "{} numbers; a quota of {}% of a core; medians of {} rounds of {} s. {}\n\n\
         | routers, nodes, shards | checks/s under quotas | of linear | CPU per check: routers, nodes | TCP segments per check | idle, of a core |\n{}|\n",
        thousands(args.numbers as f64),
        args.quota,
        args.rounds,
        args.seconds,
        describe_run(),
        "| --- ".repeat(6),
    );
    for size @ (routers, nodes, shards) in SIZES.into_iter().filter(|size| size.1 <= args.max_nodes) {
        let mut cluster = BenchCluster::start_secured(ClusterSize { meta: 1, nodes, routers }, shards).await?;
        cluster.import_full_list(&file).await?;
        let (idle_percent, mut samples) = (idle_percent(&cluster).await?, Vec::new());
        for _ in 0..args.rounds {
            let sample = sample(&cluster, &mut pool, args).await.with_context(|| format!("measure {size:?}"))?;
            samples.push(Sample { idle_percent, ..sample });
        }
        let row = row(size, &samples, baseline.get_or_insert_with(|| samples.clone()));
        log(format_args!("{}", row.trim()));
        table.push_str(&row);
        cluster.cluster.kill_all()?;
        cluster.finish()?;
    }
    print(&table);
    args.markdown.as_ref().map_or(Ok(()), |path| replace_section(path, "scaling", &table))
}

/// The median of 3 periods, because the first can include the end of the import.
async fn idle_percent(cluster: &BenchCluster) -> Result<f64> {
    let mut shares = Vec::new();
    for _ in 0..3 {
        let (before, started) = (cluster.cpu_time()?, Instant::now());
        tokio::time::sleep(Duration::from_secs(5)).await;
        let cpu = cluster.cpu_time()? - before;
        shares.push((cpu.routers + cpu.nodes).div_duration_f64(started.elapsed()) * 100.0);
    }
    Ok(median(shares))
}

async fn sample(cluster: &BenchCluster, pool: &mut QueryPool, args: &ScalingArgs) -> Result<Sample> {
    let window = Duration::from_secs_f64(args.seconds.clamp(0.5, 600.0));
    let before = (cluster.cpu_time()?, sent_segments()?);
    let checks = cluster.measure(LOAD, pool, window).await?.total_numbers as f64;
    cluster.archive().await?;
    let (cpu, segments) = (cluster.cpu_time()? - before.0, (sent_segments()? - before.1) / checks);
    let pids = Vec::from_iter(
        cluster.cluster.routers.iter().chain(&cluster.cluster.nodes).filter_map(|process| process.pid()),
    );
    let mut limited_rate = None;
    if pids.len() as u64 * args.quota <= std::thread::available_parallelism()?.get() as u64 * MAX_QUOTA_PERCENT {
        let _quotas = pids.into_iter().map(|pid| CpuQuota::new(pid, args.quota)).collect::<Result<Vec<_>>>()?;
        limited_rate = Some(cluster.measure(LOAD_UNDER_QUOTAS, pool, window).await?.per_second);
    }
    cluster.archive().await?;
    let [routers_us, nodes_us] = [cpu.routers, cpu.nodes].map(|time| time.as_secs_f64() * 1e6 / checks);
    Ok(Sample { limited_rate, routers_us, nodes_us, segments, ..Sample::default() })
}

/// The TCP segments that this machine has sent.
fn sent_segments() -> Result<f64> {
    let text = std::fs::read_to_string("/proc/net/snmp")?;
    let mut lines = text.lines().filter(|line| line.starts_with("Tcp:")).map(str::split_whitespace);
    let count = lines
        .next()
        .zip(lines.next())
        .and_then(|(names, values)| names.zip(values).find(|(name, _)| *name == "OutSegs"));
    Ok(count.context("/proc/net/snmp has no TCP counters")?.1.parse()?)
}

fn row((routers, nodes, shards): (usize, usize, u32), samples: &[Sample], baseline: &[Sample]) -> String {
    let of = |field: fn(&Sample) -> f64| median(samples.iter().map(field));
    let [rate, base] = [samples, baseline].map(|all| median(all.iter().filter_map(|sample| sample.limited_rate)));
    let limited = if rate.is_nan() {
        "not measured |".into()
    } else {
        format!("{} | {:.0}%", thousands(rate), 100.0 * rate / base / routers as f64)
    };
    format!(
        "| {routers}, {nodes}, {shards} | {limited} | {:.1}, {:.1} µs | {:.2} | {:.0}% |\n",
        of(|sample| sample.routers_us),
        of(|sample| sample.nodes_us),
        of(|sample| sample.segments),
        of(|sample| sample.idle_percent),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_compared_with_the_baseline_times_the_routers() {
        let sample = |limited_rate| [Sample { limited_rate, ..Sample::default() }];
        let row = |rate| row((4, 12, 64), &sample(rate), &sample(Some(1_000.0)));
        assert!(row(Some(3_000.0)).starts_with("| 4, 12, 64 | 3,000 | 75% |"));
        assert!(row(None).starts_with("| 4, 12, 64 | not measured | |"));
    }
}
