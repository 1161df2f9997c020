use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::civil::date;

use super::*;
use crate::area::Area;
use crate::registry::{Coverage, Settings};
use crate::rule::{Pattern, Rule};
use crate::tenant::{AreaSet, DEFAULT_TENANT_ID, Holds, Requires, Tenant, Tenants, Terms};
use crate::view::ActiveVersion;

const FEDERAL: RegistryId = RegistryId(1);
const INTERNAL: RegistryId = RegistryId(2);
const LITIGATION: RegistryId = RegistryId(3);
const STATE: RegistryId = RegistryId(4);
const OTHER_TENANT: TenantId = TenantId(2);

fn number(text: &str) -> PhoneNumber {
    PhoneNumber::parse(text).expect("a valid number")
}

fn area(text: &str) -> Area {
    text.parse().expect("an area")
}

fn source(list_date: Date) -> Source {
    Source { list_date, file: "2026-11-9_201_x.txt".into(), sha256: [7; 32], numbers: 3, changed: None }
}

fn one_area(code: &str, list_date: Date) -> Coverage {
    Coverage::Areas(BTreeMap::from([(area(code), source(list_date))]))
}

fn registry(id: RegistryId, kind: RegistryKind, coverage: Option<Coverage>) -> ViewRegistry {
    let active = coverage.map(|coverage| ActiveVersion { id: VersionId(4), coverage });
    ViewRegistry::first(id, kind.as_str(), kind, &Settings::default(), active)
}

/// A federal list of area code 201 of 9 November 2026, an internal registry, and a litigation list of everywhere.
fn view() -> View {
    View {
        revision: 5,
        registries: vec![
            registry(FEDERAL, RegistryKind::Federal, Some(one_area("201", date(2026, 11, 9)))),
            registry(INTERNAL, RegistryKind::Internal, None),
            registry(LITIGATION, RegistryKind::Litigation, Some(Coverage::Everywhere(source(date(2026, 11, 9))))),
        ],
        tenants: tenants(Terms::everything(), Terms::default()),
        rules: Arc::default(),
        unconfirmed: false,
    }
}

fn tenants(default: Terms, other: Terms) -> Tenants {
    let tenant = |id, name: &str, terms| Tenant::new(id, name, terms);
    [tenant(DEFAULT_TENANT_ID, "default", default), tenant(OTHER_TENANT, "other", other)].into_iter().collect()
}

fn opt_out(registry: RegistryId, origin: Origin) -> LiveFinding {
    LiveFinding { registry, id: RequestId(9), tenant: DEFAULT_TENANT_ID, scope: Scope::Tenant, origin }
}

fn consent() -> Exemption {
    Exemption {
        id: RequestId(8),
        tenant: DEFAULT_TENANT_ID,
        ground: Ground::Consent,
        since: date(2026, 1, 1),
        expires_ms: Some(1_000),
        details: Vec::new(),
        granted_ms: 0,
    }
}

fn on(today: Date) -> Now {
    Now { today, ms: 999 }
}

fn ask(text: &str, findings: &Findings, view: &View, today: Date) -> Judgement {
    judge(number(text), findings, view, &CallScope::tenant(DEFAULT_TENANT_ID), on(today))
}

const TODAY: Date = date(2026, 11, 21);

fn nothing() -> Findings {
    Findings::default()
}

#[test]
fn a_covered_unlisted_number_is_clear_with_the_lists_that_were_asked() {
    let judged = ask("2015550155", &nothing(), &view(), TODAY);
    assert_eq!(judged.verdict, Verdict::Clear);
    assert!(judged.reasons.is_empty());
    assert_eq!(judged.evidence.len(), 2);
    let federal = &judged.evidence[0];
    assert_eq!(federal.registry, "federal");
    assert_eq!(federal.version, Some(VersionId(4)));
    assert!(!federal.listed);
    assert_eq!(federal.source.as_ref().map(|s| s.list_date), Some(date(2026, 11, 9)));
}

#[test]
fn until_a_restore_is_confirmed_no_number_is_clear_and_what_lists_one_lists_it() {
    let restored = View { unconfirmed: true, ..view() };
    let judged = ask("2015550155", &nothing(), &restored, TODAY);
    assert_eq!((judged.verdict, judged.evidence.len()), (Verdict::Unknown(Cause::Restored), 2));
    let listing = Findings { live: vec![opt_out(INTERNAL, Origin::Consumer)], ..nothing() };
    assert_eq!(ask("2015550155", &listing, &restored, TODAY).verdict, Verdict::Listed);
    assert_eq!(ask("2125550155", &nothing(), &restored, TODAY).verdict, Verdict::Unknown(Cause::NotCovered));
}

