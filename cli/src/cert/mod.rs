//! `dnc cert`: creates the CA and certificates that a cluster's processes use to authenticate each other. It works
//! offline.
//!
//! A company with its own CA does not need this: its certificates identify a process by URI, as described in
//! docs/security/certificates.md. [`files`] does the file I/O, and `dnc_tls::issue` defines the certificate contents.

pub mod files;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use dnc_commands::output;
use dnc_tls::issue::Authority;
use dnc_tls::{Certificate, Role};

/// File names in the directory of a CA or of a process.
const CA_FILE: &str = "ca.pem";
const CA_KEY_FILE: &str = "ca.key";
const JOIN_TOKENS_FILE: &str = "join-tokens";
const CERT_FILE: &str = "cert.pem";
const KEY_FILE: &str = "key.pem";

/// Arguments of `dnc cert`.
#[derive(Args)]
pub struct CertArgs {
    #[command(subcommand)]
    command: CertCommand,
}

#[derive(Subcommand)]
enum CertCommand {
    /// Create a certificate authority (CA) for a cluster: ca.pem, ca.key and join-tokens.
    ///
    /// Give ca.pem to all processes and clients. Keep ca.key offline for `dnc cert issue`, or give it to the meta
    /// voters with join-tokens, so that they issue the certificates of nodes and routers.
    Ca(CaArgs),
    /// Issue a certificate for a process. Writes the files that it needs: cert.pem, key.pem and ca.pem.
    Issue(IssueArgs),
    /// Show the identity and expiration date of each certificate in a file.
    Show {
        /// Certificate file (PEM).
        file: PathBuf,
    },
}

