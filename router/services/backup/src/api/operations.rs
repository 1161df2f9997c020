//! Handlers for the backup and restore operations. In requests, `place` is the URL of a backup location.
//!
//! A *predecessor* is a lost cluster that this one replaces, and `start_fresh` abandons its data. The token
//! `predecessor_search_done` is canceled once the router has finished looking for one.

use dnc_api::grpc::{Responses, with_progress};
use dnc_api::{Call, Result};
use dnc_diagnostic::reason;
use dnc_proto::v1;

use crate::{BackupApi, Damage, Integrity};

impl BackupApi {
    /// Returns the backup service if the client may use `location`.
    pub(crate) fn authorized_backups(&self, call: &Call, location: &str) -> Result<crate::Backups> {
        self.backups.authorize(&call.principal()?, location)?;
        Ok(self.backups.clone())
    }

    pub(crate) async fn list_backups(&self, call: &Call, request: v1::ListBackupsRequest) -> Result<v1::BackupList> {
        Ok(self.authorized_backups(call, &request.place)?.list(&request.place).await?)
    }

    pub(crate) async fn start_fresh(&self, call: &Call, _: v1::StartFreshRequest) -> Result<v1::StartedFresh> {
        if !call.predecessor_search_done.is_cancelled() {
            return Err(crate::Error::NotReady.into());
        }
        Ok(self.backups.start_fresh().await?)
    }

    pub(crate) async fn get_backup_status(&self, _: &Call, _: v1::GetBackupStatusRequest) -> Result<v1::BackupStatus> {
        let status = self.backups.status();
        let damage = if let Integrity::Damaged { damage, .. } = &status.integrity { Some(damage) } else { None };
        let problems = [
            damage.map(|damage| reason!("backup_corrupt").warning(damage.to_string())),
            status.lost_key.as_ref().map(|key| {
                reason!("backup_key_changed", key).warning(format!("backup.key_file no longer has the saved key {key}"))
            }),
            // Reference: The change log cannot be written, so recent changes are not backed up; check the backup
            // location.
            status.log_problem.as_ref().map(|message| reason!("change_log_failing").warning(message)),
            (status.backup_problem.as_ref().or(status.lead_list_problem.as_ref()))
                .map(|message| reason!("backup_failing").warning(message)),
        ];
        let problems: Vec<_> = problems.into_iter().flatten().collect();
        let recovery_point_ms = match damage {
            None => status.recovery_point_ms,
            Some(Damage::Log(corruption)) => Some(corruption.complete_through_ms),
            Some(_) => None,
        };
        Ok(v1::BackupStatus {
            location: self.location.clone(),
            recovery_point: recovery_point_ms.map(dnc_clock::format_rfc3339).unwrap_or_default(),
            problems: dnc_diagnostic::messages(&problems),
            diagnostics: problems,
        })
    }

    pub(crate) async fn create_backup(
        &self,
        call: &Call,
        request: v1::CreateBackupRequest,
    ) -> Result<Responses<v1::BackupEvent>> {
        let backups = self.authorized_backups(call, &request.place)?;
        Ok(backup_events(async move |progress| backups.create(&request.place, &progress).await))
    }

    pub(crate) async fn verify_backup(
        &self,
        call: &Call,
        request: v1::VerifyBackupRequest,
    ) -> Result<Responses<v1::BackupEvent>> {
        let backups = self.authorized_backups(call, &request.place)?;
        Ok(backup_events(async move |progress| backups.verify(&request.place, &request.name, &progress).await))
    }

    pub(crate) async fn restore_backup(
        &self,
        call: &Call,
        request: v1::RestoreBackupRequest,
    ) -> Result<Responses<v1::BackupEvent>> {
        let (backups, principal) = (self.authorized_backups(call, &request.place)?, call.principal()?);
        Ok(backup_events(async move |progress| backups.restore(&principal, &request, &progress).await))
    }
}

fn backup_events<F>(work: impl FnOnce(crate::Progress) -> F + Send + 'static) -> Responses<v1::BackupEvent>
where
    F: Future<Output = std::result::Result<v1::BackupResult, crate::Error>> + Send,
{
    with_progress(async move |events| {
        let result = work(crate::Progress::new(events)).await?;
        Ok(v1::BackupEvent { event: Some(v1::backup_event::Event::Result(result)) })
    })
}
