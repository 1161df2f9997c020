//! The context of an admitted request, and the kinds of Do-Not-Call check that an API handler can run with it.
//!
//! A packed check is a bulk check with numbers as integers and compact results. A scrub checks a file of sales leads.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::Arc;

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::policy::{Address, CallOptions};
use dnc_core::verdict::CallScope;
use dnc_proto::v1;
use dnc_read::response::NumberResult;
use dnc_read::route::Evaluations;
use jiff::Timestamp;
use tokio::time::Instant;

use crate::admission::bulk_queue::WaitLimit;
use crate::admission::{Overloaded, count_rejection};
use crate::attempts::Intent;
use crate::evaluate::{Lookup, LookupResult, evaluate};
use crate::{Api, AuditIds, CheckKind, Rejection, Session, Stages, Ticket, batch, telemetry};

/// The memory for one number of a bulk check, with its result and evidence.
const RESULT_BYTES: usize = 1_024;
/// The memory for one number of a packed check.
pub(crate) const PACKED_RESULT_BYTES: usize = 64;
/// How often a batch of a stream waits for a congested audit log before the stream fails.
const MAX_STREAM_LOOKUPS: u32 = 60;

/// The client's description of the phone call. Every field may be empty.
#[derive(Clone, Debug, Default)]
pub struct CallDetails {
    /// The client's id of the call.
    pub call_id: String,
    /// The agent or system that checks.
    pub checked_by: String,
    /// The brand. Without one, opt-outs for any brand apply.
    pub brand: String,
    /// The campaign. Without one, opt-outs for any campaign apply.
    pub campaign: String,
    /// The channel, purpose and technology of the call, and the called party's address.
    pub options: Option<v1::CallOptions>,
    /// The calls will be made later, as after a scrub, so calling hours block no number.
    pub call_later: bool,
    /// Evaluates calling hours even if that policy is off, and adds the weekly window.
    pub with_hours: bool,
}

/// An admitted request with its tenant, brand, campaign and audit IDs. All checks are methods of this type.
#[derive(Clone)]
pub struct RequestContext {
    pub(crate) ticket: Ticket,
    pub(crate) scope: CallScope,
    pub(crate) options: CallOptions,
    pub(crate) call_later: bool,
    pub(crate) with_hours: bool,
    pub(crate) is_dry_run: bool,
    call_id: String,
    checked_by: String,
}

/// The results for numbers that were checked together.
#[derive(Clone, Debug)]
pub struct BulkResult {
    /// The catalog revision of all results.
    pub revision: u64,
    pub checked_at: Timestamp,
    /// One for each input, in order.
    pub items: Vec<Result<NumberResult, NumberError>>,
    /// The count of distinct evaluations, which is most of the cost of encoding the results.
    pub distinct: usize,
}

/// A compact [`BulkResult`] that takes a few bytes per number.
#[derive(Clone, Debug)]
pub struct PackedResult {
    /// The catalog revision of all results.
    pub revision: u64,
    pub checked_at: Timestamp,
    /// One for each valid number, in order.
    pub evaluations: Evaluations,
    /// The invalid numbers, with their positions, in ascending order.
    pub errors: Vec<(usize, NumberError)>,
}

// === impl Ticket ===

impl Ticket {
    /// The context for checks of this request. Fails if the tenant is unknown or a field is invalid.
    pub fn context(&self, call: CallDetails) -> Result<RequestContext, Rejection> {
        let (tenant, CallDetails { call_id, checked_by, brand, campaign, options, call_later, with_hours }) =
            (self.tenant()?, call);
        for (field, text) in
            [("brand", &brand), ("campaign", &campaign), ("call_id", &call_id), ("checked_by", &checked_by)]
        {
            InvalidField::check_len(field, text, MAX_ID_BYTES)?;
        }
        let non_empty = |text: String| (!text.is_empty()).then_some(text);
        let scope = CallScope { tenant, brand: non_empty(brand), campaign: non_empty(campaign) };
        let options = options.as_ref().map(dnc_read::policy::parse_options).transpose()?.unwrap_or_default();
        let ticket = self.clone();
        Ok(RequestContext { ticket, scope, options, call_later, with_hours, is_dry_run: false, call_id, checked_by })
    }
}

// === impl RequestContext ===

impl RequestContext {
    pub fn with_call_id_suffix(mut self, suffix: &str) -> Self {
        self.call_id.push_str(suffix);
        self
    }

    /// Makes the checks leave no audit record, event or count. Their results must not be used to allow a call.
    pub fn dry_run(self, is_dry_run: bool) -> Self {
        Self { is_dry_run, ..self }
    }