#[derive(Args)]
struct CaArgs {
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
struct IssueArgs {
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

/// Runs a `dnc cert` subcommand. Makes no network requests.
pub fn run(args: CertArgs) -> Result<ExitCode> {
    match args.command {
        CertCommand::Ca(args) => create_ca(&args)?,
        CertCommand::Issue(args) => issue(&args)?,
        CertCommand::Show { file } => show(&file)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn days(count: u32) -> Duration {
    Duration::from_secs(u64::from(count) * 86_400)
}

fn create_ca(args: &CaArgs) -> Result<()> {
    let (_, issued) = Authority::new(&args.cluster, days(args.days))?;
    files::create_dir(&args.out)?;
    files::write_new(&args.out.join(CA_KEY_FILE), &issued.key, files::SECRET_MODE)?;
    files::write_new(&args.out.join(CA_FILE), &issued.cert, files::PUBLIC_MODE)?;
    files::write_new(&args.out.join(JOIN_TOKENS_FILE), &join_tokens(), files::SECRET_MODE)?;
    output::line(format_args!(
        "created the CA for cluster {} in {}; keep {CA_KEY_FILE} offline, or give it to the voters with \
         {JOIN_TOKENS_FILE}",
        args.cluster,
        args.out.display()
    ))
}

/// Generates the join tokens file: one secret for each role that can get its certificate from the meta voters.
fn join_tokens() -> String {
    [Role::Node, Role::Router].map(|role| format!("{role} {}\n", *dnc_router::random_secret_key())).concat()
}

fn issue(args: &IssueArgs) -> Result<()> {
    let (cert, key) = (files::read(&args.ca.join(CA_FILE))?, files::read(&args.ca.join(CA_KEY_FILE))?);
    let authority =
        Authority::open(&cert, &key).with_context(|| format!("failed to load the CA in {}", args.ca.display()))?;
    let issued = authority.issue(args.role, &args.name, &args.host, days(args.days))?;
    files::create_dir(&args.out)?;
    let write = if args.renew { files::replace } else { files::write_new };
    write(&args.out.join(KEY_FILE), &issued.key, files::SECRET_MODE)?;
    write(&args.out.join(CERT_FILE), &issued.cert, files::PUBLIC_MODE)?;
    add_trusted_ca(&args.out.join(CA_FILE), authority.pem())?;
    output::line(format_args!("created the certificate for {} {} in {}", args.role, args.name, args.out.display()))
}

/// Appends `ca` to the CA bundle at `path` if it is missing. Existing CAs stay, so that both are trusted during a CA
/// rotation.
fn add_trusted_ca(path: &Path, ca: &str) -> Result<()> {
    let bundle = if path.exists() { files::read(path)? } else { String::new() };
    if bundle.contains(ca.trim()) {
        return Ok(());
    }
    files::replace(path, &format!("{bundle}{ca}"), files::PUBLIC_MODE)
}

fn show(file: &Path) -> Result<()> {
    let text = files::read(file)?;
    let certificates =
        Certificate::parse_pem(text.as_bytes()).with_context(|| format!("failed to read {}", file.display()))?;
    for certificate in certificates {
        let remaining = certificate.not_after.duration_since(SystemTime::now());
        let remaining = remaining
            .map_or_else(|_| "expired".into(), |remaining| format!("{} days left", remaining.as_secs() / 86_400));
        output::line(format_args!("{certificate} ({remaining})"))?;
        if !certificate.hosts.is_empty() {
            output::line(format_args!("  for {}", certificate.hosts.join(", ")))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use dnc_tls::{PemFiles, Tls};

    use super::*;

    fn create_test_ca(dir: &Path) -> Result<()> {
        create_ca(&CaArgs { out: dir.to_owned(), cluster: "test".into(), days: 30 })
    }

    fn issue_node_cert(ca: &Path, out: &Path, renew: bool) -> Result<()> {
        let host = vec!["node-1.example".into(), "10.0.0.7".into()];
        let (ca, out) = (ca.to_owned(), out.to_owned());
        issue(&IssueArgs { ca, role: Role::Node, name: "node-1".into(), host, out, days: 30, renew })
    }

    #[test]
    fn issued_files_load_and_secrets_are_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        let (authority, out) = (dir.path().join("ca"), dir.path().join("node-1"));
        create_test_ca(&authority).unwrap();
        issue_node_cert(&authority, &out, /* renew */ false).unwrap();
        let files = PemFiles { cert: out.join(CERT_FILE), key: out.join(KEY_FILE), ca: out.join(CA_FILE) };
        let (own, trusted) = Tls::load(&files, &[Role::Node]).unwrap().certificates();
        assert_eq!(own.unwrap().hosts, ["node-1.example", "10.0.0.7"]);
        assert_eq!(trusted[0].uris, ["dnc://test"]);
        for key in [authority.join(CA_KEY_FILE), authority.join(JOIN_TOKENS_FILE), out.join(KEY_FILE)] {
            assert_eq!(std::fs::metadata(key).unwrap().permissions().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn ca_includes_valid_join_tokens() {
        let dir = tempfile::tempdir().unwrap();
        create_test_ca(dir.path()).unwrap();
        let file = |name| dir.path().join(name);
        let (cert, key, join_tokens) = (file(CA_FILE), file(CA_KEY_FILE), file(JOIN_TOKENS_FILE));
        dnc_meta::Issuer { cert, key, join_tokens, validity: days(1) }.validate().unwrap();
    }

    #[test]
    fn only_renew_overwrites_and_it_keeps_old_cas() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new, out) = (dir.path().join("old"), dir.path().join("new"), dir.path().join("node-1"));
        create_test_ca(&old).unwrap();
        create_test_ca(&new).unwrap();
        assert!(create_test_ca(&old).unwrap_err().to_string().contains("already exists"));
        issue_node_cert(&old, &out, /* renew */ false).unwrap();
        let before = files::read(&out.join(CERT_FILE)).unwrap();
        assert!(issue_node_cert(&new, &out, /* renew */ false).unwrap_err().to_string().contains("already exists"));
        assert_eq!(files::read(&out.join(CERT_FILE)).unwrap(), before);
        for _ in 0..2 {
            issue_node_cert(&new, &out, /* renew */ true).unwrap();
        }
        assert_ne!(files::read(&out.join(CERT_FILE)).unwrap(), before);
        let trusted = Certificate::parse_pem(files::read(&out.join(CA_FILE)).unwrap().as_bytes()).unwrap();
        assert_eq!(trusted.len(), 2, "both CAs, each once");
    }
}
