//! What is made of the files: how TLS is spoken at each kind of port, and on connections that this process opens.

use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, CipherSuite, ClientConfig, RootCertStore, ServerConfig};

use crate::certificate::{Certificate, moment};
use crate::files::{Contents, LoadError};
use crate::identity::{Identity, Role};

/// All that connections need of one edition of the files.
pub(crate) struct Material {
    pub(crate) contents: Contents,
    /// This process's certificate, and whom it names.
    pub(crate) own: Certificate,
    pub(crate) identity: Identity,
    pub(crate) authorities: Vec<Certificate>,
    /// Whether the first of them has signed `own`.
    pub(crate) is_of_first_ca: bool,
    roots: Arc<RootCertStore>,
    /// Connections to processes of the cluster.
    pub(crate) client: Arc<ClientConfig>,
    /// Ports for processes of the cluster.
    pub(crate) internal: Arc<ServerConfig>,
    /// The same where also those enter who have no certificate yet.
    pub(crate) open: Arc<ServerConfig>,
    /// Ports for everybody, by what is spoken there.
    pub(crate) grpc: Arc<ServerConfig>,
    pub(crate) http: Arc<ServerConfig>,
}

/// The one place that says who does the cryptography.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let mut provider = ring::default_provider();
    // Offered first, as browsers do: it has 10 rounds for 14, and the key exchange is no stronger.
    provider.cipher_suites.sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    Arc::new(provider)
}

/// The CAs, as what certificates are held against.
pub(crate) fn roots(authorities: &[Certificate]) -> Result<RootCertStore, rustls::Error> {
    let mut roots = RootCertStore::empty();
    authorities.iter().try_for_each(|authority| roots.add(authority.der().clone()))?;
    Ok(roots)
}

// === impl Material ===

impl Material {
    /// Makes sure that the files fit together, and that others will trust a process with one of these roles that has them.
    pub(crate) fn of(contents: Contents, roles: &[Role]) -> Result<Material, LoadError> {
        let chain = Certificate::read_all(&contents.cert).map_err(|why| LoadError::Certificate("cert", why))?;
        let authorities = Certificate::read_all(&contents.ca).map_err(|why| LoadError::Certificate("ca", why))?;
        let key = PrivateKeyDer::from_pem_slice(&contents.key).map_err(LoadError::Key)?;
        let own = chain[0].clone();
        let wanted = roles.first().copied().unwrap_or(Role::Operator);
        let identity = own.identity().ok_or(LoadError::NamesNobody(wanted))?;
        if !roles.contains(&identity.role) {
            return Err(LoadError::WrongRole(identity, wanted));
        }
        let ders: Vec<CertificateDer<'static>> = chain.iter().map(|one| one.der().clone()).collect();
        let first = roots(&authorities[..1]).map_err(LoadError::Unfit)?;
        let roots = Arc::new(roots(&authorities).map_err(LoadError::Unfit)?);
        // At a time at which it is valid: whether that is now is another question.
        let at = SystemTime::now().clamp(own.not_before, own.not_after.max(own.not_before));
        check_signed(&ders, &roots, at).map_err(|why| match why {
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
                LoadError::ForeignCa(why)
            }
            why => LoadError::Unfit(why),
        })?;

        let mut client =
            client(&roots).with_client_auth_cert(ders.clone(), key.clone_key()).map_err(LoadError::Unfit)?;
        // Each connection proves anew who is at its ends: whoever resumes a session is not held against the CAs again.
        client.resumption = Resumption::disabled();
        let verifier = || WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), provider());
        let inside = |verifier: Result<Arc<dyn ClientCertVerifier>, VerifierBuilderError>| {
            let mut config = server()
                .with_client_cert_verifier(verifier.map_err(LoadError::Authorities)?)
                .with_single_cert(ders.clone(), key.clone_key())
                .map_err(LoadError::Unfit)?;
            config.send_tls13_tickets = 0;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            Ok(Arc::new(config))
        };
        let outside = |protocol: &[u8]| {
            let config = server().with_no_client_auth().with_single_cert(ders.clone(), key.clone_key());
            let mut config = config.map_err(LoadError::Unfit)?;
            config.alpn_protocols = vec![protocol.to_vec()];
            Ok(Arc::new(config))
        };
        Ok(Material {
            client: Arc::new(client),
            internal: inside(verifier().build())?,
            open: inside(verifier().allow_unauthenticated().build())?,
            grpc: outside(b"h2")?,
            http: outside(b"http/1.1")?,
            is_of_first_ca: check_signed(&ders, &first, at).is_ok(),
            own,
            identity,
            authorities,
            roots,
            contents,
        })
    }

    /// Whether the first of these certificates is signed by a CA that is trusted, now.
    pub(crate) fn check_signed(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        check_signed(chain, &self.roots, SystemTime::now())
    }

    /// Says what is wrong with the times of this process's own certificate: others will refuse it, and only this side can mend that.
    pub(crate) fn complain(&self) {
        let (now, own) = (SystemTime::now(), &self.own);
        if now > own.not_after {
            tracing::error!(
                "the certificate of this process, {}, expired at {}: peers will reject it until tls.cert is renewed",
                self.identity,
                moment(own.not_after)
            );
        } else if now < own.not_before {
            tracing::error!(
                "the certificate of this process, {}, is not valid until {}, and this machine's clock shows {}: \
                 check the clock and the certificate",
                self.identity,
                moment(own.not_before),
                moment(now)
            );
        }
    }
}

/// Whether a CA has signed the first of these certificates, by way of the others.
pub(crate) fn check_signed(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    at: SystemTime,
) -> Result<(), rustls::Error> {
    let (first, between) = chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
    let at = UnixTime::since_unix_epoch(at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    let algorithms = provider().signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(&ParsedCertificate::try_from(first)?, roots, between, at, algorithms)
}

/// How a connection begins that is held against these CAs.
pub(crate) fn client(
    roots: &Arc<RootCertStore>,
) -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
    ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .expect("ring speaks TLS 1.3")
        .with_root_certificates(Arc::clone(roots))
}

fn server() -> rustls::ConfigBuilder<ServerConfig, rustls::WantsVerifier> {
    ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).expect("ring speaks TLS 1.3")
}
