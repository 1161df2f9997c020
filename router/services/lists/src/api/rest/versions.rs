//! REST routes that activate and roll back list versions. Unlike the RPCs, they also accept a registry's numeric ID.

use std::sync::Arc;

use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use dnc_api::Call;
use dnc_api::rest::{Params, Problem, RegistryPath, parameter_problem};
use dnc_core::registry::Registry;
use dnc_proto::v1;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ListsApi;
use crate::import::Error;

/// Returns the activation and rollback routes.
pub fn routes() -> OpenApiRouter<Arc<ListsApi>> {
    OpenApiRouter::new().routes(routes!(activate)).routes(routes!(roll_back))
}

/// Parameters of an activation.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ActivateParams {
    /// Activate the version even if it fails a safety check.
    #[serde(default)]
    force: bool,
}

/// Parameters of a rollback.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct RollBackParams {
    /// The active version to roll back from. Setting it makes the request idempotent.
    #[serde(default)]
    #[param(format = "uint64", maximum = 18_446_744_073_709_551_615_u64)]
    from: u64,
}

/// Activates a list version: one that a safety check held for review, or an earlier one.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/registries/{id}/versions/{version}/activate",
    operation_id = "activate_version",
    tag = "registry",
    params(
        RegistryPath,
        ("version" = u64, Path, description = "The version number.", format = "uint64", maximum = 18_446_744_073_709_551_615_u64),
        ActivateParams,
    ),
    responses(
        (status = 200, description = "The version is active on all shards.", body = v1::ActivateVersionResponse),
        (status = 404, description = "Registry or version not found."),
        (status = 409, description = "The version cannot be activated in its current state, or it fails a safety \
            check."),
    )
)]
pub async fn activate(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    path: Result<Path<(String, u64)>, PathRejection>,
    Params(params): Params<ActivateParams>,
) -> Result<Json<v1::ActivateVersionResponse>, Problem> {
    let Path((id, version)) = path.map_err(|_| invalid_path())?;
    let request =
        v1::ActivateVersionRequest { registry: find_registry(&call, &id)?.name, version, force: params.force };
    api.activate_version(&call, request).await.map(Json).map_err(parameter_problem)
}

/// Rolls a registry back to its previously active version.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/registries/{id}/rollback",
    operation_id = "roll_back_registry",
    tag = "registry",
    params(RegistryPath, RollBackParams),
    responses(
        (status = 200, description = "The version is active on all shards.", body = v1::ActivateVersionResponse),
        (status = 404, description = "Registry not found."),
        (status = 409, description = "There is no version to roll back to, or the active version is not `from`."),
    )
)]
pub async fn roll_back(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    path: Result<Path<String>, PathRejection>,
    Params(params): Params<RollBackParams>,
) -> Result<Json<v1::ActivateVersionResponse>, Problem> {
    let Path(id) = path.map_err(|_| invalid_path())?;
    let request = v1::RollbackRegistryRequest { registry: find_registry(&call, &id)?.name, from: params.from };
    api.rollback_registry(&call, request).await.map(Json).map_err(parameter_problem)
}

/// Finds a registry by name or numeric ID. A numeric name takes precedence over an ID.
#[allow(clippy::result_large_err)] // `Problem` is the REST error response, built once per request.
fn find_registry(call: &Call, id: &str) -> Result<Registry, Problem> {
    let snapshot = call.cluster.snapshot();
    let registry = crate::registries::find(&snapshot.catalog, id);
    registry.cloned().ok_or_else(|| Problem::from_failure(&Error::UnknownRegistry))
}

fn invalid_path() -> Problem {
    Problem::malformed("invalid path: the registry must be a name or an ID, and the version must be a number")
}
