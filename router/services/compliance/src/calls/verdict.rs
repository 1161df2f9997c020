//! Determines a reported call's verdict: runs [`evaluate`] on the settings, lists, opt-outs and exemptions that were in
//! effect at the time of the call.
//!
//! The call's check may have a brand or campaign that its report lacks, and its time may be imprecise. So the verdict has
//! a *case* for each name and moment that can make a difference, and `violations` later selects among them.

use std::collections::BTreeMap;
use std::sync::Arc;

use dnc_audit::convert::{self, policy};
use dnc_core::base::ids::{RegistryId, RequestId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::base::scope_name;
use dnc_core::catalog::history::{Epoch, MAX_SKEW_MS, PastView, Timeline};
use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{Origin, Scope};
use dnc_core::policy::{CallProfile, LineType, StateSet};
use dnc_core::registry::RegistryKind;
use dnc_core::shard::number_history::NumberHistory;
use dnc_core::verdict::{CallScope, CheckTime, Evaluation, Matches, OptOutMatch, Verdict, evaluate};
use dnc_proof::facts::{Fact, RecordOutcome};
use foldhash::HashSet;
use jiff::civil::Date;
use smallvec::SmallVec;

use super::ReportedCall;
use super::details::*;
use super::hints::Hints;
use super::history::CallHistory;
use super::policy::{CallPolicyEvaluator, CallPolicyResults};
use super::stand_in::with_empty_lists;
use crate::violations::UndeterminedCause;
use crate::violations::events::list_names;

/// Limits the brands, and the campaigns, that get a case of their own. The result for further ones is undetermined.
const MAX_NAMES: usize = 5;
/// The same for the changes of a number within a call's minute.
const MAX_CHANGES: usize = 3;
/// The details that a case omits, because the call has them.
const EXPLANATIONS: [&str; 10] = [
    ATTEMPT_LIMITS,
    PRESUMING_STATES,
    policy::HOURS_RULE,
    policy::CONSENT_RULE,
    policy::STATE_FINDINGS,
    policy::JURISDICTIONS,
    policy::TIME_ZONES,
    policy::RULES_VERSION,
    "missing",
    convert::VALID_UNTIL,
];

#[derive(Clone, PartialEq, Eq, Hash)]
struct CaseVerdict {
    /// The brand and the campaign. Empty stands for all that have no case of their own.
    names: [String; 2],
    evaluation: Result<Evaluation, UndeterminedCause>,
    federal_list: Option<Date>,
    exemption_imports: [Option<RequestId>; 2],
    pending_opt_out: Option<RequestId>,
    has_other_campaign_opt_out: bool,
    policy: CallPolicyResults,
}

/// The results at one moment.
#[derive(PartialEq, Eq, Hash)]
struct MomentVerdict {
    /// By the call's own report, as a check with the same fields would have it.
    own: CaseVerdict,
    /// Empty if no name makes a difference.
    cases: Vec<CaseVerdict>,
    /// See [`ASSUMED_CASES`].
    assumed: [Vec<CaseVerdict>; 2],
    defaults: CallProfile,
    states: StateSet,
    brand_generation: Option<u8>,
    is_campaign_declared: bool,
    is_undeclared: [bool; 2],
    opt_outs_across_campaigns: bool,
    has_address: bool,
    hints: Hints,
    lacks_seconds: bool,
}

/// The results at each moment at which a call may have started, oldest first. Equal ones are shared between calls.
#[derive(Clone, Default)]
pub struct CallVerdict(SmallVec<[Arc<MomentVerdict>; 1]>);

/// Evaluates calls in one epoch: a period in which the tenant's settings and active list versions did not change.
struct EpochEvaluator<'a> {
    history: &'a CallHistory,
    past: &'a PastView,
    options: &'a TenantOptions,
    policies: Option<CallPolicyEvaluator<'a>>,
    /// If not, the view is the current one, and only opt-outs count.
    is_view_at_call_time: bool,
    /// The lists that every number counts as being on.
    assumed_lists: Vec<RegistryId>,
}

impl CaseVerdict {
    fn verdict(&self) -> Result<Verdict, UndeterminedCause> {
        self.evaluation.as_ref().map(|evaluation| evaluation.verdict).map_err(|cause| *cause)
    }

