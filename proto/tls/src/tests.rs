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

use crate::issue::{Authority, Issued};
use crate::refresh::Refused;
use crate::{CaFile, Connection, Files, Incoming, LoadError, Port, Protocol, Role, Tls};

const DAY: Duration = Duration::from_secs(86_400);
/// Long enough for anything on loopback, however busy the machine is.
const LONG: Duration = Duration::from_secs(20);
const NODES: Port = Port::Internal(&[Role::Node]);

fn authority(cluster: &str) -> Authority {
    Authority::new(cluster, DAY).expect("a CA").0
}

fn issue(authority: &Authority, role: Role, name: &str, host: &str) -> Issued {
    authority.issue(role, name, &[host.to_owned()], DAY).expect("a certificate")
}

/// The files of a process that trusts these CAs.
fn written(folder: &TempDir, name: &str, issued: &Issued, trusted: &[&Authority]) -> Files {
    let at = |part: &str| folder.path().join(format!("{name}.{part}"));
    let files = Files { cert: at("pem"), key: at("key"), ca: at("ca") };
    fs::write(&files.cert, &issued.cert).expect("written");
    fs::write(&files.key, &issued.key).expect("written");
    fs::write(&files.ca, trusted.iter().map(|ca| ca.pem()).collect::<String>()).expect("written");
    files
}

/// A process of this role at 127.0.0.1.
fn process(folder: &TempDir, ca: &Authority, role: Role, name: &str) -> Tls {
    let files = written(folder, name, &issue(ca, role, name, "127.0.0.1"), &[ca]);
    Tls::load(&files, &Role::ALL).expect("good files")
}

async fn serve(tls: Tls, port: Port) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    answer(tls.incoming(listener, port));
    address
}

/// Answers each byte with the next one.
fn answer(mut incoming: Incoming) {
    tokio::spawn(async move {
        while let Some(Ok(mut connection)) = incoming.next().await {
            tokio::spawn(async move {
                while let Ok(byte) = connection.read_u8().await {
                    // Not flushed: whoever goes on to read sends what it wrote.
                    if connection.write_u8(byte.wrapping_add(1)).await.is_err() {
                        break;
                    }
                }
            });
        }
    });
}

async fn exchange(connection: &mut Connection) -> std::io::Result<u8> {
    connection.write_u8(1).await?;
    timeout(LONG, connection.read_u8()).await.expect("an answer or the end")
}

async fn asked(tls: &Tls, address: SocketAddr, role: Role) -> std::io::Result<u8> {
    exchange(&mut tls.connect(&address.to_string(), role).await?).await
}

#[tokio::test]
async fn two_processes_of_a_cluster_speak_and_know_each_other() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let (here, there) = (process(&folder, &ca, Role::Node, "a"), process(&folder, &ca, Role::Node, "b"));
    let address = serve(there, NODES).await;
    let mut connection = here.connect(&address.to_string(), Role::Node).await.expect("connected");
    assert!(connection.is_secured());
    let peer = connection.info().peer.clone().expect("it shows a certificate");
    assert_eq!(peer.identity.to_string(), "dnc://one/node/b");
    assert!(peer.is_at("127.0.0.1:1") && !peer.is_at("127.0.0.2:1") && !peer.is_at("[::1]:1"));
    assert_eq!(exchange(&mut connection).await.expect("an answer"), 2);
}

#[tokio::test]
async fn without_files_all_is_clear() {
    let address = serve(Tls::clear(), NODES).await;
    let mut plain = TcpStream::connect(address).await.expect("connects");
    plain.write_u8(7).await.expect("written");
    assert_eq!(timeout(LONG, plain.read_u8()).await.expect("in time").expect("an answer"), 8);
    assert_eq!(asked(&Tls::clear(), address, Role::Node).await.expect("an answer"), 2);
}

