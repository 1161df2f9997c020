//! Records: found, shown, proven, exported.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use dnc_client::{Client, Error};
use dnc_proto::v1::{AuditFilter, AuditRecord, Evidence, ExportAuditRequest, ProveRecordRequest, SearchAuditRequest};
use serde_json::json;

use super::omissions::Omissions;
use crate::args::{Caller, Output};
use crate::encryption::Encryption;
use crate::pages::{PAGE, Pages};
use crate::whole::Whole;
use crate::{client, explain, output, plain};

/// Most records of a history: they are sorted in memory.
const MAX_HISTORY: usize = 100_000;

/// When.
#[derive(clap::Args)]
struct Times {
    /// Start date (UTC) or time, such as 2026-12-21 or 2026-12-21T14:30:00-05:00. A shorter range is faster to search.
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// End date (inclusive) or time.
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
}

/// Which records.
#[derive(clap::Args)]
struct Filter {
    /// Only records for this phone number.
    #[arg(long)]
    number: Option<String>,
    #[command(flatten)]
    times: Times,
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
pub struct History {
    /// Phone number.
    number: String,
    #[command(flatten)]
    times: Times,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Search {
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    pages: Pages,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Prove {
    /// Record ID, such as 12:5, or a phone number to prove its last check.
    record: String,
    /// Output file (default: standard output).
    file: Option<PathBuf>,
    #[command(flatten)]
    times: Times,
    /// Prove a cluster-wide record instead of one of the tenant's.
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Export {
    /// Output file (default: standard output). The file appears under this name only when it is complete.
    file: Option<PathBuf>,
    /// File format (default: parquet if the file name ends in .parquet, otherwise csv).
    #[arg(long, value_parser = ["csv", "parquet"])]
    format: Option<String>,
    #[command(flatten)]
    filter: Filter,
    /// Fail if records of the range have expired, were erased, fall into a gap or are not archived yet.
    #[arg(long)]
    strict: bool,
    #[command(flatten)]
    encryption: Encryption,
    #[command(flatten)]
    caller: Caller,
}

/// So many records behind a cursor, or all that are left, and the next cursor. A router ends a page after some seconds.
async fn find(
    client: &Client,
    filter: &AuditFilter,
    most: usize,
    mut cursor: String,
    omissions: &Omissions,
) -> Result<(Vec<AuditRecord>, String), Error> {
    let mut found = Vec::new();
    loop {
        let limit = u32::try_from(most - found.len()).map_or(PAGE, |left| left.min(PAGE));
        let page = client.search_audit(SearchAuditRequest { filter: Some(filter.clone()), limit, cursor }).await?;
        if page.behind {
            omissions.add("some records are not in the archive yet: see `dnc audit status`".into());
        }
        page.omissions.into_iter().for_each(|omission| omissions.add(omission));
        found.extend(page.records);
        if page.cursor.is_empty() || found.len() >= most {
            return Ok((found, page.cursor));
        }
        cursor = page.cursor;
    }
}

/// All records that a filter lets through, in the order of time.
async fn history(client: &Client, filter: &AuditFilter, omissions: &Omissions) -> Result<Vec<AuditRecord>> {
    let (mut found, more) = find(client, filter, MAX_HISTORY, String::new(), omissions)
        .await
        .map_err(explain)
        .context("failed to search the audit log")?;
    if !more.is_empty() {
        bail!("there are more than {MAX_HISTORY} records; narrow the range with --from and --until");
    }
    found.sort_by(|one, other| one.at.cmp(&other.at));
    Ok(found)
}

pub fn table(records: &[AuditRecord]) -> Result<()> {
    if records.is_empty() {
        return output::line("no records");
    }
    let row = |record: &AuditRecord| {
        let person = record.details.iter().find(|(name, _)| name.ends_with("_by")).map(|(_, person)| person);
        let by = [record.key.as_str(), person.unwrap_or(&record.checked_by)].join(" ");
        let cells =
            [&record.id, &record.at, &record.phone_number, &what(record), by.trim(), &record.call_id, &why(record)];
        let mut row = cells.map(plain).to_vec();
        row[3] = row[3].replacen(&record.verdict, &output::verdict(&record.verdict), 1);
        row
    };
    output::table(
        &["RECORD", "TIME", "NUMBER", "WHAT", "BY", "CALL", "WHY"],
        &records.iter().map(row).collect::<Vec<_>>(),
    )
}

/// What a record is of: its verdict, or else its event.
pub fn what(record: &AuditRecord) -> String {
    match record.verdict.as_str() {
        "" => record.event.clone(),
        verdict => format!("{verdict} {}", record.unknown_cause).trim_end().into(),
    }
}

fn why(record: &AuditRecord) -> String {
    let details = record.details.iter().map(|(name, value)| format!("{name}={value}"));
    record.reasons.iter().cloned().chain(record.evidence.iter().map(list)).chain(details).collect::<Vec<_>>().join("; ")
}

/// A piece of evidence, in short.
pub fn list(evidence: &Evidence) -> String {
    let Evidence { registry, version, list_date, suppression_id, rule_id, lifted, .. } = evidence;
    match () {
        () if !rule_id.is_empty() => format!("rule {rule_id}"),
        () if !suppression_id.is_empty() => format!("{registry} entry {suppression_id}"),
        () if *version == 0 => registry.clone(),
        () => format!(
            "{registry} version {version} of {list_date}{}",
            if *lifted { ", overridden by an exemption" } else { "" }
        ),
    }
}

// === impl Times, Filter ===

impl Times {
    fn of(self, phone_number: String) -> AuditFilter {
        let (from, until) = (self.from.unwrap_or_default(), self.until.unwrap_or_default());
        AuditFilter { phone_number, from, until, ..AuditFilter::default() }
    }
}

impl From<Filter> for AuditFilter {
    fn from(filter: Filter) -> AuditFilter {
        AuditFilter {
            call_id: filter.call_id.unwrap_or_default(),
            verdict: filter.verdict.unwrap_or_default().to_uppercase(),
            kind: filter.kind.unwrap_or_default(),
            cluster: filter.cluster,
            ..filter.times.of(filter.number.unwrap_or_default())
        }
    }
}

// === impl History, Search, Prove, Export ===

impl History {
    pub async fn run(self) -> Result<()> {
        if self.number.is_empty() {
            bail!("the phone number is empty");
        }
        let omissions = Omissions::default();
        let records = history(&client(&self.caller)?, &self.times.of(self.number), &omissions).await?;
        let whole = json!({ "records": records, "omissions": omissions.finish(self.strict)? });
        match self.caller.output {
            Output::Json | Output::Jsonl => output::list(self.caller.output, &whole, &records),
            Output::Text => table(&records),
        }
    }
}

impl Search {
    pub async fn run(self) -> Result<()> {
        let (client, filter, omissions) = (client(&self.caller)?, self.filter.into(), Omissions::default());
        let ask = async |limit: u32, cursor| find(&client, &filter, limit.max(1) as usize, cursor, &omissions).await;
        self.pages.show(self.caller.output, "records", ask, table).await?;
        omissions.finish(self.strict).map(drop)
    }
}

impl Prove {
    pub async fn run(self) -> Result<()> {
        let client = client(&self.caller)?;
        let id = if self.record.contains(':') || self.record.is_empty() {
            self.record
        } else {
            let checks = AuditFilter { kind: "checks".into(), ..self.times.of(self.record) };
            history(&client, &checks, &Omissions::default())
                .await?
                .pop()
                .context("no check of this number is recorded in that time range")?
                .id
        };
        let proved = client.prove_record(ProveRecordRequest { id: id.clone(), cluster: self.cluster }).await;
        let proved = proved.map_err(explain).context("failed to prove the record")?;
        for witness in &proved.missing_witnesses {
            output::note(format_args!("witness {witness} has not signed this proof"));
        }
        let mut out = Whole::create(self.file)?;
        out.write(proved.proof.as_bytes())?;
        let Some(path) = out.finish()? else { return Ok(()) };
        match self.caller.output {
            Output::Json | Output::Jsonl => output::json(&json!({ "file": path.display().to_string(), "record": id })),
            Output::Text => output::line(format_args!("{}: proof of record {id}", path.display())),
        }
    }
}

impl Export {
    pub async fn run(self) -> Result<()> {
        let is_parquet =
            self.file.as_ref().and_then(|file| file.extension()).is_some_and(|end| end.eq_ignore_ascii_case("parquet"));
        let format = self.format.unwrap_or_else(|| if is_parquet { "parquet" } else { "csv" }.into());
        let request = ExportAuditRequest { filter: Some(self.filter.into()), format };
        let pieces = client(&self.caller)?
            .export_audit(request)
            .await
            .map_err(explain)
            .context("failed to export the audit log")?;
        Omissions::default()
            .receive(pieces, self.strict, || self.encryption.create(self.file), self.caller.output)
            .await
    }
}
