use std::collections::BTreeMap;

use dnc_core::area::Area;
use dnc_core::bits::Bits;
use dnc_core::codec;
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{RegistryId, RequestId, ShardId, VersionId};
use dnc_core::registry::{Coverage, RegistryKind, Settings, Source};
use dnc_core::rule::{Pattern, Rule};
use dnc_core::suppression::{Origin, Scope};
use dnc_core::tenant::{AreaSet, DEFAULT_TENANT_ID, Holds, Tenant, Terms};
use dnc_core::verdict::{Findings, LiveFinding, Verdict};
use dnc_core::view::{ActiveVersion, View, ViewRegistry};
use dnc_proto::internal as wire;
use jiff::civil::{Date, date};
use proptest::prelude::*;

use super::*;
use crate::route::listed::Lists;
use crate::route::shard_read::Hosts;

const FEDERAL: RegistryId = RegistryId(1);
const INTERNAL: RegistryId = RegistryId(2);
const STATE: RegistryId = RegistryId(3);
const PARTNER: RegistryId = RegistryId(4);
/// None that the view knows.
const UNHEARD_OF: RegistryId = RegistryId(9);
/// Holds the federal list of 201 alone.
const SMALL: TenantId = TenantId(2);
const TODAY: Date = date(2026, 11, 21);

fn area(text: &str) -> Area {
    text.parse().expect("an area")
}

fn source(file: &str, list_date: Date) -> Source {
    Source { list_date, file: file.into(), sha256: [7; 32], numbers: 3, changed: None }
}

fn registry(id: RegistryId, kind: RegistryKind, coverage: Option<Coverage>) -> ViewRegistry {
    let active = coverage.map(|coverage| ActiveVersion { id: VersionId(4), coverage });
    ViewRegistry::first(id, kind.as_str(), kind, &Settings::default(), active)
}

/// A federal list of 201, fresh, and of 202, stale; a state's of 201; a partner's of everywhere; a rule for one exchange.
fn view() -> Arc<View> {
    let federal = [("201", source("a", date(2026, 11, 9))), ("202", source("b", date(2026, 1, 9)))];
    let federal = Coverage::Areas(federal.map(|(code, source)| (area(code), source)).into());
    let state = Coverage::Areas([(area("201"), source("c", date(2026, 11, 1)))].into());
    let small = Holds::These(BTreeMap::from([(FEDERAL, AreaSet::These([area("201")].into()))]));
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
            Tenant::new(DEFAULT_TENANT_ID, "default", Terms::everything()),
            Tenant::new(SMALL, "small", Terms { holds: small, ..Terms::everything() }),
        ]
        .into_iter()
        .collect(),
        rules: Arc::new([rule].into_iter().collect()),
        unconfirmed: false,
    })
}

fn opt_out(tenant: TenantId) -> LiveFinding {
    LiveFinding { registry: INTERNAL, id: RequestId(9), tenant, scope: Scope::Tenant, origin: Origin::Consumer }
}

fn consent(tenant: TenantId) -> Exemption {
    Exemption {
        id: RequestId(8),
        tenant,
        ground: Ground::Consent,
        since: date(2026, 1, 1),
        expires_ms: None,
        granted_ms: 0,
        details: Vec::new(),
    }
}

/// A number, which lists hold it, and what it has of its own.
#[derive(Clone, Debug)]
struct Known {
    number: PhoneNumber,
    lists: Vec<bool>,
    live: Option<TenantId>,
    exempt: Option<TenantId>,
}

const LISTS: [RegistryId; 4] = [FEDERAL, STATE, PARTNER, UNHEARD_OF];

fn known() -> impl Strategy<Value = Known> {
    let block = prop_oneof![Just(1_201_555u64), Just(1_201_777), Just(1_202_555), Just(1_203_555)];
    // What most numbers do not have, most have not.
    let seldom = || prop_oneof![8 => Just(None), 1 => Just(Some(DEFAULT_TENANT_ID)), 1 => Just(Some(SMALL))];
    let lists = (any::<bool>(), any::<bool>(), any::<bool>(), proptest::bool::weighted(0.1));
    (block, 0..10_000u64, lists, seldom(), seldom()).prop_map(|(block, line, lists, live, exempt)| Known {
        number: PhoneNumber::from_u64(block * 10_000 + line).expect("a number"),
        lists: vec![lists.0, lists.1, lists.2, lists.3],
        live,
        exempt,
    })
}

fn findings(known: &Known) -> Findings {
    Findings {
        bulk: LISTS.iter().zip(&known.lists).filter(|(_, listed)| **listed).map(|(id, _)| *id).collect(),
        live: known.live.map(opt_out).into_iter().collect(),
        exemptions: known.exempt.map(consent).into_iter().collect(),
    }
}

