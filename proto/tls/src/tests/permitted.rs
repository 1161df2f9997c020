use super::*;
use crate::Mode;

/// Returns the TLS configuration of a node that also permits plaintext.
fn permissive_node(dir: &TempDir, ca: &Authority, name: &str) -> Tls {
    let files = write_files(dir, name, &issue(ca, Role::Node, name, "127.0.0.1"), &[ca]);
    Tls::open(files.into(), Mode::Permitted, &[Role::Node]).expect("valid TLS files")
}

#[tokio::test]
async fn permitted_mode_works_with_tls_and_plaintext_peers() {
    let (dir, ca) = (TempDir::new().expect("temp dir"), authority("one"));
    let (permissive, strict) = (permissive_node(&dir, &ca, "both"), process_tls(&dir, &ca, Role::Node, "secured"));
    let address = serve(permissive.clone(), NODE_PORT).await;
    assert_eq!(round_trip(&Tls::plaintext(), address, Role::Node).await.expect("a plaintext response"), 2);
    for tls in [&strict, &permissive] {
        let mut connection = tls.connect(&address.to_string(), Role::Node).await.expect("connected");
        assert!(connection.is_secured());
        assert_eq!(exchange(&mut connection).await.expect("a response"), 2);
    }
    // A peer that uses TLS still has its certificate verified.
    let untrusted = process_tls(&dir, &authority("one"), Role::Node, "stranger");
    assert!(round_trip(&untrusted, address, Role::Node).await.is_err());

    let address = serve(Tls::plaintext(), NODE_PORT).await;
    let mut connection = permissive.connect(&address.to_string(), Role::Node).await.expect("connected in plaintext");
    assert!(!connection.is_secured() && connection.info().peer.is_none());
    assert_eq!(exchange(&mut connection).await.expect("a response"), 2);
    assert!(round_trip(&strict, address, Role::Node).await.is_err(), "required mode must not fall back to plaintext");
    // There is no plaintext fallback after a TLS server fails verification.
    let address = serve(untrusted, NODE_PORT).await;
    assert!(permissive.connect(&address.to_string(), Role::Node).await.is_err());
}
