//! Processes know each other by their certificates: nothing goes in the clear, nobody speaks in another one's name, and certificates and
//! CAs change while the cluster answers.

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
use dnc_tests::cluster::secured::{self, authority, certify, trust};
use dnc_tests::cluster::{Cluster, Secured, Size};
use dnc_tests::grpc::{replacing, verdict};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use dnc_tests::{http, numbers};
use dnc_tls::{Role, Tls};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::transport::Endpoint;

/// Time for what processes notice by themselves.
pub const NOTICE: Duration = Duration::from_secs(30);
const SMALL: Size = Size { meta: 3, nodes: 3, routers: 1 };

/// Callers over gRPC and REST who ask without a pause, and of whose checks none may fail.
pub struct Callers {
    stop: Arc<AtomicBool>,
    rounds: Arc<AtomicUsize>,
    tasks: Vec<JoinHandle<Result<()>>>,
}

impl Callers {
    pub async fn start(cluster: &Cluster, ca: &Path) -> Result<Callers> {
        let (ca, urls, rest) = (ca.to_owned(), cluster.secured_urls(), cluster.routers[0].http);
        let (listed, clear) = load(cluster, &Client::trusting(&urls, Some(&CaFile::new(&ca)))?).await?;
        let (stop, rounds) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let caller = |_| {
            let (stop, rounds, listed, clear) = (stop.clone(), rounds.clone(), listed.clone(), clear.clone());
            let (ca, urls) = (ca.clone(), urls.clone());
            tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    // Each round on a connection of its own, so that what counts from the next one on counts here.
                    let client = Client::trusting(&urls, Some(&CaFile::new(&ca)))?;
                    for _ in 0..20 {
                        ensure!(check(&client, &listed).await? == Verdict::Listed, "a listed number");
                        ensure!(check(&client, &clear).await? == Verdict::Clear, "a clear number");
                    }
                    let answer = http::get_secured(rest, &ca, &format!("/api/v1/dnc/check/{clear}")).await?;
                    ensure!(answer.json()?["may_call"] == true, "{answer:?}");
                    rounds.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            })
        };
        let tasks = (0..4).map(caller).collect();
        Ok(Callers { stop, rounds, tasks })
    }

    /// A node that starts has nothing but connections that are held against the CAs of now.
    pub async fn end_after_a_restart(self, cluster: &mut Cluster) -> Result<()> {
        cluster.nodes[0].terminate(NOTICE).await?;
        cluster.nodes[0].run()?;
        cluster.nodes[0].wait_ready(NOTICE * 2).await?;
        let enough = self.rounds.load(Ordering::Relaxed) + self.tasks.len();
        until(NOTICE, "more checks", async || {
            // One that has failed says why below.
            Ok((self.rounds.load(Ordering::Relaxed) > enough || self.tasks.iter().any(JoinHandle::is_finished))
                .then_some(()))
        })
        .await?;
        self.stop.store(true, Ordering::Relaxed);
        for done in self.tasks {
            done.await?.context("no check may fail")?;
        }
        Ok(())
    }
}

async fn start() -> Result<(Cluster, Secured)> {
    let mut places = Secured::new()?;
    Ok((Cluster::start_in(SMALL, &mut places).await?, places))
}

fn client(cluster: &Cluster) -> Result<Client> {
    Ok(Client::trusting(cluster.secured_urls(), Some(&CaFile::new(cluster.ca())))?)
}

/// Loads a list of one number, and gives that and one that is not on it.
pub async fn load(cluster: &Cluster, client: &Client) -> Result<(String, String)> {
    let (listed, clear) = (numbers::number(301, 100), numbers::number(301, 101));
    let file = numbers::list_file(numbers::today(), 301, &[listed]);
    let path = cluster.folder().join(&file.name);
    std::fs::write(&path, file.text)?;
    client.import(replacing("federal"), &[path], |_| {}).await?;
    Ok((listed.to_string(), clear.to_string()))
}

pub async fn check(client: &Client, number: &str) -> Result<Verdict> {
    let request = v1::CheckRequest { phone_number: number.into(), ..v1::CheckRequest::default() };
    verdict(&client.check(request).await?)
}

async fn run(cluster: &Cluster, arguments: &[&str]) -> Result<Output> {
    let mut command = tokio::process::Command::new(dnc()?);
    command.args(arguments).env("DNC_ROUTER", cluster.secured_urls().join(",")).env("DNC_CA", cluster.ca());
    Ok(command.output().await?)
}

