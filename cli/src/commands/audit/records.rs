//! Records: found, shown, proven, exported.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use dnc_client::{Client, Error};
use dnc_proto::v1::{AuditFilter, AuditRecord, Evidence, ExportAuditRequest, ProveRecordRequest, SearchAuditRequest};
use serde_json::json;

use crate::args::{Caller, Output};
use crate::commands::encryption::Encryption;
use crate::commands::pages::{PAGE, Pages};
use crate::commands::whole::Whole;
use crate::commands::{client, explain, plain};
use crate::output;

/// Most records of a history: they are sorted in memory.
const MAX_HISTORY: usize = 100_000;

/// When.
#[derive(clap::Args)]
struct Times {
    /// From this day (UTC) or time on, such as 2026-12-21 or 2026-12-21T14:30:00-05:00. Fewer days are read sooner.
    #[arg(long, value_name = "WHEN")]
    from: Option<String>,
    /// Until the end of this day, or this time.
    #[arg(long, value_name = "WHEN")]
    until: Option<String>,
}

/// Which records.
#[derive(clap::Args)]
struct Filter {
    /// Of this number.
    #[arg(long)]
    number: Option<String>,
    #[command(flatten)]
    times: Times,
    /// Checks and calls with this id.
    #[arg(long, value_name = "ID")]
    call_id: Option<String>,
    /// Checks with this verdict.
    #[arg(long, value_parser = ["clear", "listed", "unknown"], ignore_case = true)]
    verdict: Option<String>,
    /// Of this kind.
    #[arg(long, value_parser = ["checks", "changes", "calls"])]
    kind: Option<String>,
    /// Those of the whole cluster instead of the tenant's: shared lists, tenants, nodes, gaps.
    #[arg(long)]
    cluster: bool,
}

#[derive(clap::Args)]
pub struct History {
    /// The number.
    number: String,
    #[command(flatten)]
    times: Times,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Search {
    #[command(flatten)]
    filter: Filter,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Prove {
    /// The id of a record, such as 12:5; or a number, for its last check.
    record: String,
    /// Where the proof goes; standard output if it is left out.
    file: Option<PathBuf>,
    #[command(flatten)]
    times: Times,
    /// It is a record of the whole cluster.
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Export {
    /// Where to; standard output if it is left out. A file appears under its name once it is whole.
    file: Option<PathBuf>,
    /// The form; by default that of the file's name, else CSV.
    #[arg(long, value_parser = ["csv", "parquet"])]
    format: Option<String>,
    #[command(flatten)]
    filter: Filter,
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
) -> Result<(Vec<AuditRecord>, String), Error> {
    let mut found = Vec::new();
    loop {
        let limit = u32::try_from(most - found.len()).map_or(PAGE, |left| left.min(PAGE));
        let page = client.search_audit(SearchAuditRequest { filter: Some(filter.clone()), limit, cursor }).await?;
        if page.behind {
            output::note("some records are not in the archive yet: see `dnc audit status`");
        }
        found.extend(page.records);
        if page.cursor.is_empty() || found.len() >= most {
            return Ok((found, page.cursor));
        }
        cursor = page.cursor;
    }
}

/// All records that a filter lets through, in the order of time.
async fn history(client: &Client, filter: &AuditFilter) -> Result<Vec<AuditRecord>> {
    let (mut found, more) =
        find(client, filter, MAX_HISTORY, String::new()).await.map_err(explain).context("search")?;
    if !more.is_empty() {
        bail!("there are more than {MAX_HISTORY} records: name some days with --from and --until");
    }
    found.sort_by(|one, other| one.at.cmp(&other.at));
    Ok(found)
}

fn table(records: &[AuditRecord]) -> Result<()> {
    if records.is_empty() {
        return output::line("no records");
    }
    let row = |record: &AuditRecord| {
        let by = [record.key.as_str(), &record.checked_by].join(" ");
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
        () => format!("{registry} version {version} of {list_date}{}", if *lifted { ", lifted" } else { "" }),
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
            bail!("the number is empty");
        }
        let records = history(&client(&self.caller)?, &self.times.of(self.number)).await?;
        match self.caller.output {
            Output::Json | Output::Jsonl => output::list(self.caller.output, &json!({ "records": records }), &records),
            Output::Text => table(&records),
        }
    }
}

impl Search {
    pub async fn run(self) -> Result<()> {
        let (client, filter) = (client(&self.caller)?, self.filter.into());
        let ask = async |limit: u32, cursor| find(&client, &filter, limit.max(1) as usize, cursor).await;
        self.pages.show(self.caller.output, "records", ask, table).await
    }
}

impl Prove {
    pub async fn run(self) -> Result<()> {
        let client = client(&self.caller)?;
        let id = if self.record.contains(':') || self.record.is_empty() {
            self.record
        } else {
            let checks = AuditFilter { kind: "checks".into(), ..self.times.of(self.record) };
            history(&client, &checks).await?.pop().context("no check of this number is recorded for that time")?.id
        };
        let proved = client.prove_record(ProveRecordRequest { id: id.clone(), cluster: self.cluster }).await;
        let proved = proved.map_err(explain).context("prove the record")?;
        for witness in &proved.missing_witnesses {
            output::note(format_args!("the witness {witness} has not signed it"));
        }
        let mut out = Whole::create(self.file)?;
        out.write(proved.proof.as_bytes())?;
        let Some(path) = out.finish()? else { return Ok(()) };
        match self.caller.output {
            Output::Json | Output::Jsonl => output::json(&json!({ "file": path.display().to_string(), "record": id })),
            Output::Text => output::line(format_args!("{}: the proof of record {id}", path.display())),
        }
    }
}

impl Export {
    pub async fn run(self) -> Result<()> {
        let is_parquet =
            self.file.as_ref().and_then(|file| file.extension()).is_some_and(|end| end.eq_ignore_ascii_case("parquet"));
        let format = self.format.unwrap_or_else(|| if is_parquet { "parquet" } else { "csv" }.into());
        let request = ExportAuditRequest { filter: Some(self.filter.into()), format };
        let pieces = client(&self.caller)?.export_audit(request).await.map_err(explain).context("export")?;
        self.encryption.create(self.file)?.receive(pieces, |piece| piece.chunk, self.caller.output).await
    }
}
