//! The setup behind the one-time link: creating the first admin, or restoring a lost server.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use dnc_api::rest::{Body, Problem, body_problem};
use dnc_api::{Call, Error, Result};
use dnc_backup::Progress;
use dnc_cluster::{SharedCluster, actor, commit};
use dnc_core::base::failure::FailureKind;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::access::{Principal, constant_time_eq};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::{Change, Fence};
use dnc_diagnostic::reason;
use dnc_optouts::suppress::SearchRequest;
use dnc_proto::v1;
use dnc_retry::{RetryPolicy, retry_until_done};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::recovery::RecoveryFile;
use crate::setup_link::{LIFETIME_MS, has_admin};
use crate::{ServerDir, StandaloneApi, disk_error, lineage, storage, unusable};

const RETRY_DELAY: Duration = Duration::from_secs(5);

/// One step of the setup. With only the token, nothing changes.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SetupStep {
    /// The part of the one-time link after the last slash.
    token: String,
    /// The name of the first admin.
    name: Option<String>,
    password: Option<String>,
    /// Instead, the text of a lost server's recovery file.
    recovery_file: Option<String>,
    /// Where its backups are now, if they have moved.
    location: Option<String>,
    /// The bucket's current key and endpoint, if they differ from those in the file.
    access_key_id: Option<String>,
    secret_access_key: Option<String>,
    endpoint: Option<String>,
}

/// The progress of the setup.
#[derive(Serialize, ToSchema)]
struct SetupStatus {
    /// `open`, `restoring` or `done`.
    state: &'static str,
    /// Why the restore has not succeeded so far. It is retried.
    problem: String,
}

pub fn routes() -> OpenApiRouter<Arc<StandaloneApi>> {
    OpenApiRouter::new().routes(routes!(set_up))
}

/// Creates the first admin of `dnc server`, or restores it.
#[utoipa::path(
    post,
    path = "/api/v1/setup",
    tag = "cluster",
    request_body = SetupStep,
    responses(
        (status = 200, description = "The progress.", body = SetupStatus),
        (status = 404, description = "This is not `dnc server`."),
        (status = 409, description = "The server is not empty, or the backups cannot be read."),
    )
)]
async fn set_up(
    State(api): State<Arc<StandaloneApi>>,
    call: Call,
    Body(step): Body<SetupStep>,
) -> std::result::Result<Json<SetupStatus>, Problem> {
    api.apply(&call, step).await.map(Json).map_err(|error| body_problem(error, &[]))
}

impl StandaloneApi {
    async fn apply(&self, call: &Call, step: SetupStep) -> Result<SetupStatus> {
        let cluster = &call.cluster;
        let (dir, is_change) = (self.dir()?, step.name.is_some() || step.recovery_file.is_some());
        let _exclusive = dir.lock_setup().await;
        let (state, status) = (dir.state(), |state| Ok(SetupStatus { state, problem: String::new() }));
        let is_done = state.setup_token.is_empty() || (has_admin(&cluster.snapshot().catalog) && !state.is_restoring);
        if is_done && !is_change {
            return status("done");
        }
        if is_done || !constant_time_eq(state.setup_token.as_bytes(), step.token.as_bytes()) {
            let message = "this setup link is wrong, or was already used";
            return Err(Error::of(FailureKind::Unauthenticated, reason!("invalid_link").message(message)));
        }
        if !state.is_restoring && !state.is_link_open(dnc_clock::now_ms()) {
            let message = "this setup link has expired; restart an empty server to get a new one, or create the first admin \
                with admin.key: dnc user add NAME --role admin --cluster-wide";
            return Err(Error::of(FailureKind::Unauthenticated, reason!("invalid_link").message(message)));
        }
        match (step.recovery_file, step.name) {
            (Some(text), _) => {
                self.require_empty(cluster).await?;
                let mut file = RecoveryFile::parse(&text)?;
                let [id, secret] = [step.access_key_id, step.secret_access_key].map(Option::unwrap_or_default);
                file.storage.key = storage::parse_key(&id, &secret)?.or(file.storage.key);
                lineage::require_stopped(dir, &file, cluster).await?;
                self.prepare_restore(dir, file, [step.location, step.endpoint]).await?;
                status("restoring")
            }
            _ if state.is_restoring => Ok(SetupStatus { state: "restoring", problem: state.problem }),
            (None, Some(name)) => {
                let browser =
                    dnc_tenants::users::Browser { address: call.ticket.client().address, devices: Vec::new() };
                self.users.create_admin(&name, &step.password.unwrap_or_default(), &browser).await?;
                dir.update(|state| state.setup_token.clear()).await.map_err(disk_error)?;
                status("done")
            }
            (None, None) => status("open"),
        }
    }

