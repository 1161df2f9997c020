//! What `dnc server` adds to a router: the setup behind its one-time link, the backup location, the recovery file and
//! a certificate for a public name.
//!
//! These settings are in a file in the data directory, because they are needed before there is a catalog. A new location
//! and a restore need a restart, which this crate asks for. Start at [`ServerDir`].

mod acme;
mod directory;
mod late_changes;
mod lineage;
mod public_name;
mod recovery;
mod relocation;
mod setup;
mod setup_link;
mod storage;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Call, Context, Error, Result, Service, Task};
use dnc_core::base::failure::FailureKind;
use dnc_diagnostic::reason;
use dnc_proto::v1;
use dnc_remote::SyncOptions;
use dnc_retry::{RetryPolicy, retry_until_done};

pub use self::directory::{Runtime, STATE_FILE, ServerDir, ServerState, write_file};
pub use self::public_name::RenewalFailure;
pub use self::recovery::RecoveryFile;

/// How long a change of the bucket's key waits for the backups to resume.
const RECOVERY_WAIT: Duration = Duration::from_secs(10);

dnc_proto::handlers!(standalone, StandaloneApi);

#[derive(Clone)]
pub struct StandaloneApi {
    /// `None` unless this is `dnc server`.
    pub dir: Option<ServerDir>,
    pub remote: SyncOptions,
    pub backups: dnc_backup::Backups,
    pub suppressions: dnc_optouts::suppress::Suppressions,
    pub users: dnc_tenants::users::Users,
}

impl Service for StandaloneApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.long.push(setup::routes().merge(lineage::routes()).with_state(self));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }

    fn tasks(&self, context: &Context) -> Vec<Task> {
        let Some(dir) = self.dir.clone() else { return Vec::new() };
        let (api, cluster) = (self.clone(), context.cluster.clone());
        let (stop, search_done) = (context.stop.clone(), context.predecessor_search_done.clone());
        let work = async move {
            let set_up = async {
                search_done.cancelled().await;
                api.initialize(&dir, &cluster).await;
                api.watch_late_changes(&dir, &cluster).await;
            };
            let moves = async {
                search_done.cancelled().await;
                dir.run_moves(&cluster).await;
            };
            tokio::join!(
                set_up,
                moves,
                api.watch_setup_link(&dir, &cluster),
                api.contact_peers(&dir, &cluster),
                dir.keep_certificate_renewed()
            );
        };
        vec![Box::pin(async move { _ = stop.run_until_cancelled(work).await })]
    }
}

impl StandaloneApi {
    fn dir(&self) -> Result<&ServerDir> {
        let message = "only `dnc server` has this; a cluster's routers have the settings backup.place and audit.place";
        // Reference: Only `dnc server` has this operation; a cluster's routers use their settings instead.
        self.dir.as_ref().ok_or_else(|| Error::of(FailureKind::NotFound, reason!("not_standalone").message(message)))
    }

    async fn get_server(&self, _: &Call, _: v1::GetServerRequest) -> Result<v1::ServerStorage> {
        let Some(dir) = &self.dir else { return Ok(Default::default()) };
        Ok(dir.storage().await)
    }

    async fn move_backups(&self, call: &Call, request: v1::MoveBackupsRequest) -> Result<v1::ServerStorage> {
        let dir = self.dir()?;
        call.require_admin()?;
        let (id, secret) = (&request.access_key_id, &request.secret_access_key);
        let (key, is_moving) = (storage::parse_key(id, secret)?, dir.state().next_storage.is_some());
        if dir.is_current(&request) && !request.abandon_current && (key.is_some() || is_moving) {
            if key.is_some() {
                dir.set_key(key).await?;
                record(call, "bucket_key_changed");
            }
            if is_moving {
                dir.update(|state| (state.next_storage, state.problem) = Default::default())
                    .await
                    .map_err(disk_error)?;
            }
            return Ok(dir.storage().await);
        }
        // The old location has the marks and the archive that these states depend on.
        if dir.state().is_restoring || call.cluster.snapshot().catalog.may_be_duplicate() {
            return Err(unusable("this server was replaced, or its restore is not confirmed yet"));
        }
        let is_lost = match dir.check_location(&self.remote).await {
            Err(problem) if !request.abandon_current => {
                let message = format!("{problem}. Reconnect it, or confirm that it is permanently lost");
                // Reference: The current backup location is not connected; reconnect it, or confirm that it is
                // permanently lost.
                return Err(Error::of(FailureKind::Precondition, reason!("location_disconnected").message(message)));
            }
            result => result.is_err(),
        };
        let target = storage::prepare(request, &self.remote).await?;
        let stored = if is_lost {
            dir.start_over_in(target).await
        } else {
            dir.update(|state| (state.next_storage, state.move_started_ms) = (Some(target), 0)).await
        };
        stored.map_err(disk_error)?;
        tracing::warn!(by = %call.principal()?, is_lost, "moving the backups; the server restarts when that is done");
        record(call, if is_lost { "backup_location_abandoned" } else { "backup_move_started" });
        if is_lost {
            dir.request_restart();
        }
        Ok(dir.storage().await)
    }

