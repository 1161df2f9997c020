//! Evaluates a batch of `CheckStream` requests: derives their common call details, and reports errors for individual
//! requests.

use std::future::Future;

use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::policy::CallOptions;
use dnc_pipeline::{AuditIds, CallDetails, Rejection, RequestContext, Ticket};
use dnc_proto::{CheckResponseEncoder, v1};
use dnc_read::response::{self, TYPICAL_RESPONSE_BYTES};
use dnc_shortcut::framing::{self, PREFIX_LEN};
use hyper::body::Bytes;
use prost::Message;

use super::requests::Request;
use crate::grpc::check::correlation_id_too_long;

/// Splits a batch wherever the brand, campaign or call profile changes. Most streams need no split.
pub(super) fn split_by_call_details(batch: Vec<Request>) -> Vec<Vec<Request>> {
    let same_details = |a: &Request, b: &Request| {
        let same = |field: fn(&v1::CheckRequest) -> &String| fast_eq(a.text(field), b.text(field));
        same(|r| &r.brand) && same(|r| &r.campaign) && options(a).profile == options(b).profile
    };
    if batch.windows(2).all(|pair| same_details(&pair[0], &pair[1])) {
        return if batch.is_empty() { Vec::new() } else { vec![batch] };
    }
    let mut groups: Vec<Vec<Request>> = Vec::new();
    for request in batch {
        match groups.last_mut() {
            Some(group) if same_details(&group[0], &request) => group.push(request),
            _ => groups.push(vec![request]),
        }
    }
    groups
}

/// A request with invalid options is checked without them, and gets an error.
fn options(request: &Request) -> CallOptions {
    request.options().unwrap_or_default()
}

/// String equality with a fast path for empty strings, the common case. A bytewise comparison touches an empty string's
/// dangling pointer, which costs the CPU a few hundred nanoseconds.
fn fast_eq(a: &str, b: &str) -> bool {
    a.len() == b.len() && (a.is_empty() || a == b)
}

/// Evaluates a batch, and returns the framed responses. `call_id` and `checked_by` identify the batch in logs if all of
/// its requests have the same values, as is usual on one client's stream.
pub(super) fn evaluate(
    ticket: &Ticket,
    batch: Vec<Request>,
) -> impl Future<Output = Result<Bytes, Rejection>> + Send + use<> {
    let common_value = |field: fn(&v1::CheckRequest) -> &String| {
        let first = batch.first().map(|request| request.text(field)).filter(|text| text.len() <= MAX_ID_BYTES)?;
        batch.iter().all(|request| fast_eq(request.text(field), first)).then(|| first.to_owned())
    };
    let (call_id, checked_by) = (common_value(|r| &r.call_id), common_value(|r| &r.checked_by));
    let has_common_ids = call_id.is_some() && checked_by.is_some();
    let [channel, purpose, technology] =
        batch.first().map(options).unwrap_or_default().profile.names().map(String::from);
    let context = ticket.context(CallDetails {
        call_id: call_id.unwrap_or_default(),
        checked_by: checked_by.unwrap_or_default(),
        brand: common_value(|r| &r.brand).unwrap_or_default(),
        campaign: common_value(|r| &r.campaign).unwrap_or_default(),
        options: Some(v1::CallOptions { channel, purpose, technology, ..v1::CallOptions::default() }),
        ..CallDetails::default()
    });
    async move {
        let context = context?;
        let ids = if has_common_ids { Vec::new() } else { audit_ids_per_number(&context, &batch) };
        let addresses = batch.iter().filter(|request| request.number.is_ok()).map(|request| options(request).address);
        let addresses: Vec<_> =
            if addresses.clone().all(|address| address.is_empty()) { Vec::new() } else { addresses.collect() };
        let results =
            context.check_stream_batch(batch.iter().map(|request| request.number).collect(), &ids, &addresses).await?;
        let encoder = CheckResponseEncoder::new(results.revision, response::timestamp_to_proto(results.checked_at));
        let mut responses = Vec::with_capacity(batch.len() * (PREFIX_LEN + TYPICAL_RESPONSE_BYTES));
        for (request, item) in batch.iter().zip(&results.items) {
            let correlation_id = request.text(|r| &r.correlation_id);
            let error_response = |error, correlation_id: &str| {
                let (text, correlation_id) = (request.text(|r| &r.phone_number), correlation_id.to_owned());
                response::invalid_input_response(text, error, correlation_id, results.revision, results.checked_at)
            };
            framing::write_message(&mut responses, |buffer| {
                let error_response = match item {
                    _ if correlation_id.len() > MAX_ID_BYTES => error_response(correlation_id_too_long(), ""),
                    Ok(result) => match validation_error(request) {
                        None => return result.write(correlation_id, &encoder, buffer),
                        Some(error) => error_response(error, correlation_id),
                    },
                    Err(error) => error_response(response::invalid_number(*error), correlation_id),
                };
                error_response.encode_raw(buffer);
            });
        }
        Ok(responses.into())
    }
}

/// The audit IDs for each valid number of a batch. An ID that is too long is not recorded.
fn audit_ids_per_number<'a>(context: &'a RequestContext, batch: &'a [Request]) -> Vec<AuditIds<'a>> {
    let audit_ids = |request: &'a Request| {
        let id = |field: fn(&v1::CheckRequest) -> &String| {
            Some(request.text(field)).filter(|id| id.len() <= MAX_ID_BYTES).unwrap_or("")
        };
        AuditIds { call_id: id(|r| &r.call_id), checked_by: id(|r| &r.checked_by), ..context.audit_ids() }
    };
    batch.iter().filter(|request| request.number.is_ok()).map(audit_ids).collect()
}

/// The error of a request with invalid options, or with a field that is too long.
fn validation_error(request: &Request) -> Option<v1::ItemError> {
    if let Err(error) = request.options() {
        return Some(v1::ItemError { code: "invalid_option".into(), message: error.to_string() });
    }
    let fields = [
        ("call_id", request.text(|r| &r.call_id)),
        ("checked_by", request.text(|r| &r.checked_by)),
        ("brand", request.text(|r| &r.brand)),
        ("campaign", request.text(|r| &r.campaign)),
    ];
    fields.into_iter().find(|(_, id)| id.len() > MAX_ID_BYTES).map(|(field, _)| v1::ItemError {
        code: "too_long".into(),
        message: format!("{field}: longer than {MAX_ID_BYTES} bytes"),
    })
}
