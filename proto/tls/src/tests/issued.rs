use rcgen::string::PrintableString;
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue, IsCa, KeyPair};

use super::*;
use crate::issue::{Holder, IssueError, Request};
use crate::{Mode, Source};

#[tokio::test]
async fn whoever_shows_no_certificate_is_kept_apart_where_some_are_issued() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let node = process(&folder, &ca, Role::Node, "node");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (incoming, mut strangers) = node.incoming_and_strangers(listener, &[Role::Node]);
    answer(incoming);
    let trusted = CaFile::new(folder.path().join("node.ca"));
    let why = trusted.clone().of(Role::Meta).connect(&address, Protocol::Grpc).await.expect_err("no voter");
    assert!(why.to_string().contains("one of these roles: meta"), "{why}");
    let _apart = trusted.of(Role::Node).connect(&address, Protocol::Grpc).await.expect("connected");
    let stranger = timeout(LONG, strangers.next()).await.expect("in time").expect("one").expect("accepted");
    assert!(stranger.is_secured() && stranger.info().peer.is_none());
    let mut known = node.connect(&address, Role::Node).await.expect("connected");
    assert_eq!(exchange(&mut known).await.expect("an answer"), 2);
    let router = process(&folder, &ca, Role::Router, "router");
    assert!(asked(&router, address.parse().expect("an address"), Role::Node).await.is_err(), "it has a certificate");
}

#[tokio::test]
async fn a_certificate_that_is_issued_for_a_key_made_here_is_used_and_replaced_while_the_process_runs() {
    let (folder, ca) = (TempDir::new().expect("a folder"), authority("one"));
    let file = folder.path().join("ca");
    fs::write(&file, ca.pem()).expect("written");
    let issued = |name: &str| {
        let request = Request::new().expect("a key");
        let holder = Holder { role: Role::Node, name, hosts: &["127.0.0.1".to_owned()] };
        let cert = ca.certify(request.csr(), holder, DAY).expect("a certificate");
        request.answered(cert).pem()
    };
    let source = Source::issued(issued("first"), file);
    let tls = Tls::open(source.clone(), Mode::Required, &[Role::Node]).expect("it fits");
    let address = serve(tls.clone(), NODES).await.to_string();
    let named = async |name: &str| {
        let connection = tls.connect(&address, Role::Node).await.expect("connected");
        assert_eq!(connection.info().peer.as_ref().expect("known").identity.name, name);
    };
    named("first").await;
    source.replace(issued("second"));
    tls.0.as_ref().expect("not clear").look(&mut Refused::default()).await;
    named("second").await;
}

#[test]
fn a_ca_certifies_nothing_but_whole_requests_and_only_with_its_own_key() {
    let (ca, hosts) = (authority("one"), ["a.example".to_owned()]);
    let holder = Holder { role: Role::Node, name: "a", hosts: &hosts };
    let mut csr = Request::new().expect("a key").csr().to_vec();
    let last = csr.last_mut().expect("it is long");
    *last ^= 1;
    assert!(matches!(ca.certify(&csr, holder, DAY), Err(IssueError::Request(_))), "it is signed by another key");
    assert!(matches!(ca.certify(b"no request", holder, DAY), Err(IssueError::Request(_))));
    let (_, other) = Authority::new("one", DAY).expect("a CA");
    assert!(matches!(Authority::open(ca.pem(), &other.key), Err(IssueError::OtherKey)));
}

#[tokio::test]
async fn a_ca_that_names_its_cluster_in_its_subject_alone_issues_what_others_trust() {
    // As Helm's `genCAWithKey` writes it: no URI, and the subject in another form than here.
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let subject = PrintableString::try_from("dnc CA of calls").expect("printable");
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, DnValue::PrintableString(subject));
    let key = KeyPair::generate().expect("a key");
    let cert = params.self_signed(&key).expect("a certificate").pem();
    let ca = Authority::open(&cert, &key.serialize_pem()).expect("a CA");
    assert_eq!(ca.cluster(), "calls");

    let folder = TempDir::new().expect("a folder");
    let node = process(&folder, &ca, Role::Node, "node");
    let address = serve(node.clone(), NODES).await.to_string();
    let mut known = node.connect(&address, Role::Node).await.expect("connected");
    assert_eq!(exchange(&mut known).await.expect("an answer"), 2);
}
