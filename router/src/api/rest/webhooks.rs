//! Inbound webhooks.

use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State as Shared};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_core::webhook::Provider;
use dnc_events::Error;
use dnc_events::webhooks::Request;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::NameText;
use super::problem::Problem;
use crate::api::state::State;

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(receive))
}

/// Receives text messages from Twilio, Telnyx or Bandwidth, and records STOP messages as opt-outs.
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
        (status = 200, description = "Twilio: any opt-outs are recorded. The empty TwiML response sends no \
            reply.", body = String, content_type = "text/xml"),
        (status = 204, description = "Telnyx and Bandwidth: any opt-outs are recorded."),
        (status = 401, description = "The webhook does not exist, or the request is not signed with its secret."),
        (status = 409, description = "The webhook's secret cannot be decrypted, or the opt-out registry accepts no \
            new entries."),
    )
)]
async fn receive(
    Shared(state): Shared<State>,
    path: Result<Path<(String, String)>, PathRejection>,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let (tenant, name) = path.map(|Path(names)| names).unwrap_or_default();
    match state.webhooks.receive(&tenant, &name, Request { headers: &headers, body: &body }).await {
        Ok(Provider::Twilio) => ([(header::CONTENT_TYPE, "text/xml")], "<Response/>").into_response(),
        Ok(_) => StatusCode::NO_CONTENT.into_response(),
        // Bandwidth shows its password only when it is asked for it.
        Err(why @ Error::NotSigned) => {
            ([(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"dnc\""))], Problem::of(&why))
                .into_response()
        }
        Err(why) => Problem::of(&why).into_response(),
    }
}
