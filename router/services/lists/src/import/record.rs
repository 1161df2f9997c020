//! Adds list imports to the import history of the registry's owner, or of the default tenant for a shared registry.

use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_optouts::history::{CompletedJob, History, RECORD_TIMEOUT};
use dnc_proto::v1;
use futures::Stream;
use tonic::Status;

use super::{Error, ImportSlot, Imports, Progress};

impl Imports {
    /// Calls [`Imports::run`], and records a successful import unless it is a dry run.
    pub async fn run_and_record(
        &self,
        slot: ImportSlot,
        parts: impl Stream<Item = Result<v1::ImportRequest, Status>> + Send + Unpin,
        progress: Progress,
    ) -> Result<v1::ImportResult, Error> {
        let mut result = self.run(slot, parts, progress).await?;
        let owner = self.cluster.snapshot().catalog.registry_named(&result.registry).map(|registry| registry.owner);
        if !result.dry_run
            && let Some(owner) = owner
        {
            let history = History::new(self.cluster.clone(), RECORD_TIMEOUT);
            let record = history.record(owner.unwrap_or(DEFAULT_TENANT_ID), describe(&result)).await;
            result.notes.extend(dnc_diagnostic::messages(&record.diagnostics));
            result.diagnostics.extend(record.diagnostics);
        }
        Ok(result)
    }
}

fn describe(result: &v1::ImportResult) -> CompletedJob {
    let names = Vec::from_iter(result.files.iter().map(|file| file.name.as_str())).join(", ");
    let start = v1::StartImportRecordRequest {
        kind: "list".into(),
        file_name: names[..names.floor_char_boundary(MAX_TEXT_BYTES)].into(),
        sha256: if let [file] = result.files.as_slice() { file.sha256.clone() } else { String::new() },
        source: format!("{}, version {}", result.registry, result.version),
        ..Default::default()
    };
    let counts = [
        ("processed", result.processed),
        ("added", result.added),
        ("removed", result.dropped),
        ("rejected", result.failed),
    ];
    let counts = counts.map(|(name, count)| v1::ImportCount { name: name.into(), count }).into();
    (start, v1::FinishImportRecordRequest { counts, ..Default::default() })
}
