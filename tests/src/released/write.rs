//! Writes the compatibility fixtures for a release: its interfaces, stored data and responses.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::{commands, fill, fixtures_root, operations, pack, responses, server, tar};
use crate::cluster::{DevCluster, READY_TIMEOUT};
use crate::wait::until;
use crate::{command, http};

/// Formats in which opt-outs are exported, and their content types.
pub const EXPORTS: [(&str, &str); 2] = [("csv", "text/csv"), ("jsonl", "application/x-ndjson")];

/// The fixture archive of a backup location (`place` in the API) with a change log. Releases since commit 792088e1 have
/// one.
pub const CHANGE_LOG: &str = "change-log.tar.gz";

/// Creates the directory of a release from its binary and the .proto files of its commit.
pub async fn write(commit: &str, binary: &Path) -> Result<()> {
    let out_dir = fixtures_root().join(commit);
    fs::create_dir(&out_dir).with_context(|| format!("create {}", out_dir.display()))?;
    let work_dir = tempfile::tempdir()?;
    fs::create_dir(out_dir.join("proto"))?;
    for protos in ["proto/proto", "consensus/proto"] {
        let repository = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let archive = work_dir.path().join("proto.tar").display().to_string();
        command::run("git", &["-C", repository, "archive", "--output", &archive, &format!("{commit}:{protos}")])?;
        tar(Command::new("tar").args(["-xf", &archive, "-C"]).arg(out_dir.join("proto")))?;
    }
    fs::write(out_dir.join("cli.txt"), commands::write(&commands::discover(binary)?))?;

    let [data, backups, log] = ["data", "backups", "change-log"].map(|name| work_dir.path().join(name));
    fs::create_dir(&backups)?;
    fs::create_dir(&log)?;
    let cluster =
        DevCluster::start_with(binary, &data, &[("--backup-place", format!("file://{}", log.display()))]).await?;
    // The full backup that the log starts from is empty, so a restore must take everything from the log.
    until(READY_TIMEOUT, "the change log to start", || async {
        let status = http::get(cluster.rest_addr(), "/api/v1/cluster/backups/status").await?.json()?;
        Ok(status["recovery_point"].as_str().filter(|time| !time.is_empty()).map(drop))
    })
    .await?;
    let document = http::get(cluster.rest_addr(), "/api/v1/openapi.json").await?;
    fs::write(out_dir.join("openapi.json"), &document.body)?;
    let queries = fill(cluster.rest_addr()).await?;
    let mut responses = operations::fill(cluster.rest_addr()).await?;
    responses.extend(responses::record(cluster.rest_addr(), queries).await?);
    operations::write_proof(cluster.rest_addr(), &out_dir).await?;
    fs::write(out_dir.join("answers.jsonl"), responses::write(&responses)?)?;
    for (format, _) in EXPORTS {
        let path = format!("/api/v1/dnc/suppression/export?format={format}");
        fs::write(out_dir.join(format!("opt-outs.{format}")), http::get(cluster.rest_addr(), &path).await?.body)?;
    }
    let request = json!({ "place": format!("file://{}", backups.display()) });
    let response = http::post(cluster.rest_addr(), "/api/v1/cluster/backups", &request).await?;
    ensure!(response.status == 200, "create a backup: {} {}", response.status, response.text());
    cluster.stop().await?;
    for (archive, name) in [("data.tar.gz", "data"), ("backup.tar.gz", "backups"), (CHANGE_LOG, "change-log")] {
        pack(work_dir.path(), name, &out_dir.join(archive))?;
    }
    server::write(binary, &out_dir).await
}
