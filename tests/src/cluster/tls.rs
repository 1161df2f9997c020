//! Test clusters whose processes authenticate each other with mutual TLS, each on its own loopback address.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tls::issue::Authority;
use dnc_tls::{PemFiles, Role as TlsRole};

use super::environment::{ClusterEnv, Loopback, Placement};
use super::{Cluster, ProcessRef};
use crate::binary;
use crate::process::{Role, TLS_CA_VAR};

const DAY: Duration = Duration::from_secs(86_400);

/// Gives each process its own address, and a certificate for it signed by this CA.
pub struct TlsEnv(pub Authority);

/// Like [`TlsEnv`], but processes start in plaintext. [`Cluster::use_certificate`] enables TLS for a process's next
/// start.
pub struct DeferredTlsEnv(pub Authority);

/// Gives each process its own address. Meta voters use the CA in this directory to issue the other processes'
/// certificates.
pub struct IssuerEnv(pub PathBuf);

/// The identity that a certificate is issued to.
pub(super) struct CertSubject {
    role: TlsRole,
    name: String,
    host: IpAddr,
}

/// Returns a distinct address in 127.0.0.0/8 for each process.
fn host(process: ProcessRef) -> IpAddr {
    let subnet = match process.role {
        Role::Meta => 1,
        Role::Node => 2,
        Role::Router => 3,
    };
    let host = u8::try_from(process.index + 1).expect("test clusters are small");
    Ipv4Addr::new(127, 0, subnet, host).into()
}

/// Returns the paths of the TLS files for the process with this data directory.
pub fn tls_files(data_dir: &Path) -> PemFiles {
    let path = |name: &str| data_dir.with_extension("tls").join(name);
    PemFiles { cert: path("cert.pem"), key: path("key.pem"), ca: path("ca.pem") }
}

/// Replaces the CAs that a process trusts.
pub fn trust(data_dir: &Path, trusted: &[&Authority]) -> Result<()> {
    write_atomically(&tls_files(data_dir).ca, &trusted.iter().map(|ca| ca.pem()).collect::<String>())
}

/// Issues a process a certificate from `ca` that is valid for `days`.
pub fn issue_certificate(process: ProcessRef, data_dir: &Path, ca: &Authority, days: u32) -> Result<()> {
    CertSubject::for_process(process, host(process)).issue_certificate(data_dir, ca, days)
}

/// Replaces a file by renaming, so that readers never see a partial write.
pub fn write_atomically(path: &Path, text: &str) -> Result<()> {
    let temp = path.with_extension("new");
    fs::write(&temp, text).and_then(|()| fs::rename(&temp, path)).with_context(|| format!("write {}", path.display()))
}

// === impl CertSubject ===

impl CertSubject {
    pub(super) fn for_process(process: ProcessRef, host: IpAddr) -> CertSubject {
        let role = match process.role {
            Role::Meta => TlsRole::Meta,
            Role::Node => TlsRole::Node,
            Role::Router => TlsRole::Router,
        };
        CertSubject { role, name: format!("{role}-{}", process.index), host }
    }

    pub(super) fn operator(host: IpAddr) -> CertSubject {
        CertSubject { role: TlsRole::Operator, name: "tests".into(), host }
    }

    /// Writes a 20-day certificate, its key and the CA to the paths from [`tls_files`].
    pub(super) fn write_tls_files(&self, data_dir: &Path, ca: &Authority) -> Result<()> {
        fs::create_dir_all(tls_files(data_dir).cert.parent().context("the certificate path has no parent")?)?;
        trust(data_dir, &[ca])?;
        self.issue_certificate(data_dir, ca, 20)
    }

    fn issue_certificate(&self, data_dir: &Path, ca: &Authority, days: u32) -> Result<()> {
        let issued = ca.issue(self.role, &self.name, &[self.host.to_string()], DAY * days)?;
        let files = tls_files(data_dir);
        write_atomically(&files.cert, &issued.cert)?;
        write_atomically(&files.key, &issued.key)
    }
}

// === impl TlsEnv ===

impl TlsEnv {
    /// Creates the environment with a new CA that is valid for 30 days.
    pub fn new() -> Result<TlsEnv> {
        Ok(TlsEnv(test_ca(30)?))
    }
}

/// Creates a test CA that is valid for `days`.
pub fn test_ca(days: u32) -> Result<Authority> {
    Ok(Authority::new("tests", DAY * days)?.0)
}

