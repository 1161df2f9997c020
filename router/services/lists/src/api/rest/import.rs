//! `POST /api/v1/dnc/import`: list files, as the body itself or as the files of a form, read as they arrive.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::multipart::{Field, Multipart, MultipartError};
use axum::extract::{FromRequest, Request, State};
use axum::http::{HeaderMap, header};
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

/// Pieces of the body that wait for the disk.
const AHEAD: usize = 4;

/// The routes.
pub fn routes() -> OpenApiRouter<Arc<ListsApi>> {
    OpenApiRouter::new().routes(routes!(import))
}

/// What to do with the files.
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
    #[schema(value_type = Vec<String>, format = Binary)]
    file: Vec<Vec<u8>>,
}

/// Parts of an import on their way to whoever loads them.
type Sender = mpsc::Sender<Result<v1::ImportRequest, Status>>;

/// Why no more parts are sent.
enum Stopped {
    /// Nobody takes them any more: the import has ended, and says why itself.
    NotTaken,
    /// The body broke off, or is no form: what has come is not all there is.
    Broken(String),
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
    Params(params): Params<ImportParams>,
    request: Request,
) -> Result<Json<v1::ImportResult>, Problem> {
    let form = is_form(request.headers());
    let header = params.header(if form { 0 } else { content_length(request.headers()) });
    let name = params.file_name;
    if !form && name.is_empty() {
        return Err(Problem::missing(
            "file_name",
            "file_name is required when the body is a single file, because the name can determine the list's coverage",
        ));
    }
    let form = match form {
        true => Ok(Multipart::from_request(request, &())
            .await
            .map_err(|_| Problem::malformed("the body is not a valid multipart form"))?),
        false => Err(request.into_body()),
    };
    let slot = api.imports.slot().map_err(|why| Problem::of(&why))?;
    let (parts, received) = mpsc::channel(AHEAD);
    // The import runs apart from this request: if the caller leaves, it finds out by `_events`, and cleans up.
    let (sender, _events) = mpsc::channel(1);
    let imports = api.imports.clone();
    let running = async move { imports.run(slot, ReceiverStream::new(received), Progress::new(sender)).await };
    let running = tokio::spawn(actor::along(running).in_current_span());
    let sending = async {
        let sent = match form {
            Ok(form) => send_form(&parts, header, form).await,
            Err(body) => send_body(&parts, header, name, body).await,
        };
        if let Err(Stopped::Broken(why)) = sent {
            let _ = parts.send(Err(Status::cancelled(why))).await;
        }
        drop(parts);
    };
    tokio::pin!(running, sending);
    let outcome = tokio::select! {
        // The import can be refused before all has come.
        outcome = &mut running => outcome,
        () = &mut sending => running.await,
    };
    let outcome = outcome.map_err(|_| Problem::of(&crate::import::Error::Unexpected))?;
    let result = outcome.map_err(crate::api::import_error).map_err(dnc_api::rest::parameter_problem)?;
    Ok(Json(v1::ImportResult { notes: dnc_api::rest::notes(&result.diagnostics), ..result }))
}

/// The body is the file.
async fn send_body(parts: &Sender, header: v1::ImportHeader, name: String, body: Body) -> Result<(), Stopped> {
    put(parts, Part::Header(header)).await?;
    put(parts, Part::File(v1::ImportFile { name })).await?;
    let mut pieces = body.into_data_stream();
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|_| Stopped::Broken("the request body ended unexpectedly".into()))?;
        put_bytes(parts, piece).await?;
    }
    Ok(())
}

/// Each field of the form is a file.
async fn send_form(parts: &Sender, header: v1::ImportHeader, mut form: Multipart) -> Result<(), Stopped> {
    put(parts, Part::Header(header)).await?;
    while let Some(mut field) = form.next_field().await.map_err(|why| broken(&why))? {
        put(parts, Part::File(v1::ImportFile { name: file_name(&field)? })).await?;
        while let Some(piece) = field.chunk().await.map_err(|why| broken(&why))? {
            put_bytes(parts, piece).await?;
        }
    }
    Ok(())
}

fn file_name(field: &Field<'_>) -> Result<String, Stopped> {
    let named = field.file_name().map(str::to_owned);
    named.ok_or_else(|| {
        Stopped::Broken("every form field must be a file; send import options as query parameters".into())
    })
}

fn broken(_: &MultipartError) -> Stopped {
    Stopped::Broken("the multipart form is truncated or malformed".into())
}

async fn put_bytes(parts: &Sender, mut bytes: Bytes) -> Result<(), Stopped> {
    while !bytes.is_empty() {
        let piece = bytes.split_to(bytes.len().min(MAX_CHUNK_BYTES));
        put(parts, Part::Chunk(piece)).await?;
    }
    Ok(())
}

async fn put(parts: &Sender, part: Part) -> Result<(), Stopped> {
    let sent = parts.send(Ok(v1::ImportRequest { part: Some(part) })).await;
    sent.map_err(|SendError(_)| Stopped::NotTaken)
}

fn is_form(headers: &HeaderMap) -> bool {
    let given = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let essence = given.split(';').next().unwrap_or_default().trim();
    essence.eq_ignore_ascii_case("multipart/form-data")
}

/// How long the body is; 0 if it does not say.
fn content_length(headers: &HeaderMap) -> u64 {
    let given = headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
    given.and_then(|text| text.parse().ok()).unwrap_or(0)
}

// === impl ImportParams ===

impl ImportParams {
    fn header(&self, total_bytes: u64) -> v1::ImportHeader {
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
