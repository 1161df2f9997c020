//! Collects warnings that a result from the audit log may lack records, for example because they have expired. The API
//! calls these warnings `omissions`.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::ExportAuditResponse;
use tonic::Streaming;

use crate::args::OutputFormat;
use crate::encryption::ExportWriter;
use crate::output;

/// The distinct warnings so far. Each is printed when it is first added.
#[derive(Default)]
pub struct OmissionWarnings(Mutex<BTreeSet<String>>);

impl OmissionWarnings {
    pub fn add(&self, warning: String) {
        if self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(warning.clone()) {
            output::note(warning);
        }
    }

    /// Returns all warnings. With `strict`, fails if there are any.
    pub fn finish(self, strict: bool) -> Result<BTreeSet<String>> {
        let warnings = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        ensure!(!strict || warnings.is_empty(), "the result may be incomplete, and --strict is set");
        Ok(warnings)
    }

    /// Writes an export and prints a summary. The stream's first message carries the warnings. With `strict`, no file
    /// is created if there are any.
    pub async fn write_export(
        self,
        mut stream: Streaming<ExportAuditResponse>,
        strict: bool,
        create_writer: impl FnOnce() -> Result<ExportWriter>,
        summary_format: OutputFormat,
    ) -> Result<()> {
        let first = stream.message().await.context("the export is incomplete")?.unwrap_or_default();
        first.omissions.into_iter().for_each(|warning| self.add(warning));
        self.finish(strict)?;
        let mut file = create_writer()?;
        file.write(&first.chunk)?;
        file.write_stream(stream, |message| message.chunk, summary_format).await
    }
}
