//! Repeatedly grants and revokes exemptions, whose basis (`ground`) is a purchase. Once a revocation is acknowledged,
//! the exemption must no longer override the listing.

use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::numbers::{TestNumbers, today};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::monitor::{FalseClearMonitor, Watchlist};
use super::{OPERATION_TIMEOUT, POLL_INTERVAL, Validation};

/// A tenant that only this workload uses.
const TENANT: &str = "exempting";

/// How many listed numbers are exempted.
const NUMBERS: usize = 24;

/// The minimum time between a grant and a revocation, and vice versa. Each number uses a different interval.
const MIN_TOGGLE_INTERVAL: Duration = Duration::from_millis(200);

/// Runs one grant-and-revoke loop per number, and monitors the routers.
pub struct ExemptionWorkload {
    monitor: FalseClearMonitor,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<Result<()>>>,
}

// === impl ExemptionWorkload ===

impl ExemptionWorkload {
    /// Creates the tenant and starts the loops.
    pub async fn start(routers: &[RouterEndpoint]) -> Result<ExemptionWorkload> {
        let client = RouterEndpoint::client(routers)?;
        // Without list subscriptions (`holds`), the tenant would have no listing to override.
        let subscriptions = Some(v1::Holds { everything: true, ..v1::Holds::default() });
        let tenant =
            v1::CreateTenantRequest { name: TENANT.into(), holds: subscriptions, ..v1::CreateTenantRequest::default() };
        client.create_tenant(tenant).await.context("create the tenant")?;
        let (monitor, stop) = (FalseClearMonitor::start(routers, TENANT), CancellationToken::new());
        let numbers = TestNumbers::for_clients(1).listed.into_iter().take(NUMBERS).zip(1u32..);
        let tasks = numbers.map(|(number, ordinal)| {
            let client = client.clone().for_tenant(TENANT)?;
            let (watchlist, stop) = (monitor.watchlist(), stop.clone());
            anyhow::Ok(tokio::spawn(toggle_exemption(
                client,
                number,
                MIN_TOGGLE_INTERVAL + MIN_TOGGLE_INTERVAL * ordinal / 8,
                watchlist,
                stop,
            )))
        });
        let tasks = tasks.collect::<Result<_>>()?;
        Ok(ExemptionWorkload { monitor, stop, tasks })
    }

    /// Waits until every exemption is revoked, and returns the findings.
    pub async fn finish(self) -> Result<Validation> {
        self.stop.cancel();
        for task in self.tasks {
            // If the cluster no longer responds, still report the findings so far.
            let _ = task.await.context("a task panicked")?;
        }
        self.monitor.finish().await
    }
}

async fn toggle_exemption(
    client: Client,
    number: PhoneNumber,
    interval: Duration,
    watchlist: Watchlist,
    stop: CancellationToken,
) -> Result<()> {
    while !stop.is_cancelled() {
        watchlist.remove(number);
        let grant = v1::GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "purchase".into(),
            since: today().to_string(),
            granted_by: "chaos".into(),
            // Needed because the previous exemption was revoked on the same day.
            force: true,
            ..v1::GrantExemptionRequest::default()
        };
        // Stop on an error: a grant with an unknown outcome could apply after the revocation, so the number could not
        // be verified.
        client.grant_exemption(grant).await.context("grant")?;
        sleep(interval).await;
        timeout(OPERATION_TIMEOUT, revoke(&client, number)).await.context("the revocation timed out")?;
        watchlist.insert(number);
        sleep(interval).await;
    }
    Ok(())
}

/// Revokes the number's active exemptions, retrying until acknowledged.
async fn revoke(client: &Client, number: PhoneNumber) {
    let request = v1::RevokeExemptionRequest {
        phone_number: number.to_string(),
        reason: "the caller has objected".into(),
        revoked_by: "chaos".into(),
        ..v1::RevokeExemptionRequest::default()
    };
    while client.revoke_exemption(request.clone()).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
}
