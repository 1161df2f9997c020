//! VICIdial's Dispo (disposition) Call URL: records an opt-out when an agent gives a call a do-not-call status.
//!
//! VICIdial can append fields of its own, so unknown parameters are ignored.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use dnc_core::number::PhoneNumber;
use dnc_optouts::suppress::Addition;
use dnc_pipeline::Rejection;

use super::exchange::Exchange;
use super::params::Params;
use super::switch::called_number;
use crate::admission::truncate_id;
use crate::error::AdapterError;

const SOURCE: &str = "VICIdial";
/// The statuses that VICIdial's DNC.COM filter gives a lead that is clean, exempt, unverified or invalid.
const FILTER_STATUSES: [&str; 4] = ["CDNCCM", "ODNCCM", "BDNCCM", "IDNCCM"];
/// The trunk prefixes other than 0, by country code.
const OTHER_TRUNK_PREFIXES: [(u16, &str); 7] =
    [(7, "8"), (36, "06"), (370, "8"), (375, "80"), (992, "8"), (993, "8"), (998, "8")];
/// The start of a field that VICIdial did not replace.
const PLACEHOLDER: &str = "--A--";

pub async fn respond(exchange: &mut Exchange<'_>, body: Body) -> Response {
    opt_out(exchange, body).await.map_or_else(|error| exchange.error_response(error), IntoResponse::into_response)
}

async fn opt_out(exchange: &mut Exchange<'_>, body: Body) -> Result<&'static str, AdapterError> {
    exchange.reject_cross_site()?;
    exchange.read_form(body).await?;
    let ticket = exchange.integrations.admit_opt_outs(exchange.client(), 1).await?;
    let (ticket, params) = (exchange.record_tenant(ticket), &exchange.params);
    // Validate the tenant before the status, so that a wrong tenant shows up in the first test call.
    ticket.tenant().map_err(Rejection::from)?;
    let status = Some(params.unique(&["dispo", "status"])?).filter(|status| !status.is_empty());
    if status.is_some_and(|status| status.contains(PLACEHOLDER)) {
        return Err(AdapterError::invalid(
            "the status was not filled in; start the URL with VAR and use --A--dispo--B--",
        ));
    }
    if status.is_some_and(|status| !is_opt_out(status, params)) {
        return Ok("IGNORED");
    }
    // After an alternate dial, the person who objected answered at another number than the lead's main one.
    let texts = [params.unique(&["number", "phone_number"])?, params.unique(&["dialed_number"])?];
    let is_given = |text: &&str| !text.trim().is_empty() && !text.contains(PLACEHOLDER);
    let parse = |text| parse_with_country(text, params);
    let parsed: Vec<_> = texts.into_iter().filter(is_given).map(parse).collect();
    let numbers: Vec<_> = parsed.iter().flatten().flatten().copied().collect();
    let invalid = parsed.into_iter().find_map(Result::err);
    if numbers.is_empty() {
        return Err(invalid.unwrap_or_else(|| AdapterError::invalid("the number is missing, or was not filled in")));
    }
    let field = |names| params.first(names).filter(|value| !value.contains(PLACEHOLDER) && !value.trim().is_empty());
    let metadata = [("status", status), ("lead", field(&["lead", "lead_id"])), ("campaign", field(&["campaign"]))];
    let details = Addition {
        reason: "do-not-call request".into(),
        added_by: truncate_id(field(&["agent", "user"]).unwrap_or(SOURCE)),
        source: SOURCE.into(),
        metadata: metadata.into_iter().filter_map(|(name, value)| Some((name.into(), truncate_id(value?)))).collect(),
        ..Addition::default()
    };
    let added = exchange.integrations.add_opt_outs(ticket, numbers, details).await?;
    match invalid {
        Some(error) => {
            Err(AdapterError::invalid(format!("only one of the two numbers was opted out: {}", error.message)))
        }
        None => Ok(if added == 0 { "EXISTS" } else { "ADDED" }),
    }
}

/// VICIdial calls the URL after every call, so most statuses are not opt-outs.
fn is_opt_out(status: &str, params: &Params) -> bool {
    // VICIdial's own settings separate statuses with dashes or spaces, but a status can also contain a dash.
    let separators: [&[char]; 2] = [&[',', ' ', ';', '|'], &[',', ' ', ';', '|', '-']];
    let mut extra_statuses =
        params.all("statuses").flat_map(|list| separators.into_iter().flat_map(move |chars| list.split(chars)));
    let upper = status.trim().to_ascii_uppercase();
    (upper.contains("DNC") && !FILTER_STATUSES.contains(&upper.as_str()))
        || extra_statuses.any(|other| other.eq_ignore_ascii_case(status.trim()))
}

/// VICIdial sends the country code separately from the national number. Some sites put their international prefix before
/// that code.
///
/// A lead's number may also have a trunk prefix, or repeat the code. If that is ambiguous, all readings are returned.
fn parse_with_country(number: &str, params: &Params) -> Result<Vec<PhoneNumber>, AdapterError> {
    let parse = |text: &str| called_number(text, params.text("prefix"));
    let code = params.text("phone_code").trim().trim_start_matches('+');
    let code = ["0011", "011", "00"].into_iter().find_map(|prefix| code.strip_prefix(prefix)).unwrap_or(code);
    let Some(code) = code.parse::<u16>().ok().filter(|code| *code > 1 && !number.starts_with('+')) else {
        return Ok(vec![parse(number)?]);
    };
    let national = parse(&format!("+{code}{number}"))
        .or_else(|error| parse(&format!("+{code}{}", number.strip_prefix('0').ok_or(error)?)));
    let digits = ["011", "00"].into_iter().find_map(|prefix| number.strip_prefix(prefix)).unwrap_or(number);
    let trunk_prefix = OTHER_TRUNK_PREFIXES.iter().find(|(country, _)| *country == code);
    let others =
        [digits.strip_prefix(&code.to_string()), trunk_prefix.and_then(|(_, prefix)| number.strip_prefix(prefix))];
    let others: Vec<_> = others.into_iter().filter_map(|rest| parse(&format!("+{code}{}", rest?)).ok()).collect();
    if others.is_empty() { Ok(vec![national?]) } else { Ok(national.into_iter().chain(others).collect()) }
}
