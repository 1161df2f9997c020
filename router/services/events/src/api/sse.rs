//! Streams events over HTTP as server-sent events (SSE).

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_api::Call;
use dnc_api::rest::{Problem, Tenant, TenantHeader, parameter_problem};
use dnc_proto::v1;
use futures::StreamExt;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::EventsApi;
use crate::api::subscriber::Subscriber;

/// Returns the SSE route, with the event schema for the OpenAPI document.
pub fn routes() -> OpenApiRouter<Arc<EventsApi>> {
    #[derive(OpenApi)]
    #[openapi(components(schemas(super::schema::CloudEvent)))]
    struct Schemas;

    OpenApiRouter::with_openapi(Schemas::openapi()).routes(routes!(subscribe))
}

/// The media type of server-sent events.
const EVENT_STREAM: &str = "text/event-stream";

/// Whether a request is for the event stream, and accepts only that, as a browser's `EventSource` does.
pub fn is_event_source(request: &Request) -> bool {
    request.uri().path() == "/api/v1/dnc/events"
        && request.headers().get(header::ACCEPT).is_some_and(|accepted| accepted == EVENT_STREAM)
}

/// An `EventSource` never reconnects after an error status, so this turns a temporary error into an empty stream with a
/// retry delay.
pub fn retry_if_temporary(response: Response) -> Response {
    if !matches!(response.status().as_u16(), 408 | 429 | 502..=504) {
        return response;
    }
    let (mut head, _) = response.into_parts();
    let seconds = head.headers.remove(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let body = format!(": {}\nretry: {}\n\n", head.status, seconds.unwrap_or(1).clamp(1, 60) * 1_000);
    head.status = StatusCode::OK;
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    Response::from_parts(head, body.into())
}

/// Parses the query string, or returns `None` for an unknown parameter. Filter parameters may repeat, and may be
/// comma-separated lists, except `phone_patterns`, because a pattern can contain commas.
fn parse_query(query: &str) -> Option<v1::SubscribeRequest> {
    let (mut filter, mut cursor) = (v1::EventFilter::default(), String::new());
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        let items = value.split(',').filter(|item| !item.is_empty()).map(String::from);
        match &*name {
            "event_types" => filter.event_types.extend(items),
            "providers" => filter.providers.extend(items),
            "severities" => filter.severities.extend(items),
            "phone_patterns" => filter.phone_patterns.extend((!value.is_empty()).then(|| value.to_string())),
            "cursor" => cursor = value.to_string(),
            _ => return None,
        }
    }
    Some(v1::SubscribeRequest { filter: Some(filter), cursor })
}

/// Streams events as server-sent events (SSE).
///
/// Each event is a CloudEvent, and its `id` line is its cursor. A browser that reconnects with `Last-Event-ID` resumes
/// where it left off. With `Accept: text/event-stream`, a temporary fault is a 200 with only a `retry` line. The schema
/// `CloudEvent` describes the events.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/events",
    operation_id = "subscribe_events",
    tag = "event",
    params(
        ("event_types" = Option<Vec<String>>, Query, description = "Event types, such as `dnc.number.suppressed`. \
            Default: all except check events."),
        ("phone_patterns" = Option<Vec<String>>, Query, description = "Regular expressions that match the phone \
            number in E.164 format."),
        ("providers" = Option<Vec<String>>, Query, description = "Registries, by name or type."),
        ("severities" = Option<Vec<String>>, Query, description = "`LOW`, `MEDIUM`, `HIGH` or `CRITICAL`."),
        ("cursor" = Option<String>, Query, description = "The cursor of the last event that you processed. If \
            omitted, the stream starts with new events."),
        ("Last-Event-ID" = Option<String>, Header, description = "Same as `cursor`, and takes precedence over it."),
        TenantHeader,
    ),
    responses(
        (status = 200, description = "The event stream.", body = String, content_type = "text/event-stream"),
        (status = 409, description = "The cursor is from another cluster, or not all cluster members support events \
            yet."),
    )
)]
async fn subscribe(
    State(api): State<Arc<EventsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let mut request = parse_query(&query.unwrap_or_default()).ok_or_else(|| {
        Problem::malformed(
            "unknown query parameter; expected event_types, phone_patterns, providers, severities or cursor",
        )
    })?;
    if let Some(last_id) = headers.get("last-event-id").filter(|last_id| !last_id.is_empty()) {
        request.cursor = String::from_utf8_lossy(last_id.as_bytes()).into();
    }
    let subscriber = Subscriber::new(&api.events, &call, tenant, "sse").map_err(parameter_problem)?;
    let messages = subscriber.stream(&request).await.map_err(Problem::in_parameters)?;
    // Omit the `event` line, so that the client's `onmessage` handler receives every type.
    let lines =
        messages.map(|message| Ok::<_, Infallible>(format!("id: {}\ndata: {}\n\n", message.cursor, message.json())));
    let headers = [(header::CONTENT_TYPE.as_str(), EVENT_STREAM), ("x-accel-buffering", "no")];
    Ok((headers, Body::from_stream(lines)).into_response())
}
