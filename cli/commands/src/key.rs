//! `dnc key`: creates, lists, rotates and revokes API keys.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use clap::{Subcommand, ValueEnum};
use dnc_client::Client;
use dnc_core::catalog::access::KeyId;
use dnc_proto::v1::{ApiKey, CreateKeyRequest, CreatedKey, RotateKeyRequest};
use jiff::SignedDuration;

use crate::args::ClientArgs;
use crate::connection::ConnectionSettings;
use crate::period::parse_duration;
use crate::{call, call_and_print, call_and_print_list, output};

/// Arguments of `dnc key`.
#[derive(clap::Args)]
pub struct KeyArgs {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Subcommand)]
enum KeyCommand {
    /// Create an API key. It is shown only once, or written to a file.
    #[command(name = "add", alias = "create")]
    Create(CreateArgs),
    /// Show a key, without its secret.
    Show {
        /// The key's ID or name.
        id: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// List your tenant's API keys, or all keys if yours is cluster-wide.
    List {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Replace an API key with a new one. Both are valid until the old one expires.
    Rotate(RotateArgs),
    /// Revoke an API key immediately. Once this returns, no router accepts the key.
    #[command(name = "remove", alias = "revoke")]
    Revoke {
        /// The key's ID or name, as shown by `dnc key list`.
        id: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Generate the bootstrap admin key, without a cluster. Set `admin_key_file` on each router to its file.
    Generate {
        /// Output file. It must not exist yet, and only its owner can read it.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
}

#[derive(clap::Args)]
struct CreateArgs {
    /// Name of the key, such as the client that uses it: lowercase letters, digits, '-', '_' and '.'.
    name: String,
    /// Role, which determines the key's permissions.
    #[arg(long, value_enum)]
    role: RoleArg,
    /// Create a cluster-wide key, which can act for any tenant and for the cluster itself. By default, a key belongs to
    /// one tenant.
    #[arg(long = "cluster-wide", visible_alias = "whole-cluster")]
    cluster_wide: bool,
    /// Time until the key expires, such as `90d` or `12h`. 0s means never.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "0s")]
    expires_in: u64,
    /// Rate limit on each router, in phone numbers per second. 0 means unlimited.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    numbers_per_second: u32,
    #[command(flatten)]
    destination: KeyOutputArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct RotateArgs {
    /// ID or name of the key to replace.
    id: String,
    /// How long the old key stays valid (at least 1 minute).
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "24h")]
    overlap: u64,
    /// Give the new key the old key's expiration time.
    #[arg(long, conflicts_with = "expires_in")]
    keep_expiry: bool,
    /// Time until the new key expires, such as `90d`. 0s means never.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "0s")]
    expires_in: u64,
    #[command(flatten)]
    destination: KeyOutputArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// The flag that selects where a new key is written.
#[derive(clap::Args)]
struct KeyOutputArgs {
    /// Write the key to this new file instead of showing it. Only the file's owner can read it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The role of a key. docs/security/callers.md lists the permissions of each role.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum RoleArg {
    /// Has all permissions.
    Admin,
    /// Manages lists, opt-outs and exemptions, checks numbers, and reads reports and the audit log.
    Compliance,
    /// Checks numbers, reports calls, and adds the opt-outs of called parties.
    Telephony,
    /// Like telephony, and also records consents.
    Consent,
    /// Reads events, reports and the audit log, and manages API keys.
    Security,
    /// Manages tenants, nodes, upgrades and backups.
    Operator,
    /// Reads settings, rules and statistics.
    Reader,
}

pub fn run(args: KeyArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            KeyCommand::Create(create) => self::create(create).await?,
            KeyCommand::Show { id, client_args } => show(&id, &client_args).await?,
            KeyCommand::List { client_args } => list(&client_args).await?,
            KeyCommand::Rotate(rotate) => self::rotate(rotate).await?,
            KeyCommand::Revoke { id, client_args } => revoke(&id, &client_args).await?,
            KeyCommand::Generate { out } => {
                write_key(&out, dnc_keyring::api_key::generate().expose())?;
                output::line(format_args!(
                    "wrote the key to {}; set admin_key_file to this file on each router",
                    out.display()
                ))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn create(args: CreateArgs) -> Result<()> {
    args.destination.check()?;
    let request = CreateKeyRequest {
        name: args.name,
        role: args.role.to_possible_value().expect("clap skips no role").get_name().into(),
        whole_cluster: args.cluster_wide,
        expires_in: args.expires_in,
        numbers_per_s: args.numbers_per_second,
    };
    let send = async |client: &Client| client.create_key(request).await;
    let created = call(&args.client_args, "failed to create the key", send).await?;
    emit_key(&created, &args.destination, &args.client_args)
}

async fn rotate(args: RotateArgs) -> Result<()> {
    args.destination.check()?;
    let id = resolve_id(&args.id, Namesakes::Newest, &args.client_args).await?;
    // The router would take 0 for its default.
    let overlap = args.overlap.max(MIN_OVERLAP_SECONDS);
    let request =
        RotateKeyRequest { id: id.clone(), overlap, expires_in: args.expires_in, keep_expiry: args.keep_expiry };
    let send = async |client: &Client| client.rotate_key(request).await;
    let created = call(&args.client_args, "failed to rotate the key", send).await?;
    let overlap = SignedDuration::from_secs(overlap.try_into()?);
    output::note(format_args!("the old key, {id}, stops working within {overlap:#}"));
    crate::advice::notes(&created.diagnostics, &created.notes).iter().for_each(output::note);
    emit_key(&created, &args.destination, &args.client_args)
}

impl KeyOutputArgs {
    /// Fails before a key is created whose secret could not be saved.
    fn check(&self) -> Result<()> {
        match &self.out {
            Some(file) if file.symlink_metadata().is_ok_and(|found| found.is_file()) => {
                bail!("{} already exists, so nothing was changed; choose a new file for --out", file.display())
            }
            _ => Ok(()),
        }
    }
}

/// What a name means if a rotated key and its replacement are both live.
#[derive(Clone, Copy, PartialEq)]
enum Namesakes {
    Newest,
    Ambiguous,
}

const MIN_OVERLAP_SECONDS: u64 = 60;
const HEADER: [&str; 8] = ["ID", "NAME", "TENANT", "ROLE", "STATE", "EXPIRES", "NUMBERS/S", "CREATED BY"];

async fn show(id: &str, client_args: &ClientArgs) -> Result<()> {
    let key = fetch(id, Namesakes::Newest, client_args).await?;
    client_args.output.print(&key, |key| output::table(&HEADER, [row(key)]))
}

async fn fetch(id_or_name: &str, namesakes: Namesakes, client_args: &ClientArgs) -> Result<ApiKey> {
    let tenant = ConnectionSettings::from_args(client_args)?.tenant;
    let list = call(client_args, "failed to list the keys", Client::list_keys).await?;
    find(&list.keys, id_or_name, tenant.as_deref(), namesakes).cloned()
}

/// A cluster-wide key lists the keys of all tenants, but a name must mean one of `tenant`.
fn find<'a>(keys: &'a [ApiKey], id_or_name: &str, tenant: Option<&str>, namesakes: Namesakes) -> Result<&'a ApiKey> {
    if let Some(key) = keys.iter().find(|key| key.id == id_or_name) {
        return Ok(key);
    }
    let mut named = Vec::from_iter(keys.iter().filter(|key| key.name == id_or_name && key.state == "live"));
    named.retain(|key| tenant.is_none_or(|tenant| key.tenant == tenant));
    named.sort_by_key(|key| key.created_at.map(|time| (time.seconds, time.nanos)));
    let is_rotated = |pair: &[&ApiKey]| pair[0].tenant == pair[1].tenant && pair[0].expires_at.is_some();
    if !named.windows(2).all(|pair| namesakes == Namesakes::Newest && is_rotated(pair)) {
        let ids = Vec::from_iter(named.iter().map(|key| format!("{} ({})", key.id, owner(key))));
        bail!("several keys have this name, so give one's ID; from the oldest to the newest: {}", ids.join(", "));
    }
    let owner = tenant.map(|tenant| format!(" in tenant {tenant}")).unwrap_or_default();
    named
        .pop()
        .context(format!("there is no key with this ID, and no live key with this name{owner}; see `dnc key list`"))
}

async fn resolve_id(id_or_name: &str, namesakes: Namesakes, client_args: &ClientArgs) -> Result<String> {
    if id_or_name.parse::<KeyId>().is_ok() {
        return Ok(id_or_name.into());
    }
    Ok(fetch(id_or_name, namesakes, client_args).await?.id)
}

async fn list(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the keys",
        Client::list_keys,
        |list| &list.keys,
        |list| output::Table::new(&HEADER, list.keys.iter().map(row)).optional(&["CREATED BY", "NUMBERS/S"]).print(),
    )
    .await
}

fn row(key: &ApiKey) -> Vec<String> {
    let rate_limit = if key.numbers_per_s == 0 { "-".into() } else { key.numbers_per_s.to_string() };
    let expiry = key.revoked_at.or(key.expires_at);
    let expiry = expiry.and_then(|time| jiff::Timestamp::new(time.seconds, 0).ok());
    let expiry = expiry.map_or_else(|| "-".into(), |time| time.to_string());
    vec![
        key.id.clone(),
        key.name.clone(),
        owner(key),
        key.role.clone(),
        key.state.clone(),
        expiry,
        rate_limit,
        key.created_by.clone(),
    ]
}

async fn revoke(id: &str, client_args: &ClientArgs) -> Result<()> {
    let id = resolve_id(id, Namesakes::Ambiguous, client_args).await?;
    let send = async |client: &Client| client.revoke_key(&id).await;
    call_and_print(client_args, "failed to revoke the key", send, |key| {
        output::line(format_args!(
            "key {} ({}) is revoked: no router accepts it; it was for {}",
            key.id,
            key.name,
            owner(key)
        ))
    })
    .await
}

/// Prints a new key or writes it to a file. Its secret cannot be retrieved later.
fn emit_key(created: &CreatedKey, destination: &KeyOutputArgs, client_args: &ClientArgs) -> Result<()> {
    let key = created.key.clone().unwrap_or_default();
    let description = format!("key {} ({}, {}) for {}", key.id, key.name, key.role, owner(&key));
    let Some(file) = &destination.out else {
        return client_args.output.print(created, |created| {
            output::note(format_args!("{description}, shown only once:"));
            output::line(&created.secret)
        });
    };
    write_key(file, &created.secret)
        .with_context(|| format!("the key was created but not saved; revoke it: dnc key remove {}", key.id))?;
    client_args.output.print(&key, |_| output::line(format_args!("{description} written to {}", file.display())))
}

/// Names the key's tenant, or the whole cluster.
fn owner(key: &ApiKey) -> String {
    if key.tenant.is_empty() { "the whole cluster".into() } else { key.tenant.clone() }
}

/// Writes a key to a new file that only its owner can read.
fn write_key(path: &Path, key: &str) -> Result<()> {
    let try_write = || {
        let mut file = output::open(path, OpenOptions::new().write(true).create_new(true).mode(0o600))?;
        writeln!(file, "{key}")?;
        // A pipe cannot be synced.
        if file.metadata()?.is_file() { file.sync_all() } else { Ok(()) }
    };
    try_write().with_context(|| format!("failed to write the key to {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn key_file_is_private_and_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("key");
        write_key(&file, "dnck_x").unwrap();
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(write_key(&file, "dnck_y").is_err(), "an existing key must not be overwritten");
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "dnck_x\n");
    }

    #[test]
    fn a_name_selects_only_the_tenants_one_key_or_its_replacement() {
        let key = |id: &str, tenant: &str| ApiKey {
            id: id.into(),
            name: "dialer".into(),
            tenant: tenant.into(),
            state: "live".into(),
            expires_at: (id == "old").then(Default::default),
            ..ApiKey::default()
        };
        let keys = [key("old", "acme"), key("new", "acme"), key("other", "harbor")];
        let id = |keys, tenant, namesakes| find(keys, "dialer", tenant, namesakes).ok().map(|key| key.id.as_str());
        assert_eq!(id(&keys[..2], None, Namesakes::Newest), Some("new"));
        assert_eq!(id(&keys[..2], None, Namesakes::Ambiguous), None);
        assert_eq!(id(&keys, None, Namesakes::Newest), None);
        let twins = [key("first", "acme"), key("second", "acme")];
        assert_eq!(id(&twins, None, Namesakes::Newest), None);
        assert_eq!(id(&keys, Some("harbor"), Namesakes::Ambiguous), Some("other"));
        assert_eq!(id(&keys[2..], Some("acme"), Namesakes::Newest), None);
    }
}