    /// `verdict` stays empty, because clients use it to recognize checks.
    fn outcome(&self) -> RecordOutcome {
        let outcome = match &self.evaluation {
            Ok(evaluation) => {
                let RecordOutcome { verdict, cause, reasons, evidence, details, .. } =
                    convert::check_outcome(&evaluation.clone().into());
                RecordOutcome { reasons, evidence, details, ..RecordOutcome::new(CALL) }
                    .with(VERDICT, verdict)
                    .with(CAUSE, cause)
            }
            Err(cause) => RecordOutcome::new(CALL).with(VERDICT, UNDETERMINED).with(CAUSE, cause.as_str()),
        };
        self.policy
            .add_to(outcome)
            .with(CASE_NAMES[0], &self.names[0])
            .with(CASE_NAMES[1], &self.names[1])
            .with(FEDERAL_LIST_DATE, convert::comma_list(self.federal_list))
            .with(EXEMPTION_IMPORTS[0], convert::comma_list(self.exemption_imports[0]))
            .with(EXEMPTION_IMPORTS[1], convert::comma_list(self.exemption_imports[1]))
            .with(PENDING_OPT_OUT, convert::comma_list(self.pending_opt_out))
            .with(OTHER_CAMPAIGN_OPT_OUT, flag(self.has_other_campaign_opt_out))
    }

    fn short_outcome(&self) -> RecordOutcome {
        let mut outcome = self.outcome();
        outcome.details.retain(|name, _| !EXPLANATIONS.contains(&name.as_str()));
        RecordOutcome { evidence: Vec::new(), ..outcome }
    }
}

impl MomentVerdict {
    fn cases(&self) -> &[CaseVerdict] {
        if self.cases.is_empty() { std::slice::from_ref(&self.own) } else { &self.cases }
    }

    /// Higher if more calls are allowed.
    fn permissiveness(&self) -> (usize, usize) {
        let evaluations = self.cases().iter().flat_map(|case| &case.evaluation);
        let clear = evaluations.clone().filter(|evaluation| evaluation.verdict == Verdict::Clear);
        (clear.count(), evaluations.map(|evaluation| evaluation.consent as usize).sum())
    }
}

impl CallVerdict {
    /// Equal for verdicts that share their results.
    pub fn identity(&self) -> SmallVec<[usize; 2]> {
        self.0.iter().map(|moment| Arc::as_ptr(moment).addr()).collect()
    }

    /// Whether the number was LISTED, whichever brand and campaign the call's check has.
    pub fn is_listed(&self, call: &ReportedCall) -> bool {
        let is_other = |case: &CaseVerdict, part: usize, own: &String| {
            case.names[part] != *own && !own.is_empty() && self.0[0].cases[0].names[part] == *own
        };
        let fits = |case: &&CaseVerdict| !is_other(case, 0, &call.brand) && !is_other(case, 1, &call.campaign);
        let mut cases = self.0.iter().flat_map(|moment| moment.cases.iter().filter(fits).chain([&moment.own]));
        cases.all(|case| case.verdict() == Ok(Verdict::Listed))
    }

    pub fn undetermined_cause(&self) -> Option<UndeterminedCause> {
        let (first, is_clear) = (&self.0[0], |moment: &MomentVerdict| moment.own.verdict() == Ok(Verdict::Clear));
        let changes =
            first.own.pending_opt_out.is_none() && self.0.iter().any(|moment| is_clear(moment) != is_clear(first));
        let cause = if first.lacks_seconds { UndeterminedCause::SameMinute } else { UndeterminedCause::SameSecond };
        first.own.verdict().err().or(changes.then_some(cause))
    }

