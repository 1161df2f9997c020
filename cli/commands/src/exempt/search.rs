//! `dnc exempt list` and `dnc exempt export`. An exemption is a business relationship or consent that overrides a
//! listing. The API calls its legal basis `ground`.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use dnc_files::spreadsheet::harmless;
use dnc_imports::replace::for_each_page;
use dnc_proto::v1::{Exemption, SearchExemptionsRequest};
use serde_json::{Value, json};

use super::{BasisArg, print_table};
use crate::args::ClientArgs;
use crate::encryption::EncryptionArgs;
use crate::pages::{PAGE_SIZE, PagingArgs};
use crate::upload::{Routers, from_engine_error, to_engine_error};
use crate::{connect, output};

#[derive(clap::Args)]
pub struct ExemptSearchArgs {
    /// The earlier form of `dnc exempt show`.
    #[arg(hide = true, conflicts_with_all = ["prefix", "source", "basis", "ended", "limit", "cursor", "all"])]
    number: Option<String>,
    /// Only numbers that start with these digits: +4420, 1201, 201555.
    #[arg(long, value_name = "DIGITS", default_value = "")]
    prefix: String,
    #[command(flatten)]
    filter: FilterArgs,
    /// Show ended exemptions, with the reason, instead of active ones.
    #[arg(long)]
    ended: bool,
    #[command(flatten)]
    paging: PagingArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct ExemptExportArgs {
    /// Output CSV file (default: standard output). It gets this name only when the export is complete.
    file: Option<PathBuf>,
    #[command(flatten)]
    encryption: EncryptionArgs,
    #[command(flatten)]
    filter: FilterArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// The flags that select exemptions.
#[derive(clap::Args)]
struct FilterArgs {
    /// Only exemptions from this source.
    #[arg(long, value_name = "NAME", default_value = "")]
    source: String,
    /// Only exemptions with this basis.
    #[arg(long = "basis", visible_alias = "ground", value_name = "BASIS", value_enum)]
    basis: Option<BasisArg>,
}

// === impl FilterArgs ===

impl FilterArgs {
    fn into_request(self) -> SearchExemptionsRequest {
        let basis = self.basis.map_or_else(String::new, |basis| basis.to_basis().as_str().into());
        SearchExemptionsRequest { source: self.source, ground: basis, limit: PAGE_SIZE, ..Default::default() }
    }
}

// === impl ExemptSearchArgs ===

impl ExemptSearchArgs {
    pub async fn run(self) -> Result<ExitCode> {
        if let Some(number) = self.number {
            return super::show(super::ShowArgs { number, client_args: self.client_args })
                .await
                .map(|()| ExitCode::SUCCESS);
        }
        let client = connect(&self.client_args)?;
        let request = SearchExemptionsRequest { prefix: self.prefix, ended: self.ended, ..self.filter.into_request() };
        let fetch_page = async |limit, cursor| {
            let page = client.search_exemptions(SearchExemptionsRequest { limit, cursor, ..request.clone() }).await?;
            Ok((page.exemptions, page.cursor))
        };
        self.paging.print(self.client_args.output, "exemptions", fetch_page, print_table).await?;
        Ok(ExitCode::SUCCESS)
    }
}

// === impl ExemptExportArgs ===

impl ExemptExportArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let client = connect(&self.client_args)?;
        let mut out = self.encryption.create_writer(self.file)?;
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(columns())?;
        let mut count = 0;
        let mut write_page = |exemptions: Vec<Exemption>| -> Result<_> {
            count += exemptions.len() as u64;
            for exemption in &exemptions {
                writer.write_record(cells(exemption)?)?;
            }
            let page_writer = std::mem::replace(&mut writer, csv::Writer::from_writer(Vec::new()));
            out.write(&page_writer.into_inner().context("failed to write the exemptions")?)?;
            Ok(ControlFlow::Continue(()))
        };
        for_each_page(&Routers::new(Some(client), Default::default()), self.filter.into_request(), |page| {
            write_page(page).map_err(to_engine_error)
        })
        .await
        .map_err(from_engine_error)
        .context("the export is incomplete")?;
        let Some(path) = out.finish()? else { return Ok(ExitCode::SUCCESS) };
        let document = json!({ "file": path.display().to_string(), "exemptions": count });
        self.client_args.output.print(&document, |_| {
            output::line(format_args!("{}: {}", path.display(), output::counted(count, "exemption")))
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the CSV columns: all fields of an active exemption.
fn columns() -> impl Iterator<Item = &'static str> {
    Exemption::FIELDS.iter().copied().filter(|name| *name != "removal")
}

/// Formats an exemption as a row that `dnc exempt import` can read. Text is escaped so that a spreadsheet does not run
/// it as a formula.
fn cells(exemption: &Exemption) -> Result<Vec<String>> {
    let fields = serde_json::to_value(exemption)?;
    let cell = |name: &str| match &fields[name] {
        Value::String(text) if name == "phone_number" => text.clone(),
        Value::String(text) => harmless(text).into_owned(),
        Value::Bool(true) => "true".into(),
        _ => String::new(),
    };
    Ok(columns().map(cell).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_escapes_formulas_but_not_the_phone_number() {
        let exemption = Exemption { phone_number: "+12015550100".into(), notes: "=1+1".into(), ..Exemption::default() };
        let cells = cells(&exemption).unwrap();
        assert_eq!(cells.len(), columns().count());
        assert!(cells.contains(&"+12015550100".to_owned()) && cells.contains(&"'=1+1".to_owned()), "{cells:?}");
    }
}
