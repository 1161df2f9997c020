//! Finds the checks that a call may have relied on.

use std::cmp::Reverse;
use std::collections::VecDeque;

use dnc_audit::archive::name::RecordId;
use dnc_core::policy::Compliance;

use super::events::CheckEvent;
use super::facts::{CallFacts, FactSource, ScopeHash, StatedFacts, TextHash};
use super::stored::CheckResult;
use super::{CHECK_VALIDITY_MS, TOLERANCE_MS};

/// A check with a call ID may belong to a call without one if it is at most this much earlier.
pub const MAX_CHECK_LEAD_MS: u64 = 3_600_000;
/// A check may have preceded the ringing if it is at most this much later than a call's start.
pub const MAX_CHECK_LAG_MS: u64 = 60_000;
/// Limits the checks with different facts that one call is compared with.
const MAX_LINKS: usize = 16;

pub struct Check {
    pub at_ms: u64,
    pub record: RecordId,
    pub event: CheckEvent,
}

/// A check that may have been made for a call, and so supplies its facts.
#[derive(Clone, Copy)]
pub struct Link<'a> {
    pub check: &'a Check,
    /// Whether it was made for this call alone, and so counts as its scrub.
    pub is_own: bool,
    /// The facts of both.
    pub facts: CallFacts,
}

/// The checks of a number that can count for a call at one moment.
#[derive(Clone, Copy)]
pub struct CheckWindow<'a> {
    /// Oldest first.
    pub checks: &'a VecDeque<Check>,
    pub at_ms: u64,
    pub call_id: TextHash,
}

impl<'a> CheckWindow<'a> {
    fn newest_first(self) -> impl Iterator<Item = &'a Check> + Clone {
        let earlier = self.checks.iter().rev().skip_while(move |check| check.at_ms > self.at_ms + TOLERANCE_MS);
        earlier.take_while(move |check| self.at_ms <= check.at_ms + CHECK_VALIDITY_MS)
    }

    fn nearest(self, checks: impl Iterator<Item = &'a Check> + Clone) -> Option<&'a Check> {
        let later = checks.clone().take_while(|check| check.at_ms > self.at_ms).count();
        checks.take(later + 1).min_by_key(|check| (check.at_ms.abs_diff(self.at_ms), Reverse(check.record)))
    }

    /// Returns the check with the call's ID. Without one, returns the latest check, and each earlier one that would tell
    /// something else about the call. A check with another ID says nothing about this call.
    pub fn links(self, facts: CallFacts) -> Vec<Link<'a>> {
        let link =
            |check: &'a Check, is_own| Link { check, is_own, facts: facts.with(check.event.facts, FactSource::Check) };
        let candidates = self.newest_first().filter(|check| check.event.call_id.matches(self.call_id));
        if !self.call_id.is_empty()
            && let Some(own) = self.nearest(candidates.clone().filter(|check| !check.event.call_id.is_empty()))
        {
            return vec![link(own, true)];
        }
        let mut candidates = candidates.filter(|check| check.event.facts.names.matches(facts.stated.names));
        let mut links = Vec::<Link<'a>>::new();
        for check in candidates.clone().filter(|check| check.event.facts.profile.overlaps(facts.profile)) {
            let CheckEvent { call_id, stored, .. } = &check.event;
            let new = link(check, !call_id.is_empty() && check.at_ms + MAX_CHECK_LEAD_MS >= self.at_ms);
            let is_superseded_by = |later: &Link<'_>| {
                (later.facts.stated == new.facts.stated || (new.facts.stated == facts.stated && !new.is_own))
                    && (!new.is_own
                        || later.check.event.call_id == *call_id
                        || later.check.event.stored.result == stored.result)
            };
            if links.len() < MAX_LINKS && !links.iter().any(is_superseded_by) {
                links.push(new);
            }
        }
        if links.is_empty() {
            links.extend(candidates.next().map(|conflicting| link(conflicting, false)));
        } else if links.iter().all(|link| link.is_own && link.check.at_ms > self.at_ms) {
            // These checks may have been made for the next call, so they do not settle a conflict with an earlier one.
            let mut earlier = candidates.filter(|check| check.at_ms <= self.at_ms);
            if earlier.clone().all(|check| !check.event.facts.profile.overlaps(facts.profile)) {
                links.extend(earlier.next().map(|conflicting| link(conflicting, false)));
            }
        }
        links
    }

    /// Whether the call's own check may be just after its start, as when a switch checks during call setup or a clock is off.
    /// If the verdict depends on a brand or campaign, a check can be LISTED only because it lacks that name.
    pub fn has_late_check(self, names: ScopeHash, depends_on_names: bool) -> bool {
        let mut later = self.checks.iter().rev().take_while(|check| check.at_ms > self.at_ms);
        later.any(|Check { at_ms, event: CheckEvent { call_id, facts, stored }, .. }| {
            *at_ms <= self.at_ms + MAX_CHECK_LAG_MS
                && call_id.matches(self.call_id)
                && facts.names.matches(names)
                && (matches!(stored.result, CheckResult::Clear(_))
                    || (depends_on_names && facts.names.0.contains(&TextHash::default())))
        })
    }

    /// The latest check with each of the person's addresses, whichever call it was for.
    pub fn with_addresses(self) -> Vec<&'a Check> {
        let mut found = Vec::<&Check>::new();
        for check in self.newest_first().filter(|check| !check.event.facts.states.is_empty()) {
            if found.len() < MAX_LINKS && found.iter().all(|later| later.event.facts.states != check.event.facts.states)
            {
                found.push(check);
            }
        }
        found
    }

    /// Whether consent was missing for a kind of call or a campaign that a check named, and that this call may have had.
    pub fn has_refusal(self, call: StatedFacts) -> bool {
        self.newest_first().any(|Check { event: CheckEvent { call_id, facts, stored }, .. }| {
            matches!(stored.consent, Some((Compliance::Violated, _)))
                && call_id.matches(self.call_id)
                && facts.names.matches(call.names)
                && facts.profile.overlaps(call.profile)
                && (call.profile.narrow(facts.profile) != call.profile
                    || (call.names.campaign().is_empty() && !facts.names.campaign().is_empty()))
        })
    }

    /// The check that counts as the scrub. The call's own does, unless the last check between it and the call was LISTED
    /// for the same names. A recheck's block does not count if the number `was_clear` again at the call, as after an undo.
    pub fn scrub(self, names: ScopeHash, own: Option<&'a Check>, was_clear: bool) -> Option<&'a Check> {
        let is_outdated = move |check: &Check| {
            was_clear && check.event.stored.is_recheck && !matches!(check.event.stored.result, CheckResult::Clear(_))
        };
        let mut matching =
            self.newest_first().filter(|check| check.event.facts.names.matches(names) && !is_outdated(check));
        let Some(own) = own else {
            // A later check with another ID was made for a later call.
            return self.nearest(
                matching.filter(|check| check.at_ms <= self.at_ms || check.event.call_id.matches(self.call_id)),
            );
        };
        let last = matching.find(|check| check.at_ms <= self.at_ms);
        last.filter(|check| {
            check.event.stored.result == CheckResult::Listed
                && check.at_ms > own.at_ms
                && check.event.facts.names == own.event.facts.names
        })
        .or(Some(own))
    }
}
