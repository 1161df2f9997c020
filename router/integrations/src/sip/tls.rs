//! TLS for SIP. It has its own certificate and CAs, and accepts TLS 1.2, because switches and carriers are outside the
//! cluster's PKI.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_tls::Certificate;
use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection};
use tokio_rustls::TlsAcceptor;

use super::SipSettingsError;
use crate::SipOptions;

/// A new connection rereads the files if they were read longer ago than this.
const RELOAD_AFTER: Duration = Duration::from_secs(60);

/// A TLS acceptor built from the configured certificate files, which are reloaded periodically.
pub struct TlsFiles {
    options: SipOptions,
    loaded: Mutex<(Instant, TlsAcceptor)>,
}

impl TlsFiles {
    pub fn load(options: &SipOptions) -> Result<Self, SipSettingsError> {
        Ok(Self { loaded: Mutex::new((Instant::now(), load_acceptor(options)?)), options: options.clone() })
    }

    pub fn acceptor(&self) -> TlsAcceptor {
        let (read_at, acceptor) = &mut *self.loaded.lock();
        if read_at.elapsed() >= RELOAD_AFTER {
            *read_at = Instant::now();
            match load_acceptor(&self.options) {
                Ok(renewed) => *acceptor = renewed,
                Err(error) => {
                    tracing::warn!(%error, "failed to reload the SIP TLS certificate; keeping the previous one")
                }
            }
        }
        acceptor.clone()
    }
}

/// The host names in the client's certificate, which the handshake has verified.
pub fn client_names(connection: &ServerConnection) -> Vec<String> {
    let first = connection.peer_certificates().and_then(<[_]>::first);
    first
        .and_then(|der| Certificate::from_der(der.clone().into_owned()).ok())
        .map(|cert| cert.hosts)
        .unwrap_or_default()
}

fn load_acceptor(options: &SipOptions) -> Result<TlsAcceptor, SipSettingsError> {
    let SipOptions { tls_cert: cert, tls_key: key, tls_client_ca: ca, .. } = options;
    if cert.as_os_str().is_empty() || key.as_os_str().is_empty() {
        return Err(SipSettingsError::NoCertificate);
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier = if ca.as_os_str().is_empty() {
        WebPkiClientVerifier::no_client_auth()
    } else {
        let mut roots = RootCertStore::empty();
        certificates(ca)?.into_iter().try_for_each(|der| roots.add(der)).map_err(load_error(ca))?;
        // A peer that is known by its address needs no certificate.
        let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        builder.allow_unauthenticated().build().map_err(load_error(ca))?
    };
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = (builder.expect("ring supports TLS 1.2 and 1.3").with_client_cert_verifier(verifier))
        .with_single_cert(certificates(cert)?, PrivateKeyDer::from_pem_file(key).map_err(load_error(key))?);
    Ok(Arc::new(config.map_err(load_error(cert))?).into())
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, SipSettingsError> {
    CertificateDer::pem_file_iter(file).and_then(Iterator::collect).map_err(load_error(file))
}

fn load_error<E: Display>(file: &Path) -> impl FnOnce(E) -> SipSettingsError {
    move |error| SipSettingsError::Tls(file.into(), error.to_string())
}