    pub(crate) async fn is_empty(&self, cluster: &SharedCluster) -> Result<bool> {
        let opt_outs =
            self.suppressions.search(DEFAULT_TENANT_ID, &SearchRequest { limit: 1, ..Default::default() }).await?;
        let catalog = &cluster.snapshot().catalog;
        let has_lists = catalog.registries.values().any(|registry| !registry.versions.is_empty());
        Ok(opt_outs.suppressions.is_empty() && !has_lists && catalog.rules.is_empty() && catalog.tenants.len() == 1)
    }

    /// A restore starts another cluster, in which this one's opt-outs would be missing.
    async fn require_empty(&self, cluster: &SharedCluster) -> Result<()> {
        if self.is_empty(cluster).await? {
            return Ok(());
        }
        let message = "this server already has data; restore on a server with an empty data directory";
        // Reference: The server already has data; restore on a server with an empty data directory.
        Err(Error::of(FailureKind::Precondition, reason!("server_not_empty").message(message)))
    }

    async fn prepare_restore(
        &self,
        dir: &ServerDir,
        mut file: RecoveryFile,
        [location, endpoint]: [Option<String>; 2],
    ) -> Result<()> {
        let (fingerprint, urls, public_name) = (file.fingerprint(), file.urls.clone(), file.public_name.clone());
        if let Some(endpoint) = endpoint.filter(|endpoint| !endpoint.is_empty()) {
            file.storage.endpoint = endpoint;
        }
        if let Some(location) = location.filter(|location| !location.is_empty()) {
            // People enter the directory that they chose, in which the server created its own.
            let (parent, own) = (storage::to_url(&location), file.storage.url.rsplit('/').next().unwrap_or_default());
            file.storage.url = format!("{parent}/{own}");
            if !matches!(
                storage::open_archive(&file.storage, &self.remote)?.read(storage::CHECKPOINT).await,
                Ok(Some(_))
            ) {
                file.storage.url = parent;
            }
        }
        let (access, archive) = (file.storage.clone(), storage::open_archive(&file.storage, &self.remote)?);
        // A lost server's data directory can have had the same path as this one.
        let is_own = access.url == storage::to_url(&dir.path().to_string_lossy());
        let checkpoint = archive.read(storage::CHECKPOINT).await.map_err(|error| match error {
            dnc_audit::Error::Storage { is_key_rejected: true, .. } => {
                let message = "the bucket rejects the key; enter its current access key ID and secret access key";
                // Reference: The backup bucket rejects the server's key; enter the current one.
                Error::of(FailureKind::Precondition, reason!("bucket_key_rejected").message(message))
            }
            error => unusable(error),
        });
        if is_own || checkpoint?.is_none() {
            return Err(unusable(format_args!(
                "{} has no backups of that server; connect its disk, enter where they are now, or use a newer recovery file",
                access.url
            )));
        }
        if let Some(new) = archive.read(storage::MOVED_FILE).await.map_err(unusable)? {
            return Err(unusable(format_args!(
                "these backups are outdated, because they were moved to {}; use the newer recovery file, or enter that location",
                String::from_utf8_lossy(&new)
            )));
        }
        let subdirectory = format!("restored-{:08x}", rand::random::<u32>());
        let path = dir.path().join(&subdirectory);
        let switch = async {
            tokio::task::spawn_blocking(move || file.write_keys(&path)).await??;
            dir.update(move |state| {
                (state.subdirectory, state.storage, state.saved_recovery_file) =
                    (subdirectory, Some(access), fingerprint);
                (state.is_restoring, state.needs_policies, state.problem) = (true, false, String::new());
                (state.urls, state.public_name) = (urls, public_name);
            })
            .await
        };
        switch.await.map_err(disk_error)?;
        dir.request_restart();
        Ok(())
    }

