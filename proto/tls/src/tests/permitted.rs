use super::*;
use crate::TlsMode;

/// Returns the TLS configuration of a node that also permits plaintext.
fn plaintext_permitted_config(dir: &TempDir, ca: &Authority, name: &str) -> Tls {
    let files = write_files(dir, name, &issue(ca, Role::Node, name, "127.0.0.1"), &[ca]);
    Tls::open(files.into(), TlsMode::Permitted, &[Role::Node]).expect("valid TLS files")
}

#[tokio::test]
async fn permitted_mode_works_with_tls_and_plaintext_peers() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), new_ca_for_cluster("one"));
    let (plaintext_permitted, tls_required) =
        (plaintext_permitted_config(&dir, &ca, "both"), tls_required_config(&dir, &ca, Role::Node, "secured"));
    let address = serve_increment(plaintext_permitted.clone(), NODES_ONLY).await;
    assert_eq!(connect_and_send_one(&Tls::plaintext(), address, Role::Node).await.expect("a plaintext response"), 2);
    for tls in [&tls_required, &plaintext_permitted] {
        let mut connection = tls.connect(&address.to_string(), Role::Node).await.expect("connected");
        assert!(connection.is_secured());
        assert_eq!(send_one(&mut connection).await.expect("the server responds with the sent byte plus 1"), 2);
    }
    // A peer that uses TLS still has its certificate verified. This one's CA has the same name but a different key.
    let untrusted = tls_required_config(&dir, &new_ca_for_cluster("one"), Role::Node, "stranger");
    assert!(connect_and_send_one(&untrusted, address, Role::Node).await.is_err());

    let address = serve_increment(Tls::plaintext(), NODES_ONLY).await;
    let mut connection =
        plaintext_permitted.connect(&address.to_string(), Role::Node).await.expect("connected in plaintext");
    assert!(!connection.is_secured() && connection.info().peer.is_none());
    assert_eq!(send_one(&mut connection).await.expect("the server responds with the sent byte plus 1"), 2);
    assert!(
        connect_and_send_one(&tls_required, address, Role::Node).await.is_err(),
        "required mode must not fall back to plaintext"
    );
    // There is no plaintext fallback after a TLS server fails verification.
    let address = serve_increment(untrusted, NODES_ONLY).await;
    assert!(plaintext_permitted.connect(&address.to_string(), Role::Node).await.is_err());
}