    pub fn outcome(&self) -> RecordOutcome {
        let first = &self.0[0];
        let mut outcome = first.own.outcome();
        if let Some(cause) = self.undetermined_cause() {
            outcome = outcome.with(VERDICT, UNDETERMINED).with(CAUSE, cause.as_str());
        }
        if self.0.len() > 1 || !first.cases.is_empty() {
            let cases = self.0.iter().flat_map(|moment| moment.cases()).map(CaseVerdict::short_outcome);
            outcome = outcome.with(CASES, Cases(cases.collect()).encode());
        }
        for (index, name) in ASSUMED_CASES.into_iter().enumerate() {
            if self.0.iter().any(|moment| !moment.assumed[index].is_empty()) {
                let cases = self.0.iter().flat_map(|moment| match &moment.assumed[index][..] {
                    [] => moment.cases(),
                    assumed => assumed,
                });
                let cases = cases.map(|case| case.short_outcome().with(LISTS, list_names(&case.outcome())));
                outcome = outcome.with(name, Cases(cases.collect()).encode());
            }
        }
        outcome
            .with(TIME_PRECISION, if first.lacks_seconds { MINUTE } else { "second" })
            .with(DEFAULT_PROFILE, policy::format_profile(first.defaults.names()))
            .with(STATES, convert::comma_list(first.states.iter()))
            .with(policy::ADDRESS_PROVIDED, flag(first.has_address))
            .with(BRAND_GENERATION, first.brand_generation.map(|number| number.to_string()).unwrap_or_default())
            .with(CAMPAIGN_DECLARED, flag(first.is_campaign_declared))
            .with(UNDECLARED_NAMES[0], flag(first.is_undeclared[0]))
            .with(UNDECLARED_NAMES[1], flag(first.is_undeclared[1]))
            .with(OTHER_SELLER, flag(first.hints.has_other_seller))
            .with(POSSIBLE_BRANDS, Vec::from_iter(first.hints.possible.iter().cloned()).join(BRAND_SEPARATOR))
            .with(BRAND_COLUMN, &first.hints.brand_column)
            .with(POSSIBLE_KINDS, policy::format_profile(first.hints.kinds))
            .with(UNMATCHED_TEXT, flag(first.hints.has_unmatched_text))
            .with(ACROSS_CAMPAIGNS, flag(first.opt_outs_across_campaigns))
    }
}

impl CallHistory {
    /// The verdict of each call. One past view is built at a time.
    pub fn evaluate(&self, calls: &[ReportedCall]) -> Vec<CallVerdict> {
        let (catalog, mut by_epoch) = (&self.snapshot.catalog, BTreeMap::<_, Vec<_>>::new());
        let (timeline, no_options) = (catalog.history.timeline(self.tenant), TenantOptions::default());
        for (position, call) in calls.iter().enumerate() {
            for (index, at_ms) in self.moments(call, &timeline).into_iter().enumerate() {
                by_epoch.entry(timeline.epoch(at_ms)).or_default().push((position, at_ms, index > MAX_CHANGES));
            }
        }
        let (mut verdicts, mut distinct) =
            (vec![CallVerdict::default(); calls.len()], HashSet::<Arc<MomentVerdict>>::default());
        for (epoch, times) in by_epoch {
            let mut past = catalog.past_view(self.tenant, epoch.unwrap_or(Epoch::CURRENT), &self.snapshot.view);
            past.deleted.extend(past.view.versions().filter(|(_, version)| self.deleted.contains(version)));
            let mut evaluator = EpochEvaluator::new(self, &past, epoch.is_some(), &no_options);
            let first_day = times.iter().map(|(_, at_ms, _)| dnc_clock::utc_date(*at_ms)).min();
            let stand_in =
                first_day.filter(|_| !past.deleted.is_empty()).map(|day| with_empty_lists(&past, catalog, day));
            let mut assuming = stand_in.as_ref().map(|view| {
                let official = past
                    .deleted
                    .iter()
                    .map(|(id, _)| *id)
                    .filter(|id| view.view.registry(*id).is_some_and(|registry| registry.kind.is_official()));
                [Vec::new(), official.collect()].map(|assumed_lists| EpochEvaluator {
                    assumed_lists,
                    ..EpochEvaluator::new(self, view, true, &no_options)
                })
            });
            for (position, at_ms, is_beyond_limit) in times {
                let (call, moments) = (&calls[position], &mut verdicts[position].0);
                let mut moment = evaluator.moment(call, at_ms, is_beyond_limit && call.lacks_seconds);
                let lacks_lists =
                    moment.cases().iter().any(|case| case.verdict() == Err(UndeterminedCause::ListDeleted));
                if let Some(evaluators) = assuming.as_mut().filter(|_| lacks_lists) {
                    moment.assumed =
                        evaluators.each_mut().map(|evaluator| evaluator.moment(call, at_ms, false).cases().to_vec());
                    // Only a CLEAR case can stand in, and most numbers have no exemption.
                    moment
                        .assumed
                        .iter_mut()
                        .filter(|cases| cases.iter().all(|case| case.verdict() != Ok(Verdict::Clear)))
                        .for_each(Vec::clear);
                }
                // For example, a consumer consents in a web form and is dialed within the same second.
                moments.retain(|earlier| call.lacks_seconds || earlier.permissiveness() >= moment.permissiveness());
                if moments.last().is_none_or(|last| **last != moment) {
                    moments.push(distinct.get(&moment).cloned().unwrap_or_else(|| {
                        let moment = Arc::new(moment);
                        distinct.insert(Arc::clone(&moment));
                        moment
                    }));
                }
            }
        }
        verdicts
    }

