//! Judges numbers: one, a bulk, or a batch of a stream. The one way from both APIs to the shards.

use std::sync::Arc;
use std::time::Duration;

use dnc_audit::{Asked, Recorder};
use dnc_clock as clock;
use dnc_cluster::SharedCluster;
use dnc_cluster::counting::CheckCounters;
use dnc_core::audit::Recording;
use dnc_core::counts::Counts;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_core::privacy::{log_key, masked};
use dnc_core::verdict::{Cause, Judgement, Verdict};
use dnc_events::Taps;
use dnc_read::answer::Answer;
use dnc_read::route::{Checked, Judgements};
use jiff::Timestamp;
use tokio::time::Instant;
use tracing::{Instrument, Level, debug};

use super::recording;
use crate::caller::Caller;
use crate::telemetry::Tally;

/// Judges numbers by a cluster.
#[derive(Clone)]
pub struct Checks {
    cluster: SharedCluster,
    /// Time for a check where the caller does not ask for less.
    deadline: Duration,
    counting: CheckCounters,
    recorder: Option<Recorder>,
    taps: Taps,
}

/// Who asks, and how long they wait.
struct Asking<'a> {
    caller: &'a Caller,
    /// For each number, unless it is the caller for all.
    asked: &'a [Asked<'a>],
    kind: &'static str,
    deadline: Instant,
    /// When those are answered that can be, if the others are asked about again.
    soon: Option<Instant>,
}

/// Numbers judged together.
#[derive(Clone, Debug)]
pub struct Judged {
    /// The catalog revision that judged all of them.
    pub revision: u64,
    /// When.
    pub checked_at: Timestamp,
    /// One for each number asked about, in that order.
    pub items: Vec<Result<Answer, NumberError>>,
}

/// Numbers judged together, in a form that takes a few bytes for each.
#[derive(Clone, Debug)]
pub struct Packed {
    /// The catalog revision that judged all of them.
    pub revision: u64,
    /// When.
    pub checked_at: Timestamp,
    /// One for each number that is one, in the order asked.
    pub judgements: Judgements,
    /// What is wrong with the others, with their positions, ascending.
    pub errors: Vec<(usize, NumberError)>,
}

/// How many requests numbers came with, for those who count.
#[derive(Clone, Copy)]
enum Requests {
    /// One for all of them.
    One,
    /// One for each of them.
    Each {
        /// Whether nobody asks again about those that could not be known.
        is_last: bool,
    },
}

/// How many numbers have each judgement.
struct Count<'a> {
    judgements: &'a Judgements,
    numbers: Vec<u64>,
}

// === impl Checks ===

impl Checks {
    /// Judges by this cluster.
    pub fn new(cluster: SharedCluster, deadline: Duration) -> Self {
        Self { cluster, deadline, counting: CheckCounters::default(), recorder: None, taps: Taps::default() }
    }

    /// Counts what is judged for the reports.
    pub fn counted_by(self, counting: CheckCounters) -> Self {
        Self { counting, ..self }
    }

    /// Records what is judged in the audit log.
    pub fn recorded_by(self, recorder: Recorder) -> Self {
        Self { recorder: Some(recorder), ..self }
    }

    /// Tells subscribers what is judged.
    pub fn told_to(self, taps: Taps) -> Self {
        Self { taps, ..self }
    }

    /// Time for a check where the caller does not ask for less.
    pub fn deadline(&self) -> Duration {
        self.deadline
    }

    /// Judges one number.
    pub async fn one(&self, caller: &Caller, number: PhoneNumber, deadline: Instant) -> Answer {
        self.each(caller, &[], &[number], deadline, None).await.pop().expect("one number gives one answer")
    }