    /// The client's id of the call; may be empty.
    pub fn call_id(&self) -> &str {
        &self.call_id
    }

    /// Whether the client requested each number's calling hours.
    pub fn wants_hours(&self) -> bool {
        self.with_hours
    }

    pub fn tenant_name(&self) -> &str {
        self.ticket.tenant_name().and_then(|(name, _)| name.to_str().ok()).unwrap_or_default()
    }

    /// The ids that go into the audit record.
    pub fn audit_ids(&self) -> AuditIds<'_> {
        let key = self.ticket.session().map_or("", |session| session.name());
        AuditIds { key, call_id: &self.call_id, checked_by: &self.checked_by }
    }

    /// Checks one number. Concurrent single checks from all APIs and connections share their lookups.
    pub async fn check(&self, number: PhoneNumber) -> Result<NumberResult, Rejection> {
        self.recheck_key(self.trim(batch::single::check(self, number, Intent::Check).await))
    }

    /// Like [`Self::check`], for a switch that calls the number if it is CLEAR. That reserves an attempt.
    pub async fn check_call(&self, number: PhoneNumber) -> Result<NumberResult, Rejection> {
        self.recheck_key(self.trim(batch::single::check(self, number, Intent::Call(rand::random())).await))
    }

    /// Removes what the client asked to omit. The audit log has the whole result.
    #[inline]
    fn trim(&self, mut result: NumberResult) -> NumberResult {
        if self.ticket.0.omits_reports && !self.with_hours {
            result.policy.retain_enforced();
        }
        result
    }

    /// Checks many numbers against one catalog revision. `field` names them in the error if there are none or too many.
    pub async fn check_bulk<'a>(
        &self,
        field: &'static str,
        texts: impl ExactSizeIterator<Item = &'a str>,
    ) -> Result<BulkResult, Rejection> {
        self.charge_bulk(field, texts.len(), RESULT_BYTES)?;
        self.check_many(CheckKind::Bulk, texts.map(PhoneNumber::parse).collect(), &[], &[]).await
    }

    /// Like [`Self::check_bulk`] for numbers that are given as integers, without an allocation per number.
    pub async fn check_packed(&self, field: &'static str, digits: &[u64]) -> Result<PackedResult, Rejection> {
        self.charge_bulk(field, digits.len(), PACKED_RESULT_BYTES)?;
        self.check_digits(digits, /* is_scrub */ false).await
    }

    /// Checks the next batch of a lead file, without enforcing calling hours. A scrub over its rate limit is slowed
    /// down instead of rejected.
    pub async fn check_scrub_batch(&self, digits: &[u64]) -> Result<PackedResult, Rejection> {
        self.throttle(digits.len()).await;
        self.check_digits(digits, /* is_scrub */ true).await
    }

    async fn check_digits(&self, digits: &[u64], is_scrub: bool) -> Result<PackedResult, Rejection> {
        let (mut numbers, mut errors) = (Vec::with_capacity(digits.len()), Vec::new());
        for (index, digits) in digits.iter().enumerate() {
            match PhoneNumber::from_u64_strict(*digits) {
                Ok(number) => numbers.push(number),
                Err(error) => errors.push((index, error)),
            }
        }
        let LookupResult { revision, checked_at, evaluations } =
            if !is_scrub && errors.is_empty() && batch::packed::can_batch(self, numbers.len()) {
                batch::packed::check(self, numbers).await?
            } else {
                let invalid: Vec<NumberError> = errors.iter().map(|(_, error)| *error).collect();
                let call_later = is_scrub || self.call_later;
                let lookup = Lookup { invalid: &invalid, call_later, ..self.new_lookup(CheckKind::Packed, &numbers) };
                self.evaluate_queued(lookup, PACKED_RESULT_BYTES).await?
            };
        self.recheck_key(PackedResult { revision, checked_at, evaluations, errors })
    }

    /// Checks the next numbers of a stream. A stream over its rate limit is slowed down instead of rejected.
    ///
    /// `ids` and `addresses` have one entry for each valid number, or none if this context's apply to all.
    pub async fn check_stream_batch(
        &self,
        numbers: Vec<Result<PhoneNumber, NumberError>>,
        ids: &[AuditIds<'_>],
        addresses: &[Address],
    ) -> Result<BulkResult, Rejection> {
        self.throttle(numbers.len()).await;
        self.check_many(CheckKind::Stream, numbers, ids, addresses).await
    }

    /// Charges numbers to the rate limit, and waits until it allows them.
    async fn throttle(&self, count: usize) {
        let wait = self.ticket.session().map(|session| session.charge_numbers(count));
        if let Some(wait) = wait.filter(|wait| !wait.is_zero()) {
            tokio::time::sleep(wait).await;
        }
    }

    pub(crate) fn stages(&self) -> &Arc<Stages> {
        &self.ticket.0.stages
    }

    /// Builds the lookup parameters for one request. Its time budget starts now.
    pub(crate) fn new_lookup<'a>(&self, kind: CheckKind, numbers: &'a [PhoneNumber]) -> Lookup<'a> {
        let deadline = Instant::now() + self.ticket.0.check_timeout;
        Lookup {
            kind,
            numbers,
            invalid: &[],
            ids: &[],
            addresses: &[],
            intents: &[],
            call_later: self.call_later,
            requests: 1,
            deadline,
            retry_at: None,
        }
    }

    /// Withholds a result if the key is no longer valid. After a lookup, the router knows every acknowledged
    /// revocation.
    pub(crate) fn recheck_key<T>(&self, result: T) -> Result<T, Rejection> {
        self.ticket.session().map_or(Ok(()), Session::recheck)?;
        Ok(result)
    }

    async fn check_many(
        &self,
        kind: CheckKind,
        numbers: Vec<Result<PhoneNumber, NumberError>>,
        ids: &[AuditIds<'_>],
        addresses: &[Address],
    ) -> Result<BulkResult, Rejection> {
        let valid: Vec<PhoneNumber> = numbers.iter().flatten().copied().collect();
        let invalid: Vec<NumberError> = numbers.iter().filter_map(|number| number.err()).collect();
        let lookup = Lookup { invalid: &invalid, ids, addresses, ..self.new_lookup(kind, &valid) };
        let results = self.evaluate_queued(lookup, RESULT_BYTES).await?;
        let mut positions = 0..;
        let mut next_result = |number| self.trim(results.result_at(positions.next().unwrap_or_default(), number));
        let items = numbers.into_iter().map(|number| number.map(&mut next_result)).collect();
        let distinct = results.evaluations.weight();
        self.recheck_key(BulkResult { revision: results.revision, checked_at: results.checked_at, items, distinct })
    }

    /// Evaluates many numbers once the tenant's bulk queue admits them. A stream waits for its turn; a request is
    /// rejected within half of its time budget.
    pub(crate) async fn evaluate_queued(
        &self,
        mut lookup: Lookup<'_>,
        result_bytes: usize,
    ) -> Result<LookupResult, Overloaded> {
        let Some(queues) = self.ticket.queues() else { return self.evaluate_bulk(lookup).await };
        let (budget, is_stream) = (self.ticket.0.check_timeout, lookup.kind == CheckKind::Stream);
        let limit =
            if is_stream { WaitLimit::NONE } else { WaitLimit::for_request(budget, self.stages().limits.deadline) };
        let Some(permit) = queues.bulk.reserve(lookup.numbers.len(), result_bytes, limit).await else {
            count_rejection("share");
            return Err(Overloaded::Tenant("bulk checks in progress", budget / 2));
        };
        if is_stream {
            lookup.deadline = Instant::now() + budget;
        }
        permit.run(Box::pin(self.evaluate_bulk(lookup))).await
    }

    /// While the audit log is congested, a request is rejected, and a stream looks its numbers up again.
    async fn evaluate_bulk(&self, mut lookup: Lookup<'_>) -> Result<LookupResult, Overloaded> {
        for _ in 0..if lookup.kind == CheckKind::Stream { MAX_STREAM_LOOKUPS } else { 1 } {
            if let Some(result) = evaluate(self, Lookup { ..lookup }).await {
                return Ok(result);
            }
            lookup.deadline = Instant::now() + self.ticket.0.check_timeout;
        }
        count_rejection("request");
        Err(Overloaded::Router("unreplicated audit records", self.stages().limits.deadline))
    }

    /// Validates the size of a bulk check and charges it to the memory and rate limits. Its first number was charged at
    /// admission.
    fn charge_bulk(&self, field: &'static str, count: usize, result_bytes: usize) -> Result<(), Rejection> {
        let limits = &self.stages().limits;
        let max = if self.ticket.0.api == Api::Rest { limits.max_bulk_rest } else { limits.max_bulk_grpc };
        if !(1..=max).contains(&count) {
            return Err(InvalidField::new(
                field,
                format!("a bulk check must have 1 to {max} numbers, but this one has {count}"),
            )
            .into());
        }
        self.ticket.reserve_memory(count * result_bytes)?;
        telemetry::record_bulk_size(count);
        if let Some(session) = self.ticket.session() {
            session.charge_numbers(count - 1);
        }
        Ok(())
    }
}
