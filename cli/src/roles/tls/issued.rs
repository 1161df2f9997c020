//! Short-lived certificates from the cluster's own CA, which are renewed automatically well before they expire.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use dnc_meta::Issuer;
use dnc_retry::RetryPolicy;
use dnc_tls::{Certificate, CertificateSource, Role, Tls, TlsMode};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use super::join::CertificateClient;

/// How often to check whether renewal is due. This polls the wall clock, because a machine can be suspended for days.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The first retry delay after a renewal that failed or was not signed by the first CA in `tls.ca`. It doubles up to
/// `MAX_RETRY_DELAY`.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(10);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3_600);
/// The fraction of its lifetime after which a certificate is renewed: about 2/3, with jitter so that certificates
/// issued together are not renewed together.
const RENEWAL_FRACTION: std::ops::Range<f64> = 0.62..0.70;

/// A certificate in use, and the means to renew it.
pub struct ManagedCertificate {
    /// The TLS configuration that uses the certificate.
    pub tls: Tls,
    source: CertificateSource,
    renewer: Renewer,
}

enum Renewer {
    LocalCa(LocalCa),
    Voters(CertificateClient),
}

/// The CA with which a meta voter issues its own certificates.
#[derive(Clone)]
pub struct LocalCa {
    /// The CA's certificate and key files, and the validity period of what it issues.
    pub issuer: Issuer,
    /// The voter's name in its certificates.
    pub name: String,
    /// The host names and IP addresses that peers use to reach the voter.
    pub hosts: Vec<String>,
}

// === impl ManagedCertificate ===

impl ManagedCertificate {
    /// Issues a voter's first certificate. Peers are verified against the CAs in the file `ca`.
    pub fn from_local_ca(local_ca: LocalCa, ca: &Path, mode: TlsMode) -> Result<ManagedCertificate> {
        let pem = local_ca.issue()?;
        ManagedCertificate::open(pem, ca.to_owned(), mode, &[Role::Meta], Renewer::LocalCa(local_ca))
    }

    /// Loads a certificate that a voter issued.
    pub fn from_voters(pem: String, client: CertificateClient) -> Result<ManagedCertificate> {
        ManagedCertificate::open(pem, client.ca.clone(), client.mode, client.roles, Renewer::Voters(client))
    }

    fn open(
        pem: String,
        ca: PathBuf,
        mode: TlsMode,
        roles: &'static [Role],
        renewer: Renewer,
    ) -> Result<ManagedCertificate> {
        let source = CertificateSource::issued(pem, ca);
        let tls = Tls::open(source.clone(), mode, roles).context("failed to load the issued certificate")?;
        Ok(ManagedCertificate { tls, source, renewer })
    }

    /// Renews the certificate whenever about 2/3 of its lifetime has passed, or its CA is no longer the first in
    /// `tls.ca`. Never returns.
    pub async fn keep_renewed(self) {
        let failing = metrics::gauge!("dnc_certificate_renewal_failing");
        let first_ca_gauge = metrics::gauge!("dnc_certificate_of_first_ca");
        failing.set(0.0);
        let (mut fraction, mut next_try) = (rand::random_range(RENEWAL_FRACTION), Instant::now());
        let mut backoff = RetryPolicy::without_jitter(MIN_RETRY_DELAY, MAX_RETRY_DELAY).backoff();
        loop {
            sleep(POLL_INTERVAL).await;
            let needs_renewal =
                self.tls.certificates().0.is_some_and(|cert| is_renewal_due(&cert, fraction, SystemTime::now()));
            let signed_by_first_ca = self.tls.is_signed_by_first_ca();
            first_ca_gauge.set(u8::from(signed_by_first_ca));
            if signed_by_first_ca && !needs_renewal {
                failing.set(0.0);
                backoff.reset();
                continue;
            }
            if Instant::now() < next_try {
                continue;
            }
            if !signed_by_first_ca && backoff.peek() > MIN_RETRY_DELAY {
                warn!(
                    "this process's certificate is not signed by the first CA in tls.ca; put the voters' \
                     issuer_cert first in that file"
                );
            }
            match self.renewer.renew(&self.tls).await {
                Ok(pem) => {
                    self.source.replace(pem);
                    failing.set(0.0);
                    info!("certificate renewed");
                    fraction = rand::random_range(RENEWAL_FRACTION);
                }
                Err(error) => {
                    failing.set(1.0);
                    warn!("failed to renew the certificate, will retry: {error:#}");
                }
            }
            next_try = Instant::now() + backoff.next_delay();
        }
    }
}

/// Whether `fraction` of the certificate's lifetime has passed, or it is not valid yet, which means that a clock was
/// wrong when it was issued.
fn is_renewal_due(certificate: &Certificate, fraction: f64, now: SystemTime) -> bool {
    let lifetime = certificate.not_after.duration_since(certificate.not_before).unwrap_or_default();
    now < certificate.not_before || now >= certificate.not_before + lifetime.mul_f64(fraction)
}

// === impl Renewer ===

impl Renewer {
    async fn renew(&self, current: &Tls) -> Result<String> {
        match self {
            Renewer::LocalCa(local_ca) => {
                let local_ca = local_ca.clone();
                spawn_blocking(move || local_ca.issue()).await?
            }
            Renewer::Voters(client) => client.renew(current).await,
        }
    }
}

// === impl LocalCa ===

impl LocalCa {
    /// Returns a new certificate and key as PEM. Does blocking I/O.
    fn issue(&self) -> Result<String> {
        Ok(self
            .issuer
            .issue_for_voter(&self.name, &self.hosts)
            .context("failed to issue this voter's certificate")?
            .pem())
    }
}