#[tokio::test]
async fn whoever_has_another_role_cluster_or_ca_is_refused() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let address = serve(process(&folder, &ca, Role::Node, "here"), NODES).await;
    let router = process(&folder, &ca, Role::Router, "router");
    assert!(asked(&router, address, Role::Node).await.is_err(), "only nodes speak there");

    // One company, one CA, two clusters: as if `dnc cert` had made them.
    let stranger = process(&folder, &authority("one"), Role::Node, "stranger");
    let why = asked(&stranger, address, Role::Node).await.expect_err("foreign").to_string();
    assert!(why.contains("not signed by a trusted CA"), "{why}");

    let node = process(&folder, &ca, Role::Node, "node");
    let why = asked(&node, address, Role::Meta).await.expect_err("a node is no voter").to_string();
    assert!(why.contains("dnc://one/node/here") && why.contains("one of these roles: meta"), "{why}");
    let mut plain = TcpStream::connect(address).await.expect("connects");
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("written");
    let mut said = Vec::new();
    let _ = timeout(LONG, plain.read_to_end(&mut said)).await.expect("closed in time");
    assert!(!said.starts_with(b"Q"), "nothing is answered in the clear");
}

#[tokio::test]
async fn a_certificate_is_good_for_its_hosts_alone_and_only_for_its_time() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let node = process(&folder, &ca, Role::Node, "node");
    let elsewhere = written(&folder, "elsewhere", &issue(&ca, Role::Node, "x", "127.0.0.9"), &[&ca]);
    let address = serve(Tls::load(&elsewhere, &Role::ALL).expect("good files"), NODES).await;
    let why = asked(&node, address, Role::Node).await.expect_err("another host").to_string();
    assert!(why.contains("is not valid for 127.0.0.1"), "{why}");

    let now = SystemTime::now();
    let hosts = ["127.0.0.1".to_owned()];
    for (from, until, told) in
        [(now - DAY * 2, now - DAY, "expired at 20"), (now + DAY, now + DAY * 2, "this machine's clock shows 20")]
    {
        let issued = ca.issue_between(Role::Node, "late", &hosts, from, until).expect("a certificate");
        let files = written(&folder, "late", &issued, &[&ca]);
        let late = Tls::load(&files, &Role::ALL).expect("it may be renewed while the process runs");
        let address = serve(late.clone(), NODES).await;
        let why = asked(&node, address, Role::Node).await.expect_err("out of its time").to_string();
        assert!(why.contains(told), "{why}");
        let address = serve(node.clone(), NODES).await;
        assert!(asked(&late, address, Role::Node).await.is_err(), "it is refused as a caller too");
    }
}

#[test]
fn files_that_make_no_identity_are_refused_in_words() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let issued = issue(&ca, Role::Node, "a", "a.example");
    let good = written(&folder, "a", &issued, &[&ca]);
    let refused = |files: &Files| super::chain(&Tls::load(files, &[Role::Node]).expect_err("refused"));
    assert!(!Tls::load(&Files::default(), &[Role::Node]).expect("clear").is_on());
    let without_key = Files { key: "".into(), ..good.clone() };
    assert!(matches!(Tls::load(&without_key, &[Role::Node]), Err(LoadError::Missing("key"))));
    assert!(refused(&Files { ca: "/nowhere".into(), ..good.clone() }).starts_with("failed to read /nowhere"));
    assert!(refused(&Files { key: good.cert.clone(), ..good.clone() }).contains("no private key"));
    let other = written(&folder, "b", &issue(&ca, Role::Node, "b", "b.example"), &[&ca]);
    assert!(refused(&Files { key: other.key, ..good.clone() }).contains("do not match"));
    let foreign = written(&folder, "c", &issued, &[&authority("one")]);
    assert!(refused(&foreign).contains("not signed by any CA in tls.ca"));
    let why = super::chain(&Tls::load(&good, &[Role::Meta]).expect_err("refused"));
    assert_eq!(why, "tls.cert identifies dnc://one/node/a, but this process is a meta");
}

