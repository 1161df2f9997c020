//! The host name for which the server gets a certificate by [ACME](crate::acme), and the renewal of that certificate.

use std::time::{Duration, SystemTime};

use dnc_api::{Error, Result};
use dnc_clock::DAY;
use dnc_core::base::failure::{FailureKind, InvalidField};
use dnc_diagnostic::reason;
use dnc_proto::v1;
use dnc_retry::RetryPolicy;
use dnc_tls::{Certificate, NamedCertificate};
use reqwest::Url;
use serde::{Deserialize, Serialize};

use crate::{ServerDir, ServerState, acme, disk_error, write_file};

const CERTIFICATE_FILE: &str = "public.pem";
const ACCOUNT_FILE: &str = "acme-account.json";
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Let's Encrypt allows 5 failed challenges an hour.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(300), Duration::from_secs(6 * 3_600));
const MAX_URL_BYTES: usize = 1_024;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublicName {
    pub name: String,
    pub directory_url: String,
}

#[derive(Default)]
pub struct Renewal {
    /// Allows one order at a time.
    order: tokio::sync::Mutex<()>,
    problem: parking_lot::Mutex<String>,
}

/// A renewal that keeps failing.
pub struct RenewalFailure {
    pub name: String,
    pub problem: String,
    /// `None` if there is no valid certificate.
    pub expires_ms: Option<u64>,
}

impl PublicName {
    fn parse(request: &v1::SetPublicNameRequest) -> std::result::Result<Self, InvalidField> {
        let name = request.name.trim().trim_end_matches('.').to_ascii_lowercase();
        let is_host_name = matches!(name.as_str().try_into(), Ok(rustls::pki_types::ServerName::DnsName(_)));
        if !is_host_name || !name.contains('.') {
            return Err(InvalidField::new("name", "must be a host name such as dnc.example.com"));
        }
        if !request.accept_terms {
            return Err(InvalidField::new("accept_terms", "must be set, because the CA requires that"));
        }
        let directory_url = match request.directory_url.as_str() {
            "" => instant_acme::LetsEncrypt::Production.url(),
            url => url,
        };
        InvalidField::check_len("directory_url", directory_url, MAX_URL_BYTES)?;
        let is_protected =
            |url: Url| url.scheme() == "https" || (url.scheme(), url.host_str()) == ("http", Some("127.0.0.1"));
        if !Url::parse(directory_url).is_ok_and(is_protected) {
            return Err(InvalidField::new("directory_url", "must be an https:// URL"));
        }
        Ok(Self { name, directory_url: directory_url.into() })
    }
}

/// How long before its expiry a certificate is renewed.
fn renewal_lead(certificate: &Certificate) -> Duration {
    (certificate.not_after.duration_since(certificate.not_before).unwrap_or_default() / 3).min(DAY * 30)
}

