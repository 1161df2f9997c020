//! The marks by which successors claim to have replaced the cluster that wrote a change log. Each successor has its own
//! file, which is never encrypted, so that a cluster with a wrong key file still finds it.

use serde::{Deserialize, Serialize};

use super::ChangeLog;
use crate::Error;

const MARK_SUFFIX: &str = ".json";
/// Exists once there is a mark. In a bucket, reading a file costs 8% of what a listing does.
const FLAG_FILE: &str = "any";

/// One successor's mark. The default is what an unreadable mark counts as: one that stops the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// When the successor decided that it replaces the cluster, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether that was inferred from the stalled change log, and not stated by an operator.
    pub is_inferred: bool,
    /// Whether an operator has overruled the mark, or the successor has withdrawn it.
    pub is_lifted: bool,
}

impl ChangeLog {
    /// Returns each successor's ID and mark.
    pub async fn marks(&self) -> Result<Vec<(u128, Mark)>, Error> {
        let (directory, mut marks) = (self.marks_dir(), Vec::new());
        for name in self.store.files(&directory).await?.iter().take(dnc_core::catalog::MAX_SUCCESSORS) {
            let Some(Ok(successor)) = name.strip_suffix(MARK_SUFFIX).map(|id| u128::from_str_radix(id, 16)) else {
                continue;
            };
            match self.store.read_plaintext(&directory, name).await {
                Ok(None) => {}
                Ok(Some(bytes)) => marks.push((successor, serde_json::from_slice(&bytes).unwrap_or_default())),
                Err(Error::Corrupt { .. }) => marks.push((successor, Mark::default())),
                Err(error) => return Err(error),
            }
        }
        Ok(marks)
    }

    /// Whether a successor of release 0.5 or later has written a mark.
    pub async fn has_marks(&self) -> Result<bool, Error> {
        Ok(self.store.size(&format!("{}/{FLAG_FILE}", self.marks_dir())).await?.is_some())
    }

    pub async fn mark_of(&self, successor: u128) -> Result<Option<Mark>, Error> {
        Ok(self.marks().await?.into_iter().find(|(id, _)| *id == successor).map(|(_, mark)| mark))
    }

    /// Writes or replaces a successor's mark.
    pub async fn write_mark(&self, successor: u128, mark: Mark) -> Result<(), Error> {
        let (directory, json) = (self.marks_dir(), serde_json::to_vec(&mark).expect("a mark should serialize to JSON"));
        self.store.prepare_dir(&self.directory).await?;
        self.store.prepare_dir(&directory).await?;
        if !self.store.is_directory() {
            self.store.put_plaintext(&directory, FLAG_FILE, b"\n").await?;
        }
        self.store.put_plaintext(&directory, &format!("{successor:032x}{MARK_SUFFIX}"), &json).await?;
        self.store.sync_dir(&self.directory).await
    }

    fn marks_dir(&self) -> String {
        format!("{}/replaced-by", self.directory)
    }
}