    /// Restores the backups, sets a new server's policies or closes an abandoned audit log, retrying until that succeeds.
    pub(crate) async fn initialize(&self, dir: &ServerDir, cluster: &SharedCluster) {
        let state = dir.state();
        if !state.is_restoring && !state.needs_policies && !state.needs_new_log {
            return;
        }
        let poll_cluster = || async {
            let is_ready = cluster.wait_for_level(LEVEL_6).await
                && dnc_cluster::can_serve(&cluster.snapshot().catalog)
                && cluster.snapshot().fence != Some(Fence::Starting);
            if is_ready { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        retry_until_done(RetryPolicy::fixed(RETRY_DELAY / 10), poll_cluster).await;
        let attempt = || async {
            // A newer recovery file takes effect only after the restart.
            if dir.state().subdirectory != state.subdirectory {
                return ControlFlow::Break(());
            }
            let result = actor::run_as("setup".into(), self.try_initialize(dir, cluster, state.is_restoring)).await;
            let Err(Error(error)) = result else { return ControlFlow::Break(()) };
            let problem = format!("the setup has not finished: {error}");
            if dir.state().problem != problem {
                let stored = dir.update(|state| state.problem = problem).await;
                tracing::warn!(%error, ?stored, "the setup has not finished; retrying");
            }
            ControlFlow::Continue(())
        };
        retry_until_done(RetryPolicy::fixed(RETRY_DELAY), attempt).await;
    }

    pub(crate) async fn restore_latest(&self, location: &str, options: v1::RestoreBackupRequest) -> Result<()> {
        let request = v1::RestoreBackupRequest { place: format!("{location}/backups"), latest: true, ..options };
        // A restore stops when its receiver is dropped.
        let (sender, _receiver) = tokio::sync::mpsc::channel(1);
        let result = self.backups.restore(&Principal::admin("setup"), &request, &Progress::new(sender)).await?;
        result.notes.iter().for_each(|note| tracing::warn!("restore: {note}"));
        Ok(())
    }

    async fn try_initialize(&self, dir: &ServerDir, cluster: &SharedCluster, is_restore: bool) -> Result<()> {
        let subdirectory = dir.state().subdirectory;
        if is_restore {
            self.restore_latest(
                &dir.access().url,
                v1::RestoreBackupRequest { with_keys: true, replaces: true, ..Default::default() },
            )
            .await?;
        } else if dir.state().needs_new_log {
            // The archiver then opens a new log, which starts with a gap.
            commit::propose(cluster, &Change::CloseAudit, commit::deadline()).await?;
        } else {
            let patch = v1::PoliciesPatch {
                hours: "enforce".into(),
                state_rules: "enforce".into(),
                enforce_recorded_voice: Some(true),
                ..Default::default()
            };
            dnc_tenants::Tenants::new(cluster.clone()).patch_policies(DEFAULT_TENANT_ID, &patch).await?;
        }
        let has_admin = has_admin(&cluster.snapshot().catalog);
        let finish = move |state: &mut crate::ServerState| {
            if state.subdirectory == subdirectory {
                (state.is_restoring, state.needs_policies, state.problem) = (false, false, String::new());
                state.needs_new_log = false;
                state.setup_token.retain(|_| !has_admin);
                if is_restore {
                    state.link_expires_ms = dnc_clock::now_ms() + LIFETIME_MS;
                }
            }
        };
        dir.update(finish).await.map_err(disk_error)
    }
}
