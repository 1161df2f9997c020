//! After a clock jump or a long downtime, asks a second source whether the time is right, so that attempt limits apply
//! again without an operator.

use std::process::Stdio;
use std::time::Duration;

use dnc_backup::Backups;
use dnc_cluster::SharedCluster;
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::Change;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// NTP usually needs some seconds after a boot.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(10);
/// The most by which a source may differ. A reservation counts for a minute longer than its window.
const TOLERANCE_MS: u64 = dnc_core::shard::attempts::DIAL_TIME_MS;

pub async fn run(cluster: SharedCluster, backups: Backups, stop: CancellationToken) {
    let watch = async {
        let mut next_try = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            let catalog = &cluster.snapshot().catalog;
            let is_needed = dnc_clock::synced_now().is_some_and(|now| !catalog.can_count_attempts(now.ms));
            if !is_needed || catalog.level < LEVEL_7 || Instant::now() < next_try {
                continue;
            }
            if let Some((source, now_ms)) = agreeing_source(&backups).await {
                let change = Change::AttestClock { now_ms, source: source.into() };
                if cluster.propose(&change, TIMEOUT).await.is_ok() {
                    tracing::info!(source, "a second source confirmed the clock, so attempt limits apply again");
                }
            }
            next_try = Instant::now() + RETRY_INTERVAL;
        }
    };
    let _: Option<()> = stop.run_until_cancelled(watch).await;
}

/// The first source that agrees with the cluster's time, and that time.
async fn agreeing_source(backups: &Backups) -> Option<(&'static str, u64)> {
    let agree = |source, source_ms: u64| {
        let now_ms = dnc_clock::now_ms();
        (source_ms.abs_diff(now_ms) <= TOLERANCE_MS).then_some((source, now_ms))
    };
    if timeout(TIMEOUT, is_kernel_synchronized()).await == Ok(true)
        && let Some(found) = agree("ntp", jiff::Timestamp::now().as_millisecond().unsigned_abs())
    {
        return Some(found);
    }
    agree("bucket", timeout(TIMEOUT, backups.bucket_time_ms()).await.ok()?.ok()??)
}

/// The service's sandbox forbids `adjtimex`, so systemd reads the kernel's state.
async fn is_kernel_synchronized() -> bool {
    let mut command = tokio::process::Command::new("timedatectl");
    command.args(["show", "--property=NTPSynchronized", "--value"]).stdin(Stdio::null()).kill_on_drop(true);
    command.output().await.is_ok_and(|output| output.status.success() && output.stdout.trim_ascii() == b"yes")
}
