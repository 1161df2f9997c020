//! Locates the `dnc` binary under test, and verifies that it is up to date.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{env, fs};

use anyhow::{Context, Result, bail};

/// The environment variable that selects another binary, which is used without a staleness check.
pub const BINARY_ENV_VAR: &str = "DNC_TESTS_BINARY";

const BUILD_HINT: &str = "build it with: make debug, or make tools for the release profile";

/// Returns the path in [`BINARY_ENV_VAR`] if it is set. Otherwise looks where Cargo puts `dnc`: next to the current
/// executable, or one directory up.
pub fn dnc() -> Result<PathBuf> {
    if let Some(path) = env::var_os(BINARY_ENV_VAR) {
        let path = PathBuf::from(path);
        if !path.is_file() {
            bail!("{BINARY_ENV_VAR} names {}, which is not a file", path.display());
        }
        return Ok(path);
    }
    let current_exe = env::current_exe().context("find the running executable")?;
    // Test executables are in target/<profile>/deps, and binaries in target/<profile>.
    let found = current_exe.ancestors().skip(1).take(2).map(|dir| dir.join("dnc")).find(|path| path.is_file());
    let Some(path) = found else {
        bail!("there is no dnc binary beside {}; {BUILD_HINT}", current_exe.display());
    };
    if let Some(newer) = newer_source(&path)? {
        bail!("{} is older than {}; {BUILD_HINT}", path.display(), newer.display());
    }
    Ok(path)
}

/// Returns a source file that is newer than the binary, according to Cargo's dep-info file. Returns `None` if all are
/// older or that file is missing.
fn newer_source(binary: &Path) -> Result<Option<PathBuf>> {
    let built_at = modified(binary)?;
    let dep_info = binary.with_extension("d");
    let Ok(text) = fs::read_to_string(&dep_info) else {
        return Ok(None);
    };
    let sources = parse_dep_info(&text);
    for source in sources {
        // A deleted source is also a change, but Cargo reports that better.
        if let Ok(modified_at) = modified(&source)
            && modified_at > built_at
        {
            return Ok(Some(source));
        }
    }
    Ok(None)
}

fn modified(path: &Path) -> Result<SystemTime> {
    fs::metadata(path)
        .and_then(|m| m.modified())
        .with_context(|| format!("read the modification time of {}", path.display()))
}

/// Returns the prerequisites of a Makefile rule, in which spaces in names are escaped.
fn parse_dep_info(rule: &str) -> Vec<PathBuf> {
    let Some((_, prerequisites)) = rule.lines().next().and_then(|line| line.split_once(": ")) else {
        return Vec::new();
    };
    prerequisites.replace("\\ ", "\0").split_whitespace().map(|name| PathBuf::from(name.replace('\0', " "))).collect()
}

/// Whether `binary` says that it was built without optimization.
pub fn is_unoptimized(binary: &Path) -> bool {
    let version = crate::command::run(&binary.display().to_string(), &["version", "--output", "json"]);
    version
        .ok()
        .and_then(|json| json.parse::<serde_json::Value>().ok())
        .is_some_and(|version| version["optimized"] == false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn parses_dep_info() {
        assert_eq!(
            parse_dep_info("/t/dnc: /w/a.rs /w/b\\ c.rs\n"),
            [PathBuf::from("/w/a.rs"), PathBuf::from("/w/b c.rs")]
        );
        assert_eq!(parse_dep_info(""), Vec::<PathBuf>::new());
    }

    #[test]
    fn detects_stale_binary() {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let [binary, dep_info, source] = ["dnc", "dnc.d", "main.rs"].map(|f| dir.path().join(f));
        for path in [&binary, &source] {
            fs::write(path, "").expect("write the file");
        }
        fs::write(&dep_info, format!("{}: {}\n", binary.display(), source.display())).expect("write the file");
        let built_at = modified(&binary).expect("read the mtime");
        let set_mtime = |time| {
            fs::File::options().write(true).open(&source).and_then(|f| f.set_modified(time)).expect("set the mtime");
        };
        set_mtime(built_at - Duration::from_secs(1));
        assert_eq!(newer_source(&binary).expect("compare mtimes"), None);
        set_mtime(built_at + Duration::from_secs(1));
        assert_eq!(newer_source(&binary).expect("compare mtimes"), Some(source));
    }
}
