//! Who a server is to others: by files that are read again whenever they change, or by a certificate of the cluster's own CA that is
//! renewed; and gauges of how long they are good. [`Settings`] decides which; `join` is how a node or a router gets its certificate.

mod issued;
mod join;
mod settings;

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use dnc_tls::{Certificate, Mode, Tls};
use serde::Serialize;
use tracing::warn;

use self::issued::Issued;
use self::join::Member;
pub use self::settings::Settings;

/// How often the gauges are set.
const PAUSE: Duration = Duration::from_secs(5);

/// Flags for the section `tls` of the settings.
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

/// How a server comes to the certificate by which others know it.
pub enum Identity {
    /// It is in files; or there is none, and all is clear.
    Files(Tls),
    /// The cluster's own CA has issued it.
    Issued(Issued),
    /// A voter is to issue it yet.
    Joins(Member),
}

// === impl Identity ===

impl Identity {
    /// How connections are secured, if that is known yet.
    pub fn tls(&self) -> Option<&Tls> {
        match self {
            Identity::Files(tls) | Identity::Issued(Issued { tls, .. }) => Some(tls),
            Identity::Joins(_) => None,
        }
    }

    /// Whether connections are secured, now or once it has its certificate.
    pub fn is_secured(&self) -> bool {
        self.tls().is_none_or(Tls::is_on)
    }

    /// Whether it speaks in the clear, too.
    pub fn takes_clear(&self) -> bool {
        match self {
            Identity::Files(tls) | Identity::Issued(Issued { tls, .. }) => !tls.is_on() || tls.permits_clear(),
            Identity::Joins(member) => member.mode == Mode::Permitted,
        }
    }

    /// Waits for the certificate if there is none yet, and keeps it good from here on. To be called once there are a log and metrics.
    pub async fn settle(self) -> Tls {
        let issued = match self {
            Identity::Files(tls) => {
                keep(&tls, "own");
                return tls;
            }
            Identity::Issued(issued) => issued,
            Identity::Joins(member) => member.join().await,
        };
        let tls = issued.tls.clone();
        keep(&tls, "issued");
        tokio::spawn(issued.keep_renewed());
        tls
    }
}

/// Takes what has changed into use from here on, and shows how long it is good: who renews a certificate is in its label.
fn keep(tls: &Tls, own: &'static str) {
    if tls.permits_clear() {
        warn!("tls.mode is `permitted`: plaintext connections are trusted, as in a cluster without TLS");
    }
    if tls.is_on() {
        let fresh = tls.clone();
        tokio::spawn(async move { fresh.keep_fresh().await });
        tokio::spawn(show(tls.clone(), own));
    }
}

/// Shows how long the certificates are good that are in use.
async fn show(tls: Tls, label: &'static str) {
    let mut shown = Vec::new();
    loop {
        let (own, authorities) = tls.certificates();
        let own = own.iter().map(|certificate| (label, certificate));
        let all = own.chain(authorities.iter().map(|certificate| ("ca", certificate)));
        let now: Vec<(&str, String, f64)> = all.map(|(kind, one)| (kind, end(one), left(one))).collect();
        for (kind, ends) in std::mem::take(&mut shown) {
            if !now.iter().any(|(of, at, _)| (*of, at) == (kind, &ends)) {
                gauge(kind, ends, f64::NAN);
            }
        }
        for (kind, ends, left) in now {
            gauge(kind, ends.clone(), left);
            shown.push((kind, ends));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn gauge(kind: &'static str, ends: String, seconds: f64) {
    metrics::gauge!("dnc_certificate_expires_seconds", "certificate" => kind, "ends" => ends).set(seconds);
}

/// The day on which it ends: what tells an old CA from a new one of the same name.
fn end(certificate: &Certificate) -> String {
    jiff::Timestamp::try_from(certificate.not_after).map_or_else(|_| "never".into(), |at| at.strftime("%F").to_string())
}

/// Seconds until then.
fn left(certificate: &Certificate) -> f64 {
    match certificate.not_after.duration_since(SystemTime::now()) {
        Ok(left) => left.as_secs_f64(),
        Err(past) => -past.duration().as_secs_f64(),
    }
}