    /// The start of a call's second or minute, and each change within it.
    fn moments(&self, call: &ReportedCall, timeline: &Timeline) -> SmallVec<[u64; 2]> {
        let (history, end_ms) = (self.numbers.get(&call.number).into_iter(), call.end_ms());
        let opt_outs = history
            .clone()
            .flat_map(|history| &history.opt_outs)
            .map(|(_, entry, end)| (entry.added_ms, entry.expires_ms, end));
        let exemptions = history
            .flat_map(|history| &history.exemptions)
            .map(|(entry, end)| (entry.granted_ms, entry.expires_ms, end));
        let changes = opt_outs
            .chain(exemptions)
            .flat_map(|(start, expiry, end)| [Some(start), expiry, end.as_ref().map(|end| end.removed_ms)]);
        let changes = changes.flatten().chain(timeline.changes_after(call.at_ms).take(MAX_CHANGES + 1));
        let mut moments =
            SmallVec::from_iter(changes.chain([call.at_ms]).filter(|at_ms| (call.at_ms..=end_ms).contains(at_ms)));
        moments.sort_unstable();
        moments.dedup();
        if moments.len() > MAX_CHANGES + 1 {
            moments.truncate(MAX_CHANGES + 1);
            moments.push(end_ms);
        }
        moments
    }
}

impl<'a> EpochEvaluator<'a> {
    fn new(history: &'a CallHistory, past: &'a PastView, is_in_history: bool, no_options: &'a TenantOptions) -> Self {
        let tenant = past.view.tenant(history.tenant);
        let is_view_at_call_time = is_in_history && tenant.is_some();
        let policies = tenant.map(|tenant| CallPolicyEvaluator::new(&past.view, tenant, is_view_at_call_time));
        // Later settings must not widen an opt-out for an earlier call.
        let options = tenant.filter(|_| is_view_at_call_time).map_or(no_options, |tenant| &tenant.options);
        Self { history, past, options, policies, is_view_at_call_time, assumed_lists: Vec::new() }
    }

    fn moment(&mut self, call: &ReportedCall, at_ms: u64, is_beyond_limit: bool) -> MomentVerdict {
        let (history, options) = (self.history, self.options);
        let known = history.numbers.get(&call.number);
        let number = match known {
            None if history.snapshot.catalog.level < LEVEL_5 => Err(UndeterminedCause::NotRecorded),
            None => Err(UndeterminedCause::Unavailable),
            // The change has been made, but whether before or after the call is unknown.
            Some(number) if number.last_changed_ms() > history.read_ms + MAX_SKEW_MS => {
                Err(UndeterminedCause::WrongClock)
            }
            Some(_) if is_beyond_limit => Err(UndeterminedCause::SameMinute),
            Some(number) => Ok(number),
        };
        let mut cases = Vec::new();
        if let Some([brands, campaigns]) = known.and_then(|number| relevant_names(number, call)) {
            let choices = |names: &[String], cause| {
                let others = (String::new(), if names.len() > MAX_NAMES { Err(cause) } else { Ok(()) });
                Vec::from_iter(names.iter().take(MAX_NAMES).map(|name| (name.clone(), Ok(()))).chain([others]))
            };
            for (brand, brand_limit) in choices(&brands, UndeterminedCause::Brand) {
                for (campaign, campaign_limit) in choices(&campaigns, UndeterminedCause::Campaign) {
                    cases.push(self.case(
                        call,
                        at_ms,
                        brand_limit.and(campaign_limit).and(number),
                        Some([brand.clone(), campaign]),
                    ));
                }
            }
        }
        let names = [(&call.brand, &options.brands), (&call.campaign, &options.campaigns)];
        // A name that was declared after the call is no misspelling either.
        let current = history.snapshot.catalog.tenants.get(&history.tenant).map_or(options, |tenant| &tenant.options);
        let area_states = || StateSet::for_area(call.number.area());
        MomentVerdict {
            own: self.case(call, at_ms, number, None),
            cases,
            assumed: Default::default(),
            defaults: options.resolve_profile(CallProfile::default(), non_empty(&call.campaign)),
            states: Some(call.options.address.states()).filter(|states| !states.is_empty()).unwrap_or_else(area_states),
            brand_generation: current
                .brands
                .declared_key(&call.brand)
                .map(|_| current.policies.attempts.brand_generation),
            is_campaign_declared: current.campaigns.declared_key(&call.campaign).is_some(),
            is_undeclared: names.map(|(name, declared)| {
                declared.spellings().len() > 0 && declared.resolve(name).is_none() && scope_name::key(name).is_some()
            }),
            opt_outs_across_campaigns: options.opt_outs_across_campaigns,
            has_address: !call.options.address.is_empty(),
            hints: call.hints.clone(),
            lacks_seconds: call.lacks_seconds,
        }
    }

