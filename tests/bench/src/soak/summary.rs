//! Turns the samples into series, each with its limit, and formats the result. No I/O.

use super::BACKUPS_KEPT;
use super::sample::{Operation, ProcessSample, Sample};
use super::trend::{Limit, MIN_MINUTES, Point, sustained_growth};
use crate::measure::median;
use crate::report::thousands;

const OPERATIONS: [Operation; 5] =
    [Operation::Check, Operation::BulkCheck, Operation::OptOut, Operation::Removal, Operation::Import];
const MB: f64 = 1e6;
/// The memory that a node may keep for an opt-out or a removal: its entries in the live index, the Bloom filters and
/// the cache of recent requests.
const MEMORY_BYTES_PER_WRITE: f64 = 200.0;
/// The disk space for an opt-out or a removal: its record, indexes, events and Raft log entry.
const DISK_BYTES_PER_WRITE: f64 = 2_000.0;
/// RocksDB's files grow for hours between compactions, so a slope says nothing. This allows for a full write-ahead log
/// and the level-0 files.
const MAX_STORE_MB: f64 = 600.0;
/// A run in which more requests of one kind fail, or are UNKNOWN, has not put the cluster under its load.
const MAX_FAILED_PERCENT: usize = 10;

/// The result of a run.
pub struct Summary {
    /// Markdown tables.
    pub text: String,
    /// The names of the measurements that exceed their limits.
    pub exceeded: Vec<String>,
}

struct Series {
    name: String,
    limit: Limit,
    points: Vec<Point>,
}

/// Evaluates the samples. Returns `None` if there are none.
pub fn summarize(samples: &[Sample]) -> Option<Summary> {
    let (first, last) = (samples.first()?, samples.last()?);
    let never_restarted = first.processes.iter().filter(|(name, process)| {
        samples.iter().all(|sample| sample.processes.get(*name).is_some_and(|later| later.pid == process.pid))
    });
    let mut all: Vec<Series> = never_restarted.flat_map(|(name, _)| process_series(samples, name)).collect();
    all.extend(cluster_series(samples));
    let mut text = format!(
        "{:.0} minutes, {} restarts. The servers used {:.2} cores. Latencies are medians over the samples.\n\n\
         | request | count | failed or UNKNOWN | p50 ms | p99 ms | slowest ms |\n| --- | --- | --- | --- | --- | --- |\n",
        last.minute,
        last.restarts,
        cpu_seconds(samples) / (last.minute * 60.0),
    );
    text.extend(OPERATIONS.map(|operation| operation_row(samples, operation)));
    text += "\n| measurement | first | last | peak | sustained growth per minute | limit |\n";
    text += "| --- | --- | --- | --- | --- | --- |\n";
    text.extend(all.iter().filter_map(Series::row));
    if last.minute < MIN_MINUTES {
        text += &format!("\nGrowth limits apply only to runs of at least {MIN_MINUTES} minutes.\n");
    }
    let exceeded = all.into_iter().filter(|series| series.limit.is_exceeded_by(&series.points));
    let failing =
        OPERATIONS.into_iter().filter(|operation| last.minute >= MIN_MINUTES && is_failing(samples, *operation));
    let failing = failing.map(|operation| format!("{operation:?}: failed requests"));
    Some(Summary { text, exceeded: exceeded.map(|series| series.name).chain(failing).collect() })
}

fn is_failing(samples: &[Sample], operation: Operation) -> bool {
    let all = samples.iter().filter_map(|sample| sample.operations.get(&operation));
    let (count, failed) = all.fold((0, 0), |(count, failed), stats| (count + stats.count, failed + stats.failed));
    count == 0 || failed * 100 > count * MAX_FAILED_PERCENT
}

fn process_series(samples: &[Sample], name: &str) -> Vec<Series> {
    // Each closure gets the process, and the number of writes that it has stored so far.
    let series = |what: &str, limit, value: &mut dyn FnMut(&ProcessSample, f64) -> f64| {
        let mut writes = 0;
        Series::new(format!("{name}: {what}"), limit, samples, |sample| {
            if name.starts_with("node") {
                let stats = [Operation::OptOut, Operation::Removal].map(|kind| sample.operations.get(&kind));
                writes += stats.into_iter().flatten().map(|stats| stats.count).sum::<usize>();
            }
            Some(value(sample.processes.get(name)?, writes as f64))
        })
    };
    // RocksDB limits its memtables and its cache. The allocator keeps their memory after a flush, so their peak counts.
    let mut rocksdb_peak = 0.0_f64;
    vec![
        series("memory, MB", Limit::Unlimited, &mut |process, _| process.resident_bytes as f64 / MB),
        series("unexplained memory, MB", Limit::Growth(0.1), &mut |process, writes| {
            let gauges = ["dnc_node_memtable_bytes", "dnc_node_block_cache_bytes"];
            rocksdb_peak = rocksdb_peak.max(gauges.iter().filter_map(|name| process.gauges.get(*name)).sum());
            (process.anonymous_bytes as f64 - rocksdb_peak - writes * MEMORY_BYTES_PER_WRITE) / MB
        }),
        series(
            "unexplained disk, MB",
            if name.starts_with("router") { Limit::Growth(0.01) } else { Limit::Ceiling(MAX_STORE_MB) },
            &mut |process, writes| (process.disk.bytes as f64 - writes * DISK_BYTES_PER_WRITE) / MB,
        ),
        series("descriptors", Limit::Growth(0.1), &mut |process, _| process.descriptors as f64),
        series("threads", Limit::Growth(0.1), &mut |process, _| process.threads as f64),
    ]
}

