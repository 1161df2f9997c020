//! Imports an opt-out export. Entries keep their IDs, timestamps and all other fields, so exporting them again produces
//! the same text.
//!
//! Entries are written as they arrive, several thousand at a time. An invalid line stops the import without a rollback,
//! because extra opt-outs do no harm. The whole file can be sent again, since existing entries are recognized by ID.
//!
//! In the response, `refused` counts the entries that a shard rejected, and `ended` the expired ones, which are
//! skipped.

use std::collections::HashMap;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RegistryId, TenantId};
use dnc_core::shard::command;
use dnc_proto::v1::RefusedLine;
use futures::{Stream, StreamExt};
use prost::bytes::Bytes;
use tokio::time::{Instant, timeout};

use super::batch::{BulkItemOutcome, PendingEntry};
use super::records::{RecordSplitter, RecordTooLongError};
use super::target::{name_or_default, writable_registry};
use super::{Error, ExportReader, Format, ImportSummary, Suppressions, export_format, new_request_id};
use crate::telemetry;

/// The maximum size of one uploaded chunk.
pub const MAX_CHUNK_BYTES: usize = 1 << 20;
const MAX_IMPORT_BYTES: u64 = 16 << 30;
/// Pending entries are flushed at this count or size. With 16 shards, each gets one nearly full command.
const FLUSH_ENTRIES: usize = 7_000;
const FLUSH_BYTES: usize = 8 << 20;
/// How long to wait for the client's next chunk.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for one flush, long enough to outlast leader elections.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for a whole import.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);
/// The maximum number of rejected lines listed in the response. The rest are only counted.
const MAX_REPORTED_LINES: usize = 100;

/// The state of an import in progress.
struct ImportJob<'a> {
    service: &'a Suppressions,
    tenant: TenantId,
    reader: ExportReader,
    /// The registry that receives all entries. If empty, each entry specifies its own.
    registry: &'a str,
    registries: HashMap<String, RegistryId>,
    pending: Vec<PendingEntry>,
    pending_bytes: usize,
    summary: ImportSummary,
}

// === impl Suppressions ===

impl Suppressions {
    /// Imports an export into `registry`. If that is empty, each entry goes to the registry that it specifies.
    pub async fn import(
        &self,
        tenant: TenantId,
        format: Format,
        registry: &str,
        chunks: impl Stream<Item = Result<Bytes, Error>> + Send,
    ) -> Result<ImportSummary, Error> {
        let _slot = self.stream_slot(tenant)?;
        let names: &[&str] = if registry.is_empty() { &[] } else { &[registry] };
        let snapshot = self.await_registries(names).await?;
        for name in names {
            writable_registry(&snapshot, tenant, name)?;
        }
        let job = ImportJob {
            service: self,
            tenant,
            reader: ExportReader::new(format),
            registry,
            registries: HashMap::new(),
            pending: Vec::new(),
            pending_bytes: 0,
            summary: ImportSummary::default(),
        };
        let result = job.run(format, chunks).await;
        match &result {
            Ok(result) => {
                tracing::info!(
                    entries = result.entries,
                    added = result.added,
                    refused = result.refused,
                    "opt-outs imported"
                );
                telemetry::count_suppression("import", "done");
                self.counters.add_suppressions(tenant, result.added, 0);
            }
            Err(_) => telemetry::count_suppression("import", "failed"),
        }
        result
    }
}

// === impl ImportJob ===

