//! The recovery file: the backup location, and every key that a restore needs.
//!
//! It has no cluster ID, so that it stays valid after a restore, which gives the cluster a new one.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use dnc_core::base::failure::InvalidField;
use dnc_keyring::Keyring;
use dnc_remote::StorageAccess;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::directory::MAX_URLS;
use crate::public_name::PublicName;
use crate::{ServerDir, ServerState, write_file};

const FORMAT: u32 = 1;
const KEY_FILES: [&str; 3] = ["audit.key", "backup.key", "secret.key"];
/// With the same CA, dialers trust the restored server.
const CA_FILE: &str = "ca.key";

#[derive(Serialize, Deserialize)]
pub struct RecoveryFile {
    dnc_recovery_file: u32,
    pub storage: StorageAccess,
    /// Where the server and its predecessors respond while they are running.
    #[serde(default)]
    pub urls: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) public_name: Option<PublicName>,
    files: BTreeMap<String, String>,
}

impl RecoveryFile {
    pub async fn read(dir: &ServerDir) -> io::Result<Self> {
        let mut files = BTreeMap::new();
        for name in KEY_FILES.into_iter().chain([CA_FILE]) {
            files.insert(name.into(), tokio::fs::read_to_string(dir.cluster_path().join(name)).await?);
        }
        let ServerState { urls, public_name, .. } = dir.state();
        Ok(Self { dnc_recovery_file: FORMAT, storage: dir.access(), urls, public_name, files })
    }

    pub(crate) fn with_storage(self, storage: StorageAccess) -> Self {
        Self { storage, ..self }
    }

    /// The text of `audit.key`, `backup.key`, `secret.key` and `ca.key`, by name. The last has the CA's certificate too.
    pub fn key_files(&self) -> &BTreeMap<String, String> {
        &self.files
    }

    /// Rejects a file with which the server could not start.
    pub fn parse(text: &str) -> Result<Self, InvalidField> {
        let is_valid = |file: &Self| {
            file.dnc_recovery_file == FORMAT
                && file.urls.len() <= MAX_URLS
                && file.files.len() == KEY_FILES.len() + 1
                && file.files.get(CA_FILE).is_some_and(|pem| dnc_tls::issue::Authority::open(pem, pem).is_ok())
                && KEY_FILES
                    .iter()
                    .all(|name| file.files.get(*name).is_some_and(|text| Keyring::from_text(text).is_some()))
        };
        let file = serde_json::from_str(text.trim_start_matches('\u{feff}')).ok().filter(is_valid);
        file.ok_or_else(|| InvalidField::new("recovery_file", "is damaged, or is not a recovery file of this release"))
    }

    pub fn backup_keys(&self) -> Keyring {
        self.files.get("backup.key").and_then(|text| Keyring::from_text(text)).unwrap_or_default()
    }

    pub fn to_json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }

    pub fn fingerprint(&self) -> String {
        dnc_core::hex(&Sha256::digest(self.to_json()))
    }

    pub fn write_keys(&self, dir: &Path) -> io::Result<()> {
        std::fs::create_dir(dir)?;
        self.files.iter().try_for_each(|(name, text)| write_file(&dir.join(name), text))
    }
}
