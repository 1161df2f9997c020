//! The `tls` section of the settings, and how a server derives its TLS identity from it.
//!
//! A certificate comes from files or from the cluster's own CA. Meta voters have that CA and issue their own; nodes and
//! routers request theirs with a join token. A key that a role does not use is absent from its defaults, so it is
//! rejected like any other unknown key.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use dnc_clock::DAY;
use dnc_meta::Issuer;
use dnc_tls::{PemFiles, Role, Tls, TlsMode};
use serde::{Deserialize, Serialize};

use super::Identity;
use super::issued::{LocalCa, ManagedCertificate};
use super::join::CertificateClient;
use crate::roles::hostname;

/// Maximum length of a process name in a certificate.
const MAX_NAME_LEN: usize = 64;

/// A server's TLS settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    cert: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    mode: TlsMode,
    hosts: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer_cert: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer_key: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    join_tokens: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    issue_days: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    join_token: Option<PathBuf>,
}

/// Treats an empty path as unset.
fn non_empty(path: Option<&PathBuf>) -> Option<&Path> {
    path.map(PathBuf::as_path).filter(|path| !path.as_os_str().is_empty())
}

// === impl Settings ===

impl Settings {
    /// The defaults for a meta voter, with the cluster's own CA disabled.
    pub fn voter_defaults() -> Settings {
        let unset = || Some(PathBuf::new());
        let (issuer_cert, issuer_key, join_tokens) = (unset(), unset(), unset());
        Settings { issuer_cert, issuer_key, join_tokens, issue_days: Some(30), ..Settings::default() }
    }

    /// The defaults for a node or a router.
    pub fn member_defaults() -> Settings {
        Settings { join_token: Some(PathBuf::new()), ..Settings::default() }
    }

    /// Returns the identity of voter `id`, which peers reach at `addresses`, and its certificate issuer if one is
    /// configured.
    pub fn voter_identity(&self, id: u64, addresses: &[&str]) -> Result<(Identity, Option<Issuer>)> {
        let issuer = self.issuer()?;
        let identity = match &issuer {
            Some(issuer) if !self.has_own_files() => {
                let ca = if self.ca.as_os_str().is_empty() { &issuer.cert } else { &self.ca };
                let local_ca =
                    LocalCa { issuer: issuer.clone(), name: format!("meta-{id}"), hosts: self.hosts(addresses) };
                Identity::Issued(ManagedCertificate::from_local_ca(local_ca, ca, self.mode)?)
            }
            _ => Identity::Files(self.load_files(&[Role::Meta])?),
        };
        Ok((identity, issuer))
    }

    /// Returns the identity of a node or router that peers reach at `addresses`. With a join token, it requests its
    /// certificate from `voters` and saves it at `cert_path`, if set.
    pub fn member_identity(
        &self,
        roles: &'static [Role],
        addresses: &[&str],
        voters: &[String],
        cert_path: Option<PathBuf>,
    ) -> Result<Identity> {
        let token = non_empty(self.join_token.as_ref()).filter(|_| !self.has_own_files());
        let Some(token) = token else { return Ok(Identity::Files(self.load_files(roles)?)) };
        if voters.is_empty() {
            bail!("tls.join_token requires `meta`, the addresses of the meta voters");
        }
        let hosts = self.hosts(addresses);
        let name = addresses.first().filter(|address| !is_wildcard(dnc_tls::host(address)));
        let name = name.map_or_else(|| hosts.first().cloned().unwrap_or_default(), |address| (*address).to_owned());
        let client = CertificateClient {
            roles,
            name: process_name(&name),
            hosts,
            voters: voters.to_vec(),
            ca: self.ca.clone(),
            token_file: token.to_owned(),
            mode: self.mode,
            cert_path,
        };
        client.validate()?;
        Ok(client.load_identity())
    }

    fn has_own_files(&self) -> bool {
        [&self.cert, &self.key].into_iter().any(|path| !path.as_os_str().is_empty())
    }

    fn load_files(&self, roles: &'static [Role]) -> Result<Tls> {
        let files = PemFiles { cert: self.cert.clone(), key: self.key.clone(), ca: self.ca.clone() };
        Tls::open(files.into(), self.mode, roles).context("failed to load this process's TLS certificate")
    }

    fn issuer(&self) -> Result<Option<Issuer>> {
        let (cert, key) = match (non_empty(self.issuer_cert.as_ref()), non_empty(self.issuer_key.as_ref())) {
            (None, None) => return Ok(None),
            (Some(cert), Some(key)) => (cert.to_owned(), key.to_owned()),
            _ => bail!("tls.issuer_cert and tls.issuer_key must be set together"),
        };
        let join_tokens = self.join_tokens.clone().unwrap_or_default();
        let validity = DAY * self.issue_days.unwrap_or_default().max(1);
        let issuer = Issuer { cert, key, join_tokens, validity };
        issuer
            .validate()
            .context("cannot issue certificates with tls.issuer_cert, tls.issuer_key and tls.join_tokens")?;
        Ok(Some(issuer))
    }

    /// Returns the hosts that the certificate must cover: those of `addresses` and `tls.hosts`, or this machine's host
    /// name if there are none.
    fn hosts(&self, addresses: &[&str]) -> Vec<String> {
        let address_hosts = addresses.iter().map(|address| dnc_tls::host(address)).filter(|host| !is_wildcard(host));
        let mut hosts = Vec::new();
        for host in address_hosts.chain(self.hosts.iter().map(String::as_str)) {
            let host = host.parse::<IpAddr>().map_or_else(|_| host.to_owned(), |ip| ip.to_string());
            if !host.is_empty() && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        if hosts.is_empty() {
            hosts.extend(hostname());
        }
        hosts
    }
}

/// Whether `host` means all interfaces (`0.0.0.0` or `::`), which peers cannot connect to.
fn is_wildcard(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// Turns an address into a valid process name.
fn process_name(address: &str) -> String {
    let sanitize = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' };
    address.chars().map(sanitize).take(MAX_NAME_LEN).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_hosts_exclude_wildcard_addresses() {
        let settings = Settings { hosts: vec!["dnc.example".into(), "10.0.0.4".into()], ..Settings::member_defaults() };
        let hosts = settings.hosts(&["0.0.0.0:7420", "10.0.0.4:7420", "[::1]:7421", "[::]:1", "node-1:7421"]);
        assert_eq!(hosts, ["10.0.0.4", "::1", "node-1", "dnc.example"]);
        let fallback = Settings::default().hosts(&["0.0.0.0:7400"]);
        assert_eq!(fallback, Vec::from_iter(hostname()));
        assert_eq!(process_name("[::1]:7421"), "---1--7421");
    }
}