#[tokio::test]
async fn changed_files_count_from_the_next_connection_on_and_broken_ones_do_not() {
    let (folder, old, new) = (TempDir::new().expect("a folder"), authority("one"), authority("one"));
    let files = written(&folder, "server", &issue(&old, Role::Node, "server", "127.0.0.1"), &[&old]);
    let server = Tls::load(&files, &[Role::Node]).expect("good files");
    let address = serve(server.clone(), NODES).await;
    let mut refused = Refused::default();
    let mut look = async || server.0.as_ref().expect("not clear").look(&mut refused).await;
    let before = process(&folder, &old, Role::Node, "before");
    let after = process(&folder, &new, Role::Node, "after");
    assert_eq!(asked(&before, address, Role::Node).await.expect("trusted"), 2);
    assert!(asked(&after, address, Role::Node).await.is_err());
    let mut open = before.connect(&address.to_string(), Role::Node).await.expect("trusted");
    assert_eq!(exchange(&mut open).await.expect("an answer"), 2);

    fs::write(&files.cert, "no certificate").expect("written");
    look().await;
    assert_eq!(asked(&before, address, Role::Node).await.expect("the old files stay"), 2);

    written(&folder, "server", &issue(&new, Role::Node, "server", "127.0.0.1"), &[&new]);
    look().await;
    assert_eq!(asked(&after, address, Role::Node).await.expect("trusted now"), 2);
    assert!(asked(&before, address, Role::Node).await.is_err(), "the old CA is trusted no more");
    assert!(exchange(&mut open).await.is_err(), "nor on a connection that is open");
}

#[tokio::test]
async fn a_caller_from_outside_needs_the_ca_alone() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let files = written(&folder, "router", &issue(&ca, Role::Router, "r", "127.0.0.1"), &[&ca]);
    let address = serve(Tls::load(&files, &[Role::Router]).expect("good files"), Port::Grpc).await.to_string();
    let trusted = CaFile::new(&files.ca);
    let mut connection = trusted.connect(&address, Protocol::Grpc).await.expect("connected");
    assert_eq!(exchange(&mut connection).await.expect("an answer"), 2);
    let why = trusted.connect(&address, Protocol::Http).await.expect_err("gRPC is spoken there").to_string();
    assert!(why.contains("gRPC and REST have separate ports"), "{why}");
    fs::write(folder.path().join("foreign.ca"), authority("one").pem()).expect("written");
    let foreign = CaFile::new(folder.path().join("foreign.ca"));
    let why = foreign.connect(&address, Protocol::Grpc).await.expect_err("foreign").to_string();
    assert!(why.contains("not signed by a trusted CA"), "{why}");
}

#[tokio::test]
async fn one_that_says_nothing_holds_nobody_up() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let node = process(&folder, &ca, Role::Node, "node");
    let address = serve(node.clone(), NODES).await;
    let _silent = TcpStream::connect(address).await.expect("connects");
    assert_eq!(asked(&node, address, Role::Node).await.expect("an answer"), 2);
}

#[tokio::test]
async fn the_first_byte_can_be_looked_at_and_is_read_all_the_same() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    for tls in [Tls::clear(), process(&folder, &ca, Role::Node, "node")] {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let mut incoming = tls.incoming(listener, NODES);
        let (opened, accepted) = tokio::join!(tls.connect(&address, Role::Node), incoming.next());
        let (mut opened, mut accepted) = (opened.expect("opened"), accepted.expect("one").expect("accepted"));
        opened.write_all(b"hello").await.expect("written");
        opened.shutdown().await.expect("closed");
        let looked = timeout(LONG, accepted.first_byte()).await.expect("in time");
        assert_eq!(looked.expect("read"), Some(b'h'));
        let mut text = String::new();
        accepted.read_to_string(&mut text).await.expect("read");
        assert_eq!(text, "hello");
        assert_eq!(accepted.first_byte().await.expect("closed"), None);
    }
}
