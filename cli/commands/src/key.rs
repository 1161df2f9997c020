//! `dnc key`: who may call, and what they may do.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Subcommand, ValueEnum};
use dnc_proto::v1::{ApiKey, CreateKeyRequest, CreatedKey, RotateKeyRequest};
use jiff::{SignedDuration, Span};

use super::explain;
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc key`.
#[derive(clap::Args)]
pub struct KeyArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// Create an API key. It is shown only once, or written to a file.
    Create(Create),
    /// List your tenant's API keys, or all keys if yours is cluster-wide.
    List {
        #[command(flatten)]
        caller: Caller,
    },
    /// Replace an API key with a new one. Both are valid until the old one expires.
    Rotate(Rotate),
    /// Revoke an API key immediately. Once this returns, no router accepts the key.
    Revoke {
        /// Key ID, as shown by `dnc key list`.
        id: String,
        #[command(flatten)]
        caller: Caller,
    },
    /// Generate the bootstrap admin key, without a cluster. Set `admin_key_file` on each router to its file.
    Generate {
        /// Output file. It must not exist yet, and only its owner can read it.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}

#[derive(clap::Args)]
struct Create {
    /// Name of the key, such as the client that uses it: lowercase letters, digits, '-', '_' and '.'.
    name: String,
    /// Role, which determines the key's permissions.
    #[arg(long, value_enum)]
    role: Role,
    /// Create a cluster-wide key, which can act for any tenant and for the cluster itself. By default, a key belongs to
    /// one tenant.
    #[arg(long, visible_alias = "cluster-wide")]
    whole_cluster: bool,
    /// Time until the key expires, such as `90d` or `12h`. 0s means never.
    #[arg(long, value_name = "DURATION", value_parser = seconds, default_value = "0s")]
    expires_in: u64,
    /// Rate limit on each router, in phone numbers per second. 0 means unlimited.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    numbers_per_second: u32,
    #[command(flatten)]
    shown: Shown,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
struct Rotate {
    /// ID of the key to replace.
    id: String,
    /// How long the old key stays valid (at least 1 minute).
    #[arg(long, value_name = "DURATION", value_parser = seconds, default_value = "24h")]
    overlap: u64,
    /// Give the new key the old key's expiration time.
    #[arg(long, conflicts_with = "expires_in")]
    keep_expiry: bool,
    /// Time until the new key expires, such as `90d`. 0s means never.
    #[arg(long, value_name = "DURATION", value_parser = seconds, default_value = "0s")]
    expires_in: u64,
    #[command(flatten)]
    shown: Shown,
    #[command(flatten)]
    caller: Caller,
}

/// Where the key goes.
#[derive(clap::Args)]
struct Shown {
    /// Write the key to this new file instead of showing it. Only the file's owner can read it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// What a key is for. docs/security/callers.md has the table of what each may do.
#[derive(Clone, Copy, ValueEnum)]
enum Role {
    /// Has all permissions.
    Admin,
    /// Manages lists, opt-outs and exemptions, checks numbers, and reads reports and the audit log.
    Compliance,
    /// Checks numbers, reports calls, and adds the opt-outs of called parties.
    Telephony,
    /// Reads events, reports and the audit log, and manages API keys.
    Security,
    /// Manages tenants, nodes, upgrades and backups.
    Operator,
    /// Reads settings, rules and statistics.
    Reader,
}

/// Does what was asked.
pub fn run(asked: KeyArgs) -> crate::Run {
    Box::pin(async move {
        match asked.act {
            Act::Create(create) => self::create(create).await?,
            Act::List { caller } => list(&caller).await?,
            Act::Rotate(rotate) => self::rotate(rotate).await?,
            Act::Revoke { id, caller } => revoke(&id, &caller).await?,
            Act::Generate { out } => {
                write(&out, dnc_keyring::api_key::generate().expose())?;
                output::line(format_args!(
                    "wrote the key to {}; set admin_key_file to this file on each router",
                    out.display()
                ))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn create(asked: Create) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let request = CreateKeyRequest {
        name: asked.name,
        role: asked.role.to_possible_value().expect("none is skipped").get_name().into(),
        whole_cluster: asked.whole_cluster,
        expires_in: asked.expires_in,
        numbers_per_s: asked.numbers_per_second,
    };
    let made = client.create_key(request).await.map_err(explain).context("failed to create the key")?;
    show(&made, &asked.shown, &asked.caller)
}

async fn rotate(asked: Rotate) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let request = RotateKeyRequest {
        id: asked.id,
        overlap: asked.overlap,
        expires_in: asked.expires_in,
        keep_expiry: asked.keep_expiry,
    };
    let made = client.rotate_key(request).await.map_err(explain).context("failed to rotate the key")?;
    crate::advice::notes(&made.diagnostics, &made.notes).iter().for_each(output::warning);
    show(&made, &asked.shown, &asked.caller)
}

async fn list(caller: &Caller) -> Result<()> {
    let client = super::client(caller)?;
    let answer = client.list_keys().await.map_err(explain).context("failed to list the keys")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.keys),
        Output::Text => {
            let row = |key: &ApiKey| {
                let limit = if key.numbers_per_s == 0 { "-".into() } else { key.numbers_per_s.to_string() };
                let ends = key.revoked_at.or(key.expires_at);
                let ends = ends.and_then(|at| jiff::Timestamp::new(at.seconds, 0).ok());
                let ends = ends.map_or_else(|| "-".into(), |at| at.to_string());
                let (name, role) = (key.name.clone(), key.role.clone());
                vec![key.id.clone(), name, of(key), role, key.state.clone(), ends, limit]
            };
            let rows: Vec<_> = answer.keys.iter().map(row).collect();
            output::table(&["ID", "NAME", "TENANT", "ROLE", "STATE", "EXPIRES", "NUMBERS/S"], &rows)
        }
    }
}

async fn revoke(id: &str, caller: &Caller) -> Result<()> {
    let client = super::client(caller)?;
    let key = client.revoke_key(id).await.map_err(explain).context("failed to revoke the key")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::json(&key),
        Output::Text => output::line(format_args!("key {} ({}) is revoked: no router accepts it", key.id, key.name)),
    }
}

/// Shows a new key, or writes it down; this is the only time.
fn show(made: &CreatedKey, shown: &Shown, caller: &Caller) -> Result<()> {
    let key = made.key.clone().unwrap_or_default();
    if let Some(file) = &shown.out {
        write(file, &made.secret)
            .with_context(|| format!("the key was created but not saved; revoke it: dnc key revoke {}", key.id))?;
    }
    match (caller.output, &shown.out) {
        (Output::Json | Output::Jsonl, Some(_)) => output::json(&key),
        (Output::Json | Output::Jsonl, None) => output::json(made),
        (Output::Text, Some(file)) => {
            let file = file.display();
            output::line(format_args!("key {} ({}, {}) for {} written to {file}", key.id, key.name, key.role, of(&key)))
        }
        (Output::Text, None) => {
            output::note(format_args!(
                "key {} ({}, {}) for {}, shown only once:",
                key.id,
                key.name,
                key.role,
                of(&key)
            ));
            output::line(&made.secret)
        }
    }
}

/// Whose a key is.
fn of(key: &ApiKey) -> String {
    if key.tenant.is_empty() { "the whole cluster".into() } else { key.tenant.clone() }
}

/// Writes a key to a new file.
fn write(path: &Path, key: &str) -> Result<()> {
    let written = || {
        let mut file = output::open(path, OpenOptions::new().write(true).create_new(true).mode(0o600))?;
        writeln!(file, "{key}")?;
        // A pipe cannot be synced.
        if file.metadata()?.is_file() { file.sync_all() } else { Ok(()) }
    };
    written().with_context(|| format!("failed to write the key to {}", path.display()))
}

/// Reads a time such as `90d`; a day has 24 hours.
fn seconds(text: &str) -> Result<u64, String> {
    let wrong = || "expected a duration, such as 90d, 12h or 30m".to_owned();
    let span: Span = text.parse().map_err(|_| wrong())?;
    let time: SignedDuration = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).map_err(|_| wrong())?;
    u64::try_from(time.as_secs()).map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_key_is_written_to_a_new_file_for_its_owner_alone() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        write(&file, "dnck_x").unwrap();
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(write(&file, "dnck_y").is_err(), "a key that is there is not written over");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "dnck_x\n");
    }

    #[test]
    fn times_are_read_in_days_and_hours() {
        assert_eq!((seconds("90d"), seconds("12h"), seconds("0s")), (Ok(7_776_000), Ok(43_200), Ok(0)));
        assert!(seconds("soon").is_err() && seconds("-1h").is_err());
    }
}
