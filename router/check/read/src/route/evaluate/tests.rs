//! Tests of turning the replicas' lookup results (findings) into verdicts.

mod classes;

use std::collections::BTreeMap;

use dnc_core::base::bits::Bits;
use dnc_core::base::ids::{RegistryId, RequestId, ShardId, TenantId, VersionId};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, Subscriptions, Tenant};
use dnc_core::catalog::view::{ActiveVersion, View, ViewRegistry};
use dnc_core::codec;
use dnc_core::number::area::{Area, AreaSet};
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::suppression::{Origin, Scope};
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_core::registry::{Coverage, RegistryKind, Settings, SourceFile};
use dnc_core::verdict::{Matches, OptOutMatch, Verdict};
use dnc_proto::internal as wire;
use jiff::civil::{Date, date};
use proptest::prelude::*;

use super::*;
use crate::route::node_response::ListBitmaps;
use crate::route::shard_read::Hosts;

const FEDERAL: RegistryId = RegistryId(1);
const INTERNAL: RegistryId = RegistryId(2);
const STATE: RegistryId = RegistryId(3);
const PARTNER: RegistryId = RegistryId(4);
/// A registry that is not in the view.
const UNKNOWN_REGISTRY: RegistryId = RegistryId(9);
/// A tenant that subscribes only to area code 201 of the federal list.
const SMALL_TENANT: TenantId = TenantId(2);
const TODAY: Date = date(2026, 11, 21);

fn area(text: &str) -> Area {
    text.parse().expect("an area")
}

fn source(file: &str, list_date: Date) -> SourceFile {
    SourceFile { list_date, file: file.into(), sha256: [7; 32], numbers: 3, last_change: None }
}

fn registry(id: RegistryId, kind: RegistryKind, coverage: Option<Coverage>) -> ViewRegistry {
    let active = coverage.map(|coverage| ActiveVersion { id: VersionId(4), coverage });
    ViewRegistry::with_first_list(id, kind.as_str(), kind, &Settings::default(), active)
}

/// A view with a federal list (fresh for area code 201, stale for 202), a state list for 201, a partner list for all
/// area codes, and a rule for one exchange.
fn view() -> Arc<View> {
    let federal = [("201", source("a", date(2026, 11, 9))), ("202", source("b", date(2026, 1, 9)))];
    let federal = Coverage::Areas(federal.map(|(code, source)| (area(code), source)).into());
    let state = Coverage::Areas([(area("201"), source("c", date(2026, 11, 1)))].into());
    let small = Subscriptions::Only(BTreeMap::from([(FEDERAL, AreaSet::Only([area("201")].into()))]));
    let rule = Rule {
        id: RequestId(7),
        pattern: Pattern::parse("prefix", "201777").expect("a pattern"),
        tenant: Some(DEFAULT_TENANT_ID),
        description: "ours".into(),
        author: String::new(),
        created_ms: 0,
    };
    Arc::new(View {
        revision: 5,
        registries: vec![
            registry(FEDERAL, RegistryKind::Federal, Some(federal)),
            registry(INTERNAL, RegistryKind::Internal, None),
            registry(STATE, RegistryKind::State, Some(state)),
            registry(PARTNER, RegistryKind::Partner, Some(Coverage::Everywhere(source("d", date(2026, 11, 1))))),
        ],
        tenants: [
            Tenant::new(DEFAULT_TENANT_ID, "default", ListTerms::everything()),
            Tenant::new(SMALL_TENANT, "small", ListTerms { subscriptions: small, ..ListTerms::everything() }),
        ]
        .into_iter()
        .collect(),
        rules: Arc::new([rule].into_iter().collect()),
        restore_unconfirmed: false,
        may_be_replaced: false,
        awaits_handover: false,
        unconfirmed_shards: Vec::new(),
    })
}

fn opt_out(tenant: TenantId) -> OptOutMatch {
    OptOutMatch { registry: INTERNAL, id: RequestId(9), tenant, scope: Scope::Tenant, origin: Origin::Consumer }
}

fn consent(tenant: TenantId) -> Exemption {
    Exemption {
        id: RequestId(8),
        tenant,
        basis: Basis::WrittenConsent,
        since: date(2026, 1, 1),
        expires_ms: None,
        granted_ms: 0,
        details: Vec::new(),
        import: None,
    }
}

