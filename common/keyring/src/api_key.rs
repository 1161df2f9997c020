//! Generates API keys, and reads them from files.

use std::path::{Path, PathBuf};

use dnc_core::catalog::access::{ApiKey, ParseApiKeyError};
use rand::Rng;

/// Size limit for a key file; far more than a key needs.
const MAX_FILE_BYTES: usize = 4_096;

/// Why an API key, such as the initial admin key, could not be read from its file.
#[derive(Debug, thiserror::Error)]
pub enum ApiKeyFileError {
    #[error("failed to read the key file {}", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    #[error("the key file {} does not contain a valid API key", .0.display())]
    Malformed(PathBuf, #[source] ParseApiKeyError),
}

/// Reads the single key in a file. Returns `None` if the path is empty.
pub fn read_key(file: &Path) -> Result<Option<ApiKey>, ApiKeyFileError> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    let text = std::fs::read_to_string(file).map_err(|error| ApiKeyFileError::Read(file.into(), error))?;
    let key = if text.len() > MAX_FILE_BYTES { Err(ParseApiKeyError::Format) } else { text.trim().parse() };
    key.map(Some).map_err(|error| ApiKeyFileError::Malformed(file.into(), error))
}

/// Generates a random API key.
pub fn generate() -> ApiKey {
    ApiKey::from_random(rand::rng().random_iter())
}