fn cluster_series(samples: &[Sample]) -> [Series; 6] {
    let series = |name: &str, limit, value: fn(&Sample) -> Option<f64>| Series::new(name.into(), limit, samples, value);
    [
        series("audit archive, MB", Limit::Unlimited, |sample| Some(sample.archive.bytes as f64 / MB)),
        series("backup location, MB", Limit::Unlimited, |sample| Some(sample.backup_location.bytes as f64 / MB)),
        series("backup location, files", Limit::Growth(1.0), |sample| Some(sample.backup_location.files as f64)),
        // A router that is killed before it deletes the oldest backup leaves that to the next one.
        series("complete backups", Limit::Ceiling(f64::from(BACKUPS_KEPT + 2)), |sample| {
            Some(sample.backup_ages.as_ref()?.len() as f64)
        }),
        series("minutes without a backup", Limit::Ceiling(30.0), |sample| {
            Some(sample.backup_ages.as_ref()?.first().copied().unwrap_or(sample.minute))
        }),
        series("check p50, ms", Limit::Unlimited, |sample| Some(sample.operations.get(&Operation::Check)?.p50_ms)),
    ]
}

fn operation_row(samples: &[Sample], operation: Operation) -> String {
    let all = || samples.iter().filter_map(|sample| sample.operations.get(&operation));
    format!(
        "| {operation:?} | {} | {} | {:.1} | {:.1} | {:.0} |\n",
        thousands(all().map(|stats| stats.count).sum::<usize>() as f64),
        all().map(|stats| stats.failed).sum::<usize>(),
        median(all().map(|stats| stats.p50_ms)),
        median(all().map(|stats| stats.p99_ms)),
        all().map(|stats| stats.max_ms).fold(0.0, f64::max),
    )
}

/// The CPU time of all processes between the first and the last sample.
fn cpu_seconds(samples: &[Sample]) -> f64 {
    let pairs = samples.windows(2).flat_map(|pair| pair[0].processes.values().zip(pair[1].processes.values()));
    pairs
        .map(|(before, after)| after.cpu_seconds - if before.pid == after.pid { before.cpu_seconds } else { 0.0 })
        .sum()
}

// === impl Series ===

impl Series {
    fn new(name: String, limit: Limit, samples: &[Sample], mut value: impl FnMut(&Sample) -> Option<f64>) -> Series {
        let points = samples.iter().filter_map(|sample| Some((sample.minute, value(sample)?))).collect();
        Series { name, limit, points }
    }

    fn row(&self) -> Option<String> {
        let (first, last) = (self.points.first()?.1, self.points.last()?.1);
        let peak = self.points.iter().map(|point| point.1).fold(first, f64::max);
        let growth = sustained_growth(&self.points).map_or_else(String::new, |growth| format!("{growth:.3}"));
        let limit = match self.limit {
            Limit::Growth(limit) => format!("{limit} per minute"),
            Limit::Ceiling(limit) => format!("peak of {limit}"),
            Limit::Unlimited => String::new(),
        };
        let flag = if self.limit.is_exceeded_by(&self.points) { ": **exceeded**" } else { "" };
        Some(format!("| {} | {first:.1} | {last:.1} | {peak:.1} | {growth} | {limit}{flag} |\n", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::soak::sample::OperationStats;

    /// Evaluates 2 hours of a node that grows by 2 MB per minute.
    fn exceeded(cache_mb_per_minute: f64, writes_per_minute: usize, failed_writes: usize) -> Vec<String> {
        let sample = |minute: u32| {
            let minute = f64::from(minute);
            let node = ProcessSample {
                anonymous_bytes: (2.0 * MB * minute) as u64,
                gauges: [("dnc_node_block_cache_bytes".into(), cache_mb_per_minute * MB * minute)].into(),
                ..ProcessSample::default()
            };
            let stats = |operation| match operation {
                Operation::OptOut => (writes_per_minute, failed_writes),
                _ => (1, 0),
            };
            let stats = |operation| {
                let (count, failed) = stats(operation);
                (operation, OperationStats { count, failed, ..OperationStats::default() })
            };
            Sample {
                minute,
                processes: [("node 0".into(), node)].into(),
                operations: OPERATIONS.map(stats).into(),
                ..Sample::default()
            }
        };
        summarize(&(0..=120).map(sample).collect::<Vec<_>>()).unwrap().exceeded
    }

    #[test]
    fn memory_growth_fails_unless_caches_or_writes_explain_it() {
        assert_eq!(exceeded(1.0, 1, 0), ["node 0: unexplained memory, MB"]);
        assert!(exceeded(2.0, 1, 0).is_empty());
        assert!(exceeded(1.0, 5_000, 0).is_empty());
    }

    #[test]
    fn run_fails_if_requests_are_missing_or_often_fail() {
        assert!(exceeded(2.0, 100, 10).is_empty());
        assert_eq!(exceeded(2.0, 100, 11), ["OptOut: failed requests"]);
        assert_eq!(exceeded(2.0, 0, 0), ["OptOut: failed requests"]);
    }
}
