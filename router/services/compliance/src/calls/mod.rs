//! Records the phone calls that were made, each with its [`verdict`] at the time of the call. [`import`] reads a
//! dialer's call log.

mod fields;
pub mod import;
mod policy;
pub mod verdict;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_audit::{Error, convert};
use dnc_clock::format_rfc3339;
use dnc_cluster::actor;
use dnc_core::audit::Actor;
use dnc_core::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Address, CallOptions, CallProfile, Technology};
use dnc_proof::entry::RecordKind;
use dnc_proof::facts::{Fact, RecordContext};
use dnc_proof::records::{Record, RecordsBuilder};
use dnc_proto::v1;
use dnc_read::response::invalid_number;
use tokio::time::Instant;

use self::verdict::CallVerdict;
use crate::ComplianceService;

/// The maximum number of calls in one request.
const MAX_CALLS: usize = 10_000;
/// Records are queued in parts of at most this many calls, or about this many bytes of text.
const MAX_PART_CALLS: usize = 1_000;
const MAX_PART_BYTES: usize = 256 << 10;
/// The maximum age of a reported call.
const MAX_AGE_MS: u64 = 400 * 86_400_000;
/// How far the client's clock may be ahead.
const MAX_CLOCK_SKEW_MS: u64 = 300_000;
/// The detail of a call's record that contains the time when it was reported.
pub const REPORTED_AT: &str = "reported_at";
/// The fields that 16 CFR 310.5(a)(2) requires of every call.
pub const REQUIRED_FIELDS: [&str; 11] = [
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

/// A reported call that has passed validation.
pub struct ReportedCall {
    number: PhoneNumber,
    at_ms: u64,
    id: String,
    brand: String,
    campaign: String,
    options: CallOptions,
    /// The remaining non-empty fields, by name.
    details: BTreeMap<String, String>,
}

impl ReportedCall {
    fn parse(call: v1::MadeCall, now_ms: u64) -> Result<ReportedCall, InvalidField> {
        for (field, text) in [("call_id", &call.call_id), ("brand", &call.brand), ("campaign", &call.campaign)] {
            InvalidField::check_len(field, text, MAX_ID_BYTES)?;
        }
        let invalid = |error| InvalidField::new("called_at", error);
        let called_at = call.called_at.parse();
        let at_ms = convert::millis(
            called_at.map_err(|_| invalid("must be a time with a UTC offset, such as 2026-12-21T14:30:00-05:00"))?,
        );
        if at_ms > now_ms + MAX_CLOCK_SKEW_MS {
            return Err(invalid("must not be in the future").with_code("date_in_future"));
        }
        if at_ms + MAX_AGE_MS < now_ms {
            return Err(invalid("must not be more than 400 days ago"));
        }
        let number = PhoneNumber::parse(&call.phone_number);
        let number = number.map_err(|error| InvalidField::new("phone_number", invalid_number(error).message))?;
        if !["", "consumer", "business"].contains(&call.called_party.as_str()) {
            return Err(InvalidField::new("called_party", "must be consumer or business"));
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
            ("prerecorded", call.prerecorded.map(|value| value.to_string()).unwrap_or_default()),
            ("called_party", call.called_party),
            ("caller_id_name", call.caller_id_name),
            ("caller_id_proof", call.caller_id_proof),
            ("transferred_to", call.transferred_to),
        ] {
            InvalidField::check_len(field, &text, MAX_ID_BYTES)?;
            details.extend((!text.is_empty()).then(|| (field.to_owned(), text)));
        }
        Ok(ReportedCall {
            number,
            at_ms,
            id: call.call_id,
            brand: call.brand,
            campaign: call.campaign,
            options,
            details,
        })
    }
}

impl ComplianceService {
    /// Evaluates and records calls, and returns once the records are replicated.
    pub async fn report_calls(
        &self,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
        timeout: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        self.report_calls_as(actor::current(), tenant, request, timeout).await
    }

    pub(crate) async fn report_calls_as(
        &self,
        actor: Actor,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
        timeout: Duration,
    ) -> Result<v1::ReportCallsResponse, Error> {
        if !(1..=MAX_CALLS).contains(&request.calls.len()) {
            return Err(InvalidField::new("calls", format!("must have 1 to {MAX_CALLS} items")).into());
        }
        let parse = |(index, call)| {
            ReportedCall::parse(call, actor.at_ms).map_err(|mut error| {
                (error.field, error.detail) = ("calls", format!("call {index}: {error}"));
                error
            })
        };
        let calls: Vec<ReportedCall> = request.calls.into_iter().enumerate().map(parse).collect::<Result<_, _>>()?;
        if self.cluster.snapshot().catalog.audit.log.is_none() {
            return Err(Error::Closed);
        }
        let deadline = Instant::now() + timeout;
        let history = verdict::CallHistory::fetch(&self.cluster, tenant, &calls, deadline - timeout / 2).await;
        let task = tokio::task::spawn_blocking(move || {
            let verdicts = history.evaluate(&calls);
            (build_response(&verdicts), build_records(calls, &verdicts, &actor, history.company_name()))
        });
        let (response, parts) = task.await?;
        let record =
            |part: RecordsBuilder| self.audit.recorder().record(Some(tenant), RecordKind::Calls, part.finish());
        for receipt in parts.into_iter().map(record).collect::<Vec<_>>() {
            if !self.audit.recorder().wait_replicated(receipt, deadline).await {
                return Err(Error::NotReplicated);
            }
        }
        Ok(response)
    }
}

fn build_response(verdicts: &[Arc<CallVerdict>]) -> v1::ReportCallsResponse {
    let mut response = v1::ReportCallsResponse { recorded: verdicts.len() as u64, ..Default::default() };
    for verdict in verdicts {
        response.listed += u64::from(verdict.is_listed());
        if let Some(cause) = verdict.undetermined_cause() {
            *response.undetermined.entry(cause.as_str().into()).or_default() += 1;
        }
    }
    response
}

/// Builds the calls' audit records, split into parts. Most calls share an outcome, which is encoded only once.
fn build_records(
    calls: Vec<ReportedCall>,
    verdicts: &[Arc<CallVerdict>],
    actor: &Actor,
    company_name: &str,
) -> Vec<RecordsBuilder> {
    let (mut parts, mut outcomes) = (Vec::<RecordsBuilder>::new(), BTreeMap::new());
    for (mut call, verdict) in calls.into_iter().zip(verdicts) {
        if !company_name.is_empty() {
            call.details.entry("seller".into()).or_insert_with(|| company_name.into());
        }
        let is_missing = REQUIRED_FIELDS.map(|field| !call.details.contains_key(field));
        let outcome = outcomes.entry((Arc::as_ptr(verdict), is_missing)).or_insert_with(|| {
            let missing = convert::missing_fields(
                REQUIRED_FIELDS.iter().zip(is_missing).filter_map(|(field, is_missing)| is_missing.then_some(field)),
            );
            verdict
                .outcome()
                .with(REPORTED_AT, format_rfc3339(actor.at_ms))
                .with(convert::MISSING_FIELDS, missing)
                .encode()
        });
        let context = &RecordContext {
            brand: call.brand,
            campaign: call.campaign,
            call: call.details,
            ..convert::actor_context(actor)
        }
        .encode();
        if parts.last().is_none_or(|part| part.len() >= MAX_PART_CALLS || part.text_bytes() >= MAX_PART_BYTES) {
            parts.push(RecordsBuilder::default());
        }
        let record =
            Record { at_ms: call.at_ms, micros: 0, number: call.number.to_u64(), id: &call.id, context, outcome };
        parts.last_mut().expect("one was just added").push(&record);
    }
    parts
}
