//! The answer to `BulkCheck`. What speaks for a verdict is most of it, and thousands of numbers share it: who asks for that gets it once.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::number::NumberError;
use dnc_pipeline::{BulkResult, CallDetails, Rejection, Ticket};
use dnc_proto::v1;
use dnc_read::answer::{self, Answer};
use dnc_read::judgement::SharedJudgement;
use dnc_read::policy::{PolicyMessage, SharedResult};
use foldhash::fast::FixedState;

use super::check::too_long;

/// What results share, each part of it once.
#[derive(Default)]
struct Shared {
    evidence: Table<v1::Evidence>,
    missing: Table<v1::MissingList>,
    /// What each judgement says of its numbers, by where it is.
    judged: HashMap<*const SharedJudgement, v1::CheckResponse, FixedState>,
}

/// Values, each with its place.
struct Table<T> {
    all: Vec<T>,
    places: HashMap<T, u32, FixedState>,
}

/// `BulkCheck`.
pub async fn check(ticket: &Ticket, request: v1::BulkCheckRequest) -> Result<v1::BulkCheckResponse, Rejection> {
    let v1::BulkCheckRequest { items, call_id, checked_by, brand, campaign, shared_evidence, options, call_later } =
        request;
    let context =
        ticket.context(CallDetails { call_id, checked_by, brand, campaign, options, call_later, with_hours: false })?;
    let result = context.check_bulk("items", items.iter().map(|item| item.phone_number.as_str())).await?;
    Ok(response(items, result, shared_evidence))
}

/// Puts what was judged back to the items that asked for it.
fn response(items: Vec<v1::BulkItem>, judged: BulkResult, is_shared: bool) -> v1::BulkCheckResponse {
    let shared = is_shared.then(|| Shared::of(&judged.items));
    let mut response = v1::BulkCheckResponse {
        results: Vec::with_capacity(items.len()),
        total_checked: u32::try_from(items.len()).expect("limited by max_bulk_grpc"),
        revision: judged.revision,
        checked_at: Some(answer::moment(judged.checked_at)),
        ..v1::BulkCheckResponse::default()
    };
    let malformed = |text: &str, error, correlation_id| {
        answer::malformed(text, error, correlation_id, judged.revision, judged.checked_at)
    };
    let (mut hours, mut consents) = Default::default();
    for (item, judged) in items.into_iter().zip(judged.items) {
        let result = match judged {
            _ if item.correlation_id.len() > MAX_ID_BYTES => malformed(&item.phone_number, too_long(), String::new()),
            Ok(answer) => {
                let judged = match &shared {
                    Some(shared) => shared.judged[&Arc::as_ptr(&answer.judged)].clone(),
                    None => answer::shared(&answer.judged),
                };
                // Always by index: in each result, they would push responses past the size that existing clients accept.
                let shared_hours = answer.policy.hours.as_ref().map(|it| index_of(it, &mut hours, &mut response.hours));
                let shared_consent =
                    answer.policy.consent.as_ref().map(|it| index_of(it, &mut consents, &mut response.consents));
                answer.worded(item.correlation_id, v1::CheckResponse { shared_hours, shared_consent, ..judged })
            }
            Err(error) => malformed(&item.phone_number, answer::invalid_number(error), item.correlation_id),
        };
        response.total_on_list += u32::from(!result.may_call);
        response.total_unknown += u32::from(result.verdict() == v1::Verdict::Unknown);
        response.total_errors += u32::from(result.error.is_some());
        response.results.push(result);
    }
    if let Some(shared) = shared {
        (response.evidence, response.missing) = (shared.evidence.all, shared.missing.all);
    }
    response
}

/// The index of a policy result among `all`. `known` keeps each one alive, so that its address identifies it.
fn index_of<M: PolicyMessage + Clone>(result: &Arc<SharedResult<M>>, known: &mut Indexes<M>, all: &mut Vec<M>) -> u32 {
    let add = || {
        all.push(result.message().clone());
        ((all.len() - 1) as u32, Arc::clone(result))
    };
    known.entry(Arc::as_ptr(result)).or_insert_with(add).0
}

type Indexes<M> = HashMap<*const SharedResult<M>, (u32, Arc<SharedResult<M>>), FixedState>;

// === impl Shared ===

impl Shared {
    fn of(items: &[Result<Answer, NumberError>]) -> Self {
        let mut shared = Self::default();
        let mut distinct = Vec::new();
        for Answer { judged, .. } in items.iter().flatten() {
            shared.judged.entry(Arc::as_ptr(judged)).or_insert_with(|| {
                distinct.push(judged);
                v1::CheckResponse::default()
            });
        }
        // The lists first, and then the entries of single numbers: places below 128 take one byte.
        let evidence = distinct.iter().flat_map(|judged| &judged.told().evidence);
        evidence.filter(|one| one.suppression_id.is_empty()).for_each(|one| _ = shared.evidence.place(one));
        for judged in distinct {
            let mut says = answer::shared(judged);
            says.shared_evidence = says.evidence.drain(..).map(|one| shared.evidence.place(&one)).collect();
            says.shared_missing = says.missing.drain(..).map(|one| shared.missing.place(&one)).collect();
            shared.judged.insert(Arc::as_ptr(judged), says);
        }
        shared
    }
}

// === impl Table ===

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { all: Vec::new(), places: HashMap::default() }
    }
}