impl ImportJob<'_> {
    async fn run(
        mut self,
        format: Format,
        chunks: impl Stream<Item = Result<Bytes, Error>> + Send,
    ) -> Result<ImportSummary, Error> {
        let started = Instant::now();
        let mut chunks = std::pin::pin!(chunks);
        let mut records = RecordSplitter::new(format);
        let mut bytes = 0;
        loop {
            let chunk = timeout(IDLE_TIMEOUT, chunks.next())
                .await
                .map_err(|_| self.stop_error("no data was received for 60 seconds"))?;
            let Some(chunk) = chunk else {
                break;
            };
            let chunk = chunk?;
            bytes += chunk.len() as u64;
            if bytes > MAX_IMPORT_BYTES {
                return Err(self.stop_error("the import exceeds the limit of 16 GiB"));
            }
            if started.elapsed() > IMPORT_TIMEOUT {
                return Err(self.stop_error("the time limit was exceeded"));
            }
            records.push(&chunk);
            loop {
                match records.next_record() {
                    Ok(Some((line, record))) => self.push_record(line, record).await?,
                    Ok(None) => break,
                    Err(RecordTooLongError { line }) => return Err(self.line_error(line, "the line is too long")),
                }
            }
        }
        if let Some((line, record)) = records.remainder() {
            self.push_record(line, record).await?;
        }
        self.flush().await?;
        Ok(self.summary)
    }

    /// Parses and queues a record, and flushes the queue if it is full.
    async fn push_record(&mut self, line: u64, record: &[u8]) -> Result<(), Error> {
        let Some(message) = self.reader.read(record).map_err(|error| self.line_error(line, error))? else {
            return Ok(());
        };
        let registry =
            if self.registry.is_empty() { name_or_default(&message.registry) } else { self.registry }.to_owned();
        let now = now_ms();
        let (number, suppression) = export_format::parse_for_import(message, self.tenant, now)
            .map_err(|error| self.field_error(line, &error))?;
        let registry = self.resolve_registry(line, registry).await?;
        self.summary.entries += 1;
        if suppression.expires_ms.is_some_and(|expiry_ms| expiry_ms <= now) {
            self.summary.ended += 1;
            return Ok(());
        }
        self.pending_bytes += suppression.size();
        self.pending
            .push(PendingEntry { position: line, addition: command::Addition { number, registry, suppression } });
        if self.pending.len() >= FLUSH_ENTRIES || self.pending_bytes >= FLUSH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    async fn resolve_registry(&mut self, line: u64, name: String) -> Result<RegistryId, Error> {
        if let Some(id) = self.registries.get(&name) {
            return Ok(*id);
        }
        let snapshot =
            self.service.await_registries(&[&name]).await.map_err(|error| self.stop_error(error.to_string()))?;
        let result = writable_registry(&snapshot, self.tenant, &name).map(|registry| registry.id);
        let id = result.map_err(|error| self.line_error(line, format!("registry: {error}")))?;
        self.registries.insert(name, id);
        Ok(id)
    }

    /// Writes the pending entries to their shards.
    async fn flush(&mut self) -> Result<(), Error> {
        let items = std::mem::take(&mut self.pending);
        self.pending_bytes = 0;
        if items.is_empty() {
            return Ok(());
        }
        let has_date = items.iter().any(|item| item.addition.suppression.requested_ms.is_some());
        if self.service.date_warning(has_date).await.is_some() {
            return Err(
                self.stop_error("the export has request dates, which need a cluster whose upgrade is finalized")
            );
        }
        // Use a new request ID each time: importing the same file again after a removal must not count as a retry.
        let request_id = new_request_id();
        let written = self.service.write_items(self.tenant, request_id, items, Instant::now() + FLUSH_TIMEOUT).await;
        let mut unconfirmed = 0_u64;
        let mut acknowledged = 0;
        let mut rejected = Vec::new();
        for (line, outcome) in written.outcomes {
            match outcome {
                BulkItemOutcome::Acknowledged => acknowledged += 1,
                BulkItemOutcome::Rejected(error) => rejected.push((line, error)),
                BulkItemOutcome::NotApplied(_) | BulkItemOutcome::Unknown => unconfirmed += 1,
            }
        }
        rejected.sort_unstable();
        let summary = &mut self.summary;
        summary.added += written.added;
        summary.unchanged += acknowledged - written.added.min(acknowledged);
        summary.refused += rejected.len() as u64;
        let capacity = MAX_REPORTED_LINES - summary.refused_lines.len();
        summary.refused_lines.extend(rejected.into_iter().take(capacity).map(|(line, error)| RefusedLine {
            line,
            error: error.message,
            reason: error.code,
        }));
        if unconfirmed > 0 {
            return Err(self.stop_error(format!("{unconfirmed} entries were not confirmed in time")));
        }
        Ok(())
    }

    fn imported_count(&self) -> u64 {
        self.summary.added + self.summary.unchanged
    }

    fn stop_error(&self, reason: impl Into<String>) -> Error {
        Error::ImportStopped { reason: reason.into(), imported: self.imported_count() }
    }

    fn line_error(&self, line: u64, detail: impl Into<String>) -> Error {
        Error::InvalidLine { line, detail: detail.into(), imported: self.imported_count() }
    }

    fn field_error(&self, line: u64, error: &InvalidField) -> Error {
        self.line_error(line, error.to_string())
    }
}