    /// Judges numbers that were asked about one by one, and came together. The answers are in their order. If there is a time that is
    /// `soon`, those that could not be known by then are to be asked about again, and are neither counted nor recorded yet.
    ///
    /// `asked` says who asks about each of them, where that is not the caller alone.
    pub async fn each(
        &self,
        caller: &Caller,
        asked: &[Asked<'_>],
        numbers: &[PhoneNumber],
        deadline: Instant,
        soon: Option<Instant>,
    ) -> Vec<Answer> {
        let asking = Asking { caller, asked, kind: "one", deadline, soon };
        let judged =
            self.judge(asking, numbers.iter().copied().map(Ok).collect(), Requests::Each { is_last: soon.is_none() });
        judged.await.items.into_iter().flatten().collect()
    }

    /// Judges numbers by one view. `asked` is as in [`Checks::each`], for those that are numbers.
    pub async fn many(
        &self,
        caller: &Caller,
        asked: &[Asked<'_>],
        numbers: Vec<Result<PhoneNumber, NumberError>>,
        deadline: Instant,
        kind: &'static str,
    ) -> Judged {
        self.judge(Asking { caller, asked, kind, deadline, soon: None }, numbers, Requests::One).await
    }

    /// The same for as many requests as are said.
    async fn judge(
        &self,
        asking: Asking<'_>,
        numbers: Vec<Result<PhoneNumber, NumberError>>,
        requests: Requests,
    ) -> Judged {
        let (caller, started) = (asking.caller, Instant::now());
        let valid: Vec<PhoneNumber> = numbers.iter().flatten().copied().collect();
        let (checked, checked_at, span) = self.ask(asking, &valid, started).await;
        let (judgements, revision) = (&checked.judgements, checked.view.revision);
        let mut count = Count::of(judgements);
        let mut places = judgements.places();
        let mut judged = |number: PhoneNumber| {
            let place = places.next().expect("every valid number is judged");
            let judged = &judgements.distinct()[place];
            if requests.are_over(judged.verdict()) {
                count.judged(place);
            }
            Answer { number, judged: Arc::clone(judged), revision, checked_at }
        };
        let items: Vec<_> = numbers.into_iter().map(|number| number.map(&mut judged)).collect();
        let errors = items.iter().filter(|item| item.is_err()).count();
        let requests = if matches!(requests, Requests::One) { 1 } else { count.numbers.iter().sum() };
        self.count(caller, count, errors, started, requests);
        span.in_scope(|| {
            self.log(revision, items.iter().map(|item| item.as_ref().map(|answer| (answer.number, answer.verdict()))))
        });
        Judged { revision, checked_at, items }
    }

    /// Judges numbers by one view and says which judgements they share; without a string or an allocation for each.
    pub async fn packed(&self, caller: &Caller, digits: &[u64], deadline: Instant) -> Packed {
        let started = Instant::now();
        let mut errors = Vec::new();
        let mut numbers = Vec::with_capacity(digits.len());
        for (at, digits) in digits.iter().enumerate() {
            match PhoneNumber::asked(*digits) {
                Ok(number) => numbers.push(number),
                Err(error) => errors.push((at, error)),
            }
        }
        let asking = Asking { caller, asked: &[], kind: "packed", deadline, soon: None };
        let (checked, checked_at, span) = self.ask(asking, &numbers, started).await;
        let (judgements, revision) = (checked.judgements, checked.view.revision);
        let mut count = Count::of(&judgements);
        judgements.places().for_each(|place| count.judged(place));
        self.count(caller, count, errors.len(), started, 1);
        let verdict = |at| judgements.get(at).map_or(Verdict::Unknown(Cause::Unavailable), |judged| judged.verdict());
        let valid = numbers.iter().enumerate().map(|(at, number)| Ok((*number, verdict(at))));
        span.in_scope(|| self.log(revision, valid.chain(errors.iter().map(|(_, error)| Err(error)))));
        Packed { revision, checked_at, judgements, errors }
    }

    /// Asks the cluster, if there is anything to ask, and records what comes of it: every number gets a judgement.
    async fn ask(
        &self,
        asking: Asking<'_>,
        numbers: &[PhoneNumber],
        started: Instant,
    ) -> (Checked, Timestamp, tracing::Span) {
        let Asking { caller, asked, kind, deadline, soon } = asking;
        let known = self.cluster.known();
        let key = log_key(&known.catalog);
        let span = caller.span(kind, key);
        if numbers.is_empty() {
            return (
                Checked { view: Arc::clone(&known.view), judgements: Judgements::default() },
                clock::timestamp(),
                span,
            );
        }
        let request_id = masked(&caller.request_id, key);
        let checking = self.cluster.check(numbers, &caller.asker, &request_id, soon.unwrap_or(deadline));
        let mut checked = checking.instrument(span.clone()).await;
        if checked.judgements.len() != numbers.len() {
            checked.judgements = Judgements::all(Judgement::unavailable(), numbers.len());
        }
        let checked_at = clock::timestamp();
        // By the view that judged: no router misses that a tenant is strict once that was acknowledged.
        let how = checked.view.tenant(caller.asker.tenant).map_or(Recording::Off, |tenant| tenant.audit.recording);
        let recorder = self.recorder.as_ref().filter(|_| known.catalog.audit.log.is_some());
        if recorder.is_some() || how == Recording::Strict {
            let alone = [caller.asked()];
            let record = dnc_audit::Checked {
                asker: &caller.asker,
                asked: if asked.is_empty() { &alone } else { asked },
                api: caller.api.as_str(),
                numbers,
                judgements: &checked.judgements,
                asks_again: soon.is_some(),
                revision: checked.view.revision,
                at_ms: checked_at.as_millisecond().unsigned_abs(),
                micros: u32::try_from(started.elapsed().as_micros()).unwrap_or(u32::MAX),
            };
            if let Some(instead) = recording::record(recorder, how, record, deadline).await {
                checked.judgements = instead;
            }
        }
        if self.taps.any() {
            let judgements = &checked.judgements;
            let call_id = |at: usize| asked.get(at).map_or(caller.call_id.as_str(), |asked| asked.call_id);
            let all =
                (0..numbers.len()).filter_map(|at| Some((numbers[at], judgements.get(at)?.judgement(), call_id(at))));
            let over = all.filter(|(_, judged, _)| Requests::Each { is_last: soon.is_none() }.are_over(judged.verdict));
            let count = if soon.is_none() { numbers.len() } else { over.clone().count() };
            self.taps.tell(
                caller.asker.tenant,
                count,
                over,
                checked_at.as_millisecond().unsigned_abs(),
                &known.catalog,
            );
        }
        (checked, checked_at, span)
    }

    /// Counts what was judged, for metrics and for reports.
    fn count(&self, caller: &Caller, count: Count<'_>, errors: usize, started: Instant, requests: u64) {
        let took = started.elapsed();
        let (mut tally, mut counts) = (Tally::default(), Counts::default());
        let judged = count.judgements.distinct().iter().map(|judged| judged.judgement());
        for (judgement, numbers) in judged.zip(count.numbers).filter(|(_, numbers)| *numbers > 0) {
            tally.add(Some(judgement.verdict), numbers);
            counts.judged(judgement, numbers);
        }
        counts.errors = errors as u64;
        tally.add(None, counts.errors);
        tally.count(caller.api, took, requests);
        counts.requests = requests;
        counts.micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX).saturating_mul(requests);
        self.counting.add(caller.asker.tenant, &counts);
    }

    /// Says what was asked and answered, for whoever turns the level up; numbers only by their HMAC.
    fn log<'a>(&self, revision: u64, items: impl Iterator<Item = Result<(PhoneNumber, Verdict), &'a NumberError>>) {
        if !tracing::enabled!(Level::DEBUG) {
            return;
        }
        let known = self.cluster.known();
        let Some(key) = log_key(&known.catalog) else {
            return;
        };
        for item in items {
            match item {
                Ok((number, verdict)) => {
                    debug!(number = key.of(number), %verdict, revision, "checked");
                }
                Err(error) => debug!(%error, "not a number"),
            }
        }
    }
}

