//! The directories of `src/` import in one direction.

use std::fs;
use std::path::{Path, PathBuf};

/// Each directory may import from those before it. Any may use `codec`, whose frozen formats name the current types.
const LAYERS: [&str; 8] = ["base", "number", "policy", "registry", "optouts", "catalog", "verdict", "shard"];

fn source_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).expect("list the directory").map(|entry| entry.expect("read the entry").path()).collect()
}

/// The Rust files at or below `path`, except for tests.
fn source_files(path: &Path) -> Vec<PathBuf> {
    if path.is_dir() {
        return entries(path).iter().flat_map(|entry| source_files(entry)).collect();
    }
    let is_source = path.extension().is_some_and(|extension| extension == "rs") && !path.ends_with("tests.rs");
    if is_source { vec![path.to_path_buf()] } else { Vec::new() }
}

#[test]
fn every_module_is_in_a_layer() {
    for entry in entries(&source_dir()) {
        let is_known = LAYERS.iter().chain(&["codec", "lib.rs"]).any(|name| entry.ends_with(name));
        assert!(is_known, "{} is in no layer", entry.display());
    }
}

#[test]
fn no_layer_imports_from_a_later_one() {
    for (index, layer) in LAYERS.iter().enumerate() {
        for file in source_files(&source_dir().join(layer)) {
            let text = fs::read_to_string(&file).expect("read the file");
            let code = text.lines().take_while(|line| *line != "mod tests {");
            for line in code.filter(|line| !line.trim_start().starts_with("//")) {
                let later = LAYERS[index + 1..].iter().find(|later| line.contains(&format!("crate::{later}")));
                assert_eq!(later, None, "{}: {line}", file.display());
            }
        }
    }
}
