//! An `Idempotency-Key` stands for a whole request: the same key with another body or other parameters is refused.
//!
//! Where a write goes depends on what it says, so what a key stands for is written down first, in a shard that the key
//! alone chooses. A request that is then refused has changed nothing, and gives its key back: mended, it may be sent
//! with it again.

use axum::body::{Body, to_bytes};
use axum::extract::{FromRequestParts, Request, State as Shared};
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{IDEMPOTENCY_KEY, Problem, WriteId};
use dnc_cluster::can_answer;
use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::ids::{RequestId, ShardId};
use sha2::{Digest, Sha256};
use tokio::time::{Duration, Instant};

use crate::State;

/// What operators do goes on without a shard that does not answer: it may be what they are about to repair.
const OPERATORS: &str = "/api/v1/cluster/";
/// Where one opt-out is added.
const OPT_OUTS: [&str; 2] = ["/api/v1/dnc/suppression", "/api/v1/dnc/internal"];
/// For so long it is waited for then.
const PATIENCE: Duration = Duration::from_secs(1);

/// Refuses a write whose key stands for another one.
pub async fn covered(Shared(state): Shared<State>, request: Request, next: Next) -> Response {
    if request.method().is_safe() || !request.headers().contains_key(IDEMPOTENCY_KEY) {
        return next.run(request).await;
    }
    match claimed(&state, request).await {
        Err(problem) => problem.into_response(),
        Ok((request, claim)) => {
            let response = next.run(request).await;
            if let Some(claim) = claim.filter(|_| response.status().is_client_error()) {
                let unclaim = ShardCommand::Unclaim { request: claim.request };
                // Where this fails the key stays taken, and its caller is told to use another one.
                let _ = state.cluster.write(claim.shard, &unclaim, claim.deadline).await;
            }
            response
        }
    }
}

/// A claim that this request was the first to make.
struct Claim {
    shard: ShardId,
    request: RequestId,
    deadline: Instant,
}

/// The request again, once its key stands for it.
async fn claimed(state: &State, request: Request) -> Result<(Request, Option<Claim>), Problem> {
    let (mut parts, body) = request.into_parts();
    let WriteId(Some(key)) = WriteId::from_request_parts(&mut parts, state).await? else {
        return Ok((Request::from_parts(parts, body), None));
    };
    let path = parts.uri.path();
    let by_operator = path.starts_with(OPERATORS);
    // Nobody is called because the shard of the key is away: that of the number knows a repeated opt-out by itself.
    let is_opt_out = parts.method == Method::POST && OPT_OUTS.contains(&path);
    let goes_on = by_operator || is_opt_out;
    // The frame has read it, within its limit.
    let body = to_bytes(body, usize::MAX).await.map_err(|_| Problem::malformed("failed to read the request body"))?;

    let known = state.cluster.known();
    if !can_answer(&known.catalog) {
        return if by_operator {
            Ok((Request::from_parts(parts, Body::from(body)), None))
        } else {
            Err(Problem::not_ready())
        };
    }
    let request = hash(&[b"dnc claim 1", &key.0.to_be_bytes()]);
    let shard = u32::try_from(request % u128::from(known.catalog.shard_map.shards())).expect("less than a u32");
    let limit = if goes_on { PATIENCE } else { state.settings.write_deadline };
    let claim = Claim { shard: ShardId(shard), request: RequestId(request), deadline: Instant::now() + limit };
    let command = ShardCommand::Claim { request: claim.request, content: content(&parts.uri, &body) };
    let first = match state.cluster.write(claim.shard, &command, claim.deadline).await {
        Ok(ShardReply::Claimed { first }) => first,
        Ok(ShardReply::Refused(ShardRefusal::RequestReused)) => return Err(Problem::key_taken()),
        _ if goes_on => false,
        _ => return Err(Problem::no_claim()),
    };
    Ok((Request::from_parts(parts, Body::from(body)), Some(claim).filter(|_| first)))
}

/// What a request says besides its path.
fn content(uri: &Uri, body: &[u8]) -> u128 {
    hash(&[uri.query().unwrap_or_default().as_bytes(), body])
}

fn hash(parts: &[&[u8]]) -> u128 {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let digest: [u8; 32] = hash.finalize().into();
    digest[..16].iter().fold(0, |all, byte| all << 8 | u128::from(*byte))
}
