//! OpenAPI schemas for the JSON events that streams and webhooks send.
//!
//! In these, *suppressed* means that an opt-out was added, and *released* that it was removed or expired. A *resync*
//! resends all active opt-outs. A provider is `held` if its new list failed a safety check. The *gate* is the endpoint
//! that allows or denies calls.

#![expect(dead_code, reason = "these types only describe JSON that `dnc_events` writes")]

use utoipa::ToSchema;

/// A CloudEvent 1.0, as streams and webhooks send it. Ignore types that you do not know.
#[derive(ToSchema)]
pub struct CloudEvent {
    /// Always `1.0`.
    specversion: String,
    /// The same on every delivery of the event.
    id: String,
    /// `/dnc/tenants/NAME`.
    source: String,
    /// `dnc.number.suppressed`, `dnc.number.released`, `dnc.review.needed`, `dnc.list.synced`, `dnc.list.expiring`,
    /// `dnc.provider.status`, `dnc.compliance.violation`, `dnc.check.performed`, `dnc.leads.blocked`,
    /// `dnc.webhook.test`, or `dnc.stream.` and a word.
    r#type: String,
    /// When it happened.
    #[schema(format = DateTime)]
    time: String,
    /// The phone number in E.164 format, if the event is about one.
    #[schema(nullable = false)]
    subject: Option<String>,
    /// `LOW`, `MEDIUM`, `HIGH` or `CRITICAL`.
    severity: String,
    /// In a stream: where to resume after this event.
    #[schema(nullable = false)]
    cursor: Option<String>,
    data: CloudEventData,
}

/// The fields of an event. Which ones it has depends on its type.
#[derive(ToSchema)]
struct CloudEventData {
    /// The same as `subject`.
    phone_number: Option<String>,
    /// Opt-outs and reviews: the entry's ID.
    suppression_id: Option<String>,
    /// Opt-outs and lists: the registry's name.
    registry: Option<String>,
    /// Opt-outs: `tenant`, `brand NAME` or `campaign NAME`.
    scope: Option<String>,
    /// Opt-outs: `consumer` or `company`.
    origin: Option<String>,
    /// Opt-outs: when the entry expires.
    expires_at: Option<String>,
    /// Suppressed: the ID of the resync that sends it.
    resync: Option<String>,
    /// Released: whether it expired, instead of being removed.
    expired: Option<bool>,
    /// Released: whether the tenant has another opt-out for the number; null if that is unknown.
    still_suppressed: Option<bool>,
    /// Lists: the registry's type.
    r#type: Option<String>,
    /// Lists: the version.
    version: Option<u64>,
    /// Synced: what started the load.
    trigger: Option<String>,
    /// Synced: the count of added numbers.
    added: Option<u64>,
    /// Synced: the count of removed numbers.
    removed: Option<u64>,
    /// Synced: the count of unchanged numbers.
    unchanged: Option<u64>,
    /// Expiring: the days left; negative once the list has expired.
    stale_in_days: Option<i64>,
    /// Provider status: `ok`, `failing` or `held`.
    status: Option<String>,
    /// Provider status: the previous status.
    before: Option<String>,
    /// Violations: whether the gate blocked the call.
    stopped: Option<bool>,
    /// Violations and checks: the verdict.
    verdict: Option<String>,
    /// Violations and checks: its reasons.
    reasons: Option<Vec<String>>,
    /// Violations and checks: the registries behind them.
    registries: Option<Vec<String>>,
    /// Violations and checks: the client's ID of the call.
    call_id: Option<String>,
    /// Gaps: which events are missing.
    of: Option<String>,
    /// Gaps: why.
    cause: Option<String>,
    /// Gaps: how many, if that is known.
    count: Option<u64>,
    /// Closing: why the router closes the stream.
    reason: Option<String>,
    /// Closing: when to reconnect.
    retry_after_ms: Option<u64>,
}
