//! Exemptions found by what they say, and all of them in a file.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_files::spreadsheet::harmless;
use dnc_optouts::file::replace::{ExemptionStore, pages};
use dnc_proto::v1::{
    BulkRevokeExemptionsRequest, Exemption, SearchExemptionsRequest, SearchExemptionsResponse, WriteOutcome,
};
use serde_json::{Value, json};

use super::{Ground, table};
use crate::args::{Caller, Output};
use crate::encryption::Encryption;
use crate::pages::{PAGE, Pages};
use crate::{client, explain, output};

#[derive(clap::Args)]
pub struct Search {
    /// Only numbers that start with these digits: +4420, 1201, 201555.
    #[arg(long, value_name = "DIGITS", default_value = "")]
    prefix: String,
    #[command(flatten)]
    of: Of,
    /// Show ended exemptions, with the reason, instead of active ones.
    #[arg(long)]
    ended: bool,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
pub struct Export {
    /// Output CSV file (default: standard output). It gets this name only when the export is complete.
    file: Option<PathBuf>,
    #[command(flatten)]
    encryption: Encryption,
    #[command(flatten)]
    of: Of,
    #[command(flatten)]
    caller: Caller,
}

/// Which exemptions.
#[derive(clap::Args)]
struct Of {
    /// Only exemptions from this source.
    #[arg(long, value_name = "NAME", default_value = "")]
    source: String,
    /// Only exemptions with this basis.
    #[arg(long, visible_alias = "basis", value_name = "BASIS", value_enum)]
    ground: Option<Ground>,
}

// === impl Of ===

impl Of {
    fn question(self) -> SearchExemptionsRequest {
        let ground = self.ground.map_or_else(String::new, |ground| ground.known().as_str().into());
        SearchExemptionsRequest { source: self.source, ground, limit: PAGE, ..Default::default() }
    }
}

/// The exemptions of a client's tenant.
pub struct RemoteExemptions<'a>(pub &'a Client);

impl ExemptionStore for RemoteExemptions<'_> {
    async fn search(&self, request: SearchExemptionsRequest) -> Result<SearchExemptionsResponse> {
        self.0.search_exemptions(request).await.map_err(explain)
    }

    async fn revoke(&self, request: BulkRevokeExemptionsRequest) -> Result<usize> {
        let results = self.0.bulk_revoke_exemptions(request).await.map_err(explain)?.results;
        Ok(results.iter().filter(|result| result.outcome() != WriteOutcome::Acknowledged).count())
    }
}

// === impl Search ===

impl Search {
    pub async fn run(self) -> Result<ExitCode> {
        let client = client(&self.caller)?;
        let question = SearchExemptionsRequest { prefix: self.prefix, ended: self.ended, ..self.of.question() };
        let ask = async |limit, cursor| {
            let page = client.search_exemptions(SearchExemptionsRequest { limit, cursor, ..question.clone() }).await?;
            Ok((page.exemptions, page.cursor))
        };
        self.pages.show(self.caller.output, "exemptions", ask, table).await?;
        Ok(ExitCode::SUCCESS)
    }
}

// === impl Export ===

impl Export {
    pub async fn run(self) -> Result<ExitCode> {
        let client = client(&self.caller)?;
        let mut out = self.encryption.create(self.file)?;
        let mut text = csv::Writer::from_writer(Vec::new());
        text.write_record(columns())?;
        let mut count = 0;
        let page = |found: Vec<Exemption>| {
            count += found.len() as u64;
            for one in &found {
                text.write_record(cells(one)?)?;
            }
            let full = std::mem::replace(&mut text, csv::Writer::from_writer(Vec::new()));
            out.write(&full.into_inner().context("failed to write the exemptions")?)?;
            Ok(ControlFlow::Continue(()))
        };
        pages(&RemoteExemptions(&client), self.of.question(), page).await.context("the export is incomplete")?;
        let Some(path) = out.finish()? else { return Ok(ExitCode::SUCCESS) };
        match self.caller.output {
            Output::Json | Output::Jsonl => {
                output::json(&json!({ "file": path.display().to_string(), "exemptions": count }))?
            }
            Output::Text => {
                output::line(format_args!("{}: {} exemptions", path.display(), output::thousands(count)))?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// All fields of an exemption that stands.
fn columns() -> impl Iterator<Item = &'static str> {
    Exemption::FIELDS.iter().copied().filter(|name| *name != "removal")
}

/// An exemption as a row that no spreadsheet runs, and that `dnc exempt import` reads.
fn cells(one: &Exemption) -> Result<Vec<String>> {
    let fields = serde_json::to_value(one)?;
    let cell = |name: &str| match &fields[name] {
        Value::String(text) if name == "phone_number" => text.clone(),
        Value::String(text) => harmless(text).into_owned(),
        _ => String::new(),
    };
    Ok(columns().map(cell).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_number_as_it_is_and_texts_that_nothing_runs() {
        let one = Exemption { phone_number: "+12015550100".into(), notes: "=1+1".into(), ..Exemption::default() };
        let cells = cells(&one).unwrap();
        assert_eq!(cells.len(), columns().count());
        assert!(cells.contains(&"+12015550100".to_owned()) && cells.contains(&"'=1+1".to_owned()), "{cells:?}");
    }
}
