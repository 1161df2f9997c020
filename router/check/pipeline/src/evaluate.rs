//! The stages of a check: lookup and verdict, policies, audit log, events and counters.
//!
//! A view is the part of the catalog (cluster metadata) that checks use: active list versions, tenants and rules.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::Arc;

use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::audit::RecordingMode;
use dnc_core::number::log_key::LogKey;
use dnc_core::number::privacy::masked;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::policy::{Address, PolicyMode};
use dnc_core::shard::counts::Counts;
use dnc_core::verdict::{Cause, Evaluation, Verdict};
use dnc_meta_client::{CatalogSnapshot, run_blocking_future};
use dnc_read::response::NumberResult;
use dnc_read::route::{CheckResults, Evaluations};
use jiff::Timestamp;
use tokio::time::Instant;
use tracing::{Instrument, Level, Span, debug};

use crate::attempts::{self, Intent};
use crate::telemetry::Tally;
use crate::{AuditIds, RequestContext, policy, recording};

/// The log target of checks. Operators have it in `DNC_LOG`, so it does not follow this module's path.
const TARGET: &str = "dnc_router::api::checks";
/// With at least this many numbers, a lookup with regular expressions runs off the threads that serve other tenants.
const MIN_HEAVY_NUMBERS: usize = 8;

/// How numbers are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckKind {
    /// One number per request, including requests to the allow/deny endpoint (the gate).
    Single,
    /// Many numbers in one request.
    Bulk,
    /// A bulk check with numbers as integers and compact results.
    Packed,
    /// A batch of numbers from a streaming request.
    Stream,
}

/// Numbers that are looked up together, for one tenant, brand and campaign.
#[derive(Clone, Copy)]
pub(crate) struct Lookup<'a> {
    pub kind: CheckKind,
    pub numbers: &'a [PhoneNumber],
    /// The inputs of the same request that are not phone numbers.
    pub invalid: &'a [NumberError],
    /// One for each number, or none if the context's ids apply to all.
    pub ids: &'a [AuditIds<'a>],
    /// One for each number, or none if the context's address applies to all.
    pub addresses: &'a [Address],
    /// One for each number, or none if no call follows.
    pub intents: &'a [Intent],
    /// The calls will be made later, so calling hours do not apply.
    pub call_later: bool,
    /// The bulk requests that share the lookup. Single checks count as one request each.
    pub requests: u64,
    pub deadline: Instant,
    /// If set, the lookup ends at this time. Numbers that are still unavailable will be retried, and are not recorded
    /// or counted yet.
    pub retry_at: Option<Instant>,
}

pub(crate) struct LookupResult {
    pub revision: u64,
    pub checked_at: Timestamp,
    /// Exactly one for each number.
    pub evaluations: Evaluations,
}

/// Whether checks get spans: with tracing on, or at log level `debug`.
pub(crate) fn is_traced() -> bool {
    tracing::span_enabled!(target: TARGET, Level::DEBUG)
}

/// Takes numbers through all stages. A number without a result is UNKNOWN. Returns `None` only for a bulk check that the
/// audit log has no capacity for.
pub(crate) async fn evaluate(context: &RequestContext, lookup: Lookup<'_>) -> Option<LookupResult> {
    let (started, snapshot) = (Instant::now(), context.stages().cluster.snapshot());
    let key = snapshot.catalog.log_key();
    let span = span(context, lookup.kind, key);
    let mut results = look_up(context, &lookup, &snapshot).instrument(span.clone()).await;
    if lookup.kind != CheckKind::Single
        && let Some(queues) = context.ticket.queues()
    {
        queues.bulk.observe(lookup.numbers.len(), results.evaluations.weight());
    }
    // Policies and the result use the same time, so that `checked_at` is within the calling window that the result
    // reports.
    let checked_at = dnc_clock::timestamp();
    policy::apply(context, &lookup, &mut results, checked_at, snapshot.catalog.audit.log.is_some());
    if results.view.tenant(context.scope.tenant).is_some_and(|it| it.options.policies.attempts.mode != PolicyMode::Off)
    {
        Box::pin(attempts::apply(context, &lookup, &mut results, checked_at)).await;
    }
    if context.is_dry_run {
        return Some(LookupResult { revision: results.view.revision, checked_at, evaluations: results.evaluations });
    }
    let result = write_audit_record(context, &lookup, &snapshot, results, (started, checked_at)).await?;
    publish_events(context, &lookup, &snapshot, &result);
    update_counters(context, &lookup, &result.evaluations, started);
    if let Some(key) = key.filter(|_| tracing::enabled!(target: TARGET, Level::DEBUG)) {
        span.in_scope(|| log_results(&lookup, &result, key));
    }
    Some(result)
}

