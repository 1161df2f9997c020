//! `dnc report` (the compliance report for a period) and `dnc stats` (current list sizes and check counts).

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_client::Client;
use dnc_compliance::report_page;
use dnc_proto::v1::{
    AuditReport, ComplianceReport, ComplianceRequest, ListAge, ListStats, Stats, StatsRequest, SyncShown,
};
use jiff::civil::Date;
use jiff::{Span, Timestamp, tz::TimeZone};

use super::atomic_output::AtomicOutput;
use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{call, call_and_print};

/// The default length of a report's period, including its last day.
const DEFAULT_PERIOD_DAYS: i64 = 30;

/// The date range of a report.
#[derive(clap::Args)]
pub struct PeriodArgs {
    /// First day (UTC), as YYYY-MM-DD (default: 29 days before the end date).
    #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
    start_date: Option<Date>,
    /// Last day (UTC), as YYYY-MM-DD (default: today).
    #[arg(long, value_name = "DATE", value_parser = crate::args::parse_date)]
    end_date: Option<Date>,
}

impl PeriodArgs {
    pub fn has_default_start(&self) -> bool {
        self.start_date.is_none()
    }

    /// Returns the first and last day as YYYY-MM-DD, with the defaults applied.
    pub fn dates(&self) -> Result<(String, String)> {
        let last = self.end_date.unwrap_or_else(|| Timestamp::now().to_zoned(TimeZone::UTC).date());
        let first = self.start_date.or(last.checked_sub(Span::new().days(DEFAULT_PERIOD_DAYS - 1)).ok());
        Ok((first.context("--end-date is too early; pass --start-date too")?.to_string(), last.to_string()))
    }
}

/// Arguments of `dnc report`.
#[derive(clap::Args)]
pub struct ReportArgs {
    #[command(flatten)]
    period: PeriodArgs,
    /// Combine all tenants. Only the tenant `default` can do this.
    #[arg(long)]
    all_tenants: bool,
    /// Also write the report to this file as a printable HTML page.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Time limit for reading the audit log, in seconds.
    #[arg(long = "audit-timeout", visible_alias = "audit-time-s", value_name = "SECONDS", default_value_t = 3_600)]
    audit_time_s: u32,
    /// Fail if no audit log covers the period, records are missing, or a call log has rejected rows.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Arguments of `dnc stats`.
#[derive(clap::Args)]
pub struct StatsArgs {
    /// Combine all tenants. Only the tenant `default` can do this.
    #[arg(long)]
    all_tenants: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Prints the compliance report for a period.
pub fn report(args: ReportArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let (start_date, end_date) = args.period.dates()?;
        let request = ComplianceRequest {
            start_date,
            end_date,
            default_start: args.period.has_default_start(),
            all_tenants: args.all_tenants,
            audit_time_s: args.audit_time_s,
        };
        let send = async |client: &Client| client.compliance(request).await;
        let report = call(&args.client_args, "failed to create the report", send).await?;
        if let Some(file) = &args.html {
            let mut page = AtomicOutput::create(Some(file.clone()))?;
            page.write(report_page::render(&report).as_bytes())?;
            page.finish()?;
        }
        args.client_args.output.print(&report, print_report)?;
        match &report.audit {
            Some(audit) if !audit.complete => bail!("the report has only check counts: {}", audit.note),
            Some(audit) if args.strict && !audit.omissions.is_empty() => {
                bail!("the report may be incomplete, and --strict is set: {}", audit.note)
            }
            None if args.strict => bail!("the report has no audit records, and --strict is set"),
            _ => Ok(ExitCode::SUCCESS),
        }
    })
}

/// Prints the current list sizes and today's check counts.
pub fn stats(args: StatsArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let send = async |client: &Client| client.stats(StatsRequest { all_tenants: args.all_tenants }).await;
        call_and_print(&args.client_args, "failed to read the statistics", send, print_stats).await?;
        Ok(ExitCode::SUCCESS)
    })
}

fn print_report(report: &ComplianceReport) -> Result<()> {
    if let Some(period) = &report.period {
        output::line(format_args!(
            "tenant {}, {} to {} ({} day{})\n",
            report.tenant,
            period.start_date,
            period.end_date,
            period.days,
            if period.days == 1 { "" } else { "s" }
        ))?;
    }
    if let Some(audit) = &report.audit {
        output::line(format_args!("{}\n", report_page::summary(audit).join("\n")))?;
        if !audit.policy_warnings.is_empty() {
            output::line("To list the policy warnings: dnc calls violations --policy-warnings\n")?;
        }
    }
    let suppressions = report.suppressions.unwrap_or_default();
    let mut rows = vec![
        row("numbers checked", report.total_checks, None),
        row("listed", report.violations_found, report.hit_rate),
        row("clear", report.clear, report.clear_rate),
        row("unknown", report.unknown, report.unknown_rate),
    ];
    rows.extend(report.listed_by_reason.iter().map(|(reason, count)| row(&format!("listed: {reason}"), *count, None)));
    rows.extend(report.unknown_by_cause.iter().map(|(cause, count)| row(&format!("unknown: {cause}"), *count, None)));
    rows.extend([
        row("exempted (EBR or consent)", report.exempted, None),
        row("invalid phone numbers", report.invalid_numbers, None),
        row("requests", report.requests, None),
        vec!["average request time".into(), milliseconds(report.avg_check_time_ms), String::new()],
        row("opt-outs added", suppressions.added, None),
        row("opt-outs removed", suppressions.removed, None),
        vec!["active opt-outs".into(), thousands(suppressions.live), String::new()],
    ]);
    output::Table::new(&["WHAT", "COUNT", "SHARE"], rows).keep_blanks().print()?;
    if !report.list_ages.is_empty() {
        output::line("")?;
        let rows = report.list_ages.iter().map(age_row);
        output::table(&["LIST", "TYPE", "VERSION", "OLDEST DATE", "AGE", "ALLOWED", "TOO OLD"], rows)?;
    }
    if !report.sync_history.is_empty() {
        output::line("")?;
        let rows = report.sync_history.iter().map(sync_row);
        output::Table::new(&["SYNC", "BY", "STARTED", "STATUS", "ADDED", "REMOVED", "MESSAGE"], rows)
            .keep_blanks()
            .print()?;
    }
    report.audit.as_ref().map_or(Ok(()), print_audit)
}

