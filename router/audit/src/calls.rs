//! Takes the calls that were made. Reports hold them against the checks.

use std::time::Duration;

use dnc_clock::time;
use dnc_cluster::actor;
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_proof::entry::Kind;
use dnc_proof::facts::{Context, Fact, Outcome};
use dnc_proof::records::{Builder, Record};
use dnc_proto::v1;
use tokio::time::Instant;

use crate::{Audit, Error, filter, words};

/// Most calls in a request, and in one part of a batch.
const MAX_CALLS: usize = 10_000;
const PART: usize = 1_000;
/// How long ago a call may have been, and how far the caller's clock may be ahead.
const MAX_AGE_MS: u64 = 400 * 86_400_000;
const AHEAD_MS: u64 = 300_000;

// === impl Audit ===

impl Audit {
    /// Records calls, and answers once they are replicated.
    pub async fn report_calls(
        &self,
        tenant: TenantId,
        asked: v1::ReportCallsRequest,
        limit: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        if !(1..=MAX_CALLS).contains(&asked.calls.len()) {
            return Err(Invalid::new("calls", format!("must have 1 to {MAX_CALLS} items")).into());
        }
        let by = actor::current();
        let outcome = &Outcome::of("call").with("reported_at", time(by.at_ms)).encode();
        let mut parts: Vec<Builder> = (0..asked.calls.len().div_ceil(PART)).map(|_| Builder::default()).collect();
        for (at, call) in asked.calls.iter().enumerate() {
            let (number, at_ms) =
                read(call, by.at_ms).map_err(|why| Invalid::new("calls", format!("call {at}: {why}")))?;
            let context =
                &Context { brand: call.brand.clone(), campaign: call.campaign.clone(), ..words::by(&by) }.encode();
            parts[at / PART].push(&Record { at_ms, micros: 0, number, id: &call.call_id, context, outcome });
        }
        if self.cluster.known().catalog.audit.log.is_none() {
            return Err(Error::Closed);
        }
        let deadline = Instant::now() + limit;
        let record = |part: Builder| self.recorder.others(Some(tenant), Kind::Calls, part.finish());
        for receipt in parts.into_iter().map(record).collect::<Vec<_>>() {
            if !self.recorder.is_replicated(receipt, deadline).await {
                return Err(Error::NotReplicated);
            }
        }
        Ok(v1::ReportCallsResponse { recorded: asked.calls.len() as u64 })
    }
}

/// The number and the time of a call.
fn read(call: &v1::MadeCall, now_ms: u64) -> Result<(u64, u64), Invalid> {
    for (field, text) in [("call_id", &call.call_id), ("brand", &call.brand), ("campaign", &call.campaign)] {
        Invalid::limit(field, text, MAX_ID_BYTES)?;
    }
    let bad = |why| Invalid::new("called_at", why);
    let at = call
        .called_at
        .parse()
        .map_err(|_| bad("must be a time with a UTC offset, such as 2026-12-21T14:30:00-05:00"))?;
    let at_ms = words::millis(at);
    if at_ms > now_ms + AHEAD_MS {
        return Err(bad("must not be in the future"));
    }
    if at_ms + MAX_AGE_MS < now_ms {
        return Err(bad("must not be more than 400 days ago"));
    }
    Ok((filter::number("phone_number", &call.phone_number)?, at_ms))
}
