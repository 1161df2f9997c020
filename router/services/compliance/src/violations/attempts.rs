//! Finds the calls that exceeded an attempt limit. It counts the reported calls when a report is made, so the order in
//! which they were reported does not matter.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::LazyLock;

use dnc_clock::HOUR_MS;
use dnc_core::base::ids::RequestId;
use dnc_core::base::scope_name::DeclaredNames;
use dnc_core::number::PhoneNumber;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::{AttemptRule, Compliance, LAW};
use dnc_core::shard::attempts::DIAL_TIME_MS;
use serde::{Deserialize, Serialize};

use super::assessment::Assessment;
use super::facts::{CallFacts, FactSource, ScopeHash, TextHash};
use super::number_records::NumberRecords;
use super::profiles::ProfileSet;
use super::readings::CallReport;
use super::stored::StoredCall;
use super::{TOLERANCE_MS, UndeterminedCause, ViolationKind};

/// Limits the calls to one number that a later one is compared with.
const MAX_CALLS: usize = 1_000;
/// The addresses that are one known state.
static STATES: LazyLock<BTreeSet<TextHash>> =
    LazyLock::new(|| Jurisdiction::all().map(|state| TextHash::new(&state.to_string())).collect());
static LAW_LINES: LazyLock<String> =
    LazyLock::new(|| StoredLimit::encode_all(&Vec::from_iter(LAW.attempt_rules()), &DeclaredNames::default()));

/// A limit in the record of a call.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredLimit {
    max: u32,
    pub window_hours: u32,
    state: Option<Jurisdiction>,
    presumes_residence: bool,
    profiles: ProfileSet,
    campaign: TextHash,
    law: Option<u8>,
}

/// A limit that a call exceeded or may have, and the most calls that can have preceded it in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Excess {
    pub max: u32,
    pub window_hours: u32,
    pub state: Option<Jurisdiction>,
    pub is_for_campaign: bool,
    /// The position of the same limit among the built-in ones.
    pub law: Option<u8>,
    pub earlier_calls: u32,
}

#[derive(Clone, Copy, Default)]
pub struct CountedCall {
    /// The earliest and latest start.
    times: [u64; 2],
    /// A name that is in doubt is empty.
    names: ScopeHash,
    /// Only a declared name rules out the others, because any other may be a misspelling.
    brand_generation: Option<u8>,
    is_campaign_declared: bool,
    profiles: ProfileSet,
    /// Whether it was a call, and for its brand or for none.
    is_certain: bool,
    /// The states of its address.
    states: TextHash,
    /// Whether only a withdrawn report has its state.
    lacks_state: bool,
    is_withdrawn: bool,
    call_id: TextHash,
    import: Option<RequestId>,
    reported_ms: u64,
}

/// The calls to one number so far.
pub struct CallCounter {
    /// The times of the unread rows of call logs, by number.
    rows: BTreeMap<u64, Vec<[u64; 2]>>,
    /// The earliest and the latest times of those without a number, each sorted.
    unnumbered_rows: [Vec<u64>; 2],
    calls: VecDeque<CountedCall>,
    /// The time of the last call that did not fit.
    dropped_ms: Option<u64>,
}

impl std::fmt::Display for Excess {
    /// The limit, with its source.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let place = self.state.map(|state| format!(" in {state}")).unwrap_or_default();
        let campaign = if self.is_for_campaign { " for one campaign" } else { "" };
        let rule = self.law.and_then(|position| LAW.attempt_rules().get(usize::from(position)));
        let source = rule.map_or("a configured or imported limit", |rule| &rule.citation);
        write!(f, "{} in {} hours{place}{campaign} ({source})", self.max, self.window_hours)
    }
}

impl StoredLimit {
    /// A line for each rule: the most attempts, the hours, the state, the kind of call and the campaign, separated by `|`.
    /// A limit for an undeclared campaign applies to all.
    pub fn encode_all(rules: &[&AttemptRule], campaigns: &DeclaredNames) -> String {
        let line = |AttemptRule { max, window_hours, state, profile, campaign, .. }: &&AttemptRule| {
            let (state, kind) = (state.map(String::from).unwrap_or_default(), profile.names().join(" "));
            let campaign = campaigns.declared_key(campaign).map_or("", |_| campaign);
            format!("{max}|{window_hours}|{state}|{}|{campaign}", kind.trim())
        };
        Vec::from_iter(rules.iter().map(line)).join("\n")
    }

