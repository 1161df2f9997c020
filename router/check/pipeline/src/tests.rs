//! Tests of the check pipeline against an in-memory cluster.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_core::base::failure::{Failure, MAX_ID_BYTES};
use dnc_core::catalog::Change;
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, SettingsPatch, TenantOptions};
use dnc_core::number::NumberError;
use dnc_core::policy::{Closure, Consent, PolicyMode};
use dnc_core::verdict::{Cause, Evaluation, Verdict};
use dnc_proto::endpoint;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;

use super::*;

const CLEAR: &str = "2015550101";
const LISTED: &str = "2015550100";
/// A number whose shard does not respond.
const UNREACHABLE: &str = "2015550199";
const UNAVAILABLE: Verdict = Verdict::Unknown(Cause::Unavailable);
const CHECK: &str = "/dnc.v1.CheckService/Check";

fn cluster() -> FakeCluster {
    let fake = FakeCluster::at_latest_level();
    fake.set_evaluation(number(LISTED), listed_evaluation("federal"));
    fake.set_evaluation(number(CLEAR), clear_evaluation("federal"));
    fake
}

fn pipeline(fake: &FakeCluster) -> Pipeline {
    let deadline = Duration::from_secs(60);
    let limits = Limits {
        max_request_memory: 3 << 20,
        deadline,
        max_in_flight: 8,
        max_connections: 1,
        max_bulk_grpc: 1_000,
        max_bulk_rest: 10,
    };
    let outputs = testing::outputs();
    Pipeline::new(fake.shared(), limits, AuthSettings::default(), outputs)
}

