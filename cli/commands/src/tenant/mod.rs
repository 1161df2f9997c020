//! `dnc tenant`: who asks, which lists they are answered from, and which must cover a number.

mod settings;

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Context, Result, bail, ensure};
use clap::Subcommand;
use dnc_core::area::Area;
use dnc_core::place;
use dnc_proto::v1::{
    CreateTenantRequest, Holds, RegistryAreas, Requires, Tenant, TenantSettingsPatch, UpdateTenantRequest,
};

use self::settings::SettingFlags;
use super::explain;
use crate::args::{Caller, Output};
use crate::output;

/// Arguments of `dnc tenant`.
#[derive(clap::Args)]
pub struct TenantArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// List all tenants.
    List {
        #[command(flatten)]
        caller: Caller,
    },
    /// Show a tenant's subscriptions and required registries.
    Show {
        /// Tenant name.
        name: String,
        #[command(flatten)]
        caller: Caller,
    },
    /// Show all settings of a tenant. The tenant's own keys may do this too.
    Settings {
        /// Tenant name.
        name: String,
        #[command(flatten)]
        caller: Caller,
    },
    /// Create a tenant. By default, it has no subscriptions and requires a federal registry.
    Create(Create),
    /// Change a tenant's settings.
    ///
    /// Subscriptions and required registries are added to the existing ones. To replace them, pass `nothing` first:
    /// `--subscribe nothing --subscribe federal=TX`.
    Update(Box<Update>),
}

#[derive(clap::Args)]
struct Create {
    /// Tenant name: lowercase letters, digits, '-', '_' and '.'.
    name: String,
    #[command(flatten)]
    terms: TermFlags,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
struct Update {
    /// Tenant name.
    name: String,
    /// Fail if the tenant has changed since this edition (resource version). By default, no edition is checked.
    #[arg(long, visible_alias = "resource-version", value_name = "N", default_value_t = 0)]
    edition: u64,
    #[command(flatten)]
    terms: TermFlags,
    /// Unsubscribe from a shared registry. Repeatable.
    #[arg(long, visible_alias = "unsubscribe", value_name = "REGISTRY")]
    drops: Vec<String>,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args, Default)]
struct TermFlags {
    /// Subscribe to a shared registry: federal=all, federal=201,202 or federal=TX. Also accepts `everything` and
    /// `nothing`. Repeatable.
    #[arg(long, visible_alias = "subscribe", value_name = "REGISTRY=AREAS")]
    holds: Vec<String>,
    /// Require a registry to cover a number in these areas before it can be CLEAR: federal=US, dncl=CA or tx=214,512.
    /// Also accepts `nothing`. Repeatable.
    #[arg(long, value_name = "REGISTRY=AREAS")]
    requires: Vec<String>,
    /// Whether a federal registry must cover every number.
    #[arg(long, value_name = "true|false", num_args = 1)]
    requires_federal: Option<bool>,
}

