//! Inbound webhooks.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{NameText, Problem};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::webhooks::{Reply, Request};
use crate::{Error, EventsApi};

/// The routes.
pub fn routes() -> OpenApiRouter<Arc<EventsApi>> {
    OpenApiRouter::new().routes(routes!(receive))
}

/// Receives text messages from Twilio, Telnyx or Bandwidth, and records opt-outs and replies that need a review.
///
/// No API key is needed. The request is authenticated with the webhook's secret, using the provider's own scheme.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/inbound/{tenant}/{name}",
    operation_id = "receive_messages",
    tag = "event",
    params(("tenant" = NameText, Path, description = "The tenant that owns the webhook."), ("name" = NameText, Path, description = "The webhook name.")),
    request_body(content((Object = "application/json"), (Object = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "Twilio: any opt-outs are recorded. The TwiML is empty, or that of \
            the URL that requests are forwarded to.", body = String, content_type = "text/xml"),
        (status = 204, description = "Telnyx and Bandwidth: any opt-outs are recorded."),
        (status = 401, description = "The webhook does not exist, or the request is not signed with its secret."),
        (status = 409, description = "The webhook's secret cannot be decrypted, or the opt-out registry accepts no \
            new entries."),
    )
)]
async fn receive(
    State(api): State<Arc<EventsApi>>,
    path: Result<Path<(String, String)>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let (tenant, name) = path.map(|Path(names)| names).unwrap_or_default();
    let why = match api.webhooks.receive(&tenant, &name, Request { headers: &headers, body: &body }).await {
        Ok(Reply::Twiml(twiml)) => return ([(header::CONTENT_TYPE, "text/xml")], twiml).into_response(),
        Ok(Reply::Empty) => return StatusCode::NO_CONTENT.into_response(),
        Err(why) => why,
    };
    let mut response = Problem::of(&why).into_response();
    if matches!(why, Error::NotSigned | Error::NeedsPassword) {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"dnc\""));
    }
    response.extensions_mut().insert(Refusal(match why {
        Error::NeedsPassword => None,
        Error::NotSigned => Some("the request is not signed with the webhook's secret".into()),
        why => Some(why.to_string()),
    }));
    response
}

/// Why a request was rejected; `None` for the challenge that starts every request of Bandwidth.
#[derive(Clone)]
struct Refusal(Option<String>);

/// The rest of a path to an inbound webhook.
pub fn inbound_path(path: &str) -> Option<String> {
    path.strip_prefix("/api/v1/dnc/inbound/").map(String::from)
}

/// Counts a failed request to an inbound webhook, whichever layer has rejected it.
pub fn count_refusal(api: &EventsApi, path: &str, response: &Response) {
    let why = match (response.extensions().get::<Refusal>(), response.status()) {
        (Some(Refusal(why)), _) => why.clone(),
        (None, StatusCode::METHOD_NOT_ALLOWED) => Some("the request is not a POST".into()),
        (None, status) => (status.as_u16() >= 400).then(|| format!("the request was rejected with {status}")),
    };
    let (tenant, name) = path.split_once('/').unwrap_or((path, ""));
    if let Some(why) = why {
        api.webhooks.note_refusal(tenant, name, why);
    }
}
