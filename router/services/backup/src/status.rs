//! What a router knows about its backup location. `dnc doctor` derives its findings from this.

use std::collections::{BTreeMap, BTreeSet};

use crate::change_log::LogCorruption;

/// The state of the configured backup location, as this router sees it.
#[derive(Clone, Debug, Default)]
pub struct BackupStatus {
    /// Whether this router has a backup location.
    pub is_configured: bool,
    /// When this router started to expect a change log. `None` during a restore, and below feature level 5.
    pub expected_since_ms: Option<u64>,
    /// The time up to which a restore would be complete; `None` before the first backup.
    pub recovery_point_ms: Option<u64>,
    /// The number of changes of opt-outs and exemptions in the change log.
    pub logged_changes: u64,
    /// The revision of the catalog in the change log.
    pub logged_revision: u64,
    /// By source cluster, what this process's last restore or merge left out.
    pub restore_gaps: BTreeMap<u128, RestoreGaps>,
    /// Why this router last failed to read or write the change log.
    pub log_problem: Option<String>,
    /// The result of this router's last integrity check.
    pub integrity: Integrity,
    /// The last damage, even if a newer backup has made it harmless, and when it was found, in Unix milliseconds.
    pub last_damage: Option<(Damage, u64)>,
    /// The name of the saved backup key, if this router's key file no longer has it.
    pub lost_key: Option<String>,
    /// Why an empty cluster cannot determine whether it replaces another one.
    pub search_obstacle: Option<SearchObstacle>,
    /// Why this router's last scheduled backup failed.
    pub backup_problem: Option<String>,
    /// Why the files of lead lists are not being copied to the location.
    pub lead_list_problem: Option<String>,
    /// Why this router last failed to replay the change log on recovered shards.
    pub replay_problem: Option<String>,
    /// Unrelated clusters with backups in the location.
    pub other_clusters: BTreeSet<String>,
    /// The clusters that this one replaces, and whose change logs are in the location.
    pub replaced: BTreeMap<u128, ReplacedCluster>,
}

#[derive(Clone, Debug, Default)]
pub struct RestoreGaps {
    /// The source's catalog revision that was read.
    pub revision: u64,
    /// Names each of the source's users and keys that is missing or differs.
    pub access: Vec<String>,
    /// The count of later exemptions and opt-out removals, which a merge does not apply.
    pub skipped_entries: u64,
}

/// Whether a restore from the location would be whole.
#[derive(Clone, Debug, Default)]
pub enum Integrity {
    #[default]
    Unchecked,
    Intact,
    /// `backup` is the name of the newest full backup, if there is one.
    Damaged {
        backup: Option<String>,
        damage: Damage,
    },
    /// The last `failures` checks could not read the location.
    Unreadable {
        reason: String,
        failures: u32,
    },
}

/// Why a restore would fail or lose data.
#[derive(Clone, Debug)]
pub enum Damage {
    /// There is no full backup that the change log continues.
    NoBackup,
    /// A file of the newest full backup is missing or corrupt.
    File {
        file: String,
        reason: String,
    },
    /// The backup or its log is encrypted with this key, which the router lacks.
    MissingKey(String),
    /// The key file cannot be read. Contains the error message.
    KeyFile(String),
    Log(LogCorruption),
    /// The active list of this registry is missing or corrupt.
    List(String),
}

/// What an empty cluster must read to find out whether it replaces another one, and cannot.
#[derive(Clone, Debug)]
pub enum SearchObstacle {
    Archive,
    /// Contains the error message.
    Location(String),
}

/// A predecessor, as its change log shows it.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplacedCluster {
    /// Whether its log still advances, and it has not stopped serving.
    pub is_serving: bool,
    /// Whether every mark on it was lifted, so that it serves whenever it runs.
    pub is_reinstated: bool,
    /// Whether its log could not be read. The other fields are then from the last read that succeeded.
    pub is_unreadable: bool,
    /// How many changes it has logged that this cluster has not restored.
    pub missing_changes: u64,
}

impl BackupStatus {
    pub(crate) fn observe(&mut self, head: &crate::change_log::Head) {
        (self.recovery_point_ms, self.logged_changes) =
            (Some(head.recovery_point_ms()), head.checkpoint.change_count());
        self.logged_revision = head.checkpoint.catalog_revision;
    }

    /// The age of the oldest change that the location may lack, in milliseconds.
    pub fn lag_ms(&self, now_ms: u64) -> Option<u64> {
        let complete_ms = match &self.integrity {
            Integrity::Damaged { damage: Damage::Log(corruption), .. } => Some(corruption.complete_through_ms),
            _ => self.recovery_point_ms,
        };
        // After the clock is set back, a stalled log is dated in the future.
        self.expected_since_ms.map(|since_ms| now_ms.abs_diff(complete_ms.unwrap_or(since_ms)))
    }

    /// Whether there may be nothing to restore from, however far the change log has been written.
    pub fn is_unrestorable(&self) -> bool {
        let is_damaged =
            matches!(&self.integrity, Integrity::Damaged { damage, .. } if !matches!(damage, Damage::Log(_)));
        self.expected_since_ms.is_some() && (is_damaged || self.lost_key.is_some())
    }
}

impl std::fmt::Display for Damage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Damage::NoBackup => f.write_str("the backup location has no usable full backup of this cluster"),
            Damage::File { file, reason } => write!(f, "file {file} of the newest full backup is damaged ({reason})"),
            Damage::MissingKey(key) => {
                write!(f, "the backup is encrypted with key {key}, which is not in backup.key_file")
            }
            Damage::KeyFile(error) => f.write_str(error),
            Damage::Log(LogCorruption { file: None, .. }) => f.write_str("the backup's change log lacks a file"),
            Damage::Log(LogCorruption { file: Some(file), .. }) => {
                write!(f, "the backup's change log has a corrupt file, {file}")
            }
            Damage::List(registry) => {
                write!(f, "the backup's copy of the list of registry {registry} is missing or corrupt")
            }
        }
    }
}
