//! A cached class and a number's own values must equal the number's evaluation, whatever was checked before.

use dnc_core::base::time::DAY_MS;
use dnc_core::catalog::tenant::ExemptionSource;
use dnc_core::policy::PolicyMode;
use dnc_core::verdict::hits::EntryTerms;
use jiff::ToSpan;
use proptest::sample::select;
use prost::Message;

use super::*;
use crate::route::node_response::ParsedResponse;

const MIDNIGHT_MS: u64 = 1_795_219_200_000;

/// A number with its lists and entries.
type Case = (PhoneNumber, Matches);

/// Its source `late` is overdue, and `soon` will be before any list is.
fn view_with(mode: PolicyMode) -> Arc<View> {
    let mut tenant = Tenant::new(DEFAULT_TENANT_ID, "default", ListTerms::everything());
    let options = &mut tenant.options;
    (options.policies.consent, options.policies.state_rules) = (mode, mode);
    for (name, max_age_days) in [("late", 1), ("soon", 5)] {
        options.exemption_sources.insert(name.into(), ExemptionSource { max_age_days, imported_on: TODAY - 3.days() });
    }
    for name in ["north", "south"] {
        assert!(options.brands.insert(name) && options.campaigns.insert(name));
    }
    let mut view = View { tenants: [tenant].into_iter().collect(), ..View::clone(&view()) };
    view.registries[0] = registry(FEDERAL, RegistryKind::Federal, Some(Coverage::Everywhere(source("a", TODAY))));
    Arc::new(view)
}

fn any_terms() -> impl Strategy<Value = EntryTerms> {
    let tenant = || prop_oneof![5 => Just(DEFAULT_TENANT_ID), 1 => Just(SMALL_TENANT)];
    let scope = select(vec![Scope::Tenant, Scope::Brand("north".into()), Scope::Campaign("north".into())]);
    let opt_outs = (tenant(), scope, select(vec![Origin::Consumer, Origin::Company]))
        .prop_map(|(tenant, scope, origin)| EntryTerms::OptOut(OptOutMatch { scope, origin, ..opt_out(tenant) }));
    let basis = select(vec![Basis::WrittenConsent, Basis::ExpressConsent, Basis::Purchase, Basis::Inquiry]);
    let text = |values: &[&str]| select(Vec::from_iter(values.iter().map(|value| value.to_string())));
    let details = (text(&["", "late", "soon"]), text(&["", "", "north"]), text(&["", "", "informational"])).prop_map(
        |(source, brand, purpose)| {
            wire::ExemptionDetails { source, brand, purpose, ..Default::default() }.encode_to_vec()
        },
    );
    let exemptions = (tenant(), basis, details)
        .prop_map(|(tenant, basis, details)| EntryTerms::Exemption(Exemption { basis, details, ..consent(tenant) }));
    prop_oneof![1 => opt_outs, 3 => exemptions]
}

/// Draws from few values, so that most numbers share a key with another.
fn any_cases() -> impl Strategy<Value = Vec<Case>> {
    let cases = |terms: Vec<EntryTerms>| {
        let days_ago = [-1, 0, 1, 80, 360, 540, 900].map(|days| TODAY - days.days());
        let since = select([&days_ago[..], &[date(1970, 1, 1)]].concat());
        // They end today, before the source `soon` or a list does, or long afterward.
        let ends = [2, 200_000_000, 10 * DAY_MS, 100 * DAY_MS, 101 * DAY_MS].map(|ms| Some(MIDNIGHT_MS + ms));
        let expires_ms = select([&ends[..], &[None; 3]].concat());
        let entry = (select(terms), any::<u128>(), since, expires_ms);
        let entries =
            prop_oneof![4 => proptest::collection::vec(entry.clone(), 1), 1 => proptest::collection::vec(entry, 0..4)];
        let block = select(vec![1_201_555u64, 1_201_777, 1_305_555, 1_615_555]);
        let lists = select(vec![vec![], vec![FEDERAL], vec![FEDERAL, STATE], vec![PARTNER]]);
        let case = (block, lists, entries).prop_map(|(block, lists, entries)| {
            let mut matches = Matches { lists, ..Matches::default() };
            for (terms, id, since, expires_ms) in entries {
                terms.add_to(&EntryHit { position: 0, terms: 0, id: RequestId(id), since, expires_ms }, &mut matches);
            }
            (PhoneNumber::from_u64(block * 10_000).expect("a number"), matches)
        });
        proptest::collection::vec(case, 2..200)
    };
    proptest::collection::vec(any_terms(), 1..4).prop_flat_map(cases)
}

/// The response of one node that leads both shards.
fn plain_response(matches: &[Matches]) -> ParsedResponse {
    let mut response =
        wire::NodeCheckResponse { plain: vec![0b11], listed: list_bitmaps(matches), ..Default::default() };
    for (position, matches) in (0..).zip(matches) {
        for (terms, hit) in entries::split_entries(matches) {
            EntryHit { position, terms: response.terms.len() as u32, ..hit }.write(&mut response.hits);
            response.terms.push(codec::encode(&terms));
        }
    }
    ParsedResponse::parse(response, true, 2, matches.len()).expect("a valid response")
}

fn evaluate_quorum(cases: &[Case], scope: &CallScope, cache: &EvaluationCache, now: CheckTime) -> Evaluations {
    let ((numbers, matches), positions): ((Vec<_>, Vec<_>), Vec<_>) = cases.iter().cloned().zip(0..).unzip();
    evaluate_all(cases.len(), scope, cache, &[quorum_read(&numbers, &positions, &matches)], now)
}

