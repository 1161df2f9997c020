//! One GET that returns one word, for the dial plans of Asterisk, FreeSWITCH, Kamailio and OpenSIPS.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dnc_core::number::PhoneNumber;
use dnc_pipeline::CallDetails;
use dnc_proto::v1::CallOptions;
use dnc_wire::DialOutcome;
use dnc_wire::dialed::{self, DialPrefix};
use percent_encoding::percent_decode_str;

use super::exchange::Exchange;
use crate::admission::truncate_id;
use crate::error::AdapterError;

pub const PATH: &str = "/switch/check";
const PARAMS: &[&str] = &[
    "number",
    "key",
    "tenant",
    "prefix",
    "brand",
    "campaign",
    "call_id",
    "checked_by",
    "channel",
    "purpose",
    "technology",
    "state",
    "zip",
    "time_zone",
];

pub async fn respond(exchange: &mut Exchange<'_>) -> Response {
    let (status, outcome) = match check(exchange).await {
        Ok(outcome) => (StatusCode::OK, outcome),
        Err(error) => {
            let status = exchange.record_error(&error);
            (if error.outcome == DialOutcome::Error { status } else { StatusCode::OK }, error.outcome)
        }
    };
    (status, outcome.as_str()).into_response()
}

async fn check(exchange: &mut Exchange<'_>) -> Result<DialOutcome, AdapterError> {
    exchange.read_query()?;
    // A misspelled `tenant` would check against another tenant's opt-outs.
    if !exchange.params.has_only(PARAMS) {
        return Err(AdapterError::invalid(format!("unknown or repeated parameter; expected {}", PARAMS.join(", "))));
    }
    let ticket = exchange.record_tenant(exchange.integrations.admit_call(exchange.client())?);
    let params = &exchange.params;
    let in_path = exchange.head.uri.path()[PATH.len()..].trim_matches('/');
    let text = match params.first(&["number"]) {
        None => percent_decode_str(in_path).decode_utf8_lossy(),
        Some(text) if in_path.is_empty() => text.into(),
        Some(_) => return Err(AdapterError::invalid("the number is in both the path and the query")),
    };
    let number = called_number(&text, params.text("prefix"))?;
    let result = ticket.context(call_details(|name| params.text(name)))?.check_call(number).await?;
    exchange.set_reason(result.evaluation.evaluation());
    Ok(result.verdict().into())
}

/// Parses a number, given a comma-separated list of dial prefixes.
pub fn called_number(text: &str, prefixes: &str) -> Result<PhoneNumber, AdapterError> {
    let prefixes = DialPrefix::parse_list(prefixes).map_err(|error| AdapterError::invalid(error.to_string()))?;
    dialed::parse(text, &prefixes).map_err(AdapterError::not_a_number)
}

/// The details of a call, from fields with the names that the REST API uses.
pub fn call_details<'a>(field: impl Fn(&str) -> &'a str) -> CallDetails {
    let options = CallOptions {
        channel: field("channel").into(),
        purpose: field("purpose").into(),
        technology: field("technology").into(),
        state: field("state").into(),
        zip: field("zip").into(),
        time_zone: field("time_zone").into(),
    };
    CallDetails {
        call_id: truncate_id(field("call_id")),
        checked_by: truncate_id(field("checked_by")),
        brand: field("brand").into(),
        campaign: field("campaign").into(),
        options: (options != CallOptions::default()).then_some(options),
        ..CallDetails::default()
    }
}
