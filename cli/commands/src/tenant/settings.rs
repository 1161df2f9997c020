//! The flags for a tenant's settings other than its subscriptions, and the output of all its settings. In the API,
//! `holds` are the subscriptions, and `edition` is the resource version.
//!
//! A *rollout* enforces a registry gradually: its stage is `shadow`, a percentage, or `enforce`.

use anyhow::{Context, Result};
use clap::builder::NonEmptyStringValueParser;
use dnc_proto::v1::{ExemptionSource, TenantSettings, TenantSettingsPatch};

use super::{format_requirements, format_subscriptions};
use crate::output;

#[derive(clap::Args)]
pub struct SettingFlags {
    /// Decline a shared state or litigation registry. Until the tenant subscribes or declines, numbers on that list are
    /// UNKNOWN. Repeatable.
    #[arg(long, value_name = "REGISTRY")]
    declines: Vec<String>,
    /// Undo --declines. Repeatable.
    #[arg(long, value_name = "REGISTRY")]
    remove_decline: Vec<String>,
    /// Declare a brand. Once any is declared, every other name counts as no brand. Repeatable.
    #[arg(long, value_name = "NAME")]
    add_brand: Vec<String>,
    /// Remove a declared brand. Repeatable.
    #[arg(long, value_name = "NAME")]
    remove_brand: Vec<String>,
    /// Declare a campaign. Once any is declared, every other name counts as no campaign. Repeatable.
    #[arg(long, value_name = "NAME")]
    add_campaign: Vec<String>,
    /// Remove a declared campaign. Repeatable.
    #[arg(long, value_name = "NAME")]
    remove_campaign: Vec<String>,
    /// Whether a consumer's opt-out from one campaign applies to all campaigns.
    #[arg(long, value_name = "true|false", num_args = 1)]
    opt_outs_across_campaigns: Option<bool>,
    /// Whether a script needs --force to remove over 100 opt-outs and over 20% of the list.
    #[arg(long, value_name = "true|false", num_args = 1)]
    large_removals_need_force: Option<bool>,
    /// Apply a source's exemptions only if it was imported in the last DAYS days. 0 removes the limit. Repeatable.
    #[arg(long, value_name = "SOURCE=DAYS", value_parser = parse_source_age)]
    exemption_max_age: Vec<(String, u32)>,
    /// The company's legal name. Reports show it, and it is the default seller of reported calls.
    #[arg(long, value_name = "NAME")]
    company_name: Option<String>,
    /// The company's time zone, such as America/Chicago. The days of reports follow it.
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// The company's subscription account number (SAN) with the FTC, for reports and evidence.
    #[arg(long, value_name = "NUMBER")]
    ftc_account: Option<String>,
    /// The last day of that subscription. After it, numbers that need the National DNC Registry are UNKNOWN.
    #[arg(long, value_name = "DATE")]
    ftc_expires: Option<String>,
    /// Suspend the tenant: its checks are rejected, and its keys can only record opt-outs, revocations and calls.
    #[arg(long, value_name = "REASON", value_parser = NonEmptyStringValueParser::new())]
    suspend: Option<String>,
    /// End a suspension, or reopen a closed tenant.
    #[arg(long, conflicts_with = "suspend")]
    resume: bool,
    /// Only for the tenant `default`: whether the cluster rejects requests that name no tenant.
    #[arg(long, value_name = "true|false", num_args = 1)]
    require_tenant: Option<bool>,
}

impl SettingFlags {
    pub fn into_patch(self) -> TenantSettingsPatch {
        TenantSettingsPatch {
            add_declines: self.declines,
            remove_declines: self.remove_decline,
            add_brands: self.add_brand,
            remove_brands: self.remove_brand,
            add_campaigns: self.add_campaign,
            remove_campaigns: self.remove_campaign,
            opt_outs_across_campaigns: self.opt_outs_across_campaigns,
            large_removals_need_force: self.large_removals_need_force,
            exemption_max_age_days: self.exemption_max_age.into_iter().collect(),
            suspended: self.suspend.or(self.resume.then(String::new)),
            require_tenant: self.require_tenant,
            company_name: self.company_name,
            time_zone: self.time_zone,
            ftc_account_number: self.ftc_account,
            ftc_expires_on: self.ftc_expires,
            ..TenantSettingsPatch::default()
        }
    }
}

fn parse_source_age(text: &str) -> Result<(String, u32)> {
    let parsed = text.rsplit_once('=').and_then(|(source, days)| Some((source.to_owned(), days.parse().ok()?)));
    parsed.context("expected a source and a number of days, such as crm=3")
}

pub fn print(settings: &TenantSettings) -> Result<()> {
    let source = |ExemptionSource { name, max_age_days, imported_on, .. }: &ExemptionSource| {
        format!("{name}={max_age_days} (counted from {imported_on})")
    };
    let rollout: Vec<_> = settings.rollout.iter().map(|(registry, stage)| format!("{registry}={stage}")).collect();
    let mut rows = vec![
        ("tenant", settings.tenant.clone()),
        ("company name", settings.company_name.clone()),
        ("time zone", settings.time_zone.clone()),
        ("FTC account number", settings.ftc_account_number.clone()),
        ("FTC subscription's last day", settings.ftc_expires_on.clone()),
        ("edition", settings.edition.to_string()),
        ("subscriptions", format_subscriptions(settings.holds.as_ref())),
        ("declines", settings.declines.join(", ")),
        ("requires", format_requirements(settings.requires.as_ref())),
        ("brands", settings.brands.join("; ")),
        ("campaigns", settings.campaigns.join("; ")),
        ("opt-outs across campaigns", settings.opt_outs_across_campaigns.to_string()),
        ("large removals need force", settings.large_removals_need_force.to_string()),
        ("exemption max age", settings.exemption_sources.iter().map(source).collect::<Vec<_>>().join("; ")),
        ("rollout", rollout.join(", ")),
        ("audit recording", settings.audit.clone().unwrap_or_default().recording),
        ("suspended", settings.suspended.clone()),
    ];
    rows.extend(settings.require_tenant.then(|| ("require tenant", "true".to_owned())));
    output::table(&["SETTING", "VALUE"], rows.into_iter().map(|(name, value)| [name.to_owned(), value]))?;
    crate::advice::notes(&settings.diagnostics, &settings.notes).iter().for_each(output::note);
    Ok(())
}