/// Does what was asked.
pub fn run(asked: TenantArgs) -> crate::Run {
    Box::pin(async move {
        match asked.act {
            Act::List { caller } => list(&caller).await?,
            Act::Show { name, caller } => {
                let client = super::client(&caller)?;
                tell(
                    &client.get_tenant(&name).await.map_err(explain).context("failed to read the tenant")?,
                    caller.output,
                )?;
            }
            Act::Settings { name, caller } => {
                let client = super::client(&caller)?.for_tenant(&name)?;
                settings::show(
                    &client.get_tenant_settings().await.map_err(explain).context("failed to read the settings")?,
                    caller.output,
                )?;
            }
            Act::Create(create) => self::create(create).await?,
            Act::Update(update) => self::update(*update).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(caller: &Caller) -> Result<()> {
    let client = super::client(caller)?;
    let answer = client.list_tenants().await.map_err(explain).context("failed to list the tenants")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.tenants),
        Output::Text => table(&answer.tenants),
    }
}

async fn create(asked: Create) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let holds = asked.terms.holds()?;
    let requires = asked.terms.requires(&Requires { federal: Some(true), registries: Vec::new() })?;
    let request = CreateTenantRequest { name: asked.name, holds, requires };
    let made = client.create_tenant(request).await.map_err(explain).context("failed to create the tenant")?;
    tell(&made, asked.caller.output)
}

async fn update(asked: Update) -> Result<()> {
    let client = super::client(&asked.caller)?;
    let mut edition = asked.edition;
    let mut before = Requires::default();
    if asked.terms.adds_to_requires() {
        // The rest stays as it is now, and must still be so when this arrives.
        let now = client.get_tenant(&asked.name).await.map_err(explain).context("failed to read the tenant")?;
        before = now.requires.unwrap_or_default();
        edition = if edition == 0 { now.edition } else { edition };
    }
    let (holds, requires) = (asked.terms.holds()?, asked.terms.requires(&before)?);
    let some = holds.as_ref().is_some_and(|holds| !holds.everything);
    let keep_held = !begins_anew(&asked.terms.holds);
    let patch = asked.settings.into_patch();
    if patch != TenantSettingsPatch::default() {
        let patch = TenantSettingsPatch { edition, holds, requires, keep_held, drops: asked.drops, ..patch };
        let changed = client.for_tenant(&asked.name)?.patch_tenant_settings(patch).await;
        return settings::show(&changed.map_err(explain).context("failed to update the tenant")?, asked.caller.output);
    }
    ensure!(
        holds.is_some() || requires.is_some() || !asked.drops.is_empty(),
        "no settings to change; pass --subscribe, --unsubscribe, --declines, --requires or another flag from --help"
    );
    let request = UpdateTenantRequest { name: asked.name, edition, holds, requires, keep_held, drops: asked.drops };
    let changed = client.update_tenant(request).await.map_err(explain).context("failed to update the tenant")?;
    if keep_held && some && changed.holds.as_ref().is_some_and(|holds| holds.everything) {
        output::note(format_args!(
            "{} is still subscribed to everything; to limit it, use --subscribe nothing --subscribe REGISTRY=AREAS",
            changed.name
        ));
    }
    tell(&changed, asked.caller.output)
}

fn tell(tenant: &Tenant, how: Output) -> Result<()> {
    match how {
        Output::Json | Output::Jsonl => output::json(tenant),
        Output::Text => table(std::slice::from_ref(tenant)),
    }
}

fn table(tenants: &[Tenant]) -> Result<()> {
    let row = |tenant: &Tenant| {
        vec![
            tenant.name.clone(),
            tenant.edition.to_string(),
            holds(tenant.holds.as_ref()),
            requires(tenant.requires.as_ref()),
        ]
    };
    let rows: Vec<_> = tenants.iter().map(row).collect();
    output::table(&["NAME", "VERSION", "SUBSCRIPTIONS", "REQUIRES"], &rows)?;
    for Tenant { name, declines, suspended, notes, diagnostics, .. } in tenants {
        if !declines.is_empty() {
            output::line(format_args!("{name} declines {}", declines.join(", ")))?;
        }
        if !suspended.is_empty() {
            output::line(format_args!("{name} is suspended: {}", super::plain(suspended)))?;
        }
        crate::advice::notes(diagnostics, notes).iter().for_each(output::warning);
    }
    Ok(())
}

fn holds(holds: Option<&Holds>) -> String {
    match holds {
        Some(holds) if holds.everything => "everything".into(),
        Some(holds) => or_nothing(&holds.registries.iter().map(shown).collect::<Vec<_>>()),
        None => "nothing".into(),
    }
}

fn requires(requires: Option<&Requires>) -> String {
    let requires = requires.cloned().unwrap_or_default();
    let federal = requires.federal().then(|| "a federal registry".to_owned());
    or_nothing(&federal.into_iter().chain(requires.registries.iter().map(shown)).collect::<Vec<_>>())
}

fn shown(areas: &RegistryAreas) -> String {
    let named: BTreeSet<Area> = areas.areas.iter().filter_map(|area| area.parse().ok()).collect();
    let these = if areas.all { "all".into() } else { place::in_words(&named).join(",") };
    format!("{}={these}", areas.registry)
}

fn or_nothing(parts: &[String]) -> String {
    if parts.is_empty() { "nothing".into() } else { parts.join(" ") }
}

// === impl TermFlags ===

impl TermFlags {
    fn holds(&self) -> Result<Option<Holds>> {
        Ok(match self.holds.as_slice() {
            [] => None,
            [one] if one == "everything" => Some(Holds { everything: true, registries: Vec::new() }),
            given => Some(Holds { everything: false, registries: registries("--holds (--subscribe)", given)? }),
        })
    }

    /// Whether something of what is required stays as it was.
    fn adds_to_requires(&self) -> bool {
        let gives = !self.requires.is_empty() || self.requires_federal.is_some();
        gives && !(begins_anew(&self.requires) && self.requires_federal.is_some())
    }

    fn requires(&self, before: &Requires) -> Result<Option<Requires>> {
        if self.requires.is_empty() && self.requires_federal.is_none() {
            return Ok(None);
        }
        let registries = match self.requires.as_slice() {
            given if begins_anew(given) => registries("--requires", given)?,
            given => both(&before.registries, registries("--requires", given)?),
        };
        Ok(Some(Requires { federal: self.requires_federal.or(before.federal), registries }))
    }
}

/// Whether what is given is all: it begins with nothing.
fn begins_anew(given: &[String]) -> bool {
    given.first().is_some_and(|first| first == "nothing")
}

/// Registries with others added, each with the areas of both.
fn both(before: &[RegistryAreas], more: Vec<RegistryAreas>) -> Vec<RegistryAreas> {
    let mut all = before.to_vec();
    for added in more {
        let Some(known) = all.iter_mut().find(|known| known.registry == added.registry) else {
            all.push(added);
            continue;
        };
        known.all |= added.all;
        let new: Vec<String> = added.areas.into_iter().filter(|area| !known.areas.contains(area)).collect();
        known.areas.extend(new);
        if known.all {
            known.areas.clear();
        }
    }
    all
}

fn registries(flag: &str, given: &[String]) -> Result<Vec<RegistryAreas>> {
    let read = |text: &String| {
        let Some((registry, areas)) = text.split_once('=') else {
            bail!("{flag} needs a registry and its areas, such as federal=all or federal=201,202");
        };
        let all = areas == "all";
        let areas = if all { Vec::new() } else { areas.split(',').map(|area| area.trim().to_owned()).collect() };
        Ok(RegistryAreas { registry: registry.into(), all, areas })
    };
    given.iter().skip(usize::from(begins_anew(given))).map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(holds: &[&str], requires: &[&str], requires_federal: Option<bool>) -> TermFlags {
        let owned = |given: &[&str]| given.iter().map(|text| text.to_string()).collect();
        TermFlags { holds: owned(holds), requires: owned(requires), requires_federal }
    }

    #[test]
    fn registries_are_read_with_their_areas() {
        assert_eq!(flags(&[], &[], None).holds().unwrap(), None);
        assert!(flags(&["everything"], &[], None).holds().unwrap().unwrap().everything);
        assert_eq!(flags(&["nothing"], &[], None).holds().unwrap(), Some(Holds::default()));
        let holds = flags(&["federal=201,202", "tx=all"], &[], None).holds().unwrap().unwrap();
        let read: Vec<String> = holds.registries.iter().map(shown).collect();
        assert_eq!(read, ["federal=201,202", "tx=all"]);
        assert!(flags(&["federal"], &[], None).holds().is_err());
    }

    #[test]
    fn what_the_flags_do_not_say_of_requirements_stays() {
        let before = Requires { federal: Some(true), registries: registries("", &["tx=all".into()]).unwrap() };
        assert_eq!(flags(&[], &[], None).requires(&before).unwrap(), None);
        let federal = flags(&[], &[], Some(false)).requires(&before).unwrap().unwrap();
        assert_eq!(federal, Requires { federal: Some(false), ..before.clone() });
        let nothing = flags(&[], &["nothing"], None);
        assert!(nothing.adds_to_requires());
        assert_eq!(nothing.requires(&before).unwrap(), Some(Requires { federal: Some(true), registries: Vec::new() }));
        let required = |given: &[&str]| {
            let registries = flags(&[], given, None).requires(&before).unwrap().unwrap().registries;
            registries.iter().map(shown).collect::<Vec<_>>()
        };
        assert_eq!(required(&["dncl=416", "tx=512"]), ["tx=all", "dncl=416"]);
        assert_eq!(required(&["nothing", "dncl=416"]), ["dncl=416"]);
    }
}
