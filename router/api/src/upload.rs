//! Uploaded lead, opt-out and exemption files, for REST and gRPC. Each is a temporary file in the spool directory.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::Duration;

use axum::Json;
use axum::body::{Body, HttpBody};
use axum::http::{HeaderMap, StatusCode};
use dnc_cluster::shares::{Account, Permit};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::share::Shortage;
use dnc_files::Cancelable;
use dnc_pipeline::TicketWatch;
use dnc_proto::v1;
use futures::{Stream, StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tokio::io::{AsyncSeekExt, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use crate::grpc::Requests;
use crate::layouts::{FileHeader, name_and_options};
use crate::progress::ProgressReporter;
use crate::rest::{ADVICE, Problem, media_type};
use crate::{Call, Result};

/// The most text that an uploaded workbook may keep in the router's memory.
pub const MAX_WORKBOOK_BYTES: u64 = 64 << 20;

/// The time limit for receiving a whole file, so that a slow client cannot keep its slot.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);

const SLOT_TIMEOUT: Duration = Duration::from_secs(5);
const SLOT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Why an upload was not accepted.
#[derive(Debug, thiserror::Error, Failure)]
pub enum UploadError {
    /// Reference: The router or the tenant is running as many jobs of this kind as allowed; retry later.
    #[error("too many uploads are in progress on this router (max_uploads); retry shortly")]
    #[failure(kind = Exhausted, code = "too_many_jobs", retry_after = *_0)]
    Busy(Duration),
    /// Reference: The file or upload is larger than the limit in bytes; split it, or use the `dnc` command.
    #[error("the file is larger than {0} bytes (max_upload_bytes); use the dnc command, which reads it locally")]
    #[failure(kind = Invalid, code = "file_too_large", params(limit = _0))]
    TooLarge(u64),
    /// Reference: The upload broke off or was too slow; send the file again.
    #[error("the upload was interrupted or too slow; send the file again")]
    #[failure(kind = Invalid, code = "upload_interrupted")]
    Interrupted,
    /// Reference: A temporary or output file could not be written or read; check the free disk space, and retry.
    #[error("cannot store the upload: {0}")]
    #[failure(kind = Unavailable, code = "spool_failed")]
    Spool(#[from] io::Error),
}

/// A completely received upload in a temporary file. It occupies an upload slot until it is dropped.
pub struct SpooledFile {
    /// Positioned at its start.
    pub file: File,
    /// Reading fails once the request has ended, so that no thread or process keeps working for it.
    request: TicketWatch,
    /// One of the router's `max_uploads` slots.
    pub slot: Permit,
    /// Each read reports its position here.
    pub progress: ProgressReporter,
    /// The file's size in bytes.
    pub length: u64,
}

/// The file that the operation of a `file_upload` receives.
pub type ReceivedFile = UploadedFile<SpooledFile>;

/// A message of an upload RPC.
pub enum Part<H> {
    Header(H),
    /// The next bytes of the file.
    Chunk(Vec<u8>),
}

/// Waits briefly if other tenants hold the slots. A tenant that has used up its own share is rejected at once.
async fn acquire_slot(call: &Call) -> Result<Permit> {
    let (account, deadline) = (Account::Tenant(call.tenant()?), Instant::now() + SLOT_TIMEOUT);
    loop {
        let slot = call.upload_slots.try_acquire(account, 1, &call.cluster.snapshot().catalog);
        match slot {
            Ok(slot) => return Ok(slot),
            Err(error) if error.shortage == Shortage::Share || Instant::now() >= deadline => {
                return Err(UploadError::Busy(error.retry_after).into());
            }
            Err(_) => tokio::time::sleep(SLOT_POLL_INTERVAL).await,
        }
    }
}

/// Takes one of the tenant's upload slots, and writes the chunks to a temporary file.
pub async fn spool(call: &Call, mut chunks: impl Stream<Item = Result<Bytes>> + Unpin) -> Result<SpooledFile> {
    let slot = acquire_slot(call).await?;
    let (max_bytes, idle_timeout) = (call.settings.max_upload_bytes, call.settings.upload_idle_timeout);
    let mut file =
        tokio::fs::File::from_std(tempfile::tempfile_in(&call.settings.spool_dir).map_err(UploadError::Spool)?);
    let (mut bytes, deadline) = (0, Instant::now() + UPLOAD_TIMEOUT);
    while let Some(chunk) = timeout_at(deadline.min(Instant::now() + idle_timeout), chunks.next())
        .await
        .map_err(|_| UploadError::Interrupted)?
    {
        let chunk = chunk?;
        bytes += chunk.len() as u64;
        if bytes > max_bytes {
            return Err(UploadError::TooLarge(max_bytes).into());
        }
        file.write_all(&chunk).await.map_err(UploadError::Spool)?;
    }
    file.flush().await.map_err(UploadError::Spool)?;
    file.rewind().await.map_err(UploadError::Spool)?;
    let (request, progress) = (call.ticket.watch(), call.uploads.register(call)?);
    Ok(SpooledFile { file: file.into_std().await, request, slot, progress, length: bytes })
}

/// Stores an opt-out file, an exemption file or a call log.
pub async fn receive(
    call: &Call,
    header: &impl FileHeader,
    chunks: impl Stream<Item = Result<Bytes>> + Unpin,
) -> Result<ReceivedFile> {
    let (name, read_options) = name_and_options(call, header.reading()).await?;
    Ok(UploadedFile { name, content: spool(call, chunks).await?, read_options })
}

/// Reads the header of an upload RPC and stores its file. The messages of these RPCs have no common type.
pub async fn receive_stream<M: prost::Message + Default, H: FileHeader>(
    call: &Call,
    mut messages: Requests<M>,
    to_part: fn(M) -> Option<Part<H>>,
) -> Result<(H, ReceivedFile)> {
    let first = messages.message().await.map_err(|_| UploadError::Interrupted)?;
    let Some(Part::Header(header)) = first.and_then(to_part) else {
        return Err(InvalidField::new("header", "must be the first message").into());
    };
    let chunks = messages.map(|message| match to_part(message.map_err(|_| UploadError::Interrupted)?) {
        Some(Part::Chunk(chunk)) => Ok(chunk.into()),
        Some(Part::Header(_)) | None => Err(InvalidField::new("part", "must be a chunk after the header").into()),
    });
    let file = receive(call, &header, chunks).await?;
    Ok((header, file))
}

impl SpooledFile {
    fn reader(&self) -> impl Read + Seek {
        Cancelable::new(&self.file, || self.request.has_ended())
    }
}

impl Read for SpooledFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.progress.set("reading", self.file.stream_position()?, self.length);
        self.reader().read(buffer)
    }
}

impl Seek for SpooledFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.reader().seek(to)
    }
}

