//! The verdict of a call: [`judge`], given the view, lists, opt-outs and exemptions that were in force at its time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_audit::words;
use dnc_cluster::SharedCluster;
use dnc_core::catalog::history::{Epoch, MAX_SKEW_MS, PastView};
use dnc_core::ids::{RequestId, ShardId, TenantId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::past::{NumberPast, PastPage, PastQuery};
use dnc_core::policy::LineType;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::verdict::{CallScope, Findings, Judgement, Now, Verdict, judge};
use dnc_meta_client::CatalogSnapshot;
use dnc_proof::facts::Outcome;
use foldhash::HashMap;
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Call;
use super::policy::{CallPolicy, PolicyJudge};

/// The details of a call's record: its verdict, the cause of one that is UNKNOWN or undetermined, and an opt-out that had been requested
/// but not entered.
pub const VERDICT: &str = "verdict_at_call";
pub const CAUSE: &str = "cause";
pub const PENDING: &str = "requested_opt_out";
pub const UNDETERMINED: &str = "UNDETERMINED";
/// Shards that are queried at a time.
const AT_ONCE: usize = 16;

/// Why a call cannot be judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Doubt {
    ListDeleted,
    BeforeHistory,
    SameSecond,
    Unavailable,
    NotRecorded,
    ChecksExpired,
    WrongClock,
}

/// The verdict of a call.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct CallVerdict {
    judgement: Result<Judgement, Doubt>,
    pending: Option<RequestId>,
    policy: CallPolicy,
}

/// What the cluster knows about the numbers of some calls.
pub struct Facts {
    tenant: TenantId,
    known: Arc<CatalogSnapshot>,
    /// Without the numbers whose shard did not respond.
    numbers: HashMap<PhoneNumber, NumberPast>,
    /// Versions that a shard has deleted since the catalog was read.
    deleted: BTreeSet<VersionId>,
    /// When the shards had responded.
    read_ms: u64,
}

impl Doubt {
    pub const ALL: [Doubt; 7] = [
        Self::ListDeleted,
        Self::BeforeHistory,
        Self::SameSecond,
        Self::Unavailable,
        Self::NotRecorded,
        Self::ChecksExpired,
        Self::WrongClock,
    ];

    pub fn parse(name: &str) -> Option<Doubt> {
        Self::ALL.into_iter().find(|doubt| doubt.as_str() == name)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::ListDeleted => "list_deleted",
            Self::BeforeHistory => "before_history",
            Self::SameSecond => "same_second",
            Self::Unavailable => "unavailable",
            Self::NotRecorded => "not_recorded",
            Self::ChecksExpired => "checks_expired",
            Self::WrongClock => "wrong_clock",
        }
    }

    /// A clause that follows "because".
    pub fn explanation(self) -> &'static str {
        match self {
            Self::ListDeleted => "a list version in force at that time had been deleted when the call was reported",
            Self::BeforeHistory => "the system has no record of the lists and settings of that time",
            Self::SameSecond => {
                "the number stopped being CLEAR within the second of the call, whose time has no milliseconds"
            }
            Self::Unavailable => "a part of the system was unavailable when the call was reported",
            Self::NotRecorded => "the call was reported to a release that stored no verdict",
            Self::ChecksExpired => "checks from the 31 days before the call are past their retention period",
            Self::WrongClock => "an opt-out or exemption of the number was changed while the system's clock was ahead",
        }
    }

    /// Whether the opt-outs of that time are known anyway.
    pub fn knows_opt_outs(self) -> bool {
        matches!(self, Self::ListDeleted | Self::ChecksExpired)
    }
}

impl CallVerdict {
    fn doubtful(doubt: Doubt) -> Self {
        Self { judgement: Err(doubt), pending: None, policy: CallPolicy::default() }
    }

    /// Whether the call had more consent on record than in `other`, and is otherwise as callable.
    fn gains_consent(&self, other: &Self) -> bool {
        matches!((&self.judgement, &other.judgement), (Ok(own), Ok(other)) if own.verdict == other.verdict && own.consent > other.consent)
    }

    pub fn is_listed(&self) -> bool {
        self.judgement.as_ref().is_ok_and(|it| it.verdict == Verdict::Listed)
    }

    fn is_clear(&self) -> bool {
        self.judgement.as_ref().is_ok_and(|it| it.verdict == Verdict::Clear)
    }

    pub fn undetermined(&self) -> Option<Doubt> {
        self.judgement.as_ref().err().copied()
    }

