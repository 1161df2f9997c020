//! External authorization for Envoy, Istio and nginx: the gate, with the number in a header.
//!
//! A proxy can be set to allow a request after an error, but never after a denial, so every failure is a 403. The path and the query
//! are those of the proxy's own client, and are ignored.

use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use dnc_pipeline::GateDecision;
use dnc_proto::API_KEY;
use dnc_wire::Outcome;

use super::exchange::Exchange;
use super::switch::{call_details, called_number};
use crate::refusal::Refusal;

const PREFIX: &str = "x-dnc-";

pub async fn respond(exchange: &mut Exchange<'_>) -> Response {
    let (passes, outcome) = gate(exchange).await.unwrap_or_else(|refusal| {
        exchange.refuse(&refusal);
        (false, refusal.outcome)
    });
    let verdict = [("dnc-verdict", outcome.as_str())];
    (status(passes), verdict, if passes { "" } else { outcome.as_str() }).into_response()
}

pub fn status(passes: bool) -> StatusCode {
    if passes { StatusCode::OK } else { StatusCode::FORBIDDEN }
}

async fn gate(exchange: &mut Exchange<'_>) -> Result<(bool, Outcome), Refusal> {
    if is_ambiguous(&exchange.head.headers) {
        return Err(Refusal::invalid("x-api-key or an x-dnc- header is repeated, or is not UTF-8"));
    }
    let ticket = exchange.admitted(exchange.integrations.admit_call(exchange.client())?);
    let field = |name: &str| {
        let value = exchange.header(&format!("{PREFIX}{}", name.replace('_', "-")));
        value.and_then(|value| str::from_utf8(value).ok()).unwrap_or_default()
    };
    if field("number").is_empty() {
        return Err(Refusal::invalid("the header x-dnc-number is missing"));
    }
    let number = called_number(field("number"), field("prefix"))?;
    let GateDecision { passes, answer } = ticket.context(call_details(field))?.gate(number).await?;
    exchange.explain(answer.judged.judgement());
    Ok((passes, answer.verdict().into()))
}

/// Whether the upstream service could read a header differently.
fn is_ambiguous(headers: &HeaderMap) -> bool {
    let mut names = headers.keys().filter(|name| name.as_str().starts_with(PREFIX) || *name == API_KEY);
    names.any(|name| headers.get_all(name).iter().count() > 1 || str::from_utf8(headers[name].as_bytes()).is_err())
}
