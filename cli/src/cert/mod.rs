//! `dnc cert`: makes what the processes of a cluster need to know each other, on any machine and without a cluster.
//!
//! A company that has a CA of its own needs none of this: its certificates name a process in a URI, as docs/security/certificates.md says.
//! [`files`] writes; what stands in a certificate is decided in `dnc_tls::issue`.

pub mod files;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use dnc_commands::output;
use dnc_tls::issue::Authority;
use dnc_tls::{Certificate, Role};

/// Names of the files in a folder of a CA, and of a process.
const CA: &str = "ca.pem";
const CA_KEY: &str = "ca.key";
const JOIN_TOKENS: &str = "join-tokens";
const CERT: &str = "cert.pem";
const KEY: &str = "key.pem";

/// Arguments of `dnc cert`.
#[derive(Args)]
pub struct CertArgs {
    #[command(subcommand)]
    asked: CertCommand,
}

#[derive(Subcommand)]
enum CertCommand {
    /// Create a certificate authority (CA) for a cluster: ca.pem, ca.key and join-tokens.
    ///
    /// Give ca.pem to all processes and clients. Keep ca.key offline for `dnc cert issue`, or give it to the meta
    /// voters with join-tokens, so that they issue the certificates of nodes and routers.
    Ca(Ca),
    /// Issue a certificate for a process. Writes the files that it needs: cert.pem, key.pem and ca.pem.
    Issue(Issue),
    /// Show the identity and expiration date of each certificate in a file.
    Show {
        /// Certificate file (PEM).
        file: PathBuf,
    },
}

#[derive(Args)]
struct Ca {
    /// Output directory for the CA.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Cluster name. Processes reject peers from another cluster, even if the same CA signed both.
    #[arg(long, value_name = "NAME", default_value = "dnc")]
    cluster: String,
    /// Validity period, in days.
    #[arg(long, value_name = "N", default_value_t = 3_650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
}

#[derive(Args)]
struct Issue {
    /// Directory that contains the CA.
    #[arg(long, value_name = "DIR")]
    ca: PathBuf,
    /// Role of the process: meta, node or router. For a person, use operator.
    #[arg(long)]
    role: Role,
    /// Name of the process, as shown in logs.
    #[arg(long)]
    name: String,
    /// Host names and IP addresses that peers and clients use to reach the process.
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    host: Vec<String>,
    /// Output directory.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Validity period, in days.
    #[arg(long, value_name = "N", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
    /// Replace the existing certificate and key. This CA is added to ca.pem, and the CAs already in it are kept.
    #[arg(long)]
    renew: bool,
}

