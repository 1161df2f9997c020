//! `/app/main/rpc/scrub`: the DNCScrub API, which VICIdial's batch and inbound filters call.
//!
//! VICIdial leaves a lead dialable unless it gets a row for it. So once the list is read, every entry gets a row with status 200, and a
//! bad key, overload or shutdown is the code `B`.

use std::convert::Infallible;

use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use dnc_core::failure::Kind;
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{Api, CallDetails, PackedResult, RequestContext};
use dnc_wire::dialed;

use super::exchange::Exchange;
use super::rows::{self, Finding, Format};
use super::switch::call_details;
use crate::Integrations;
use crate::admission::{CHECK, MemoryLease, patiently, reserve_patiently, shortened};
use crate::refusal::Refusal;

const MAX_NUMBERS: usize = 100_000;
/// The numbers that are checked and sent at a time, and the memory for each of their rows.
const BATCH: usize = 2_000;
const ROW_BYTES: usize = 512;
/// The details of a call that can apply to a whole list. An address cannot.
const BATCH_FIELDS: [&str; 6] = ["call_id", "brand", "campaign", "channel", "purpose", "technology"];

/// A response that is written one batch at a time.
struct Scrub {
    integrations: Integrations,
    context: Result<RequestContext, Refusal>,
    format: Format,
    list: String,
    /// The bytes of the list that have their rows.
    done: usize,
    _lease: MemoryLease,
}

pub async fn respond(exchange: &mut Exchange<'_>, body: Body) -> Response {
    let list = match read_list(exchange, body).await {
        Ok(list) => list,
        Err(refusal) => return exchange.error(refusal),
    };
    let context = admit(exchange, &list).await.inspect_err(|refusal| _ = exchange.refuse(refusal));
    let format = Format::new(exchange.params.text("output"), exchange.params.text("version"));
    // An admitted scrub is charged to its tenant instead.
    let lease = if context.is_ok() { MemoryLease::default() } else { std::mem::take(&mut exchange.lease) };
    let scrub = Scrub { integrations: exchange.integrations.clone(), context, format, list, done: 0, _lease: lease };
    let batches = futures::stream::unfold(scrub, |mut scrub| async {
        let rows = scrub.next_rows().await?;
        Some((Ok::<_, Infallible>(rows), scrub))
    });
    ([(header::CONTENT_TYPE, format.content_type())], Body::from_stream(batches)).into_response()
}

async fn read_list(exchange: &mut Exchange<'_>, body: Body) -> Result<String, Refusal> {
    exchange.read_form(body).await?;
    let list = exchange.params.take_list("phonelist");
    match rows::entries(&list).count() {
        0 => Err(Refusal::invalid("phoneList is missing or empty")),
        1..=MAX_NUMBERS => Ok(list),
        _ => Err(exchange.too_large(format!("phoneList can have at most {MAX_NUMBERS} numbers"))),
    }
}

async fn admit(exchange: &mut Exchange<'_>, list: &str) -> Result<RequestContext, Refusal> {
    let ticket = exchange.integrations.admit_patiently(exchange.client(), &CHECK).await?;
    let (ticket, params) = (exchange.admitted(ticket), &exchange.params);
    reserve_patiently(&ticket, 2 * list.len() + rows::entries(list).take(BATCH).count() * ROW_BYTES).await?;
    // These are the vendor's IDs. As a brand or campaign they would match none of ours, and opt-outs for those would not apply.
    let ids: Vec<&str> = ["projid", "campaignid"].into_iter().filter_map(|name| params.first(&[name])).collect();
    let details = call_details(|name| if BATCH_FIELDS.contains(&name) { params.text(name) } else { "" });
    Ok(ticket.context(CallDetails { checked_by: shortened(&ids.join("/")), call_later: true, ..details })?)
}

impl Scrub {
    async fn next_rows(&mut self) -> Option<Vec<u8>> {
        let (start, rest) = (self.done, &self.list[self.done..]);
        if rest.is_empty() {
            return None;
        }
        self.done += rest.split_inclusive(',').take(BATCH).map(str::len).sum::<usize>();
        let entries = rows::entries(&self.list[start..self.done]);
        let digits: Vec<u64> = entries.clone().map(|entry| dialed::packed(entry.phone.as_bytes(), &[])).collect();
        let result = self.check(&digits).await;
        let (mut out, mut valid, is_json) = (Vec::new(), 0.., self.format == Format::Json);
        for (entry, digits) in entries.zip(digits) {
            let finding = match (&result, PhoneNumber::asked(digits)) {
                (Err(refusal), _) => Finding::Refused(refusal),
                (Ok(result), Ok(number)) => {
                    let judged = valid.next().and_then(|at| result.judgements.get(at));
                    Finding::Checked(number, judged.expect("each valid number has a judgement").judgement())
                }
                (Ok(_), Err(_)) => Finding::Invalid,
            };
            if is_json {
                out.push(if start == 0 && out.is_empty() { b'[' } else { b',' });
            }
            self.format.write(entry, finding, &mut out);
        }
        if is_json && self.done == self.list.len() {
            out.push(b']');
        }
        Some(out)
    }

    async fn check(&self, digits: &[u64]) -> Result<PackedResult, Refusal> {
        let context = self.context.as_ref().map_err(Refusal::clone)?;
        let checking = patiently(|| async { Ok(context.check_scrubbed(digits).await?) });
        // A rate limit can make a scrub last longer than a shutdown waits.
        let result = self.integrations.services().stop.run_until_cancelled(checking).await;
        let result = result.unwrap_or_else(|| Err(Refusal::new(Kind::Unavailable, "the router is shutting down")));
        result.inspect_err(|refusal| self.integrations.failures().record(Api::DncScrub, refusal))
    }
}
