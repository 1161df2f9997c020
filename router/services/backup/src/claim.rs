//! Lets one router at a time do a long job on the backup location. The claim is a cell (a shared value in shard 0) that
//! its holder renews, so it ends seconds after that router dies. It only avoids duplicate work.

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{SharedCluster, cells};
use dnc_core::shard::cell::CellName;

/// How long a claim lasts after its last renewal.
pub const CLAIM_MS: u64 = 10_000;
const RENEW_INTERVAL: Duration = Duration::from_secs(3);

/// Runs `work`, or returns `None` if another router has the claim.
pub async fn run<T>(cluster: &SharedCluster, work: impl Future<Output = T>) -> Option<T> {
    let holder = rand::random();
    if !try_claim(cluster, holder, now_ms()).await {
        return None;
    }
    let renew = async {
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;
            try_claim(cluster, holder, now_ms()).await;
        }
    };
    tokio::select! {
        result = work => Some(result),
        never = renew => never,
    }
}

/// Takes or renews the claim. Returns true on errors too, because duplicate work is harmless.
async fn try_claim(cluster: &SharedCluster, holder: u64, now_ms: u64) -> bool {
    let Ok((version, (last_ms, last_holder))) = cells::read::<(u64, u64)>(cluster, CellName::BackupStart).await else {
        return true;
    };
    (last_holder == holder || last_ms.abs_diff(now_ms) >= CLAIM_MS)
        && cells::compare_and_swap(cluster, CellName::BackupStart, version, &(now_ms, holder)).await != Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_router_has_the_claim_until_it_stops_renewing() {
        let (cluster, now) = (dnc_cluster::testing::FakeCluster::at_latest_level().shared(), 1_000_000);
        let (one, other) = tokio::join!(try_claim(&cluster, 1, now), try_claim(&cluster, 2, now));
        assert!(one != other);
        assert!(try_claim(&cluster, if one { 1 } else { 2 }, now + 3_000).await);
        assert!(!try_claim(&cluster, 3, now + CLAIM_MS).await);
        assert!(try_claim(&cluster, 3, now + 3_000 + CLAIM_MS).await);
    }
}
