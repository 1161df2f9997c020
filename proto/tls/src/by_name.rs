//! Chooses a public port's certificate by the name that the client asks for (SNI), so that a certificate from ACME serves
//! its own name, and clients that use any other name keep the one that they trust.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::Tls;
use crate::certificate::Certificate;
use crate::files::LoadError;
use crate::material::provider;

/// The ALPN protocol of the TLS-ALPN-01 challenge (RFC 8737).
pub(crate) const ACME_PROTOCOL: &[u8] = b"acme-tls/1";

/// A certificate for one host name, with its key.
#[derive(Clone, Debug)]
pub struct NamedCertificate {
    name: String,
    key: Arc<CertifiedKey>,
    pub certificate: Certificate,
}

/// The certificates that outlast a reload of the TLS files.
#[derive(Debug, Default)]
pub(crate) struct NamedCertificates {
    public: ArcSwapOption<NamedCertificate>,
    challenge: ArcSwapOption<NamedCertificate>,
}

#[derive(Debug)]
pub(crate) struct Resolver {
    pub(crate) named: Arc<NamedCertificates>,
    pub(crate) default: Arc<CertifiedKey>,
}

impl NamedCertificate {
    /// Parses a chain and its key, and checks that they belong together and are for `name`.
    pub fn from_pem(name: &str, pem: &str) -> Result<Self, LoadError> {
        let named = Self::unchecked(name, pem)?;
        let unusable = |reason| LoadError::Unusable("the CA's response".into(), reason);
        named.key.keys_match().map_err(|error| unusable(format!("does not fit its key: {error}")))?;
        match named.certificate.matches_host(name) {
            true => Ok(named),
            false => Err(unusable(format!("is not for {name}"))),
        }
    }

    /// The self-signed certificate that answers a challenge with this digest of its key authorization.
    #[cfg(feature = "issue")]
    pub fn for_challenge(name: &str, digest: &[u8]) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let (mut params, key) = (rcgen::CertificateParams::new([name.to_owned()])?, crate::issue::generate_key()?);
        params.custom_extensions = vec![rcgen::CustomExtension::new_acme_identifier(digest)];
        // Its critical extension fails the checks for ordinary certificates.
        Ok(Self::unchecked(name, &(params.self_signed(&key)?.pem() + &key.serialize_pem()))?)
    }

    fn unchecked(name: &str, pem: &str) -> Result<Self, LoadError> {
        let chain = Certificate::parse_pem(pem.as_bytes()).map_err(|error| LoadError::Certificate("cert", error))?;
        let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(LoadError::Key)?;
        let key = provider().key_provider.load_private_key(key).map_err(LoadError::Mismatch)?;
        let key = Arc::new(CertifiedKey::new(chain.iter().map(|cert| cert.der().clone()).collect(), key));
        Ok(Self { name: name.into(), key, certificate: chain[0].clone() })
    }
}

impl ResolvesServerCert for Resolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let for_name = |slot: &ArcSwapOption<NamedCertificate>| {
            let named = slot.load_full()?;
            named.name.eq_ignore_ascii_case(hello.server_name()?).then(|| Arc::clone(&named.key))
        };
        match hello.alpn().is_some_and(|protocols| protocols.eq([ACME_PROTOCOL])) {
            true => for_name(&self.named.challenge),
            false => for_name(&self.named.public).or_else(|| Some(Arc::clone(&self.default))),
        }
    }
}

impl Tls {
    /// Sets the certificate for clients that ask for its name.
    pub fn set_named_certificate(&self, certificate: Option<NamedCertificate>) {
        self.0.iter().for_each(|shared| shared.named.public.store(certificate.clone().map(Arc::new)));
    }

    pub fn named_certificate(&self) -> Option<Certificate> {
        Some(self.0.as_ref()?.named.public.load().as_ref()?.certificate.clone())
    }

    /// Sets the certificate with which HTTPS ports answer an ACME challenge.
    pub fn set_challenge(&self, certificate: Option<NamedCertificate>) {
        self.0.iter().for_each(|shared| shared.named.challenge.store(certificate.clone().map(Arc::new)));
    }
}
