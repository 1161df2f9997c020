use dnc_core::catalog::access::Role;
use dnc_pipeline::AuthMode;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

use super::*;
use crate::testing::{CLEAR, LISTED, TEST_TIMEOUT, TestRouter, UNKNOWN};

/// Starts a server, and returns its plaintext and TLS addresses.
fn start(router: &TestRouter, options: Value) -> (SocketAddr, Option<SocketAddr>) {
    let tls = options.get("tls_cert").map(|_| TcpListener::bind("127.0.0.1:0").unwrap());
    tls.iter().for_each(|listener| listener.set_nonblocking(true).unwrap());
    let sockets = SipSockets::bind("127.0.0.1:0").unwrap();
    let addresses = (sockets.tcp.local_addr().unwrap(), tls.as_ref().map(|tls| tls.local_addr().unwrap()));
    let needs_key = router.integrations.settings().needs_key;
    let server = SipServer::load(&serde_json::from_value(options).unwrap(), Some(sockets), tls, needs_key);
    tokio::spawn(server.unwrap().unwrap().run(router.integrations.clone()));
    addresses
}

fn request(method: &str, user: &str) -> String {
    format!(
        "{method} sip:{user}@dnc SIP/2.0\r\nVia: SIP/2.0/UDP sbc;rport;branch=z9hG4bK1\r\nFrom: <sip:a@sbc>;tag=1\r\n\
         To: <sip:{user}@dnc>\r\nCall-ID: 1\r\nCSeq: 1 {method}\r\nContent-Length: 7\r\n\r\nv=0\r\n\r\n"
    )
}

async fn udp_exchange(socket: &UdpSocket, server: SocketAddr, request: &str) -> String {
    let mut buffer = [0; 2_048];
    socket.send_to(request.as_bytes(), server).await.unwrap();
    let size = timeout(TEST_TIMEOUT, socket.recv(&mut buffer)).await.unwrap().unwrap();
    String::from_utf8(buffer[..size].into()).unwrap()
}

/// Sends the input, and returns all output until the server closes.
async fn stream_exchange(mut socket: impl AsyncRead + AsyncWrite + Unpin, input: &str) -> String {
    let mut output = String::new();
    // The server may close first.
    let _ = (socket.write_all(input.as_bytes()).await, socket.shutdown().await);
    let _ = timeout(TEST_TIMEOUT, socket.read_to_string(&mut output)).await.unwrap();
    output
}

fn statuses(output: &str) -> Vec<&str> {
    let mut codes: Vec<&str> = output.lines().filter_map(|line| line.strip_prefix("SIP/2.0 ")?.get(..3)).collect();
    codes.sort_unstable();
    codes
}

#[tokio::test]
async fn only_clear_is_redirected_and_a_retransmission_is_not_checked_again() {
    let router = TestRouter::new(AuthMode::Off);
    let (server, socket) = (start(&router, json!({})).0, UdpSocket::bind("127.0.0.1:0").await.unwrap());
    for (user, status, verdict) in
        [(CLEAR, "302", "CLEAR"), (LISTED, "603", "LISTED"), (UNKNOWN, "603", "UNKNOWN"), ("911", "603", "INVALID")]
    {
        let response = udp_exchange(&socket, server, &request("INVITE", user)).await;
        assert!(
            statuses(&response) == [status] && response.contains(&format!("X-DNC-Verdict: {verdict}\r\n")),
            "{response}"
        );
        for ignored in [request("ACK", user), request("CANCEL", user), "\r\n\r\n".into(), "nonsense".into()] {
            socket.send_to(ignored.as_bytes(), server).await.unwrap();
        }
        assert_eq!(udp_exchange(&socket, server, &request("INVITE", user)).await, response);
    }
    assert_eq!(router.fake.checks().len(), 3);
    assert_eq!(statuses(&udp_exchange(&socket, server, &request("REGISTER", "a")).await), ["405"]);
    assert_eq!(statuses(&udp_exchange(&socket, server, &request("OPTIONS", "a")).await), ["200"]);
    router.ready.send_replace(false);
    assert_eq!(statuses(&udp_exchange(&socket, server, &request("OPTIONS", "a")).await), ["503"]);
}

