//! Section `tls` of the settings, and what a server makes of it.
//!
//! A process has its certificate from files, or from the cluster's own CA: voters have that CA and make theirs, nodes and routers join
//! by a token. A key that a role has no use for is not set in its defaults, and so is unknown to it, as any other that does not exist.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_meta::Issuer;
use dnc_tls::{Files, Mode, Role, Tls};
use serde::{Deserialize, Serialize};

use super::Identity;
use super::issued::{Issued, OwnCa};
use super::join::Member;
use crate::roles::machine_name;

/// Longest name of a process in a certificate.
const NAME_MAX: usize = 64;
const DAY: Duration = Duration::from_secs(86_400);

/// Who a server is to others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    cert: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    mode: Mode,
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

/// A file that is named.
fn given(path: Option<&PathBuf>) -> Option<&Path> {
    path.map(PathBuf::as_path).filter(|path| !path.as_os_str().is_empty())
}

// === impl Settings ===

impl Settings {
    /// The defaults of a voter: a cluster without a CA of its own.
    pub fn of_voter() -> Settings {
        let none = || Some(PathBuf::new());
        let (issuer_cert, issuer_key, join_tokens) = (none(), none(), none());
        Settings { issuer_cert, issuer_key, join_tokens, issue_days: Some(30), ..Settings::default() }
    }

    /// The same of a node and a router.
    pub fn of_member() -> Settings {
        Settings { join_token: Some(PathBuf::new()), ..Settings::default() }
    }

    /// Who the voter of this number is, and by what it gives others their certificates. Others reach it at these addresses.
    pub fn voter(&self, id: u64, addresses: &[&str]) -> Result<(Identity, Option<Issuer>)> {
        let issuer = self.issuer()?;
        let identity = match &issuer {
            Some(issuer) if !self.has_own_files() => {
                let ca = if self.ca.as_os_str().is_empty() { &issuer.cert } else { &self.ca };
                let own = OwnCa { issuer: issuer.clone(), name: format!("meta-{id}"), hosts: self.hosts(addresses) };
                Identity::Issued(Issued::by_own_ca(own, ca, self.mode)?)
            }
            _ => Identity::Files(self.files(&[Role::Meta])?),
        };
        Ok((identity, issuer))
    }

    /// Who the node or router is that others reach at these addresses. It joins at these voters if it has a token, and `kept` is where it
    /// keeps its certificate, if it keeps anything.
    pub fn member(
        &self,
        roles: &'static [Role],
        addresses: &[&str],
        voters: &[String],
        kept: Option<PathBuf>,
    ) -> Result<Identity> {
        let token = given(self.join_token.as_ref()).filter(|_| !self.has_own_files());
        let Some(token) = token else { return Ok(Identity::Files(self.files(roles)?)) };
        if voters.is_empty() {
            bail!("tls.join_token requires `meta`, the addresses of the meta voters");
        }
        let hosts = self.hosts(addresses);
        let name = addresses.first().filter(|address| !is_everywhere(dnc_tls::host(address)));
        let name = name.map_or_else(|| hosts.first().cloned().unwrap_or_default(), |address| (*address).to_owned());
        let member = Member {
            roles,
            name: as_name(&name),
            hosts,
            voters: voters.to_vec(),
            ca: self.ca.clone(),
            token: token.to_owned(),
            mode: self.mode,
            kept,
        };
        member.check()?;
        Ok(member.recall())
    }

    fn has_own_files(&self) -> bool {
        [&self.cert, &self.key].into_iter().any(|path| !path.as_os_str().is_empty())
    }

    fn files(&self, roles: &'static [Role]) -> Result<Tls> {
        let files = Files { cert: self.cert.clone(), key: self.key.clone(), ca: self.ca.clone() };
        Tls::open(files.into(), self.mode, roles).context("failed to load this process's TLS certificate")
    }

    fn issuer(&self) -> Result<Option<Issuer>> {
        let (cert, key) = match (given(self.issuer_cert.as_ref()), given(self.issuer_key.as_ref())) {
            (None, None) => return Ok(None),
            (Some(cert), Some(key)) => (cert.to_owned(), key.to_owned()),
            _ => bail!("tls.issuer_cert and tls.issuer_key must be set together"),
        };
        let join_tokens = self.join_tokens.clone().unwrap_or_default();
        let valid = DAY * self.issue_days.unwrap_or_default().max(1);
        let issuer = Issuer { cert, key, join_tokens, valid };
        issuer.check().context("cannot issue certificates with tls.issuer_cert, tls.issuer_key and tls.join_tokens")?;
        Ok(Some(issuer))
    }

    /// What a certificate has to name: where the process is reached, and what the settings add. Where nothing is said, this machine.
    fn hosts(&self, addresses: &[&str]) -> Vec<String> {
        let of_addresses = addresses.iter().map(|address| dnc_tls::host(address)).filter(|host| !is_everywhere(host));
        let mut hosts = Vec::new();
        for host in of_addresses.chain(self.hosts.iter().map(String::as_str)) {
            let host = host.parse::<IpAddr>().map_or_else(|_| host.to_owned(), |ip| ip.to_string());
            if !host.is_empty() && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        if hosts.is_empty() {
            hosts.extend(machine_name());
        }
        hosts
    }
}

/// Whether it stands for all interfaces: nobody can connect to that.
fn is_everywhere(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
}

/// A name of a process, made of an address.
fn as_name(address: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.') { c } else { '-' };
    address.chars().map(plain).take(NAME_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_names_where_a_process_is_reached_and_never_all_interfaces() {
        let settings = Settings { hosts: vec!["dnc.example".into(), "10.0.0.4".into()], ..Settings::of_member() };
        let hosts = settings.hosts(&["0.0.0.0:7420", "10.0.0.4:7420", "[::1]:7421", "[::]:1", "node-1:7421"]);
        assert_eq!(hosts, ["10.0.0.4", "::1", "node-1", "dnc.example"]);
        let of_machine = Settings::default().hosts(&["0.0.0.0:7400"]);
        assert_eq!(of_machine, Vec::from_iter(machine_name()));
        assert_eq!(as_name("[::1]:7421"), "---1--7421");
    }
}