#[test]
fn an_uncovered_area_is_unknown_whatever_other_lists_cover() {
    assert_eq!(ask("2125550155", &nothing(), &view(), TODAY).verdict, Verdict::Unknown(Cause::NotCovered));
}

#[test]
fn a_country_without_a_federal_list_is_unknown() {
    assert_eq!(ask("+442071234567", &nothing(), &view(), TODAY).verdict, Verdict::Unknown(Cause::NotCovered));
}

#[test]
fn a_list_is_fresh_on_its_31st_day_and_stale_on_its_32nd() {
    let at = |today| ask("2015550155", &nothing(), &view(), today).verdict;
    assert_eq!(at(date(2026, 12, 10)), Verdict::Clear);
    assert_eq!(at(date(2026, 12, 11)), Verdict::Unknown(Cause::Stale));
    assert_eq!(at(date(2027, 12, 11)), Verdict::Unknown(Cause::Stale));
    assert_eq!(at(date(2026, 11, 8)), Verdict::Unknown(Cause::Stale), "a list dated in the future clears nobody");
}

#[test]
fn a_fresh_federal_list_does_not_make_up_for_a_stale_one() {
    let mut view = view();
    let stale = ViewRegistry {
        name: "federal-2".into(),
        ..registry(RegistryId(9), RegistryKind::Federal, Some(one_area("201", date(2020, 1, 1))))
    };
    view.registries.push(stale);
    assert_eq!(ask("2015550155", &nothing(), &view, TODAY).verdict, Verdict::Unknown(Cause::Stale));
}

#[test]
fn a_stale_state_list_that_covers_the_number_makes_it_unknown() {
    let mut view = view();
    view.registries.push(registry(STATE, RegistryKind::State, Some(one_area("201", date(2026, 10, 1)))));
    assert_eq!(ask("2015550155", &nothing(), &view, TODAY).verdict, Verdict::Unknown(Cause::Stale));
    view.registries[3].max_age_days = 60;
    assert_eq!(ask("2015550155", &nothing(), &view, TODAY).verdict, Verdict::Clear);
}

#[test]
fn a_listed_number_is_listed_even_where_nothing_covers_it_or_lists_are_stale() {
    let findings = Findings { bulk: vec![LITIGATION], ..nothing() };
    let judged = ask("2125550155", &findings, &view(), date(2030, 1, 1));
    assert_eq!(judged.verdict, Verdict::Listed);
    assert_eq!(judged.reasons, [Reason::LitigationList]);
    assert!(judged.evidence[0].listed);
}

#[test]
fn reasons_come_in_their_fixed_order_and_once() {
    let findings = Findings {
        bulk: vec![FEDERAL, LITIGATION],
        live: vec![
            opt_out(INTERNAL, Origin::Company),
            opt_out(INTERNAL, Origin::Consumer),
            opt_out(INTERNAL, Origin::Consumer),
        ],
        ..nothing()
    };
    let judged = ask("2015550100", &findings, &view(), TODAY);
    assert_eq!(
        judged.reasons,
        [Reason::ConsumerOptOut, Reason::InternalSuppression, Reason::LitigationList, Reason::FederalDncRegistry]
    );
    assert_eq!(judged.evidence.len(), 5);
    assert_eq!(judged.evidence[0].suppression, Some(RequestId(9)));
    assert_eq!(judged.evidence[4].registry, "federal");
}

#[test]
fn an_entry_of_an_unknown_registry_still_lists() {
    let live = vec![opt_out(RegistryId(78), Origin::Consumer)];
    let findings = Findings { bulk: vec![RegistryId(77)], live, ..nothing() };
    let judged = ask("2015550100", &findings, &view(), TODAY);
    assert_eq!(judged.verdict, Verdict::Listed);
    assert_eq!(judged.evidence[1].registry, "registry 77");
}

