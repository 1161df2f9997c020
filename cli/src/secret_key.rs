//! Secret keys that are generated once and stored in the data directory.

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Returns the path of the key file `name` in `dir`. If it is missing, creates it with a random key that only the owner
/// can read.
pub fn ensure_file(dir: &Path, name: &str) -> Result<PathBuf> {
    let path = dir.join(name);
    if path.exists() {
        return Ok(path);
    }
    // Write atomically: a key truncated by a crash would be rejected on every later start.
    let temp_path = dir.join(format!("{name}.new"));
    let create = || -> std::io::Result<()> {
        match std::fs::remove_file(&temp_path) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temp_path)?;
        writeln!(file, "{}", dnc_router::random_secret_key().as_str())?;
        file.sync_all()?;
        std::fs::rename(&temp_path, &path)?;
        std::fs::File::open(dir)?.sync_all()
    };
    create().with_context(|| format!("failed to create key file {}", path.display()))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn key_is_created_once_and_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = ensure_file(dir.path(), "a.key").unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(text.trim().len() == 64 && text.trim().bytes().all(|byte| byte.is_ascii_hexdigit()), "{text}");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(ensure_file(dir.path(), "a.key").unwrap(), path);
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        let other = tempfile::tempdir().unwrap();
        assert_ne!(std::fs::read_to_string(ensure_file(other.path(), "a.key").unwrap()).unwrap(), text);
    }
}
