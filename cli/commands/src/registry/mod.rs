//! `dnc registry`: manages registries, which are the sources of listed numbers. `settings` has the flags for a
//! registry's settings.

mod lookup;
pub(crate) mod settings;
mod table;

use std::process::ExitCode;

use anyhow::{Result, ensure};
use clap::Subcommand;
use dnc_client::Client;
use dnc_proto::v1::{CreateRegistryRequest, Registry, RegistrySettings, UpdateRegistryRequest, Waivers};

pub use self::settings::FileFlags;
use self::settings::SettingFlags;
use crate::args::ClientArgs;
use crate::{UserContext, call_and_print, call_and_print_list, connect, output};

/// Arguments of `dnc registry`.
#[derive(clap::Args)]
pub struct RegistryArgs {
    #[command(subcommand)]
    command: RegistryCommand,
}

#[derive(Subcommand)]
enum RegistryCommand {
    /// List all registries with their size, coverage and days until they are stale.
    List {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show a registry's settings, versions and last sync.
    Show(RegistryNameArgs),
    /// Create a registry. Running it again with the same values changes nothing.
    #[command(name = "add", alias = "create")]
    Create(Box<CreateArgs>),
    /// Change a registry's settings.
    Update(Box<UpdateArgs>),
    /// Retire a registry. Fails while a tenant requires it, or while it contains opt-outs.
    #[command(name = "remove", alias = "retire")]
    Retire(RegistryNameArgs),
    #[command(flatten)]
    Versions(super::versions::VersionCommand),
    /// Look up a number at the registry's provider, and compare the result with the imported list.
    ///
    /// Exit code 0: the results match, or there is nothing to compare. 1: they differ. 2: the lookup failed.
    Lookup(lookup::LookupArgs),
}

#[derive(clap::Args)]
struct RegistryNameArgs {
    /// Registry name or ID.
    registry: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct CreateArgs {
    /// Registry name: lowercase letters, digits, '-', '_' and '.'.
    name: String,
    /// Registry type: federal (such as the National DNC Registry), state, internal (opt-outs), litigation, wireless or
    /// partner. For line types: wireless_blocks, ported_to_wireless or ported_to_landline.
    #[arg(long = "type", value_name = "TYPE")]
    kind: String,
    /// Tenant that owns the registry. By default, it is shared by all tenants that subscribe to it.
    #[arg(long, value_name = "TENANT", default_value = "")]
    owner: String,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct UpdateArgs {
    /// Registry name or ID.
    registry: String,
    /// Fail if the registry has changed since this edition (resource version). By default, no edition is checked.
    #[arg(long = "resource-version", visible_alias = "edition", value_name = "N", default_value_t = 0)]
    resource_version: u64,
    /// Reset every setting that you omit to its default, except the provider's API key.
    #[arg(long)]
    replace: bool,
    /// Re-encrypt the provider's API key with the routers' newest secret key.
    #[arg(long = "reencrypt-key", visible_alias = "renew-key")]
    reencrypt_key: bool,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(args: RegistryArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            RegistryCommand::List { client_args } => list(&client_args).await?,
            RegistryCommand::Show(args) => show(args).await?,
            RegistryCommand::Lookup(args) => return lookup::run(args).await,
            RegistryCommand::Create(create) => self::create(*create).await?,
            RegistryCommand::Update(update) => self::update(*update).await?,
            RegistryCommand::Retire(args) => retire(args).await?,
            RegistryCommand::Versions(command) => return super::versions::run(command).await,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the registries",
        Client::list_registries,
        |list| &list.registries,
        |list| table::print_list(&list.registries),
    )
    .await
}

async fn show(args: RegistryNameArgs) -> Result<()> {
    let send = async |client: &Client| client.get_registry(&args.registry).await;
    call_and_print(&args.client_args, "failed to read the registry", send, table::print_details).await
}

async fn retire(args: RegistryNameArgs) -> Result<()> {
    let send = async |client: &Client| client.retire_registry(&args.registry).await;
    call_and_print(&args.client_args, "failed to retire the registry", send, print_summary).await
}

async fn create(args: CreateArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let waivers = args.settings.changes_waivers().then(|| args.settings.apply_waivers(Waivers::default()));
    let mut settings = RegistrySettings { waivers, ..args.settings.into_settings()? };
    if settings.jurisdiction.is_none() && args.kind == "state" {
        output::warning(format_args!(
            "this registry has no state, so that state's numbers can be CLEAR without its list; \
             set it with `dnc registry update {} --jurisdiction STATE`",
            args.name
        ));
    }
    settings.jurisdiction.get_or_insert_with(|| "US".into());
    if args.client_args.tenant.is_some() && args.owner.is_empty() {
        output::warning("--tenant does not apply here: the registry is shared by all tenants unless you pass --owner");
    }
    let request = CreateRegistryRequest {
        name: args.name,
        r#type: args.kind,
        owner: args.owner,
        settings: Some(settings),
        ..CreateRegistryRequest::default()
    };
    let created = client.create_registry(request).await.user_context("failed to create the registry")?;
    args.client_args.output.print(&created, print_summary)
}

async fn update(args: UpdateArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let (registry, mut edition, replace) = (args.registry, args.resource_version, args.replace);
    let mut waivers = None;
    if args.settings.changes_waivers() {
        // Keep the existing waivers. Sending the edition (resource version) that was read detects a concurrent change.
        let current = client.get_registry(&registry).await.user_context("failed to read the registry")?;
        edition = if edition == 0 { current.edition } else { edition };
        let existing = current.settings.and_then(|settings| settings.waivers).filter(|_| !replace);
        waivers = Some(args.settings.apply_waivers(existing.unwrap_or_default()));
    }
    let settings = RegistrySettings { waivers, ..args.settings.into_settings()? };
    let has_changes = replace || args.reencrypt_key || settings != RegistrySettings::default();
    ensure!(has_changes, "no settings to change; see `dnc registry update --help`");
    let request = UpdateRegistryRequest { registry, edition, settings: Some(settings), replace };
    let updated = client.update_registry(request).await.user_context("failed to update the registry")?;
    args.client_args.output.print(&updated, print_summary)
}

/// Prints a one-row summary of a changed registry.
fn print_summary(registry: &Registry) -> Result<()> {
    table::print_list(std::slice::from_ref(registry))?;
    crate::advice::notes(&registry.diagnostics, &registry.notes).iter().for_each(output::note);
    Ok(())
}
