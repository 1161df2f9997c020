//! Finds the calls that exceeded an attempt limit. It counts the reported calls when a report is made, so the order in
//! which they were reported does not matter.

use std::collections::{BTreeSet, VecDeque};
use std::sync::LazyLock;

use dnc_core::jurisdiction::Jurisdiction;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{AttemptRule, Compliance, LAW};
use serde::{Deserialize, Serialize};

use super::assessment::Assessment;
use super::facts::{CallFacts, FactSource, ScopeHash, TextHash};
use super::number_records::NumberRecords;
use super::profiles::ProfileSet;
use super::stored::StoredCall;
use super::{UndeterminedCause, ViolationKind};

const HOUR_MS: u64 = 3_600_000;
/// Limits the calls to one number that a later one is compared with.
const MAX_CALLS: usize = 1_000;
/// The addresses that are one known state.
static STATES: LazyLock<BTreeSet<TextHash>> =
    LazyLock::new(|| Jurisdiction::all().map(|state| TextHash::new(&state.to_string())).collect());

/// A limit in the record of a call.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StoredLimit {
    max: u32,
    pub window_hours: u32,
    state: Option<Jurisdiction>,
    profiles: ProfileSet,
    campaign: TextHash,
}

/// A limit that a call exceeded or may have, and the most calls that can have preceded it in the window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Excess {
    pub max: u32,
    pub window_hours: u32,
    pub state: Option<Jurisdiction>,
    pub earlier_calls: u32,
}

#[derive(Clone, Copy, Default)]
struct CountedCall {
    /// The earliest and latest start.
    times: [u64; 2],
    /// A name that is in doubt is empty.
    names: ScopeHash,
    profiles: ProfileSet,
    /// Whether it was a call, and for its brand or for none.
    is_certain: bool,
}

/// The calls to one number so far.
#[derive(Default)]
pub struct CallCounter {
    calls: VecDeque<CountedCall>,
    /// The time of the last call that did not fit.
    dropped_ms: Option<u64>,
}

impl StoredLimit {
    /// A line for each rule: the most attempts, the hours, the state, the kind of call and the campaign, separated by `|`.
    pub fn encode_all(rules: &[&AttemptRule]) -> String {
        let line = |AttemptRule { max, window_hours, state, profile, campaign, .. }: &&AttemptRule| {
            let (state, kind) = (state.map(String::from).unwrap_or_default(), profile.names().join(" "));
            format!("{max}|{window_hours}|{state}|{}|{campaign}", kind.trim())
        };
        Vec::from_iter(rules.iter().map(line)).join("\n")
    }

    pub fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(5, '|');
        Some(Self {
            max: fields.next()?.parse().ok()?,
            window_hours: fields.next()?.parse().ok()?,
            state: fields.next()?.parse().ok(),
            profiles: ProfileSet::with_values(fields.next()?.split(' ')),
            campaign: ScopeHash::new("", fields.next()?).campaign(),
        })
    }

    /// `None` if the limit is about other calls, and otherwise whether it certainly is about this one.
    fn selects(&self, call: &CountedCall) -> Option<bool> {
        let campaign = call.names.campaign();
        (call.profiles.overlaps(self.profiles) && campaign.matches(self.campaign)).then(|| {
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
        let is_presumed = address.is_empty() || LAW.presumptions.iter().any(|row| row.jurisdiction == state);
        let is_certain =
            (area == [state] && is_presumed) || (is_settled && address == TextHash::new(&state.to_string()));
        let is_unknown = !address.is_empty() && (!is_settled || !STATES.contains(&address));
        (is_certain || is_unknown || area.contains(&state)).then_some(is_certain)
    }
}

impl CallCounter {
    pub fn clear(&mut self) {
        self.calls.clear();
        self.dropped_ms = None;
    }

    /// Adds a row of a call log that could not be read, and may be a call.
    pub fn add_row(&mut self, times: [u64; 2]) {
        self.push(CountedCall { times, ..CountedCall::default() });
    }

    /// Evaluates the next call by time, and counts it.
    pub fn add_call(&mut self, at_ms: u64, stored: &StoredCall, records: &NumberRecords, result: &mut Assessment) {
        let facts = result.facts;
        let is_known = |part: usize| facts.sources[3 + part] != FactSource::Conflict && !stored.is_undeclared[part];
        let call = CountedCall {
            times: [at_ms, at_ms + if stored.lacks_seconds { 59_999 } else { 0 }],
            names: ScopeHash(
                [0, 1].map(|part| if is_known(part) { facts.stated.names.0[part] } else { TextHash::default() }),
            ),
            profiles: facts.profile,
            is_certain: is_known(0),
        };
        if !stored.attempt_limits.is_empty() {
            let area =
                PhoneNumber::from_u64(records.number).map_or(&[][..], |number| Jurisdiction::for_area(number.area()));
            let test = |limit: &StoredLimit| {
                Some(self.test(limit, &call, limit.covers(area, &facts)? & limit.selects(&call)?))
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

    fn test(&self, limit: &StoredLimit, call: &CountedCall, applies: bool) -> (Compliance, Excess) {
        let (window_ms, brand) = (u64::from(limit.window_hours) * HOUR_MS, call.names.0[0]);
        let (mut possible, mut certain) = (0, 0);
        for other in &self.calls {
            let may_count = other.times[0] <= call.times[1] && call.times[0] < other.times[1] + window_ms;
            if let Some(is_certain) = limit.selects(other).filter(|_| may_count && brand.matches(other.names.0[0])) {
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
        (compliance, Excess { max: limit.max, window_hours: limit.window_hours, state: limit.state, earlier_calls })
    }

    fn push(&mut self, call: CountedCall) {
        if self.calls.len() == MAX_CALLS {
            self.dropped_ms = self.dropped_ms.max(self.calls.pop_front().map(|oldest| oldest.times[1]));
        }
        self.calls.push_back(call);
    }
}
