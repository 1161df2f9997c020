//! A certificate of the cluster's own CA: it ends soon, and is replaced by itself long before.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result};
use dnc_meta::Issuer;
use dnc_retry::RetryPolicy;
use dnc_tls::{Certificate, Mode, Role, Source, Tls};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use super::join::Member;

/// How often it is looked whether it is time. By the clock: a machine can sleep for days.
const LOOK: Duration = Duration::from_secs(2);
/// After a renewal that failed, or was by another CA than the first, it is tried again after this time, then after twice as long, and so on up to the longest.
const PAUSE: Duration = Duration::from_secs(10);
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);
/// The part of its life after which a certificate is replaced: two thirds, and not the same for all that were made at a time.
const SHARE: std::ops::Range<f64> = 0.62..0.70;

/// A certificate in use, and where the next one comes from.
pub struct Issued {
    /// How connections are secured with it.
    pub tls: Tls,
    source: Source,
    by: By,
}

enum By {
    OwnCa(OwnCa),
    Voters(Member),
}

/// A voter's way to its certificates: it makes them.
#[derive(Clone)]
pub struct OwnCa {
    /// The CA.
    pub issuer: Issuer,
    /// The voter's name in them.
    pub name: String,
    /// Where it is reached.
    pub hosts: Vec<String>,
}

// === impl Issued ===

impl Issued {
    /// Makes the first certificate of a voter. Others are held against the CAs of this file.
    pub fn by_own_ca(own: OwnCa, ca: &Path, mode: Mode) -> Result<Issued> {
        let pem = own.make()?;
        Issued::open(pem, ca.to_owned(), mode, &[Role::Meta], By::OwnCa(own))
    }

    /// Takes a certificate into use that a voter has issued.
    pub fn by_voters(pem: String, member: Member) -> Result<Issued> {
        Issued::open(pem, member.ca.clone(), member.mode, member.roles, By::Voters(member))
    }

    fn open(pem: String, ca: PathBuf, mode: Mode, roles: &'static [Role], by: By) -> Result<Issued> {
        let source = Source::issued(pem, ca);
        let tls = Tls::open(source.clone(), mode, roles).context("failed to load the issued certificate")?;
        Ok(Issued { tls, source, by })
    }

    /// Replaces it whenever two thirds of its life are over, or another CA stands first in `tls.ca`, for ever.
    pub async fn keep_renewed(self) {
        let failing = metrics::gauge!("dnc_certificate_renewal_failing");
        let of_first_ca = metrics::gauge!("dnc_certificate_of_first_ca");
        failing.set(0.0);
        let (mut share, mut next_try) = (rand::random_range(SHARE), Instant::now());
        let mut backoff = RetryPolicy::exact(PAUSE, LONGEST_PAUSE).backoff();
        loop {
            sleep(LOOK).await;
            let is_old = self.tls.certificates().0.is_some_and(|own| is_due(&own, share, SystemTime::now()));
            let is_of_first_ca = self.tls.is_of_first_ca();
            of_first_ca.set(u8::from(is_of_first_ca));
            if is_of_first_ca && !is_old {
                failing.set(0.0);
                backoff.reset();
                continue;
            }
            if Instant::now() < next_try {
                continue;
            }
            if !is_of_first_ca && backoff.peek() > PAUSE {
                warn!(
                    "this process's certificate is not signed by the first CA in tls.ca; put the voters' \
                     issuer_cert first in that file"
                );
            }
            match self.by.next(&self.tls).await {
                Ok(pem) => {
                    self.source.replace(pem);
                    failing.set(0.0);
                    info!("certificate renewed");
                    share = rand::random_range(SHARE);
                }
                Err(why) => {
                    failing.set(1.0);
                    warn!("failed to renew the certificate, will retry: {why:#}");
                }
            }
            next_try = Instant::now() + backoff.next_delay();
        }
    }
}

/// Whether this part of its life is over, or it has not begun: then it was made while a clock was wrong.
fn is_due(certificate: &Certificate, share: f64, now: SystemTime) -> bool {
    let life = certificate.not_after.duration_since(certificate.not_before).unwrap_or_default();
    now < certificate.not_before || now >= certificate.not_before + life.mul_f64(share)
}

// === impl By ===

impl By {
    async fn next(&self, present: &Tls) -> Result<String> {
        match self {
            By::OwnCa(own) => {
                let own = own.clone();
                spawn_blocking(move || own.make()).await?
            }
            By::Voters(member) => member.renew(present).await,
        }
    }
}

// === impl OwnCa ===

impl OwnCa {
    /// Blocks.
    fn make(&self) -> Result<String> {
        Ok(self.issuer.for_voter(&self.name, &self.hosts).context("failed to issue this voter's certificate")?.pem())
    }
}