/// A completely received file, with the options for parsing it.
pub struct UploadedFile<R> {
    /// The file name to use in messages.
    pub name: String,
    /// A reader for the file's bytes.
    pub content: R,
    /// The default country and size limits for parsing.
    pub read_options: dnc_files::Options,
}

/// The items of a comma-separated parameter. `\,` is a comma within an item.
pub fn split_items(list: &str) -> Vec<String> {
    list.replace("\\,", "\0")
        .split(',')
        .filter(|item| !item.trim().is_empty())
        .map(|item| item.replace('\0', ","))
        .collect()
}

/// Streams the file in a request's body. Rejects multipart forms, and a declared length above the limit.
#[expect(clippy::result_large_err, reason = "handlers return it")]
pub fn chunks(
    call: &Call,
    headers: &HeaderMap,
    body: Body,
) -> std::result::Result<impl Stream<Item = Result<Bytes>> + Unpin + use<>, Problem> {
    if media_type(headers).to_ascii_lowercase().starts_with("multipart/") {
        return Err(Problem::malformed("send the file itself as the body, not a form: curl --data-binary @FILE"));
    }
    if body.size_hint().lower() > call.settings.max_upload_bytes {
        return Err(Problem::from_failure(&UploadError::TooLarge(call.settings.max_upload_bytes)));
    }
    Ok(body.into_data_stream().map_err(|_| UploadError::Interrupted.into()))
}

/// The REST response to an upload.
pub fn response(mut result: v1::UploadResult) -> (StatusCode, Json<v1::UploadResult>) {
    result.notes = crate::rest::notes(&result.diagnostics);
    for line in &mut result.lines {
        if let Some(diagnostic) = &line.diagnostic {
            line.error = ADVICE.render(diagnostic);
        }
    }
    (if result.rejected > 0 { StatusCode::MULTI_STATUS } else { StatusCode::OK }, Json(result))
}