// === impl Requests ===

impl Requests {
    /// Whether a number is counted that has this verdict.
    fn are_over(self, verdict: Verdict) -> bool {
        !matches!(self, Requests::Each { is_last: false }) || verdict != Verdict::Unknown(Cause::Unavailable)
    }
}

// === impl Count ===

impl<'a> Count<'a> {
    fn of(judgements: &'a Judgements) -> Self {
        Self { judgements, numbers: vec![0; judgements.distinct().len()] }
    }

    /// One more number has the judgement in this place.
    fn judged(&mut self, place: usize) {
        self.numbers[place] += 1;
    }
}

#[cfg(test)]
mod tests {
    use dnc_audit::{Audit, AuditOptions};
    use dnc_cluster::testing::{Fake, Written, clear, listed, number};
    use dnc_core::audit::Policy;
    use dnc_core::catalog::Change;
    use dnc_core::tenant::DEFAULT_TENANT_ID;
    use dnc_core::verdict::{Asker, Verdict};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::telemetry::Api;

    fn caller() -> Caller {
        Caller::new(Api::Grpc, "r".into(), Asker::tenant(DEFAULT_TENANT_ID), String::new(), String::new())
            .expect("short ids")
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(1)
    }

    #[tokio::test]
    async fn a_repeated_number_is_answered_at_each_position() {
        let fake = Fake::founded();
        let (a, b) = (number("2015550100"), number("2015550101"));
        fake.judge(a, listed("federal"));
        fake.judge(b, clear("federal"));
        let checks = Checks::new(fake.shared(), Duration::from_secs(1));
        let numbers = vec![Ok(b), Ok(a), Err(NumberError::Empty), Ok(b), Ok(a)];
        let judged = checks.many(&caller(), &[], numbers, soon(), "bulk").await;
        let verdicts: Vec<_> =
            judged.items.iter().map(|item| item.as_ref().map(|a| (a.number, a.verdict())).map_err(|e| *e)).collect();
        assert_eq!(
            verdicts,
            [
                Ok((b, Verdict::Clear)),
                Ok((a, Verdict::Listed)),
                Err(NumberError::Empty),
                Ok((b, Verdict::Clear)),
                Ok((a, Verdict::Listed)),
            ]
        );
        assert_eq!(fake.asked(), [vec![b, a, b, a]]);
    }

