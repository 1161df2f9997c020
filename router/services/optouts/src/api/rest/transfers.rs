//! Export and import of opt-outs.

use std::sync::Arc;

use axum::Json;
use axum::body::Body as HttpBody;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{NameText, Params, Problem, Tenant, TenantHeader, media_type};
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1::ImportSuppressionsResponse;
use futures::StreamExt;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::OptOutsApi;
use crate::suppress::{Error, Format, MAX_CHUNK_BYTES};

/// Parameters of an export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ExportParams {
    /// The file format (default: `csv`).
    #[serde(default)]
    #[param(pattern = "^(csv|jsonl)?$")]
    format: String,
    /// The opt-out registry to export (default: all).
    #[serde(default)]
    #[param(value_type = NameText)]
    registry: String,
}

/// Parameters of an import.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ImportParams {
    /// The format of an `application/octet-stream` body (default: `csv`).
    #[serde(default)]
    #[param(pattern = "^(csv|jsonl)?$")]
    format: String,
    /// The opt-out registry to import into (default: the registry named in each entry).
    #[serde(default)]
    #[param(value_type = NameText)]
    registry: String,
}

/// Returns the routes for long-running requests.
pub fn long_routes() -> OpenApiRouter<Arc<OptOutsApi>> {
    OpenApiRouter::new().routes(routes!(export)).routes(routes!(import))
}

/// Parses the `format` parameter, which defaults to CSV.
fn parse_format(name: &str) -> Result<Format, InvalidField> {
    if name.is_empty() { Ok(Format::Csv) } else { name.parse() }
}

/// The format of an import. Some client generators can send a file only as `application/octet-stream`.
fn body_format(media_type: &str, requested: Format) -> Option<Format> {
    if media_type.eq_ignore_ascii_case("application/octet-stream") {
        return Some(requested);
    }
    let formats = [Format::Csv, Format::JsonLines];
    formats.into_iter().find(|format| media_type.eq_ignore_ascii_case(format.media_type()))
}

/// Exports the tenant's active opt-outs, ordered by phone number.
///
/// If the export fails partway, the response ends without its final HTTP chunk.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/suppression/export",
    operation_id = "export_suppressions",
    tag = "suppression",
    params(ExportParams, TenantHeader),
    responses(
        (status = 200, description = "The opt-outs.", content(
            (String = "text/csv"),
            (String = "application/x-ndjson"),
        )),
        (status = 409, description = "The registry is loaded from list files and has no individual entries."),
    )
)]
pub async fn export(
    State(api): State<Arc<OptOutsApi>>,
    Tenant(tenant): Tenant,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let format = parse_format(&params.format).map_err(|error| Problem::field("format", &error))?;
    let export = api.suppressions.export(tenant, format, &params.registry).await;
    let chunks = export.map_err(Problem::in_parameters)?.into_stream();
    let media_type = format!("{}; charset=utf-8", format.media_type());
    Ok(([(header::CONTENT_TYPE, media_type)], HttpBody::from_stream(chunks)).into_response())
}

/// Imports an opt-out export. Entries keep their IDs and timestamps, so the import is idempotent.
///
/// Entries are written as they arrive. If the import fails, the entries already written remain.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/import",
    operation_id = "import_suppressions",
    tag = "suppression",
    params(ImportParams, TenantHeader),
    request_body(content(
        (String = "text/csv"),
        (String = "application/x-ndjson"),
        (inline(dnc_api::rest::Binary) = "application/octet-stream"),
    )),
    responses(
        (status = 200, description = "The result of the import.", body = ImportSuppressionsResponse),
        (status = 409, description = "The registry is loaded from list files, or accepts no new entries."),
    )
)]
pub async fn import(
    State(api): State<Arc<OptOutsApi>>,
    Tenant(tenant): Tenant,
    Params(params): Params<ImportParams>,
    headers: HeaderMap,
    body: HttpBody,
) -> Result<Json<ImportSuppressionsResponse>, Problem> {
    let requested = parse_format(&params.format).map_err(|error| Problem::field("format", &error))?;
    let format = body_format(media_type(&headers), requested)
        .ok_or_else(|| Problem::wrong_media_type("text/csv, application/x-ndjson or application/octet-stream"))?;
    let chunks = body.into_data_stream().map(|chunk| match chunk {
        // A single read from a connection is far smaller than this limit.
        Ok(chunk) if chunk.len() <= 16 * MAX_CHUNK_BYTES => Ok(chunk),
        Ok(_) => Err(Error::Invalid(InvalidField::new("body", "a chunk is too large"))),
        Err(_) => Err(Error::ImportStopped { reason: "the request body ended unexpectedly".into(), imported: 0 }),
    });
    let result = api.suppressions.import(tenant, format, &params.registry, chunks).await;
    Ok(Json(result.map_err(Problem::in_parameters)?))
}

#[cfg(test)]
mod tests {
    use super::{body_format, parse_format};

    #[test]
    fn octet_stream_import_defaults_to_csv() {
        for (media_type, name, expected) in [
            ("application/octet-stream", "", Some("text/csv")),
            ("application/octet-stream", "jsonl", Some("application/x-ndjson")),
            ("application/octet-stream", "xml", None),
            ("application/x-ndjson", "", Some("application/x-ndjson")),
            ("application/json", "csv", None),
        ] {
            assert_eq!(
                parse_format(name)
                    .ok()
                    .and_then(|requested| body_format(media_type, requested))
                    .map(super::Format::media_type),
                expected,
                "{media_type} {name}"
            );
        }
    }
}
