//! Tests API keys across processes: the initial admin key, and revocation while a router cannot reach the meta group.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, READY_TIMEOUT};
use dnc_tests::process::Role;
use dnc_tests::{http, ports, wait};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use tonic::{Code, Request};

/// How long a new cluster may take to raise its feature level.
const FEATURE_LEVEL_TIMEOUT: Duration = Duration::from_secs(60);
/// Checks with the revoked key per router, divided among `CLIENTS_PER_ROUTER` concurrent clients.
const CHECKS_PER_ROUTER: usize = 5_000;
const CLIENTS_PER_ROUTER: usize = 10;

/// A cluster environment whose routers require API keys. Holds the path of the initial admin key file.
struct ApiKeyEnv(PathBuf);

// === impl ApiKeyEnv ===

impl ClusterEnv for ApiKeyEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == Role::Router {
            let file = self.0.display().to_string();
            let variables = [("DNC_AUTHENTICATION", "required".into()), ("DNC_ADMIN_KEY_FILE", file)];
            placement.options.env_vars.extend(variables.map(|(name, value)| (name.into(), value)));
        }
        Ok(placement)
    }
}

/// Sends a REST request with the API key `key` to one router. Fails unless the status is 2xx.
async fn call_rest(
    cluster: &Cluster,
    router: usize,
    (method, path): (&str, &str),
    key: &str,
    body: Value,
) -> Result<Value> {
    let authorization = format!("Bearer {key}");
    let headers = [("authorization", authorization.as_str()), ("content-type", "application/json")];
    let response = http::send(cluster.routers[router].http, method, path, &headers, body.to_string()).await?;
    ensure!((200..300).contains(&response.status), "{method} {path}: {} {}", response.status, response.text());
    response.json()
}

async fn check(client: &mut CheckServiceClient<Channel>, key: &str) -> Result<Code> {
    let message = v1::CheckRequest { phone_number: "2015550100".into(), ..v1::CheckRequest::default() };
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {key}").parse()?);
    Ok(client.check(request).await.map_or_else(|status| status.code(), |_| Code::Ok))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_router_rejects_key_after_revocation_is_acknowledged() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("admin.key");
    let created = Command::new(dnc()?).args(["key", "generate", "--out"]).arg(&file).output()?;
    ensure!(created.status.success(), "{created:?}");
    let admin_key = std::fs::read_to_string(&file)?.trim().to_owned();
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut ApiKeyEnv(file)).await?;
    wait::until(FEATURE_LEVEL_TIMEOUT, "all members to support API keys", || async {
        Ok((cluster.catalog().await?.level == MAX_FEATURE_LEVEL).then_some(()))
    })
    .await?;

    let new_key = json!({"name": "dialer", "role": "telephony"});
    let created = call_rest(&cluster, 0, ("POST", "/api/v1/dnc/keys"), &admin_key, new_key).await?;
    let key = created["secret"].as_str().context("the response has no key secret")?.to_owned();
    let id = created["key"]["id"].as_str().context("missing key ID")?.to_owned();

    // Give router 1 an unused meta address, so that it learns of catalog changes only from nodes.
    cluster.routers[1].set_flag("--meta", &ports::free()?.to_string())?;
    cluster.routers[1].restart(READY_TIMEOUT).await?;
    let mut clients = Vec::new();
    for router in 0..2 {
        for _ in 0..CLIENTS_PER_ROUTER {
            clients.push(CheckServiceClient::new(cluster.router(router).await?.channel()));
        }
    }
    for client in &mut clients {
        let code = check(client, &key).await?;
        ensure!(code == Code::Ok, "{code:?} before the key was revoked");
    }

    call_rest(&cluster, 0, ("DELETE", &format!("/api/v1/dnc/keys/{id}")), &admin_key, Value::Null).await?;
    let mut tasks = JoinSet::new();
    for mut client in clients {
        let key = key.clone();
        tasks.spawn(async move {
            for index in 0..CHECKS_PER_ROUTER / CLIENTS_PER_ROUTER {
                match check(&mut client, &key).await? {
                    Code::Unauthenticated => {}
                    code => bail!("{code:?} for check {index} after the revocation was acknowledged"),
                }
            }
            Ok(())
        });
    }
    tasks.join_all().await.into_iter().collect::<Result<()>>()?;
    // The isolated router also rejects the key for requests that query no shard.
    let stats = http::send(cluster.routers[1].http, "GET", "/api/v1/dnc/stats", &[("x-api-key", &key)], "").await?;
    ensure!(stats.status == 401, "{} {}", stats.status, stats.text());
    for router in &cluster.routers {
        ensure!(!router.log_text()?.contains("dnck_"), "a key is in a log");
    }
    cluster.passed()
}