/// A number, the lists that contain it, and the tenants that have an opt-out or an exemption for it.
#[derive(Clone, Debug)]
struct NumberCase {
    number: PhoneNumber,
    lists: Vec<bool>,
    opted_out: Option<TenantId>,
    exempt: Option<TenantId>,
}

const LISTS: [RegistryId; 4] = [FEDERAL, STATE, PARTNER, UNKNOWN_REGISTRY];

fn any_case() -> impl Strategy<Value = NumberCase> {
    let block = prop_oneof![Just(1_201_555u64), Just(1_201_777), Just(1_202_555), Just(1_203_555)];
    // Opt-outs and exemptions are rare, as in real data.
    let rare_tenant =
        || prop_oneof![8 => Just(None), 1 => Just(Some(DEFAULT_TENANT_ID)), 1 => Just(Some(SMALL_TENANT))];
    let lists = (any::<bool>(), any::<bool>(), any::<bool>(), proptest::bool::weighted(0.1));
    (block, 0..10_000u64, lists, rare_tenant(), rare_tenant()).prop_map(
        |(block, last_digits, lists, opted_out, exempt)| NumberCase {
            number: PhoneNumber::from_u64(block * 10_000 + last_digits).expect("a number"),
            lists: vec![lists.0, lists.1, lists.2, lists.3],
            opted_out,
            exempt,
        },
    )
}

fn matches(case: &NumberCase) -> Matches {
    Matches {
        lists: LISTS.iter().zip(&case.lists).filter(|(_, listed)| **listed).map(|(id, _)| *id).collect(),
        opt_outs: case.opted_out.map(opt_out).into_iter().collect(),
        exemptions: case.exempt.map(consent).into_iter().collect(),
    }
}

/// The test cases of one shard, with their positions in the request.
struct ShardNumbers<'a> {
    cases: &'a [NumberCase],
    numbers: Vec<PhoneNumber>,
    positions: Vec<u32>,
}

impl<'a> ShardNumbers<'a> {
    fn new(cases: &'a [NumberCase], first_position: u32) -> ShardNumbers<'a> {
        ShardNumbers {
            cases,
            numbers: cases.iter().map(|case| case.number).collect(),
            positions: (first_position..).take(cases.len()).collect(),
        }
    }

    fn pending_read(&self) -> ShardRead<'_> {
        let hosts = Hosts { assigned: &[1, 2, 3], incoming: None };
        ShardRead::new(ShardId(4), 0, hosts, &self.numbers, &self.positions)
    }

    fn completed_read(&self) -> ShardRead<'_> {
        quorum_read(&self.numbers, &self.positions, &Vec::from_iter(self.cases.iter().map(matches)))
    }
}

fn list_bitmaps(matches: &[Matches]) -> Vec<wire::Listed> {
    let bitmap = |list: RegistryId| Bits::from_fn(matches.len(), |index| matches[index].lists.contains(&list));
    LISTS.map(|list| wire::Listed { registry: list.0, numbers: bitmap(list).into_bytes() }).into()
}

/// A shard read for which 2 of 3 replicas have returned these matches. On the wire, `standing` is the replica's Raft
/// status, `live_hits` are opt-outs, and `at` is a number's index.
fn quorum_read<'a>(numbers: &'a [PhoneNumber], positions: &'a [u32], matches: &[Matches]) -> ShardRead<'a> {
    let mut response = wire::ShardAnswer {
        shard: 4,
        standing: Some(wire::Standing {
            last: Some(wire::LogPosition { term: 1, index: 1 }),
            membership_at: Some(wire::LogPosition { term: 1, index: 0 }),
            membership: vec![wire::VoterSet { nodes: vec![1, 2, 3] }],
            ..wire::Standing::default()
        }),
        has_view: true,
        ..wire::ShardAnswer::default()
    };
    for (at, Matches { opt_outs, exemptions, .. }) in (0..).zip(matches) {
        response.live_hits.extend(opt_outs.iter().map(|entry| wire::LiveHit { at, finding: codec::encode(entry) }));
        response
            .exempt_hits
            .extend(exemptions.iter().map(|entry| wire::ExemptHit { at, exemption: codec::encode(entry) }));
    }
    let lists = ListBitmaps::parse(list_bitmaps(matches), matches.len()).expect("a bit for each number");
    let mut read = ShardRead::new(ShardId(4), 0, Hosts { assigned: &[1, 2, 3], incoming: None }, numbers, positions);
    for node in [1, 2] {
        read.add(node, response.clone(), lists.slice_from(0)).expect("a valid response");
    }
    read
}

