//! Scrubs an uploaded file of sales leads (checks its numbers against the DNC lists), for REST and gRPC. The upload and
//! the results are temporary files in the spool directory.
//!
//! A request's `ticket` proves that it was authenticated and admitted.

use std::fs::File;
use std::io;
use std::sync::Arc;

use dnc_api::layouts::{FileHeader, name_and_options};
use dnc_api::upload::{self, SpooledFile};
use dnc_api::{Call, Result};
use dnc_cluster::shares::Permit;
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use dnc_scrub::{Preview, Scrub, ScrubMode, ScrubResults};
use futures::Stream;
use prost::bytes::Bytes;

use crate::checker::PipelineChecker;
use crate::past::ScrubRecorder;
use crate::store::ResultStore;

/// How many times the size of a compressed upload its results may be, with their added columns.
const MAX_OUTPUT_RATIO: u64 = 400;
const MIN_OUTPUT_LIMIT: u64 = 64 << 20;
const MAX_TABLES: usize = 200;

/// A fully received lead file.
pub struct Upload {
    router: Arc<dnc_api::Context>,
    scrub: Scrub,
    checker: PipelineChecker,
    file: SpooledFile,
    recorder: ScrubRecorder,
}

/// The results of a scrub, which hold its concurrency slot until they are dropped.
pub struct ScrubOutput<T> {
    pub output: T,
    pub slot: Permit,
}

impl Upload {
    /// Validates the header, acquires a concurrency slot, and spools the file to disk.
    pub async fn receive(
        call: &Call,
        store: Option<ResultStore>,
        header: v1::ScrubHeader,
        chunks: impl Stream<Item = Result<Bytes>> + Unpin,
    ) -> Result<Self> {
        let (file_name, read_options) = name_and_options(call, header.reading()).await?;
        let mut scrub = parse_header(header, file_name, read_options)?;
        scrub.keeps_clean_numbers = store.is_some();
        let checker = PipelineChecker::new(call.ticket.clone(), &scrub);
        let context = checker.context()?;
        scrub.checked_by = match (scrub.checked_by.as_str(), context.audit_ids().key) {
            (name, "") | ("", name) => name.into(),
            (name, key) if name == key => name.into(),
            (name, key) => format!("{name} ({key})"),
        };
        let key_name = Arc::from(context.audit_ids().key);
        let recorder = ScrubRecorder::start(call, key_name, store).await?;
        let file = upload::spool(call, chunks).await?;
        Ok(Self { router: Arc::clone(&call.context), scrub, checker, file, recorder })
    }

    /// Reports how the file would be parsed, without checking any number.
    pub async fn preview(self) -> Result<Preview> {
        // The checker keeps the request's ticket until this future ends.
        let Self { scrub, file, checker: _checker, .. } = self;
        run_blocking(move || dnc_scrub::preview(&scrub, file)).await
    }

    /// Scrubs and records the file. `pack` runs on a blocking thread, and gets the zip if one was already made.
    /// Dropping the future cancels the scrub.
    pub async fn scrub<T: Send + 'static>(
        self,
        mut progress: impl FnMut(u64) + Send + 'static,
        pack: fn(ScrubResults, Option<File>, &std::path::Path) -> io::Result<T>,
    ) -> Result<ScrubOutput<T>> {
        let Self { router, mut scrub, checker, file: upload, recorder } = self;
        let SpooledFile { file, slot, progress: reporter, length, .. } = upload;
        let mut progress = move |bytes| {
            reporter.set("checking", bytes, length);
            progress(bytes);
        };
        scrub.max_output_bytes = max_output_bytes(length, router.settings.max_upload_bytes);
        let (cancel, directory) = (router.stop.child_token(), router.settings.spool_dir.clone());
        let _cancel_on_drop = cancel.clone().drop_guard();
        let (results, directory, slot) = run_blocking(move || {
            let results = scrub.run(file, &directory, Arc::new(checker), &cancel, &mut progress)?;
            let rows = results.receipt.rows;
            tracing::info!(scrub_id = scrub.id, rows = rows.total, blocked = rows.blocked, "scrub finished");
            Ok((results, directory, slot))
        })
        .await?;
        let (results, zip) = recorder.finish(results, directory.clone()).await?;
        run_blocking(move || Ok(ScrubOutput { output: pack(results, zip, &directory)?, slot })).await
    }
}

/// All tenants share the spool directory, so the results of a small upload must be small too.
fn max_output_bytes(upload_bytes: u64, max_upload_bytes: u64) -> u64 {
    upload_bytes.saturating_mul(MAX_OUTPUT_RATIO).min(2 * max_upload_bytes).max(MIN_OUTPUT_LIMIT)
}

pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::result::Result<T, dnc_scrub::Error> + Send + 'static,
) -> Result<T> {
    let joined = tokio::task::spawn_blocking(work).await;
    joined
        .unwrap_or_else(|_| Err(io::Error::other("the scrub failed unexpectedly").into()))
        .map_err(|error| dnc_api::Error::new(&error))
}

fn parse_header(
    header: v1::ScrubHeader,
    file_name: String,
    read_options: dnc_files::Options,
) -> std::result::Result<Scrub, InvalidField> {
    let v1::ScrubHeader { csv_column, checked_by, brand, campaign, verbatim, options, with_hours, .. } = header;
    InvalidField::check_len("csv_column", &csv_column, 256)?;
    let mode = match (header.blank_blocked, header.annotate) {
        (true, true) => {
            return Err(
                InvalidField::new("blank_blocked", "cannot be combined with annotate").with_code("conflicting_fields")
            );
        }
        (true, false) => ScrubMode::BlankBlocked,
        (false, true) => ScrubMode::Annotate,
        (false, false) => ScrubMode::Split,
    };

    Ok(Scrub {
        id: dnc_scrub::new_id(),
        file_name,
        read_options,
        mode,
        verbatim,
        checked_by,
        brand,
        campaign,
        call: options.unwrap_or_default(),
        with_hours,
        with_warnings: header.with_warnings,
        keeps_clean_numbers: false,
        max_output_bytes: 0,
        max_tables: MAX_TABLES,
    })
}
