//! What is recorded, and for how long.

use anyhow::{Context, Result};
use dnc_core::audit::Recording;
use dnc_proto::v1::{AuditPolicy, AuditStatus, EraseAuditRequest, SetAuditPolicyRequest};
use jiff::civil::Date;

use crate::args::{Caller, Output};
use crate::output::{self, thousands};
use crate::{client, explain, plain};

#[derive(clap::Args)]
pub struct Policy {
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
    #[arg(long, value_name = "REASON", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    #[arg(visible_alias = "legal-hold")]
    hold: Option<String>,
    /// Lift the legal hold.
    #[arg(long, conflicts_with = "hold")]
    lift_hold: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Erase {
    /// Phone number.
    number: String,
    /// Count the records without erasing them.
    #[arg(long)]
    dry_run: bool,
    /// Only records on or after this date (UTC).
    #[arg(long, value_name = "DATE", value_parser = crate::args::date)]
    first_day: Option<Date>,
    /// Only records on or before this date (UTC).
    #[arg(long, value_name = "DATE", value_parser = crate::args::date)]
    last_day: Option<Date>,
    #[command(flatten)]
    caller: Caller,
}

pub async fn status(caller: &Caller) -> Result<()> {
    show(caller, &client(caller)?.audit_status().await.map_err(explain).context("failed to get the audit log status")?)
}

pub async fn close(caller: &Caller) -> Result<()> {
    show(caller, &client(caller)?.close_audit().await.map_err(explain).context("failed to close the audit log")?)
}

pub async fn index(caller: &Caller) -> Result<()> {
    let built = client(caller)?.index_audit().await.map_err(explain).context("failed to index the archive")?;
    if caller.output != Output::Text {
        return output::json(&built);
    }
    output::line(format_args!(
        "the index is up to date; added {} records in {} blocks",
        thousands(built.records),
        thousands(built.blocks)
    ))
}

fn show(caller: &Caller, status: &AuditStatus) -> Result<()> {
    if caller.output != Output::Text {
        return output::json(status);
    }
    let log = if status.open { "open" } else { "not open: set audit.place and audit.key_file on a router" };
    let mut lines = vec![("log", log.to_owned())];
    if status.open {
        lines.extend([
            ("public key", status.public_key.clone()),
            ("entries", thousands(status.entries)),
            ("fully archived at", plain(&status.archived_at)),
            ("archive", if status.has_archive { "on this router" } else { "on other routers" }.into()),
        ]);
    }
    lines.extend((!status.problem.is_empty()).then(|| ("problem", status.problem.clone())));
    lines.push(("tenant", status.tenant.clone()));
    output::fields(lines.into_iter().chain(policy(&status.policy.clone().unwrap_or_default())))
}

fn policy(policy: &AuditPolicy) -> [(&'static str, String); 3] {
    let AuditPolicy { recording, keep_checks_days: checks, keep_changes_days: changes, keep_calls_days: calls, hold } =
        policy;
    let kept = format!("checks {checks} days, changes {changes} days, calls {calls} days");
    [("recording", recording.clone()), ("retention", kept), ("legal hold", plain(hold))]
}

// === impl Policy ===

impl Policy {
    pub async fn run(self) -> Result<()> {
        let client = client(&self.caller)?;
        let before = if self.hold.is_some() { client.audit_status().await.ok() } else { None };
        let request = SetAuditPolicyRequest {
            recording: self.recording.unwrap_or_default(),
            keep_checks_days: self.keep_checks.unwrap_or(0),
            keep_changes_days: self.keep_changes.unwrap_or(0),
            keep_calls_days: self.keep_calls.unwrap_or(0),
            shorten: self.shorten,
            hold: self.hold.or(self.lift_hold.then(String::new)),
        };
        let now =
            client.set_audit_policy(request).await.map_err(explain).context("failed to change the audit policy")?;
        if let Some(before) = before.and_then(|it| it.policy).filter(|it| !it.hold.is_empty() && it.hold != now.hold) {
            output::note(format_args!(
                "this replaced the hold \"{}\". A tenant has one hold, so name every open matter in it",
                plain(&before.hold)
            ));
        }
        if !now.hold.is_empty() && now.recording == Recording::Off.as_str() {
            output::warning("checks are not recorded during this hold; turn recording on with --recording");
        }
        match self.caller.output {
            Output::Json | Output::Jsonl => output::json(&now),
            Output::Text => output::fields(policy(&now)),
        }
    }
}

// === impl Erase ===

impl Erase {
    pub async fn run(self) -> Result<()> {
        let [first_day, last_day] =
            [self.first_day, self.last_day].map(|day| day.map(|day| day.to_string()).unwrap_or_default());
        let request = EraseAuditRequest { phone_number: self.number, dry_run: self.dry_run, first_day, last_day };
        let done =
            client(&self.caller)?.erase_audit(request).await.map_err(explain).context("failed to erase the records")?;
        if self.caller.output != Output::Text {
            return output::json(&done);
        }
        let what = if done.dry_run { "would be erased" } else { "erased" };
        output::line(format_args!("{} records in {} blocks {what}", thousands(done.records), thousands(done.blocks)))?;
        output::note("earlier proofs, exports and copies of the archive's keys still give access to these records");
        Ok(())
    }
}
