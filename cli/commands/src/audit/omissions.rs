//! Collects omissions: the reasons why a result from the audit log may lack records.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use dnc_proto::v1::ExportAuditResponse;
use tonic::Streaming;

use crate::args::Output;
use crate::encryption::ExportWriter;
use crate::output;

/// The reasons that a result may lack records. Each is printed when it is first seen.
#[derive(Default)]
pub struct Omissions(Mutex<BTreeSet<String>>);

impl Omissions {
    pub fn add(&self, omission: String) {
        if self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(omission.clone()) {
            output::note(omission);
        }
    }

    /// Returns all omissions. With `strict`, fails if there are any.
    pub fn finish(self, strict: bool) -> Result<BTreeSet<String>> {
        let all = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        ensure!(!strict || all.is_empty(), "the result may be incomplete, and --strict is set");
        Ok(all)
    }

    /// Writes an export, whose first message has its omissions. With `strict`, no file is created if there are any.
    pub async fn write_export(
        self,
        mut stream: Streaming<ExportAuditResponse>,
        strict: bool,
        create: impl FnOnce() -> Result<ExportWriter>,
        format: Output,
    ) -> Result<()> {
        let first = stream.message().await.context("the export is incomplete")?.unwrap_or_default();
        first.omissions.into_iter().for_each(|omission| self.add(omission));
        self.finish(strict)?;
        let mut file = create()?;
        file.write(&first.chunk)?;
        file.write_stream(stream, |message| message.chunk, format).await
    }
}
