//! The compatibility fixture of `dnc server`, which releases since 5d333c09 have: a data directory with an admin, an API
//! key and an opt-out, and its recovery file.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::pack;
use crate::cluster::{DevCluster, READY_TIMEOUT};
use crate::http;
use crate::wait::until;

/// The fixture archive. It unpacks to [`DIRECTORY`], which contains `data/`, `api-key` and `recovery-file`.
pub const ARCHIVE: &str = "server.tar.gz";
pub const DIRECTORY: &str = "server";

const ADMIN_NAME: &str = "admin@example.com";
const ADMIN_PASSWORD: &str = "amber lantern drifts north quietly";
const OPTED_OUT: &str = "2015550190";

/// How long a restore, with its restart, may take on a busy machine.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(120);

/// Sets up a new server with `binary`, and writes [`ARCHIVE`] into `out_dir`.
pub async fn write(binary: &Path, out_dir: &Path) -> Result<()> {
    let work_dir = tempfile::tempdir()?;
    let dir = work_dir.path().join(DIRECTORY);
    let server = DevCluster::start_server(binary, &dir.join("data")).await?;
    let setup = json!({ "token": setup_token(&server).await?, "name": ADMIN_NAME, "password": ADMIN_PASSWORD });
    send(&server, "POST", "setup", None, &setup).await?;

    let admin_key = fs::read_to_string(dir.join("data/admin.key"))?;
    let admin_key = Some(admin_key.trim());
    let key = send(&server, "POST", "dnc/keys", admin_key, &json!({ "name": "dialer", "role": "telephony" })).await?;
    fs::write(dir.join("api-key"), key["secret"].as_str().context("the key has no secret")?)?;
    let opt_out = json!({ "phone_number": OPTED_OUT, "reason": "asked on a call", "added_by": "agent" });
    send(&server, "POST", "dnc/suppression", admin_key, &opt_out).await?;
    let recovery = send(&server, "POST", "cluster/server/recovery-file", admin_key, &json!({})).await?;
    fs::write(dir.join("recovery-file"), recovery["content"].as_str().context("the recovery file is empty")?)?;

    // Once the change log has started, a graceful stop writes the last changes to it.
    until(READY_TIMEOUT, "the change log to start", || async {
        let status = send(&server, "GET", "cluster/backups/status", admin_key, &Value::Null).await?;
        Ok(status["recovery_point"].as_str().filter(|time| !time.is_empty()).map(drop))
    })
    .await?;
    server.stop().await?;
    pack(work_dir.path(), DIRECTORY, &out_dir.join(ARCHIVE))
}

/// Restores a new server from the recovery file and the backups of an unpacked fixture.
pub async fn restore(server: &DevCluster, fixture: &Path) -> Result<()> {
    let request = json!({
        "token": setup_token(server).await?,
        "recovery_file": fs::read_to_string(fixture.join("recovery-file"))?,
        "location": fixture.join("data"),
    });
    send(server, "POST", "setup", None, &request).await.map(drop)
}

/// Fails unless the fixture's password signs in, and its API key finds the opt-out.
pub async fn verify(server: &DevCluster, fixture: &Path) -> Result<()> {
    let key = fs::read_to_string(fixture.join("api-key"))?;
    until(RESTORE_TIMEOUT, "the API key to find the opt-out", || async {
        let result = send(server, "GET", &format!("dnc/check/{OPTED_OUT}"), Some(&key), &Value::Null).await?;
        Ok((result["verdict"] == "LISTED").then_some(()))
    })
    .await?;
    let admin = json!({ "name": ADMIN_NAME, "password": ADMIN_PASSWORD });
    until(RESTORE_TIMEOUT, "the admin to sign in", || async {
        Ok(Some(send(server, "POST", "session/sign-in", None, &admin).await.map(drop)?))
    })
    .await
}

/// Waits for the setup link that a new server prints, and returns its token.
async fn setup_token(server: &DevCluster) -> Result<String> {
    until(READY_TIMEOUT, "the setup link", || async {
        let output = server.output()?;
        let token = output.split_once("/setup/").and_then(|(_, rest)| rest.split_once(char::is_whitespace));
        Ok(token.map(|(token, _)| token.to_owned()))
    })
    .await
}

async fn send(server: &DevCluster, method: &str, path: &str, key: Option<&str>, body: &Value) -> Result<Value> {
    let authorization = key.map(|key| format!("Bearer {key}"));
    let mut headers = vec![("content-type", "application/json")];
    headers.extend(authorization.as_deref().map(|value| ("authorization", value)));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = http::send(server.rest_addr(), method, &format!("/api/v1/{path}"), &headers, body).await?;
    ensure!(matches!(response.status, 200 | 201), "{method} {path}: {} {}", response.status, response.text());
    response.json()
}
