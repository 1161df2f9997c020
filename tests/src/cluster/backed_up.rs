//! A cluster with an encrypted, continuous backup.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_proto::v1::ListBackupsRequest;
use jiff::Timestamp;

use super::{Cluster, ClusterEnv, Credentials, Placement, ProcessRef, RouterEndpoint};
use crate::process::Role;
use crate::wait::until;

/// The backup location and its key file, in the cluster's directory.
const BACKUP_DIR: &str = "backups";
const KEY_FILE: &str = "backup.key";
/// How long a change may take to reach the backup location.
const MAX_BACKUP_LAG: Duration = Duration::from_secs(30);

/// Wraps an environment to give all routers a shared backup location (`place` in settings and the API) and a fixed
/// 32-byte key.
pub struct WithBackup<E>(pub E);

impl<E: ClusterEnv> ClusterEnv for WithBackup<E> {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.0.place(process, data_dir)?;
        if process.role == Role::Router {
            let (backups, key_file) = (data_dir.with_file_name(BACKUP_DIR), data_dir.with_file_name(KEY_FILE));
            std::fs::create_dir_all(&backups)?;
            std::fs::write(&key_file, "09".repeat(32))?;
            placement.options.env_vars.extend([
                ("DNC_BACKUP__PLACE".into(), format!("file://{}", backups.display())),
                ("DNC_BACKUP__KEY_FILE".into(), key_file.display().to_string()),
            ]);
        }
        Ok(placement)
    }

    fn binary(&self) -> Result<PathBuf> {
        self.0.binary()
    }

    fn credentials(&self) -> Option<Credentials> {
        self.0.credentials()
    }
}

impl Cluster {
    /// The directory that contains the cluster's backups.
    pub fn backup_dir(&self) -> PathBuf {
        self.dir().join(BACKUP_DIR)
    }

    /// The backup directory as a `file://` URL.
    pub fn backup_url(&self) -> String {
        format!("file://{}", self.backup_dir().display())
    }

    /// The file that contains the backup encryption key.
    pub fn backup_key_file(&self) -> PathBuf {
        self.dir().join(KEY_FILE)
    }

    /// Waits until the backup location has everything that was acknowledged until now, and returns that time.
    pub async fn wait_backed_up(&self) -> Result<Timestamp> {
        self.wait_backed_up_in(&self.backup_url()).await
    }

    /// Like [`Self::wait_backed_up`], for a cluster whose routers write to `location`.
    pub async fn wait_backed_up_in(&self, location: &str) -> Result<Timestamp> {
        let (now, client) = (Timestamp::now(), RouterEndpoint::client(&self.router_endpoints())?);
        let id =
            format!("{:032x}", self.catalog().await?.bootstrap.context("the cluster is not bootstrapped")?.cluster);
        until(MAX_BACKUP_LAG, "the change log to catch up", || async {
            let logs = client.list_backups(ListBackupsRequest { place: location.into() }).await?.change_logs;
            let log = logs.iter().find(|log| log.cluster_id == id).context("there is no change log")?;
            Ok((log.complete_through.parse::<Timestamp>()? > now).then_some(now))
        })
        .await
    }

    /// Kills every process, and deletes the data of all meta voters and nodes. The audit archive and the backups
    /// remain.
    pub fn lose_all_data(&mut self) -> Result<()> {
        self.kill_all()?;
        for process in self.meta.iter().chain(&self.nodes) {
            std::fs::remove_dir_all(&process.data_dir)?;
            std::fs::create_dir(&process.data_dir)?;
        }
        Ok(())
    }
}