fn evaluate_plain(cases: &[Case], scope: &CallScope, cache: &EvaluationCache, now: CheckTime) -> Evaluations {
    let ((numbers, matches), positions): ((Vec<_>, Vec<_>), Vec<_>) = cases.iter().cloned().zip(0..).unzip();
    let response = plain_response(&matches);
    let reads = [0..cases.len() / 2, cases.len() / 2..cases.len()].map(|range| {
        let mut read =
            ShardRead::new(ShardId(4), 0, Hosts::default(), &numbers[range.clone()], &positions[range.clone()]);
        let entries = response.entries.as_ref().map(|tables| tables.slice(range.start, range.len()));
        read.add_plain(response.lists.slice_from(range.start), entries);
        read
    });
    evaluate_all(cases.len(), scope, cache, &reads, now)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn class_and_own_values_equal_the_evaluation(
        cases in any_cases(),
        mode in select(vec![PolicyMode::Off, PolicyMode::Report, PolicyMode::Enforce]),
        calls in proptest::collection::vec((0..3usize, 0..3usize, 0..4u64, any::<bool>()), 4),
    ) {
        let cache = EvaluationCache::new(view_with(mode), TODAY);
        for (brand, campaign, ms, has_lease) in calls {
            let [brand, campaign] = [brand, campaign].map(|index| ["north", "south"].get(index).map(|name| name.to_string()));
            let scope = CallScope { tenant: DEFAULT_TENANT_ID, brand, campaign };
            let now = CheckTime { today: TODAY, ms: MIDNIGHT_MS + ms };
            let result = (if has_lease { evaluate_plain } else { evaluate_quorum })(&cases, &scope, &cache, now);
            for (position, (number, matches)) in cases.iter().enumerate() {
                let expected = evaluate(*number, matches, cache.view(), &scope, now);
                prop_assert_eq!(result.id(position), expected.sole_id());
                prop_assert_eq!(result.to_evaluation(position), Some(expected));
            }
        }
    }
}

#[test]
fn listed_numbers_share_a_class_whatever_the_dates_of_their_exemptions() {
    for basis in [Basis::WrittenConsent, Basis::Purchase] {
        let cases = Vec::from_iter((0..100).map(|line: u16| {
            let exemption = Exemption {
                id: RequestId(line.into()),
                basis,
                since: TODAY - i32::from(line).days(),
                ..consent(DEFAULT_TENANT_ID)
            };
            let number = PhoneNumber::from_u64(12_125_550_100 + u64::from(line)).expect("a number");
            (number, Matches { lists: vec![FEDERAL], opt_outs: Vec::new(), exemptions: vec![exemption] })
        }));
        let (cache, now) =
            (EvaluationCache::new(view_with(PolicyMode::Report), TODAY), CheckTime { today: TODAY, ms: MIDNIGHT_MS });
        let result = evaluate_plain(&cases, &CallScope::tenant(DEFAULT_TENANT_ID), &cache, now);
        assert_eq!((result.distinct().len(), result.id(99)), (1, Some(RequestId(99))), "{basis:?}");
    }
}

#[test]
fn consents_share_a_class_unless_they_end_before_the_lists() {
    let case = |days: u64| {
        let exemption = Exemption { expires_ms: Some(MIDNIGHT_MS + days * DAY_MS), ..consent(DEFAULT_TENANT_ID) };
        let number = PhoneNumber::from_u64(12_125_550_100 + days).expect("a number");
        (number, Matches { lists: vec![FEDERAL], opt_outs: Vec::new(), exemptions: vec![exemption] })
    };
    let cases = Vec::from_iter([1].into_iter().chain(100..200).map(case));
    let (cache, now) =
        (EvaluationCache::new(view_with(PolicyMode::Enforce), TODAY), CheckTime { today: TODAY, ms: MIDNIGHT_MS });
    for _ in 0..3 {
        let result = evaluate_plain(&cases, &CallScope::tenant(DEFAULT_TENANT_ID), &cache, now);
        let first = result.to_evaluation(0).expect("an evaluation");
        assert_eq!((result.distinct().len(), first.valid_until_ms), (2, Some(MIDNIGHT_MS + DAY_MS)));
    }
    assert_eq!(cache.entries.read().entry_classes[&DEFAULT_TENANT_ID].len(), 2);
}

#[test]
fn a_quorum_read_gets_the_cached_classes_of_a_lease_read() {
    let number = PhoneNumber::from_u64(12_125_550_100).expect("a number");
    let cases = [
        (number, Matches { exemptions: vec![consent(DEFAULT_TENANT_ID)], ..Matches::default() }),
        (number, Matches { opt_outs: vec![opt_out(DEFAULT_TENANT_ID)], ..Matches::default() }),
    ];
    let (cache, now) =
        (EvaluationCache::new(view_with(PolicyMode::Enforce), TODAY), CheckTime { today: TODAY, ms: MIDNIGHT_MS });
    let scope = CallScope::tenant(DEFAULT_TENANT_ID);
    let [lease, quorum] = [evaluate_plain, evaluate_quorum].map(|evaluate| evaluate(&cases, &scope, &cache, now));
    for position in 0..cases.len() {
        assert!(Arc::ptr_eq(lease.get(position).expect("a class"), quorum.get(position).expect("a class")));
    }
}
