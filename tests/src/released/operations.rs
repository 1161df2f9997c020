//! Compatibility fixtures for the data that releases since 86115ed3 store in addition to [`fill`](super::fill()): API
//! keys, webhooks, a rollout and the audit log.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::fill::send_all;
use super::responses::{self, RecordedResponse, RestQuery};
use crate::wait::until;
use crate::{command, http};

/// The name of the fixture file with the proof of one audit record.
pub const PROOF_FILE: &str = "proof.json";

/// The name of the fixture file with the public key that verifies [`PROOF_FILE`].
pub const PUBLIC_KEY_FILE: &str = "public-key";

const REQUESTS: &str = include_str!("../../released/fill-operations.txt");

/// The query for the check and the call that the requests record for the tenant acme.
const RECORDS_PATH: &str = "audit/records?call_id=released-1";

/// The fields of a tenant's policies that change with the built-in law or the date.
const BUILT_IN_POLICY_FIELDS: [&str; 7] =
    ["version", "hours_rules", "consent_rules", "state_laws", "holidays", "notes", "diagnostics"];

/// How long the audit log may take to open, or to archive a record.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(90);

/// Adds this data to an already populated cluster that has an audit log. Returns the responses that later releases must
/// reproduce.
pub async fn fill(router: SocketAddr) -> Result<Vec<RecordedResponse>> {
    until(ARCHIVE_TIMEOUT, "the audit log to open", || async {
        Ok((get(router, "audit").await?["open"] == true).then_some(()))
    })
    .await?;
    // The outbound webhook points here, and it is paused before this listener closes.
    let receiver = TcpListener::bind("127.0.0.1:0").await?;
    send_all(router, &REQUESTS.replace("RECEIVER", &receiver.local_addr()?.to_string())).await?;
    until(ARCHIVE_TIMEOUT, "the check and the call to be archived", || async {
        Ok((get(router, RECORDS_PATH).await?["records"].as_array().map(Vec::len) == Some(2)).then_some(()))
    })
    .await?;

    // Each query, with the fields of its response that change over time.
    let queries: [(&str, &str, &[&str]); 16] = [
        ("history", "policies", &BUILT_IN_POLICY_FIELDS),
        ("history", "layouts", &[]),
        ("history", "history", &[]),
        ("history", "suppression?prefix=201", &[]),
        ("history", "exemptions/2015550182", &[]),
        ("history", "users", &[]),
        ("policies", "policies", &BUILT_IN_POLICY_FIELDS),
        ("policies", "exemptions/2015550161", &[]),
        ("policies", "suppression?prefix=201", &[]),
        ("policies", "check/2015550161?brand=south", &[]),
        ("default", "keys", &[]),
        ("default", "webhooks", &[]),
        ("small", "webhooks", &[]),
        ("small", "rollout", &["since"]),
        ("acme", "audit", &["entries", "archived_at", "waiting_changes"]),
        ("acme", RECORDS_PATH, &["behind"]),
    ];
    let mut responses = responses::record(router, queries.map(|(tenant, path, _)| query(tenant, path))).await?;
    for (response, (_, _, changing)) in responses.iter_mut().zip(queries) {
        response
            .body
            .as_object_mut()
            .context("the response is not a JSON object")?
            .retain(|name, _| !changing.contains(&name.as_str()));
    }
    Ok(responses)
}

/// Writes [`PROOF_FILE`] for the recorded check, and [`PUBLIC_KEY_FILE`], into a directory.
pub async fn write_proof(router: SocketAddr, dir: &Path) -> Result<()> {
    let records = get(router, RECORDS_PATH).await?;
    let check = records["records"].as_array().into_iter().flatten().find(|record| record["event"] == "check");
    let id = check.and_then(|record| record["id"].as_str()).context("the check was not recorded")?;
    fs::write(dir.join(PROOF_FILE), get(router, &format!("audit/records/{id}/proof")).await?.to_string())?;
    let status = get(router, "audit").await?;
    Ok(fs::write(dir.join(PUBLIC_KEY_FILE), status["public_key"].as_str().context("the status has no public key")?)?)
}

/// Verifies the proof in a directory with the binary and with the standalone script.
pub fn verify_proof(binary: &Path, dir: &Path, public_key: &str) -> Result<()> {
    let proof = dir.join(PROOF_FILE).display().to_string();
    command::run(&binary.display().to_string(), &["audit", "verify", &proof, "--public-key", public_key])?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/verify_proof.py");
    command::run("python3", &[script, &proof, public_key]).map(drop)
}

/// Fails unless the cluster's audit archive is intact.
pub async fn verify_archive(router: SocketAddr) -> Result<()> {
    let report = http::post(router, "/api/v1/dnc/audit/verify", &json!({})).await?.json()?;
    ensure!(report["intact"] == true && report["records"].as_u64() >= Some(2), "{report}");
    Ok(())
}

fn query(tenant: &str, path: &str) -> RestQuery {
    RestQuery { tenant: tenant.into(), path: format!("/api/v1/dnc/{path}") }
}

async fn get(router: SocketAddr, path: &str) -> Result<Value> {
    Ok(responses::record(router, [query("acme", path)]).await?.pop().context("no response was recorded")?.body)
}
