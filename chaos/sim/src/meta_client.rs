//! The client side of the simulated meta group: polls the catalog and proposes changes.

use std::time::Duration;

use dnc_core::catalog::{Catalog, Change, Decision};
use dnc_core::codec;
use dnc_meta_client::{CatalogCache, ProposeError};
use rand::seq::SliceRandom;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::config::VOTERS;
use crate::net::Endpoint;
use crate::world::SimRng;

/// The approximate interval between requests for a newer catalog.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// The timeout for one request to one voter.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The RPC path for proposing a catalog change.
pub const PROPOSE_PATH: &str = "meta/propose";
/// The RPC path for fetching a newer catalog.
pub const CATALOG_PATH: &str = "meta/catalog";

/// A voter's response to a proposal.
#[derive(Serialize, Deserialize)]
pub enum ProposeResponse {
    /// The change is committed. Contains the encoded `Decision`.
    Decision(Vec<u8>),
    /// The voter is not the leader. Contains the leader's ID, if known.
    NotLeader(Option<u64>),
    /// The change may or may not be committed.
    Unknown(String),
}

/// Returns the host name of a meta voter.
pub fn voter_host(id: u64) -> String {
    format!("m{id}")
}

/// Polls random voters forever to keep `cache` current. Calls `on_update` with each newer catalog.
pub async fn poll_catalog(endpoint: &Endpoint, rng: &SimRng, cache: &CatalogCache, on_update: impl Fn(&Catalog)) {
    loop {
        let id = rng.draw(|rng| rand::Rng::random_range(rng, 1..=u64::from(VOTERS)));
        let revision = cache.get().catalog.revision;
        let result = endpoint.call(&voter_host(id), CATALOG_PATH, codec::encode(&revision), ATTEMPT_TIMEOUT).await;
        // The response is empty if the voter has no newer catalog.
        if let Ok(Ok(newer)) = result.map(|response| codec::decode::<Catalog>(&response))
            && matches!(cache.offer(newer), Ok(true))
        {
            on_update(&cache.get().catalog);
        }
        sleep(rng.duration(POLL_INTERVAL / 3, POLL_INTERVAL * 2)).await;
    }
}

/// Proposes a change, retrying across voters until it is committed or `timeout` has elapsed.
pub async fn propose(
    endpoint: &Endpoint,
    rng: &SimRng,
    change: &Change,
    timeout: Duration,
) -> Result<Decision, ProposeError> {
    let deadline = Instant::now() + timeout;
    let encoded = codec::encode(change);
    let mut voters: Vec<u64> = (1..=u64::from(VOTERS)).collect();
    rng.draw(|rng| voters.shuffle(rng));
    let mut last_error = String::new();
    while let Some(id) = voters.pop() {
        voters.insert(0, id);
        match endpoint.call(&voter_host(id), PROPOSE_PATH, encoded.clone(), ATTEMPT_TIMEOUT).await {
            Err(error) => last_error = error.to_string(),
            Ok(response) => match codec::decode::<ProposeResponse>(&response) {
                Ok(ProposeResponse::Decision(decision)) => match codec::decode(&decision) {
                    Ok(decision) => return Ok(decision),
                    Err(error) => last_error = error.to_string(),
                },
                Ok(ProposeResponse::NotLeader(leader)) => {
                    last_error = "not the leader".to_owned();
                    if let Some(leader) = leader.filter(|leader| *leader != id) {
                        voters.retain(|other| *other != leader);
                        voters.push(leader);
                    }
                }
                Ok(ProposeResponse::Unknown(reason)) => last_error = reason,
                Err(error) => last_error = error.to_string(),
            },
        }
        if Instant::now() >= deadline {
            break;
        }
        sleep(rng.duration(Duration::from_millis(10), Duration::from_millis(100))).await;
    }
    Err(ProposeError::TimedOut { total_timeout: timeout, last_error })
}
