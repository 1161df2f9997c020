//! Binds an `Idempotency-Key` to a whole request: reusing the key with a different body or parameters is rejected.
//!
//! The shard that a write goes to depends on its content. So the key is first claimed, by recording a hash of the
//! request in a shard that depends only on the key. A request that is then rejected has changed nothing, so its claim
//! is released, and the corrected request may use the same key.

use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts, Request, State as StateExtractor};
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{IDEMPOTENCY_KEY, Problem, WriteId};
use dnc_cluster::can_serve;
use dnc_core::base::ids::{RequestId, ShardId};
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use sha2::{Digest, Sha256};
use tokio::time::{Duration, Instant};

use crate::State;

/// Operator requests proceed even if the key's shard is unavailable, because they may be meant to repair that shard.
const OPERATOR_PATH_PREFIX: &str = "/api/v1/cluster/";
/// The paths that add a single opt-out.
const OPT_OUT_PATHS: [&str; 2] = ["/api/v1/dnc/suppression", "/api/v1/dnc/internal"];
/// The claim timeout for requests that can proceed without a claim.
const OPTIONAL_CLAIM_TIMEOUT: Duration = Duration::from_secs(1);

/// Middleware that rejects a write whose key was claimed by a different request.
pub async fn reject_reused_key(StateExtractor(state): StateExtractor<State>, request: Request, next: Next) -> Response {
    if request.method().is_safe() || !request.headers().contains_key(IDEMPOTENCY_KEY) {
        return next.run(request).await;
    }
    match claim_key(&state, request).await {
        Err(problem) => problem.into_response(),
        Ok((request, claim)) => {
            let response = next.run(request).await;
            if let Some(claim) = claim.filter(|_| response.status().is_client_error()) {
                let unclaim = ShardCommand::UnclaimRequest { request: claim.request_id };
                // If this fails, the key stays claimed, and the client gets an error that asks for a new key.
                let _ = state.cluster.write(claim.shard, &unclaim, claim.deadline).await;
            }
            response
        }
    }
}

/// A claim that this request was the first to make.
struct Claim {
    shard: ShardId,
    request_id: RequestId,
    deadline: Instant,
}

/// Claims the request's key. Returns the rebuilt request, and the claim if it is new.
async fn claim_key(state: &State, request: Request) -> Result<(Request, Option<Claim>), Problem> {
    let (mut parts, body) = request.into_parts();
    let WriteId(Some(key)) = WriteId::from_request_parts(&mut parts, state).await? else {
        return Ok((Request::from_parts(parts, body), None));
    };
    let path = parts.uri.path();
    let is_operator_request = path.starts_with(OPERATOR_PATH_PREFIX);
    // An outage of the key's shard must not block an opt-out. The number's own shard detects a retried opt-out anyway.
    let is_opt_out = parts.method == Method::POST && OPT_OUT_PATHS.contains(&path);
    let is_claim_optional = is_operator_request || is_opt_out;
    // The outer middleware has already buffered the body and enforced its size limit.
    let body = to_bytes(body, usize::MAX).await.map_err(|_| Problem::malformed("failed to read the request body"))?;

    let snapshot = state.cluster.snapshot();
    if !can_serve(&snapshot.catalog) {
        return if is_operator_request {
            Ok((Request::from_parts(parts, Body::from(body)), None))
        } else {
            Err(Problem::not_ready())
        };
    }
    let claim_id = hash(&[b"dnc claim 1", &key.0.to_be_bytes()]);
    let shard = u32::try_from(claim_id % u128::from(snapshot.catalog.shard_map.shards())).expect("less than a u32");
    let timeout = if is_claim_optional { OPTIONAL_CLAIM_TIMEOUT } else { state.settings.write_timeout };
    let claim = Claim { shard: ShardId(shard), request_id: RequestId(claim_id), deadline: Instant::now() + timeout };
    let command = ShardCommand::ClaimRequest { request: claim.request_id, content: content_hash(&parts.uri, &body) };
    let is_new_claim = match state.cluster.write(claim.shard, &command, claim.deadline).await {
        Ok(ShardReply::Claimed { first }) => first,
        Ok(ShardReply::Rejected(ShardRejection::RequestReused)) => return Err(Problem::idempotency_key_reused()),
        _ if is_claim_optional => false,
        _ => return Err(Problem::idempotency_key_unavailable()),
    };
    Ok((Request::from_parts(parts, Body::from(body)), Some(claim).filter(|_| is_new_claim)))
}

/// Hashes the query string and the body.
fn content_hash(uri: &Uri, body: &[u8]) -> u128 {
    hash(&[uri.query().unwrap_or_default().as_bytes(), body])
}

fn hash(parts: &[&[u8]]) -> u128 {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let digest: [u8; 32] = hash.finalize().into();
    digest[..16].iter().fold(0, |value, byte| value << 8 | u128::from(*byte))
}
