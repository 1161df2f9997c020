//! `POST /api/v1/dnc/import`: streams list files into an import, from a raw request body or a multipart form.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::multipart::{Field, Multipart, MultipartError};
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, header};
use dnc_api::Call;
use dnc_api::progress::ProgressReporter;
use dnc_api::rest::{AreaText, NameText, Params, Problem};
use dnc_cluster::actor;
use dnc_proto::v1;
use dnc_proto::v1::import_request::Part;
use futures::StreamExt;
use prost::bytes::Bytes;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::SendError;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tracing::Instrument;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ListsApi;
use crate::import::{MAX_CHUNK_BYTES, Progress};
use crate::sync::SyncPhase;

/// How many body chunks can be queued for the spool file.
const MAX_QUEUED_CHUNKS: usize = 4;
const MAX_QUEUED_EVENTS: usize = 8;

pub fn routes() -> OpenApiRouter<Arc<ListsApi>> {
    OpenApiRouter::new().routes(routes!(import))
}

/// Query parameters of an import.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ImportParams {
    /// The registry to import into.
    #[param(value_type = NameText)]
    registry: String,
    /// The file name. Required if the body is a single file; files in a multipart form have their own names.
    #[serde(default)]
    #[param(max_length = 255)]
    file_name: String,
    /// The list date. If a file specifies an older date, that date is used.
    #[serde(default)]
    #[param(format = Date)]
    list_date: String,
    /// Comma-separated area codes that the files cover, if the files do not specify them.
    #[serde(default)]
    #[param(value_type = Vec<AreaText>, style = Form, explode = false, max_items = 2000)]
    covers: String,
    /// The files are the complete list, covering all area codes. Cannot be combined with `covers`.
    #[serde(default)]
    everywhere: bool,
    /// Activate the list even if it fails a safety check: older than the active list, missing change lists, too many
    /// additions or removals, or an empty area code.
    #[serde(default)]
    force: bool,
    /// Add the numbers to the current list without removing any. For partner, litigation and wireless lists only.
    #[serde(default)]
    add: bool,
    /// Remove numbers that were added to a litigation list with `add`.
    #[serde(default)]
    remove: bool,
    /// Confirm that a federal or state file that is identical to an earlier one is current as of `list_date`.
    #[serde(default)]
    confirm_unchanged: bool,
    /// Parse and compare the files without changing anything.
    #[serde(default)]
    dry_run: bool,
    /// The maximum number of invalid lines to tolerate.
    #[serde(default)]
    #[param(maximum = 4_294_967_295_u64)]
    max_bad_lines: u32,
    /// The file format. Overrides the registry's setting and automatic detection.
    #[serde(default)]
    #[param(pattern = "^(ftc_flat|digits|xml|csv|vcard|change|mapped)?$")]
    format: String,
    /// The column mapping, in the same JSON form as a registry's `reading.mapping`. Only for the `mapped` format.
    #[serde(default)]
    #[param(format = "mapping", max_length = 16384)]
    mapping: String,
    /// The column that contains the phone number, or several columns separated by commas.
    #[serde(default)]
    #[param(max_length = 256)]
    csv_column: String,
    /// For a table: what columns mean, as `FIELD=COLUMN`, separated by commas.
    #[serde(default)]
    column: String,
    /// For a table: the columns to ignore, separated by commas.
    #[serde(default)]
    ignore_column: String,
    /// For a table: the rows that count, as `COLUMN=VALUE` or `COLUMN!=VALUE`, separated by commas.
    #[serde(default, rename = "where")]
    #[param(max_length = 1024)]
    filters: String,
    /// For a table: the line of the header, or 0 if there is none.
    #[param(maximum = 2_147_483_647)]
    header_row: Option<u32>,
    /// The only sheet or archive member to read.
    #[serde(default)]
    #[param(max_length = 1024)]
    sheet: String,
    /// The country calling code for numbers that have none. 0 uses the registry's setting.
    #[serde(default)]
    #[param(maximum = 999)]
    default_country: u32,
    /// The number of digits in that country's national numbers. 0 uses the default.
    #[serde(default)]
    #[param(maximum = 14)]
    national_digits: u32,
    /// Return the invalid lines, so that you can fix and resend them. If they cause the import to fail, get them with
    /// `dry_run` and the largest `max_bad_lines`.
    #[serde(default)]
    rejects: bool,
}

