//! Cluster routes whose input differs from the RPC's request message.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use dnc_api::Call;
use dnc_api::rest::{IdempotencyKeyHeader, NamePath, OptionalBody, Params, PhoneText, Problem, WriteId, body_problem};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_proto::v1;
use dnc_proto::v1::explain_request::What;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::OperateApi;

/// The subject to explain. Exactly one parameter must be set.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ExplainParams {
    /// Explain the shard that stores this phone number.
    #[param(value_type = Option<PhoneText>, nullable = false)]
    phone_number: Option<String>,
    /// Explain this shard.
    #[param(nullable = false)]
    shard: Option<u32>,
    /// Explain this node.
    #[param(nullable = false)]
    node: Option<u64>,
}

/// Returns the routes that do not take an `Idempotency-Key`.
pub fn routes() -> OpenApiRouter<Arc<OperateApi>> {
    OpenApiRouter::new().routes(routes!(explain))
}

/// The routes that take an `Idempotency-Key`.
pub fn idempotent_routes() -> OpenApiRouter<Arc<OperateApi>> {
    OpenApiRouter::new().routes(routes!(drain))
}

/// Moves all replicas and leaderships off a node. Rejected immediately if no other node can take them.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/nodes/{id}/drain",
    operation_id = "drain_node",
    tag = "cluster",
    params(("id" = u64, Path, description = "The node ID."), IdempotencyKeyHeader),
    request_body = Option<v1::ApplyPlanRequest>,
    responses(
        (status = 202, description = "The plan is in progress.", body = v1::PlanStarted),
        (status = 404, description = "Node not found.")
    )
)]
pub async fn drain(
    State(api): State<Arc<OperateApi>>,
    call: Call,
    NamePath(node): NamePath,
    id: WriteId,
    OptionalBody(request): OptionalBody<v1::ApplyPlanRequest>,
) -> Result<(StatusCode, Json<v1::PlanStarted>), Problem> {
    let node = node.parse().map_err(|_| Problem::field("id", &InvalidField::new("id", "must be a numeric node ID")))?;
    let request_id = id.into_request_id(&request.request_id).map_err(Problem::in_body)?;
    let started = api.drain_node(&call, v1::DrainNodeRequest { node, throttle: request.throttle, request_id }).await;
    Ok((StatusCode::ACCEPTED, Json(started.map_err(|error| body_problem(error, &[]))?)))
}

/// Explains the state of a shard, a node or a phone number's shard, and what to do about it.
#[utoipa::path(
    get,
    path = "/api/v1/cluster/why",
    operation_id = "explain",
    tag = "cluster",
    params(ExplainParams),
    responses(
        (status = 200, description = "The explanation.", body = v1::Explanation),
        (status = 404, description = "Shard or node not found.")
    )
)]
pub async fn explain(
    State(api): State<Arc<OperateApi>>,
    call: Call,
    Params(params): Params<ExplainParams>,
) -> Result<Json<v1::Explanation>, Problem> {
    let subject = match (params.phone_number, params.shard, params.node) {
        (Some(number), None, None) => What::PhoneNumber(number),
        (None, Some(shard), None) => What::Shard(shard),
        (None, None, Some(node)) => What::Node(node),
        _ => return Err(Problem::malformed("specify exactly one of phone_number, shard and node")),
    };
    api.explain(&call, v1::ExplainRequest { what: Some(subject) }).await.map(Json).map_err(|error| {
        match error.0.invalid_field() {
            Some(invalid) if invalid.field == "phone_number" => {
                Problem::invalid_number("phone_number", &invalid.detail)
            }
            _ => body_problem(error, &[]),
        }
    })
}
