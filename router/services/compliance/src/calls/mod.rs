//! Records the calls that were made, each with its [`verdict`] at the time of the call. [`import`] reads a dialer's call log.

mod columns;
pub mod import;
mod policy;
mod times;
pub mod verdict;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_audit::{Error, words};
use dnc_clock::time;
use dnc_cluster::actor;
use dnc_core::audit::Actor;
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Address, CallOptions, CallProfile, Technology};
use dnc_proof::entry::Kind;
use dnc_proof::facts::{Context, Fact};
use dnc_proof::records::{Builder, Record};
use dnc_proto::v1;
use dnc_read::answer::invalid_number;
use tokio::time::Instant;

use self::verdict::CallVerdict;
use crate::Compliance;

/// The most calls in a request.
const MAX_CALLS: usize = 10_000;
/// A part of a batch ends at this many calls, or this many bytes of text.
const PART: usize = 1_000;
const PART_BYTES: usize = 256 << 10;
/// How long ago a call may have been, and how far the caller's clock may be ahead.
const MAX_AGE_MS: u64 = 400 * 86_400_000;
const AHEAD_MS: u64 = 300_000;
/// The detail of a call's record that says when it was reported.
pub const REPORTED_AT: &str = "reported_at";
/// The fields that 16 CFR 310.5(a)(2) requires of every call.
pub const REQUIRED: [&str; 11] = [
    "calling_number",
    "duration_s",
    "disposition",
    "seller",
    "telemarketer",
    "subject",
    "script",
    "prerecorded",
    "called_party",
    "caller_id_name",
    "caller_id_proof",
];

/// A valid call.
pub struct Call {
    number: PhoneNumber,
    at_ms: u64,
    id: String,
    brand: String,
    campaign: String,
    options: CallOptions,
    /// Its other fields that have a value, by name.
    details: BTreeMap<String, String>,
}

impl Call {
    fn parse(call: v1::MadeCall, now_ms: u64) -> Result<Call, Invalid> {
        for (field, text) in [("call_id", &call.call_id), ("brand", &call.brand), ("campaign", &call.campaign)] {
            Invalid::limit(field, text, MAX_ID_BYTES)?;
        }
        let bad = |why| Invalid::new("called_at", why);
        let at = call.called_at.parse();
        let at_ms =
            words::millis(at.map_err(|_| bad("must be a time with a UTC offset, such as 2026-12-21T14:30:00-05:00"))?);
        if at_ms > now_ms + AHEAD_MS {
            return Err(bad("must not be in the future").with_code("date_in_future"));
        }
        if at_ms + MAX_AGE_MS < now_ms {
            return Err(bad("must not be more than 400 days ago"));
        }
        let number = PhoneNumber::parse(&call.phone_number);
        let number = number.map_err(|why| Invalid::new("phone_number", invalid_number(why).message))?;
        if !["", "consumer", "business"].contains(&call.called_party.as_str()) {
            return Err(Invalid::new("called_party", "must be consumer or business"));
        }
        let mut profile = CallProfile::parse(&call.channel, &call.purpose, &call.technology)?;
        if call.prerecorded == Some(true) && profile.technology != Some(Technology::AiVoice) {
            profile.technology = Some(Technology::Prerecorded);
        }
        let options = CallOptions { profile, address: Address::parse(&call.state, &call.zip, &call.time_zone)? };
        let mut details = BTreeMap::new();
        for (field, text) in [
            ("calling_number", call.calling_number),
            ("duration_s", call.duration_s.map(|seconds| seconds.to_string()).unwrap_or_default()),
            ("disposition", call.disposition),
            ("seller", call.seller),
            ("telemarketer", call.telemarketer),
            ("subject", call.subject),
            ("script", call.script),
            ("prerecorded", call.prerecorded.map(|is| is.to_string()).unwrap_or_default()),
            ("called_party", call.called_party),
            ("caller_id_name", call.caller_id_name),
            ("caller_id_proof", call.caller_id_proof),
            ("transferred_to", call.transferred_to),
        ] {
            Invalid::limit(field, &text, MAX_ID_BYTES)?;
            details.extend((!text.is_empty()).then(|| (field.to_owned(), text)));
        }
        Ok(Call { number, at_ms, id: call.call_id, brand: call.brand, campaign: call.campaign, options, details })
    }
}