/// Waits until a process says this in its log.
pub async fn says(process: &Process, words: &str) -> Result<()> {
    until(NOTICE, &format!("{} to say {words:?}", process.name()), async || {
        Ok(process.log_text()?.contains(words).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tls_cluster_imports_checks_and_takes_opt_outs_and_speaks_with_nobody_in_the_clear() -> Result<()> {
    let (cluster, _) = start().await?;
    let client = client(&cluster)?;
    let (listed, clear) = load(&cluster, &client).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed);
    ensure!(check(&client, &clear).await? == Verdict::Clear);
    let added = run(&cluster, &["suppress", "add", &clear, "--reason", "asked", "--added-by", "tests"]).await?;
    ensure!(added.status.success(), "{added:?}");
    let checked = run(&cluster, &["check", &clear]).await?;
    ensure!(
        checked.status.code() == Some(1) && String::from_utf8_lossy(&checked.stdout).contains("LISTED"),
        "{checked:?}"
    );
    let status = String::from_utf8(run(&cluster, &["cluster", "status"]).await?.stdout)?;
    ensure!(status.contains("certificates: the first expires on 20"), "{status}");
    let plain = Client::new(cluster.router_urls())?;
    ensure!(check(&plain, &clear).await.is_err(), "a router answers in the clear");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_tls_certificates_and_the_ca_change_under_load_without_a_failed_check() -> Result<()> {
    let (mut cluster, Secured(old)) = start().await?;
    let callers = Callers::start(&cluster, &cluster.ca()).await?;

    // First all trust both CAs, then all have certificates of the new one, and then nobody trusts the old one any more.
    let new = authority(60)?;
    for (_, data) in cluster.folders() {
        trust(&data, &[&old, &new])?;
    }
    in_use(&cluster, "ca", 2).await?;
    for (process, data) in cluster.folders() {
        certify(process, &data, &new, 40)?;
    }
    until(NOTICE, "new certificates everywhere", async || {
        let all = shown(&cluster).await?;
        Ok(all.iter().all(|text| days_left(text, "own").iter().all(|days| *days > 30)).then_some(()))
    })
    .await?;
    for (_, data) in cluster.folders() {
        trust(&data, &[&new])?;
    }
    in_use(&cluster, "ca", 1).await?;

    callers.end_after_a_restart(&mut cluster).await?;
    cluster.passed()
}

/// The metrics of all processes.
pub async fn shown(cluster: &Cluster) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for process in cluster.meta.iter().chain(&cluster.nodes).chain(&cluster.routers) {
        all.push(process.get("/metrics").await?.text());
    }
    Ok(all)
}

/// For how many days the certificates of a kind are good that a process uses.
pub fn days_left(metrics: &str, kind: &str) -> Vec<u64> {
    let is_one = |line: &&str| {
        line.starts_with("dnc_certificate_expires_seconds") && line.contains(&format!("certificate=\"{kind}\""))
    };
    let seconds = metrics.lines().filter(is_one).filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
    seconds.map(|seconds| (seconds / 86_400.0) as u64).collect()
}

/// Waits until each process uses so many certificates of a kind.
pub async fn in_use(cluster: &Cluster, kind: &str, count: usize) -> Result<()> {
    until(NOTICE, &format!("{count} {kind} in use everywhere"), async || {
        Ok(shown(cluster).await?.iter().all(|text| days_left(text, kind).len() == count).then_some(()))
    })
    .await
}

/// What a stranger gets done who has the files of this process.
async fn with_files_of(data: &Path) -> Result<Tls> {
    Ok(Tls::load(&secured::files(data), &Role::ALL)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_a_tls_certificate_of_a_node_one_is_no_other_node_and_no_router() -> Result<()> {
    let (mut cluster, places) = start().await?;
    let stolen = with_files_of(&cluster.nodes[0].data).await?;
    let endpoint = |address| Endpoint::from_shared(format!("http://{address}"));

    let mut node = NodeServiceClient::new(stolen.channel(&endpoint(cluster.nodes[1].grpc)?, Role::Node));
    let refused = node.get_catalog(GetCatalogRequest { newer_than: 0 }).await.err().context("nodes ask no nodes")?;
    ensure!(refused.code() == Code::PermissionDenied, "{refused}");
    let mut meta = MetaServiceClient::new(stolen.channel(&endpoint(cluster.meta[0].grpc)?, Role::Meta));
    let change = ReplaceVoterRequest { voter: 2, limit_ms: 1_000 };
    let refused = meta.replace_voter(change).await.err().context("nodes decide nothing")?;
    ensure!(refused.code() == Code::PermissionDenied, "{refused}");

    // Nor does a router change who belongs to a shard.
    let router = with_files_of(&cluster.routers[0].data).await?;
    let mut node = NodeServiceClient::new(router.channel(&endpoint(cluster.nodes[1].grpc)?, Role::Node));
    let refused = node.change_group(ChangeGroupRequest::default()).await.err().context("voters alone do")?;
    ensure!(refused.code() == Code::PermissionDenied, "{refused}");

    // A node's starts no router, and no node that says it is reached where another one is.
    let data = cluster.nodes[0].data.clone();
    let files = secured::files(&data);
    let flags = ["--tls-cert", "--tls-key", "--tls-ca"].into_iter().zip([&files.cert, &files.key, &files.ca]);
    let spool = cluster.folder().join("spool").display().to_string();
    let mut arguments: Vec<String> =
        ["router", "--meta", "127.0.0.1:1", "--spool-dir", &spool].map(String::from).to_vec();
    flags.for_each(|(flag, path)| arguments.extend([flag.to_owned(), path.display().to_string()]));
    let refused = run(&cluster, &arguments.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let said = String::from_utf8_lossy(&refused.stderr);
    ensure!(said.contains("tls.cert identifies dnc://tests/node/node-0, but this process is a router"), "{said}");

    let victim = cluster.nodes[1].grpc.to_string();
    cluster.nodes[0].terminate(NOTICE).await?;
    cluster.nodes[0].set_flag("--advertise", &victim)?;
    cluster.nodes[0].run()?;
    says(&cluster.nodes[0], &format!("cannot act for the node at {victim}")).await?;
    drop(places);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_with_a_tls_certificate_of_a_foreign_ca_stays_outside_and_says_why() -> Result<()> {
    let (mut cluster, _) = start().await?;
    let foreign = authority(30)?;
    let (process, data) = cluster.folders().into_iter().next_back().context("a router")?;
    cluster.routers[0].terminate(NOTICE).await?;
    trust(&data, &[&foreign])?;
    certify(process, &data, &foreign, 20)?;
    cluster.routers[0].run()?;
    says(&cluster.routers[0], "the peer's certificate is not signed by a trusted CA (tls.ca)").await?;
    if cluster.routers[0].get("/readyz").await?.status == 200 {
        bail!("it is ready without having heard of the cluster");
    }
    cluster.passed()
}