/// The files of a multipart form. Field names are ignored.
#[derive(ToSchema)]
#[schema(as = ImportForm)]
#[expect(dead_code, reason = "describes what `send_form` reads")]
struct ImportForm {
    #[schema(value_type = Vec<String>, format = Binary, min_items = 1)]
    file: Vec<Vec<u8>>,
}

/// Sends the header, file names and chunks of an upload to the import task.
type PartSender = mpsc::Sender<Result<v1::ImportRequest, Status>>;

/// Why forwarding the upload stopped early.
enum ForwardError {
    /// The import task has exited, and reports its own error.
    ReceiverClosed,
    /// The body was truncated or is not a valid form, so the upload is incomplete.
    InvalidBody(String),
}

/// Imports list files into a registry. The new version becomes active once all shards have it.
///
/// The body is one file, or a multipart form with several. Files can be ZIP archives.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/import",
    operation_id = "import_lists",
    tag = "import",
    params(ImportParams),
    request_body(content(
        (Vec<u8> = "application/octet-stream"),
        (ImportForm = "multipart/form-data"),
    )),
    responses(
        (status = 200, description = "The result of the import or dry run.", body = v1::ImportResult),
        (status = 404, description = "Registry not found."),
        (status = 409, description = "The files conflict with the registry's content or fail a safety check. \
            `objections` explains why and what to do."),
    )
)]
pub async fn import(
    State(api): State<Arc<ListsApi>>,
    call: Call,
    Params(params): Params<ImportParams>,
    request: Request,
) -> Result<Json<v1::ImportResult>, Problem> {
    let is_multipart = is_form(request.headers());
    let header = params.to_header(if is_multipart { 0 } else { content_length(request.headers()) });
    let name = params.file_name;
    if !is_multipart && name.is_empty() {
        return Err(Problem::missing_field(
            "file_name",
            "file_name is required when the body is a single file, because the name can determine the list's coverage",
        ));
    }
    let form_or_body = match is_multipart {
        true => Ok(Multipart::from_request(request, &())
            .await
            .map_err(|_| Problem::malformed("the body is not a valid multipart form"))?),
        false => Err(request.into_body()),
    };
    let slot = api.imports.try_acquire_slot().map_err(|error| Problem::from_failure(&error))?;
    let (parts, receiver) = mpsc::channel(MAX_QUEUED_CHUNKS);
    // The import runs in its own task so that it can clean up after a client disconnect, which it detects when
    // `events` is dropped.
    let (sender, mut events) = mpsc::channel(MAX_QUEUED_EVENTS);
    let reporter = call.uploads.register(&call).map_err(dnc_api::rest::parameter_problem)?;
    let imports = api.imports.clone();
    let task = async move { imports.run(slot, ReceiverStream::new(receiver), Progress::new(sender)).await };
    let task = tokio::spawn(actor::inherit(task).in_current_span());
    let forward = async {
        let sent = match form_or_body {
            Ok(form) => send_form(&parts, header, form).await,
            Err(body) => send_body(&parts, header, name, body).await,
        };
        if let Err(ForwardError::InvalidBody(error)) = sent {
            let _ = parts.send(Err(Status::cancelled(error))).await;
        }
        drop(parts);
        report_progress(&mut events, &reporter).await;
    };
    tokio::pin!(task, forward);
    let outcome = tokio::select! {
        // The import can be rejected before the upload finishes.
        outcome = &mut task => outcome,
        () = &mut forward => task.await,
    };
    let outcome = outcome.map_err(|_| Problem::from_failure(&crate::import::Error::Unexpected))?;
    let result = outcome.map_err(crate::api::import_error).map_err(dnc_api::rest::parameter_problem)?;
    Ok(Json(v1::ImportResult { notes: dnc_api::rest::notes(&result.diagnostics), ..result }))
}

