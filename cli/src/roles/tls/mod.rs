//! A server's TLS identity, and the gauges for certificate expiry.
//!
//! The certificate comes either from files, which are reloaded when they change, or from the cluster's own CA, with
//! automatic renewal. [`Settings`] selects the source. `join` obtains a node's or router's certificate from a meta
//! voter.

mod issued;
mod join;
mod settings;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use dnc_retry::Periodic;
use dnc_tls::{Certificate, Tls, TlsMode};
use serde::Serialize;
use tracing::warn;

use self::issued::ManagedCertificate;
use self::join::CertificateClient;
pub use self::settings::Settings;

/// How often the expiry gauges are updated.
const GAUGE_INTERVAL: Duration = Duration::from_secs(5);

/// Flags for the `tls` section of the settings.
#[derive(clap::Args, Serialize)]
pub struct TlsFlags {
    /// Certificate of this process. Together with --tls-key and --tls-ca, it enables TLS for clients and mTLS between
    /// processes.
    #[arg(long = "tls-cert", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    cert: Option<PathBuf>,
    /// Private key of the certificate.
    #[arg(long = "tls-key", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<PathBuf>,
    /// Certificates of the trusted CAs.
    #[arg(long = "tls-ca", value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    ca: Option<PathBuf>,
}

/// The source of the certificate that identifies a server to its peers.
pub enum Identity {
    /// The certificate is loaded from files, or TLS is disabled.
    Files(Tls),
    /// The cluster's own CA issued the certificate.
    Issued(ManagedCertificate),
    /// The process must still request its certificate from a meta voter.
    Pending(CertificateClient),
}

// === impl Identity ===

impl Identity {
    /// The TLS configuration, or `None` while the certificate is pending.
    pub fn tls(&self) -> Option<&Tls> {
        match self {
            Identity::Files(tls) | Identity::Issued(ManagedCertificate { tls, .. }) => Some(tls),
            Identity::Pending(_) => None,
        }
    }

    /// Whether TLS is enabled, or will be once the certificate is issued.
    pub fn is_secured(&self) -> bool {
        self.tls().is_none_or(Tls::is_enabled)
    }

    /// Whether the process accepts plaintext connections.
    pub fn accepts_plaintext(&self) -> bool {
        match self {
            Identity::Files(tls) | Identity::Issued(ManagedCertificate { tls, .. }) => {
                !tls.is_enabled() || tls.permits_plaintext()
            }
            Identity::Pending(client) => client.mode == TlsMode::Permitted,
        }
    }

    /// Waits for a pending certificate, then spawns the tasks that reload and renew it. Call it after logging and
    /// metrics are set up.
    pub async fn activate(self) -> Tls {
        let issued = match self {
            Identity::Files(tls) => {
                spawn_monitors(&tls, "own");
                return tls;
            }
            Identity::Issued(issued) => issued,
            Identity::Pending(client) => client.join().await,
        };
        let tls = issued.tls.clone();
        spawn_monitors(&tls, "issued");
        tokio::spawn(issued.keep_renewed());
        tls
    }
}

/// Spawns the tasks that reload changed certificates and export their expiry. The gauge's `label` shows who renews the
/// certificate: `own` for the operator, `issued` for the cluster.
fn spawn_monitors(tls: &Tls, label: &'static str) {
    if tls.permits_plaintext() {
        warn!("tls.mode is `permitted`: plaintext connections are trusted, as in a cluster without TLS");
    }
    if tls.is_enabled() {
        let reloader = tls.clone();
        tokio::spawn(async move { reloader.run_reloader().await });
        tokio::spawn(export_expiry(tls.clone(), label));
    }
}

/// Keeps the expiry gauges current for the certificates in use, and removes those of replaced ones.
async fn export_expiry(tls: Tls, label: &'static str) {
    let round = |exported| std::future::ready(update_expiry_gauges(&tls, label, exported));
    Periodic::every(GAUGE_INTERVAL).starting_now().run_with(Vec::new(), round).await;
}

/// Takes the kinds and expiry dates that were exported so far, and returns the current ones.
fn update_expiry_gauges(
    tls: &Tls,
    label: &'static str,
    mut exported: Vec<(&'static str, String)>,
) -> Vec<(&'static str, String)> {
    let (own, authorities) = tls.certificates();
    let own = own.iter().map(|certificate| (label, certificate));
    let all = own.chain(authorities.iter().map(|certificate| ("ca", certificate)));
    let current: Vec<(&str, String, f64)> =
        all.map(|(kind, cert)| (kind, expiry_date(cert), seconds_to_expiry(cert))).collect();
    for (kind, expiry) in std::mem::take(&mut exported) {
        if !current.iter().any(|(cert_kind, date, _)| (*cert_kind, date) == (kind, &expiry)) {
            set_expiry_gauge(kind, expiry, f64::NAN);
        }
    }
    for (kind, expiry, remaining) in current {
        set_expiry_gauge(kind, expiry.clone(), remaining);
        exported.push((kind, expiry));
    }
    exported
}

fn set_expiry_gauge(kind: &'static str, expiry: String, seconds: f64) {
    metrics::gauge!("dnc_certificate_expires_seconds", "certificate" => kind, "ends" => expiry).set(seconds);
}

/// Returns the expiry date, which distinguishes an old CA from a new one with the same name.
fn expiry_date(certificate: &Certificate) -> String {
    jiff::Timestamp::try_from(certificate.not_after)
        .map_or_else(|_| "never".into(), |time| time.strftime("%F").to_string())
}

/// Negative if the certificate has expired.
fn seconds_to_expiry(certificate: &Certificate) -> f64 {
    match certificate.not_after.duration_since(SystemTime::now()) {
        Ok(remaining) => remaining.as_secs_f64(),
        Err(past) => -past.duration().as_secs_f64(),
    }
}