    /// Evaluates a call for the brand and campaign in `names`, or else for its own.
    fn case(
        &mut self,
        call: &ReportedCall,
        at_ms: u64,
        number: Result<&NumberHistory, UndeterminedCause>,
        names: Option<[String; 2]>,
    ) -> CaseVerdict {
        let (view, options) = (&self.past.view, self.options);
        let [brand, campaign] =
            names.as_ref().map_or([&call.brand, &call.campaign], |names| names.each_ref()).map(|name| non_empty(name));
        let applies = |OptOutMatch { scope, origin, .. }: &OptOutMatch| {
            let is_for_other_name = match scope {
                Scope::Tenant => false,
                Scope::Brand(_) => brand.is_none(),
                Scope::Campaign(_) => {
                    campaign.is_none() && !(*origin == Origin::Consumer && options.opt_outs_across_campaigns)
                }
            };
            options.opt_out_applies(scope, *origin, brand, campaign)
                && !(names.is_some() && is_for_other_name && options.recognizes(scope))
        };
        let mut matches = number.map(|number| number.matches(at_ms, view.versions())).unwrap_or_default();
        matches.lists.extend(&self.assumed_lists);
        let has_other_campaign_opt_out = matches.opt_outs.iter().any(|opt_out| {
            matches!((&opt_out.scope, opt_out.origin), (Scope::Campaign(_), Origin::Consumer)) && !applies(opt_out)
        });
        matches.opt_outs.retain(applies);
        let scope = CallScope {
            tenant: self.history.tenant,
            brand: brand.map(String::from),
            campaign: campaign.map(String::from),
        };
        let mut exemptions = matches.exemptions.clone();
        exemptions.retain(|exemption| !exemption.has_expired(at_ms) && exemption.applies_to_brand(brand));
        let evaluation = number.and_then(|_| self.evaluation(call, at_ms, matches, &scope));
        let tenant = view.tenant(scope.tenant).filter(|_| self.is_view_at_call_time);
        let federal = view.registries.iter().filter(|registry| {
            registry.kind == RegistryKind::Federal
                && tenant.is_some_and(|tenant| registry.applies_to(tenant, call.number))
        });
        CaseVerdict {
            federal_list: federal.filter_map(|registry| Some(registry.source(call.number)?.list_date)).min(),
            exemption_imports: evaluation
                .as_ref()
                .map_or([None; 2], |evaluation| exemption_imports(evaluation, &exemptions)),
            pending_opt_out: number
                .iter()
                .flat_map(|number| number.pending_opt_outs(at_ms))
                .find(applies)
                .map(|opt_out| opt_out.id),
            has_other_campaign_opt_out,
            policy: self
                .policies
                .as_mut()
                .map(|policies| policies.evaluate(call, evaluation.as_ref().ok()))
                .unwrap_or_default(),
            evaluation,
            names: names.unwrap_or_default(),
        }
    }

