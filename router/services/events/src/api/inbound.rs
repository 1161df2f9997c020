//! The REST endpoint of inbound webhooks, which receive text messages from SMS providers.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_api::Call;
use dnc_api::rest::{NameText, Problem, body};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::webhooks::{InboundRequest, InboundResponse};
use crate::{Error, EventsApi};

/// Returns the route for inbound text messages.
pub fn routes() -> OpenApiRouter<Arc<EventsApi>> {
    OpenApiRouter::new().routes(routes!(receive))
}

/// Receives text messages from Twilio, Telnyx or Bandwidth, or opt-outs from a CRM.
///
/// Records opt-outs, and replies that need a review.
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
        (status = 204, description = "All other senders: any opt-outs are recorded."),
        (status = 401, description = "The webhook does not exist, or the request is not signed with its secret."),
        (status = 409, description = "The webhook's secret cannot be decrypted, or the opt-out registry accepts no \
            new entries."),
    )
)]
async fn receive(
    State(api): State<Arc<EventsApi>>,
    path: Result<Path<(String, String)>, PathRejection>,
    headers: HeaderMap,
    call: Call,
    content: Body,
) -> Result<Response, Response> {
    let ((tenant, name), ticket) = (path.map(|Path(names)| names).unwrap_or_default(), &call.ticket);
    // The request leaves the memory that all clients without a key share as soon as its tenant is known.
    let owner =
        api.webhooks.tenant_by_headers(&tenant, &name, &headers).inspect(|owner| ticket.charge_memory_to(*owner));
    let bytes = body::read(content, call.settings.max_body_bytes, ticket, owner.is_some())
        .await
        .map_err(Problem::into_response)?;
    let request = InboundRequest { headers: &headers, body: &bytes };
    let verified = api.webhooks.authenticate(&tenant, &name, request).await.map_err(rejection)?;
    ticket.charge_memory_to(verified.tenant);
    body::reserve_for_parsing(ticket, &bytes).map_err(Problem::into_response)?;
    Ok(match api.webhooks.receive(verified).await.map_err(rejection)? {
        InboundResponse::Twiml(twiml) => ([(header::CONTENT_TYPE, "text/xml")], twiml).into_response(),
        InboundResponse::Empty => StatusCode::NO_CONTENT.into_response(),
    })
}

fn rejection(error: Error) -> Response {
    let mut response = Problem::from_failure(&error).into_response();
    if matches!(error, Error::InvalidSignature | Error::NeedsPassword) {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"dnc\""));
    }
    response.extensions_mut().insert(RejectionReason(match error {
        Error::NeedsPassword => None,
        Error::InvalidSignature => Some("the request is not signed with the webhook's secret".into()),
        error => Some(error.to_string()),
    }));
    response
}

/// A response extension with the reason for a rejection. `None` for the Basic auth challenge that precedes every
/// Bandwidth request.
#[derive(Clone)]
struct RejectionReason(Option<String>);

/// Returns the `TENANT/NAME` part if `path` addresses an inbound webhook.
pub fn inbound_path(path: &str) -> Option<String> {
    path.strip_prefix(body::INBOUND_PREFIX).map(String::from)
}

/// Counts a failed request to an inbound webhook, whether the handler or a middleware rejected it.
pub fn count_rejection(api: &EventsApi, path: &str, response: &Response) {
    let reason = match (response.extensions().get::<RejectionReason>(), response.status()) {
        (Some(RejectionReason(reason)), _) => reason.clone(),
        (None, StatusCode::METHOD_NOT_ALLOWED) => Some("the request is not a POST".into()),
        (None, status) => (status.as_u16() >= 400).then(|| format!("the request was rejected with {status}")),
    };
    let (tenant, name) = path.split_once('/').unwrap_or((path, ""));
    if let Some(reason) = reason {
        api.webhooks.record_rejection(tenant, name, reason);
    }
}
