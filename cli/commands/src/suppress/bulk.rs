//! `dnc suppress bulk-add` and `bulk-remove`: add or remove opt-outs for the numbers in a file.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_files::Purpose;
use dnc_optouts::file::opt_outs::{NumberRow, ScanReport};
use dnc_optouts::file::{ColumnMapping, FieldMapper};
use dnc_proto::v1::{BulkAddSuppressionsRequest, BulkRemoveSuppressionsRequest};

use super::entry::EntryFlags;
use super::tally::BulkOperation;
use super::upload::UploadArgs;
use super::upload_id;

#[derive(clap::Args)]
pub struct BulkAddArgs {
    /// Input file: one number per line, a table (CSV, .xlsx, JSON) or vCard.
    /// In a table, the columns requested_at, reason, source, added_by, consumer_name, notes, expires_at, scope and
    /// origin override the flags for their row. Common names such as Opt-Out Date, Name and Agent work too.
    file: PathBuf,
    /// Store a column of another name as one of those fields, such as requested_at=Date. Repeatable.
    #[arg(long, value_name = "FIELD=COLUMN")]
    column: Vec<ColumnMapping>,
    /// Reason for the opt-outs.
    #[arg(long)]
    reason: String,
    /// Person or system that records the opt-outs.
    #[arg(long, value_name = "NAME")]
    added_by: String,
    #[command(flatten)]
    entry_flags: EntryFlags,
    #[command(flatten)]
    upload: UploadArgs,
}

#[derive(clap::Args)]
pub struct BulkRemoveArgs {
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
    upload: UploadArgs,
}

// === impl BulkAddArgs ===

impl BulkAddArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let defaults = self.entry_flags.to_request(self.reason, self.added_by);
        let partial = self.upload.partial;
        let warned = std::sync::Mutex::new(std::collections::BTreeSet::new());
        let send = async |client: &Client, fields: Option<&FieldMapper>, lines: &[NumberRow], request_id: String| {
            let items = fields.iter().flat_map(|fields| lines.iter().map(|line| fields.to_request(line))).collect();
            let request = BulkAddSuppressionsRequest { items, partial, request_id, import_id: String::new() };
            let response = client.bulk_add_suppressions(request).await?;
            let mut warned = warned.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            crate::advice::notes(&response.diagnostics, &response.notes)
                .iter()
                .filter(|note| warned.insert((*note).clone()))
                .for_each(crate::output::warning);
            Ok(response.results)
        };
        let options = self.upload.options(Purpose::List);
        let fields = FieldMapper::new(defaults.clone(), self.column.clone(), dnc_clock::now_ms())?;
        let derive_id = |report: ScanReport| {
            upload_id::for_file(&self.file, report.max_row_bytes, &defaults, &options, &self.column).map(Some)
        };
        self.upload.run(BulkOperation::Add, &self.file, &options, Some(fields), derive_id, send).await
    }
}

// === impl BulkRemoveArgs ===

impl BulkRemoveArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let partial = self.upload.partial;
        let send = async |client: &Client, _: Option<&FieldMapper>, lines: &[NumberRow], request_id: String| {
            let request = BulkRemoveSuppressionsRequest {
                phone_numbers: lines.iter().map(NumberRow::phone_number).collect(),
                registry: self.registry.clone(),
                reason: self.reason.clone(),
                removed_by: self.removed_by.clone(),
                partial,
                request_id,
                scope: self.scope.clone(),
            };
            client.bulk_remove_suppressions(request).await.map(|response| response.results)
        };
        let options = self.upload.options(Purpose::OptOutRemoval);
        // Do not derive the request ID from the file. Sending the same file later is a new removal, which must also
        // remove the opt-outs that were added since.
        self.upload.run(BulkOperation::Remove, &self.file, &options, None, |_| Ok(None), send).await
    }
}
