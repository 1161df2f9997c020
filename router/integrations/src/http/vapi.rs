//! Vapi's `campaign.predial` webhook: the gate, with the contact's number in a JSON body.
//!
//! Every response is 200, and every doubt or failure is `"eligible": false`.

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use dnc_pipeline::GateDecision;
use serde::Deserialize;
use serde_json::json;

use super::exchange::Exchange;
use super::switch::{call_details, called_number};
use crate::error::AdapterError;

const PARAMS: &[&str] = &["key", "tenant", "brand", "campaign", "checked_by", "purpose", "technology"];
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
    let is_eligible = gate(exchange, body).await.unwrap_or_else(|error| {
        exchange.record_error(&error);
        false
    });
    Json(json!({ "eligible": is_eligible })).into_response()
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
    Ok(allowed)
}