fn set_options(fake: &FakeCluster, options: TenantOptions) {
    let patch = SettingsPatch { options: Some(options), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
    fake.change(Change::PatchTenant(patch.into()));
}

fn admit(pipeline: &Pipeline, path: &str, timeout: Option<Duration>) -> Result<Ticket, Rejection> {
    let (endpoint, peer) = (endpoint::find("POST", path), &PeerState::default());
    pipeline.admit(RequestHead {
        api: Api::Grpc,
        endpoint,
        peer,
        forwarded_for: None,
        credential: None,
        tenant: None,
        request_id: "r",
        timeout,
        omit: None,
    })
}

fn context_with(pipeline: &Pipeline, brand: &str, timeout: Option<Duration>) -> RequestContext {
    let call = CallDetails { brand: brand.into(), ..CallDetails::default() };
    admit(pipeline, CHECK, timeout).expect("admitted").context(call).expect("valid")
}

fn context(pipeline: &Pipeline) -> RequestContext {
    context_with(pipeline, "", None)
}

async fn verdict(context: RequestContext, text: &str) -> Verdict {
    context.check(number(text)).await.expect("checked").verdict()
}

async fn bulk_verdicts(pipeline: &Pipeline, texts: &[&str]) -> Vec<Result<Verdict, NumberError>> {
    let result = context(pipeline).check_bulk("items", texts.iter().copied()).await.expect("checked");
    result.items.into_iter().map(|item| item.map(|result| result.verdict())).collect()
}

async fn packed_verdict(context: RequestContext, text: &str) -> Verdict {
    let result = context.check_packed("numbers", &[number(text).to_u64()]).await.expect("checked");
    result.evaluations.get(0).expect("one result").verdict()
}

#[tokio::test]
async fn concurrent_single_checks_share_one_lookup_and_each_gets_its_own_verdict() {
    let fake = cluster();
    let pipeline = pipeline(&fake);
    let verdicts = join_all([CLEAR, LISTED, LISTED].map(|text| verdict(context(&pipeline), text))).await;
    assert_eq!(verdicts, [Verdict::Clear, Verdict::Listed, Verdict::Listed]);
    assert_eq!(fake.checks(), [[CLEAR, LISTED, LISTED].map(number)]);
}

#[tokio::test(start_paused = true)]
async fn a_sole_tenant_with_a_full_bulk_window_still_gets_single_checks() {
    let pipeline = pipeline(&cluster());
    let queues = context(&pipeline).ticket.queues().expect("a tenant has queues");
    let window = queues.bulk.reserve(1, usize::MAX, admission::bulk_queue::WaitLimit::NONE).await;
    assert_eq!(verdict(context(&pipeline), LISTED).await, Verdict::Listed);
    let rejection = context(&pipeline).check_bulk("items", [CLEAR].into_iter()).await.expect_err("the window is full");
    assert_eq!(rejection.retry_after(), Some(Duration::from_secs(30)));
    drop(window);
    assert_eq!(bulk_verdicts(&pipeline, &[CLEAR]).await, [Ok(Verdict::Clear)]);
}

#[tokio::test]
async fn concurrent_packed_checks_share_lookups_but_not_results() {
    let fake = cluster();
    let pipeline = pipeline(&fake);
    let check = async |(text, call_id): (&str, &str)| {
        let call = CallDetails { call_id: call_id.into(), ..CallDetails::default() };
        let context = admit(&pipeline, CHECK, None).expect("admitted").context(call).expect("valid");
        let mut digits = [number(text).to_u64(); 1_000];
        digits[999] = number(CLEAR).to_u64();
        let evaluations = context.check_packed("numbers", &digits).await.expect("checked").evaluations;
        let verdicts: Vec<Verdict> =
            evaluations.indices().map(|index| evaluations.distinct()[index].verdict()).collect();
        assert!(evaluations.distinct().iter().all(|evaluation| verdicts.contains(&evaluation.verdict())));
        assert_eq!((verdicts.len(), verdicts[998], verdicts[999]), (1_000, verdicts[0], Verdict::Clear));
        verdicts[0]
    };
    let calls = [(LISTED, ""), (CLEAR, ""), (LISTED, "other"), (UNREACHABLE, ""), (CLEAR, ""), (LISTED, "")];
    let (clear, listed) = (Verdict::Clear, Verdict::Listed);
    assert_eq!(join_all(calls.map(check)).await, [listed, clear, listed, UNAVAILABLE, clear, listed]);
    assert_eq!(fake.checks().iter().map(Vec::len).collect::<Vec<_>>(), [4_000, 1_000, 1_000]);
    assert!(pipeline.0.outputs.counters.flush(&fake.shared(), Instant::now() + Duration::from_secs(9)).await);
    let (_, _, counts) = fake.report_counts().remove(0);
    assert_eq!((counts.requests, counts.checks), (6, 6_000));
}

#[tokio::test]
async fn checks_with_another_brand_or_a_much_shorter_timeout_get_their_own_lookup() {
    let fake = cluster();
    let pipeline = pipeline(&fake);
    let calls = [("", None), ("acme", None), ("", Some(9_000_000)), ("", Some(8_999_000))];
    let contexts = calls.map(|(brand, micros)| context_with(&pipeline, brand, micros.map(Duration::from_micros)));
    join_all(contexts.map(|context| verdict(context, CLEAR))).await;
    let mut sizes: Vec<usize> = fake.checks().iter().map(Vec::len).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [1, 1, 2]);
}

#[tokio::test]
async fn only_unavailable_numbers_of_a_batch_are_retried_and_each_check_is_counted_once() {
    let fake = cluster();
    let pipeline = pipeline(&fake);
    let checks: FuturesUnordered<_> =
        [UNREACHABLE, CLEAR, UNREACHABLE].map(|text| verdict(context(&pipeline), text)).into_iter().collect();
    let verdicts: Vec<Verdict> = checks.collect().await;
    assert_eq!(verdicts, [Verdict::Clear, UNAVAILABLE, UNAVAILABLE]);
    let lookups = fake.checks();
    assert!(lookups.len() > 1 && lookups[1..].iter().all(|retry| *retry == [number(UNREACHABLE); 2]), "{lookups:?}");

    bulk_verdicts(&pipeline, &[LISTED, LISTED, ""]).await;
    assert!(pipeline.0.outputs.counters.flush(&fake.shared(), Instant::now() + Duration::from_secs(9)).await);
    let (tenant, _, counts) = fake.report_counts().remove(0);
    assert_eq!(tenant, DEFAULT_TENANT_ID);
    assert_eq!((counts.checks, counts.listed, counts.errors, counts.requests), (5, 2, 1, 4));
    assert_eq!((counts.reasons.values().sum::<u64>(), counts.unknown.values().sum::<u64>()), (2, 2));
}

