//! Tests mutual TLS between processes: plaintext is rejected, a certificate grants only its own role and address, and
//! certificates and CAs rotate while the cluster serves checks.

use std::path::Path;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::verdict::Verdict;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use dnc_proto::internal::{ChangeGroupRequest, GetCatalogRequest, ReplaceVoterRequest};
use dnc_proto::v1;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::tls::{self, issue_certificate, test_ca, trust};
use dnc_tests::cluster::{Cluster, ClusterSize, TlsEnv};
use dnc_tests::grpc::{forced_import_header, verdict};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use dnc_tests::{http, numbers};
use dnc_tls::{Role, Tls};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::transport::Endpoint;

/// How long a process may take to react to a change, such as new certificate files or a signal.
pub const REACTION_TIMEOUT: Duration = Duration::from_secs(30);
const CLUSTER_SIZE: ClusterSize = ClusterSize { meta: 3, nodes: 3, routers: 1 };

/// Clients that continuously send checks over gRPC and REST. None of the checks may fail.
pub struct BackgroundClients {
    stop: Arc<AtomicBool>,
    rounds: Arc<AtomicUsize>,
    tasks: Vec<JoinHandle<Result<()>>>,
}

impl BackgroundClients {
    pub async fn start(cluster: &Cluster, ca: &Path) -> Result<BackgroundClients> {
        let (ca, urls, rest) = (ca.to_owned(), cluster.tls_urls(), cluster.routers[0].http);
        let (listed, clear) = import_list(cluster, &Client::trusting(&urls, Some(&CaFile::new(&ca)))?).await?;
        let (stop, rounds) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let spawn_client = |_| {
            let (stop, rounds, listed, clear) = (stop.clone(), rounds.clone(), listed.clone(), clear.clone());
            let (ca, urls) = (ca.clone(), urls.clone());
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    // Reconnect in every round, because certificate changes affect only new connections.
                    let client = Client::trusting(&urls, Some(&CaFile::new(&ca)))?;
                    for _ in 0..20 {
                        ensure!(check(&client, &listed).await? == Verdict::Listed, "expected LISTED");
                        ensure!(check(&client, &clear).await? == Verdict::Clear, "expected CLEAR");
                    }
                    let response = http::get_tls(rest, &ca, &format!("/api/v1/dnc/check/{clear}")).await?;
                    ensure!(response.json()?["may_call"] == true, "{response:?}");
                    rounds.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            })
        };
        let tasks = (0..4).map(spawn_client).collect();
        Ok(BackgroundClients { stop, rounds, tasks })
    }

    /// Restarts a node, so that all of its connections are verified against the current CAs. Then stops the clients,
    /// and fails if any check failed.
    pub async fn restart_node_and_stop(self, cluster: &mut Cluster) -> Result<()> {
        cluster.nodes[0].terminate(REACTION_TIMEOUT).await?;
        cluster.nodes[0].spawn()?;
        cluster.nodes[0].wait_ready(REACTION_TIMEOUT * 2).await?;
        let min_rounds = self.rounds.load(Ordering::Relaxed) + self.tasks.len();
        until(REACTION_TIMEOUT, "more checks", async || {
            // A task that finished early has failed. Its error is returned below.
            Ok((self.rounds.load(Ordering::Relaxed) > min_rounds || self.tasks.iter().any(JoinHandle::is_finished))
                .then_some(()))
        })
        .await?;
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await?.context("no check may fail")?;
        }
        Ok(())
    }
}

async fn start() -> Result<(Cluster, TlsEnv)> {
    let mut env = TlsEnv::new()?;
    Ok((Cluster::start_in(CLUSTER_SIZE, &mut env).await?, env))
}

fn client(cluster: &Cluster) -> Result<Client> {
    Ok(Client::trusting(cluster.tls_urls(), Some(&CaFile::new(cluster.ca())))?)
}

/// Imports a list with 1 number. Returns that number and an unlisted one.
pub async fn import_list(cluster: &Cluster, client: &Client) -> Result<(String, String)> {
    let (listed, clear) = (numbers::number(301, 100), numbers::number(301, 101));
    let file = numbers::list_file(numbers::today(), 301, &[listed]);
    let path = cluster.dir().join(&file.name);
    std::fs::write(&path, file.text)?;
    client.import(forced_import_header("federal"), &[path], |_| {}).await?;
    Ok((listed.to_string(), clear.to_string()))
}