impl<T: Clone + Eq + Hash> Table<T> {
    /// The place of a value; the next one if it has none yet.
    fn place(&mut self, value: &T) -> u32 {
        if let Some(place) = self.places.get(value) {
            return *place;
        }
        let place = u32::try_from(self.all.len()).expect("a bulk is bounded, and so is what speaks for a number");
        self.all.push(value.clone());
        self.places.insert(value.clone(), place);
        place
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{clear, listed};
    use dnc_core::exemption::Ground;
    use dnc_core::ids::RequestId;
    use dnc_core::number::PhoneNumber;
    use dnc_core::registry::{MAX_NAME, RegistryKind};
    use dnc_core::verdict::{Cause, Evidence, Fault, Judgement, Missing, Reason, Verdict};
    use jiff::Timestamp;
    use jiff::civil::date;
    use prost::Message;

    use super::*;

    /// What gRPC's clients take unless told otherwise, bytes.
    const USUAL_LIMIT: usize = 4 << 20;
    /// Most numbers of a bulk.
    const NUMBERS: usize = 10_000;
    const REGISTRIES: usize = 64;

    /// What is judged of a number, by its place.
    type Kind = fn(usize) -> Result<Judgement, NumberError>;

    const KINDS: [Kind; 5] = [
        |_| Ok(by_all(clear("federal"))),
        |_| Ok(by_all(listed("federal"))),
        |at| Ok(with_everything(at)),
        |_| Ok(stale()),
        |_| Err(NumberError::Letter),
    ];

    /// A name as long as one may be.
    fn name(at: usize) -> String {
        format!("{at:0MAX_NAME$}")
    }

    /// The same with evidence of every registry.
    fn by_all(judgement: Judgement) -> Judgement {
        let of = |at| Evidence { registry: name(at), ..judgement.evidence[0].clone() };
        Judgement { evidence: (0..REGISTRIES).map(of).collect(), ..judgement }
    }

    /// Listed by all registries, by a rule and by an entry of its own, and exempted.
    fn with_everything(at: usize) -> Judgement {
        let mut judgement = by_all(listed("federal"));
        let own = Evidence { version: None, source: None, lifted: true, ..judgement.evidence[0].clone() };
        let rule = Some((RequestId(at as u128 % 100), "x".repeat(1_024)));
        let suppression = Some(RequestId(u128::MAX - at as u128));
        judgement.evidence.extend([Evidence { rule, ..own.clone() }, Evidence { suppression, ..own }]);
        judgement.reasons = vec![Reason::ConsumerOptOut, Reason::MatchedSuppressionRule, Reason::FederalDncRegistry];
        Judgement { exemption: Some((RequestId(at as u128), Ground::Consent)), ..judgement }
    }

    fn stale() -> Judgement {
        let fault = Fault::Stale { list_date: date(2026, 1, 1), days: 300 };
        let missing = |at| Missing { registry: Some(name(at)), kind: RegistryKind::State, fault, required: false };
        let verdict = Verdict::Unknown(Cause::Stale);
        Judgement { verdict, missing: (0..REGISTRIES).map(missing).collect(), ..by_all(clear("federal")) }
    }

    /// The answer to so many numbers with the longest ids, each judged for itself.
    fn answered(
        numbers: usize,
        kind: impl Fn(usize) -> Result<Judgement, NumberError>,
        is_shared: bool,
    ) -> v1::BulkCheckResponse {
        let (revision, checked_at) = (1 << 40, Timestamp::new(1_795_000_000, 999_999_999).expect("a time"));
        let (mut items, mut answers) = (Vec::new(), Vec::new());
        for at in 0..numbers {
            let number = PhoneNumber::from_u64(12_015_000_000 + at as u64).expect("a number");
            let judged = kind(at).map(|judgement| Arc::new(SharedJudgement::from(judgement)));
            items.push(v1::BulkItem { phone_number: "x".repeat(99), correlation_id: format!("{at:0MAX_ID_BYTES$}") });
            answers.push(judged.map(|judged| Answer {
                number,
                judged,
                revision,
                checked_at,
                policy: Default::default(),
            }));
        }
        response(items, BulkResult { revision, checked_at, items: answers }, is_shared)
    }

    #[test]
    fn with_shared_evidence_the_widest_bulk_fits_into_what_clients_take() {
        for kind in KINDS {
            // Each number adds as much as the one before, and all of them would take half a gigabyte here.
            let [some, more] = [1_000, 2_000].map(|numbers| answered(numbers, kind, true).encoded_len());
            let all = more + (more - some) * (NUMBERS - 2_000) / 1_000;
            assert!(all < USUAL_LIMIT, "{all} bytes");
        }
        let alone = answered(100, KINDS[0], false).encoded_len() * NUMBERS / 100;
        assert!(alone > 10 * USUAL_LIMIT, "without it this would not be needed: {alone} bytes");
    }

    #[test]
    fn with_shared_evidence_a_bulk_says_the_same_as_without_it() {
        let mixed = |at: usize| KINDS[at % KINDS.len()](at);
        let [shared, plain] = [true, false].map(|is_shared| answered(50, mixed, is_shared));
        assert!(shared.results.iter().all(|result| result.evidence.is_empty() && result.missing.is_empty()));
        assert!(plain.evidence.is_empty() && plain.missing.is_empty());
        assert_eq!(shared.spelled_out(), plain);
    }
}
