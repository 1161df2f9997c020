//! `dnc policy`: manages the calling hours, consent, state rules and attempt limits: their settings, rules and closures
//! (blackout periods in which no calls are allowed). A `place` is a jurisdiction: a state or country.

mod document;
mod law;
mod show;

use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use dnc_client::Client;
use dnc_core::base::scope_name;
use dnc_core::policy::parse_state;
use dnc_proto::v1::{self, PoliciesPatch};

pub use self::show::warnings;
use crate::args::ClientArgs;
use crate::{call, output};

/// Arguments of `dnc policy`.
#[derive(clap::Args)]
pub struct PolicyArgs {
    #[command(subcommand)]
    command: Command,
}

/// The flags that describe how calls are made.
#[derive(clap::Args, Clone)]
pub struct CallKindArgs {
    /// voice or text.
    #[arg(long, value_name = "NAME", default_value = "")]
    channel: String,
    /// marketing or informational.
    #[arg(long, value_name = "NAME", default_value = "")]
    purpose: String,
    /// manual, autodialer, prerecorded or ai_voice. An autodialer uses a random or sequential number generator, and
    /// needs consent for every cell phone. A live agent on a dialer that only calls from your list is usually manual.
    #[arg(long, value_name = "NAME", default_value = "")]
    technology: String,
}

/// The flags that locate the called party.
#[derive(clap::Args, Clone)]
pub struct PartyAddressArgs {
    /// The called party's state or province, for the policies. By default, the number's first six digits decide.
    #[arg(long, value_name = "STATE", default_value = "")]
    pub state: String,
    /// The called party's US ZIP code.
    #[arg(long, value_name = "ZIP", default_value = "")]
    pub zip: String,
    /// The called party's IANA time zone, such as America/Chicago.
    #[arg(long, value_name = "ZONE", default_value = "")]
    pub time_zone: String,
}

