//! Vapi's `campaign.predial` webhook: the gate, with the contact's number in a JSON body.
//!
//! Every doubt or failure is `"eligible": false`, with status 200. With `errors=true`, a failure has its own status, so that
//! Vapi records the contact as failed instead of skipped. It places no call either way.

use axum::Json;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dnc_core::base::failure::FailureKind;
use dnc_core::verdict::{Cause, Verdict};
use dnc_pipeline::GateDecision;
use serde::Deserialize;
use serde_json::json;

use super::exchange::Exchange;
use super::switch::{call_details, called_number};
use crate::error::AdapterError;

const PARAMS: &[&str] = &["key", "tenant", "brand", "campaign", "checked_by", "purpose", "technology", "errors"];
const PREDIAL: &str = "campaign.predial";

#[derive(Deserialize)]
struct ServerMessage {
    message: Message,
}

#[derive(Deserialize)]
struct Message {
    r#type: String,
    contact: Option<Person>,
    customer: Option<Person>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Person {
    id: Option<String>,
    number: Option<String>,
    sip_uri: Option<String>,
}

pub async fn respond(exchange: &mut Exchange<'_>, body: Body) -> Response {
    let (status, is_eligible) = match gate(exchange, body).await {
        Ok(is_eligible) => (StatusCode::OK, is_eligible),
        Err(error) => (exchange.record_error(&error), false),
    };
    let status = if wants_errors(exchange) { status } else { StatusCode::OK };
    (status, Json(json!({ "eligible": is_eligible }))).into_response()
}

fn wants_errors(exchange: &Exchange<'_>) -> bool {
    exchange.params.text("errors") == "true"
}

async fn gate(exchange: &mut Exchange<'_>, body: Body) -> Result<bool, AdapterError> {
    let body = exchange.read_post(body).await?;
    // A misspelled `tenant` would check against another tenant's opt-outs.
    if !exchange.params.has_only(PARAMS) {
        return Err(AdapterError::invalid(format!("unknown or repeated parameter; expected {}", PARAMS.join(", "))));
    }
    let ticket = exchange.record_tenant(exchange.integrations.admit_call(exchange.client())?);
    let parsed = exchange.reservation.parse(async { serde_json::from_slice(&body) }).await;
    let ServerMessage { message } =
        parsed.map_err(|_| AdapterError::invalid("the body is not a server message of Vapi"))?;
    // A campaign sends its other messages to the same URL.
    if message.r#type != PREDIAL {
        return Ok(false);
    }
    let contact = message.contact.ok_or_else(|| AdapterError::invalid("message.contact is missing"))?;
    // Without a country code, Vapi could dial another number than the one that is checked.
    let text = contact.number.filter(|number| number.starts_with('+'));
    let text =
        text.ok_or_else(|| AdapterError::invalid("message.contact.number must start with + and a country code"))?;
    let number = called_number(&text, "")?;
    for other in message.customer.into_iter().flat_map(|customer| [customer.number, customer.sip_uri]).flatten() {
        if !other.is_empty() && called_number(&other, "").ok() != Some(number) {
            return Err(AdapterError::invalid("message.customer has another number than message.contact"));
        }
    }
    let field = |name: &str| match (name, exchange.params.text(name)) {
        ("call_id", _) => contact.id.as_deref().unwrap_or_default(),
        ("channel", _) => "voice",
        ("technology", "") => "ai_voice",
        (_, value) => value,
    };
    let GateDecision { allowed, result } = ticket.context(call_details(field))?.gate(number).await?;
    exchange.set_reason(result.evaluation.evaluation());
    if result.evaluation.evaluation().verdict == Verdict::Unknown(Cause::Unavailable) && wants_errors(exchange) {
        return Err(AdapterError::new(FailureKind::Unavailable, "the number cannot be checked now"));
    }
    Ok(allowed)
}