/// IDs can contain phone numbers, so they are masked. The level is `debug` because writing the fields costs more than
/// most checks.
fn span(context: &RequestContext, kind: CheckKind, key: Option<LogKey>) -> Span {
    tracing::debug_span!(
        target: TARGET,
        "check",
        kind = kind.as_str(),
        api = context.ticket.0.api.as_str(),
        request_id = &*masked(context.ticket.request_id(), key),
        call_id = &*masked(context.call_id(), key),
        checked_by = &*masked(context.audit_ids().checked_by, key),
    )
}

async fn look_up(context: &RequestContext, lookup: &Lookup<'_>, snapshot: &CatalogSnapshot) -> CheckResults {
    if lookup.numbers.is_empty() {
        return CheckResults { view: Arc::clone(&snapshot.view), evaluations: Evaluations::default() };
    }
    let request_id = masked(context.ticket.request_id(), snapshot.catalog.log_key());
    let until = lookup.retry_at.unwrap_or(lookup.deadline);
    let check = context.stages().cluster.check(lookup.numbers, &context.scope, &request_id, until);
    // A tenant's regular expressions can take hundreds of microseconds for each number.
    let is_heavy = lookup.numbers.len() >= MIN_HEAVY_NUMBERS
        && snapshot.catalog.tenants.len() > 1
        && snapshot.view.rules.has_regexes(context.scope.tenant);
    let mut results =
        if is_heavy { Box::pin(context.ticket.run_cpu_limited(run_blocking_future(check))).await } else { check.await };
    if results.evaluations.len() != lookup.numbers.len() {
        results.evaluations = Evaluations::uniform(Evaluation::unavailable(), lookup.numbers.len());
    }
    results
}

/// Writes the audit record. A tenant with strict recording gets UNKNOWN unless the record is replicated by the
/// deadline.
async fn write_audit_record(
    context: &RequestContext,
    lookup: &Lookup<'_>,
    snapshot: &CatalogSnapshot,
    results: CheckResults,
    (started, checked_at): (Instant, Timestamp),
) -> Option<LookupResult> {
    let CheckResults { view, mut evaluations } = results;
    // Use the view that produced the verdict, so that no router misses an acknowledged switch to strict recording.
    let mode = view.tenant(context.scope.tenant).map_or(RecordingMode::Off, |tenant| tenant.audit.recording);
    let recorder = Some(&*context.stages().outputs.audit).filter(|_| snapshot.catalog.audit.log.is_some());
    if !lookup.numbers.is_empty() && (recorder.is_some() || mode == RecordingMode::Strict) {
        let is_bulk = lookup.kind != CheckKind::Single && lookup.numbers.len() > 1;
        let context_ids = [context.audit_ids()];
        let record = crate::CheckRecord {
            scope: &context.scope,
            ids: if lookup.ids.is_empty() { &context_ids } else { lookup.ids },
            options: context.options,
            addresses: lookup.addresses,
            api: context.ticket.0.api.as_str(),
            numbers: lookup.numbers,
            evaluations: &evaluations,
            can_share_outcomes: snapshot.catalog.level >= LEVEL_7,
            intents: lookup.intents,
            call_later: lookup.call_later,
            will_retry: lookup.retry_at.is_some(),
            revision: view.revision,
            at_ms: checked_at.as_millisecond().unsigned_abs(),
            micros: u32::try_from(started.elapsed().as_micros()).unwrap_or(u32::MAX),
        };
        if let Some(replacement) = recording::record(recorder, mode, record, is_bulk, lookup.deadline).await.ok()? {
            evaluations = replacement;
        }
    }
    Some(LookupResult { revision: view.revision, checked_at, evaluations })
}

