//! Finishes the replacement of a lost cluster, which involves the backups, the audit archive and the webhooks.

use std::time::Duration;

use dnc_api::{Call, Result};
use dnc_proto::v1;

use crate::{Error, OperateApi};

/// How long the routers get to open the log in the old cluster's archive.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(60);

impl OperateApi {
    /// Confirms the restore last, so that the first CLEAR is already in the audit log.
    pub(crate) async fn take_over(&self, call: &Call, _: v1::TakeOverRequest) -> Result<v1::TakenOver> {
        let replaced = self.backups.begin_take_over().await?;
        let catalog = &call.cluster.snapshot().catalog;
        if let Some(owner) = catalog.audit.awaited_archive {
            if !catalog.may_take_over_archive(owner) {
                return Err(Error::ForeignArchive(owner).into());
            }
            let opened = call.cluster.wait_for(ARCHIVE_TIMEOUT, |catalog| catalog.audit.log.is_some()).await;
            opened.map_err(|_| Error::ArchiveNotOpened)?;
        }
        let resumed_webhooks = self.webhooks.resume_restored().await?;
        Ok(v1::TakenOver {
            cluster_id: format!("{replaced:032x}"),
            audit_log_open: call.cluster.snapshot().catalog.audit.log.is_some(),
            resumed_webhooks,
            revision: self.backups.confirm_restore().await?.revision,
        })
    }
}
