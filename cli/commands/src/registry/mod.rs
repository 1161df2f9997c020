//! `dnc registry`: the sources of numbers, and what they cover. `settings` reads what can be set about one.

mod lookup;
mod settings;
mod table;

use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use dnc_proto::v1::{CreateRegistryRequest, Registry, RegistrySettings, UpdateRegistryRequest, Waivers};

pub use self::settings::FileFlags;
use self::settings::SettingFlags;
use super::explain;
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc registry`.
#[derive(clap::Args)]
pub struct RegistryArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// List all registries with their size, coverage and days until they are stale.
    List {
        #[command(flatten)]
        caller: Caller,
    },
    /// Show a registry's settings, versions and last sync.
    Show(Named),
    /// Create a registry. Running it again with the same values changes nothing.
    Create(Box<Create>),
    /// Change a registry's settings.
    Update(Box<Update>),
    /// Retire a registry. Fails while a tenant requires it, or while it contains opt-outs.
    Retire(Named),
    #[command(flatten)]
    Versions(super::versions::Act),
    /// Look up a number at the registry's provider, and compare the result with the imported list.
    ///
    /// Exit code 0: the results match, or there is nothing to compare. 1: they differ. 2: the lookup failed.
    Lookup(lookup::Lookup),
}

#[derive(clap::Args)]
struct Named {
    /// Registry name or ID.
    registry: String,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
struct Create {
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
    caller: Caller,
}

#[derive(clap::Args)]
struct Update {
    /// Registry name or ID.
    registry: String,
    /// Fail if the registry has changed since this edition (resource version). By default, no edition is checked.
    #[arg(long, visible_alias = "resource-version", value_name = "N", default_value_t = 0)]
    edition: u64,
    /// Reset every setting that you omit to its default, except the provider's API key.
    #[arg(long)]
    replace: bool,
    /// Re-encrypt the provider's API key with the routers' newest secret key.
    #[arg(long, visible_alias = "reencrypt-key")]
    renew_key: bool,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    caller: Caller,
}

/// Does what was asked.
pub fn run(asked: RegistryArgs) -> crate::Run {
    Box::pin(async move {
        match asked.act {
            Act::List { caller } => list(&caller).await?,
            Act::Show(asked) => {
                let client = super::client(&asked.caller)?;
                let found = client
                    .get_registry(&asked.registry)
                    .await
                    .map_err(explain)
                    .context("failed to read the registry")?;
                show(&found, asked.caller.output)?;
            }
            Act::Lookup(asked) => return lookup::run(asked).await,
            Act::Create(create) => self::create(*create).await?,
            Act::Update(update) => self::update(*update).await?,
            Act::Retire(asked) => {
                let client = super::client(&asked.caller)?;
                let retired = client.retire_registry(&asked.registry).await.map_err(explain);
                tell(&retired.context("failed to retire the registry")?, asked.caller.output)?;
            }
            Act::Versions(act) => return super::versions::run(act).await,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(caller: &Caller) -> Result<()> {
    let client = super::client(caller)?;
    let answer = client.list_registries().await.map_err(explain).context("failed to list the registries")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.registries),
        Output::Text => table::all(&answer.registries),
    }
}

async fn create(asked: Create) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let waivers = asked.settings.waives().then(|| asked.settings.waivers(Waivers::default()));
    let mut settings = RegistrySettings { waivers, ..asked.settings.read()? };
    if settings.jurisdiction.is_none() && asked.kind == "state" {
        output::warning(format_args!(
            "this registry has no state, so that state's numbers can be CLEAR without its list; \
             set it with `dnc registry update {} --jurisdiction STATE`",
            asked.name
        ));
    }
    settings.jurisdiction.get_or_insert_with(|| "US".into());
    if asked.caller.tenant.is_some() && asked.owner.is_empty() {
        output::warning("--tenant does not apply here: the registry is shared by all tenants unless you pass --owner");
    }
    let request = CreateRegistryRequest {
        name: asked.name,
        r#type: asked.kind,
        owner: asked.owner,
        settings: Some(settings),
        ..CreateRegistryRequest::default()
    };
    let made = client.create_registry(request).await.map_err(explain).context("failed to create the registry")?;
    tell(&made, asked.caller.output)
}

async fn update(asked: Update) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let (registry, mut edition, replace) = (asked.registry, asked.edition, asked.replace);
    let mut waivers = None;
    if asked.settings.waives() {
        // Those of before stay as they are now, and must still be so when this arrives.
        let now = client.get_registry(&registry).await.map_err(explain).context("failed to read the registry")?;
        edition = if edition == 0 { now.edition } else { edition };
        let before = now.settings.and_then(|settings| settings.waivers).filter(|_| !replace);
        waivers = Some(asked.settings.waivers(before.unwrap_or_default()));
    }
    let settings = RegistrySettings { waivers, ..asked.settings.read()? };
    let is_given = replace || asked.renew_key || settings != RegistrySettings::default();
    ensure!(is_given, "no settings to change; see `dnc registry update --help`");
    let request = UpdateRegistryRequest { registry, edition, settings: Some(settings), replace };
    let changed = client.update_registry(request).await.map_err(explain).context("failed to update the registry")?;
    tell(&changed, asked.caller.output)
}

/// One line about a registry that was changed.
fn tell(registry: &Registry, how: Output) -> Result<()> {
    match how {
        Output::Json | Output::Jsonl => output::json(registry),
        Output::Text => {
            table::all(std::slice::from_ref(registry))?;
            crate::advice::notes(&registry.diagnostics, &registry.notes).iter().for_each(output::note);
            Ok(())
        }
    }
}

/// All about a registry.
fn show(registry: &Registry, how: Output) -> Result<()> {
    match how {
        Output::Json | Output::Jsonl => output::json(registry),
        Output::Text => table::whole(registry),
    }
}
