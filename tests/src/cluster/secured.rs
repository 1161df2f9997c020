//! A cluster whose processes know each other by certificates, each at an address of its own.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tls::issue::Authority;
use dnc_tls::{Files, Role as TlsRole};

use super::places::{Loopback, Place, Places};
use super::{Cluster, Victim};
use crate::binary;
use crate::process::{Role, TLS_CA};

const DAY: Duration = Duration::from_secs(86_400);

/// Puts each process on an address of its own, with a certificate for it that this CA has signed.
pub struct Secured(pub Authority);

/// The same, but no process uses its certificate: [`Cluster::use_certificate`] has it do so from its next start on.
pub struct Securable(pub Authority);

/// Puts each process on an address of its own. Voters have the CA in this folder, and issue the certificates of the others.
pub struct Issuing(pub PathBuf);

/// Whom a certificate names.
pub(super) struct Holder {
    role: TlsRole,
    name: String,
    host: IpAddr,
}

/// Where a process lives: of loopback there is more than 127.0.0.1.
fn host(process: Victim) -> IpAddr {
    let net = match process.role {
        Role::Meta => 1,
        Role::Node => 2,
        Role::Router => 3,
    };
    let host = u8::try_from(process.index + 1).expect("a cluster of tests is small");
    Ipv4Addr::new(127, 0, net, host).into()
}

/// The files of a process that keeps its data there.
pub fn files(data: &Path) -> Files {
    let at = |name: &str| data.with_extension("tls").join(name);
    Files { cert: at("cert.pem"), key: at("key.pem"), ca: at("ca.pem") }
}

/// Has a process trust these CAs from here on.
pub fn trust(data: &Path, trusted: &[&Authority]) -> Result<()> {
    replace(&files(data).ca, &trusted.iter().map(|ca| ca.pem()).collect::<String>())
}

/// Gives a process a certificate of this CA that is good for so many days.
pub fn certify(process: Victim, data: &Path, ca: &Authority, days: u32) -> Result<()> {
    Holder::of(process, host(process)).certify(data, ca, days)
}

/// Writes a file so that nobody reads half of it.
pub fn replace(path: &Path, text: &str) -> Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, text).and_then(|()| fs::rename(&new, path)).with_context(|| format!("write {}", path.display()))
}

// === impl Holder ===

impl Holder {
    pub(super) fn of(process: Victim, host: IpAddr) -> Holder {
        let role = match process.role {
            Role::Meta => TlsRole::Meta,
            Role::Node => TlsRole::Node,
            Role::Router => TlsRole::Router,
        };
        Holder { role, name: format!("{role}-{}", process.index), host }
    }

    pub(super) fn operator(host: IpAddr) -> Holder {
        Holder { role: TlsRole::Operator, name: "tests".into(), host }
    }

    /// Writes all of its [`files`].
    pub(super) fn equip(&self, data: &Path, ca: &Authority) -> Result<()> {
        fs::create_dir_all(files(data).cert.parent().context("it has a folder")?)?;
        trust(data, &[ca])?;
        self.certify(data, ca, 20)
    }

    fn certify(&self, data: &Path, ca: &Authority, days: u32) -> Result<()> {
        let issued = ca.issue(self.role, &self.name, &[self.host.to_string()], DAY * days)?;
        let files = files(data);
        replace(&files.cert, &issued.cert)?;
        replace(&files.key, &issued.key)
    }
}

// === impl Secured ===

impl Secured {
    /// With a new CA.
    pub fn new() -> Result<Secured> {
        Ok(Secured(authority(30)?))
    }
}

/// A CA for clusters of tests that is good for so many days.
pub fn authority(days: u32) -> Result<Authority> {
    Ok(Authority::new("tests", DAY * days)?.0)
}

/// An address of its own on loopback.
pub(super) fn apart(process: Victim, data: &Path) -> Result<Place> {
    let mut place = Loopback.place(process, data)?;
    let at = |address: SocketAddr| SocketAddr::new(host(process), address.port());
    (place.grpc, place.raft) = (at(place.grpc), at(place.raft));
    if process.role == Role::Router {
        place.http = at(place.http);
    }
    Ok(place)
}

/// What tells a process of its files.
pub(super) fn variables(data: &Path) -> [(&'static str, String); 3] {
    let Files { cert, key, ca } = files(data);
    [("DNC_TLS__CERT", cert), ("DNC_TLS__KEY", key), (TLS_CA, ca)]
        .map(|(name, path)| (name, path.display().to_string()))
}

impl Places for Secured {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = Securable::place_with(&self.0, process, data)?;
        place.around.variables.extend(variables(data).map(|(name, value)| (name.into(), value)));
        Ok(place)
    }
}

// === impl Securable ===

impl Securable {
    fn place_with(ca: &Authority, process: Victim, data: &Path) -> Result<Place> {
        Holder::of(process, host(process)).equip(data, ca)?;
        apart(process, data)
    }
}

impl Places for Securable {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        Securable::place_with(&self.0, process, data)
    }
}

// === impl Issuing ===

impl Issuing {
    /// With a new CA, as an operator makes one, in this folder.
    pub fn new(folder: &Path) -> Result<Issuing> {
        let made =
            Command::new(binary::dnc()?).args(["cert", "ca", "--cluster", "tests", "--out"]).arg(folder).output()?;
        ensure!(made.status.success(), "{made:?}");
        let issuing = Issuing(folder.to_owned());
        for line in fs::read_to_string(issuing.file("join-tokens"))?.lines() {
            let (role, secret) = line.split_once(' ').context("a role and a secret")?;
            fs::write(issuing.file(role), secret)?;
        }
        Ok(issuing)
    }

    /// A file of the CA's folder: `ca.pem`, `ca.key`, `join-tokens`, or `node` and `router` with their tokens.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Places for Issuing {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = apart(process, data)?;
        let files = match process.role {
            Role::Meta => vec![
                ("DNC_TLS__ISSUER_CERT", "ca.pem"),
                ("DNC_TLS__ISSUER_KEY", "ca.key"),
                ("DNC_TLS__JOIN_TOKENS", "join-tokens"),
            ],
            Role::Node | Role::Router => vec![(TLS_CA, "ca.pem"), ("DNC_TLS__JOIN_TOKEN", process.role.word())],
        };
        let variables = files.into_iter().map(|(name, file)| (name.into(), self.file(file).display().to_string()));
        place.around.variables.extend(variables);
        Ok(place)
    }
}

// === impl Cluster ===

impl Cluster {
    /// The routers' gRPC addresses as URLs of a secured cluster.
    pub fn secured_urls(&self) -> Vec<String> {
        self.routers.iter().map(|router| format!("https://{}", router.grpc)).collect()
    }

    /// The CAs that the first router trusts: those that callers hold it against.
    pub fn ca(&self) -> PathBuf {
        files(&self.routers[0].data).ca
    }

    /// Has a process use its certificate from its next start on, and speak with others in the clear or not, as `tls.mode` says it.
    pub fn use_certificate(&mut self, victim: Victim, mode: &str) {
        let process = self.process(victim);
        for (name, value) in variables(&process.data.clone()) {
            process.set_variable(name, &value);
        }
        process.set_variable("DNC_TLS__MODE", mode);
    }

    /// Each process and its data folder.
    pub fn folders(&self) -> Vec<(Victim, PathBuf)> {
        let all = self.meta.iter().chain(&self.nodes).chain(&self.routers);
        all.map(|process| (Victim { role: process.role, index: process.index }, process.data.clone())).collect()
    }
}
