//! Tracks since when the cluster has served without a break, as far as this router can tell. A mark that was only
//! inferred does not stop a cluster that has served since before it.
//!
//! A router that has just started knows nothing about the time before. So while such a mark exists, the routers that have
//! served since before it advance a shared value in shard 0, and a router that sees the shared value advance joins them.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{SharedCluster, shared_values};
use dnc_core::base::release::LEVEL_6;
use dnc_core::shard::shared_value::SharedValueName;
use dnc_retry::Periodic;
use parking_lot::Mutex;
use tokio::time::Instant;

const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// A longer time between two successful probes is a break. A restore infers a replacement only after a longer one.
const MAX_GAP: Duration = Duration::from_secs(15);

/// The current stretch of unbroken service; `None` before the first successful probe.
#[derive(Default)]
pub struct Continuity(Mutex<Option<Stretch>>);

#[derive(Clone, Copy)]
struct Stretch {
    /// 0 once another router has vouched for the time before.
    since_ms: u64,
    started: Instant,
    /// The last successful probe, by both clocks: the monotonic one stands still while the machine is suspended.
    last_probe: (Instant, u64),
    value_version: u64,
}

impl Stretch {
    fn is_current(&self, now_ms: u64) -> bool {
        let (at, at_ms) = self.last_probe;
        at.elapsed().max(Duration::from_millis(now_ms.saturating_sub(at_ms))) <= MAX_GAP
    }
}

impl Continuity {
    /// Whether the cluster has served without a break since before `mark_ms`. `None` while another router may still
    /// vouch for that.
    pub fn predates(&self, mark_ms: u64, now_ms: u64) -> Option<bool> {
        let stretch = self.0.lock().filter(|stretch| stretch.is_current(now_ms))?;
        let predates = stretch.since_ms < mark_ms;
        (predates || stretch.started.elapsed() > MAX_GAP).then_some(predates)
    }

    /// Probes the cluster, and vouches for it while it has served since before `contested_ms`, the time of the earliest
    /// inferred mark. Never returns.
    pub async fn run(&self, cluster: &SharedCluster, contested_ms: impl Fn() -> Option<u64>) {
        let round = || async {
            let catalog = &cluster.snapshot().catalog;
            // Any shared value serves as a probe, and older nodes know only some.
            let shared_value =
                if catalog.level >= LEVEL_6 { SharedValueName::UnbrokenService } else { SharedValueName::AuditHead };
            if let Ok((version, serde::de::IgnoredAny)) = shared_values::read(cluster, shared_value).await {
                self.record_probe((shared_value == SharedValueName::UnbrokenService).then_some(version), now_ms());
                if shared_value == SharedValueName::UnbrokenService
                    && contested_ms().is_some_and(|ms| self.predates(ms, now_ms()) == Some(true))
                {
                    let _ =
                        shared_values::compare_and_swap(cluster, shared_value, version, &rand::random::<u64>()).await;
                }
            }
        };
        Periodic::every(PROBE_INTERVAL).starting_now().run(round).await;
    }

    fn record_probe(&self, value_version: Option<u64>, now_ms: u64) {
        let (mut state, value_version, last_probe) =
            (self.0.lock(), value_version.unwrap_or(0), (Instant::now(), now_ms));
        let stretch = match state.filter(|stretch| stretch.is_current(now_ms)) {
            Some(stretch) if stretch.value_version < value_version => {
                Stretch { since_ms: 0, last_probe, value_version, ..stretch }
            }
            Some(stretch) => Stretch { last_probe, ..stretch },
            None => Stretch { since_ms: now_ms, started: last_probe.0, last_probe, value_version },
        };
        *state = Some(stretch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARK_MS: u64 = 1_000_000;

    /// Probes every 3 seconds from `from_ms` to `to_ms`.
    async fn serve(continuity: &Continuity, from_ms: u64, to_ms: u64, value_version: u64) {
        for now_ms in (from_ms..=to_ms).step_by(3_000) {
            tokio::time::advance(PROBE_INTERVAL).await;
            continuity.record_probe(Some(value_version), now_ms);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn service_predates_a_mark_until_it_has_a_break() {
        let continuity = Continuity::default();
        serve(&continuity, MARK_MS - 60_000, MARK_MS + 30_000, 0).await;
        assert_eq!(continuity.predates(MARK_MS, MARK_MS + 30_000), Some(true));
        serve(&continuity, MARK_MS + 60_000, MARK_MS + 63_000, 0).await;
        assert_eq!(continuity.predates(MARK_MS, MARK_MS + 63_000), None, "another router may vouch");
        serve(&continuity, MARK_MS + 66_000, MARK_MS + 90_000, 0).await;
        assert_eq!(continuity.predates(MARK_MS, MARK_MS + 90_000), Some(false));
    }

    #[tokio::test(start_paused = true)]
    async fn restarted_router_joins_one_that_vouches() {
        let continuity = Continuity::default();
        serve(&continuity, MARK_MS + 60_000, MARK_MS + 60_000, 7).await;
        assert_eq!(continuity.predates(MARK_MS, MARK_MS + 60_000), None);
        serve(&continuity, MARK_MS + 63_000, MARK_MS + 63_000, 8).await;
        assert_eq!(continuity.predates(MARK_MS, MARK_MS + 63_000), Some(true));
    }
}