proptest! {
    #[test]
    fn cached_evaluations_match_individual_ones(
        cases in proptest::collection::vec(any_case(), 0..300),
        small in any::<bool>(),
        second_responds in any::<bool>(),
    ) {
        let now = CheckTime { today: TODAY, ms: 5 };
        let cache = EvaluationCache::new(view(), TODAY);
        let scope = CallScope::tenant(if small { SMALL_TENANT } else { DEFAULT_TENANT_ID });
        let (first, second) = cases.split_at(cases.len() / 2);
        let (first, second) = (ShardNumbers::new(first, 0), ShardNumbers::new(second, u32::try_from(first.len()).expect("fits in u32")));
        let reads = [first.completed_read(), if second_responds { second.completed_read() } else { second.pending_read() }];
        // The second pass gets every cacheable evaluation from the cache.
        for _ in 0..2 {
            let result = evaluate_all(cases.len(), &scope, &cache, &reads, now);
            prop_assert_eq!(result.len(), cases.len());
            for (at, case) in cases.iter().enumerate() {
                let expected = if second_responds || at < first.cases.len() {
                    evaluate(case.number, &matches(case), cache.view(), &scope, now)
                } else {
                    Evaluation::unavailable()
                };
                prop_assert_eq!(result.to_evaluation(at), Some(expected));
            }
        }
    }
}

#[test]
fn areas_of_one_list_share_an_evaluation_despite_entries_of_other_tenants() {
    let everywhere = |id, kind| registry(id, kind, Some(Coverage::Everywhere(source("a", TODAY))));
    let view = View { registries: vec![everywhere(FEDERAL, RegistryKind::Federal)], ..View::clone(&view()) };
    let cache = EvaluationCache::new(Arc::new(view), TODAY);
    let case = |area: u64, listed| NumberCase {
        number: PhoneNumber::from_u64(10_005_550_100 + area * 10_000_000).expect("a number"),
        lists: vec![listed, false, false, false],
        opted_out: (area > 210).then_some(SMALL_TENANT),
        exempt: (area > 207).then_some(SMALL_TENANT),
    };
    // These states have neither a list nor a consent rule of their own.
    let cases: Vec<NumberCase> =
        [205, 202, 207, 208, 212, 216, 217, 218].into_iter().map(|area| case(area, area % 2 == 0)).collect();
    let shard = ShardNumbers::new(&cases, 0);
    let scope = CallScope::tenant(DEFAULT_TENANT_ID);
    let result =
        evaluate_all(cases.len(), &scope, &cache, &[shard.completed_read()], CheckTime { today: TODAY, ms: 5 });
    let verdicts: Vec<Verdict> = result.distinct().iter().map(|result| result.verdict()).collect();
    assert_eq!(verdicts, [Verdict::Clear, Verdict::Listed]);
    assert_eq!((0..4).map(|index| result.index_of(index)).collect::<Vec<_>>(), [Some(0), Some(1), Some(0), Some(1)]);
}

#[test]
fn unlisted_numbers_with_consent_share_an_evaluation_but_not_with_those_that_have_none() {
    let cases = [0, 1, 2, 3].map(|line| NumberCase {
        number: PhoneNumber::from_u64(12_015_550_100 + line).expect("a number"),
        lists: vec![false; 4],
        opted_out: None,
        exempt: (line != 2).then_some(DEFAULT_TENANT_ID),
    });
    let (shard, cache) = (ShardNumbers::new(&cases, 0), EvaluationCache::new(view(), TODAY));
    let (scope, now) = (CallScope::tenant(DEFAULT_TENANT_ID), CheckTime { today: TODAY, ms: 5 });
    let result = evaluate_all(cases.len(), &scope, &cache, &[shard.completed_read()], now);
    assert_eq!(Vec::from_iter(result.indices()), [0, 0, 1, 0]);
}