    /// The outcome of the call's record. `verdict` stays empty, because clients tell checks by it.
    pub fn outcome(&self) -> Outcome {
        let outcome = match &self.judgement {
            Ok(judgement) => {
                let Outcome { verdict, cause, reasons, evidence, details, .. } =
                    words::check(&judgement.clone().into());
                Outcome { reasons, evidence, details, ..Outcome::of("call") }.with(VERDICT, verdict).with(CAUSE, cause)
            }
            Err(doubt) => Outcome::of("call").with(VERDICT, UNDETERMINED).with(CAUSE, doubt.as_str()),
        };
        self.pending.iter().fold(self.policy.describe(outcome), |outcome, id| outcome.with(PENDING, id))
    }
}

impl Facts {
    /// Queries the shards. A router whose catalog is behind theirs waits for the newer one.
    pub async fn fetch(cluster: &SharedCluster, tenant: TenantId, calls: &[Call], deadline: Instant) -> Facts {
        loop {
            let (numbers, deleted) = Default::default();
            let mut facts = Facts { tenant, known: cluster.known(), numbers, deleted, read_ms: 0 };
            let revision = facts.query(cluster, calls, deadline).await;
            facts.read_ms = dnc_clock::now_ms();
            if revision <= facts.known.catalog.revision {
                return facts;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || cluster.wait_for(left, |catalog| catalog.revision >= revision).await.is_err() {
                return Facts { numbers: HashMap::default(), ..facts };
            }
        }
    }

    /// Returns the newest revision that a shard knows.
    async fn query(&mut self, cluster: &SharedCluster, calls: &[Call], deadline: Instant) -> u64 {
        let (catalog, tenant) = (&self.known.catalog, self.tenant);
        if catalog.level < TENANT_ISOLATION {
            return 0;
        }
        let timeline = catalog.history.timeline(tenant);
        let epochs = calls.iter().flat_map(|call| [call.at_ms, end_of(call)]).filter_map(|at_ms| timeline.epoch(at_ms));
        let versions = epochs.min().map(|oldest| catalog.versions_since(tenant, oldest)).unwrap_or_default();
        let mut by_shard: BTreeMap<ShardId, BTreeSet<PhoneNumber>> = BTreeMap::new();
        for call in calls {
            by_shard
                .entry(ShardId(call.number.block().shard(catalog.shard_map.shards())))
                .or_default()
                .insert(call.number);
        }
        let queries = by_shard.into_iter().map(|(shard, numbers)| {
            let query = PastQuery { tenant, numbers: numbers.into_iter().collect(), versions: versions.clone() };
            past_of(cluster, shard, query, deadline)
        });
        let (mut pages, mut revision) = (stream::iter(queries.collect::<Vec<_>>()).buffer_unordered(AT_ONCE), 0);
        while let Some((numbers, page)) = pages.next().await {
            self.numbers.extend(numbers.into_iter().zip(page.numbers));
            self.deleted.extend(page.deleted);
            revision = revision.max(page.revision);
        }
        revision
    }

    /// The tenant's company name; empty if it has none.
    pub fn company_name(&self) -> &str {
        self.known.view.tenant(self.tenant).map_or("", |tenant| &tenant.options.company_name)
    }

    /// The verdict of each call. Equal verdicts are shared.
    pub fn judge(&self, calls: &[Call]) -> Vec<Arc<CallVerdict>> {
        let at_start = self.judge_at(calls, |call| Some(call.at_ms));
        let at_end = self.judge_at(calls, |call| Some(end_of(call)).filter(|end| *end > call.at_ms));
        let combined = at_start.into_iter().zip(at_end).filter_map(|(start, end)| {
            Some(match (start?, end) {
                // Such as a consent from a web form that is dialed within the same second.
                (start, Some(end)) if (!start.is_clear() && end.is_clear()) || end.gains_consent(&start) => end,
                (start, Some(end)) if start.is_clear() && !end.is_clear() && start.pending.is_none() => {
                    Arc::new(CallVerdict { policy: start.policy.clone(), ..CallVerdict::doubtful(Doubt::SameSecond) })
                }
                (start, _) => start,
            })
        });
        combined.collect()
    }

    /// Judges the calls that have a time, building one view at a time.
    fn judge_at(&self, calls: &[Call], time: impl Fn(&Call) -> Option<u64>) -> Vec<Option<Arc<CallVerdict>>> {
        let (catalog, mut by_epoch) = (&self.known.catalog, BTreeMap::<_, Vec<_>>::new());
        let timeline = catalog.history.timeline(self.tenant);
        for (position, at_ms) in calls.iter().enumerate().filter_map(|(position, call)| Some((position, time(call)?))) {
            by_epoch.entry(timeline.epoch(at_ms)).or_default().push((position, at_ms));
        }
        let (mut verdicts, mut distinct) = (vec![None; calls.len()], HashMap::default());
        for (epoch, times) in by_epoch {
            let mut past = catalog.past_view(self.tenant, epoch.unwrap_or(Epoch::CURRENT), &self.known.view);
            past.deleted.extend(past.view.versions().filter(|(_, version)| self.deleted.contains(version)));
            let policies =
                past.view.tenant(self.tenant).map(|tenant| PolicyJudge::new(&past.view, tenant, epoch.is_some()));
            for (position, at_ms) in times {
                let mut verdict = self.judge_one(&calls[position], at_ms, &past, epoch.is_some());
                if let Some(policies) = &policies {
                    verdict.policy = policies.judge(&calls[position], verdict.judgement.as_ref().ok());
                }
                verdicts[position] =
                    Some(Arc::clone(distinct.entry(verdict).or_insert_with_key(|it| Arc::new(it.clone()))));
            }
        }
        verdicts
    }

    /// Unless `is_known`, the view is today's, and only opt-outs count.
    fn judge_one(&self, call: &Call, at_ms: u64, PastView { view, deleted }: &PastView, is_known: bool) -> CallVerdict {
        let Some(past) = self.numbers.get(&call.number) else {
            let doubt =
                if self.known.catalog.level < TENANT_ISOLATION { Doubt::NotRecorded } else { Doubt::Unavailable };
            return CallVerdict::doubtful(doubt);
        };
        if past.latest_ms() > self.read_ms + MAX_SKEW_MS {
            // The change has been made, but whether before or after the call is unknown.
            return CallVerdict::doubtful(Doubt::WrongClock);
        }
        let named = |name: &String| Some(name.clone()).filter(|name| !name.is_empty());
        let scope = CallScope { tenant: self.tenant, brand: named(&call.brand), campaign: named(&call.campaign) };
        let now = Now { today: words::day(at_ms), ms: at_ms };
        let mut findings = past.findings(at_ms, view.versions());
        if !is_known {
            findings = Findings { live: findings.live, ..Findings::default() };
        }
        let mut judgement = judge(call.number, &findings, view, &scope, now);
        if deleted.iter().any(|(id, _)| view.registry(*id).is_some_and(|it| it.kind.is_line_type())) {
            judgement.line_type = LineType::Unknown;
        }
        let tenant = view.tenant(self.tenant);
        let is_needed = |registry| {
            let both = view.registry(registry).zip(tenant);
            let lists = both.filter(|(it, _)| !it.kind.is_line_type());
            lists.is_some_and(|(it, tenant)| it.answers(tenant, call.number) || it.is_undecided_by(tenant))
        };
        let judgement = if !is_known {
            judgement.evidence.retain(|it| it.suppression.is_some());
            judgement.reasons.retain(|it| is_opt_out(it.as_str()));
            Some(judgement).filter(|it| !it.evidence.is_empty()).ok_or(Doubt::BeforeHistory)
        } else if judgement.verdict != Verdict::Listed && deleted.iter().any(|(registry, _)| is_needed(*registry)) {
            Err(Doubt::ListDeleted)
        } else {
            Ok(judgement)
        };
        let options = tenant.map(|tenant| &tenant.options);
        let applies = |it: &dnc_core::verdict::LiveFinding| {
            options.is_none_or(|options| {
                options.applies(&it.scope, it.origin, scope.brand.as_deref(), scope.campaign.as_deref())
            })
        };
        CallVerdict {
            judgement,
            pending: past.pending(call.at_ms).into_iter().find(applies).map(|it| it.id),
            policy: CallPolicy::default(),
        }
    }
}

/// Whether a reason is an entry of the internal DNC list.
pub fn is_opt_out(reason: &str) -> bool {
    matches!(reason, "consumer_opt_out" | "internal_suppression")
}

/// The last millisecond in which a call can have started. Most dialers log whole seconds.
fn end_of(call: &Call) -> u64 {
    call.at_ms + if call.at_ms.is_multiple_of(1_000) { 999 } else { 0 }
}

/// The numbers of a query, and the past of as many of them as the shard returns in time.
pub async fn past_of(
    cluster: &SharedCluster,
    shard: ShardId,
    query: PastQuery,
    deadline: Instant,
) -> (Vec<PhoneNumber>, PastPage) {
    let mut all = PastPage::default();
    while let Some(rest) = query.numbers.get(all.numbers.len()..).filter(|rest| !rest.is_empty()) {
        let next = PastQuery { tenant: query.tenant, numbers: rest.to_vec(), versions: query.versions.clone() };
        match cluster.query(shard, &ShardQuery::Past(next), deadline).await {
            Ok(ShardAnswer::Past(page)) if !page.numbers.is_empty() => {
                all.numbers.extend(page.numbers);
                all.deleted.extend(page.deleted);
                all.revision = all.revision.max(page.revision);
            }
            _ => break,
        }
    }
    (query.numbers, all)
}
