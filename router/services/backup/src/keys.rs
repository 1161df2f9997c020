//! Tracks which backup key the operator has saved. A key file that was overwritten encrypts new backups with a key that
//! exists only on the routers, so that those backups would be lost together with the cluster.

use std::time::Duration;

use dnc_cluster::commit;
use dnc_core::base::release::LEVEL_6;
use dnc_core::catalog::Change;
use dnc_proto::v1;
use tokio::time::Instant;

use crate::store::{BackupStore, load_keys, newest_key_name};
use crate::{Backups, Error};

const FIRST_KEY_TIMEOUT: Duration = Duration::from_secs(2);

impl Backups {
    /// Records the first key, which also tells a shard recovery that the cluster has a change log. It does not open the
    /// location, because a log that is unreachable now still exists.
    pub(crate) async fn record_first_key(&self) -> Result<(), Error> {
        let catalog = &self.cluster.snapshot().catalog;
        if catalog.level >= LEVEL_6 && catalog.backup_key.is_none() {
            let change = Change::SetBackupKey { key: newest_key_name(&load_keys(&self.options).await?) };
            // The log must advance without the meta group too. Its next round tries again.
            let _ = commit::propose(&self.cluster, &change, Instant::now() + FIRST_KEY_TIMEOUT).await;
        }
        Ok(())
    }

    /// Records a new key in a file that still has the saved one. Only the log's writer does, because the routers' files
    /// differ during a rotation.
    pub(crate) async fn record_rotation(&self, store: &BackupStore) -> Result<(), Error> {
        let (catalog, key) = (&self.cluster.snapshot().catalog, store.encryption_key_name());
        if catalog.backup_key.as_ref().is_some_and(|saved| *saved != key && store.has_key(saved)) {
            commit::propose(&self.cluster, &Change::SetBackupKey { key }, commit::deadline()).await?;
        }
        Ok(())
    }

    /// Records that the operator has saved the key that this router now encrypts with.
    pub async fn confirm_key(&self) -> Result<v1::BackupKeyConfirmed, Error> {
        let key = self.open_own().await?.encryption_key_name();
        commit::propose(&self.cluster, &Change::SetBackupKey { key: key.clone() }, commit::deadline()).await?;
        tracing::warn!(key, "an operator confirmed that the backup key is saved");
        self.status.lock().lost_key = None;
        Ok(v1::BackupKeyConfirmed { key })
    }
}