#[tokio::test]
async fn a_client_that_disconnects_does_not_cancel_the_checks_batched_with_it() {
    let pipeline = pipeline(&cluster());
    let mut first = Box::pin(verdict(context(&pipeline), LISTED));
    assert!(futures::poll!(&mut first).is_pending());
    drop(first);
    assert_eq!(verdict(context(&pipeline), CLEAR).await, Verdict::Clear);
}

#[tokio::test]
async fn a_bulk_check_keeps_order_duplicates_and_invalid_inputs() {
    let fake = cluster();
    let (clear, listed) = (Ok(Verdict::Clear), Ok(Verdict::Listed));
    let verdicts = bulk_verdicts(&pipeline(&fake), &[CLEAR, LISTED, "", CLEAR, LISTED]).await;
    assert_eq!(verdicts, [clear, listed, Err(NumberError::Empty), clear, listed]);
    assert_eq!(fake.checks(), [[CLEAR, LISTED, CLEAR, LISTED].map(number)]);
}

#[tokio::test]
async fn a_bulk_check_without_a_valid_number_makes_no_lookup() {
    let fake = cluster();
    assert_eq!(bulk_verdicts(&pipeline(&fake), &[""]).await, [Err(NumberError::Empty)]);
    assert!(fake.checks().is_empty());
}

#[tokio::test]
async fn a_number_without_a_result_is_unknown() {
    let fake = cluster();
    fake.lose_evaluations();
    assert_eq!(verdict(context(&pipeline(&fake)), CLEAR).await, UNAVAILABLE);
}

#[tokio::test]
async fn enforced_policies_only_turn_clear_into_unknown_in_all_check_kinds() {
    let (fake, consented, mut options) = (cluster(), "2015550102", TenantOptions::default());
    fake.set_evaluation(number(consented), Evaluation { consent: Consent::Written, ..clear_evaluation("federal") });
    let (jurisdiction, start) = ("US".parse().expect("a country"), jiff::Timestamp::UNIX_EPOCH);
    options.policies.rules.closures.push(Closure { jurisdiction, start, end: None, reason: "storm".into() });
    let (pipeline, texts) = (pipeline(&fake), [CLEAR, consented, LISTED, UNREACHABLE]);
    let set_modes = |hours, consent| {
        let mut options = options.clone();
        (options.policies.hours, options.policies.consent) = (hours, consent);
        set_options(&fake, options);
    };
    set_modes(PolicyMode::Report, PolicyMode::Off);
    let reported = context(&pipeline).check(number(CLEAR)).await.expect("checked");
    assert_eq!(reported.verdict(), Verdict::Clear);
    assert!(reported.policy.consent.is_none() && reported.policy.hours.is_some_and(|hours| !hours.message().allowed));

    set_modes(PolicyMode::Enforce, PolicyMode::Enforce);
    let [no_consent, outside_hours] = [Cause::NoConsent, Cause::OutsideHours].map(Verdict::Unknown);
    let scrubbed = context(&pipeline)
        .check_scrub_batch(&[CLEAR, consented].map(|text| number(text).to_u64()))
        .await
        .expect("checked");
    assert_eq!(
        [0, 1].map(|index| scrubbed.evaluations.get(index).expect("two results").verdict()),
        [no_consent, Verdict::Clear]
    );
    let expected = [no_consent, outside_hours, Verdict::Listed, UNAVAILABLE];
    assert_eq!(bulk_verdicts(&pipeline, &texts).await, expected.map(Ok));
    for (text, expected) in texts.into_iter().zip(expected) {
        assert_eq!(verdict(context(&pipeline), text).await, expected);
        assert_eq!(packed_verdict(context(&pipeline), text).await, expected);
        let streamed = context(&pipeline).check_stream_batch(vec![Ok(number(text))], &[], &[]).await.expect("checked");
        assert_eq!(streamed.items[0].as_ref().map(|result| result.verdict()), Ok(expected));
        let decision = context(&pipeline).gate(number(text)).await.expect("checked");
        assert_eq!((decision.allowed, decision.result.verdict()), (expected == Verdict::Clear, expected));
    }
}

