//! Predicts whether a tenant can call now, by giving a sample number in each area code to the code that evaluates checks.

use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::view::View;
use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::{
    Address, AttemptDenial, CallProfile, Compliance, LineType, LocationId, PolicyMode, Rulebook, StateSet,
};
use dnc_core::registry::RegistryKind;
use dnc_core::shard::attempts::CallTags;
use dnc_core::verdict::{CallScope, Cause, CheckTime, Evaluation, Matches, Verdict, evaluate};
use dnc_proto::v1;
use dnc_read::policy::{PolicyColumns, SharedResult, evaluate_consent, evaluate_hours};
use dnc_read::route::Evaluations;
use jiff::Timestamp;

/// There are several, so that a rule for one exchange does not stand for the whole area code.
const SAMPLE_DIGITS: [u64; 3] = [5_550_100, 2_374_816, 8_649_253];

pub fn readiness(catalog: &Catalog, view: &View, tenant: &Tenant, at: Timestamp) -> v1::Readiness {
    let now = CheckTime { today: jiff::tz::Offset::UTC.to_datetime(at).date(), ms: at.as_millisecond().unsigned_abs() };
    let mut groups = Vec::<(v1::AreaReadiness, Vec<String>)>::new();
    for area in (0..Area::END).filter_map(|code| Area::try_from(code).ok()) {
        let Some(region) = Jurisdiction::for_area(area).iter().min_by_key(|region| region.is_country()) else {
            continue;
        };
        let Some(sample) = evaluate_sample(view, tenant, area, now) else { continue };
        let doubt = attempts_doubt(catalog, view, tenant, sample.0, now);
        let mut result = v1::AreaReadiness { region: region.to_string(), ..apply_policies(view, tenant, sample, at) };
        if let Some(doubt) = doubt {
            result.attempts_doubt = doubt.as_str().into();
            if tenant.options.policies.attempts.mode == PolicyMode::Enforce
                && result.verdict == Verdict::Clear.to_string()
            {
                result.verdict = Verdict::Unknown(Cause::AttemptLimit).to_string();
            }
        }
        match groups.iter_mut().find(|(other, _)| *other == result) {
            Some((_, areas)) => areas.push(area.to_string()),
            None => groups.push((result, vec![area.to_string()])),
        }
    }
    v1::Readiness { groups: groups.into_iter().map(|(result, areas)| v1::AreaReadiness { areas, ..result }).collect() }
}

/// Returns `None` for an area code that the tenant does not call.
fn evaluate_sample(view: &View, tenant: &Tenant, area: Area, now: CheckTime) -> Option<(PhoneNumber, Evaluation)> {
    let first = area.block_ranges().into_iter().find(|blocks| blocks.end() - blocks.start() >= 999)?.start() * 10_000;
    let numbers = SAMPLE_DIGITS.into_iter().filter_map(|digits| PhoneNumber::from_u64(first + digits).ok());
    let is_called = |number: &PhoneNumber| {
        let mut federal = view.registries.iter().filter(|registry| registry.kind == RegistryKind::Federal);
        federal.any(|registry| registry.applies_to(tenant, *number) && registry.source(*number).is_some())
            || (area.is_nanp() && !tenant.terms.requires.federal)
    };
    numbers
        .filter(is_called)
        .map(|number| (number, evaluate(number, &Matches::default(), view, &CallScope::tenant(tenant.id), now)))
        .min_by_key(|(_, evaluation)| evaluation.verdict == Verdict::Listed)
}

/// Why the attempts to a number that has a limit cannot be counted, if they cannot.
fn attempts_doubt(
    catalog: &Catalog,
    view: &View,
    tenant: &Tenant,
    number: PhoneNumber,
    now: CheckTime,
) -> Option<AttemptDenial> {
    let options = Some(&tenant.options).filter(|options| options.policies.attempts.mode != PolicyMode::Off)?;
    let tags = CallTags::new(options, ["", ""], options.resolve_profile(CallProfile::default(), None));
    let rules = Rulebook::for_tenant(view, tenant.id).attempt_rules(now.today).into_iter();
    let limits =
        rules.filter(|rule| rule.covers(number, StateSet::default())).filter_map(|rule| rule.limit(options, tags));
    let window_ms = limits.map(|limit| limit.window_ms).max()?;
    if !catalog.can_count_attempts(now.ms) {
        return Some(AttemptDenial::ClockUnconfirmed);
    }
    let lost_until_ms = catalog.attempts_lost_until_ms(None, options.policies.attempts.accepted_gap);
    (now.ms < lost_until_ms + window_ms).then_some(AttemptDenial::CountsLost)
}

fn apply_policies(
    view: &View,
    tenant: &Tenant,
    (number, evaluation): (PhoneNumber, Evaluation),
    at: Timestamp,
) -> v1::AreaReadiness {
    let (rulebook, modes) = (Rulebook::for_tenant(view, tenant.id), &tenant.options.policies);
    let profile = tenant.options.resolve_profile(CallProfile::default(), None);
    let location = Address::default().locate(LocationId::for_number(number), rulebook.law);
    let hours = evaluate_hours(rulebook, modes.hours, &location, profile, at);
    let facts = (LineType::Wireless, evaluation.consent, evaluation.consent_place);
    let consent =
        evaluate_consent(rulebook, modes.consent, profile, facts, jiff::tz::Offset::UTC.to_datetime(at).date());
    let result = v1::AreaReadiness {
        reasons: evaluation.reason_codes(),
        missing_lists: evaluation.missing.iter().filter_map(|list| list.registry.clone()).collect(),
        hours: Some(hours.clone()),
        lacks_consent: !consent.allowed && modes.consent != PolicyMode::Off,
        lacks_state_list: evaluation.state_rules.iter().any(|rules| rules.compliance != Compliance::Compliant),
        ..Default::default()
    };
    let mut evaluations = Evaluations::from_iter([evaluation]);
    evaluations.apply_policies(PolicyColumns {
        hours: vec![SharedResult::new(hours)],
        hours_index: vec![0],
        consents: vec![Some(SharedResult::new(consent))],
    });
    v1::AreaReadiness { verdict: evaluations.get(0).expect("one number was evaluated").verdict().to_string(), ..result }
}