/// Returns when the import has ended.
async fn report_progress(events: &mut mpsc::Receiver<Result<v1::ImportEvent, Status>>, reporter: &ProgressReporter) {
    while let Some(event) = events.recv().await {
        if let Ok(v1::ImportEvent { event: Some(v1::import_event::Event::Progress(progress)) }) = event {
            reporter.set(SyncPhase::Importing(progress.phase()).as_str(), progress.done, progress.total);
        }
    }
}

/// Forwards the request body as a single file.
async fn send_body(parts: &PartSender, header: v1::ImportHeader, name: String, body: Body) -> Result<(), ForwardError> {
    send_part(parts, Part::Header(header)).await?;
    send_part(parts, Part::File(v1::ImportFile { name })).await?;
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|_| ForwardError::InvalidBody("the request body ended unexpectedly".into()))?;
        send_chunks(parts, chunk).await?;
    }
    Ok(())
}

/// Forwards each form field as a file.
async fn send_form(parts: &PartSender, header: v1::ImportHeader, mut form: Multipart) -> Result<(), ForwardError> {
    send_part(parts, Part::Header(header)).await?;
    while let Some(mut field) = form.next_field().await.map_err(|error| invalid_form(&error))? {
        send_part(parts, Part::File(v1::ImportFile { name: file_name(&field)? })).await?;
        while let Some(chunk) = field.chunk().await.map_err(|error| invalid_form(&error))? {
            send_chunks(parts, chunk).await?;
        }
    }
    Ok(())
}

fn file_name(field: &Field<'_>) -> Result<String, ForwardError> {
    let name = field.file_name().map(str::to_owned);
    name.ok_or_else(|| {
        ForwardError::InvalidBody("every form field must be a file; send import options as query parameters".into())
    })
}

fn invalid_form(_: &MultipartError) -> ForwardError {
    ForwardError::InvalidBody("the multipart form is truncated or malformed".into())
}

async fn send_chunks(parts: &PartSender, mut bytes: Bytes) -> Result<(), ForwardError> {
    while !bytes.is_empty() {
        let chunk = bytes.split_to(bytes.len().min(MAX_CHUNK_BYTES));
        send_part(parts, Part::Chunk(chunk)).await?;
    }
    Ok(())
}

async fn send_part(parts: &PartSender, part: Part) -> Result<(), ForwardError> {
    let sent = parts.send(Ok(v1::ImportRequest { part: Some(part) })).await;
    sent.map_err(|SendError(_)| ForwardError::ReceiverClosed)
}

fn is_form(headers: &HeaderMap) -> bool {
    let value = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let media_type = value.split(';').next().unwrap_or_default().trim();
    media_type.eq_ignore_ascii_case("multipart/form-data")
}

/// Returns the `Content-Length` header, or 0 if it is missing or invalid.
fn content_length(headers: &HeaderMap) -> u64 {
    let value = headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
    value.and_then(|text| text.parse().ok()).unwrap_or(0)
}

// === impl ImportParams ===

impl ImportParams {
    fn to_header(&self, total_bytes: u64) -> v1::ImportHeader {
        let covers = self.covers.split(',').map(str::trim).filter(|area| !area.is_empty());
        v1::ImportHeader {
            registry: self.registry.clone(),
            list_date: self.list_date.clone(),
            covers: covers.map(str::to_owned).collect(),
            covers_everywhere: self.everywhere,
            max_bad_lines: self.max_bad_lines,
            total_bytes,
            format: self.format.clone(),
            mapping: self.mapping.clone(),
            csv_column: self.csv_column.clone(),
            column: self.column.clone(),
            ignore_column: self.ignore_column.clone(),
            r#where: self.filters.clone(),
            header_row: self.header_row,
            sheet: self.sheet.clone(),
            default_country: self.default_country,
            national_digits: self.national_digits,
            force: self.force,
            add: self.add,
            remove: self.remove,
            confirm_unchanged: self.confirm_unchanged,
            dry_run: self.dry_run,
            rejects: self.rejects,
        }
    }
}
