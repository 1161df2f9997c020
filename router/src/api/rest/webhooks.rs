//! Webhooks over REST, and the door of those that come in.

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State as Shared};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dnc_core::webhook::Provider;
use dnc_events::Error;
use dnc_events::webhooks::Request;
use dnc_proto::v1;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::{NameText, TenantHeader};
use super::problem::Problem;
use super::read::{Body, NamePath, Tenant};
use crate::api::state::State;

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(list, create)).routes(routes!(update, delete)).routes(routes!(receive))
}

/// The tenant's webhooks, and how each stands.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/webhooks",
    operation_id = "list_webhooks",
    tag = "event",
    params(TenantHeader),
    responses((status = 200, description = "All of them.", body = v1::ListWebhooksResponse))
)]
async fn list(Shared(state): Shared<State>, Tenant(tenant): Tenant) -> Result<Json<v1::ListWebhooksResponse>, Problem> {
    state.webhooks.list(tenant).await.map(Json).map_err(Problem::in_parameters)
}

/// Makes a webhook.
///
/// With a `provider` it takes text messages in, and else it sends events to `url`. A secret that is made is shown this once.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/webhooks",
    operation_id = "create_webhook",
    tag = "event",
    params(TenantHeader),
    request_body = v1::CreateWebhookRequest,
    responses(
        (status = 201, description = "It is made.", body = v1::CreatedWebhook),
        (status = 409, description = "The name is taken, there are too many, or the router has no key to encrypt the secret with."),
    )
)]
async fn create(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Body(asked): Body<v1::CreateWebhookRequest>,
) -> Result<(StatusCode, Json<v1::CreatedWebhook>), Problem> {
    Ok((StatusCode::CREATED, Json(state.webhooks.create(tenant, asked).await.map_err(Problem::in_body)?)))
}

/// Pauses or resumes a webhook, or changes its URL or its secret.
#[utoipa::path(
    patch,
    path = "/api/v1/dnc/webhooks/{name}",
    operation_id = "update_webhook",
    tag = "event",
    params(("name" = NameText, Path, description = "The webhook."), TenantHeader),
    request_body = v1::UpdateWebhookRequest,
    responses(
        (status = 200, description = "How it is now.", body = v1::CreatedWebhook),
        (status = 409, description = "Somebody else has changed it meanwhile."),
    )
)]
async fn update(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    NamePath(name): NamePath,
    Body(asked): Body<v1::UpdateWebhookRequest>,
) -> Result<Json<v1::CreatedWebhook>, Problem> {
    state.webhooks.update(tenant, v1::UpdateWebhookRequest { name, ..asked }).await.map(Json).map_err(Problem::in_body)
}

/// Deletes a webhook.
#[utoipa::path(
    delete,
    path = "/api/v1/dnc/webhooks/{name}",
    operation_id = "delete_webhook",
    tag = "event",
    params(("name" = NameText, Path, description = "The webhook."), TenantHeader),
    responses((status = 204, description = "It is gone."))
)]
async fn delete(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    NamePath(name): NamePath,
) -> Result<StatusCode, Problem> {
    state.webhooks.delete(tenant, name).await.map(|_| StatusCode::NO_CONTENT).map_err(Problem::in_parameters)
}

/// Takes text messages from Twilio, Telnyx or Bandwidth; a STOP becomes an opt-out.
///
/// It needs no API key: the request is signed with the webhook's secret, as its provider does that.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/inbound/{tenant}/{name}",
    operation_id = "receive_messages",
    tag = "event",
    params(("tenant" = NameText, Path, description = "Whose webhook."), ("name" = NameText, Path, description = "The webhook.")),
    request_body(content((Object = "application/json"), (Object = "application/x-www-form-urlencoded"))),
    responses(
        (status = 200, description = "The opt-outs in it are acknowledged. Twilio is told to answer nothing.", body = String, content_type = "text/xml"),
        (status = 204, description = "The same for the other providers."),
        (status = 401, description = "There is no such webhook, or the request is not signed with its secret."),
        (status = 409, description = "The secret does not open, or the registry of opt-outs takes none."),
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
