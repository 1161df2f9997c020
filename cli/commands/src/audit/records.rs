//! The `dnc audit` subcommands that read records: `history`, `search`, `prove` and `export`. An omission is a warning
//! that records may be missing, and a witness is a third party that co-signs the audit log.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use dnc_client::{Client, Error};
use dnc_proto::v1::{AuditFilter, AuditRecord, Evidence, ExportAuditRequest, ProveRecordRequest, SearchAuditRequest};
use serde_json::json;

use super::omissions::OmissionWarnings;
use crate::args::ClientArgs;
use crate::atomic_output::AtomicOutput;
use crate::encryption::EncryptionArgs;
use crate::pages::{PAGE_SIZE, PagingArgs};
use crate::{UserContext, call, connect, output};

/// Limits the size of a history, because it is sorted in memory.
const MAX_HISTORY_RECORDS: usize = 100_000;

/// The flags that select a time range.
#[derive(clap::Args)]
struct TimeRangeArgs {
    /// Start date (UTC) or time, such as 2026-12-21 or 2026-12-21T14:30:00-05:00, or how long ago, such as 7d. A shorter
    /// range is faster to search.
    #[arg(long, value_name = "TIME", value_parser = crate::period::parse_time_or_age)]
    from: Option<String>,
    /// End date (inclusive) or time.
    #[arg(long, value_name = "TIME", value_parser = crate::period::parse_time_or_age)]
    until: Option<String>,
}

/// The flags that select records.
#[derive(clap::Args)]
struct FilterArgs {
    /// Only records for this phone number.
    #[arg(long)]
    number: Option<String>,
    #[command(flatten)]
    time_range: TimeRangeArgs,
    /// Only checks and calls with this call ID.
    #[arg(long, value_name = "ID")]
    call_id: Option<String>,
    /// Only checks with this verdict.
    #[arg(long, value_parser = ["clear", "listed", "unknown"], ignore_case = true)]
    verdict: Option<String>,
    /// Only records of this kind.
    #[arg(long, value_parser = ["checks", "changes", "calls"])]
    kind: Option<String>,
    /// Use the cluster-wide records (shared lists, tenants, nodes, gaps) instead of the tenant's.
    #[arg(long)]
    cluster: bool,
}

