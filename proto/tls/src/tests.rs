mod issued;
mod permitted;

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use futures::StreamExt;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::issue::{Authority, IssuedCertificate};
use crate::refresh::ReloadFailure;
use crate::{CaFile, Connection, Incoming, LoadError, PemFiles, PortKind, Protocol, Role, Tls};

const DAY: Duration = Duration::from_secs(86_400);
/// Long enough for anything on loopback, however busy the machine is.
const TIMEOUT: Duration = Duration::from_secs(20);
const NODES_ONLY: PortKind = PortKind::Internal(&[Role::Node]);

fn new_ca_for_cluster(cluster: &str) -> Authority {
    Authority::new(cluster, DAY).expect("a CA").0
}

fn issue(authority: &Authority, role: Role, name: &str, host: &str) -> IssuedCertificate {
    authority.issue(role, name, &[host.to_owned()], DAY).expect("a certificate")
}

/// Writes the PEM files of a process that trusts the CAs in `trusted`.
fn write_files(dir: &TempDir, name: &str, issued: &IssuedCertificate, trusted: &[&Authority]) -> PemFiles {
    let path_for = |part: &str| dir.path().join(format!("{name}.{part}"));
    let files = PemFiles { cert: path_for("pem"), key: path_for("key"), ca: path_for("ca") };
    fs::write(&files.cert, &issued.cert).expect("written");
    fs::write(&files.key, &issued.key).expect("written");
    fs::write(&files.ca, trusted.iter().map(|ca| ca.pem()).collect::<String>()).expect("written");
    files
}

/// Returns the configuration of a process with `role` at 127.0.0.1 that requires TLS.
fn tls_required_config(dir: &TempDir, ca: &Authority, role: Role, name: &str) -> Tls {
    let files = write_files(dir, name, &issue(ca, role, name, "127.0.0.1"), &[ca]);
    Tls::load(&files, &Role::ALL).expect("valid TLS files")
}

async fn serve_increment(tls: Tls, port: PortKind) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    spawn_increment_server(tls.incoming(listener, port));
    address
}