pub async fn check(client: &Client, number: &str) -> Result<Verdict> {
    let request = v1::CheckRequest { phone_number: number.into(), ..v1::CheckRequest::default() };
    verdict(&client.check(request).await?)
}

async fn run_cli(cluster: &Cluster, arguments: &[&str]) -> Result<Output> {
    let mut command = tokio::process::Command::new(dnc()?);
    command.args(arguments).env("DNC_ROUTER", cluster.tls_urls().join(",")).env("DNC_CA", cluster.ca());
    Ok(command.output().await?)
}

/// Waits until the log of `process` contains `message`.
pub async fn wait_for_log(process: &Process, message: &str) -> Result<()> {
    until(REACTION_TIMEOUT, &format!("{} to log {message:?}", process.name()), async || {
        Ok(process.log_text()?.contains(message).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_cluster_serves_requests_and_rejects_plaintext() -> Result<()> {
    let (cluster, _) = start().await?;
    let client = client(&cluster)?;
    let (listed, clear) = import_list(&cluster, &client).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed);
    ensure!(check(&client, &clear).await? == Verdict::Clear);
    let added = run_cli(&cluster, &["suppress", "add", &clear, "--reason", "asked", "--added-by", "tests"]).await?;
    ensure!(added.status.success(), "{added:?}");
    let checked = run_cli(&cluster, &["check", &clear]).await?;
    ensure!(
        checked.status.code() == Some(1) && String::from_utf8_lossy(&checked.stdout).contains("LISTED"),
        "{checked:?}"
    );
    let status = String::from_utf8(run_cli(&cluster, &["cluster", "status"]).await?.stdout)?;
    ensure!(status.contains("certificates: the first expires on 20"), "{status}");
    let plaintext = Client::new(cluster.router_urls())?;
    ensure!(check(&plaintext, &clear).await.is_err(), "a router accepted a plaintext request");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_and_ca_rotate_under_load_without_failed_checks() -> Result<()> {
    let (mut cluster, TlsEnv(old_ca)) = start().await?;
    let clients = BackgroundClients::start(&cluster, &cluster.ca()).await?;

    // Rotate in 3 steps: trust both CAs, issue all certificates from the new CA, and stop trusting the old one. The new
    // CA is valid for 60 days, and its certificates are recognizable by their 40-day validity.
    let new_ca = test_ca(60)?;
    for (_, data_dir) in cluster.data_dirs() {
        trust(&data_dir, &[&old_ca, &new_ca])?;
    }
    wait_for_certificate_count(&cluster, "ca", 2).await?;
    for (process, data_dir) in cluster.data_dirs() {
        issue_certificate(process, &data_dir, &new_ca, 40)?;
    }
    until(REACTION_TIMEOUT, "new certificates everywhere", async || {
        let metrics = all_metrics(&cluster).await?;
        Ok(metrics.iter().all(|text| days_until_expiry(text, "own").iter().all(|days| *days > 30)).then_some(()))
    })
    .await?;
    for (_, data_dir) in cluster.data_dirs() {
        trust(&data_dir, &[&new_ca])?;
    }
    wait_for_certificate_count(&cluster, "ca", 1).await?;

    clients.restart_node_and_stop(&mut cluster).await?;
    cluster.passed()
}

/// Fetches the metrics of every process.
pub async fn all_metrics(cluster: &Cluster) -> Result<Vec<String>> {
    let mut metrics = Vec::new();
    for process in cluster.meta.iter().chain(&cluster.nodes).chain(&cluster.routers) {
        metrics.push(process.get("/metrics").await?.text());
    }
    Ok(metrics)
}

/// Parses the days until expiry of each certificate of type `kind` from a process's metrics.
pub fn days_until_expiry(metrics: &str, kind: &str) -> Vec<u64> {
    let is_match = |line: &&str| {
        line.starts_with("dnc_certificate_expires_seconds") && line.contains(&format!("certificate=\"{kind}\""))
    };
    let seconds = metrics.lines().filter(is_match).filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
    seconds.map(|seconds| (seconds / 86_400.0) as u64).collect()
}

/// Waits until every process uses exactly `count` certificates of type `kind`.
pub async fn wait_for_certificate_count(cluster: &Cluster, kind: &str, count: usize) -> Result<()> {
    until(REACTION_TIMEOUT, &format!("{count} {kind} certificates in every process"), async || {
        Ok(all_metrics(cluster).await?.iter().all(|text| days_until_expiry(text, kind).len() == count).then_some(()))
    })
    .await
}

/// Loads the TLS identity in a process's data directory, as an attacker who stole its files could.
async fn load_identity(data_dir: &Path) -> Result<Tls> {
    Ok(Tls::load(&tls::tls_files(data_dir), &Role::ALL)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_certificate_cannot_impersonate_another_node_or_a_router() -> Result<()> {
    let (mut cluster, env) = start().await?;
    let stolen = load_identity(&cluster.nodes[0].data_dir).await?;
    let endpoint = |address| Endpoint::from_shared(format!("http://{address}"));

    let mut node = NodeServiceClient::new(stolen.channel(&endpoint(cluster.nodes[1].grpc)?, Role::Node));
    let rejection = node
        .get_catalog(GetCatalogRequest { newer_than: 0 })
        .await
        .err()
        .context("a node must not fetch the catalog from another node")?;
    ensure!(rejection.code() == Code::PermissionDenied, "{rejection}");
    let mut meta = MetaServiceClient::new(stolen.channel(&endpoint(cluster.meta[0].grpc)?, Role::Meta));
    let change = ReplaceVoterRequest { voter: 2, limit_ms: 1_000 };
    let rejection = meta.replace_voter(change).await.err().context("a node must not replace a voter")?;
    ensure!(rejection.code() == Code::PermissionDenied, "{rejection}");

    // A router's certificate cannot change the membership of a shard.
    let router = load_identity(&cluster.routers[0].data_dir).await?;
    let mut node = NodeServiceClient::new(router.channel(&endpoint(cluster.nodes[1].grpc)?, Role::Node));
    let rejection =
        node.change_group(ChangeGroupRequest::default()).await.err().context("only meta voters may change a group")?;
    ensure!(rejection.code() == Code::PermissionDenied, "{rejection}");

    // A node's certificate cannot start a router, or a node that advertises another node's address.
    let data_dir = cluster.nodes[0].data_dir.clone();
    let files = tls::tls_files(&data_dir);
    let flags = ["--tls-cert", "--tls-key", "--tls-ca"].into_iter().zip([&files.cert, &files.key, &files.ca]);
    let spool = cluster.dir().join("spool").display().to_string();
    let mut arguments: Vec<String> =
        ["router", "--meta", "127.0.0.1:1", "--spool-dir", &spool].map(String::from).to_vec();
    flags.for_each(|(flag, path)| arguments.extend([flag.to_owned(), path.display().to_string()]));
    let rejection = run_cli(&cluster, &arguments.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let stderr = String::from_utf8_lossy(&rejection.stderr);
    ensure!(stderr.contains("tls.cert identifies dnc://tests/node/node-0, but this process is a router"), "{stderr}");

    let victim = cluster.nodes[1].grpc.to_string();
    cluster.nodes[0].terminate(REACTION_TIMEOUT).await?;
    cluster.nodes[0].set_flag("--advertise", &victim)?;
    cluster.nodes[0].spawn()?;
    wait_for_log(&cluster.nodes[0], &format!("cannot act for the node at {victim}")).await?;
    drop(env);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn process_with_foreign_ca_cannot_join_and_logs_reason() -> Result<()> {
    let (mut cluster, _) = start().await?;
    let foreign_ca = test_ca(30)?;
    let (process, data_dir) = cluster.data_dirs().into_iter().next_back().context("the cluster has no router")?;
    cluster.routers[0].terminate(REACTION_TIMEOUT).await?;
    trust(&data_dir, &[&foreign_ca])?;
    issue_certificate(process, &data_dir, &foreign_ca, 20)?;
    cluster.routers[0].spawn()?;
    wait_for_log(&cluster.routers[0], "the peer's certificate is not signed by a trusted CA (tls.ca)").await?;
    if cluster.routers[0].get("/readyz").await?.status == 200 {
        bail!("the router is ready without having reached the cluster");
    }
    cluster.passed()
}
