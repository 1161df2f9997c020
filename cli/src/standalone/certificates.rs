//! The server's own CA, and the certificates of its voter, node and router. They use mTLS, so that another user of the
//! machine cannot bypass authentication.

use std::path::PathBuf;
use std::time::SystemTime;

use anyhow::{Context, Result};
use dnc_clock::DAY;
use dnc_retry::Periodic;
use dnc_standalone::write_file;
use dnc_tls::issue::Authority;
use dnc_tls::{Certificate, CertificateSource, PemFiles, Role, Tls, TlsMode};

use crate::cert::files;

const CA_DAYS: u32 = 20 * 365;
const CERTIFICATE_DAYS: u32 = 365;
const RENEWAL_DAYS: u32 = 30;

#[derive(Clone)]
pub struct Certificates {
    pub dir: PathBuf,
    /// The CA's certificate, for clients.
    pub ca_file: PathBuf,
    /// The names and addresses at which clients reach the server.
    pub hosts: Vec<String>,
}

impl Certificates {
    /// Creates the missing and expiring certificates. The others stay, because a browser's exception is for one certificate.
    pub fn renew(&self) -> Result<()> {
        let path = self.dir.join("ca.key");
        if !path.exists() {
            let (_, ca) = Authority::new(&format!("server-{:08x}", rand::random::<u32>()), DAY * CA_DAYS)?;
            write_file(&path, &(ca.key + &ca.cert))?;
        }
        let pem = files::read(&path)?;
        let (authority, now) = (Authority::open(&pem, &pem)?, SystemTime::now());
        let public = &pem[pem.find("-----BEGIN CERTIFICATE").context("ca.key has no certificate")?..];
        if files::read(&self.ca_file).ok().as_deref() != Some(public) {
            write_file(&self.ca_file, public)?;
        }
        let is_current = |chain: Vec<Certificate>| {
            chain[0].hosts == self.hosts && chain[0].not_before <= now && now + DAY * RENEWAL_DAYS < chain[0].not_after
        };
        for role in [Role::Meta, Role::Node, Role::Router] {
            if !Certificate::parse_pem(&std::fs::read(self.path(role)).unwrap_or_default()).is_ok_and(is_current) {
                write_file(
                    &self.path(role),
                    &authority.issue(role, "server", &self.hosts, DAY * CERTIFICATE_DAYS)?.pem(),
                )?;
            }
        }
        Ok(())
    }

    pub async fn keep_renewed(self) {
        let round = || async {
            if let Err(error) = tokio::task::block_in_place(|| self.renew()) {
                tracing::error!(error = format!("{error:#}"), "failed to renew the server's certificates");
            }
        };
        Periodic::every(DAY / 24).run(round).await;
    }

    /// Loads a role's certificate, and reloads it when it changes. `public` is another certificate and key for clients,
    /// and the host that it must be for.
    pub fn load(&self, role: Role, public: Option<(PathBuf, PathBuf, Option<String>)>) -> Result<Tls> {
        let files = PemFiles { cert: self.path(role), key: self.path(role), ca: self.ca_file.clone() };
        let source = match public {
            Some((cert, key, host)) => CertificateSource::with_public(files, cert, key, host),
            None => files.into(),
        };
        let tls = Tls::open(source, TlsMode::Required, &Role::ALL)?;
        let reloader = tls.clone();
        tokio::spawn(async move { reloader.run_reloader().await });
        Ok(tls)
    }

    fn path(&self, role: Role) -> PathBuf {
        self.dir.join(format!("{role}.pem"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_expiring_certificate_is_renewed() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let certificates = Certificates {
            dir: dir.path().into(),
            ca_file: dir.path().join("ca.crt"),
            hosts: vec!["localhost".into()],
        };
        certificates.renew()?;
        let (ca, current) = (files::read(&dir.path().join("ca.key"))?, files::read(&certificates.path(Role::Node))?);
        let expiring = Authority::open(&ca, &ca)?.issue(Role::Router, "server", &certificates.hosts, DAY)?.pem();
        write_file(&certificates.path(Role::Router), &expiring)?;
        certificates.renew()?;
        assert_ne!(files::read(&certificates.path(Role::Router))?, expiring);
        assert_eq!(files::read(&certificates.path(Role::Node))?, current);
        Ok(())
    }
}