fn expiry_ms(certificate: &Certificate) -> u64 {
    certificate.not_after.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

impl ServerDir {
    /// Whether clients that use no public name get a certificate of the server's own CA.
    pub fn presents_own_certificate(&self) -> bool {
        self.runtime().https.is_some() && !self.runtime().tls.has_supplied_certificate(/* is_server */ true)
    }

    pub fn has_public_name(&self) -> bool {
        self.state().public_name.is_some()
    }

    pub fn public_name_removed_ms(&self) -> u64 {
        self.state().public_name_removed_ms
    }

    pub(crate) async fn certificate(&self) -> v1::ServerCertificate {
        let ca = tokio::fs::read_to_string(self.path().join("ca.crt")).await;
        let expiry_ms = self.runtime().tls.named_certificate().as_ref().map(expiry_ms);
        v1::ServerCertificate {
            ca: ca.ok().filter(|_| self.presents_own_certificate()).unwrap_or_default(),
            public_name: self.state().public_name.map(|public| public.name).unwrap_or_default(),
            expires_at: expiry_ms.map(dnc_clock::format_rfc3339).unwrap_or_default(),
            problem: self.observations().renewal.problem.lock().clone(),
        }
    }

    /// Reports a failure only once half of the time for retries is over, because most of them end by themselves.
    pub fn renewal_failure(&self) -> Option<RenewalFailure> {
        let (name, now) = (self.state().public_name?.name, SystemTime::now());
        let problem = Some(self.observations().renewal.problem.lock().clone()).filter(|problem| !problem.is_empty())?;
        let valid = self.runtime().tls.named_certificate().filter(|certificate| now < certificate.not_after);
        let is_late =
            valid.as_ref().is_none_or(|certificate| certificate.not_after < now + renewal_lead(certificate) / 2);
        is_late.then(|| RenewalFailure { name, problem, expires_ms: valid.as_ref().map(expiry_ms) })
    }

    /// Changes nothing unless the CA issues a certificate.
    pub(crate) async fn set_public_name(&self, request: &v1::SetPublicNameRequest) -> Result<()> {
        let Ok(_order) = self.observations().renewal.order.try_lock() else {
            return Err(not_issued("another request for a certificate is running; try again in a minute"));
        };
        let public = (!request.name.is_empty()).then(|| PublicName::parse(request)).transpose()?;
        match &public {
            None => self.runtime().tls.set_named_certificate(None),
            Some(_) if self.runtime().https.is_none() => return Err(not_issued("the proxy presents the certificate")),
            Some(public) if self.is_used_by_clients(&public.name) && !request.switch_existing => {
                let message = "clients already reach the server by this name, and those that trust only its current \
                    certificate would fail; choose another name for the internet, or confirm the switch";
                // Reference: Clients already use this name with another certificate; choose another name, or confirm the
                // switch.
                return Err(Error::of(FailureKind::Precondition, reason!("public_name_in_use").message(message)));
            }
            Some(public) => self.order_certificate(public).await.map_err(not_issued)?,
        }
        self.observations().renewal.problem.lock().clear();
        let store = |state: &mut ServerState| {
            if public.is_none() && state.public_name.is_some() {
                state.public_name_removed_ms = dnc_clock::now_ms();
            }
            state.public_name = public;
        };
        self.update(store).await.map_err(disk_error)
    }

    fn is_used_by_clients(&self, name: &str) -> bool {
        let host = self.url().and_then(|url| Some(Url::parse(&url).ok()?.host_str()?.to_owned()));
        host.is_some_and(|host| host == name) && self.state().public_name.is_none_or(|public| public.name != name)
    }

    async fn order_certificate(&self, public: &PublicName) -> std::result::Result<(), String> {
        let pem = acme::order(public, &self.path().join(ACCOUNT_FILE), self.runtime()).await?;
        let certificate = NamedCertificate::from_pem(&public.name, &pem).map_err(|error| error.to_string())?;
        let path = self.path().join(CERTIFICATE_FILE);
        let write = async { tokio::task::spawn_blocking(move || write_file(&path, &pem)).await? };
        write.await.map_err(|error: std::io::Error| format!("cannot write {CERTIFICATE_FILE}: {error}"))?;
        tracing::info!(certificate = %certificate.certificate, "got a certificate by ACME");
        self.runtime().tls.set_named_certificate(Some(certificate));
        Ok(())
    }

    /// A file that is missing or for another name is replaced by [`Self::keep_certificate_renewed`].
    pub(crate) async fn load_public_certificate(&self) {
        let pem = tokio::fs::read_to_string(self.path().join(CERTIFICATE_FILE)).await.unwrap_or_default();
        let certificate =
            self.state().public_name.and_then(|public| NamedCertificate::from_pem(&public.name, &pem).ok());
        self.runtime().tls.set_named_certificate(certificate);
    }

    /// Never returns.
    pub(crate) async fn keep_certificate_renewed(&self) {
        let (renewal, mut backoff) = (&self.observations().renewal, RETRY.backoff());
        loop {
            let order = renewal.order.lock().await;
            let current = self.runtime().tls.named_certificate();
            let is_due = current.is_none_or(|current| current.not_after < SystemTime::now() + renewal_lead(&current));
            let problem = match self.state().public_name.filter(|_| is_due && self.runtime().https.is_some()) {
                Some(public) => self.order_certificate(&public).await.err(),
                None => None,
            };
            let delay = match &problem {
                Some(problem) => {
                    tracing::warn!(problem, "failed to renew the certificate of the public name; retrying");
                    backoff.next_delay()
                }
                None => {
                    backoff.reset();
                    CHECK_INTERVAL
                }
            };
            *renewal.problem.lock() = problem.unwrap_or_default();
            drop(order);
            tokio::time::sleep(delay).await;
        }
    }
}

fn not_issued(cause: impl std::fmt::Display) -> Error {
    // Reference: The server got no certificate for the name, and the message says why.
    Error::of(FailureKind::Precondition, reason!("certificate_not_issued").message(format!("no certificate: {cause}")))
}