#[derive(clap::Args)]
pub struct HistoryArgs {
    /// Phone number.
    number: String,
    #[command(flatten)]
    time_range: TimeRangeArgs,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct SearchArgs {
    #[command(flatten)]
    filter: FilterArgs,
    #[command(flatten)]
    paging: PagingArgs,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct ProveArgs {
    /// Record ID, such as 12:5, or a phone number to prove its last check.
    record: String,
    /// Output file (default: standard output).
    file: Option<PathBuf>,
    #[command(flatten)]
    time_range: TimeRangeArgs,
    /// Prove a cluster-wide record instead of one of the tenant's.
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct ExportArgs {
    /// Output file (default: standard output). The file appears under this name only when it is complete.
    file: Option<PathBuf>,
    /// File format (default: parquet if the file name ends in .parquet, otherwise csv).
    #[arg(long, value_parser = ["csv", "parquet"])]
    format: Option<String>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    encryption: EncryptionArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Fetches up to `max_records` records after `cursor`, and returns them with the next cursor. This can take several
/// requests, because a router cuts a page short after a few seconds.
async fn fetch_records(
    client: &Client,
    filter: &AuditFilter,
    max_records: usize,
    mut cursor: String,
    omissions: &OmissionWarnings,
) -> Result<(Vec<AuditRecord>, String), Error> {
    let mut records = Vec::new();
    loop {
        let limit = u32::try_from(max_records - records.len()).map_or(PAGE_SIZE, |remaining| remaining.min(PAGE_SIZE));
        let page = client.search_audit(SearchAuditRequest { filter: Some(filter.clone()), limit, cursor }).await?;
        if page.behind {
            omissions.add("some records are not in the archive yet: see `dnc audit status`".into());
        }
        page.omissions.into_iter().for_each(|omission| omissions.add(omission));
        records.extend(page.records);
        if page.cursor.is_empty() || records.len() >= max_records {
            return Ok((records, page.cursor));
        }
        cursor = page.cursor;
    }
}

/// Returns all records that match `filter`, oldest first.
async fn fetch_history(
    client: &Client,
    filter: &AuditFilter,
    omissions: &OmissionWarnings,
) -> Result<Vec<AuditRecord>> {
    let (mut records, next_cursor) = fetch_records(client, filter, MAX_HISTORY_RECORDS, String::new(), omissions)
        .await
        .user_context("failed to search the audit log")?;
    if !next_cursor.is_empty() {
        bail!("there are more than {MAX_HISTORY_RECORDS} records; narrow the range with --from and --until");
    }
    records.sort_by(|a, b| a.at.cmp(&b.at));
    Ok(records)
}

pub fn print_table(records: &[AuditRecord]) -> Result<()> {
    if records.is_empty() {
        return output::line("no records");
    }
    let row = |record: &AuditRecord| {
        let person = record.details.iter().find(|(name, _)| name.ends_with("_by")).map(|(_, person)| person);
        let actor = [record.key.as_str(), person.unwrap_or(&record.checked_by)].join(" ");
        [
            record.id.clone(),
            record.at.clone(),
            record.phone_number.clone(),
            verdict_or_event(record),
            actor.trim().to_owned(),
            record.call_id.clone(),
            format_details(record),
        ]
    };
    let header = ["RECORD", "TIME", "NUMBER", "WHAT", "BY", "CALL", "WHY"];
    output::Table::new(&header, records.iter().map(row)).color_verdicts("WHAT").print()
}

/// Returns the record's verdict, or its event if it has no verdict.
pub fn verdict_or_event(record: &AuditRecord) -> String {
    match record.verdict.as_str() {
        "" => record.event.clone(),
        verdict => format!("{verdict} {}", record.unknown_cause).trim_end().into(),
    }
}

fn format_details(record: &AuditRecord) -> String {
    let details = record.details.iter().map(|(name, value)| format!("{name}={value}"));
    record
        .reasons
        .iter()
        .cloned()
        .chain(record.evidence.iter().map(format_evidence))
        .chain(details)
        .collect::<Vec<_>>()
        .join("; ")
}

/// Summarizes one piece of evidence in a few words.
pub fn format_evidence(evidence: &Evidence) -> String {
    let Evidence { registry, version, list_date, suppression_id, rule_id, lifted: is_overridden, .. } = evidence;
    if !rule_id.is_empty() {
        format!("rule {rule_id}")
    } else if !suppression_id.is_empty() {
        format!("{registry} entry {suppression_id}")
    } else if *version == 0 {
        registry.clone()
    } else {
        let overridden = if *is_overridden { ", overridden by an exemption" } else { "" };
        format!("{registry} version {version} of {list_date}{overridden}")
    }
}

// === impl TimeRangeArgs, FilterArgs ===

impl TimeRangeArgs {
    fn into_filter(self, phone_number: String) -> AuditFilter {
        let (from, until) = (self.from.unwrap_or_default(), self.until.unwrap_or_default());
        AuditFilter { phone_number, from, until, ..AuditFilter::default() }
    }
}

impl From<FilterArgs> for AuditFilter {
    fn from(filter: FilterArgs) -> AuditFilter {
        AuditFilter {
            call_id: filter.call_id.unwrap_or_default(),
            verdict: filter.verdict.unwrap_or_default().to_uppercase(),
            kind: filter.kind.unwrap_or_default(),
            cluster: filter.cluster,
            ..filter.time_range.into_filter(filter.number.unwrap_or_default())
        }
    }
}

// === impl HistoryArgs, SearchArgs, ProveArgs, ExportArgs ===

impl HistoryArgs {
    pub async fn run(self) -> Result<()> {
        if self.number.is_empty() {
            bail!("the phone number is empty");
        }
        let omissions = OmissionWarnings::default();
        let records =
            fetch_history(&connect(&self.client_args)?, &self.time_range.into_filter(self.number), &omissions).await?;
        let document = json!({ "records": records, "omissions": omissions.finish(self.strict)? });
        self.client_args.output.print_list(&document, &records, |_| {
            output::line(if records.is_empty() { "no records" } else { "TIME (UTC)           WHAT" })?;
            records.iter().map(super::sentences::describe).try_for_each(output::line)
        })
    }
}

impl SearchArgs {
    pub async fn run(self) -> Result<()> {
        let client = connect(&self.client_args)?;
        let filter = self.filter.into();
        let omissions = OmissionWarnings::default();
        let fetch_page =
            async |limit: u32, cursor| fetch_records(&client, &filter, limit.max(1) as usize, cursor, &omissions).await;
        self.paging.print(self.client_args.output, "records", fetch_page, print_table).await?;
        omissions.finish(self.strict).map(drop)
    }
}

impl ProveArgs {
    pub async fn run(self) -> Result<()> {
        let client = connect(&self.client_args)?;
        let id = if self.record.contains(':') || self.record.is_empty() {
            self.record
        } else {
            let checks = AuditFilter { kind: "checks".into(), ..self.time_range.into_filter(self.record) };
            fetch_history(&client, &checks, &OmissionWarnings::default())
                .await?
                .pop()
                .context("no check of this number is recorded in that time range")?
                .id
        };
        let request = ProveRecordRequest { id: id.clone(), cluster: self.cluster };
        let response = client.prove_record(request).await.user_context("failed to prove the record")?;
        for witness in &response.missing_witnesses {
            output::note(format_args!("witness {witness} has not signed this proof"));
        }
        let mut out = AtomicOutput::create(self.file)?;
        out.write(response.proof.as_bytes())?;
        let Some(path) = out.finish()? else { return Ok(()) };
        let document = json!({ "file": path.display().to_string(), "record": id });
        self.client_args
            .output
            .print(&document, |_| output::line(format_args!("{}: proof of record {id}", path.display())))
    }
}

impl ExportArgs {
    pub async fn run(self) -> Result<()> {
        let is_parquet = self
            .file
            .as_ref()
            .and_then(|file| file.extension())
            .is_some_and(|extension| extension.eq_ignore_ascii_case("parquet"));
        let format = self.format.unwrap_or_else(|| if is_parquet { "parquet" } else { "csv" }.into());
        let request = ExportAuditRequest { filter: Some(self.filter.into()), format };
        let send = async |client: &Client| client.export_audit(request).await;
        let stream = call(&self.client_args, "failed to export the audit log", send).await?;
        OmissionWarnings::default()
            .write_export(stream, self.strict, || self.encryption.create_writer(self.file), self.client_args.output)
            .await
    }
}
