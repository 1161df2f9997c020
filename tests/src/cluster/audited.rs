//! A cluster with an audit log.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::{Credentials, Place, Places, Victim};
use crate::process::Role;

/// The folder of the archive, and the file with its key, in the cluster's folder.
pub const ARCHIVE: &str = "archive";
const KEY_FILE: &str = "audit.key";

/// These places, and an archive for all routers, which they add to every so many seconds.
pub struct Audited<P>(pub P, pub u32);

impl<P: Places> Places for Audited<P> {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.0.place(process, data)?;
        if process.role == Role::Router {
            let (archive, key_file) = (data.with_file_name(ARCHIVE), data.with_file_name(KEY_FILE));
            std::fs::create_dir_all(&archive)?;
            std::fs::write(&key_file, "07".repeat(32))?;
            place.around.variables.extend([
                ("DNC_AUDIT__PLACE".into(), format!("file://{}", archive.display())),
                ("DNC_AUDIT__KEY_FILE".into(), key_file.display().to_string()),
                ("DNC_AUDIT__EVERY_S".into(), self.1.to_string()),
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
