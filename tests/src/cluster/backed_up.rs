//! A cluster with an encrypted, continuous backup.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_proto::v1::ListBackupsRequest;
use jiff::Timestamp;

use super::{Cluster, Contact, Credentials, Place, Places, Victim};
use crate::process::Role;
use crate::wait::until;

/// The backup location and its key file, in the cluster's directory.
const BACKUPS: &str = "backups";
const KEY_FILE: &str = "backup.key";
/// How long a change may take to reach the backup location.
const LAG_LIMIT: Duration = Duration::from_secs(30);

/// These places, and one backup location for all routers.
pub struct BackedUp<P>(pub P);

impl<P: Places> Places for BackedUp<P> {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.0.place(process, data)?;
        if process.role == Role::Router {
            let (backups, key_file) = (data.with_file_name(BACKUPS), data.with_file_name(KEY_FILE));
            std::fs::create_dir_all(&backups)?;
            std::fs::write(&key_file, "09".repeat(32))?;
            place.around.variables.extend([
                ("DNC_BACKUP__PLACE".into(), format!("file://{}", backups.display())),
                ("DNC_BACKUP__KEY_FILE".into(), key_file.display().to_string()),
            ]);
        }
        Ok(place)
    }

    fn binary(&self) -> Result<PathBuf> {
        self.0.binary()
    }

    fn credentials(&self) -> Option<Credentials> {
        self.0.credentials()
    }
}

impl Cluster {
    /// The directory of its backups.
    pub fn backup_directory(&self) -> PathBuf {
        self.folder().join(BACKUPS)
    }

    /// The same as a URL.
    pub fn backup_place(&self) -> String {
        format!("file://{}", self.backup_directory().display())
    }

    /// The file with the key of its backups.
    pub fn backup_key_file(&self) -> PathBuf {
        self.folder().join(KEY_FILE)
    }

    /// Waits until the backup location has everything that was acknowledged until now, and returns that time.
    pub async fn wait_backed_up(&self) -> Result<Timestamp> {
        let (now, client) = (Timestamp::now(), Contact::client(&self.contacts())?);
        let id = format!("{:032x}", self.catalog().await?.founding.context("the cluster is not bootstrapped")?.cluster);
        until(LAG_LIMIT, "the change log to catch up", || async {
            let logs = client.list_backups(ListBackupsRequest { place: self.backup_place() }).await?.change_logs;
            let log = logs.iter().find(|log| log.cluster_id == id).context("there is no change log")?;
            Ok((log.complete_through.parse::<Timestamp>()? > now).then_some(now))
        })
        .await
    }

    /// Kills every process, and deletes the data of all voters and nodes. The archive and the backups remain.
    pub fn lose_all_data(&mut self) -> Result<()> {
        self.kill_all()?;
        for process in self.meta.iter().chain(&self.nodes) {
            std::fs::remove_dir_all(&process.data)?;
            std::fs::create_dir(&process.data)?;
        }
        Ok(())
    }
}