    async fn set_bucket_key(&self, call: &Call, request: v1::SetBucketKeyRequest) -> Result<v1::ServerStorage> {
        let dir = self.dir()?;
        call.require_admin()?;
        dir.set_key(storage::parse_key(&request.access_key_id, &request.secret_access_key)?).await?;
        record(call, "bucket_key_changed");
        // The console reads the status next, which should no longer blame the key.
        let has_recovered = || async {
            let status = self.backups.status();
            let is_failing = status.log_problem.or(status.backup_problem).is_some();
            if is_failing { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let recovery = retry_until_done(RetryPolicy::fixed(RECOVERY_WAIT / 50), has_recovered);
        let _ = tokio::time::timeout(RECOVERY_WAIT, recovery).await;
        Ok(dir.storage().await)
    }

    async fn confirm_not_replaced(
        &self,
        call: &Call,
        v1::ConfirmNotReplacedRequest { confirmed }: v1::ConfirmNotReplacedRequest,
    ) -> Result<v1::ServerStorage> {
        let dir = self.dir()?;
        call.require_admin()?;
        if dir.observations().is_confirmed_not_replaced.swap(confirmed, Ordering::Relaxed) != confirmed {
            tracing::warn!(by = %call.principal()?, confirmed, "changed the confirmation that no other server was restored");
            record(call, if confirmed { "not_replaced_confirmed" } else { "not_replaced_withdrawn" });
        }
        self.backups.refresh_guard().await;
        Ok(dir.storage().await)
    }

    async fn get_server_certificate(
        &self,
        call: &Call,
        _: v1::GetServerCertificateRequest,
    ) -> Result<v1::ServerCertificate> {
        let Some(dir) = &self.dir else { return Ok(Default::default()) };
        let mut certificate = dir.certificate().await;
        if call.principal()?.tenant.is_some() {
            certificate.problem.clear();
        }
        Ok(certificate)
    }

    async fn set_public_name(&self, call: &Call, request: v1::SetPublicNameRequest) -> Result<v1::ServerCertificate> {
        let dir = self.dir()?;
        call.require_admin()?;
        // A client that disconnects must not leave the order half done.
        let (owned, is_removal) = (dir.clone(), request.name.is_empty());
        let change = tokio::spawn(async move { owned.set_public_name(&request).await });
        change.await.map_err(|error| disk_error(error.into()))??;
        record(call, if is_removal { "public_name_removed" } else { "public_name_set" });
        Ok(dir.certificate().await)
    }

    async fn create_recovery_file(
        &self,
        call: &Call,
        _: v1::CreateRecoveryFileRequest,
    ) -> Result<v1::RecoveryDownload> {
        let dir = self.dir()?;
        call.require_admin()?;
        let file = RecoveryFile::read(dir).await.map_err(disk_error)?;
        let fingerprint = file.fingerprint();
        dir.update(|state| state.saved_recovery_file = fingerprint).await.map_err(disk_error)?;
        tracing::warn!(by = %call.principal()?, "the recovery file was downloaded");
        record(call, "recovery_file_downloaded");
        Ok(v1::RecoveryDownload { content: file.to_json() })
    }
}

/// Adds an admin's action to the audit log.
fn record(call: &Call, event: &str) {
    let outcome = dnc_proof::facts::RecordOutcome::new(event);
    call.pipeline.audit().record_action(None, &dnc_cluster::actor::current(), None, &outcome);
}

fn disk_error(error: std::io::Error) -> Error {
    Error::of(FailureKind::Internal, reason!("internal").message(format!("cannot use the data directory: {error}")))
}

fn unusable(cause: impl std::fmt::Display) -> Error {
    Error::of(
        FailureKind::Precondition,
        // Reference: The server cannot use this location, and the message says why.
        reason!("location_unusable").message(format!("cannot use this location: {cause}")),
    )
}
