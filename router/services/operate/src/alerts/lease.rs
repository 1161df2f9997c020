//! The lease of the one router that sends alerts. Its shared value also has what was sent. While its shard is down, the
//! last holder continues from memory, because an outage is what people most need to hear of.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_cluster::lease::{LeaseReading, LeaseRecord, LeaseStatus, LeaseWriteError, SharedValueLease, VersionWatch};
use dnc_core::shard::shared_value::SharedValueName;
use serde::{Deserialize, Serialize};

use super::delivery::Channel;
use super::digest::Notified;

/// Longer than a round in which the summary and every destination time out.
const DURATION: Duration = Duration::from_secs(120);

/// The content of the shared value `Alerts`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct AlertState {
    /// The name of a router, so that it continues after a restart. Empty before the first write.
    holder: String,
    /// Only routers of release 0.4 read this.
    renewed_ms: u64,
    /// Identifies the settings. New destinations receive all open issues.
    pub settings_nonce: [u8; 12],
    pub channels: BTreeMap<Channel, ChannelState>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ChannelState {
    pub notified: Notified,
    pub attempted_ms: u64,
    pub problem: Option<String>,
    /// What went wrong for some recipients of the last message, although it was delivered.
    #[serde(default)]
    pub partial_failure: Option<String>,
}

pub struct SenderLease {
    lease: SharedValueLease<AlertState>,
    /// `Some` while this router is the last known holder.
    pub state: Option<AlertState>,
}

impl LeaseRecord for AlertState {
    type Holder = String;

    fn holder(&self) -> Option<String> {
        (!self.holder.is_empty()).then(|| self.holder.clone())
    }

    fn set_holder(&mut self, holder: Option<String>) {
        self.holder = holder.unwrap_or_default();
        self.renewed_ms = dnc_clock::now_ms();
    }
}

impl SenderLease {
    pub fn new(cluster: SharedCluster, router_name: &str) -> Self {
        let lease = SharedValueLease::new(
            cluster,
            SharedValueName::Alerts,
            router_name.into(),
            DURATION,
            VersionWatch::default(),
        );
        Self { lease, state: None }
    }

    /// Like [`Self::renew`] for the only router, which must send even if it starts on a full disk.
    pub async fn renew_alone(&mut self) {
        let reading = self.lease.read().await.ok();
        let state = self.state.get_or_insert_with(|| reading.as_ref().map(|it| it.record.clone()).unwrap_or_default());
        if let Some(reading) = reading {
            // The next round stores it again.
            let _: Result<(), LeaseWriteError> = self.lease.acquire(reading.version, state).await;
        }
    }

    /// Takes or extends the lease, and stores what was sent. Returns the status that the lease had before, or `None` if
    /// the shared value cannot be read.
    pub async fn renew(&mut self) -> Option<LeaseStatus> {
        let LeaseReading { version, record, status } = self.lease.read().await.ok()?;
        if status != LeaseStatus::HeldBySelf {
            self.state = None;
        }
        if status != LeaseStatus::HeldByOther {
            let mut state = self.state.clone().unwrap_or(record);
            match self.lease.acquire(version, &mut state).await {
                Ok(()) => self.state = Some(state),
                Err(LeaseWriteError::Conflict) => self.state = None,
                Err(LeaseWriteError::Unavailable(_)) => {}
            }
        }
        Some(status)
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::{DAY_MS, now_ms};
    use dnc_cluster::shared_values;
    use dnc_cluster::testing::FakeCluster;
    use tokio::time::advance;

    use super::*;

    /// The stored value as release 0.4 defines it, without any channels.
    #[derive(Default, Serialize, Deserialize)]
    struct ReleasedState {
        holder: String,
        renewed_ms: u64,
        settings_nonce: [u8; 12],
        channels: BTreeMap<String, ()>,
    }

    async fn read_as_0_4(fake: &FakeCluster) -> (u64, ReleasedState) {
        shared_values::read(&fake.shared(), SharedValueName::Alerts).await.unwrap()
    }

    /// Renews the lease as the router `old:1` of release 0.4, whose clock shows `renewed_ms`.
    async fn renew_as_0_4(fake: &FakeCluster, renewed_ms: u64) {
        let (version, _) = read_as_0_4(fake).await;
        let state = ReleasedState { holder: "old:1".into(), renewed_ms, settings_nonce: [7; 12], ..Default::default() };
        assert_eq!(
            shared_values::compare_and_swap(&fake.shared(), SharedValueName::Alerts, version, &state).await,
            Ok(true)
        );
    }

    async fn is_sender(router: &mut SenderLease) -> bool {
        router.renew().await;
        router.state.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn lease_of_release_0_4_lasts_while_it_is_renewed_whatever_the_clocks_show() {
        for clock_ms in [now_ms(), now_ms() - DAY_MS, now_ms() + DAY_MS, now_ms() + 60_000] {
            let fake = FakeCluster::at_latest_level();
            let mut router = SenderLease::new(fake.shared(), "new:1");
            for _ in 0..10 {
                advance(DURATION / 2).await;
                renew_as_0_4(&fake, clock_ms).await;
                assert!(!is_sender(&mut router).await, "the lease was stolen");
            }
            advance(DURATION - Duration::from_millis(1)).await;
            assert!(!is_sender(&mut router).await, "the lease was shortened");
            advance(Duration::from_millis(1)).await;
            assert!(is_sender(&mut router).await, "the lease was prolonged");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn upgraded_holder_continues_and_writes_what_release_0_4_reads() {
        let fake = FakeCluster::at_latest_level();
        renew_as_0_4(&fake, 1).await;
        let started_ms = now_ms();
        assert!(is_sender(&mut SenderLease::new(fake.shared(), "old:1")).await);
        let (_, stored) = read_as_0_4(&fake).await;
        assert_eq!((stored.holder.as_str(), stored.settings_nonce), ("old:1", [7; 12]));
        assert!((started_ms..=now_ms()).contains(&stored.renewed_ms));
    }

    #[tokio::test(start_paused = true)]
    async fn holder_stops_once_another_router_has_taken_over() {
        let fake = FakeCluster::at_latest_level();
        let mut router = SenderLease::new(fake.shared(), "new:1");
        assert!(is_sender(&mut router).await);
        renew_as_0_4(&fake, now_ms()).await;
        assert!(!is_sender(&mut router).await);
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_last_holder_sends_while_the_lease_cannot_be_read() {
        let fake = FakeCluster::at_latest_level();
        let [mut holder, mut other] = ["a:1", "b:1"].map(|name| SenderLease::new(fake.shared(), name));
        assert_eq!([is_sender(&mut holder).await, is_sender(&mut other).await], [true, false]);
        fake.fail_queries();
        advance(2 * DURATION).await;
        assert_eq!([is_sender(&mut holder).await, is_sender(&mut other).await], [true, false]);
    }
}
