//! The `dnc audit` subcommands that manage the log: `status`, `policy`, `erase`, `index` and `close`.
//!
//! A policy's `hold` field is the reason for a legal hold, or empty if there is none. A block is a group of archived
//! records. The status field `entries` counts log entries (one per block or log event), not records.

use anyhow::Result;
use dnc_client::Client;
use dnc_core::catalog::audit::RecordingMode;
use dnc_proto::v1::{AuditPolicy, AuditStatus, EraseAuditRequest, SetAuditPolicyRequest};
use jiff::civil::Date;

use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{UserContext, call_and_print, connect, sanitize};

#[derive(clap::Args)]
pub struct AuditPolicyArgs {
    /// How checks are recorded. With `strict`, a check returns UNKNOWN unless its record is replicated.
    #[arg(long, value_name = "MODE", value_parser = ["off", "best_effort", "strict"])]
    recording: Option<String>,
    /// Retention period for check records, in days.
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..))]
    keep_checks: Option<u32>,
    /// Retention period for change records, in days.
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..))]
    keep_changes: Option<u32>,
    /// Retention period for call records, in days.
    #[arg(long, value_name = "DAYS", value_parser = clap::value_parser!(u32).range(1..))]
    keep_calls: Option<u32>,
    /// Allow a shorter retention period than the current one. Older records are destroyed within an hour.
    #[arg(long)]
    shorten: bool,
    /// Place a legal hold, with this reason. No record expires or can be erased during the hold.
    #[arg(long = "legal-hold", visible_alias = "hold", value_name = "REASON", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    hold: Option<String>,
    /// Lift the legal hold.
    #[arg(long, conflicts_with = "hold")]
    lift_hold: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct AuditEraseArgs {
    /// Phone number.
    number: String,
    /// Count the records without erasing them.
    #[arg(long)]
    dry_run: bool,
    /// Only records on or after this date (UTC).
    #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
    first_day: Option<Date>,
    /// Only records on or before this date (UTC).
    #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
    last_day: Option<Date>,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub async fn status(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to get the audit log status", Client::audit_status, print_status).await
}

/// Closes the log, which stops recording. A router that still has an archive configured reopens it immediately.
pub async fn close(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to close the audit log", Client::close_audit, print_status).await
}

/// Updates the archive's index by phone number.
pub async fn index(client_args: &ClientArgs) -> Result<()> {
    call_and_print(client_args, "failed to index the archive", Client::index_audit, |indexed| {
        output::line(format_args!(
            "the index is up to date; added {} records in {} blocks",
            thousands(indexed.records),
            thousands(indexed.blocks)
        ))
    })
    .await
}

fn print_status(status: &AuditStatus) -> Result<()> {
    let log = if status.open { "open" } else { "not open: set audit.place and audit.key_file on a router" };
    let mut lines = vec![("log", log.to_owned())];
    if status.open {
        lines.extend([
            ("public key", status.public_key.clone()),
            ("entries", thousands(status.entries)),
            ("fully archived at", sanitize(&status.archived_at)),
            ("archive", if status.has_archive { "on this router" } else { "on other routers" }.into()),
        ]);
    }
    lines.extend((!status.problem.is_empty()).then(|| ("problem", status.problem.clone())));
    lines.push(("tenant", status.tenant.clone()));
    output::fields(lines.into_iter().chain(policy_fields(&status.policy.clone().unwrap_or_default())))
}

fn policy_fields(policy: &AuditPolicy) -> [(&'static str, String); 3] {
    let AuditPolicy { recording, keep_checks_days: checks, keep_changes_days: changes, keep_calls_days: calls, hold } =
        policy;
    let retention = format!("checks {checks} days, changes {changes} days, calls {calls} days");
    [("recording", recording.clone()), ("retention", retention), ("legal hold", sanitize(hold))]
}

// === impl AuditPolicyArgs ===

impl AuditPolicyArgs {
    pub async fn run(self) -> Result<()> {
        let client = connect(&self.client_args)?;
        let before = if self.hold.is_some() { client.audit_status().await.ok() } else { None };
        let request = SetAuditPolicyRequest {
            recording: self.recording.unwrap_or_default(),
            keep_checks_days: self.keep_checks.unwrap_or(0),
            keep_changes_days: self.keep_changes.unwrap_or(0),
            keep_calls_days: self.keep_calls.unwrap_or(0),
            shorten: self.shorten,
            hold: self.hold.or(self.lift_hold.then(String::new)),
        };
        let updated = client.set_audit_policy(request).await.user_context("failed to change the audit policy")?;
        if let Some(before) = before
            .and_then(|status| status.policy)
            .filter(|policy| !policy.hold.is_empty() && policy.hold != updated.hold)
        {
            output::note(format_args!(
                "this replaced the hold \"{}\". A tenant has one hold, so name every open matter in it",
                sanitize(&before.hold)
            ));
        }
        if !updated.hold.is_empty() && updated.recording == RecordingMode::Off.as_str() {
            output::warning("checks are not recorded during this hold; turn recording on with --recording");
        }
        self.client_args.output.print(&updated, |policy| output::fields(policy_fields(policy)))
    }
}

// === impl AuditEraseArgs ===

impl AuditEraseArgs {
    pub async fn run(self) -> Result<()> {
        let [first_day, last_day] =
            [self.first_day, self.last_day].map(|day| day.map(|day| day.to_string()).unwrap_or_default());
        let request = EraseAuditRequest { phone_number: self.number, dry_run: self.dry_run, first_day, last_day };
        let send = async |client: &Client| client.erase_audit(request).await;
        call_and_print(&self.client_args, "failed to erase the records", send, |response| {
            let action = if response.dry_run { "would be erased" } else { "erased" };
            output::line(format_args!(
                "{} records in {} blocks {action}",
                thousands(response.records),
                thousands(response.blocks)
            ))?;
            output::note("earlier proofs, exports and copies of the archive's keys still give access to these records");
            Ok(())
        })
        .await
    }
}
