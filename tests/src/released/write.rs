//! Writes a release down: its interfaces, what it stores, and what it answers.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::{answers, commands, fill, folder, operations, tar};
use crate::cluster::{Dev, READY_LIMIT};
use crate::wait::until;
use crate::{command, http};

/// Formats in which opt-outs are exported, and their content types.
pub const EXPORTS: [(&str, &str); 2] = [("csv", "text/csv"), ("jsonl", "application/x-ndjson")];

/// A backup location with a change log, since 792088e1.
pub const CHANGE_LOG: &str = "change-log.tar.gz";

/// Creates the directory of a release from its binary and the .proto files of its commit.
pub async fn write(commit: &str, binary: &Path) -> Result<()> {
    let to = folder().join(commit);
    fs::create_dir(&to).with_context(|| format!("create {}", to.display()))?;
    let work = tempfile::tempdir()?;
    fs::create_dir(to.join("proto"))?;
    for protos in ["proto/proto", "consensus/proto"] {
        let repository = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let archive = work.path().join("proto.tar").display().to_string();
        command::run("git", &["-C", repository, "archive", "--output", &archive, &format!("{commit}:{protos}")])?;
        tar(Command::new("tar").args(["-xf", &archive, "-C"]).arg(to.join("proto")))?;
    }
    fs::write(to.join("cli.txt"), commands::write(&commands::of(binary)?))?;

    let [data, backups, log] = ["data", "backups", "change-log"].map(|name| work.path().join(name));
    fs::create_dir(&backups)?;
    fs::create_dir(&log)?;
    let cluster = Dev::start_with(binary, &data, &[("--backup-place", format!("file://{}", log.display()))]).await?;
    // The full backup that the log starts from is empty, so a restore must take everything from the log.
    until(READY_LIMIT, "the change log to start", || async {
        let status = http::get(cluster.rest(), "/api/v1/cluster/backups/status").await?.json()?;
        Ok(status["recovery_point"].as_str().filter(|time| !time.is_empty()).map(drop))
    })
    .await?;
    let document = http::get(cluster.rest(), "/api/v1/openapi.json").await?;
    fs::write(to.join("openapi.json"), &document.body)?;
    let questions = fill(cluster.rest()).await?;
    let mut answers = operations::fill(cluster.rest()).await?;
    answers.extend(answers::ask(cluster.rest(), questions).await?);
    operations::write_proof(cluster.rest(), &to).await?;
    fs::write(to.join("answers.jsonl"), answers::write(&answers)?)?;
    for (format, _) in EXPORTS {
        let path = format!("/api/v1/dnc/suppression/export?format={format}");
        fs::write(to.join(format!("opt-outs.{format}")), http::get(cluster.rest(), &path).await?.body)?;
    }
    let place = json!({ "place": format!("file://{}", backups.display()) });
    let made = http::post(cluster.rest(), "/api/v1/cluster/backups", &place).await?;
    ensure!(made.status == 200, "make a backup: {} {}", made.status, made.text());
    cluster.end().await?;
    for (archive, name) in [("data.tar.gz", "data"), ("backup.tar.gz", "backups"), (CHANGE_LOG, "change-log")] {
        // RocksDB's own logs are no data.
        tar(Command::new("tar")
            .args(["--exclude=LOG*", "-czf"])
            .arg(to.join(archive))
            .arg("-C")
            .arg(work.path())
            .arg(name))?;
    }
    Ok(())
}
