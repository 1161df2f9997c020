//! REST handlers for backups. Each responds only when its operation has finished, and a client disconnect cancels the
//! operation.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use dnc_api::Call;
use dnc_api::rest::{Body, Params, Problem, parameter_problem};
use dnc_cluster::actor;
use dnc_proto::v1;
use serde::Deserialize;
use tokio::sync::mpsc;
use tracing::Instrument;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::{BackupApi, Error, Progress};

/// The backup location to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct LocationParams {
    /// The backup location: `file:///directory` on the router's machine, or `s3://bucket/path`.
    #[param(max_length = 2048, format = "backup-place")]
    place: String,
}

/// Returns the routes that list, create, verify and restore backups.
pub fn routes() -> OpenApiRouter<Arc<BackupApi>> {
    OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(verify)).routes(routes!(restore))
}

/// Lists the backups in a location, including incomplete ones.
#[utoipa::path(
    get,
    path = "/api/v1/cluster/backups",
    operation_id = "list_backups",
    tag = "cluster",
    params(LocationParams),
    responses((status = 200, description = "The backups, newest first.", body = v1::BackupList))
)]
pub async fn list(
    State(api): State<Arc<BackupApi>>,
    call: Call,
    Params(LocationParams { place }): Params<LocationParams>,
) -> Result<Json<v1::BackupList>, Problem> {
    api.list_backups(&call, v1::ListBackupsRequest { place })
        .await
        .map(Json)
        .map_err(|error| Problem::from_failure(&*error.0))
}

/// Creates an online backup that includes every write acknowledged before it started.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/backups",
    operation_id = "create_backup",
    tag = "cluster",
    request_body = v1::CreateBackupRequest,
    responses(
        (status = 200, description = "The backup is complete.", body = v1::BackupResult),
        (status = 409, description = "The backup cannot be written to this location, or the cluster is being restored.")
    )
)]
pub async fn create(
    State(api): State<Arc<BackupApi>>,
    call: Call,
    Body(request): Body<v1::CreateBackupRequest>,
) -> Result<Json<v1::BackupResult>, Problem> {
    let backups = api.authorized_backups(&call, &request.place).map_err(parameter_problem)?;
    run_in_task(async move |progress: Progress| backups.create(&request.place, &progress).await).await
}

/// Reads a backup and verifies its checksums.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/backups/verify",
    operation_id = "verify_backup",
    tag = "cluster",
    request_body = v1::VerifyBackupRequest,
    responses(
        (status = 200, description = "The backup is intact.", body = v1::BackupResult),
        (status = 404, description = "Backup not found."),
        (status = 409, description = "The backup is incomplete or corrupt. The error names the file.")
    )
)]
pub async fn verify(
    State(api): State<Arc<BackupApi>>,
    call: Call,
    Body(request): Body<v1::VerifyBackupRequest>,
) -> Result<Json<v1::BackupResult>, Problem> {
    let backups = api.authorized_backups(&call, &request.place).map_err(parameter_problem)?;
    run_in_task(async move |progress: Progress| backups.verify(&request.place, &request.name, &progress).await).await
}

/// Restores a backup into a newly bootstrapped cluster, and optionally replays the change log.
///
/// No check returns CLEAR until the restore is complete and you confirm that later opt-outs have been reapplied.
#[utoipa::path(
    post,
    path = "/api/v1/cluster/backups/restore",
    operation_id = "restore_backup",
    tag = "cluster",
    request_body = v1::RestoreBackupRequest,
    responses(
        (status = 200, description = "The backup is restored, and the cluster serves checks.", body = v1::BackupResult),
        (status = 404, description = "Backup not found."),
        (status = 409, description = "The cluster is not empty, or the backup is incomplete or corrupt.")
    )
)]
pub async fn restore(
    State(api): State<Arc<BackupApi>>,
    call: Call,
    Body(request): Body<v1::RestoreBackupRequest>,
) -> Result<Json<v1::BackupResult>, Problem> {
    let backups = api.authorized_backups(&call, &request.place).map_err(parameter_problem)?;
    let principal = call.principal().map_err(parameter_problem)?;
    run_in_task(async move |progress: Progress| backups.restore(&principal, &request, &progress).await).await
}

/// Runs `work` in its own task, so that it can stop cleanly if the client disconnects. Progress events are discarded.
async fn run_in_task<F>(work: impl FnOnce(Progress) -> F + Send + 'static) -> Result<Json<v1::BackupResult>, Problem>
where
    F: Future<Output = Result<v1::BackupResult, Error>> + Send,
{
    let (sender, _receiver) = mpsc::channel(1);
    let task = tokio::spawn(actor::inherit(async move { work(Progress::new(sender)).await }).in_current_span());
    let result = task.await.map_err(|_| Problem::from_failure(&Error::Unexpected))?;
    result.map(Json).map_err(|error| Problem::from_failure(&error))
}
