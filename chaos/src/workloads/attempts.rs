//! Races many clients on all routers for the same numbers, and verifies that no number gets more calls than its limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, anyhow, ensure};
use dnc_client::Client;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{AREAS, POLL_INTERVAL, Validation};

const TENANT: &str = "limited";
const CLIENTS: usize = 64;
const LIMIT: u32 = 3;
/// Consecutive requests are for the same number.
const REQUESTS_PER_NUMBER: usize = 16;
/// An exchange that no other workload uses.
const EXCHANGE: &str = "779";

pub struct AttemptWorkload {
    stop: CancellationToken,
    /// Each returns the numbers that it was allowed to call, and did not report as not dialed.
    clients: JoinSet<Vec<String>>,
}

impl AttemptWorkload {
    pub async fn start(routers: &[RouterEndpoint]) -> Result<Self> {
        let (admin, holds) = (RouterEndpoint::client(routers)?, v1::Holds { everything: true, ..Default::default() });
        let tenant = v1::CreateTenantRequest { name: TENANT.into(), holds: Some(holds), ..Default::default() };
        admin.create_tenant(tenant).await.context("create the tenant")?;
        let rule = v1::AttemptRule { max: LIMIT, window_hours: 24, citation: "chaos".into(), ..Default::default() };
        let patch =
            v1::PoliciesPatch { attempts: "enforce".into(), add_attempt_rules: vec![rule], ..Default::default() };
        admin.for_tenant(TENANT)?.patch_policies(patch).await.context("enforce the limit")?;
        let (stop, mut clients, sent) = (CancellationToken::new(), JoinSet::new(), Arc::default());
        for router in routers.chunks(1).cycle().take(CLIENTS) {
            clients.spawn(dial(RouterEndpoint::client(router)?.for_tenant(TENANT)?, Arc::clone(&sent), stop.clone()));
        }
        Ok(Self { stop, clients })
    }

    pub async fn finish(self) -> Result<Validation> {
        self.stop.cancel();
        let (mut calls, mut validation) = (BTreeMap::<_, u32>::new(), Validation::default());
        for number in self.clients.join_all().await.into_iter().flatten() {
            *calls.entry(number).or_default() += 1;
        }
        ensure!(calls.values().any(|count| *count >= LIMIT), "no number reached its limit");
        for count in calls.into_values() {
            validation.record(
                1,
                if count <= LIMIT { Ok(()) } else { Err(anyhow!("a number had {count} live reservations")) },
            );
        }
        Ok(validation)
    }
}

async fn dial(client: Client, sent: Arc<AtomicUsize>, stop: CancellationToken) -> Vec<String> {
    let mut dialed = Vec::new();
    while !stop.is_cancelled() {
        let request = sent.fetch_add(1, Ordering::Relaxed);
        // Every fourth request returns to a number from before the latest faults.
        let index = request / REQUESTS_PER_NUMBER / if request.is_multiple_of(4) { 2 } else { 1 };
        let (area, line) = (usize::from(AREAS.start) + index % AREAS.len(), index / AREAS.len() % 10_000);
        let (phone_number, call_id) = (format!("{area}{EXCHANGE}{line:04}"), format!("call-{request}"));
        let check =
            v1::CheckRequest { phone_number: phone_number.clone(), call_id: call_id.clone(), ..Default::default() };
        if client.gate(check).await.is_ok_and(|response| response.passes) {
            if request.is_multiple_of(5) {
                let _ = client
                    .release_attempt(v1::ReleaseAttemptRequest { phone_number, call_id, ..Default::default() })
                    .await;
            } else {
                dialed.push(phone_number);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    dialed
}
