//! Tests meta voters that hold the cluster's CA and issue TLS certificates to nodes and routers. A process gets its
//! first certificate with a join token, and renews it by presenting the current one.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::verdict::Verdict;
use dnc_proto::internal::certificate_service_client::CertificateServiceClient;
use dnc_proto::internal::join_service_client::JoinServiceClient;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, JoinRequest, RenewRequest};
use dnc_tests::cluster::tls::write_atomically;
use dnc_tests::cluster::{Cluster, ClusterSize, IssuerEnv};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use dnc_tls::issue::{Authority, SigningRequest};
use dnc_tls::{CertificateSource, Role, Tls, TlsMode};
use tonic::Code;
use tonic::transport::Endpoint;

use crate::security::tls::{
    BackgroundClients, REACTION_TIMEOUT, all_metrics, check, days_until_expiry, import_list,
    wait_for_certificate_count, wait_for_log,
};

const CLUSTER_SIZE: ClusterSize = ClusterSize { meta: 3, nodes: 3, routers: 1 };

/// Waits until `process` uses a certificate that is valid for more than `days` days.
async fn wait_for_certificate(process: &Process, days: u64) -> Result<()> {
    until(
        REACTION_TIMEOUT,
        &format!("{} to have a certificate for more than {days} days", process.name()),
        async || {
            let metrics = process.get("/metrics").await?.text();
            Ok(days_until_expiry(&metrics, "issued").iter().any(|remaining| *remaining > days).then_some(()))
        },
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_without_tls_certificate_can_only_join_with_valid_token() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut env = IssuerEnv::new(&dir.path().join("ca"))?;
    let mut cluster = Cluster::start_in(CLUSTER_SIZE, &mut env).await?;
    let ca = CaFile::new(env.file("ca.pem"));
    let client = Client::trusting(cluster.tls_urls(), Some(&ca))?;
    let (listed, clear) = import_list(&cluster, &client).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed && check(&client, &clear).await? == Verdict::Clear);

    let voter = Endpoint::from_shared(format!("http://{}", cluster.meta[0].grpc))?;
    let channel = ca.of(Role::Meta).channel(&voter);
    let rejection = MetaServiceClient::new(channel.clone()).hello(HelloRequest::default()).await;
    let rejection = rejection.err().context("a peer without a certificate should be rejected")?;
    ensure!(rejection.code() == Code::Unimplemented, "{rejection}");
    let join = |role: &str, token: &str| JoinRequest {
        csr: SigningRequest::new().expect("a key").csr().to_vec(),
        role: role.into(),
        name: "stranger".into(),
        hosts: vec!["127.0.0.1".into()],
        token: token.into(),
    };
    let router_token = fs::read_to_string(env.file("router"))?;
    for (role, token, code) in [
        ("node", "0123456789abcdef", Code::PermissionDenied),
        ("node", router_token.as_str(), Code::PermissionDenied),
        ("meta", router_token.as_str(), Code::InvalidArgument),
    ] {
        let rejection = JoinServiceClient::new(channel.clone()).join(join(role, token)).await;
        let rejection = rejection.err().with_context(|| format!("joined as a {role}"))?;
        ensure!(rejection.code() == code, "{rejection}");
    }
    let joined = JoinServiceClient::new(channel).join(join("router", &router_token)).await?.into_inner();
    ensure!(joined.certificate.starts_with("-----BEGIN CERTIFICATE"), "{joined:?}");

    // Nodes and routers persist their certificates, so they can start while all voters are down.
    cluster.meta.iter_mut().try_for_each(Process::kill9)?;
    for process in [&mut cluster.nodes[0], &mut cluster.routers[0]] {
        process.kill9()?;
        process.spawn()?;
        wait_for_certificate(process, 28).await?;
    }
    cluster.meta.iter_mut().try_for_each(Process::spawn)?;
    cluster.wait_ready(REACTION_TIMEOUT * 2).await?;
    ensure!(check(&client, &listed).await? == Verdict::Listed);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_tls_certificate_is_renewed_and_expired_one_is_replaced_by_token() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut env = IssuerEnv::new(&dir.path().join("ca"))?;
    let mut cluster = Cluster::start_in(CLUSTER_SIZE, &mut env).await?;
    let ca = Authority::open(&fs::read_to_string(env.file("ca.pem"))?, &fs::read_to_string(env.file("ca.key"))?)?;
    let token = fs::read_to_string(env.file("node"))?;
    // Both certificates are backdated by 1 hour. The first expires in 15 minutes, and the second has already expired.
    for (validity, token, log_message) in [
        (Duration::from_secs(900), "no token that is good any more", "certificate renewed"),
        (Duration::ZERO, token.as_str(), "has joined: a voter issued its certificate"),
    ] {
        fs::write(env.file("node"), token)?;
        let node = &mut cluster.nodes[0];
        node.terminate(REACTION_TIMEOUT).await?;
        let before = node.log_text()?.matches(log_message).count();
        let issued = ca.issue(Role::Node, "node-0", &[node.grpc.ip().to_string()], validity)?;
        fs::write(node.data_dir.join("certificate.pem"), issued.pem())?;
        node.spawn()?;
        wait_for_certificate(node, 28).await?;
        ensure!(node.log_text()?.matches(log_message).count() > before, "{} did not log {log_message:?}", node.name());
        node.wait_ready(REACTION_TIMEOUT * 2).await?;
    }

    // A process with no certificate and an invalid token logs the error and waits.
    fs::write(env.file("router"), "0123456789abcdef")?;
    cluster.routers[0].terminate(REACTION_TIMEOUT).await?;
    fs::remove_file(cluster.routers[0].data_dir.join("certificate.pem"))?;
    cluster.routers[0].spawn()?;
    wait_for_log(&cluster.routers[0], "invalid join token for a router").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_ca_rotates_without_failed_checks_and_stolen_certificate_cannot_renew() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let (mut env, next_env) = (IssuerEnv::new(&dir.path().join("ca"))?, IssuerEnv::new(&dir.path().join("next"))?);
    let mut cluster = Cluster::start_in(CLUSTER_SIZE, &mut env).await?;
    let ca_bundle = env.file("ca.pem");
    let (old_ca, new_ca) = (fs::read_to_string(&ca_bundle)?, fs::read_to_string(next_env.file("ca.pem"))?);
    let clients = BackgroundClients::start(&cluster, &ca_bundle).await?;
    let stolen = fs::read_to_string(cluster.nodes[0].data_dir.join("certificate.pem"))?;

    write_atomically(&ca_bundle, &format!("{old_ca}{new_ca}"))?;
    for process in cluster.processes() {
        wait_for_log(process, "reloaded the TLS files").await?;
    }
    fs::rename(next_env.file("ca.key"), env.file("ca.key"))?;
    write_atomically(&ca_bundle, &format!("{new_ca}{old_ca}"))?;
    for process in cluster.processes() {
        wait_for_log(process, "certificate renewed").await?;
    }
    until(REACTION_TIMEOUT, "certificates of the new CA everywhere", async || {
        let is_new = |line: &str| line.starts_with("dnc_certificate_of_first_ca") && line.ends_with(" 1");
        Ok(all_metrics(&cluster).await?.iter().all(|metrics| metrics.lines().any(is_new)).then_some(()))
    })
    .await?;
    let thief = Tls::open(CertificateSource::issued(stolen, ca_bundle.clone()), TlsMode::Required, &[Role::Node])?;
    let voter = thief.channel(&Endpoint::from_shared(format!("http://{}", cluster.meta[0].grpc))?, Role::Meta);
    let renewed =
        CertificateServiceClient::new(voter).renew(RenewRequest { csr: SigningRequest::new()?.csr().into() }).await;
    let rejection = renewed.err().context("a certificate of the old CA was exchanged for one of the new")?;
    ensure!(rejection.code() == Code::PermissionDenied && rejection.message().contains("join token"), "{rejection}");
    write_atomically(&ca_bundle, &new_ca)?;
    wait_for_certificate_count(&cluster, "ca", 1).await?;
    clients.restart_node_and_stop(&mut cluster).await?;
    cluster.passed()
}
