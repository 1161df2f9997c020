//! Checks that the crates mandated by the project's requirements are in use (docs/contributing/adr/0032), that the shipped binary
//! has no test-only features, and that crates avoid forbidden dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use dnc_tests::command;
use figment::Figment;
use figment::providers::{Format, Toml};
use regex::Regex;

/// The required crates that belong in the binary. The 13th, criterion, is for benchmarks.
const REQUIRED: [&str; 12] = [
    "openraft",
    "tonic",
    "prost",
    "tokio",
    "rocksdb",
    "fastbloom",
    "hashring",
    "serde",
    "bincode",
    "tracing",
    "opentelemetry",
    "axum",
];

/// Every package in a build of `dnc-cli` alone, one per line: `NAME VERSION [(DIRECTORY)]|FEATURE,...`.
fn shipped_packages() -> Result<String> {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml");
    let flags = "tree --frozen --package dnc-cli --edges normal --prefix none --format {p}|{f} --manifest-path";
    command::run(env!("CARGO"), &flags.split(' ').chain([manifest]).collect::<Vec<_>>())
}

/// The directories of the workspace crates that are linked into the binary.
fn shipped_directories() -> Result<BTreeSet<PathBuf>> {
    let directory = Regex::new(r" \((/.*)\)\|")?;
    Ok(directory.captures_iter(&shipped_packages()?).map(|captures| PathBuf::from(&captures[1])).collect())
}

/// The Rust code under a directory, without test modules and comment lines.
fn read_code(directory: &Path) -> Result<String> {
    let mut all = String::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|stem| stem.to_string_lossy().ends_with("tests")) {
            continue;
        }
        if path.is_dir() {
            all += &read_code(&path)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            all += &without_tests(&fs::read_to_string(&path)?);
        }
    }
    Ok(all)
}

fn without_tests(source: &str) -> String {
    let product = source.split_once("#[cfg(test)]\nmod tests {").map_or(source, |(product, _)| product);
    product.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
}

fn refers_to(code: &str, name: &str) -> Result<bool> {
    Ok(Regex::new(&format!("(^|[^A-Za-z0-9_:]){name}::"))?.is_match(code))
}

/// Whether a shipped crate lists `name` in this table of its manifest and refers to it in this subdirectory.
fn is_used(crates: &BTreeSet<PathBuf>, name: &str, table: &str, subdirectory: &str) -> Result<bool> {
    for directory in crates {
        let manifest = Figment::from(Toml::file_exact(directory.join("Cargo.toml")));
        let sources = directory.join(subdirectory);
        if manifest.contains(&format!("{table}.{name}")) && sources.is_dir() && refers_to(&read_code(&sources)?, name)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[test]
fn every_required_crate_is_a_dependency_that_code_uses() -> Result<()> {
    let crates = shipped_directories()?;
    for name in REQUIRED {
        ensure!(
            is_used(&crates, name, "dependencies", "src")?,
            "no product code uses {name}; see docs/contributing/adr/0032"
        );
    }
    ensure!(is_used(&crates, "criterion", "dev-dependencies", "benches")?, "no benchmark uses criterion");
    Ok(())
}

#[test]
fn comments_tests_and_similar_names_do_not_count_as_use() -> Result<()> {
    let unused = "// fastbloom::A\nuse my_fastbloom::A;\nuse crate::fastbloom::A;\n#[cfg(test)]\nmod tests {\nuse fastbloom::A;\n}";
    ensure!(!refers_to(&without_tests(unused), "fastbloom")?);
    ensure!(refers_to(&without_tests("use fastbloom::A;\n"), "fastbloom")?);
    Ok(())
}

#[test]
fn the_shipped_binary_is_built_without_test_features() -> Result<()> {
    let packages = shipped_packages()?;
    let features: BTreeMap<&str, &str> =
        packages.lines().filter_map(|line| Some((line.split_once(' ')?.0, line.rsplit_once('|')?.1))).collect();
    let tokio = features.get("tokio").copied().unwrap_or_default();
    ensure!(tokio.contains("rt-multi-thread") && !tokio.contains("test-util"), "tokio has the features {tokio}");
    ensure!(!features.contains_key("dnc-tests"), "the test harness is linked into the binary");
    Ok(())
}

#[test]
fn the_check_path_the_server_and_client_commands_keep_their_dependencies_small() -> Result<()> {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml");
    for (package, forbidden) in [
        ("dnc-pipeline", "router/services/|parquet|calamine|opendal"),
        ("dnc-transport", "router/services/|dnc-console|dnc-integrations"),
        ("dnc-commands", "dnc-router |dnc-transport|dnc-node|dnc-meta |rocksdb"),
        ("dnc-router", "dnc-node|rocksdb|openraft"),
    ] {
        let flags = ["tree", "--frozen", "--edges", "normal", "--package", package, "--manifest-path", manifest];
        let tree = command::run(env!("CARGO"), &flags)?;
        let found = Regex::new(forbidden)?.find(&tree).map(|found| found.as_str());
        ensure!(found.is_none(), "{package} depends on {found:?}");
    }
    Ok(())
}
