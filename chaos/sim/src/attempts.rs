//! Reserves limited attempts through the production client. All clients race for one count, which changes every few
//! seconds.

use dnc_cluster::attempts::AttemptClient;
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::attempts::{AttemptAction, AttemptReply, AttemptRequest, Limit};
use tokio::time::Instant;

use crate::router::WRITE_TIMEOUT;

pub const RESERVE_PATH: &str = "client/reserve";
pub const LIMIT: u32 = 3;
/// Longer than an election, so that a count outlives its leader.
const COUNT_LIFETIME_MS: u64 = 4_000;

pub fn request(id: u64, number: PhoneNumber, at_ms: u64) -> AttemptRequest {
    let (tenant, (call, tags)) = (TenantId((at_ms / COUNT_LIFETIME_MS) as u32), Default::default());
    let limits = vec![Limit { max: LIMIT, window_ms: 86_400_000, filter: tags }];
    AttemptRequest { tenant, number, action: AttemptAction::Reserve, id, call, at_ms, tags, limits }
}

/// Runs in a router. Returns whether the call is allowed.
pub async fn reserve(client: &AttemptClient, request: AttemptRequest, reads_first: bool) -> bool {
    let deadline = Instant::now() + WRITE_TIMEOUT;
    let send = |action| client.send(vec![AttemptRequest { action, ..request.clone() }], deadline, deadline);
    let replies = send(if reads_first { AttemptAction::Read } else { AttemptAction::Reserve }).await;
    matches!(replies[0], Some(AttemptReply::Within { .. }))
        && (!reads_first || send(AttemptAction::Count).await[0].is_some())
}