fn print_audit(audit: &AuditReport) -> Result<()> {
    for table in report_page::tables(audit) {
        output::line(format_args!("\n{}", table.title))?;
        let header: Vec<String> = table.head.iter().map(|name| name.to_uppercase()).collect();
        output::table(&header.iter().map(String::as_str).collect::<Vec<_>>(), &table.rows)?;
    }
    Ok(())
}

fn print_stats(stats: &Stats) -> Result<()> {
    let suppressions = stats.suppressions.unwrap_or_default();
    let filter = stats.filter.unwrap_or_default();
    let mut rows = vec![row("numbers on active lists", stats.total_numbers, None)];
    rows.extend(stats.numbers_by_type.iter().map(|(kind, count)| row(&format!("on {kind} lists"), *count, None)));
    rows.extend([
        vec!["active opt-outs".into(), thousands(suppressions.live), String::new()],
        row("checked today", stats.checks_today, None),
        row("listed today", stats.listed_today, stats.hit_rate),
        vec!["average request time today".into(), milliseconds(stats.avg_check_time_ms), String::new()],
        row("Bloom filter hits", filter.hits, filter.hit_rate),
        row("Bloom filter false positives", filter.false_hits, filter.false_positive_rate),
    ]);
    output::Table::new(&["WHAT", "COUNT", "SHARE"], rows).keep_blanks().print()?;
    output::line("")?;
    let rows = stats.lists.iter().map(list_row);
    output::table(&["LIST", "TYPE", "STATE", "NUMBERS", "VERSION", "OLDEST DATE", "LAST SYNC", "NEXT SYNC"], rows)
}

fn row(label: &str, count: u64, fraction: Option<f64>) -> Vec<String> {
    vec![label.into(), thousands(count), fraction.map_or_else(String::new, percent)]
}

fn age_row(age: &ListAge) -> Vec<String> {
    vec![
        age.registry.clone(),
        age.r#type.clone(),
        age.version.map_or_else(dash, |version| version.to_string()),
        age.oldest_list_date.clone().unwrap_or_else(dash),
        age.age_days.map_or_else(dash, |days| format!("{days} days")),
        format!("{} days", age.max_age_days),
        match age.age_days {
            Some(days) if age.covers_everywhere => {
                if days > age.max_age_days.into() {
                    "everywhere".into()
                } else {
                    dash()
                }
            }
            _ => format!("{} of {} areas", age.stale_areas, age.areas),
        },
    ]
}

fn sync_row(sync: &SyncShown) -> Vec<String> {
    vec![
        sync.registry.clone(),
        sync.trigger.clone(),
        sync.started_at.clone(),
        sync.status.clone(),
        thousands(sync.added),
        thousands(sync.removed),
        sync.message.clone(),
    ]
}

fn list_row(list: &ListStats) -> Vec<String> {
    vec![
        list.registry.clone(),
        list.r#type.clone(),
        list.state.clone(),
        thousands(list.numbers),
        list.version.map_or_else(dash, |version| version.to_string()),
        list.oldest_list_date.clone().unwrap_or_else(dash),
        list.last_sync.as_ref().map_or_else(dash, |sync| format!("{} {}", sync.status, sync.completed_at)),
        list.next_sync_at.clone().unwrap_or_else(dash),
    ]
}

fn percent(fraction: f64) -> String {
    format!("{:.2}%", fraction * 100.0)
}

fn milliseconds(mean: Option<f64>) -> String {
    mean.map_or_else(dash, |mean| format!("{mean:.2} ms"))
}

fn dash() -> String {
    "-".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_list_is_reported_by_area_or_as_a_whole() {
        let age = |age_days, covers_everywhere, stale_areas| {
            let age =
                ListAge { age_days, max_age_days: 31, covers_everywhere, stale_areas, areas: 3, ..ListAge::default() };
            age_row(&age).pop().expect("the row is not empty")
        };
        assert_eq!(age(Some(40), true, 0), "everywhere");
        assert_eq!(age(Some(31), true, 0), "-");
        assert_eq!(age(Some(40), false, 2), "2 of 3 areas");
    }

    #[test]
    fn missing_shares_and_times_are_omitted() {
        assert_eq!(row("x", 1_500, Some(0.125)), ["x", "1,500", "12.50%"]);
        assert_eq!(row("x", 0, None), ["x", "0", ""]);
        assert_eq!((milliseconds(None), milliseconds(Some(1.234))), ("-".into(), "1.23 ms".into()));
    }
}
