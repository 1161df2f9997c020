use rcgen::string::PrintableString;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyPair};

use super::*;
use crate::issue::{CertificateHolder, IssueError, SigningRequest};
use crate::{CertificateSource, TlsMode};

#[tokio::test]
async fn anonymous_peers_arrive_on_a_separate_stream() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let node = tls_required_config(&dir, &ca, Role::Node, "node");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (incoming, mut anonymous) = node.incoming_with_anonymous(listener, &[Role::Node]);
    spawn_increment_server(incoming);
    let trusted = CaFile::new(dir.path().join("node.ca"));
    let error = trusted.clone().of(Role::Meta).connect(&address, Protocol::Grpc).await.expect_err("wrong server role");
    assert!(error.to_string().contains("one of these roles: meta"), "{error}");
    let _anonymous_client = trusted.of(Role::Node).connect(&address, Protocol::Grpc).await.expect("connected");
    let accepted = timeout(TIMEOUT, anonymous.next()).await.expect("in time").expect("one").expect("accepted");
    assert!(accepted.is_secured() && accepted.info().peer.is_none());
    let mut authenticated = node.connect(&address, Role::Node).await.expect("connected");
    assert_eq!(send_one(&mut authenticated).await.expect("the server responds with the sent byte plus 1"), 2);
    let router = tls_required_config(&dir, &ca, Role::Router, "router");
    assert!(
        connect_and_send_one(&router, address.parse().expect("an address"), Role::Node).await.is_err(),
        "a peer with the wrong role is not anonymous"
    );
}

#[tokio::test]
async fn certificate_from_a_csr_is_used_and_replaced_at_runtime() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let file = dir.path().join("ca");
    fs::write(&file, ca.pem()).expect("written");
    let issue_pem = |name: &str| {
        let request = SigningRequest::new().expect("a key");
        let holder = CertificateHolder { role: Role::Node, name, hosts: &["127.0.0.1".to_owned()] };
        let cert = ca.sign_csr(request.csr(), holder, DAY).expect("a certificate");
        request.with_certificate(cert).pem()
    };
    let source = CertificateSource::issued(issue_pem("first"), file);
    let tls = Tls::open(source.clone(), TlsMode::Required, &[Role::Node]).expect("valid certificate");
    let address = serve_increment(tls.clone(), NODES_ONLY).await.to_string();
    let assert_peer_name = async |name: &str| {
        let connection = tls.connect(&address, Role::Node).await.expect("connected");
        assert_eq!(connection.info().peer.as_ref().expect("the server is authenticated").identity.name, name);
    };
    assert_peer_name("first").await;
    source.replace(issue_pem("second"));
    tls.0.as_ref().expect("TLS is enabled").poll_files(&mut ReloadFailure::default()).await;
    assert_peer_name("second").await;
}

#[test]
fn ca_rejects_invalid_csr_and_mismatched_key() {
    let (ca, hosts) = (new_ca_for_cluster("one"), ["a.example".to_owned()]);
    let holder = CertificateHolder { role: Role::Node, name: "a", hosts: &hosts };
    let mut csr = SigningRequest::new().expect("a key").csr().to_vec();
    let last = csr.last_mut().expect("the CSR is not empty");
    *last ^= 1;
    assert!(matches!(ca.sign_csr(&csr, holder, DAY), Err(IssueError::InvalidCsr(_))), "the signature is invalid");
    assert!(matches!(ca.sign_csr(b"no request", holder, DAY), Err(IssueError::InvalidCsr(_))));
    let (_, other) = Authority::new("one", DAY).expect("a CA");
    assert!(matches!(Authority::open(ca.pem(), &other.key), Err(IssueError::KeyMismatch)));
}

#[tokio::test]
async fn ca_with_cluster_name_only_in_its_subject_issues_valid_certificates() {
    // Mimic Helm's `genCAWithKey`: no URI, and a different string encoding of the subject.
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let subject = PrintableString::try_from("dnc CA of calls").expect("printable");
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, DnValue::PrintableString(subject));
    let key = KeyPair::generate().expect("a key");
    let cert = params.self_signed(&key).expect("a certificate").pem();
    let ca = Authority::open(&cert, &key.serialize_pem()).expect("a CA");
    assert_eq!(ca.cluster(), "calls");

    let dir = TempDir::new().expect("temp dir");
    let node = tls_required_config(&dir, &ca, Role::Node, "node");
    let address = serve_increment(node.clone(), NODES_ONLY).await.to_string();
    let mut authenticated = node.connect(&address, Role::Node).await.expect("connected");
    assert_eq!(send_one(&mut authenticated).await.expect("the server responds with the sent byte plus 1"), 2);
}