/// The flags of a new rule.
#[derive(clap::Args)]
struct NewRuleArgs {
    /// The law or company policy behind the rule.
    #[arg(long, value_name = "TEXT")]
    citation: String,
    /// First day on which the rule applies (default: immediately).
    #[arg(long, value_name = "YYYY-MM-DD", default_value = "")]
    effective: String,
    /// Replace the built-in rule for all tenants. Without this, the rule can only add restrictions, for one tenant.
    #[arg(long)]
    global: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Show the modes, the defaults, and the rules and closures that were added.
    Show(ClientArgs),
    /// Show all rules with their citations, including the built-in ones.
    #[command(alias = "list")]
    Rules {
        /// Show only what applies in this state or province, such as TX.
        #[arg(long, value_name = "STATE")]
        state: Option<String>,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Store or show the company's written DNC policy.
    #[command(subcommand)]
    Document(document::DocumentCommand),
    /// Print the law table, to edit and import.
    Export(law::ExportArgs),
    /// Replace the law table of all tenants. Shows the changes, and asks before it allows more calls.
    Import(law::ImportArgs),
    /// Restore the law table that the latest import replaced.
    UndoImport(law::ChangeArgs),
    /// Record that you do not need a state's own DNC list, so that state rules allow calls without it.
    Waive {
        /// State, such as TX.
        state: String,
        /// Why the list is not needed. It appears in results and in the audit log.
        #[arg(long, value_name = "TEXT", required_unless_present = "remove")]
        reason: Option<String>,
        /// End the waiver.
        #[arg(long, conflicts_with = "reason")]
        remove: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show the legal holidays of the next 12 months, in the states that restrict calls on them.
    Holidays(ClientArgs),
    /// Set the mode of a policy: off, report (warn) or enforce (return UNKNOWN instead of CLEAR).
    #[command(group = clap::ArgGroup::new("modes").required(true).multiple(true))]
    Set {
        /// Mode for calling hours.
        #[arg(long, value_name = "MODE", group = "modes", value_parser = ["off", "report", "enforce"])]
        hours: Option<String>,
        /// Mode for consent.
        #[arg(long, value_name = "MODE", group = "modes", value_parser = ["off", "report", "enforce"])]
        consent: Option<String>,
        /// Enforce consent, although its mode is report, for a request that names a prerecorded or AI voice.
        #[arg(long, value_name = "true|false", group = "modes")]
        enforce_recorded_voice: Option<bool>,
        /// Mode for state rules: the states' own lists, and their shorter business relationships.
        #[arg(long, value_name = "MODE", group = "modes", value_parser = ["off", "report", "enforce"])]
        state_rules: Option<String>,
        /// Mode for attempt limits, such as 3 sales calls in 24 hours. It starts as off.
        #[arg(long, value_name = "MODE", group = "modes", value_parser = ["off", "report", "enforce"])]
        attempts: Option<String>,
        /// Change every tenant that is not closed. `dnc tenant defaults` has the modes of new tenants.
        #[arg(long)]
        all_tenants: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Set the default channel, purpose or technology of calls. A campaign's defaults override the tenant's. If neither
    /// has a default, the strictest value is assumed.
    Defaults {
        #[command(flatten)]
        kind: CallKindArgs,
        /// Set the defaults of this campaign instead of the tenant's.
        #[arg(long, value_name = "NAME", default_value = "")]
        campaign: String,
        /// Remove the defaults.
        #[arg(long, conflicts_with_all = ["channel", "purpose", "technology"])]
        clear: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Add calling hours for a country or state. A window is a local time range such as 09:00-20:00, or `closed`.
    AddHours {
        /// Country (US) or state (US-TX).
        place: String,
        /// Window from Monday to Friday.
        #[arg(long, value_name = "WINDOW")]
        weekdays: String,
        /// Window on Saturday (default: as on weekdays).
        #[arg(long, value_name = "WINDOW", default_value = "")]
        saturday: String,
        /// Window on Sunday (default: as on weekdays).
        #[arg(long, value_name = "WINDOW", default_value = "")]
        sunday: String,
        /// Further limit on legal holidays (default: none).
        #[arg(long, value_name = "WINDOW", default_value = "")]
        holidays: String,
        /// Exempt manual calls from the rule.
        #[arg(long)]
        automated_only: bool,
        #[command(flatten)]
        rule: NewRuleArgs,
    },
    /// Add a rule for the consent that a kind of call needs.
    AddConsent {
        /// none, express or written.
        required: String,
        /// marketing or informational.
        #[arg(long, value_name = "NAME")]
        purpose: String,
        /// manual, autodialer or prerecorded.
        #[arg(long, value_name = "NAME")]
        technology: String,
        /// wireless or landline.
        #[arg(long, value_name = "NAME")]
        line_type: String,
        /// Only in this state.
        #[arg(long, value_name = "STATE", default_value = "")]
        state: String,
        /// Only for voice or for text.
        #[arg(long, value_name = "NAME", default_value = "")]
        channel: String,
        /// The weakest business relationship that suffices instead: inquiry, purchase or contract.
        #[arg(long, value_name = "KIND", default_value = "")]
        unless: String,
        #[command(flatten)]
        rule: NewRuleArgs,
    },
    /// Limit the attempts to each number in a rolling window. Without a filter, all calls and texts count.
    AddAttempts {
        /// The most attempts, for each brand.
        max: u32,
        /// Length of the window, such as 24, or 168 for a week.
        #[arg(long, value_name = "N")]
        hours: u32,
        /// Only in this state.
        #[arg(long, value_name = "STATE", default_value = "")]
        state: String,
        /// Only for this campaign.
        #[arg(long, value_name = "NAME", default_value = "")]
        campaign: String,
        #[command(flatten)]
        kind: CallKindArgs,
        #[command(flatten)]
        rule: NewRuleArgs,
    },
    /// Allow calls again although a restore or recovery has lost the counts of earlier attempts.
    AcceptAttemptGap(ClientArgs),
    /// Close a state or country to calls, as in a declared emergency.
    Close {
        /// State (US-LA) or country (US).
        place: String,
        /// Reason, shown when a call is blocked.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// Start, with its UTC offset, such as 2026-09-01T18:00:00-05:00 (default: now).
        #[arg(long = "from", alias = "start", value_name = "TIME", default_value = "")]
        start: String,
        /// End (default: when the closure is removed).
        #[arg(long = "until", alias = "end", value_name = "TIME", default_value = "")]
        end: String,
        /// Close it for all tenants.
        #[arg(long)]
        global: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Remove a rule or closure that was added.
    Remove {
        /// Its ID, from `dnc policy show`.
        id: String,
        /// Remove one that applies to all tenants.
        #[arg(long)]
        global: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

impl CallKindArgs {
    /// Converts the flags to request options.
    pub fn options(&self) -> v1::CallOptions {
        let Self { channel, purpose, technology } = self.clone();
        v1::CallOptions { channel, purpose, technology, ..v1::CallOptions::default() }
    }

    /// Converts the flags and the called party's address to request options.
    pub fn options_with(&self, address: &PartyAddressArgs) -> v1::CallOptions {
        let PartyAddressArgs { state, zip, time_zone } = address.clone();
        v1::CallOptions { state, zip, time_zone, ..self.options() }
    }
}

/// Runs a `dnc policy` subcommand against a router.
pub fn run(args: PolicyArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let empty = PoliciesPatch::default();
        let (patch, client_args) = match args.command {
            Command::Show(client_args) => {
                return print(&client_args, &fetch_policies(&client_args).await?, |policies| {
                    show::settings(policies, None)
                });
            }
            Command::Rules { state, client_args } => {
                let state = state.as_deref().map(parse_state).transpose()?;
                let mut policies = fetch_policies(&client_args).await?;
                state.into_iter().for_each(|state| show::keep_state(&mut policies, state));
                return print(&client_args, &policies, if state.is_some() { show::state_rules } else { show::rules });
            }
            Command::Document(command) => return document::run(command).await.map(|()| ExitCode::SUCCESS),
            Command::Export(args) => return law::export(args).await.map(|()| ExitCode::SUCCESS),
            Command::Import(args) => return law::import(args).await.map(|()| ExitCode::SUCCESS),
            Command::UndoImport(args) => return law::undo(args).await.map(|()| ExitCode::SUCCESS),
            Command::Waive { state, reason: Some(reason), client_args, .. } => {
                (PoliciesPatch { add_state_waivers: vec![v1::StateWaiver { state, reason }], ..empty }, client_args)
            }
            Command::Waive { state, client_args, .. } => {
                (PoliciesPatch { remove_state_waivers: vec![state], ..empty }, client_args)
            }
            Command::Holidays(client_args) => {
                return print(&client_args, &fetch_policies(&client_args).await?, show::holidays);
            }
            Command::Set {
                hours,
                consent,
                enforce_recorded_voice,
                state_rules,
                attempts,
                all_tenants,
                client_args,
            } => {
                let [hours, consent, state_rules, attempts] =
                    [hours, consent, state_rules, attempts].map(Option::unwrap_or_default);
                let patch = PoliciesPatch { hours, consent, enforce_recorded_voice, state_rules, attempts, ..empty };
                if all_tenants {
                    let patch = v1::AllTenantsPatch { policies: Some(patch), settings: None };
                    return crate::tenant::platform::patch_all(&client_args, patch).await;
                }
                (patch, client_args)
            }
            Command::Defaults { kind, campaign, clear, client_args } => {
                ensure!(
                    clear || kind.options() != v1::CallOptions::default(),
                    "specify --channel, --purpose or --technology, or --clear"
                );
                // The API replaces all 3 defaults together, so resend the current value of each one that is not given.
                let existing = fetch_policies(&client_args).await?.defaults.into_iter();
                let old = existing
                    .rev()
                    .find(|defaults| {
                        !clear && scope_name::exact_key(&defaults.campaign) == scope_name::exact_key(&campaign)
                    })
                    .unwrap_or_default();
                let [channel, purpose, technology] =
                    [(kind.channel, old.channel), (kind.purpose, old.purpose), (kind.technology, old.technology)]
                        .map(|(new, old)| if new.is_empty() { old } else { new });
                (
                    PoliciesPatch {
                        defaults: vec![v1::CallDefaults { campaign, channel, purpose, technology }],
                        ..empty
                    },
                    client_args,
                )
            }
            Command::AddHours { place, weekdays, saturday, sunday, holidays, automated_only, rule } => {
                let NewRuleArgs { citation, effective, global, client_args } = rule;
                let rule = v1::HoursRule {
                    place,
                    effective,
                    automated_only,
                    weekdays,
                    saturday,
                    sunday,
                    holidays,
                    citation,
                    ..Default::default()
                };
                (PoliciesPatch { add_hours_rules: vec![rule], global, ..empty }, client_args)
            }
            Command::AddConsent {
                required,
                purpose,
                technology,
                line_type,
                state,
                channel,
                unless,
                rule: NewRuleArgs { citation, effective, global, client_args },
            } => {
                let rule = v1::ConsentRule {
                    effective,
                    purpose,
                    technology,
                    line_type,
                    state,
                    channel,
                    unless,
                    required,
                    citation,
                    ..Default::default()
                };
                (PoliciesPatch { add_consent_rules: vec![rule], global, ..empty }, client_args)
            }
            Command::AddAttempts { max, hours: window_hours, state, campaign, kind, rule } => {
                let (
                    CallKindArgs { channel, purpose, technology },
                    NewRuleArgs { citation, effective, global, client_args },
                ) = (kind, rule);
                let rule = v1::AttemptRule {
                    max,
                    window_hours,
                    state,
                    campaign,
                    channel,
                    purpose,
                    technology,
                    citation,
                    effective,
                    ..Default::default()
                };
                (PoliciesPatch { add_attempt_rules: vec![rule], global, ..empty }, client_args)
            }
            Command::AcceptAttemptGap(client_args) => {
                (PoliciesPatch { accept_attempt_gap: true, ..empty }, client_args)
            }
            Command::Close { place, reason, start, end, global, client_args } => {
                let closure = v1::Closure { place, start, end, reason, ..Default::default() };
                (PoliciesPatch { add_closures: vec![closure], global, ..empty }, client_args)
            }
            Command::Remove { id, global, client_args } => {
                // Check the ID here: the router ignores an unknown one, to make removal idempotent.
                match (show::source_of(&fetch_policies(&client_args).await?, &id), global) {
                    (None, _) => bail!("there is no such rule or closure; `dnc policy show` lists them"),
                    (Some("global"), false) => bail!("this one applies to all tenants; pass --global to remove it"),
                    (Some("tenant"), true) => bail!("this one is the tenant's own; remove it without --global"),
                    _ => (PoliciesPatch { remove: vec![id], global, ..empty }, client_args),
                }
            }
        };
        // An older router would ignore these fields, and apply the rest of the patch.
        let is_narrowed =
            |rule: &v1::ConsentRule| [&rule.state, &rule.channel, &rule.unless].iter().any(|text| !text.is_empty());
        if !patch.state_rules.is_empty()
            || !patch.attempts.is_empty()
            || patch.add_consent_rules.iter().any(is_narrowed)
        {
            let has_state_rules = !fetch_policies(&client_args).await?.state_rules.is_empty();
            ensure!(has_state_rules, "this router has no state rules or attempt limits; upgrade the cluster first");
        }
        let (accepts_gap, enforces_voice) = (patch.accept_attempt_gap, patch.enforce_recorded_voice == Some(true));
        let send = async |client: &Client| client.patch_policies(patch.clone()).await;
        let policies = call(&client_args, "failed to change the policies", send).await?;
        ensure!(
            policies.enforce_recorded_voice || !enforces_voice,
            "this router cannot enforce consent for recorded voices alone; upgrade the cluster first"
        );
        if accepts_gap {
            output::warning("lost attempts no longer block calls; they count only if you import their call logs");
        }
        print(&client_args, &policies, |policies| show::settings(policies, Some(&patch)))
    })
}

async fn fetch_policies(client_args: &ClientArgs) -> Result<v1::Policies> {
    call(client_args, "failed to read the policies", Client::get_policies).await
}

fn print(
    client_args: &ClientArgs,
    policies: &v1::Policies,
    print_text: impl FnOnce(&v1::Policies) -> Result<()>,
) -> Result<ExitCode> {
    client_args.output.print(policies, print_text)?;
    Ok(ExitCode::SUCCESS)
}
