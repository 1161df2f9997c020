//! Evaluates a call under every reading that its records allow: each moment of an imprecise time, each check that may be
//! its own, and each brand and campaign that it may have had.

use dnc_audit::archive::name::RecordId;
use smallvec::SmallVec;

use super::assessment::{Assessment, FederalAge, OptOutStatus};
use super::checks::{Check, CheckWindow, Link};
use super::events::{CallEvent, OptOutEvent, StopRequest};
use super::facts::{CallFacts, FACTS, FactSource, ScopeHash, StatedFacts, TextHash};
use super::identity::RowIdentity;
use super::number_records::NumberRecords;
use super::policy::PolicyInputs;
use super::profiles::ProfileSet;
use super::recorded::CheckedCall;
use super::stored::{Case, CheckResult, StoredCall, StoredVerdict, cases_for};
use super::{CHECK_VALIDITY_MS, UndeterminedCause, ViolationKind};
use crate::calls::latest_start_ms;

/// Limits the checks and changes within a call's minute, and the call's earlier reports, that are considered one by one.
const MAX_STEPS: usize = 16;

/// One report of a call.
#[derive(Clone, Copy)]
pub struct CallReport<'a> {
    pub at_ms: u64,
    pub record: RecordId,
    pub event: &'a CallEvent,
    pub stored: &'a StoredCall,
}

/// A call at one moment, with the stored results of one of its reports.
struct Reading<'a> {
    records: &'a NumberRecords,
    reports: &'a [CallReport<'a>],
    base: CallReport<'a>,
    at_ms: u64,
    window: CheckWindow<'a>,
}

impl CallReport<'_> {
    pub(super) fn identity(self) -> RowIdentity {
        RowIdentity {
            origins: [self.stored.file, TextHash::default()],
            line: self.event.line,
            call_id: TextHash::new(&self.event.call_id),
            second: (!self.stored.lacks_seconds).then_some(self.at_ms / 1_000),
        }
    }

    fn time_cause(self) -> UndeterminedCause {
        if self.stored.lacks_seconds { UndeterminedCause::SameMinute } else { UndeterminedCause::SameSecond }
    }
}

/// Some of a call's reports may lack its ID.
pub fn call_id<'a>(reports: &[CallReport<'a>]) -> &'a str {
    reports.iter().map(|report| &*report.event.call_id).max().unwrap_or_default()
}