/// Numbers with their positions, and what is known of them.
struct ShardNumbers<'a> {
    known: &'a [Known],
    numbers: Vec<PhoneNumber>,
    positions: Vec<u32>,
}

impl<'a> ShardNumbers<'a> {
    fn of(known: &'a [Known], first: u32) -> ShardNumbers<'a> {
        ShardNumbers {
            known,
            numbers: known.iter().map(|known| known.number).collect(),
            positions: (first..).take(known.len()).collect(),
        }
    }

    fn read(&self) -> ShardRead<'_> {
        let hosts = Hosts { placed: &[1, 2, 3], incoming: None };
        ShardRead::new(ShardId(4), 0, hosts, &self.numbers, &self.positions)
    }

    /// What two replicas of three say of these.
    fn settled(&self) -> ShardRead<'_> {
        let at = |at: usize| u32::try_from(at).expect("few");
        let hits = || self.known.iter().enumerate();
        let answer = wire::ShardAnswer {
            shard: 4,
            standing: Some(wire::Standing {
                last: Some(wire::LogPosition { term: 1, index: 1 }),
                membership_at: Some(wire::LogPosition { term: 1, index: 0 }),
                membership: vec![wire::VoterSet { nodes: vec![1, 2, 3] }],
                ..wire::Standing::default()
            }),
            has_view: true,
            live_hits: hits()
                .filter_map(|(place, known)| {
                    Some(wire::LiveHit { at: at(place), finding: codec::encode(&opt_out(known.live?)) })
                })
                .collect(),
            exempt_hits: hits()
                .filter_map(|(place, known)| {
                    Some(wire::ExemptHit { at: at(place), exemption: codec::encode(&consent(known.exempt?)) })
                })
                .collect(),
            ..wire::ShardAnswer::default()
        };
        let count = self.known.len();
        let listed = (0..LISTS.len()).map(|list| wire::Listed {
            registry: LISTS[list].0,
            numbers: Bits::of(count, |at| self.known[at].lists[list]).into_bytes(),
        });
        let lists = Lists::read(listed.collect(), count).expect("a bit for each number");
        let mut read = self.read();
        for node in [1, 2] {
            read.add(node, answer.clone(), lists.from(0)).expect("reads");
        }
        read
    }
}

proptest! {
    #[test]
    fn shared_judgements_are_those_that_each_number_would_have_had(
        all in proptest::collection::vec(known(), 0..300),
        small in any::<bool>(),
        settles in any::<bool>(),
    ) {
        let now = Now { today: TODAY, ms: 5 };
        let cache = JudgementCache::new(view(), TODAY);
        let asker = CallScope::tenant(if small { SMALL } else { DEFAULT_TENANT_ID });
        let (first, second) = all.split_at(all.len() / 2);
        let (first, second) = (ShardNumbers::of(first, 0), ShardNumbers::of(second, u32::try_from(first.len()).expect("few")));
        let reads = [first.settled(), if settles { second.settled() } else { second.read() }];
        // The second time all that can be is found in the cache.
        for _ in 0..2 {
            let judged = judge_all(all.len(), &asker, &cache, &reads, now);
            prop_assert_eq!(judged.len(), all.len());
            for (at, known) in all.iter().enumerate() {
                let expected = if settles || at < first.known.len() {
                    judge(known.number, &findings(known), cache.view(), &asker, now)
                } else {
                    Judgement::unavailable()
                };
                prop_assert_eq!(judged.get(at).expect("judged").judgement(), &expected);
            }
        }
    }
}

#[test]
fn areas_of_one_list_share_a_judgement() {
    let everywhere = |id, kind| registry(id, kind, Some(Coverage::Everywhere(source("a", TODAY))));
    let view = View { registries: vec![everywhere(FEDERAL, RegistryKind::Federal)], ..View::clone(&view()) };
    let cache = JudgementCache::new(Arc::new(view), TODAY);
    let known = |area: u64, listed| Known {
        number: PhoneNumber::from_u64(10_005_550_100 + area * 10_000_000).expect("a number"),
        lists: vec![listed, false, false, false],
        live: None,
        exempt: None,
    };
    let all: Vec<Known> = (201..=209).map(|area| known(area, area % 2 == 0)).collect();
    let asked = ShardNumbers::of(&all, 0);
    let asker = CallScope::tenant(DEFAULT_TENANT_ID);
    let judged = judge_all(all.len(), &asker, &cache, &[asked.settled()], Now { today: TODAY, ms: 5 });
    let verdicts: Vec<Verdict> = judged.distinct().iter().map(|judged| judged.verdict()).collect();
    assert_eq!(verdicts, [Verdict::Clear, Verdict::Listed]);
    assert_eq!((0..4).map(|at| judged.place(at)).collect::<Vec<_>>(), [Some(0), Some(1), Some(0), Some(1)]);
}
