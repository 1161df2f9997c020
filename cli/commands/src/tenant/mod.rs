//! `dnc tenant`: manages tenants, the companies that check numbers.
//!
//! A tenant's subscriptions (`holds` in the API, removed with `drops`) select the shared lists that its checks use, and
//! `declines` names those that it has chosen not to use. Its requirements (`requires`) name the registries that must
//! cover a number before it can be CLEAR.

pub(crate) mod platform;
mod settings;

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use clap::Subcommand;
use dnc_client::Client;
use dnc_core::number::area::Area;
use dnc_core::registry::summarize_areas;
use dnc_proto::v1::{
    AllTenantsPatch, CreateTenantRequest, Holds, RegistryAreas, Requires, Tenant, TenantSettingsPatch,
    UpdateTenantRequest,
};

use self::settings::SettingFlags;
use crate::args::ClientArgs;
use crate::{UserContext, call_and_print, call_and_print_list, connect, output, sanitize};

const MAX_WARNINGS: usize = 10;

/// Arguments of `dnc tenant`.
#[derive(clap::Args)]
pub struct TenantArgs {
    #[command(subcommand)]
    command: TenantCommand,
}

#[derive(Subcommand)]
enum TenantCommand {
    /// List all tenants.
    List {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show a tenant's subscriptions and required registries.
    Show {
        /// Tenant name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show all settings of a tenant. The tenant's own keys may do this too.
    Settings {
        /// Tenant name.
        name: String,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Create a tenant. By default, it has no subscriptions and requires a federal registry.
    #[command(name = "add", alias = "create")]
    Create(CreateArgs),
    /// Change a tenant's settings.
    ///
    /// Subscriptions and required registries are added to the existing ones. To replace them, pass `nothing` first:
    /// `--subscribe nothing --subscribe federal=TX`.
    Update(Box<UpdateArgs>),
    /// Show or change the policy modes with which new tenants start.
    Defaults(platform::DefaultsArgs),
    /// Show each tenant's checks in a period, and what it stores.
    Usage(platform::UsageArgs),
    /// Close a tenant: end its keys, users and webhooks. Its opt-outs and audit records stay.
    #[command(name = "remove", alias = "close")]
    Close(platform::CloseArgs),
}

#[derive(clap::Args)]
struct CreateArgs {
    /// Tenant name: lowercase letters, digits, '-', '_' and '.'.
    name: String,
    #[command(flatten)]
    lists: SubscriptionFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct UpdateArgs {
    /// Tenant name.
    #[arg(required_unless_present = "all")]
    name: Option<String>,
    /// Change every tenant that is not closed.
    #[arg(long, conflicts_with_all = ["name", "resource_version"])]
    all: bool,
    /// Fail if the tenant has changed since this edition (resource version). By default, no edition is checked.
    #[arg(long = "resource-version", visible_alias = "edition", value_name = "N", default_value_t = 0)]
    resource_version: u64,
    #[command(flatten)]
    lists: SubscriptionFlags,
    /// Unsubscribe from a shared registry. Repeatable.
    #[arg(long = "unsubscribe", visible_alias = "drops", value_name = "REGISTRY")]
    unsubscribe: Vec<String>,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args, Default)]
struct SubscriptionFlags {
    /// Subscribe to a shared registry: federal=all, federal=201,202 or federal=TX. Also accepts `everything` and
    /// `nothing`. Repeatable.
    #[arg(long = "subscribe", visible_alias = "holds", value_name = "REGISTRY=AREAS")]
    subscribe: Vec<String>,
    /// Require a registry to cover a number in these areas before it can be CLEAR: federal=US, dncl=CA or tx=214,512.
    /// Also accepts `nothing`. Repeatable.
    #[arg(long, value_name = "REGISTRY=AREAS")]
    requires: Vec<String>,
    /// Whether a federal registry must cover every number.
    #[arg(long, value_name = "true|false", num_args = 1)]
    requires_federal: Option<bool>,
}

pub fn run(args: TenantArgs) -> crate::CommandFuture {
    Box::pin(async move {
        match args.command {
            TenantCommand::List { client_args } => list(&client_args).await?,
            TenantCommand::Show { name, client_args } => {
                let send = async |client: &Client| client.get_tenant(&name).await;
                call_and_print(&client_args, "failed to read the tenant", send, print_tenant).await?;
            }
            TenantCommand::Settings { name, client_args } => {
                let client = connect(&client_args)?.for_tenant(&name)?;
                let current = client.get_tenant_settings().await.user_context("failed to read the settings")?;
                client_args.output.print(&current, settings::print)?;
            }
            TenantCommand::Create(create) => self::create(create).await?,
            TenantCommand::Update(update) if update.all => return update_all(*update).await,
            TenantCommand::Update(update) => self::update(*update).await?,
            TenantCommand::Defaults(args) => platform::defaults(args).await?,
            TenantCommand::Usage(args) => platform::usage(args).await?,
            TenantCommand::Close(args) => platform::close(args).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the tenants",
        Client::list_tenants,
        |list| &list.tenants,
        |list| print_table(&list.tenants),
    )
    .await
}

async fn create(args: CreateArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let subscriptions = args.lists.subscriptions()?;
    let requires = args.lists.requirements(&Requires { federal: Some(true), registries: Vec::new() })?;
    let request = CreateTenantRequest { name: args.name, holds: subscriptions, requires };
    let created = client.create_tenant(request).await.user_context("failed to create the tenant")?;
    args.client_args.output.print(&created, print_tenant)
}

async fn update_all(UpdateArgs { lists, unsubscribe, settings, client_args, .. }: UpdateArgs) -> Result<ExitCode> {
    ensure!(
        !lists.keeps_some_requirements(),
        "--all replaces the requirements of every tenant, so pass --requires-federal, and --requires nothing first"
    );
    let (holds, requires) = (lists.subscriptions()?, lists.requirements(&Requires::default())?);
    let patch = TenantSettingsPatch { holds, requires, drops: unsubscribe, ..settings.into_patch() };
    ensure!(patch != TenantSettingsPatch::default(), "no settings to change; pass a flag from --help");
    let settings = Some(TenantSettingsPatch { keep_held: !replaces_existing(&lists.subscribe), ..patch });
    platform::patch_all(&client_args, AllTenantsPatch { settings, policies: None }).await
}

async fn update(args: UpdateArgs) -> Result<()> {
    let (client, name) = (connect(&args.client_args)?, args.name.unwrap_or_default());
    let mut edition = args.resource_version;
    let mut existing = Requires::default();
    if args.lists.keeps_some_requirements() {
        // Keep the other requirements. Sending the edition (resource version) that was read detects a concurrent
        // change.
        let current = client.get_tenant(&name).await.user_context("failed to read the tenant")?;
        existing = current.requires.unwrap_or_default();
        edition = if edition == 0 { current.edition } else { edition };
    }
    let (subscriptions, requires) = (args.lists.subscriptions()?, args.lists.requirements(&existing)?);
    let names_registries = subscriptions.as_ref().is_some_and(|subscriptions| !subscriptions.everything);
    let keep_existing = !replaces_existing(&args.lists.subscribe);
    let patch = args.settings.into_patch();
    if patch != TenantSettingsPatch::default() {
        let patch = TenantSettingsPatch {
            edition,
            holds: subscriptions,
            requires,
            keep_held: keep_existing,
            drops: args.unsubscribe,
            ..patch
        };
        let client = client.for_tenant(&name)?;
        let updated = client.patch_tenant_settings(patch).await.user_context("failed to update the tenant")?;
        return args.client_args.output.print(&updated, settings::print);
    }
    ensure!(
        subscriptions.is_some() || requires.is_some() || !args.unsubscribe.is_empty(),
        "no settings to change; pass --subscribe, --unsubscribe, --declines, --requires or another flag from --help"
    );
    let request = UpdateTenantRequest {
        name,
        edition,
        holds: subscriptions,
        requires,
        keep_held: keep_existing,
        drops: args.unsubscribe,
    };
    let updated = client.update_tenant(request).await.user_context("failed to update the tenant")?;
    if keep_existing && names_registries && updated.holds.as_ref().is_some_and(|subscriptions| subscriptions.everything)
    {
        output::note(format_args!(
            "{} is still subscribed to everything; to limit it, use --subscribe nothing --subscribe REGISTRY=AREAS",
            updated.name
        ));
    }
    args.client_args.output.print(&updated, print_tenant)
}

fn print_tenant(tenant: &Tenant) -> Result<()> {
    print_table(std::slice::from_ref(tenant))
}

fn print_table(tenants: &[Tenant]) -> Result<()> {
    let row = |tenant: &Tenant| {
        vec![
            tenant.name.clone(),
            tenant.edition.to_string(),
            format_subscriptions(tenant.holds.as_ref()),
            format_requirements(tenant.requires.as_ref()),
        ]
    };
    let rows = tenants.iter().map(row);
    output::table(&["NAME", "VERSION", "SUBSCRIPTIONS", "REQUIRES"], rows)?;
    let mut warnings = Vec::new();
    for Tenant { name, declines, suspended, closed, notes, diagnostics, .. } in tenants {
        if !declines.is_empty() {
            output::line(format_args!("{name} declines {}", declines.join(", ")))?;
        }
        if *closed {
            output::line(format_args!("{name} is closed"))?;
            continue;
        }
        if !suspended.is_empty() {
            output::line(format_args!("{name} is suspended: {}", sanitize(suspended)))?;
        }
        warnings.extend(crate::advice::notes(diagnostics, notes));
    }
    warnings.iter().take(MAX_WARNINGS).for_each(output::note);
    if warnings.len() > MAX_WARNINGS {
        output::warning(format_args!("and {} more; dnc doctor sums them up", warnings.len() - MAX_WARNINGS));
    }
    Ok(())
}

fn format_subscriptions(subscriptions: Option<&Holds>) -> String {
    match subscriptions {
        Some(subscriptions) if subscriptions.everything => "everything".into(),
        Some(subscriptions) => or_nothing(&subscriptions.registries.iter().map(format_areas).collect::<Vec<_>>()),
        None => "nothing".into(),
    }
}

fn format_requirements(requires: Option<&Requires>) -> String {
    let requires = requires.cloned().unwrap_or_default();
    let federal = requires.federal().then(|| "a federal registry".to_owned());
    or_nothing(&federal.into_iter().chain(requires.registries.iter().map(format_areas)).collect::<Vec<_>>())
}

fn format_areas(areas: &RegistryAreas) -> String {
    let parsed: BTreeSet<Area> = areas.areas.iter().filter_map(|area| area.parse().ok()).collect();
    let summary = if areas.all { "all".into() } else { summarize_areas(&parsed).join(",") };
    format!("{}={summary}", areas.registry)
}

fn or_nothing(parts: &[String]) -> String {
    if parts.is_empty() { "nothing".into() } else { parts.join(" ") }
}

// === impl SubscriptionFlags ===

impl SubscriptionFlags {
    fn subscriptions(&self) -> Result<Option<Holds>> {
        Ok(match self.subscribe.as_slice() {
            [] => None,
            [only] if only == "everything" => Some(Holds { everything: true, registries: Vec::new() }),
            values => Some(Holds { everything: false, registries: parse_registries("--subscribe", values)? }),
        })
    }

    /// Whether the flags change only part of the requirements, so that the existing ones are needed.
    fn keeps_some_requirements(&self) -> bool {
        let is_set = !self.requires.is_empty() || self.requires_federal.is_some();
        is_set && !(replaces_existing(&self.requires) && self.requires_federal.is_some())
    }

    fn requirements(&self, existing: &Requires) -> Result<Option<Requires>> {
        if self.requires.is_empty() && self.requires_federal.is_none() {
            return Ok(None);
        }
        let registries = match self.requires.as_slice() {
            values if replaces_existing(values) => parse_registries("--requires", values)?,
            values => merge_registries(&existing.registries, parse_registries("--requires", values)?),
        };
        Ok(Some(Requires { federal: self.requires_federal.or(existing.federal), registries }))
    }
}

/// Whether the values start with `nothing`, and so replace the existing list instead of adding to it.
fn replaces_existing(values: &[String]) -> bool {
    values.first().is_some_and(|first| first == "nothing")
}

/// Merges two lists of registries. A registry that is in both gets the union of its areas.
fn merge_registries(existing: &[RegistryAreas], additions: Vec<RegistryAreas>) -> Vec<RegistryAreas> {
    let mut merged = existing.to_vec();
    for added in additions {
        let Some(entry) = merged.iter_mut().find(|entry| entry.registry == added.registry) else {
            merged.push(added);
            continue;
        };
        entry.all |= added.all;
        let new: Vec<String> = added.areas.into_iter().filter(|area| !entry.areas.contains(area)).collect();
        entry.areas.extend(new);
        if entry.all {
            entry.areas.clear();
        }
    }
    merged
}

fn parse_registries(flag: &str, values: &[String]) -> Result<Vec<RegistryAreas>> {
    let parse = |text: &String| {
        let Some((registry, areas)) = text.split_once('=') else {
            bail!("{flag} needs a registry and its areas, such as federal=all or federal=201,202");
        };
        let all = areas == "all";
        let areas = if all { Vec::new() } else { areas.split(',').map(|area| area.trim().to_owned()).collect() };
        Ok(RegistryAreas { registry: registry.into(), all, areas })
    };
    values.iter().skip(usize::from(replaces_existing(values))).map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(subscriptions: &[&str], requires: &[&str], requires_federal: Option<bool>) -> SubscriptionFlags {
        let owned = |values: &[&str]| values.iter().map(|text| text.to_string()).collect();
        SubscriptionFlags { subscribe: owned(subscriptions), requires: owned(requires), requires_federal }
    }

    #[test]
    fn parses_registries_with_their_areas() {
        assert_eq!(flags(&[], &[], None).subscriptions().unwrap(), None);
        assert!(flags(&["everything"], &[], None).subscriptions().unwrap().unwrap().everything);
        assert_eq!(flags(&["nothing"], &[], None).subscriptions().unwrap(), Some(Holds::default()));
        let subscriptions = flags(&["federal=201,202", "tx=all"], &[], None).subscriptions().unwrap().unwrap();
        let formatted: Vec<String> = subscriptions.registries.iter().map(format_areas).collect();
        assert_eq!(formatted, ["federal=201,202", "tx=all"]);
        assert!(flags(&["federal"], &[], None).subscriptions().is_err());
    }

    #[test]
    fn unspecified_requirements_are_kept() {
        let existing = Requires { federal: Some(true), registries: parse_registries("", &["tx=all".into()]).unwrap() };
        assert_eq!(flags(&[], &[], None).requirements(&existing).unwrap(), None);
        let federal = flags(&[], &[], Some(false)).requirements(&existing).unwrap().unwrap();
        assert_eq!(federal, Requires { federal: Some(false), ..existing.clone() });
        let nothing = flags(&[], &["nothing"], None);
        assert!(nothing.keeps_some_requirements());
        assert_eq!(
            nothing.requirements(&existing).unwrap(),
            Some(Requires { federal: Some(true), registries: Vec::new() })
        );
        let required = |values: &[&str]| {
            let registries = flags(&[], values, None).requirements(&existing).unwrap().unwrap().registries;
            registries.iter().map(format_areas).collect::<Vec<_>>()
        };
        assert_eq!(required(&["dncl=416", "tx=512"]), ["tx=all", "dncl=416"]);
        assert_eq!(required(&["nothing", "dncl=416"]), ["dncl=416"]);
    }
}
