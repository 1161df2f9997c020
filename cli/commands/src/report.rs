//! `dnc report` (the compliance report for a period) and `dnc stats` (current list sizes and check counts).

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_client::Client;
use dnc_compliance::report_page;
use dnc_proto::v1::{
    AuditReport, ComplianceReport, ComplianceRequest, ListAge, ListStats, Stats, StatsRequest, SyncShown,
};
use jiff::{Span, Timestamp, tz::TimeZone};

use super::atomic_output::AtomicOutput;
use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::period::Day;
use crate::upload::or_default_if_unimplemented;
use crate::{UserContext, call, call_and_print, connect};

/// The default length of a report's period, including its last day.
const DEFAULT_PERIOD_DAYS: i64 = 30;

/// The date range of a report.
#[derive(clap::Args)]
pub struct PeriodArgs {
    /// First day, as YYYY-MM-DD or how long ago, such as 7d (default: 29 days before the last).
    #[arg(long = "from", alias = "start-date", value_name = "DATE")]
    start_date: Option<Day>,
    /// Last day (default: today).
    #[arg(long = "until", alias = "end-date", value_name = "DATE")]
    end_date: Option<Day>,
    /// The last full calendar month.
    #[arg(long, conflicts_with_all = ["start_date", "end_date"])]
    last_month: bool,
    /// Time zone of the days, such as America/Chicago (default: the company's, or else UTC).
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
}

/// A period as requests have it.
pub struct ReportPeriod {
    pub start_date: String,
    pub end_date: String,
    pub time_zone: String,
    pub default_start: bool,
}

/// Empty if the company has none.
pub async fn company_time_zone(client: &Client) -> Result<String> {
    let settings = or_default_if_unimplemented(client.get_tenant_settings().await);
    Ok(settings.user_context("failed to read the company's time zone")?.time_zone)
}

impl PeriodArgs {
    /// Applies the defaults, with the tenant's time zone.
    pub async fn resolve(&self, client: &Client) -> Result<ReportPeriod> {
        let time_zone = match &self.time_zone {
            Some(name) => name.clone(),
            None => company_time_zone(client).await?,
        };
        self.in_zone(time_zone)
    }

    fn in_zone(&self, time_zone: String) -> Result<ReportPeriod> {
        let zone = if time_zone.is_empty() { Ok(TimeZone::UTC) } else { TimeZone::get(&time_zone) };
        let zone = zone.ok().context("--time-zone must be a time zone such as America/Chicago")?;
        let [start_date, end_date] = [self.start_date, self.end_date].map(|day| day.map(|day| day.in_zone(&zone)));
        let today = Timestamp::now().to_zoned(zone).date();
        let last = if self.last_month { today.first_of_month().yesterday()? } else { end_date.unwrap_or(today) };
        let first = start_date.or(self.last_month.then(|| last.first_of_month()));
        let default_start = first.is_none();
        let first = first.or(last.checked_sub(Span::new().days(DEFAULT_PERIOD_DAYS - 1)).ok());
        let start_date = first.context("--until is too early; pass --from too")?.to_string();
        Ok(ReportPeriod { start_date, end_date: last.to_string(), time_zone, default_start })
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
        let ReportPeriod { start_date, end_date, time_zone, default_start } = match args.all_tenants {
            // The check counters have only UTC days.
            true => args.period.in_zone(String::new())?,
            false => args.period.resolve(&connect(&args.client_args)?).await?,
        };
        let (all_tenants, audit_time_s) = (args.all_tenants, args.audit_time_s);
        let request = ComplianceRequest { start_date, end_date, time_zone, default_start, all_tenants, audit_time_s };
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
            "{}, {} to {} ({} day{}, {})\n",
            if report.company_name.is_empty() {
                format!("tenant {}", report.tenant)
            } else {
                report.company_name.clone()
            },
            period.start_date,
            period.end_date,
            period.days,
            if period.days == 1 { "" } else { "s" },
            report.audit.as_ref().map(|audit| &*audit.time_zone).filter(|name| !name.is_empty()).unwrap_or("UTC"),
        ))?;
    }
    let subscription = [("account number", &report.ftc_account_number), ("last day", &report.ftc_expires_on)];
    let known = subscription.iter().filter(|(_, value)| !value.is_empty());
    let known = Vec::from_iter(known.map(|(name, value)| format!("{name} {value}")));
    if !known.is_empty() {
        output::line(format_args!("Current FTC subscription: {}.\n", known.join(", ")))?;
    }
    if let Some(audit) = &report.audit {
        output::line(format_args!(
            "{}\n",
            [report_page::summary(audit), report_page::notes(audit)].concat().join("\n")
        ))?;
        if let Some(period) = report.period.as_ref().filter(|_| audit.proposed_reviews > 0) {
            output::line(format_args!(
                "To review the calls that may be explained: dnc calls review --proposed --from {} --until {} \
                 --explained --reason TEXT --reference TEXT --by NAME\n",
                period.start_date, period.end_date
            ))?;
        }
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
    output::Table::new(&["BY UTC DAYS", "COUNT", "SHARE"], rows).keep_blanks().print()?;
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
    print_lists(stats)
}

pub(crate) fn print_lists(stats: &Stats) -> Result<()> {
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
        age.age_days.map_or_else(dash, |days| format!("{days} {}", if days == 1 { "day" } else { "days" })),
        format!("{} days", age.max_age_days),
        match age.age_days {
            Some(days) if age.covers_everywhere => {
                if days > age.max_age_days.into() {
                    "everywhere".into()
                } else {
                    dash()
                }
            }
            _ => format!("{} of {}", age.stale_areas, output::counted(age.areas.into(), "area")),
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
        list.version.map_or_else(dash, |_| thousands(list.numbers)),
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