/// Spawns a server that responds to each byte with that byte plus 1: 2 for the 1 that `send_one` sends, and `Q` for the
/// `P` of an HTTP/2 preface.
fn spawn_increment_server(mut incoming: Incoming) {
    tokio::spawn(async move {
        while let Some(Ok(mut connection)) = incoming.next().await {
            tokio::spawn(async move {
                while let Ok(byte) = connection.read_u8().await {
                    // No explicit flush, because the next read flushes.
                    if connection.write_u8(byte.wrapping_add(1)).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
}

async fn send_one(connection: &mut Connection) -> std::io::Result<u8> {
    connection.write_u8(1).await?;
    timeout(TIMEOUT, connection.read_u8()).await.expect("a response or EOF")
}

async fn connect_and_send_one(tls: &Tls, address: SocketAddr, role: Role) -> std::io::Result<u8> {
    send_one(&mut tls.connect(&address.to_string(), role).await?).await
}

#[tokio::test]
async fn cluster_processes_connect_and_authenticate() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let (client, server) =
        (tls_required_config(&dir, &ca, Role::Node, "a"), tls_required_config(&dir, &ca, Role::Node, "b"));
    let address = serve_increment(server, NODES_ONLY).await;
    let mut connection = client.connect(&address.to_string(), Role::Node).await.expect("connected");
    assert!(connection.is_secured());
    let peer = connection.info().peer.clone().expect("the peer presents a certificate");
    assert_eq!(peer.identity.to_string(), "dnc://one/node/b");
    assert!(peer.matches_host("127.0.0.1:1") && !peer.matches_host("127.0.0.2:1") && !peer.matches_host("[::1]:1"));
    assert_eq!(send_one(&mut connection).await.expect("a response"), 2);
}

#[tokio::test]
async fn connections_are_plaintext_without_certificates() {
    let address = serve_increment(Tls::plaintext(), NODES_ONLY).await;
    let mut plain = TcpStream::connect(address).await.expect("connects");
    plain.write_u8(7).await.expect("written");
    assert_eq!(timeout(TIMEOUT, plain.read_u8()).await.expect("in time").expect("a response"), 8);
    assert_eq!(connect_and_send_one(&Tls::plaintext(), address, Role::Node).await.expect("a response"), 2);
}

#[tokio::test]
async fn wrong_role_untrusted_ca_and_plaintext_are_rejected() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let address = serve_increment(tls_required_config(&dir, &ca, Role::Node, "here"), NODES_ONLY).await;
    let router = tls_required_config(&dir, &ca, Role::Router, "router");
    assert!(connect_and_send_one(&router, address, Role::Node).await.is_err(), "the port accepts only nodes");

    // A certificate from a different CA that has the same cluster name.
    let untrusted = tls_required_config(&dir, &new_ca_for_cluster("one"), Role::Node, "stranger");
    let error = connect_and_send_one(&untrusted, address, Role::Node).await.expect_err("untrusted CA").to_string();
    assert!(error.contains("not signed by a trusted CA"), "{error}");

    let node = tls_required_config(&dir, &ca, Role::Node, "node");
    let error = connect_and_send_one(&node, address, Role::Meta).await.expect_err("wrong server role").to_string();
    assert!(error.contains("dnc://one/node/here") && error.contains("one of these roles: meta"), "{error}");
    let mut plain = TcpStream::connect(address).await.expect("connects");
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("written");
    let mut received = Vec::new();
    let _ = timeout(TIMEOUT, plain.read_to_end(&mut received)).await.expect("closed in time");
    assert!(!received.starts_with(b"Q"), "a plaintext request must not be served");
}

#[tokio::test]
async fn certificate_host_and_validity_period_are_enforced() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let node = tls_required_config(&dir, &ca, Role::Node, "node");
    let wrong_host = write_files(&dir, "elsewhere", &issue(&ca, Role::Node, "x", "127.0.0.9"), &[&ca]);
    let address = serve_increment(Tls::load(&wrong_host, &Role::ALL).expect("valid TLS files"), NODES_ONLY).await;
    let error = connect_and_send_one(&node, address, Role::Node).await.expect_err("another host").to_string();
    assert!(error.contains("is not valid for 127.0.0.1"), "{error}");

    let now = SystemTime::now();
    let hosts = ["127.0.0.1".to_owned()];
    for (from, until, expected) in
        [(now - DAY * 2, now - DAY, "expired at 20"), (now + DAY, now + DAY * 2, "this machine's clock shows 20")]
    {
        let issued = ca.issue_between(Role::Node, "late", &hosts, from, until).expect("a certificate");
        let files = write_files(&dir, "late", &issued, &[&ca]);
        let invalid = Tls::load(&files, &Role::ALL).expect("loading ignores validity, to allow renewal at runtime");
        let address = serve_increment(invalid.clone(), NODES_ONLY).await;
        let error = connect_and_send_one(&node, address, Role::Node)
            .await
            .expect_err("outside the validity period")
            .to_string();
        assert!(error.contains(expected), "{error}");
        let address = serve_increment(node.clone(), NODES_ONLY).await;
        assert!(
            connect_and_send_one(&invalid, address, Role::Node).await.is_err(),
            "it is also rejected as a client certificate"
        );
    }
}

#[test]
fn invalid_files_fail_with_descriptive_errors() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let issued = issue(&ca, Role::Node, "a", "a.example");
    let valid = write_files(&dir, "a", &issued, &[&ca]);
    let load_error =
        |files: &PemFiles| super::error_chain(&Tls::load(files, &[Role::Node]).expect_err("should be rejected"));
    assert!(!Tls::load(&PemFiles::default(), &[Role::Node]).expect("plaintext").is_enabled());
    let without_key = PemFiles { key: "".into(), ..valid.clone() };
    assert!(matches!(Tls::load(&without_key, &[Role::Node]), Err(LoadError::Missing("key"))));
    assert!(load_error(&PemFiles { ca: "/nowhere".into(), ..valid.clone() }).starts_with("failed to read /nowhere"));
    assert!(load_error(&PemFiles { key: valid.cert.clone(), ..valid.clone() }).contains("no private key"));
    let other = write_files(&dir, "b", &issue(&ca, Role::Node, "b", "b.example"), &[&ca]);
    assert!(load_error(&PemFiles { key: other.key, ..valid.clone() }).contains("do not match"));
    let untrusted = write_files(&dir, "c", &issued, &[&new_ca_for_cluster("one")]);
    assert!(load_error(&untrusted).contains("not signed by any CA in tls.ca"));
    let error = super::error_chain(&Tls::load(&valid, &[Role::Meta]).expect_err("should be rejected"));
    assert_eq!(error, "tls.cert identifies dnc://one/node/a, but this process is a meta");
}

#[tokio::test]
async fn reload_applies_valid_files_and_ignores_invalid_ones() {
    let (dir, old_ca, new_ca) =
        (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"), new_ca_for_cluster("one"));
    let files = write_files(&dir, "server", &issue(&old_ca, Role::Node, "server", "127.0.0.1"), &[&old_ca]);
    let server = Tls::load(&files, &[Role::Node]).expect("valid TLS files");
    let address = serve_increment(server.clone(), NODES_ONLY).await;
    let mut last_failure = ReloadFailure::default();
    let mut reload = async || server.0.as_ref().expect("TLS is enabled").poll_files(&mut last_failure).await;
    let old_client = tls_required_config(&dir, &old_ca, Role::Node, "before");
    let new_client = tls_required_config(&dir, &new_ca, Role::Node, "after");
    assert_eq!(connect_and_send_one(&old_client, address, Role::Node).await.expect("trusted"), 2);
    assert!(connect_and_send_one(&new_client, address, Role::Node).await.is_err());
    let mut connection = old_client.connect(&address.to_string(), Role::Node).await.expect("trusted");
    assert_eq!(send_one(&mut connection).await.expect("a response"), 2);

    fs::write(&files.cert, "no certificate").expect("written");
    reload().await;
    assert_eq!(connect_and_send_one(&old_client, address, Role::Node).await.expect("the old files stay in use"), 2);
    reload().await;
    assert!(server.reload_error().is_some());

    write_files(&dir, "server", &issue(&new_ca, Role::Node, "server", "127.0.0.1"), &[&new_ca]);
    reload().await;
    assert_eq!(connect_and_send_one(&new_client, address, Role::Node).await.expect("trusted now"), 2);
    assert_eq!(server.reload_error(), None);
    assert!(connect_and_send_one(&old_client, address, Role::Node).await.is_err(), "the old CA is no longer trusted");
    assert!(send_one(&mut connection).await.is_err(), "open connections should be closed too");
}

#[tokio::test]
async fn a_public_certificate_for_another_host_is_reported_and_replaces_no_working_one() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let write = |name, host| write_files(&dir, name, &issue(&ca, Role::Router, name, host), &[&ca]);
    let (own, public) = (write("own", "127.0.0.1"), write("public", "other.example"));
    let source = crate::CertificateSource::with_public(own, public.cert, public.key, Some("dnc.example".into()));
    let tls = Tls::open(source, crate::TlsMode::Required, &Role::ALL).expect("valid TLS files");
    assert!(tls.public_error().is_some());
    let mut last_failure = ReloadFailure::default();
    for (host, is_rejected) in [("dnc.example", false), ("other.example", true)] {
        write("public", host);
        for _ in 0..2 {
            tls.0.as_ref().expect("TLS is enabled").poll_files(&mut last_failure).await;
        }
        assert_eq!((tls.public_error(), tls.reload_error().is_some()), (None, is_rejected), "{host}");
    }
}

#[tokio::test]
async fn external_client_needs_only_the_ca() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let files = write_files(&dir, "router", &issue(&ca, Role::Router, "r", "127.0.0.1"), &[&ca]);
    let address =
        serve_increment(Tls::load(&files, &[Role::Router]).expect("valid TLS files"), PortKind::Grpc).await.to_string();
    let trusted = CaFile::new(&files.ca);
    let mut connection = trusted.connect(&address, Protocol::Grpc).await.expect("connected");
    assert_eq!(send_one(&mut connection).await.expect("a response"), 2);
    let error = trusted.connect(&address, Protocol::Http).await.expect_err("the port serves only gRPC").to_string();
    assert!(error.contains("gRPC and REST have separate ports"), "{error}");
    fs::write(dir.path().join("foreign.ca"), new_ca_for_cluster("one").pem()).expect("written");
    let untrusted = CaFile::new(dir.path().join("foreign.ca"));
    let error = untrusted.connect(&address, Protocol::Grpc).await.expect_err("untrusted CA").to_string();
    assert!(error.contains("not signed by a trusted CA"), "{error}");
}

#[tokio::test]
async fn silent_client_does_not_block_other_handshakes() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let node = tls_required_config(&dir, &ca, Role::Node, "node");
    let address = serve_increment(node.clone(), NODES_ONLY).await;
    let _silent = TcpStream::connect(address).await.expect("connects");
    assert_eq!(connect_and_send_one(&node, address, Role::Node).await.expect("a response"), 2);
}

#[tokio::test]
async fn first_byte_peeks_without_consuming() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    for tls in [Tls::plaintext(), tls_required_config(&dir, &ca, Role::Node, "node")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let mut incoming = tls.incoming(listener, NODES_ONLY);
        let (opened, accepted) = tokio::join!(tls.connect(&address, Role::Node), incoming.next());
        let (mut opened, mut accepted) = (opened.expect("opened"), accepted.expect("one").expect("accepted"));
        opened.write_all(b"hello").await.expect("written");
        opened.shutdown().await.expect("closed");
        let peeked = timeout(TIMEOUT, accepted.first_byte()).await.expect("in time");
        assert_eq!(peeked.expect("read"), Some(b'h'));
        let mut text = String::new();
        accepted.read_to_string(&mut text).await.expect("read");
        assert_eq!(text, "hello");
        assert_eq!(accepted.first_byte().await.expect("closed"), None);
    }
}