    #[tokio::test]
    async fn every_number_asked_about_is_counted_under_its_tenant() {
        let fake = Fake::founded();
        fake.judge(number("2015550100"), listed("federal"));
        let counting = CheckCounters::default();
        let checks = Checks::new(fake.shared(), Duration::from_secs(1)).counted_by(counting.clone());
        let numbers = vec![Ok(number("2015550100")), Ok(number("2015550100")), Err(NumberError::Empty)];
        checks.many(&caller(), &[], numbers, soon(), "bulk").await;
        let two = [number("2015550101"), number("2015550102")];
        checks.each(&caller(), &[], &two, soon(), Some(soon())).await;
        checks.each(&caller(), &[], &two, soon(), None).await;
        assert!(counting.write(&fake.shared(), soon()).await);
        let (tenant, _, counts) = fake.counted().remove(0);
        assert_eq!(tenant, DEFAULT_TENANT_ID);
        assert_eq!((counts.checks, counts.listed, counts.errors, counts.requests), (4, 2, 1, 3));
        assert_eq!(counts.reasons.values().sum::<u64>(), 2);
        assert_eq!(counts.unknown.values().sum::<u64>(), 2);
    }

    #[tokio::test]
    async fn numbers_without_a_judgement_are_unknown_and_never_clear() {
        let fake = Fake::founded();
        fake.lose_judgements();
        let checks = Checks::new(fake.into(), Duration::from_secs(1));
        let answer = checks.one(&caller(), number("2015550100"), soon()).await;
        assert_eq!(answer.verdict(), Judgement::unavailable().verdict);
        assert!(!answer.into_message(String::new()).may_call);
    }

    #[tokio::test]
    async fn a_strict_tenant_is_told_clear_only_when_the_record_is_replicated() {
        let (fake, number) = (Fake::upgraded(), number("2015550100"));
        fake.judge(number, clear("federal"));
        fake.change(Change::OpenAudit { key: "k".into() });
        let audit = Audit::new(fake.shared(), &AuditOptions::default(), CancellationToken::new());
        tokio::spawn(audit.recorder().clone().run());
        let checks = Checks::new(fake.shared(), Duration::from_secs(1)).recorded_by(audit.recorder().clone());
        let verdicts = async |millis| {
            let deadline = || Instant::now() + Duration::from_millis(millis);
            let packed = checks.packed(&caller(), &[number.to_u64()], deadline()).await;
            [checks.one(&caller(), number, deadline()).await.verdict(), packed.judgements.distinct()[0].verdict()]
        };
        fake.answer_writes(Written::Fail);
        assert_eq!(verdicts(30).await, [Verdict::Clear; 2], "at best effort nobody waits");
        let policy = Policy { recording: Recording::Strict, ..Policy::default() };
        fake.change(Change::SetAuditPolicy { tenant: DEFAULT_TENANT_ID, edition: 1, policy });
        assert_eq!(verdicts(30).await, [Verdict::Unknown(Cause::Unavailable); 2]);
        fake.answer_writes(Written::Well);
        assert_eq!(verdicts(30_000).await, [Verdict::Clear; 2]);
        fake.change(Change::CloseAudit);
        assert_eq!(verdicts(30_000).await, [Verdict::Unknown(Cause::Unavailable); 2]);
    }

    #[tokio::test]
    async fn without_a_valid_number_nobody_is_asked() {
        let fake = Fake::founded();
        let checks = Checks::new(fake.shared(), Duration::from_secs(1));
        let judged = checks.many(&caller(), &[], vec![Err(NumberError::Letter)], soon(), "bulk").await;
        assert_eq!(judged.items.len(), 1);
        assert_eq!(judged.revision, fake.known().view.revision);
        assert!(fake.asked().is_empty());
    }
}
