//! Endpoints for the web console's Integrations page: the enabled listeners, and how each would respond to a check.

use axum::Json;
use axum::response::{IntoResponse, Response};
use dnc_pipeline::CallDetails;
use dnc_wire::{DialOutcome, sip};
use serde_json::{Value, json};

use super::exchange::{self, Exchange};
use super::rows::{self, Format, RowResult};
use super::{authz, switch};
use crate::admission::READ_ENDPOINT;
use crate::error::AdapterError;

pub fn respond(result: Result<Value, AdapterError>) -> Response {
    match result {
        Ok(value) => Json(value).into_response(),
        Err(error) => (exchange::status(error.kind), Json(json!({"detail": error.message}))).into_response(),
    }
}

pub async fn status(exchange: &mut Exchange<'_>) -> Result<Value, AdapterError> {
    exchange.read_query()?;
    let settings = exchange.integrations.settings();
    let status = json!({
        "on_rest_port": settings.options.on_rest_port,
        "http": settings.listeners.http,
        "resp": settings.listeners.resp,
        "sip": settings.listeners.sip,
        "sip_tls": settings.listeners.sip_tls,
        "resp_sets": settings.resp.sets,
        "allow_removal": settings.options.allow_removal,
        "needs_key": settings.needs_key,
    });
    Ok(exchange.integrations.admit(exchange.client(), &READ_ENDPOINT)?.run(async { status }).await?)
}

/// Makes one real check. It does not go through the listeners, and ignores rollouts and the settings of SIP peers.
pub async fn test(exchange: &mut Exchange<'_>) -> Result<Value, AdapterError> {
    exchange.read_query()?;
    let ticket = exchange.record_tenant(exchange.integrations.admit_call(exchange.client())?);
    let text = exchange.params.text("number");
    let number = switch::called_number(text, "")?;
    let result = ticket.context(CallDetails::default())?.check(number).await?;
    let (outcome, mut row) = (DialOutcome::from(result.verdict()), Vec::new());
    for entry in rows::entries(text).take(1) {
        Format::new("", "").write(entry, RowResult::Checked(number, result.evaluation.evaluation()), &mut row);
    }
    let is_clear = outcome == DialOutcome::Clear;
    let sip_status = if is_clear { crate::sip::REDIRECT } else { crate::sip::DECLINE };
    Ok(json!({
        "verdict": outcome.as_str(),
        "switch": outcome.as_str(),
        "authz": authz::status(is_clear).as_str(),
        "dncscrub": String::from_utf8_lossy(&row).trim_end(),
        "resp": u8::from(!is_clear).to_string(),
        "sip": format!("{sip_status} {}", sip::reason_phrase(sip_status)),
    }))
}
