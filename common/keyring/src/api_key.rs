//! Generates API keys, and reads them from files.

use std::path::{Path, PathBuf};

use dnc_core::access::{ApiKey, BadApiKey};
use rand::Rng;

/// Most bytes of a key file that are read: much more than a key has.
const MAX_FILE: usize = 4_096;

/// The key of the first admin cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BadAdminKey {
    /// The file cannot be read.
    #[error("failed to read the key file {}", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// The file holds something else.
    #[error("the key file {} does not contain a valid API key", .0.display())]
    Form(PathBuf, #[source] BadApiKey),
}

/// Reads the one key that a file holds; none if the file has no name.
pub fn read_key(file: &Path) -> Result<Option<ApiKey>, BadAdminKey> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    let text = std::fs::read_to_string(file).map_err(|why| BadAdminKey::Read(file.into(), why))?;
    let key = if text.len() > MAX_FILE { Err(BadApiKey::Form) } else { text.trim().parse() };
    key.map(Some).map_err(|why| BadAdminKey::Form(file.into(), why))
}

/// A new key.
pub fn generate() -> ApiKey {
    ApiKey::from_random(rand::rng().random_iter())
}
