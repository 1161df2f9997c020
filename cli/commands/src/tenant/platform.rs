//! The commands for running many tenants: changes for all, defaults, usage and closing.

use std::process::ExitCode;

use anyhow::{Result, ensure};
use dnc_client::Client;
use dnc_proto::v1;
use jiff::tz::TimeZone;

use crate::args::ClientArgs;
use crate::period::Day;
use crate::{UserContext, call_and_print, connect, output, sanitize};

#[derive(clap::Args)]
pub struct DefaultsArgs {
    /// Mode for calling hours.
    #[arg(long, value_name = "MODE", value_parser = ["off", "report", "enforce"])]
    hours: Option<String>,
    /// Mode for consent.
    #[arg(long, value_name = "MODE", value_parser = ["off", "report", "enforce"])]
    consent: Option<String>,
    /// Enforce consent, although its mode is report, for a request that names a prerecorded or AI voice.
    #[arg(long, value_name = "true|false")]
    enforce_recorded_voice: Option<bool>,
    /// Mode for state rules: the states' own lists, and their shorter business relationships.
    #[arg(long, value_name = "MODE", value_parser = ["off", "report", "enforce"])]
    state_rules: Option<String>,
    /// Mode for attempt limits, such as 3 sales calls in 24 hours.
    #[arg(long, value_name = "MODE", value_parser = ["off", "report", "enforce"])]
    attempts: Option<String>,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct UsageArgs {
    /// First UTC day, as YYYY-MM-DD or how long ago, such as 7d (default: the first day of the month).
    #[arg(long = "from", alias = "start-date", value_name = "DATE")]
    start_date: Option<Day>,
    /// Last UTC day (default: today).
    #[arg(long = "until", alias = "end-date", value_name = "DATE")]
    end_date: Option<Day>,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct CloseArgs {
    /// Tenant name.
    name: String,
    /// Close it. Without this, the command only shows how to export the tenant's records.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Exits with a failure unless every tenant has the change.
pub async fn patch_all(client_args: &ClientArgs, patch: v1::AllTenantsPatch) -> Result<ExitCode> {
    let result = connect(client_args)?.patch_all_tenants(patch).await.user_context("failed to change the tenants")?;
    client_args.output.print(&result, |result| {
        for (tenant, problem) in &result.failures {
            output::warning(format_args!("{tenant}: {}", sanitize(problem)));
        }
        output::line(format_args!(
            "tenants that have the change: {} of {}",
            result.applied,
            result.applied + result.failed
        ))
    })?;
    Ok(if result.failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub async fn defaults(
    DefaultsArgs { hours, consent, enforce_recorded_voice, state_rules, attempts, client_args }: DefaultsArgs,
) -> Result<()> {
    let [hours, consent, state_rules, attempts] =
        [hours, consent, state_rules, attempts].map(Option::unwrap_or_default);
    let patch = v1::TenantDefaults { hours, consent, state_rules, attempts, enforce_recorded_voice };
    let send = async |client: &Client| {
        if patch == v1::TenantDefaults::default() {
            client.get_tenant_defaults().await
        } else {
            client.patch_tenant_defaults(patch).await
        }
    };
    let print = |defaults: &v1::TenantDefaults| {
        let rows = [
            ["calling hours", &defaults.hours],
            ["consent", &defaults.consent],
            [
                "consent for recorded voices",
                if defaults.enforce_recorded_voice() && defaults.consent != "off" {
                    "enforce"
                } else {
                    &defaults.consent
                },
            ],
            ["state rules", &defaults.state_rules],
            ["attempt limits", &defaults.attempts],
        ];
        output::table(&["POLICY", "MODE OF NEW TENANTS"], rows)
    };
    call_and_print(&client_args, "failed to read or change the defaults", send, print).await
}

pub async fn usage(UsageArgs { start_date, end_date, client_args }: UsageArgs) -> Result<()> {
    let text = |day: Option<Day>| day.map(|day| day.in_zone(&TimeZone::UTC).to_string()).unwrap_or_default();
    let (start_date, end_date) = (text(start_date), text(end_date));
    let send = async |client: &Client| client.get_usage(v1::UsageRequest { start_date, end_date }).await;
    let print = |usage: &v1::Usage| {
        let row = |it: &v1::TenantUsage| {
            let stored = [it.keys, it.users, it.webhooks, it.layouts].map(u64::from);
            let counts = [it.checks, it.opt_outs_added, it.active_opt_outs].into_iter().chain(stored);
            Vec::from_iter([it.tenant.clone()].into_iter().chain(counts.map(|count| count.to_string())))
        };
        output::line(format_args!("{} to {} (UTC)", usage.start_date, usage.end_date))?;
        let header = ["TENANT", "CHECKS", "NEW OPT-OUTS", "ALL OPT-OUTS", "KEYS", "USERS", "WEBHOOKS", "LAYOUTS"];
        output::table(&header, usage.tenants.iter().map(row))
    };
    call_and_print(&client_args, "failed to read the usage", send, print).await
}

pub async fn close(CloseArgs { name, yes, client_args }: CloseArgs) -> Result<()> {
    let client = connect(&client_args)?;
    client.get_tenant(&name).await.user_context("failed to read the tenant")?;
    ensure!(
        yes,
        "nothing was changed. Closing {name} revokes its keys and deletes its users and webhooks, so it can no longer \
         export its own records. These commands export them, before or afterward:\n  \
         dnc suppress export {name}-opt-outs.csv --tenant {name}\n  \
         dnc exempt export {name}-exemptions.csv --tenant {name}\n  \
         dnc audit export {name}-audit.parquet --tenant {name}\nAdd --yes to close it"
    );
    let closed =
        client.close_tenant(v1::CloseTenantRequest { name }).await.user_context("failed to close the tenant")?;
    client_args.output.print(&closed, |tenant| {
        output::line(format_args!("{} is closed; its opt-outs and audit records stay for their retention", tenant.name))
    })
}
