//! `/app/main/rpc/scrub`: emulates the DNCScrub vendor's API, which the VICIdial dialer's batch and inbound filters
//! call.
//!
//! VICIdial leaves a lead dialable unless it gets a row for it. So once the list is read, every entry gets a row with
//! status 200, and an invalid key, overload or shutdown results in the code `B` (blocked).
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use dnc_core::base::failure::FailureKind;
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{Api, CallDetails, PackedResult, RequestContext};
use dnc_wire::dialed;

use super::exchange::Exchange;
use super::rows::{self, Format, RowResult};
use super::switch::call_details;
use crate::Integrations;
use crate::admission::{CHECK_ENDPOINT, MemoryReservation, reserve_or_wait, retry_throttled, truncate_id};
use crate::error::AdapterError;

const MAX_NUMBERS: usize = 100_000;
/// How many numbers are checked and sent at a time. `ROW_BYTES` is the memory reserved for each of their rows.
const BATCH_SIZE: usize = 2_000;
const ROW_BYTES: usize = 512;
/// The call details that can apply to a whole list. The recipient's location cannot.
const BATCH_FIELDS: [&str; 6] = ["call_id", "brand", "campaign", "channel", "purpose", "technology"];

/// A response that is written one batch at a time.
struct ScrubResponse {
    integrations: Integrations,
    context: Result<RequestContext, AdapterError>,
    format: Format,
    list: String,
    /// The byte offset in `list` of the first entry that has no row yet.
    offset: usize,
    _reservation: MemoryReservation,
}

pub async fn respond(exchange: &mut Exchange<'_>, body: Body) -> Response {
    let list = match read_list(exchange, body).await {
        Ok(list) => list,
        Err(error) => return exchange.error_response(error),
    };
    let context = admit(exchange, &list).await.inspect_err(|error| _ = exchange.record_error(error));
    let format = Format::new(exchange.params.text("output"), exchange.params.text("version"));
    // An admitted scrub's memory is charged to its tenant, so only a rejected one keeps the body's reservation.
    let reservation =
        if context.is_ok() { MemoryReservation::default() } else { std::mem::take(&mut exchange.reservation) };
    let scrub = ScrubResponse {
        integrations: exchange.integrations.clone(),
        context,
        format,
        list,
        offset: 0,
        _reservation: reservation,
    };
    let batches = futures::stream::unfold(scrub, |mut scrub| async {
        let rows = scrub.next_rows().await?;
        Some((Ok::<_, Infallible>(rows), scrub))
    });
    ([(header::CONTENT_TYPE, format.content_type())], Body::from_stream(batches)).into_response()
}

async fn read_list(exchange: &mut Exchange<'_>, body: Body) -> Result<String, AdapterError> {
    exchange.read_form(body).await?;
    let list = exchange.params.take_list("phonelist");
    match rows::entries(&list).count() {
        0 => Err(AdapterError::invalid("phoneList is missing or empty")),
        1..=MAX_NUMBERS => Ok(list),
        _ => Err(exchange.too_large(format!("phoneList can have at most {MAX_NUMBERS} numbers"))),
    }
}

async fn admit(exchange: &mut Exchange<'_>, list: &str) -> Result<RequestContext, AdapterError> {
    let ticket = exchange.integrations.admit_or_wait(exchange.client(), &CHECK_ENDPOINT).await?;
    let (ticket, params) = (exchange.record_tenant(ticket), &exchange.params);
    reserve_or_wait(&ticket, 2 * list.len() + rows::entries(list).take(BATCH_SIZE).count() * ROW_BYTES).await?;
    // These are the vendor's IDs. Used as a brand or campaign, they would match none of the tenant's, so the check
    // would miss opt-outs that are limited to a brand or campaign.
    let ids: Vec<&str> = ["projid", "campaignid"].into_iter().filter_map(|name| params.first(&[name])).collect();
    let details = call_details(|name| if BATCH_FIELDS.contains(&name) { params.text(name) } else { "" });
    Ok(ticket.context(CallDetails { checked_by: truncate_id(&ids.join("/")), call_later: true, ..details })?)
}

impl ScrubResponse {
    async fn next_rows(&mut self) -> Option<Vec<u8>> {
        let (start, rest) = (self.offset, &self.list[self.offset..]);
        if rest.is_empty() {
            return None;
        }
        self.offset += rest.split_inclusive(',').take(BATCH_SIZE).map(str::len).sum::<usize>();
        let entries = rows::entries(&self.list[start..self.offset]);
        let digits: Vec<u64> = entries.clone().map(|entry| dialed::parse_to_u64(entry.phone.as_bytes(), &[])).collect();
        let result = self.check(&digits).await;
        let (mut out, mut valid_indices, is_json) = (Vec::new(), 0.., self.format == Format::Json);
        for (entry, digits) in entries.zip(digits) {
            let row_result = match (&result, PhoneNumber::from_u64_strict(digits)) {
                (Err(error), _) => RowResult::Failed(error),
                (Ok(result), Ok(number)) => {
                    let evaluation = valid_indices.next().and_then(|index| result.evaluations.get(index));
                    RowResult::Checked(number, evaluation.expect("each valid number has an evaluation").evaluation())
                }
                (Ok(_), Err(_)) => RowResult::Invalid,
            };
            if is_json {
                out.push(if start == 0 && out.is_empty() { b'[' } else { b',' });
            }
            self.format.write(entry, row_result, &mut out);
        }
        if is_json && self.offset == self.list.len() {
            out.push(b']');
        }
        Some(out)
    }

    async fn check(&self, digits: &[u64]) -> Result<PackedResult, AdapterError> {
        let context = self.context.as_ref().map_err(AdapterError::clone)?;
        let checking = retry_throttled(|| async { Ok(context.check_scrub_batch(digits).await?) });
        // A rate-limited scrub can outlast the shutdown grace period.
        let result = self.integrations.services().stop.run_until_cancelled(checking).await;
        let result =
            result.unwrap_or_else(|| Err(AdapterError::new(FailureKind::Unavailable, "the router is shutting down")));
        result.inspect_err(|error| self.integrations.failure_log().record(Api::DncScrub, error))
    }
}
