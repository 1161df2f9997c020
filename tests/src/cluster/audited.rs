//! A cluster with an audit log.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{ClusterEnv, Credentials, Placement, ProcessRef};
use crate::process::Role;

/// The name of the audit archive in the cluster's directory.
pub const ARCHIVE_DIR: &str = "archive";
const KEY_FILE: &str = "audit.key";

/// Wraps an environment to give all routers a shared audit archive (the `PLACE` setting is its URL) and a fixed 32-byte
/// key. The second field is the archiving interval in seconds.
pub struct WithAuditLog<E>(pub E, pub u32);

impl<E: ClusterEnv> ClusterEnv for WithAuditLog<E> {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.0.place(process, data_dir)?;
        if process.role == Role::Router {
            let (archive, key_file) = (data_dir.with_file_name(ARCHIVE_DIR), data_dir.with_file_name(KEY_FILE));
            std::fs::create_dir_all(&archive)?;
            std::fs::write(&key_file, "07".repeat(32))?;
            placement.options.env_vars.extend([
                ("DNC_AUDIT__PLACE".into(), format!("file://{}", archive.display())),
                ("DNC_AUDIT__KEY_FILE".into(), key_file.display().to_string()),
                ("DNC_AUDIT__EVERY_S".into(), self.1.to_string()),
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