/// Sends check events to subscribers, if there are any.
fn publish_events(context: &RequestContext, lookup: &Lookup<'_>, snapshot: &CatalogSnapshot, result: &LookupResult) {
    let sink = &context.stages().outputs.events;
    if !sink.wants_checks() || lookup.numbers.is_empty() {
        return;
    }
    let call_id = |index: usize| lookup.ids.get(index).map_or(context.call_id(), |ids| ids.call_id);
    let event = |index| Some((lookup.numbers[index], result.evaluations.get(index)?.evaluation(), call_id(index)));
    let events = (0..lookup.numbers.len()).filter_map(event);
    let mut events = events.filter(|(_, evaluation, _)| Lookup::is_final(lookup.retry_at, evaluation.verdict));
    let count = if lookup.retry_at.is_none() { lookup.numbers.len() } else { events.clone().count() };
    let at_ms = result.checked_at.as_millisecond().unsigned_abs();
    sink.publish_checks(context.scope.tenant, count, &mut events, at_ms, &snapshot.catalog);
}

/// Updates the metrics and the counters for reports.
fn update_counters(context: &RequestContext, lookup: &Lookup<'_>, evaluations: &Evaluations, started: Instant) {
    let elapsed = started.elapsed();
    let mut occurrences = vec![0; evaluations.distinct().len()];
    evaluations.indices().for_each(|index| occurrences[index] += 1);
    let (mut tally, mut counts) = (Tally::default(), Counts::default());
    for (shared, count) in evaluations.distinct().iter().zip(occurrences) {
        if count > 0 && Lookup::is_final(lookup.retry_at, shared.verdict()) {
            tally.add(Some(shared.verdict()), count);
            counts.record_evaluation(shared.evaluation(), count);
        }
    }
    counts.errors = lookup.invalid.len() as u64;
    counts.requests = if lookup.kind == CheckKind::Single { counts.checks } else { lookup.requests };
    counts.micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX).saturating_mul(counts.requests);
    tally.add(None, counts.errors);
    tally.publish(context.ticket.0.api, elapsed, counts.requests);
    context.stages().outputs.counters.add(context.scope.tenant, &counts);
}

/// Logs each result. Numbers appear only as their HMAC.
fn log_results(lookup: &Lookup<'_>, result: &LookupResult, key: LogKey) {
    for (index, number) in lookup.numbers.iter().enumerate() {
        let verdict = result.result_at(index, *number).verdict();
        debug!(target: TARGET, number = key.pseudonym(*number), %verdict, revision = result.revision, "checked");
    }
    for error in lookup.invalid {
        debug!(target: TARGET, %error, "invalid phone number");
    }
}

// === impl CheckKind ===

impl CheckKind {
    /// The name in spans.
    fn as_str(self) -> &'static str {
        match self {
            Self::Single => "one",
            Self::Bulk => "bulk",
            Self::Packed => "packed",
            Self::Stream => "stream",
        }
    }
}

// === impl Lookup ===

impl Lookup<'_> {
    /// Whether a verdict goes to the client, as opposed to being retried.
    pub fn is_final(retry_at: Option<Instant>, verdict: Verdict) -> bool {
        retry_at.is_none() || verdict != Verdict::Unknown(Cause::Unavailable)
    }
}

// === impl LookupResult ===

impl LookupResult {
    /// UNKNOWN for `count` numbers.
    pub fn unavailable(context: &RequestContext, count: usize) -> Self {
        Self {
            revision: context.stages().cluster.snapshot().view.revision,
            checked_at: dnc_clock::timestamp(),
            evaluations: Evaluations::uniform(Evaluation::unavailable(), count),
        }
    }

    /// The result for the number at a position of the lookup.
    #[inline]
    pub fn result_at(&self, index: usize, number: PhoneNumber) -> NumberResult {
        let evaluation = Arc::clone(self.evaluations.get(index).expect("each number has an evaluation"));
        NumberResult {
            number,
            evaluation,
            id: self.evaluations.id(index),
            revision: self.revision,
            checked_at: self.checked_at,
            policy: self.evaluations.policy(index),
        }
    }
}
