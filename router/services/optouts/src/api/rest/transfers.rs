//! Export and import of opt-outs.

use std::sync::Arc;

use axum::Json;
use axum::body::Body as HttpBody;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{NameText, Params, Problem, Tenant, TenantHeader, essence};
use dnc_core::failure::Invalid;
use dnc_proto::v1::ImportSuppressionsResponse;
use futures::StreamExt;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::OptOutsApi;
use crate::suppress::{Error, Format, MAX_PIECE};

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

/// The routes of what takes long.
pub fn long_routes() -> OpenApiRouter<Arc<OptOutsApi>> {
    OpenApiRouter::new().routes(routes!(export)).routes(routes!(import))
}

/// Reads the `format` parameter.
fn named_format(name: &str) -> Result<Format, Invalid> {
    if name.is_empty() { Ok(Format::Csv) } else { name.parse() }
}

/// The format of an import. Some client generators can send a file only as `application/octet-stream`.
fn body_format(media_type: &str, named: Format) -> Option<Format> {
    if media_type.eq_ignore_ascii_case("application/octet-stream") {
        return Some(named);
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
    let format = named_format(&params.format).map_err(|why| Problem::field("format", &why))?;
    let export = api.suppressions.export(tenant, format, &params.registry).await;
    let pieces = export.map_err(Problem::in_parameters)?.into_stream();
    let media_type = format!("{}; charset=utf-8", format.media_type());
    Ok(([(header::CONTENT_TYPE, media_type)], HttpBody::from_stream(pieces)).into_response())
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
    let named = named_format(&params.format).map_err(|why| Problem::field("format", &why))?;
    let format = body_format(essence(&headers), named)
        .ok_or_else(|| Problem::wrong_media_type("text/csv, application/x-ndjson or application/octet-stream"))?;
    let pieces = body.into_data_stream().map(|piece| match piece {
        // What one read of a connection brings is far smaller.
        Ok(piece) if piece.len() <= 16 * MAX_PIECE => Ok(piece),
        Ok(_) => Err(Error::Invalid(Invalid::new("body", "a chunk is too large"))),
        Err(_) => Err(Error::Stopped { why: "the request body ended unexpectedly".into(), done: 0 }),
    });
    let done = api.suppressions.import(tenant, format, &params.registry, pieces).await;
    Ok(Json(done.map_err(Problem::in_parameters)?))
}

#[cfg(test)]
mod tests {
    use super::{body_format, named_format};

    #[test]
    fn a_binary_import_is_csv_unless_its_format_is_named() {
        for (media_type, name, expected) in [
            ("application/octet-stream", "", Some("text/csv")),
            ("application/octet-stream", "jsonl", Some("application/x-ndjson")),
            ("application/octet-stream", "xml", None),
            ("application/x-ndjson", "", Some("application/x-ndjson")),
            ("application/json", "csv", None),
        ] {
            assert_eq!(
                named_format(name).ok().and_then(|named| body_format(media_type, named)).map(super::Format::media_type),
                expected,
                "{media_type} {name}"
            );
        }
    }
}