    fn evaluation(
        &self,
        call: &ReportedCall,
        at_ms: u64,
        mut matches: Matches,
        scope: &CallScope,
    ) -> Result<Evaluation, UndeterminedCause> {
        let (PastView { view, deleted }, now) = (self.past, CheckTime { today: dnc_clock::utc_date(at_ms), ms: at_ms });
        if !self.is_view_at_call_time {
            matches = Matches { opt_outs: matches.opt_outs, ..Matches::default() };
        }
        let mut evaluation = evaluate(call.number, &matches, view, scope, now);
        if deleted.iter().any(|(id, _)| view.registry(*id).is_some_and(|registry| registry.kind.is_line_type())) {
            evaluation.line_type = LineType::Unknown;
        }
        let tenant = view.tenant(scope.tenant);
        if let Some(tenant) = tenant.filter(|_| !call.options.address.is_empty()) {
            evaluation = evaluation.with_state_rules(call.options.address.states(), view, tenant, now);
        }
        let is_needed = |registry| {
            let pair = view.registry(registry).zip(tenant);
            let lists = pair.filter(|(registry, _)| !registry.kind.is_line_type());
            lists.is_some_and(|(registry, tenant)| {
                registry.applies_to(tenant, call.number) || registry.is_undecided_by(tenant)
            })
        };
        if !self.is_view_at_call_time {
            evaluation.evidence.retain(|evidence| evidence.suppression.is_some());
            evaluation.reasons.retain(|reason| is_opt_out(reason.as_str()));
            Some(evaluation)
                .filter(|evaluation| !evaluation.evidence.is_empty())
                .ok_or(UndeterminedCause::BeforeHistory)
        } else if evaluation.verdict != Verdict::Listed && deleted.iter().any(|(registry, _)| is_needed(*registry)) {
            Err(UndeterminedCause::ListDeleted)
        } else {
            Ok(evaluation)
        }
    }
}

/// The brands and the campaigns that a number's opt-outs and exemptions name, if any. The call's own come first.
pub fn relevant_names(number: &NumberHistory, call: &ReportedCall) -> Option<[Vec<String>; 2]> {
    let has_not_ended = |end: &Option<dnc_core::optouts::suppression::Removal>| {
        end.as_ref().is_none_or(|end| end.removed_ms > call.at_ms)
    };
    let exemptions = number.exemptions.iter().filter(|(_, end)| has_not_ended(end));
    let mut names = [
        Vec::from_iter(exemptions.map(|(exemption, _)| exemption.brand()).filter(|name| !name.is_empty())),
        Vec::new(),
    ];
    for (_, opt_out, _) in number.opt_outs.iter().filter(|(.., end)| has_not_ended(end)) {
        match &opt_out.scope {
            Scope::Tenant => {}
            Scope::Brand(name) => names[0].push(name.clone()),
            Scope::Campaign(name) => names[1].push(name.clone()),
        }
    }
    names.iter().find(|names| !names.is_empty())?;
    for (names, own) in names.iter_mut().zip([&call.brand, &call.campaign]).filter(|(names, _)| !names.is_empty()) {
        let mut keys = HashSet::default();
        names.insert(0, own.clone());
        names.retain(|name| scope_name::key(name).is_some_and(|key| keys.insert(key)));
    }
    Some(names)
}

/// The values of [`EXEMPTION_IMPORTS`].
fn exemption_imports(evaluation: &Evaluation, exemptions: &[Exemption]) -> [Option<RequestId>; 2] {
    let overriding = exemptions.iter().find(|exemption| evaluation.exemption.is_some_and(|(id, _)| id == exemption.id));
    let for_consent = exemptions
        .iter()
        .filter(|exemption| exemption.basis.is_consent() || evaluation.consent_place.relationship.is_some())
        .max_by_key(|exemption| (!exemption.is_informational(), exemption.basis.consent(), exemption.since));
    let instead_of_list = for_consent.filter(|_| evaluation.has_consent_instead_of_list);
    [instead_of_list.or(overriding), for_consent].map(|exemption| exemption?.import)
}

fn non_empty(name: &str) -> Option<&str> {
    Some(name).filter(|name| !name.is_empty())
}

/// Whether a reason is an entry of the internal DNC list.
pub fn is_opt_out(reason: &str) -> bool {
    matches!(reason, "consumer_opt_out" | "internal_suppression")
}
