//! The numbers in a file: what is said of each when they are added, and which of them are removed.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_client::Client;
use dnc_files::Purpose;
use dnc_optouts::file::opt_outs::{Line, Survey};
use dnc_optouts::file::{ColumnMapping, Fields};
use dnc_proto::v1::{BulkAddSuppressionsRequest, BulkRemoveSuppressionsRequest};

use super::entry::EntryFlags;
use super::name;
use super::parts::Bulk;
use super::tally::BulkOperation;

#[derive(clap::Args)]
pub struct BulkAdd {
    /// Input file: one number per line, a table (CSV, .xlsx, JSON) or vCard.
    /// In a table, the columns requested_at, reason, source, added_by, consumer_name, notes, expires_at, scope and origin
    /// override the flags for their row. Common names such as Opt-Out Date, Name and Agent work too.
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
        let send = async |client: &Client, fields: Option<&Fields>, lines: &[Line], request_id: String| {
            let items = fields.iter().flat_map(|fields| lines.iter().map(|line| fields.item(line))).collect();
            let request = BulkAddSuppressionsRequest { items, partial, request_id };
            let answer = client.bulk_add_suppressions(request).await?;
            let mut warned = warned.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
            crate::advice::notes(&answer.diagnostics, &answer.notes)
                .iter()
                .filter(|note| warned.insert((*note).clone()))
                .for_each(crate::output::warning);
            Ok(answer.results)
        };
        let options = self.bulk.options(Purpose::List);
        let fields = Fields::new(usual.clone(), self.column.clone(), dnc_clock::now_ms())?;
        let own_id = |survey: Survey| name::of(&self.file, survey.longest, &usual, &options, &self.column).map(Some);
        self.bulk.run(BulkOperation::Add, &self.file, &options, Some(fields), own_id, send).await
    }
}

// === impl BulkRemove ===

impl BulkRemove {
    pub async fn run(self) -> Result<ExitCode> {
        let partial = self.bulk.partial;
        let send = async |client: &Client, _: Option<&Fields>, lines: &[Line], request_id: String| {
            let request = BulkRemoveSuppressionsRequest {
                phone_numbers: lines.iter().map(Line::phone_number).collect(),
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
        self.bulk.run(BulkOperation::Remove, &self.file, &options, None, |_| Ok(None), send).await
    }
}
