//! The numbers in a file: what is said of each when they are added, and which of them are removed.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_files::Purpose;
use dnc_files::spreadsheet::original;
use dnc_proto::v1::{AddSuppressionRequest, BulkAddSuppressionsRequest, BulkRemoveSuppressionsRequest};

use super::entry::EntryFlags;
use super::lines::{Extent, Line};
use super::name;
use super::parts::Bulk;
use super::tally::BulkOperation;

#[derive(clap::Args)]
pub struct BulkAdd {
    /// Input file: one number per line, a table (CSV, .xlsx, JSON) or vCard.
    /// In a table, the columns reason, source, added_by, consumer_name, notes, expires_at, scope and origin override
    /// the flags for their row.
    file: PathBuf,
    /// Reason for the opt-outs.
    #[arg(long)]
    reason: String,
    /// Person or system that records the opt-outs.
    #[arg(long, value_name = "NAME")]
    added_by: String,
    #[command(flatten)]
    says: EntryFlags,
    #[command(flatten)]
    bulk: Bulk,
}

#[derive(clap::Args)]
pub struct BulkRemove {
    /// File of phone numbers.
    file: PathBuf,
    /// Reason for the removal.
    #[arg(long)]
    reason: String,
    /// Person or system that removes the opt-outs.
    #[arg(long, value_name = "NAME", default_value = "")]
    removed_by: String,
    /// Registry that contains the opt-outs.
    #[arg(long, value_name = "NAME", default_value = "internal")]
    registry: String,
    /// Scope to remove, if a number has opt-outs in several: `tenant`, `brand NAME`, `campaign NAME` or `all`.
    #[arg(long, value_name = "SCOPE", default_value = "")]
    scope: String,
    #[command(flatten)]
    bulk: Bulk,
}

// === impl BulkAdd ===

impl BulkAdd {
    pub async fn run(self) -> Result<ExitCode> {
        let usual = self.says.request(self.reason, self.added_by);
        let partial = self.bulk.partial;
        let warned = std::sync::Mutex::new(std::collections::BTreeSet::new());
        let send = async |client: &Client, lines: &[Line], request_id: String| {
            let items = lines.iter().map(|line| item(&usual, line)).collect();
            let request = BulkAddSuppressionsRequest { items, partial, request_id };
            let answer = client.bulk_add_suppressions(request).await?;
            let mut warned = warned.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            answer.notes.iter().filter(|note| warned.insert((*note).clone())).for_each(crate::output::warning);
            Ok(answer.results)
        };
        let options = self.bulk.options(Purpose::List);
        let own_id = |extent: Extent| name::of(&self.file, extent.longest, &usual, &options).map(Some);
        self.bulk.run(BulkOperation::Add, &self.file, &options, own_id, send).await
    }
}

/// What a line says, and the flags where it says nothing.
fn item(usual: &AddSuppressionRequest, line: &Line) -> AddSuppressionRequest {
    let mut item = AddSuppressionRequest { phone_number: number(line), ..usual.clone() };
    for (column, text) in line.cells.iter().filter(|(_, text)| !text.is_empty()) {
        let column = field_name(column);
        let Some(field) = field(&mut item, &column) else { continue };
        original(text).clone_into(field);
        if column == "expires_at" {
            item.expires_in = None;
        }
    }
    item
}

fn field_name(column: &str) -> String {
    column.trim().to_lowercase().replace([' ', '-'], "_")
}

fn field<'a>(item: &'a mut AddSuppressionRequest, name: &str) -> Option<&'a mut String> {
    Some(match name {
        "reason" => &mut item.reason,
        "source" => &mut item.source,
        "added_by" => &mut item.added_by,
        "consumer_name" => &mut item.consumer_name,
        "notes" => &mut item.notes,
        "expires_at" => &mut item.expires_at,
        "scope" => &mut item.scope,
        "origin" => &mut item.origin,
        // A name, a city: files have more columns than an opt-out has fields.
        _ => return None,
    })
}

/// Whether a column's values are stored with each opt-out.
pub fn is_stored(column: &str) -> bool {
    field(&mut AddSuppressionRequest::default(), &field_name(column)).is_some()
}

fn number(line: &Line) -> String {
    line.number.map_or_else(|_| String::new(), |number| number.to_string())
}

// === impl BulkRemove ===

impl BulkRemove {
    pub async fn run(self) -> Result<ExitCode> {
        let partial = self.bulk.partial;
        let send = async |client: &Client, lines: &[Line], request_id: String| {
            let request = BulkRemoveSuppressionsRequest {
                phone_numbers: lines.iter().map(number).collect(),
                registry: self.registry.clone(),
                reason: self.reason.clone(),
                removed_by: self.removed_by.clone(),
                partial,
                request_id,
                scope: self.scope.clone(),
            };
            client.bulk_remove_suppressions(request).await.map(|answer| answer.results)
        };
        let options = self.bulk.options(Purpose::OptOutRemoval);
        // The same file that comes again later takes back what was added since: it is another removal.
        self.bulk.run(BulkOperation::Remove, &self.file, &options, |_| Ok(None), send).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_more_than_the_flags_and_only_what_there_is() {
        let usual = AddSuppressionRequest { reason: "usual".into(), expires_in: Some(5), ..Default::default() };
        let line = |column: &str, text: &str| Line {
            line: 1,
            number: Ok("2015550100".parse().unwrap()),
            cells: vec![(column.into(), text.into())].into(),
        };
        assert_eq!(item(&usual, &line("reason", "")).reason, "usual");
        assert_eq!(item(&usual, &line("Reason", "'=own")).reason, "=own");
        assert_eq!(item(&usual, &line("expires_at", "2027-01-01T00:00:00Z")).expires_in, None);
        assert_eq!(
            item(&usual, &line("colour", "red")),
            AddSuppressionRequest { phone_number: "+12015550100".into(), ..usual }
        );
    }
}