#[test]
fn a_tenant_is_not_answered_from_what_it_does_not_hold() {
    let findings =
        Findings { bulk: vec![FEDERAL, LITIGATION], live: vec![opt_out(INTERNAL, Origin::Consumer)], ..nothing() };
    let mut view = view();
    let asks = |view: &View| judge(number("2015550100"), &findings, view, &CallScope::tenant(OTHER_TENANT), on(TODAY));
    let judged = asks(&view);
    assert_eq!(judged.verdict, Verdict::Unknown(Cause::NotCovered));
    assert!(judged.evidence.is_empty());
    let areas = AreaSet::These(BTreeSet::from([area("202")]));
    let holding = |areas| Terms { holds: Holds::These(BTreeMap::from([(FEDERAL, areas)])), ..Terms::default() };
    view.tenants = tenants(Terms::everything(), holding(areas));
    assert_eq!(asks(&view).verdict, Verdict::Unknown(Cause::NotCovered));
    view.tenants = tenants(Terms::everything(), holding(AreaSet::All));
    assert_eq!(asks(&view).reasons, [Reason::FederalDncRegistry]);
    // Its own it holds anyway, and nobody else does.
    view.registries[2].owner = Some(OTHER_TENANT);
    assert_eq!(asks(&view).reasons, [Reason::LitigationList, Reason::FederalDncRegistry]);
    assert!(!ask("2015550100", &findings, &view, TODAY).reasons.contains(&Reason::LitigationList));
}

#[test]
fn a_missing_list_is_never_named_after_the_registry_of_another_tenant() {
    let mut view = view();
    view.registries[0].owner = Some(OTHER_TENANT);
    let judged = ask("2015550155", &nothing(), &view, TODAY);
    assert_eq!(judged.verdict, Verdict::Unknown(Cause::NotCovered));
    let missing: Vec<_> = judged.missing.into_iter().map(|list| (list.registry, list.fault)).collect();
    assert_eq!(missing, [(None, Fault::NoRegistry)]);
}

#[test]
fn a_tenant_that_nobody_knows_is_never_told_that_a_number_is_clear() {
    let stranger = CallScope::tenant(TenantId(99));
    let judged = judge(number("2015550155"), &nothing(), &view(), &stranger, on(TODAY));
    assert_eq!(judged.verdict, Verdict::Unknown(Cause::NotCovered));
}

#[test]
fn what_a_tenant_requires_must_cover_the_number_and_be_fresh() {
    let mut view = view();
    view.registries.push(registry(STATE, RegistryKind::Partner, Some(one_area("201", date(2026, 11, 9)))));
    let mut requires = |federal, registries: &[(RegistryId, AreaSet)]| {
        let registries = registries.iter().cloned().collect();
        let terms = Terms { requires: Requires { federal, registries }, ..Terms::everything() };
        view.tenants = tenants(terms, Terms::default());
        ask("2015550155", &nothing(), &view, TODAY).verdict
    };
    assert_eq!(requires(true, &[(STATE, AreaSet::All)]), Verdict::Clear);
    assert_eq!(requires(false, &[]), Verdict::Clear);
    assert_eq!(requires(true, &[(INTERNAL, AreaSet::All)]), Verdict::Unknown(Cause::NotCovered));
    assert_eq!(requires(true, &[(RegistryId(50), AreaSet::All)]), Verdict::Unknown(Cause::NotCovered));
    let elsewhere = AreaSet::These(BTreeSet::from([area("202")]));
    assert_eq!(requires(true, &[(RegistryId(50), elsewhere)]), Verdict::Clear);
    // The partners' list is older than it may be: nobody minds, unless it is required.
    view.registries[3].max_age_days = 5;
    let mut requires = |registries: &[(RegistryId, AreaSet)]| {
        let requires = Requires { registries: registries.iter().cloned().collect(), ..Requires::default() };
        view.tenants = tenants(Terms { requires, ..Terms::everything() }, Terms::default());
        ask("2015550155", &nothing(), &view, TODAY).verdict
    };
    assert_eq!(requires(&[]), Verdict::Clear);
    assert_eq!(requires(&[(STATE, AreaSet::All)]), Verdict::Unknown(Cause::Stale));
}

#[test]
fn a_scoped_suppression_holds_for_its_calls_and_for_those_that_do_not_say() {
    let entry = LiveFinding { scope: Scope::Brand("acme".into()), ..opt_out(INTERNAL, Origin::Consumer) };
    let findings = Findings { live: vec![entry], ..nothing() };
    let verdict = |brand: Option<&str>| {
        let asker = CallScope { brand: brand.map(str::to_owned), ..CallScope::tenant(DEFAULT_TENANT_ID) };
        judge(number("2015550155"), &findings, &view(), &asker, on(TODAY)).verdict
    };
    assert_eq!(verdict(None), Verdict::Listed);
    assert_eq!(verdict(Some("acme")), Verdict::Listed);
    assert_eq!(verdict(Some("other")), Verdict::Clear);
}