/// Does what was asked. Nothing is sent anywhere.
pub fn run(asked: CertArgs) -> Result<ExitCode> {
    match asked.asked {
        CertCommand::Ca(asked) => make_ca(&asked)?,
        CertCommand::Issue(asked) => issue(&asked)?,
        CertCommand::Show { file } => show(&file)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn days(count: u32) -> Duration {
    Duration::from_secs(u64::from(count) * 86_400)
}

fn make_ca(asked: &Ca) -> Result<()> {
    let (_, made) = Authority::new(&asked.cluster, days(asked.days))?;
    files::make_folder(&asked.out)?;
    files::write_new(&asked.out.join(CA_KEY), &made.key, files::SECRET)?;
    files::write_new(&asked.out.join(CA), &made.cert, files::PUBLIC)?;
    files::write_new(&asked.out.join(JOIN_TOKENS), &join_tokens(), files::SECRET)?;
    output::line(format_args!(
        "created the CA for cluster {} in {}; keep {CA_KEY} offline, or give it to the voters with \
         {JOIN_TOKENS}",
        asked.cluster,
        asked.out.display()
    ))
}

/// A secret for each role that can join at voters.
fn join_tokens() -> String {
    [Role::Node, Role::Router].map(|role| format!("{role} {}\n", *dnc_router::random_secret_key())).concat()
}

fn issue(asked: &Issue) -> Result<()> {
    let (cert, key) = (files::read(&asked.ca.join(CA))?, files::read(&asked.ca.join(CA_KEY))?);
    let authority =
        Authority::open(&cert, &key).with_context(|| format!("failed to load the CA in {}", asked.ca.display()))?;
    let made = authority.issue(asked.role, &asked.name, &asked.host, days(asked.days))?;
    files::make_folder(&asked.out)?;
    let write = if asked.renew { files::replace } else { files::write_new };
    write(&asked.out.join(KEY), &made.key, files::SECRET)?;
    write(&asked.out.join(CERT), &made.cert, files::PUBLIC)?;
    trust(&asked.out.join(CA), authority.pem())?;
    output::line(format_args!("created the certificate for {} {} in {}", asked.role, asked.name, asked.out.display()))
}

/// Sees to it that a file of CAs holds this one. The others stay: while one CA is changed for another, both are trusted.
fn trust(path: &Path, ca: &str) -> Result<()> {
    let known = if path.exists() { files::read(path)? } else { String::new() };
    if known.contains(ca.trim()) {
        return Ok(());
    }
    files::replace(path, &format!("{known}{ca}"), files::PUBLIC)
}

fn show(file: &Path) -> Result<()> {
    let text = files::read(file)?;
    let all = Certificate::read_all(text.as_bytes()).with_context(|| format!("failed to read {}", file.display()))?;
    for certificate in all {
        let left = certificate.not_after.duration_since(SystemTime::now());
        let left = left.map_or_else(|_| "expired".into(), |left| format!("{} days left", left.as_secs() / 86_400));
        output::line(format_args!("{certificate} ({left})"))?;
        if !certificate.hosts.is_empty() {
            output::line(format_args!("  for {}", certificate.hosts.join(", ")))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use dnc_tls::{Files, Tls};

    use super::*;

    fn ca(folder: &Path) -> Result<()> {
        make_ca(&Ca { out: folder.to_owned(), cluster: "test".into(), days: 30 })
    }

    fn node(ca: &Path, out: &Path, renew: bool) -> Result<()> {
        let host = vec!["node-1.example".into(), "10.0.0.7".into()];
        let (ca, out) = (ca.to_owned(), out.to_owned());
        issue(&Issue { ca, role: Role::Node, name: "node-1".into(), host, out, days: 30, renew })
    }

    #[test]
    fn what_is_issued_makes_a_process_and_its_key_is_for_its_owner_alone() {
        let folder = tempfile::tempdir().unwrap();
        let (authority, out) = (folder.path().join("ca"), folder.path().join("node-1"));
        ca(&authority).unwrap();
        node(&authority, &out, false).unwrap();
        let files = Files { cert: out.join(CERT), key: out.join(KEY), ca: out.join(CA) };
        let (own, trusted) = Tls::load(&files, &[Role::Node]).unwrap().certificates();
        assert_eq!(own.unwrap().hosts, ["node-1.example", "10.0.0.7"]);
        assert_eq!(trusted[0].uris, ["dnc://test"]);
        for key in [authority.join(CA_KEY), authority.join(JOIN_TOKENS), out.join(KEY)] {
            assert_eq!(std::fs::metadata(key).unwrap().permissions().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn a_ca_comes_with_join_tokens_that_voters_take() {
        let folder = tempfile::tempdir().unwrap();
        ca(folder.path()).unwrap();
        let file = |name| folder.path().join(name);
        let (cert, key, join_tokens) = (file(CA), file(CA_KEY), file(JOIN_TOKENS));
        dnc_meta::Issuer { cert, key, join_tokens, valid: days(1) }.check().unwrap();
    }

    #[test]
    fn nothing_is_overwritten_unless_it_is_renewed_and_no_ca_is_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let (old, new, out) = (folder.path().join("old"), folder.path().join("new"), folder.path().join("node-1"));
        ca(&old).unwrap();
        ca(&new).unwrap();
        assert!(ca(&old).unwrap_err().to_string().contains("already exists"));
        node(&old, &out, false).unwrap();
        let before = files::read(&out.join(CERT)).unwrap();
        assert!(node(&new, &out, false).unwrap_err().to_string().contains("already exists"));
        assert_eq!(files::read(&out.join(CERT)).unwrap(), before);
        for _ in 0..2 {
            node(&new, &out, true).unwrap();
        }
        assert_ne!(files::read(&out.join(CERT)).unwrap(), before);
        let trusted = Certificate::read_all(files::read(&out.join(CA)).unwrap().as_bytes()).unwrap();
        assert_eq!(trusted.len(), 2, "both CAs, each once");
    }
}
