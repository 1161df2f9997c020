//! Cluster routes whose input differs from the RPC's request message.

use axum::Json;
use axum::http::StatusCode;
use dnc_core::failure::{Failure, Invalid};
use dnc_proto::v1;
use dnc_proto::v1::explain_request::What;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::{KeyHeader, PhoneText};
use super::problem::{Problem, body_problem};
use super::read::{NamePath, OptionalBody, Params};
use super::write_id::WriteId;
use crate::api::operations::Call;
use crate::api::state::State;

/// What is to be explained: one of these.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct WhyParams {
    /// A number, for its shard.
    #[param(value_type = Option<PhoneText>, nullable = false)]
    phone_number: Option<String>,
    /// A shard.
    #[param(nullable = false)]
    shard: Option<u32>,
    /// A node.
    #[param(nullable = false)]
    node: Option<u64>,
}

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(why))
}

/// The routes that take an `Idempotency-Key`.
pub fn keyed_routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(drain))
}

/// Has a node give its replicas and leaderships away. Refused at once if they have nowhere to go.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/nodes/{id}/drain",
    operation_id = "drain_node",
    tag = "cluster",
    params(("id" = u64, Path, description = "The node."), KeyHeader),
    request_body = Option<v1::ApplyPlanRequest>,
    responses(
        (status = 202, description = "The plan is carried out.", body = v1::PlanStarted),
        (status = 404, description = "There is no such node.")
    )
)]
pub async fn drain(
    call: Call,
    NamePath(node): NamePath,
    id: WriteId,
    OptionalBody(asked): OptionalBody<v1::ApplyPlanRequest>,
) -> Result<(StatusCode, Json<v1::PlanStarted>), Problem> {
    let node = node.parse().map_err(|_| Problem::field("id", &Invalid::new("id", "the number of a node")))?;
    let request_id = id.named(&asked.request_id).map_err(Problem::in_body)?;
    let started = call.drain_node(v1::DrainNodeRequest { node, throttle: asked.throttle, request_id }).await;
    Ok((StatusCode::ACCEPTED, Json(started.map_err(|why| body_problem(why, &[]))?)))
}

/// Explains what a shard, a node or the shard of a number is doing, and what to do about it.
#[utoipa::path(
    get,
    path = "/api/v1/cluster/why",
    operation_id = "explain",
    tag = "cluster",
    params(WhyParams),
    responses(
        (status = 200, description = "What it is doing.", body = v1::Explanation),
        (status = 404, description = "There is no such shard or node.")
    )
)]
pub async fn why(call: Call, Params(params): Params<WhyParams>) -> Result<Json<v1::Explanation>, Problem> {
    let what = match (params.phone_number, params.shard, params.node) {
        (Some(number), None, None) => What::PhoneNumber(number),
        (None, Some(shard), None) => What::Shard(shard),
        (None, None, Some(node)) => What::Node(node),
        _ => return Err(Problem::malformed("one of phone_number, shard and node is needed")),
    };
    call.explain(v1::ExplainRequest { what: Some(what) }).await.map(Json).map_err(|why| match why.0.invalid() {
        Some(invalid) if invalid.field == "phone_number" => Problem::not_a_number("phone_number", &invalid.detail),
        _ => body_problem(why, &[]),
    })
}