#[tokio::test]
async fn requests_beyond_the_limit_are_rejected_with_a_retry_time_but_probes_are_not() {
    let pipeline = pipeline(&cluster());
    let tickets: Vec<Ticket> = (0..8).map(|_| admit(&pipeline, CHECK, None).expect("admitted")).collect();
    let wait = admit(&pipeline, CHECK, None).err().and_then(|error| error.retry_after()).expect("rejected");
    assert!((10..=1_000).contains(&wait.as_millis()), "{wait:?}");
    assert!(admit(&pipeline, "/grpc.health.v1.Health/Check", None).is_ok());
    drop(tickets);
    assert!(admit(&pipeline, CHECK, None).is_ok());
}

#[tokio::test]
async fn rollout_waives_a_listing_but_not_a_policy() {
    let (fake, listed_number) = (cluster(), "2015550103");
    fake.set_evaluation(number(listed_number), listed_evaluation("federal"));
    let mut catalog = fake.snapshot().catalog.clone();
    dnc_cluster::testing::activate_empty_federal_list(&mut catalog);
    let registry = catalog.registry_named("federal").expect("the registry exists").id;
    fake.set_catalog(catalog);
    fake.change(Change::SetRollout { tenant: DEFAULT_TENANT_ID, registry, stage: "shadow".parse().ok() });
    for (consent, expected) in [(PolicyMode::Report, true), (PolicyMode::Enforce, false)] {
        let mut options = TenantOptions::default();
        options.policies.consent = consent;
        set_options(&fake, options);
        let decision = context(&pipeline(&fake)).gate(number(listed_number)).await.expect("checked");
        assert_eq!(decision.allowed, expected);
    }
}

#[tokio::test]
async fn connections_have_their_own_limit() {
    let pipeline = pipeline(&cluster());
    let slot = pipeline.admit_connection(None).expect("a free slot");
    assert!(pipeline.admit_connection(None).is_none() && admit(&pipeline, CHECK, None).is_ok());
    drop(slot);
    assert!(pipeline.admit_connection(None).is_some());
}

#[tokio::test]
async fn rejection_names_the_field_that_is_too_long() {
    let ticket = admit(&pipeline(&cluster()), CHECK, None).expect("admitted");
    let (long, empty) = (|| "x".repeat(MAX_ID_BYTES + 1), CallDetails::default);
    for (field, call) in [
        ("call_id", CallDetails { call_id: long(), ..empty() }),
        ("checked_by", CallDetails { checked_by: long(), ..empty() }),
        ("brand", CallDetails { brand: long(), ..empty() }),
        ("campaign", CallDetails { campaign: long(), ..empty() }),
    ] {
        let rejection = ticket.context(call).err().expect("too long");
        assert_eq!(rejection.invalid_field().map(|error| error.field), Some(field));
    }
}

#[tokio::test]
async fn a_stream_outlasts_a_short_congestion_of_the_audit_log_and_fails_in_a_long_one() {
    let fake = cluster();
    fake.change(Change::OpenAudit { key: "k".into() });
    for (congested, is_served) in [(3, true), (1_000, false)] {
        let outputs =
            Outputs { audit: Arc::new(testing::NullSink { congested: congested.into() }), ..testing::outputs() };
        let pipeline = Pipeline::new(fake.shared(), testing::limits(), AuthSettings::default(), outputs);
        let result = context(&pipeline).check_stream_batch(vec![Ok(number(CLEAR)); 2], &[], &[]).await;
        assert_eq!(result.is_ok(), is_served);
    }
}