/// Places a process on its own loopback address.
pub(super) fn place_on_own_address(process: ProcessRef, data_dir: &Path) -> Result<Placement> {
    let mut placement = Loopback.place(process, data_dir)?;
    let on_host = |address: SocketAddr| SocketAddr::new(host(process), address.port());
    (placement.grpc, placement.raft) = (on_host(placement.grpc), on_host(placement.raft));
    if process.role == Role::Router {
        placement.http = on_host(placement.http);
    }
    Ok(placement)
}

/// Returns the environment variables that point a process to its TLS files.
pub(super) fn tls_env_vars(data_dir: &Path) -> [(&'static str, String); 3] {
    let PemFiles { cert, key, ca } = tls_files(data_dir);
    [("DNC_TLS__CERT", cert), ("DNC_TLS__KEY", key), (TLS_CA_VAR, ca)]
        .map(|(name, path)| (name, path.display().to_string()))
}

impl ClusterEnv for TlsEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = DeferredTlsEnv::place_with(&self.0, process, data_dir)?;
        placement.options.env_vars.extend(tls_env_vars(data_dir).map(|(name, value)| (name.into(), value)));
        Ok(placement)
    }
}

// === impl DeferredTlsEnv ===

impl DeferredTlsEnv {
    fn place_with(ca: &Authority, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        CertSubject::for_process(process, host(process)).write_tls_files(data_dir, ca)?;
        place_on_own_address(process, data_dir)
    }
}

impl ClusterEnv for DeferredTlsEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        DeferredTlsEnv::place_with(&self.0, process, data_dir)
    }
}

// === impl IssuerEnv ===

impl IssuerEnv {
    /// Creates a CA in `dir` with `dnc cert ca`, as an operator would.
    pub fn new(dir: &Path) -> Result<IssuerEnv> {
        let output =
            Command::new(binary::dnc()?).args(["cert", "ca", "--cluster", "tests", "--out"]).arg(dir).output()?;
        ensure!(output.status.success(), "{output:?}");
        let env = IssuerEnv(dir.to_owned());
        for line in fs::read_to_string(env.file("join-tokens"))?.lines() {
            let (role, secret) = line.split_once(' ').context("expected a role and a secret")?;
            fs::write(env.file(role), secret)?;
        }
        Ok(env)
    }

    /// Returns the path of a file in the CA's directory: `ca.pem`, `ca.key`, `join-tokens`, or `node` or `router` for
    /// that role's join token.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl ClusterEnv for IssuerEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = place_on_own_address(process, data_dir)?;
        let files = match process.role {
            Role::Meta => vec![
                ("DNC_TLS__ISSUER_CERT", "ca.pem"),
                ("DNC_TLS__ISSUER_KEY", "ca.key"),
                ("DNC_TLS__JOIN_TOKENS", "join-tokens"),
            ],
            Role::Node | Role::Router => vec![(TLS_CA_VAR, "ca.pem"), ("DNC_TLS__JOIN_TOKEN", process.role.as_str())],
        };
        let env_vars = files.into_iter().map(|(name, file)| (name.into(), self.file(file).display().to_string()));
        placement.options.env_vars.extend(env_vars);
        Ok(placement)
    }
}

// === impl Cluster ===

impl Cluster {
    /// The routers' gRPC addresses as `https://` URLs.
    pub fn tls_urls(&self) -> Vec<String> {
        self.routers.iter().map(|router| format!("https://{}", router.grpc)).collect()
    }

    /// The first router's CA file, which clients use to verify the router.
    pub fn ca(&self) -> PathBuf {
        tls_files(&self.routers[0].data_dir).ca
    }

    /// Makes a process use its certificate after its next restart. `mode` sets `tls.mode`, which decides whether it
    /// still uses plaintext with peers.
    pub fn use_certificate(&mut self, target: ProcessRef, mode: &str) {
        let process = self.process(target);
        for (name, value) in tls_env_vars(&process.data_dir.clone()) {
            process.set_env(name, &value);
        }
        process.set_env("DNC_TLS__MODE", mode);
    }

    /// Returns each process with its data directory.
    pub fn data_dirs(&self) -> Vec<(ProcessRef, PathBuf)> {
        let processes = self.meta.iter().chain(&self.nodes).chain(&self.routers);
        processes
            .map(|process| (ProcessRef { role: process.role, index: process.index }, process.data_dir.clone()))
            .collect()
    }
}