impl NumberRecords {
    /// Evaluates a call from its reports, oldest first. A later report can add facts, but never clears a violation.
    pub fn assess(&self, reports: &[CallReport<'_>]) -> Assessment {
        if reports.len() == 1 {
            return self.assess_merged(reports);
        }
        let merged = self.assess_merged(reports);
        let mut earlier = (1..reports.len().min(MAX_STEPS))
            .filter(|_| !merged.is_violation())
            .map(|count| self.assess_merged(&reports[..count]));
        earlier.find(Assessment::is_violation).map_or(merged, |mut violation| {
            for (source, merged) in violation.facts.sources.iter_mut().zip(merged.facts.sources) {
                *source =
                    if *source == merged || *source == FactSource::Missing { *source } else { FactSource::Conflict };
            }
            violation
        })
    }

    fn assess_merged(&self, reports: &[CallReport<'_>]) -> Assessment {
        let rank = |CallReport { stored, .. }: &CallReport<'_>| {
            (
                stored.has_verdict(),
                stored.has_assumed_cases(),
                stored.has_address,
                !stored.lacks_seconds,
                !stored.is_legacy,
            )
        };
        let (best, mut bases) = (reports.iter().map(rank).max(), SmallVec::<[CallReport<'_>; 2]>::new());
        for report in reports.iter().filter(|report| Some(rank(report)) == best) {
            if bases.iter().all(|base| {
                (base.stored.states, base.stored.location) != (report.stored.states, report.stored.location)
            }) {
                bases.push(*report);
            }
        }
        // A legacy report's profile includes defaults, so a newer report's replaces it.
        let stated = reports.iter().map(|report| match report.stored.is_legacy && !bases[0].stored.is_legacy {
            true => StatedFacts { profile: ProfileSet::ANY, ..report.event.facts },
            false => report.event.facts,
        });
        // No unknown technology is more restricted than a recording.
        let is_recording = stated.clone().any(|facts| !facts.profile.overlaps(ProfileSet::LIVE));
        let stated = stated.map(|mut facts| {
            facts.is_other[0] &= !is_recording;
            facts
        });
        let facts = stated.fold(CallFacts::default(), |all, stated| all.with(stated, FactSource::Call));
        let assess = |base: CallReport<'_>| {
            let at = |at_ms| {
                // The tolerance for checks covers missing milliseconds.
                let checked_ms = if base.stored.lacks_seconds { at_ms } else { base.at_ms };
                let window =
                    CheckWindow { checks: &self.checks, at_ms: checked_ms, call_id: TextHash::new(call_id(reports)) };
                Reading { records: self, reports, base, at_ms, window }.assess(facts)
            };
            match self.moments(base)[..] {
                [at_ms] => at(at_ms),
                ref moments => Assessment::of_any(base.time_cause(), moments.iter().copied().map(at)),
            }
        };
        // Most calls have one reading, which is then not copied.
        match bases[..] {
            [base] => assess(base),
            _ => Assessment::of_any(UndeterminedCause::Address, bases.iter().copied().map(assess)),
        }
    }

    /// The times at which a call may have started, as far as the log can tell them apart.
    fn moments(&self, call: CallReport<'_>) -> SmallVec<[u64; 2]> {
        let lacks_seconds = call.stored.lacks_seconds;
        let end_ms = latest_start_ms(call.at_ms, lacks_seconds);
        let start_ms = lacks_seconds.then(|| self.allowed_ms(call, end_ms)).flatten().unwrap_or(call.at_ms);
        let mut moments = smallvec::smallvec![start_ms];
        let changes = self
            .opt_outs
            .iter()
            .flat_map(|(_, opt_out)| [opt_out.requested_ms[1], opt_out.from_ms, self.end_ms(opt_out)]);
        let checks =
            self.checks.iter().rev().map(|check| check.at_ms).take_while(|at_ms| lacks_seconds && *at_ms > call.at_ms);
        let within = changes.chain(checks).filter(|at_ms| start_ms < *at_ms && *at_ms <= end_ms);
        SmallVec::extend(&mut moments, within.take(MAX_STEPS).chain(lacks_seconds.then_some(end_ms)));
        moments
    }

    /// When the gate allowed a call within its minute. The dialer waited for that, so the call is not earlier.
    fn allowed_ms(&self, call: CallReport<'_>, end_ms: u64) -> Option<u64> {
        let id = TextHash::new(&call.event.call_id);
        let within = self.checks.iter().rev().take_while(|check| check.at_ms >= call.at_ms);
        let first = within.filter(|check| check.at_ms <= end_ms && check.event.call_id.matches(id)).last()?;
        // Redials can share an ID.
        (first.event.stored.is_before_dialing && !self.has_nearby_call)
            .then_some(first.at_ms)
            .filter(|_| matches!(first.event.stored.result, CheckResult::Clear(_)))
    }
}

impl Reading<'_> {
    fn assess(&self, facts: CallFacts) -> Assessment {
        let links = self.window.links(facts);
        let Some((first, others)) = links.split_first() else { return self.assess_link(facts, None) };
        others.iter().fold(self.assess_link(first.facts, Some(first)), |all, link| {
            let differences = FACTS.into_iter().zip(link.facts.stated.differences(first.facts.stated));
            let fact = differences.filter(|(_, differs)| *differs).map(|(fact, _)| fact).next();
            all.or(self.assess_link(link.facts, Some(link)), fact.unwrap_or(UndeterminedCause::CallId))
        })
    }

    fn assess_link(&self, facts: CallFacts, link: Option<&Link<'_>>) -> Assessment {
        let is_linked = link.is_some_and(|link| !link.check.event.facts.states.is_empty());
        let mut addresses = if is_linked { Vec::new() } else { self.window.with_addresses() };
        // The call's own address conflicts with those of the checks, unless it is one of them.
        if addresses.iter().any(|check| check.event.facts.states == facts.stated.states) {
            addresses.clear();
        }
        if addresses.is_empty() {
            return self.assess_address(facts, link, None);
        }
        let readings = addresses.into_iter().map(|check| self.assess_address(facts, link, Some(check)));
        Assessment::of_any(UndeterminedCause::Address, readings)
    }

    fn assess_address(&self, facts: CallFacts, link: Option<&Link<'_>>, address: Option<&Check>) -> Assessment {
        let (source, own) = (link.map(|link| link.check), link.filter(|link| link.is_own).map(|link| link.check));
        let mut verdicts = cases_for(&self.base.stored.cases, facts.stated.names).map(|case| case.verdict).peekable();
        let was_clear = verdicts.peek().is_some() && verdicts.all(|verdict| verdict == StoredVerdict::Clear);
        let scrub = self.window.scrub(facts.stated.names, own, was_clear);
        let facts = address.iter().fold(facts, |facts, check| {
            facts.with(StatedFacts { states: check.event.facts.states, ..Default::default() }, FactSource::Check)
        });
        let was_refused = self.window.has_refusal(facts.stated);
        let start = Assessment {
            address_check: address.map(|check| check.record),
            facts: self.reports.iter().fold(facts.with_defaults(self.defaults(source)), |facts, report| {
                facts.with_hints(report.stored.hints.kinds)
            }),
            check: scrub.map(|check| check.record),
            facts_check: source.map(|check| check.record),
            ..Assessment::default()
        };
        let checked = scrub.map(|check| CheckedCall {
            stored: self.base.stored,
            facts: start.facts,
            records: self.records,
            window: self.window,
            check,
            is_own: own.is_some_and(|own| own.record == check.record && own.event.call_id == self.window.call_id),
        });
        let assess = |names| {
            let by_check = checked.as_ref().and_then(|call| call.cases(names));
            let mut start = Assessment { is_by_check: by_check.is_some(), ..start };
            if start.is_by_check && checked.as_ref().is_some_and(|call| call.lacks_settings(names)) {
                start.doubts.insert(UndeterminedCause::BeforeHistory);
            }
            let cases = by_check.unwrap_or_else(|| cases_for(&self.base.stored.cases, names).collect());
            let cases = cases.iter().map(|case| {
                let is_covered_by_scrub = checked.as_ref().is_some_and(|call| call.covers_new_listing(case));
                let mut result = Assessment { verdict: self.verdict(case, source), is_covered_by_scrub, ..start };
                self.apply_lists(&mut result, case, scrub, own.is_some());
                self.apply_opt_outs(&mut result, case, names);
                let (refusal, amendment) = self.strictest(&self.records.refusals, names);
                let checks = [source, scrub, address].map(|check| Some(&check?.event));
                let is_in_doubt = result.verdict != case.verdict;
                let case = &Case { consent: case.consent.filter(|_| !is_in_doubt), ..*case };
                let may_lack_address =
                    scrub.is_none() && !self.base.stored.has_address && self.gap_after(None).is_some();
                PolicyInputs {
                    was_refused,
                    may_lack_address,
                    records: self.records,
                    call: self.base.stored,
                    case,
                    at_ms: self.at_ms,
                    checks,
                    refusal,
                }
                .apply(&mut result);
                result.amendment = result.amendment.or(amendment.filter(|_| result.is_after_refusal));
                result
            });
            Assessment::of_any(self.base.time_cause(), cases)
        };
        // Most numbers have no opt-out or exemption for a name.
        if self.base.stored.cases.len() == 1 && self.records.opt_outs.is_empty() && self.records.refusals.is_empty() {
            return assess(ScopeHash::default());
        }
        let [brands, campaigns] = [0, 1].map(|part| self.possible_names(part, source));
        let of_brand = |&brand| {
            Assessment::of_any(
                UndeterminedCause::Campaign,
                campaigns.iter().map(|&campaign| assess(ScopeHash([brand, campaign]))),
            )
        };
        Assessment::of_any(UndeterminedCause::Brand, brands.iter().map(of_brand))
    }

    /// The defaults of each campaign that the call may have had.
    fn defaults(&self, check: Option<&Check>) -> ProfileSet {
        let named = self.reports.iter().filter(|report| !report.event.facts.names.campaign().is_empty());
        let check = check.map(|check| &check.event).filter(|check| check.stored.consent.is_some());
        let other_campaign = check.filter(|check| {
            let campaign = check.facts.names.campaign();
            !campaign.is_empty() && named.clone().all(|report| report.event.facts.names.campaign() != campaign)
        });
        let defaults =
            named.clone().map(|report| report.stored.defaults).chain(other_campaign.map(|check| check.stored.profile));
        // The checks of earlier releases do not tell stated facts from defaults.
        let is_same_campaign =
            |check: &&_| named.clone().next().is_none() || self.base.stored.is_legacy && other_campaign != Some(*check);
        let defaults = defaults.reduce(ProfileSet::union).unwrap_or(self.base.stored.defaults);
        check.filter(is_same_campaign).map_or(defaults, |check| defaults.merge(check.stored.profile))
    }

    /// The stated brands (part 0) or campaigns (part 1). If there are none, each that can make a difference.
    fn possible_names(&self, part: usize, check: Option<&Check>) -> SmallVec<[TextHash; 4]> {
        let name = |names: ScopeHash| Some(names.0[part]).filter(|name| !name.is_empty());
        let stated = self.reports.iter().map(|report| report.event.facts).chain(check.map(|check| check.event.facts));
        let mut names = SmallVec::from_iter(stated.filter_map(|facts| name(facts.names)));
        let requests = self.records.opt_outs.iter().chain(&self.records.refusals);
        let requested = requests.filter_map(|(_, request)| name(request.names));
        let evaluated = self.base.stored.cases.iter().filter_map(|case| name(case.names));
        let mut stored = self.reports.iter().map(|report| report.stored);
        if names.is_empty() || (part == 0 && stored.clone().all(|call| call.has_other_seller)) {
            names.extend(evaluated.chain(requested).chain([TextHash::OTHER]));
        } else if part == 0 {
            names.extend(stored.clone().flat_map(|call| call.hints.brands.iter().copied()));
            if stored.all(|call| call.hints.has_unmatched_text) {
                names.extend(requested.filter(|name| evaluated.clone().all(|known| known != *name)));
            }
        }
        names.sort_unstable();
        names.dedup();
        names
    }

    /// A legacy record without a brand or campaign has the verdict for the strictest one, which its check may rule out.
    fn verdict(&self, case: &Case, check: Option<&Check>) -> StoredVerdict {
        let is_clear =
            |check: &&Check| self.base.stored.is_legacy && matches!(check.event.stored.result, CheckResult::Clear(_));
        let Some(Check { event: check, .. }) = check.filter(is_clear) else { return case.verdict };
        let [adds_brand, adds_campaign] =
            [0, 1].map(|part| self.base.event.facts.names.0[part].is_empty() && !check.facts.names.0[part].is_empty());
        let lacks_consent = matches!(case.verdict, StoredVerdict::Listed(_))
            || case
                .consent
                .zip(check.stored.consent)
                .is_some_and(|(consent, (_, needed))| consent.recorded[0] < needed);
        match case.verdict.is_opted_out() {
            is_opted_out if adds_brand && (is_opted_out || (lacks_consent && check.stored.is_exempt)) => {
                StoredVerdict::Undetermined(UndeterminedCause::Brand)
            }
            true if adds_campaign => StoredVerdict::Undetermined(UndeterminedCause::Campaign),
            _ => case.verdict,
        }
    }

    fn apply_lists(&self, result: &mut Assessment, case: &Case, scrub: Option<&Check>, is_own: bool) {
        let (at_ms, verdict) = (self.window.at_ms, result.verdict);
        let age = |list: super::stored::ListDay| FederalAge::Days(list.age_days(at_ms));
        result.federal_age = match (verdict, case.federal_list) {
            (StoredVerdict::Undetermined(_), _) => FederalAge::Unknown,
            (_, Some(list)) => age(list),
            // A listing or an opt-out is known even if the other lists of its time are not.
            (StoredVerdict::Listed(_), None) => FederalAge::Unknown,
            (_, None) => FederalAge::NoList,
        };
        match verdict {
            StoredVerdict::Undetermined(cause) => result.doubts.insert(cause),
            StoredVerdict::Listed(_)
                if verdict.reasons().all(crate::calls::verdict::is_opt_out) && verdict.is_opted_out() => {}
            StoredVerdict::Listed(_) if result.is_covered_by_scrub => {}
            StoredVerdict::Listed(_) => result.violations.insert(ViolationKind::Listed),
            // The legal limit applies whatever maximum age the registry has.
            _ if verdict.is_stale() || result.federal_age.is_too_old() => {
                result.violations.insert(ViolationKind::Stale)
            }
            StoredVerdict::Unknown(_) => result.violations.insert(ViolationKind::Unknown),
            StoredVerdict::Clear => {}
        }
        let check = scrub.map(|check| check.event.stored);
        let checked_age = check
            .filter(|check| matches!(check.result, CheckResult::Clear(_)))
            .and_then(|check| check.federal_list)
            .map(age);
        let is_too_old = checked_age.is_some_and(FederalAge::is_too_old);
        let fault = match check.map(|check| check.result) {
            None => Some(ViolationKind::Unchecked),
            Some(CheckResult::Listed) => Some(ViolationKind::Listed).filter(|_| !verdict.is_opted_out()),
            Some(CheckResult::Unknown) => Some(ViolationKind::Unknown),
            Some(CheckResult::Clear(expiry)) => {
                (is_too_old || expiry.is_some_and(|ms| at_ms >= ms)).then_some(ViolationKind::Stale)
            }
        };
        // A dialer's code for a campaign often differs from the name that was typed for its scrub.
        let other_campaign = || {
            let any_campaign = ScopeHash([result.facts.stated.names.0[0], TextHash::default()]);
            let other =
                scrub.is_none().then(|| self.window.scrub(any_campaign, None, verdict == StoredVerdict::Clear))??;
            matches!(other.event.stored.result, CheckResult::Clear(_)).then_some(UndeterminedCause::Campaign)
        };
        let late_check = || {
            (!is_own
                && matches!(fault, Some(ViolationKind::Unchecked | ViolationKind::Stale))
                && self.window.has_late_check(result.facts.stated.names, self.base.stored.cases.len() > 1))
            .then_some(match self.base.stored.lacks_seconds {
                true => UndeterminedCause::SameMinute,
                false => UndeterminedCause::CheckAfterStart,
            })
        };
        let doubt =
            fault.and_then(|_| self.doubt_about(scrub, is_own, verdict).or_else(other_campaign).or_else(late_check));
        result.federal_age = match (result.federal_age, checked_age) {
            (FederalAge::Unknown, Some(age)) if is_too_old && doubt.is_none() => age,
            (own, _) if is_too_old && doubt.is_some() && !own.is_too_old() => own.max(FederalAge::Unknown),
            (own, age) => own.max(age.unwrap_or(own)),
        };
        match (doubt, fault) {
            (Some(cause), _) => result.doubts.insert(cause),
            (None, Some(kind)) => result.violations.insert(kind),
            (None, None) => {}
        }
    }

    /// Why the log may lack a check that is newer than `scrub`.
    fn gap_after(&self, scrub: Option<&Check>) -> Option<UndeterminedCause> {
        let from_ms = scrub.map_or(self.at_ms.saturating_sub(CHECK_VALIDITY_MS), |check| check.at_ms);
        self.records.gaps.iter().find(|gap| gap.from_ms <= self.at_ms && from_ms <= gap.until_ms).map(|gap| gap.cause)
    }

    /// Why a missing or failed check does not prove a violation.
    fn doubt_about(&self, scrub: Option<&Check>, is_own: bool, verdict: StoredVerdict) -> Option<UndeterminedCause> {
        // A check without a name is LISTED if it would be so for any name.
        let lacks_name = |part: &usize| {
            scrub.is_some_and(|check| {
                check.event.stored.result == CheckResult::Listed && check.event.facts.names.0[*part].is_empty()
            }) && self.base.stored.cases.iter().any(|case| !case.names.0[*part].is_empty())
                && self.base.stored.cases.iter().any(|case| case.verdict != verdict)
        };
        match verdict {
            StoredVerdict::Undetermined(cause @ UndeterminedCause::BeforeHistory) if scrub.is_none() => Some(cause),
            _ => self
                .gap_after(scrub)
                .filter(|_| !is_own)
                .or_else(|| (0..2).find(lacks_name).map(|part| FACTS[3 + part])),
        }
    }

    /// Uses the stored opt-out status, or a stricter one that the log shows.
    fn apply_opt_outs(&self, result: &mut Assessment, case: &Case, names: ScopeHash) {
        let mut requests = self.records.opt_outs.iter().map(|(_, request)| request);
        let is_pending = !case.pending_opt_out.is_empty()
            && !requests.clone().any(|request| {
                request.id == case.pending_opt_out
                    && (request.is_review
                        || self.at_ms < request.requested_ms[1]
                        || self.has_time_of_call(request)
                        || self.records.is_void(request)
                        || self.is_from_this_call(request))
            });
        let stored = match result.verdict {
            verdict if verdict.is_opted_out() => OptOutStatus::InForce,
            _ if is_pending => OptOutStatus::Requested,
            // A log that has the call's check also has the opt-outs of that time.
            StoredVerdict::Undetermined(cause)
                if cause != UndeterminedCause::ListDeleted
                    && (cause != UndeterminedCause::BeforeHistory || result.check.is_none()) =>
            {
                OptOutStatus::Unknown
            }
            _ if case.has_other_campaign_opt_out => OptOutStatus::OtherCampaign,
            _ => OptOutStatus::None,
        };
        let (logged, amendment) = self.strictest(&self.records.opt_outs, names);
        (result.opt_out, result.amendment) = if logged > stored { (logged, amendment) } else { (stored, None) };
        match result.opt_out {
            OptOutStatus::InForce => result.violations.insert(ViolationKind::OptedOut),
            OptOutStatus::Requested => result.violations.insert(ViolationKind::AfterRequest),
            OptOutStatus::Unknown if logged == OptOutStatus::Unknown => {
                let is_review = requests.any(|request| {
                    request.is_review && (request.requested_ms[0]..request.from_ms).contains(&self.at_ms)
                });
                result.doubts.insert(if is_review {
                    UndeterminedCause::ReplyInReview
                } else {
                    UndeterminedCause::RequestTime
                });
            }
            OptOutStatus::OtherCampaign => result.doubts.insert(UndeterminedCause::OtherCampaign),
            _ => {}
        }
        let asks_to_stop = self.reports.iter().any(|report| report.event.asks_to_stop);
        result.lead_mark = self.records.lead_mark(self.at_ms);
        if result.opt_out < OptOutStatus::Requested
            && (result.lead_mark.is_some() || self.records.has_stop_request(self.base, asks_to_stop, names))
        {
            result.opt_out = OptOutStatus::Unknown;
            result.doubts.insert(UndeterminedCause::RequestNotEntered);
        }
        if result.opt_out < OptOutStatus::Requested && self.records.has_undated_request(self.at_ms, names) {
            result.opt_out = OptOutStatus::Unknown;
            result.doubts.insert(UndeterminedCause::RequestDate);
        }
        if result.opt_out == OptOutStatus::None && self.records.has_uncertain_request(self.at_ms) {
            result.opt_out = OptOutStatus::Unknown;
            result.doubts.insert(UndeterminedCause::RequestTime);
        }
    }

    /// Whether a backdated request has the second in which this call started, as if it were copied from the call log.
    fn has_time_of_call(&self, request: &OptOutEvent) -> bool {
        self.at_ms < request.from_ms && request.requested_ms[0] == self.base.at_ms / 1_000 * 1_000
    }

    /// Whether the person made a request during this call: the request has the call's time, minute or day, and its disposition says so.
    fn is_from_this_call(&self, request: &OptOutEvent) -> bool {
        let (start_ms, [earliest_ms, latest_ms]) = (self.base.at_ms, request.requested_ms);
        let start = start_ms / 1_000 * 1_000..=latest_start_ms(start_ms, self.base.stored.lacks_seconds);
        (start.contains(&earliest_ms) || (earliest_ms..latest_ms).contains(&start_ms))
            && self.records.stop_requests.iter().any(|stop| stop.at_ms == start.end() + StopRequest::MARGIN_MS)
    }

    /// Returns the status by the strictest of some requests, and its entry if that came after the call was reported.
    fn strictest(
        &self,
        requests: &[(RecordId, OptOutEvent)],
        names: ScopeHash,
    ) -> (OptOutStatus, Option<(u64, RecordId)>) {
        let (call, at_ms) = (self.base.stored, self.at_ms);
        // These are the rules of `TenantOptions::opt_out_applies`.
        let applies = |request: &OptOutEvent, part: usize| {
            request.names.0[part].matches(names.0[part])
                || call.is_undeclared[part]
                || (request.is_undeclared && at_ms < request.entered_ms)
                || (part == 1 && request.is_by_consumer && call.opt_outs_across_campaigns)
        };
        let status = |request: &OptOutEvent| match at_ms {
            _ if at_ms < request.requested_ms[0] || at_ms >= self.records.end_ms(request) || !applies(request, 0) => {
                OptOutStatus::None
            }
            _ if at_ms < request.from_ms && (self.records.is_void(request) || self.is_from_this_call(request)) => {
                OptOutStatus::None
            }
            _ if !applies(request, 1) && request.is_by_consumer => OptOutStatus::OtherCampaign,
            _ if !applies(request, 1) => OptOutStatus::None,
            _ if at_ms < request.requested_ms[1] || (at_ms < request.from_ms && request.is_review) => {
                OptOutStatus::Unknown
            }
            _ if self.has_time_of_call(request) => OptOutStatus::Unknown,
            _ if at_ms < request.from_ms => OptOutStatus::Requested,
            _ => OptOutStatus::InForce,
        };
        let strictest = requests.iter().rev().max_by_key(|(_, request)| status(request));
        strictest.map_or((OptOutStatus::None, None), |(record, request)| {
            (
                status(request),
                (request.entered_ms > self.reports[0].event.reported_ms).then_some((request.entered_ms, *record)),
            )
        })
    }
}