impl Compliance {
    /// Judges and records calls, and responds once they are replicated.
    pub async fn report_calls(
        &self,
        tenant: TenantId,
        asked: v1::ReportCallsRequest,
        limit: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        self.report_calls_as(actor::current(), tenant, asked, limit).await
    }

    pub(crate) async fn report_calls_as(
        &self,
        by: Actor,
        tenant: TenantId,
        asked: v1::ReportCallsRequest,
        limit: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        if !(1..=MAX_CALLS).contains(&asked.calls.len()) {
            return Err(Invalid::new("calls", format!("must have 1 to {MAX_CALLS} items")).into());
        }
        let parse = |(at, call)| {
            Call::parse(call, by.at_ms).map_err(|mut why| {
                (why.field, why.detail) = ("calls", format!("call {at}: {why}"));
                why
            })
        };
        let calls: Vec<Call> = asked.calls.into_iter().enumerate().map(parse).collect::<Result<_, _>>()?;
        if self.cluster.known().catalog.audit.log.is_none() {
            return Err(Error::Closed);
        }
        let deadline = Instant::now() + limit;
        let facts = verdict::Facts::fetch(&self.cluster, tenant, &calls, deadline - limit / 2).await;
        let judging = tokio::task::spawn_blocking(move || {
            let verdicts = facts.judge(&calls);
            (response(&verdicts), parts(calls, &verdicts, &by, facts.company_name()))
        });
        let (response, parts) = judging.await?;
        let record = |part: Builder| self.audit.recorder().others(Some(tenant), Kind::Calls, part.finish());
        for receipt in parts.into_iter().map(record).collect::<Vec<_>>() {
            if !self.audit.recorder().is_replicated(receipt, deadline).await {
                return Err(Error::NotReplicated);
            }
        }
        Ok(response)
    }
}

fn response(verdicts: &[Arc<CallVerdict>]) -> v1::ReportCallsResponse {
    let mut response = v1::ReportCallsResponse { recorded: verdicts.len() as u64, ..Default::default() };
    for verdict in verdicts {
        response.listed += u64::from(verdict.is_listed());
        if let Some(cause) = verdict.undetermined() {
            *response.undetermined.entry(cause.as_str().into()).or_default() += 1;
        }
    }
    response
}

/// The records of calls. Most calls share their outcome, which is encoded once.
fn parts(calls: Vec<Call>, verdicts: &[Arc<CallVerdict>], by: &Actor, company_name: &str) -> Vec<Builder> {
    let (mut parts, mut outcomes) = (Vec::<Builder>::new(), BTreeMap::new());
    for (mut call, verdict) in calls.into_iter().zip(verdicts) {
        if !company_name.is_empty() {
            call.details.entry("seller".into()).or_insert_with(|| company_name.into());
        }
        let lacks = REQUIRED.map(|field| !call.details.contains_key(field));
        let outcome = outcomes.entry((Arc::as_ptr(verdict), lacks)).or_insert_with(|| {
            let missing =
                words::missing_fields(REQUIRED.iter().zip(lacks).filter_map(|(field, lacks)| lacks.then_some(field)));
            verdict.outcome().with(REPORTED_AT, time(by.at_ms)).with(words::MISSING_FIELDS, missing).encode()
        });
        let context =
            &Context { brand: call.brand, campaign: call.campaign, call: call.details, ..words::by(by) }.encode();
        if parts.last().is_none_or(|part| part.len() >= PART || part.text_bytes() >= PART_BYTES) {
            parts.push(Builder::default());
        }
        let record =
            Record { at_ms: call.at_ms, micros: 0, number: call.number.to_u64(), id: &call.id, context, outcome };
        parts.last_mut().expect("one was just added").push(&record);
    }
    parts
}
