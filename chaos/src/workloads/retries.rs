//! Verifies that a late retry of an opt-out removal does not remove an opt-out that was added after the original
//! request.

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::catalog::tenant::DEFAULT_TENANT;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::monitor::FalseClearMonitor;
use super::{AREAS, OPERATION_TIMEOUT, POLL_INTERVAL, Validation};

/// Numbers per round, each in a different area code.
const NUMBERS: usize = 32;

/// An exchange that the base workload does not use.
const EXCHANGE: &str = "774";

/// Resends old removal requests, and monitors that the numbers stay suppressed.
pub struct RetryWorkload {
    client: Client,
    monitor: FalseClearMonitor,
    round: u32,
    /// Applied removals whose numbers have since been suppressed again.
    removals: Vec<v1::RemoveSuppressionRequest>,
}

// === impl RetryWorkload ===

impl RetryWorkload {
    /// Starts monitoring every router.
    pub fn start(routers: &[RouterEndpoint]) -> Result<RetryWorkload> {
        let client = RouterEndpoint::client(routers)?;
        Ok(RetryWorkload {
            client,
            monitor: FalseClearMonitor::start(routers, DEFAULT_TENANT),
            round: 0,
            removals: Vec::new(),
        })
    }

    /// Suppresses numbers, removes the suppressions, and suppresses the numbers again. Waits for each acknowledgment.
    pub async fn suppress_again(&mut self) -> Result<()> {
        self.round += 1;
        for area in AREAS.take(NUMBERS) {
            let number = PhoneNumber::parse(&format!("{area}{EXCHANGE}{:04}", self.round))?;
            self.suppress(number).await?;
            let removal = v1::RemoveSuppressionRequest {
                phone_number: number.to_string(),
                reason: "entered by mistake".into(),
                removed_by: "chaos".into(),
                // A v4 UUID has no timestamp, so the shard can detect the retry only by remembering the ID.
                request_id: Uuid::new_v4().to_string(),
                ..v1::RemoveSuppressionRequest::default()
            };
            let response = self.client.remove_suppression(removal.clone()).await.context("remove an opt-out")?;
            ensure!(response.removed == 1, "removed {} entries, expected 1", response.removed);
            self.suppress(number).await?;
            self.monitor.watchlist().insert(number);
            self.removals.push(removal);
        }
        Ok(())
    }

    /// Resends the removals, as a client would that never received the responses.
    pub async fn retry_removals(&mut self) -> Result<()> {
        let deadline = Instant::now() + OPERATION_TIMEOUT;
        for removal in self.removals.drain(..) {
            while let Err(error) = self.client.remove_suppression(removal.clone()).await {
                ensure!(Instant::now() < deadline, "retry a removal: {error}");
                sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    async fn suppress(&self, number: PhoneNumber) -> Result<()> {
        let request = v1::AddSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked not to be called".into(),
            added_by: "chaos".into(),
            ..v1::AddSuppressionRequest::default()
        };
        self.client.add_suppression(request).await.context("suppress a number")?;
        Ok(())
    }

    /// Stops the workload and returns its findings.
    pub async fn finish(self) -> Result<Validation> {
        self.monitor.finish().await
    }
}