#[tokio::test]
async fn unknown_source_gets_no_response() {
    let router = TestRouter::new(AuthMode::Off);
    let peer = json!({"sources": ["127.0.0.2"], "dial_prefixes": ["9"], "clear_status": 503});
    let (server, _) = start(&router, json!({"peers": {"sbc": peer}}));
    let (non_peer, sbc) =
        (UdpSocket::bind("127.0.0.1:0").await.unwrap(), UdpSocket::bind("127.0.0.2:0").await.unwrap());
    non_peer.send_to(request("OPTIONS", "a").as_bytes(), server).await.unwrap();
    assert_eq!(statuses(&udp_exchange(&sbc, server, &request("INVITE", &format!("9{CLEAR}"))).await), ["503"]);
    // Datagrams are handled in order, so a response to the first would have arrived.
    assert!(non_peer.into_std().unwrap().recv(&mut [0]).is_err());
    assert_eq!(stream_exchange(TcpStream::connect(server).await.unwrap(), &request("INVITE", CLEAR)).await, "");
}

#[tokio::test]
async fn a_revoked_key_and_overload_are_declined() {
    let router = TestRouter::new(AuthMode::Required);
    let ((key, id), file) = (router.create_key(Role::Telephony).await, tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, key).unwrap();
    let call =
        async |server| stream_exchange(TcpStream::connect(server).await.unwrap(), &request("INVITE", CLEAR)).await;
    let (server, _) = start(&router, json!({"peers": {"sbc": {"sources": ["127.0.0.1"], "key_file": file.path()}}}));
    assert_eq!(statuses(&call(server).await), ["302"]);
    router.revoke(id).await;
    assert_eq!(statuses(&call(server).await), ["603"]);
    let overloaded = TestRouter::with(AuthMode::Off, |_, limits| limits.max_in_flight = 0);
    assert_eq!(statuses(&call(start(&overloaded, json!({})).0).await), ["603"]);
}

#[tokio::test]
async fn stream_is_split_into_messages_and_closes_on_oversized_one() {
    let router = TestRouter::new(AuthMode::Off);
    let (server, _) = start(&router, json!({}));
    let send = async |input: String| stream_exchange(TcpStream::connect(server).await.unwrap(), &input).await;
    let (clear, listed) = (request("INVITE", CLEAR), request("INVITE", LISTED));
    assert_eq!(
        statuses(&send(format!("{clear}\r\n{listed}{}{clear}", request("ACK", CLEAR))).await),
        ["302", "302", "603"]
    );
    assert_eq!(send("\r\n\r\n".into()).await, "\r\n");
    assert_eq!(statuses(&send(clear.replace("Length: 7", "Length: 99999") + &clear).await), ["603"]);
    assert_eq!(send(clear.replace("Call-ID: 1", &format!("Call-ID: {}", "1".repeat(20_000)))).await, "");
}

#[tokio::test]
async fn over_tls_the_client_certificate_selects_the_peer() {
    let (router, directory) = (TestRouter::new(AuthMode::Off), tempfile::tempdir().unwrap());
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "ca");
    let authority = rcgen::CertifiedIssuer::self_signed(authority, rcgen::KeyPair::generate().unwrap()).unwrap();
    let issue = |name: &str| {
        let key = rcgen::KeyPair::generate().unwrap();
        (rcgen::CertificateParams::new([name.to_owned()]).unwrap().signed_by(&key, &authority).unwrap(), key)
    };
    let file = |name: &str, pem: String| {
        std::fs::write(directory.path().join(name), pem).unwrap();
        directory.path().join(name)
    };
    let (cert, key) = issue("dnc.example");
    let (_, server) = start(
        &router,
        json!({
            "tls_cert": file("cert", cert.pem()),
            "tls_key": file("key", key.serialize_pem()),
            "tls_client_ca": file("ca", authority.pem()),
            "peers": {"sbc": {"certificate": "sbc.example", "contact_host": "carrier"}},
        }),
    );
    let call = async |name: Option<&str>| {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(authority.der().clone()).unwrap();
        let config = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
        let config = config.with_protocol_versions(&[&rustls::version::TLS12]).unwrap().with_root_certificates(roots);
        let config = match name.map(issue) {
            Some((cert, key)) => {
                let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
                config.with_client_auth_cert(vec![cert.der().clone()], key).unwrap()
            }
            None => config.with_no_client_auth(),
        };
        let socket = TcpStream::connect(server.unwrap()).await.unwrap();
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        stream_exchange(
            connector.connect("dnc.example".try_into().unwrap(), socket).await.unwrap(),
            &request("INVITE", CLEAR),
        )
        .await
    };
    assert!(call(Some("sbc.example")).await.contains(&format!("Contact: <sip:{CLEAR}@carrier>")));
    assert_eq!([call(Some("other.example")).await, call(None).await], ["", ""]);
}