    /// `presuming_states` is empty in a record of release 0.4.
    pub fn parse(line: &str, presuming_states: &str) -> Option<Self> {
        let mut fields = line.splitn(5, '|');
        let (max, window_hours, state) = (fields.next()?, fields.next()?, fields.next()?);
        let presuming_states =
            if presuming_states.is_empty() { "US-CT, US-FL, US-MD, US-OK" } else { presuming_states };
        Some(Self {
            max: max.parse().ok()?,
            window_hours: window_hours.parse().ok()?,
            state: state.parse().ok(),
            presumes_residence: presuming_states.split(", ").any(|presuming| presuming == state),
            profiles: ProfileSet::with_values(fields.next()?.split(' ')),
            campaign: ScopeHash::new("", fields.next()?).campaign(),
            law: LAW_LINES.lines().position(|law| law == line).and_then(|position| position.try_into().ok()),
        })
    }

    /// `None` if the limit is about other calls, and otherwise whether it certainly is about this one.
    fn selects(&self, call: &CountedCall) -> Option<bool> {
        let campaign = call.names.campaign();
        let may_match = !call.is_campaign_declared || campaign.matches(self.campaign);
        (call.profiles.overlaps(self.profiles) && may_match).then(|| {
            call.is_certain
                && call.profiles.narrow(self.profiles) == call.profiles
                && (self.campaign.is_empty() || campaign == self.campaign)
        })
    }

    /// The same for the called party's state.
    fn covers(&self, area: &[Jurisdiction], facts: &CallFacts) -> Option<bool> {
        let Some(state) = self.state else { return Some(true) };
        let (address, is_settled) =
            (facts.stated.states, matches!(facts.sources[5], FactSource::Call | FactSource::Check));
        let is_presumed = address.is_empty() || self.presumes_residence;
        let is_certain =
            (area == [state] && is_presumed) || (is_settled && address == TextHash::new(&state.to_string()));
        let is_unknown = !address.is_empty() && (!is_settled || !STATES.contains(&address));
        (is_certain || is_unknown || area.contains(&state)).then_some(is_certain)
    }
}

impl CountedCall {
    pub fn new(CallReport { at_ms, event, stored, .. }: CallReport<'_>, facts: &CallFacts, is_withdrawn: bool) -> Self {
        let is_known = |part: usize| facts.sources[3 + part] != FactSource::Conflict && !stored.is_undeclared[part];
        Self {
            times: [at_ms, at_ms + if stored.lacks_seconds { 59_999 } else { 0 }],
            names: ScopeHash(
                [0, 1].map(|part| if is_known(part) { facts.stated.names.0[part] } else { TextHash::default() }),
            ),
            brand_generation: stored.brand_generation,
            is_campaign_declared: stored.is_campaign_declared,
            profiles: if facts.profile.overlaps(stored.hints.kinds) { facts.profile } else { ProfileSet::ANY },
            is_certain: is_known(0),
            states: facts.stated.states,
            lacks_state: false,
            is_withdrawn,
            call_id: TextHash::new(&event.call_id),
            import: stored.import,
            reported_ms: event.reported_ms,
        }
    }

    /// A replacement that only omits a fact does not correct it.
    pub fn doubt_omitted_facts(&mut self, new: CallReport<'_>, old: CallReport<'_>) {
        let (new, old) = (new.event.facts, old.event.facts);
        self.lacks_state |= new.states.is_empty() && !old.states.is_empty();
        if new.profile.overlaps(old.profile) && !self.profiles.overlaps(old.profile) {
            self.profiles = ProfileSet::ANY;
        }
    }

    fn may_share_brand(&self, other: &Self) -> bool {
        self.brand_generation.is_none()
            || self.brand_generation != other.brand_generation
            || self.names.0[0].matches(other.names.0[0])
    }

    /// A withdrawn call is compared with its own log, and with the calls that were reported before it.
    fn is_compared_with(&self, other: &Self) -> bool {
        if self.is_withdrawn {
            other.import == self.import || (!other.is_withdrawn && other.reported_ms <= self.reported_ms)
        } else {
            !other.is_withdrawn
        }
    }

    /// Two logs can have the same call with slightly different times, or with different IDs.
    fn may_repeat(&self, earlier: &Self) -> bool {
        let margin_ms = if self.call_id.matches(earlier.call_id) { DIAL_TIME_MS } else { TOLERANCE_MS };
        earlier.is_certain
            && self.import != earlier.import
            && self.is_compared_with(earlier)
            && self.times[0] < earlier.times[1] + margin_ms
    }
}

impl CallCounter {
    pub fn new(unread_rows: impl Iterator<Item = (u64, [u64; 2])>) -> Self {
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        unread_rows.for_each(|(number, times)| rows.entry(number).or_default().push(times));
        let unnumbered = rows.remove(&0).unwrap_or_default();
        let mut unnumbered_rows = [0, 1].map(|end| Vec::from_iter(unnumbered.iter().map(|times| times[end])));
        unnumbered_rows.iter_mut().for_each(|times| times.sort_unstable());
        Self { rows, unnumbered_rows, calls: VecDeque::new(), dropped_ms: None }
    }