#[test]
fn a_rule_lists_and_is_named_with_its_description() {
    let rule = Rule {
        id: RequestId(5),
        tenant: None,
        pattern: Pattern::parse("prefix", "201555").expect("a pattern"),
        description: "test exchange".into(),
        author: "ops".into(),
        created_ms: 0,
    };
    let mut view = view();
    view.rules = Arc::new([rule].into_iter().collect());
    let judged = ask("2015550155", &nothing(), &view, TODAY);
    assert_eq!(judged.reasons, [Reason::MatchedSuppressionRule]);
    assert_eq!(judged.evidence[0].rule, Some((RequestId(5), "test exchange".into())));
    assert_eq!(ask("2012220155", &nothing(), &view, TODAY).verdict, Verdict::Clear);
}

#[test]
fn an_exemption_lifts_a_federal_listing_and_the_answer_names_it() {
    let findings = Findings { bulk: vec![FEDERAL], exemptions: vec![consent()], ..nothing() };
    let judged = ask("2015550155", &findings, &view(), TODAY);
    assert_eq!(judged.verdict, Verdict::Clear);
    assert_eq!(judged.exemption, Some((RequestId(8), Ground::Consent)));
    assert!(judged.evidence[0].listed && judged.evidence[0].lifted);
    // Not that of another tenant, and not once it has ended.
    let of_other = Exemption { tenant: OTHER_TENANT, ..consent() };
    let findings = Findings { bulk: vec![FEDERAL], exemptions: vec![of_other], ..nothing() };
    assert_eq!(ask("2015550155", &findings, &view(), TODAY).verdict, Verdict::Listed);
    let ended = Exemption { expires_ms: Some(999), ..consent() };
    let findings = Findings { bulk: vec![FEDERAL], exemptions: vec![ended], ..nothing() };
    assert_eq!(ask("2015550155", &findings, &view(), TODAY).verdict, Verdict::Listed);
}

#[test]
fn no_exemption_lifts_an_internal_request_a_litigation_list_or_a_rule() {
    let live = vec![opt_out(INTERNAL, Origin::Consumer)];
    let findings = Findings { bulk: vec![FEDERAL], live, exemptions: vec![consent()] };
    let judged = ask("2015550155", &findings, &view(), TODAY);
    assert_eq!(judged.verdict, Verdict::Listed);
    assert_eq!(judged.reasons, [Reason::ConsumerOptOut]);
    let findings = Findings { bulk: vec![FEDERAL, LITIGATION], exemptions: vec![consent()], ..nothing() };
    assert_eq!(ask("2015550155", &findings, &view(), TODAY).reasons, [Reason::LitigationList]);
}

#[test]
fn a_clear_is_valid_until_the_moment_when_it_stops_being_clear() {
    let at = |ms: u64| {
        let moment = jiff::Timestamp::from_millisecond(ms as i64).expect("a time");
        Now { today: moment.to_zoned(jiff::tz::TimeZone::UTC).date(), ms }
    };
    let start = 1_795_250_000_000;
    let exempt = |exemptions| Findings { bulk: vec![FEDERAL], exemptions, ..nothing() };
    let expiring = Exemption { expires_ms: Some(start + 5_000), ..consent() };
    let inquiry = Exemption { ground: Ground::Inquiry, since: date(2026, 8, 25), expires_ms: None, ..consent() };
    let permanent = Exemption { expires_ms: None, ..consent() };
    for findings in [
        nothing(),
        exempt(vec![expiring.clone()]),
        exempt(vec![inquiry.clone()]),
        exempt(vec![expiring.clone(), inquiry]),
        exempt(vec![expiring, permanent]),
    ] {
        let check = |ms| judge(number("2015550155"), &findings, &view(), &CallScope::tenant(DEFAULT_TENANT_ID), at(ms));
        let until = check(start).valid_until_ms.expect("the federal list expires");
        assert_eq!(check(until - 1).verdict, Verdict::Clear, "{findings:?}");
        assert_ne!(check(until).verdict, Verdict::Clear, "{findings:?}");
        assert_eq!(check(until).valid_until_ms, None);
    }
}

#[test]
fn an_exempted_number_is_still_unknown_where_lists_are_stale() {
    let findings = Findings { bulk: vec![FEDERAL], exemptions: vec![consent()], ..nothing() };
    let judged = ask("2015550155", &findings, &view(), date(2027, 1, 1));
    assert_eq!(judged.verdict, Verdict::Unknown(Cause::Stale));
}

