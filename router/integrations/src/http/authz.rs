//! External authorization for Envoy, Istio and nginx: allows or denies a call to the number in the `x-dnc-number`
//! header.
//!
//! A proxy can be configured to allow a request after an error, but never after a denial, so every failure is a 403.
//! The path and query belong to the proxied request, and are ignored.

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use dnc_pipeline::GateDecision;
use dnc_proto::API_KEY;
use dnc_wire::DialOutcome;

use super::exchange::Exchange;
use super::switch::{call_details, called_number};
use crate::error::AdapterError;

const HEADER_PREFIX: &str = "x-dnc-";

pub async fn respond(exchange: &mut Exchange<'_>) -> Response {
    let (allowed, outcome) = gate(exchange).await.unwrap_or_else(|error| {
        exchange.record_error(&error);
        (false, error.outcome)
    });
    let verdict = [("dnc-verdict", outcome.as_str())];
    (status(allowed), verdict, if allowed { "" } else { outcome.as_str() }).into_response()
}

pub fn status(allowed: bool) -> StatusCode {
    if allowed { StatusCode::OK } else { StatusCode::FORBIDDEN }
}

async fn gate(exchange: &mut Exchange<'_>) -> Result<(bool, DialOutcome), AdapterError> {
    if is_ambiguous(&exchange.head.headers) {
        return Err(AdapterError::invalid("x-api-key or an x-dnc- header is repeated, or is not UTF-8"));
    }
    let ticket = exchange.record_tenant(exchange.integrations.admit_call(exchange.client())?);
    let field = |name: &str| {
        let value = exchange.header(&format!("{HEADER_PREFIX}{}", name.replace('_', "-")));
        value.and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    };
    if field("number").is_empty() {
        return Err(AdapterError::invalid("the header x-dnc-number is missing"));
    }
    let number = called_number(field("number"), field("prefix"))?;
    let GateDecision { allowed, result } = ticket.context(call_details(field))?.gate(number).await?;
    exchange.set_reason(result.evaluation.evaluation());
    Ok((allowed, result.verdict().into()))
}

/// Whether a header is repeated or not UTF-8, so that the upstream service could read it differently.
fn is_ambiguous(headers: &HeaderMap) -> bool {
    let mut names = headers.keys().filter(|name| name.as_str().starts_with(HEADER_PREFIX) || *name == API_KEY);
    names.any(|name| headers.get_all(name).iter().count() > 1 || str::from_utf8(headers[name].as_bytes()).is_err())
}
