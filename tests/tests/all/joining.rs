//! Voters that have the cluster's CA give nodes and routers their certificates: by a join token first, and for the present one afterwards.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::verdict::Verdict;
use dnc_proto::internal::certificate_service_client::CertificateServiceClient;
use dnc_proto::internal::join_service_client::JoinServiceClient;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, JoinRequest, RenewRequest};
use dnc_tests::cluster::secured::replace;
use dnc_tests::cluster::{Cluster, Issuing, Size};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use dnc_tls::issue::{Authority, Request};
use dnc_tls::{Mode, Role, Source, Tls};
use tonic::Code;
use tonic::transport::Endpoint;

use crate::tls::{Callers, NOTICE, check, days_left, in_use, load, says, shown};

const SMALL: Size = Size { meta: 3, nodes: 3, routers: 1 };

/// Waits until a process uses a certificate that is good for longer than this.
async fn has_certificate(process: &Process, days: u64) -> Result<()> {
    until(NOTICE, &format!("{} to have a certificate for more than {days} days", process.name()), async || {
        let metrics = process.get("/metrics").await?.text();
        Ok(days_left(&metrics, "issued").iter().any(|left| *left > days).then_some(()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_and_routers_join_by_token_and_without_a_tls_certificate_one_reaches_nothing_else() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut places = Issuing::new(&folder.path().join("ca"))?;
    let mut cluster = Cluster::start_in(SMALL, &mut places).await?;
    let ca = CaFile::new(places.file("ca.pem"));
    let client = Client::trusting(cluster.secured_urls(), Some(&ca))?;
    let (listed, clear) = load(&cluster, &client).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed && check(&client, &clear).await? == Verdict::Clear);

    let voter = Endpoint::from_shared(format!("http://{}", cluster.meta[0].grpc))?;
    let channel = ca.of(Role::Meta).channel(&voter);
    let refused = MetaServiceClient::new(channel.clone()).hello(HelloRequest::default()).await;
    let refused = refused.err().context("nothing is told to whoever has no certificate")?;
    ensure!(refused.code() == Code::Unimplemented, "{refused}");
    let join = |role: &str, token: &str| JoinRequest {
        csr: Request::new().expect("a key").csr().to_vec(),
        role: role.into(),
        name: "stranger".into(),
        hosts: vec!["127.0.0.1".into()],
        token: token.into(),
    };
    let router = fs::read_to_string(places.file("router"))?;
    for (role, token, code) in [
        ("node", "0123456789abcdef", Code::PermissionDenied),
        ("node", router.as_str(), Code::PermissionDenied),
        ("meta", router.as_str(), Code::InvalidArgument),
    ] {
        let refused = JoinServiceClient::new(channel.clone()).join(join(role, token)).await;
        let refused = refused.err().with_context(|| format!("joined as a {role}"))?;
        ensure!(refused.code() == code, "{refused}");
    }
    let joined = JoinServiceClient::new(channel).join(join("router", &router)).await?.into_inner();
    ensure!(joined.certificate.starts_with("-----BEGIN CERTIFICATE"), "{joined:?}");

    // Nodes and routers keep their certificates: they start while no voter answers.
    cluster.meta.iter_mut().try_for_each(Process::kill9)?;
    for process in [&mut cluster.nodes[0], &mut cluster.routers[0]] {
        process.kill9()?;
        process.run()?;
        has_certificate(process, 28).await?;
    }
    cluster.meta.iter_mut().try_for_each(Process::run)?;
    cluster.wait_ready(NOTICE * 2).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tls_certificate_is_renewed_by_itself_and_one_that_has_ended_is_replaced_by_token() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut places = Issuing::new(&folder.path().join("ca"))?;
    let mut cluster = Cluster::start_in(SMALL, &mut places).await?;
    let ca = Authority::open(&fs::read_to_string(places.file("ca.pem"))?, &fs::read_to_string(places.file("ca.key"))?)?;
    let token = fs::read_to_string(places.file("node"))?;
    // Made an hour ago, as it says: one that ends in a quarter of an hour, and one that has ended.
    for (valid, token, said) in [
        (Duration::from_secs(900), "no token that is good any more", "certificate renewed"),
        (Duration::ZERO, token.as_str(), "has joined: a voter issued its certificate"),
    ] {
        fs::write(places.file("node"), token)?;
        let node = &mut cluster.nodes[0];
        node.terminate(NOTICE).await?;
        let before = node.log_text()?.matches(said).count();
        let made = ca.issue(Role::Node, "node-0", &[node.grpc.ip().to_string()], valid)?;
        fs::write(node.data.join("certificate.pem"), made.pem())?;
        node.run()?;
        has_certificate(node, 28).await?;
        ensure!(node.log_text()?.matches(said).count() > before, "{} does not say {said:?}", node.name());
        node.wait_ready(NOTICE * 2).await?;
    }

    // Whoever has no certificate and a wrong token waits, and says so.
    fs::write(places.file("router"), "0123456789abcdef")?;
    cluster.routers[0].terminate(NOTICE).await?;
    fs::remove_file(cluster.routers[0].data.join("certificate.pem"))?;
    cluster.routers[0].run()?;
    says(&cluster.routers[0], "invalid join token for a router").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_clusters_own_tls_ca_changes_under_load_without_a_failed_check_and_a_thief_stays_behind() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (mut places, next) = (Issuing::new(&folder.path().join("ca"))?, Issuing::new(&folder.path().join("next"))?);
    let mut cluster = Cluster::start_in(SMALL, &mut places).await?;
    let trusted = places.file("ca.pem");
    let (old, new) = (fs::read_to_string(&trusted)?, fs::read_to_string(next.file("ca.pem"))?);
    let callers = Callers::start(&cluster, &trusted).await?;
    let stolen = fs::read_to_string(cluster.nodes[0].data.join("certificate.pem"))?;

    replace(&trusted, &format!("{old}{new}"))?;
    for process in cluster.processes() {
        says(process, "reloaded the TLS files").await?;
    }
    fs::rename(next.file("ca.key"), places.file("ca.key"))?;
    replace(&trusted, &format!("{new}{old}"))?;
    for process in cluster.processes() {
        says(process, "certificate renewed").await?;
    }
    until(NOTICE, "certificates of the new CA everywhere", async || {
        let is_new = |line: &str| line.starts_with("dnc_certificate_of_first_ca") && line.ends_with(" 1");
        Ok(shown(&cluster).await?.iter().all(|metrics| metrics.lines().any(is_new)).then_some(()))
    })
    .await?;
    let thief = Tls::open(Source::issued(stolen, trusted.clone()), Mode::Required, &[Role::Node])?;
    let voter = thief.channel(&Endpoint::from_shared(format!("http://{}", cluster.meta[0].grpc))?, Role::Meta);
    let renewed = CertificateServiceClient::new(voter).renew(RenewRequest { csr: Request::new()?.csr().into() }).await;
    let refused = renewed.err().context("a certificate of the old CA was exchanged for one of the new")?;
    ensure!(refused.code() == Code::PermissionDenied && refused.message().contains("join token"), "{refused}");
    replace(&trusted, &new)?;
    in_use(&cluster, "ca", 1).await?;
    callers.end_after_a_restart(&mut cluster).await?;
    cluster.passed()
}