#[test]
fn a_rollout_lets_pass_only_what_is_clear_but_for_its_registries() {
    use crate::gate::{Passage, passage};
    let mut view = view();
    let shadow = "shadow".parse().expect("a stage");
    // The catalog refuses the last two; the gate does not rely on that.
    let rollout = [FEDERAL, LITIGATION, INTERNAL].map(|registry| (registry, shadow)).into();
    view.tenants.insert(Tenant { rollout, ..Tenant::new(DEFAULT_TENANT_ID, "default", Terms::everything()) });
    let gate = |text: &str, findings: &Findings, view: &View, today| {
        passage(number(text), &ask(text, findings, view, today), view, &CallScope::tenant(DEFAULT_TENANT_ID), on(today))
    };
    let federal = Findings { bulk: vec![FEDERAL], ..nothing() };
    assert_eq!(gate("2015550155", &nothing(), &view, TODAY), Passage::Clear);
    assert_eq!(gate("2015550155", &federal, &view, TODAY), Passage::LetPass(vec![FEDERAL]));
    let opted_out = Findings { live: vec![opt_out(INTERNAL, Origin::Company)], ..federal.clone() };
    for (text, findings, view, today) in [
        ("2015550155", &Findings { bulk: vec![FEDERAL, LITIGATION], ..nothing() }, &view, TODAY),
        ("2015550155", &opted_out, &view, TODAY),
        ("2015550155", &federal, &view, date(2027, 1, 1)),
        ("2015550155", &federal, &View { unconfirmed: true, ..view.clone() }, TODAY),
        ("2015550155", &federal, &self::view(), TODAY),
        ("2125550155", &nothing(), &view, TODAY),
    ] {
        assert_eq!(gate(text, findings, view, today), Passage::Stopped, "{findings:?} on {today}");
    }
}

#[test]
fn express_consent_overrides_no_listing_and_a_brands_consent_counts_only_for_that_brand() {
    let listed = |exemption| Findings { bulk: vec![FEDERAL], exemptions: vec![exemption], ..nothing() };
    let result = |findings: &Findings, brand: Option<&str>| {
        let scope = CallScope { brand: brand.map(String::from), ..CallScope::tenant(DEFAULT_TENANT_ID) };
        let judged = judge(number("2015550155"), findings, &view(), &scope, on(TODAY));
        (judged.verdict, judged.consent)
    };
    let of_ground = |ground| result(&listed(Exemption { ground, since: TODAY, ..consent() }), None);
    assert_eq!(of_ground(Ground::ExpressConsent), (Verdict::Listed, Consent::Express));
    assert_eq!(of_ground(Ground::Purchase), (Verdict::Clear, Consent::None));
    // Field 9 of the details.
    let branded = listed(Exemption { details: b"\x4a\x04Acme".to_vec(), ..consent() });
    assert_eq!(result(&branded, Some("ACME Inc.")), (Verdict::Clear, Consent::Written));
    for other in [None, Some("Apex"), Some("null")] {
        assert_eq!(result(&branded, other), (Verdict::Listed, Consent::None), "{other:?}");
    }
}

#[test]
fn a_number_is_a_landline_only_by_three_current_files_and_none_of_them_lists_it() {
    use crate::policy::LineFile::{PortedToLandline, PortedToWireless, WirelessBlocks};
    let [blocks, ported_in, ported_out] = [5, 6, 7].map(RegistryId);
    let mut view = view();
    for (id, file) in [(blocks, WirelessBlocks), (ported_in, PortedToWireless), (ported_out, PortedToLandline)] {
        view.registries.push(registry(
            id,
            RegistryKind::LineType(file),
            Some(Coverage::Everywhere(source(date(2026, 11, 9)))),
        ));
    }
    let of = |view: &View, bulk: &[RegistryId], day| {
        let judged = ask("2015550155", &Findings { bulk: bulk.into(), ..nothing() }, view, date(2026, 11, day));
        assert_eq!((judged.verdict, judged.evidence.len()), (Verdict::Clear, 2));
        judged.line_type
    };
    for (bulk, fresh, stale) in [
        (vec![], LineType::Landline, LineType::Unknown),
        (vec![blocks], LineType::Wireless, LineType::Wireless),
        (vec![blocks, ported_out], LineType::Landline, LineType::Wireless),
        (vec![ported_in, ported_out], LineType::Wireless, LineType::Wireless),
    ] {
        assert_eq!([24, 25].map(|day| of(&view, &bulk, day)), [fresh, stale], "{bulk:?}");
    }
    view.registries.retain(|registry| registry.id != blocks);
    assert_eq!(of(&view, &[], 21), LineType::Unknown);
}
