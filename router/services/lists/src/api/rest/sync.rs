//! The routes that start syncs (list downloads). The HTTP status depends on whether the syncs have finished, in which
//! case `ended` has each one's final record.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use dnc_api::Call;
use dnc_api::rest::{NamePath, Params, Problem, RegistryPath, parameter_problem};
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ListsApi;

/// The maximum of the `wait` parameter. Matches the limit in [`crate::sync`].
const MAX_WAIT_SECS: u16 = 10;

/// Query parameters for starting a sync.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct StartParams {
    /// How long to wait for the sync to finish, in seconds.
    #[serde(default)]
    #[param(maximum = 10)]
    wait: u16,
}

/// Returns the routes that start syncs.
pub fn routes() -> OpenApiRouter<Arc<ListsApi>> {
    OpenApiRouter::new().routes(routes!(start)).routes(routes!(federal)).routes(routes!(state))
}

/// Starts a sync, which downloads and imports a registry's lists.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/registries/{id}/sync",
    operation_id = "start_sync",
    tag = "import",
    params(RegistryPath, StartParams),
    responses(
        (status = 200, description = "The sync finished within `wait`.", body = v1::StartedSync),
        (status = 202, description = "The sync is running.", body = v1::StartedSync),
        (status = 404, description = "Registry not found."),
        (status = 409, description = "The registry has no source, is not active, or is already syncing."),
    )
)]
pub async fn start(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    NamePath(registry): NamePath,
    Params(params): Params<StartParams>,
) -> Result<(StatusCode, Json<Option<v1::StartedSync>>), Problem> {
    let request = v1::StartSyncRequest { registry, ..base_request(&params)? };
    let response = api.start_sync(&call, request).await.map_err(parameter_problem)?;
    Ok((status_code(&response), Json(response.started.into_iter().next())))
}

/// Starts a sync of all federal registries that have a source.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/sync/federal",
    operation_id = "start_federal_syncs",
    tag = "import",
    params(StartParams),
    responses(
        (status = 200, description = "All syncs finished within `wait`, or none was started.", body = v1::StartSyncResponse),
        (status = 202, description = "Some syncs are still running.", body = v1::StartSyncResponse),
        (status = 404, description = "No matching registry was found."),
    )
)]
pub async fn federal(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    Params(params): Params<StartParams>,
) -> Result<(StatusCode, Json<v1::StartSyncResponse>), Problem> {
    start_all(&api, &call, v1::StartSyncRequest { r#type: "federal".into(), ..base_request(&params)? }).await
}

/// Starts a sync of all of a state's registries that have a source.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/sync/state/{state}",
    operation_id = "start_state_syncs",
    tag = "import",
    params(
        ("state" = String, Path, description = "The state, as in the registries' `jurisdiction` \
            setting.", min_length = 1),
        StartParams,
    ),
    responses(
        (status = 200, description = "All syncs finished within `wait`, or none was started.", body = v1::StartSyncResponse),
        (status = 202, description = "Some syncs are still running.", body = v1::StartSyncResponse),
        (status = 404, description = "No matching registry was found."),
    )
)]
pub async fn state(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    NamePath(jurisdiction): NamePath,
    Params(params): Params<StartParams>,
) -> Result<(StatusCode, Json<v1::StartSyncResponse>), Problem> {
    start_all(&api, &call, v1::StartSyncRequest { r#type: "state".into(), jurisdiction, ..base_request(&params)? })
        .await
}

async fn start_all(
    api: &ListsApi,
    call: &Call,
    request: v1::StartSyncRequest,
) -> Result<(StatusCode, Json<v1::StartSyncResponse>), Problem> {
    let response = api.start_sync(call, request).await.map_err(parameter_problem)?;
    Ok((status_code(&response), Json(response)))
}

#[allow(clippy::result_large_err)] // `Problem` is the REST error response, built once per request.
fn base_request(params: &StartParams) -> Result<v1::StartSyncRequest, Problem> {
    if params.wait > MAX_WAIT_SECS {
        return Err(Problem::in_parameters(InvalidField::new("wait", format!("must be 0 to {MAX_WAIT_SECS}"))));
    }
    Ok(v1::StartSyncRequest { wait_ms: u32::from(params.wait) * 1_000, ..v1::StartSyncRequest::default() })
}

fn status_code(response: &v1::StartSyncResponse) -> StatusCode {
    let all_finished = response.started.iter().all(|started| started.ended.is_some());
    if all_finished { StatusCode::OK } else { StatusCode::ACCEPTED }
}
