//! Registry routes whose JSON differs from the RPC's messages.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use dnc_api::Call;
use dnc_api::rest::{Body, NamePath, Problem, RegistryPath, body_problem, parameter_problem};
use dnc_proto::json::{NewRegistry, RegistryBody, RegistryChange};
use dnc_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::registry_body;
use crate::ListsApi;

/// All versions of a registry, newest first.
#[derive(Serialize, ToSchema)]
pub struct Versions {
    registry: String,
    versions: Vec<v1::RegistryVersion>,
}

/// Returns the routes that create and update registries and list their versions.
pub fn routes() -> OpenApiRouter<Arc<ListsApi>> {
    OpenApiRouter::new().routes(routes!(create)).routes(routes!(patch, put)).routes(routes!(versions))
}

/// Lists the versions of a registry, newest first.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/registries/{id}/versions",
    operation_id = "list_versions",
    tag = "registry",
    params(RegistryPath),
    responses(
        (status = 200, description = "The versions.", body = Versions),
        (status = 404, description = "Registry not found."),
    )
)]
pub async fn versions(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    NamePath(name_or_id): NamePath,
) -> Result<Json<Versions>, Problem> {
    let result = api.get_registry(&call, v1::GetRegistryRequest { registry: name_or_id }).await;
    let v1::Registry { name, versions, .. } = result.map_err(parameter_problem)?;
    Ok(Json(Versions { registry: name, versions }))
}

/// Creates a registry. Retrying the same request returns the existing registry.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/registries",
    operation_id = "create_registry",
    tag = "registry",
    request_body = NewRegistry,
    responses(
        (status = 201, description = "The registry.", body = v1::Registry),
        (status = 409, description = "A different registry has this name, the registry limit is reached, or the \
            provider's API key cannot be stored."),
    )
)]
pub async fn create(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    Body(body): Body<RegistryBody>,
) -> Result<(StatusCode, Json<v1::Registry>), Problem> {
    let request = registry_body::create_request(body).map_err(Problem::in_body)?;
    Ok((
        StatusCode::CREATED,
        Json(api.create_registry(&call, request).await.map_err(|error| body_problem(error, &[]))?),
    ))
}

/// Updates a registry's settings. Omitted settings are unchanged.
#[utoipa::path(
    patch,
    path = "/api/v1/dnc/registries/{id}",
    operation_id = "change_registry",
    tag = "registry",
    params(RegistryPath),
    request_body = RegistryChange,
    responses(
        (status = 200, description = "The updated registry.", body = v1::Registry),
        (status = 404, description = "Registry not found."),
        (status = 409, description = "The registry's current state does not allow this change, or it was modified \
            concurrently."),
    )
)]
pub async fn patch(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    NamePath(name_or_id): NamePath,
    Body(body): Body<RegistryBody>,
) -> Result<Json<v1::Registry>, Problem> {
    update(&api, &call, name_or_id, body, /* replace */ false).await
}

/// Replaces a registry's settings. Omitted settings are reset to their defaults.
#[utoipa::path(
    put,
    path = "/api/v1/dnc/registries/{id}",
    operation_id = "replace_registry",
    tag = "registry",
    params(RegistryPath),
    request_body = RegistryChange,
    responses(
        (status = 200, description = "The updated registry.", body = v1::Registry),
        (status = 404, description = "Registry not found."),
        (status = 409, description = "The registry's current state does not allow this change, or it was modified \
            concurrently."),
    )
)]
pub async fn put(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    NamePath(name_or_id): NamePath,
    Body(body): Body<RegistryBody>,
) -> Result<Json<v1::Registry>, Problem> {
    update(&api, &call, name_or_id, body, /* replace */ true).await
}

async fn update(
    api: &ListsApi,
    call: &Call,
    registry: String,
    body: RegistryBody,
    replace: bool,
) -> Result<Json<v1::Registry>, Problem> {
    let request = registry_body::update_request(body, registry, replace).map_err(Problem::in_body)?;
    api.update_registry(call, request).await.map(Json).map_err(|error| body_problem(error, &[]))
}
