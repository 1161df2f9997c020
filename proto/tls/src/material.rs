//! Builds the rustls configurations for each kind of port, and for outgoing connections, from the PEM files.

use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{CertificateError, CipherSuite, ClientConfig, RootCertStore, ServerConfig};

use crate::by_name::{ACME_PROTOCOL, NamedCertificates, Resolver};
use crate::certificate::{Certificate, format_time};
use crate::files::{LoadError, PemContents};
use crate::identity::{Identity, Role};

/// The certificates and rustls configurations built from one version of the PEM files.
pub(crate) struct TlsMaterial {
    pub(crate) contents: PemContents,
    /// This process's certificate.
    pub(crate) certificate: Certificate,
    /// When that certificate expires, or the one for public ports if that is earlier.
    pub(crate) expiry: SystemTime,
    pub(crate) identity: Identity,
    pub(crate) authorities: Vec<Certificate>,
    /// Whether the first CA in `authorities` signed `certificate`.
    pub(crate) is_signed_by_first_ca: bool,
    roots: Arc<RootCertStore>,
    /// For outgoing connections to cluster processes.
    pub(crate) client: Arc<ClientConfig>,
    /// For internal ports, which require a client certificate.
    pub(crate) internal: Arc<ServerConfig>,
    /// For internal ports that also accept peers that have no certificate yet.
    pub(crate) internal_optional_auth: Arc<ServerConfig>,
    /// For public ports, one per ALPN protocol.
    pub(crate) grpc: Arc<ServerConfig>,
    pub(crate) http: Arc<ServerConfig>,
}

/// The crypto provider for all TLS in this crate.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    // Prefer AES-128, as browsers do. It takes 10 rounds instead of 14, and the key exchange is no stronger anyway.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
}

/// Builds a root store from CA certificates.
pub(crate) fn root_store(authorities: &[Certificate]) -> Result<RootCertStore, rustls::Error> {
    let mut roots = RootCertStore::empty();
    authorities.iter().try_for_each(|authority| roots.add(authority.der().clone()))?;
    Ok(roots)
}

// === impl TlsMaterial ===

impl TlsMaterial {
    /// Parses the files, and checks that they match, that the certificate has one of `roles`, and that a trusted CA
    /// signed it.
    pub(crate) fn from_pem(
        contents: PemContents,
        roles: &[Role],
        named: &Arc<NamedCertificates>,
    ) -> Result<TlsMaterial, LoadError> {
        let chain = Certificate::parse_pem(&contents.cert).map_err(|error| LoadError::Certificate("cert", error))?;
        let authorities = Certificate::parse_pem(&contents.ca).map_err(|error| LoadError::Certificate("ca", error))?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key).map_err(LoadError::Key)?;
        let certificate = chain[0].clone();
        let expected_role = roles.first().copied().unwrap_or(Role::Operator);
        let identity = certificate.identity().ok_or(LoadError::NoIdentity(expected_role))?;
        if !roles.contains(&identity.role) {
            return Err(LoadError::WrongRole(identity, expected_role));
        }
        let ders: Vec<CertificateDer<'static>> = chain.iter().map(|cert| cert.der().clone()).collect();
        let first_ca = root_store(&authorities[..1]).map_err(LoadError::Mismatch)?;
        let roots = Arc::new(root_store(&authorities).map_err(LoadError::Mismatch)?);
        // Verify at a time within the validity period. Expiry is reported separately.
        let time = SystemTime::now().clamp(certificate.not_before, certificate.not_after.max(certificate.not_before));
        verify_chain(&ders, &roots, time).map_err(|error| match error {
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                LoadError::UntrustedCa(error)
            }
            error => LoadError::Mismatch(error),
        })?;

        let mut client =
            client_builder(&roots).with_client_auth_cert(ders.clone(), key.clone_key()).map_err(LoadError::Mismatch)?;
        // Every connection must authenticate in full, because a resumed session is not verified against the CAs again.
        client.resumption = Resumption::disabled();
        let verifier = || WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        let internal_config = |verifier: Result<Arc<dyn ClientCertVerifier>, VerifierBuilderError>| {
            let mut config = server_builder()
                .with_client_cert_verifier(verifier.map_err(LoadError::InvalidCa)?)
                .with_single_cert(ders.clone(), key.clone_key())
                .map_err(LoadError::Mismatch)?;
            config.send_tls13_tickets = 0;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            Ok(Arc::new(config))
        };
        let (public_chain, public_key) = match &contents.public {
            None => (chain, key.clone_key()),
            Some([cert, key]) => (
                Certificate::parse_pem(cert).map_err(|error| LoadError::Certificate("cert", error))?,
                PrivateKeyDer::from_pem_slice(key).map_err(LoadError::Key)?,
            ),
        };
        let public_ders = public_chain.iter().map(|cert| cert.der().clone()).collect();
        let default = CertifiedKey::from_der(public_ders, public_key, &provider()).map_err(LoadError::Mismatch)?;
        let resolver = Arc::new(Resolver { named: Arc::clone(named), default: Arc::new(default) });
        let public_config = |protocols: &[&[u8]]| {
            let mut config = server_builder().with_no_client_auth().with_cert_resolver(resolver.clone());
            config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
            Arc::new(config)
        };
        Ok(TlsMaterial {
            expiry: certificate.not_after.min(public_chain[0].not_after),
            client: Arc::new(client),
            internal: internal_config(verifier().build())?,
            internal_optional_auth: internal_config(verifier().allow_unauthenticated().build())?,
            grpc: public_config(&[b"h2"]),
            http: public_config(&[b"http/1.1", ACME_PROTOCOL]),
            is_signed_by_first_ca: verify_chain(&ders, &first_ca, time).is_ok(),
            certificate,
            identity,
            authorities,
            roots,
            contents,
        })
    }

    /// Verifies a certificate chain against the trusted CAs, at the current time.
    pub(crate) fn verify_chain(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        verify_chain(chain, &self.roots, SystemTime::now())
    }

    /// Logs an error if this process's certificate is expired or not valid yet. Peers will reject it, and it can only
    /// be fixed on this side.
    pub(crate) fn log_validity_errors(&self) {
        let (now, certificate) = (SystemTime::now(), &self.certificate);
        if now > certificate.not_after {
            tracing::error!(
                "the certificate of this process, {}, expired at {}: peers will reject it until tls.cert is renewed",
                self.identity,
                format_time(certificate.not_after)
            );
        } else if now < certificate.not_before {
            tracing::error!(
                "the certificate of this process, {}, is not valid until {}, and this machine's clock shows {}: \
                 check the clock and the certificate",
                self.identity,
                format_time(certificate.not_before),
                format_time(now)
            );
        }
    }
}

/// Verifies that the first certificate in `chain` leads to one of `roots`, using the rest as intermediates.
pub(crate) fn verify_chain(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    time: SystemTime,
) -> Result<(), rustls::Error> {
    let (leaf, intermediates) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let time = UnixTime::since_unix_epoch(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(leaf)?,
        roots,
        intermediates,
        time,
        algorithms,
    )
}

/// Starts a TLS 1.3 client configuration that trusts `roots`.
pub(crate) fn client_builder(
    roots: &Arc<RootCertStore>,
) -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
    ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect("ring supports TLS 1.3")
        .with_root_certificates(Arc::clone(roots))
}

fn server_builder() -> rustls::ConfigBuilder<ServerConfig, rustls::WantsVerifier> {
    ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring supports TLS 1.3")
}