    pub fn start_number(&mut self, number: u64) {
        self.calls.clear();
        self.dropped_ms = None;
        self.rows.remove(&number).into_iter().flatten().for_each(|times| self.add_row(times));
    }

    /// Adds a row of a call log that could not be read, and may be a call.
    pub fn add_row(&mut self, times: [u64; 2]) {
        self.push(CountedCall { times, ..CountedCall::default() });
    }

    /// Evaluates the next call by time, and counts it.
    pub fn add_call(
        &mut self,
        mut call: CountedCall,
        stored: &StoredCall,
        records: &NumberRecords,
        result: &mut Assessment,
    ) {
        let (at_ms, facts) = (call.times[0], result.facts);
        call.is_certain &= !self.calls.iter().any(|earlier| call.may_repeat(earlier));
        if !stored.attempt_limits.is_empty() {
            let area =
                PhoneNumber::from_u64(records.number).map_or(&[][..], |number| Jurisdiction::for_area(number.area()));
            let test = |limit: &StoredLimit| {
                let may_cover = || (call.lacks_state || self.was_in_state(limit, &call)).then_some(false);
                Some(self.test(limit, &call, limit.covers(area, &facts).or_else(may_cover)? & limit.selects(&call)?))
            };
            let (compliance, excess) = stored.attempt_limits.iter().filter_map(test).max().unzip();
            // The gate also counts attempts that were never reported.
            let check = records.checks.iter().rfind(|check| Some(check.record) == result.check);
            let was_refused =
                check.is_some_and(|check| at_ms / 1_000 < check.event.stored.attempts_reached_until_s.into());
            result.policies[3] = compliance.max(was_refused.then_some(Compliance::Indeterminate));
            result.excess = excess.filter(|_| compliance > Some(Compliance::Compliant));
            match result.policies[3].filter(|_| stored.enforces_attempts) {
                Some(Compliance::Violated) => result.violations.insert(ViolationKind::AttemptLimit),
                Some(Compliance::Indeterminate) => result.doubts.insert(UndeterminedCause::AttemptCount),
                _ => {}
            }
        }
        self.push(call);
    }

    /// Whether an earlier call in the limit's window had an address that is, or may be, in the limit's state.
    fn was_in_state(&self, limit: &StoredLimit, call: &CountedCall) -> bool {
        let start_ms = call.times[0].saturating_sub(u64::from(limit.window_hours) * HOUR_MS);
        let mut earlier = self
            .calls
            .iter()
            .filter(|other| !other.states.is_empty() && start_ms < other.times[1] && call.is_compared_with(other))
            .peekable();
        let Some(state) = earlier.peek().and(limit.state) else { return false };
        let state = TextHash::new(&state.to_string());
        earlier.any(|other| other.states == state || (call.states.is_empty() && !STATES.contains(&other.states)))
    }

    fn test(&self, limit: &StoredLimit, call: &CountedCall, applies: bool) -> (Compliance, Excess) {
        let (window_ms, brand) = (u64::from(limit.window_hours) * HOUR_MS, call.names.0[0]);
        let ([earliest, latest], start_ms) = (&self.unnumbered_rows, call.times[0].saturating_sub(window_ms));
        let unnumbered = earliest
            .partition_point(|ms| *ms <= call.times[1])
            .saturating_sub(latest.partition_point(|ms| *ms <= start_ms));
        let (mut possible, mut certain) = (unnumbered as u32, 0);
        for other in self.calls.iter().filter(|other| call.is_compared_with(other)) {
            let may_count = other.times[0] <= call.times[1] && start_ms < other.times[1];
            if let Some(is_certain) = limit.selects(other).filter(|_| may_count && call.may_share_brand(other)) {
                possible += 1;
                certain +=
                    u32::from(is_certain && brand == other.names.0[0] && call.times[1] < other.times[0] + window_ms);
            }
        }
        let (compliance, earlier_calls) = match () {
            () if applies && certain >= limit.max => (Compliance::Violated, certain),
            () if possible >= limit.max || self.dropped_ms.is_some_and(|ms| call.times[0] < ms + window_ms) => {
                (Compliance::Indeterminate, possible)
            }
            () => (Compliance::Compliant, possible),
        };
        let StoredLimit { max, window_hours, state, campaign, law, .. } = *limit;
        (compliance, Excess { max, window_hours, state, is_for_campaign: !campaign.is_empty(), law, earlier_calls })
    }

    fn push(&mut self, call: CountedCall) {
        if self.calls.len() == MAX_CALLS {
            self.dropped_ms = self.dropped_ms.max(self.calls.pop_front().map(|oldest| oldest.times[1]));
        }
        self.calls.push_back(call);
    }
}
