//! Example-based tests of calling hours and consent. The Python suite in `tests/hours/`, at the repository root, also
//! compares the hours with an independent model on 100,000 random queries.
//!
//! Times are in UTC, and addresses are `[state, ZIP code, time zone]`. A closure is a no-call (blackout) period.

use jiff::Timestamp;
use jiff::civil::date;

use super::*;
use crate::catalog::tenant::TenantOptions;
use crate::number::PhoneNumber;

fn utc(text: &str) -> Timestamp {
    format!("{text}Z").parse().unwrap()
}

fn location(prefix: &str, [state, zip, zone]: [&str; 3]) -> Location {
    let number = PhoneNumber::parse(&format!("{prefix}0123")).unwrap();
    Address::parse(state, zip, zone).unwrap().locate(LocationId::for_number(number), &LAW)
}

/// Formats the result as `until TIME` if calls are allowed, or else `from TIME: RULE`.
fn hours(rulebook: Rulebook<'_>, location: &Location, at: &str) -> String {
    match rulebook.hours(location, CallProfile::default(), utc(at)) {
        Hours::Open { until } => format!("until {}", until.strftime("%m-%d %H:%M")),
        Hours::Closed { next, restriction } => {
            format!("from {}: {restriction}", next.map_or("never".into(), |at| at.strftime("%m-%d %H:%M").to_string()))
        }
    }
}

fn rule(jurisdiction: &str, window: &str) -> HoursRule {
    let window = Window::parse("window", window).unwrap();
    let (jurisdiction, citation) = (jurisdiction.parse().unwrap(), "ours".into());
    HoursRule {
        jurisdiction,
        effective: None,
        automated_only: false,
        weekdays: window,
        saturday: window,
        sunday: window,
        holidays: None,
        citation,
        scope: HoursScope::default(),
        confidence: None,
    }
}

#[test]
fn the_built_in_hours_follow_the_called_partys_clock_and_state() {
    let no_rules = PolicyRules::default();
    let rulebook = Rulebook { law: &LAW, global: &no_rules, tenant: &no_rules };
    for (prefix, address, at, expected) in [
        ("201555", [""; 3], "2026-01-14T13:00", "until 01-15 02:00"),
        ("201555", [""; 3], "2026-01-15T01:59:59.999", "until 01-15 02:00"),
        (
            "201555",
            [""; 3],
            "2026-01-15T02:00",
            "from 01-15 13:00: US allows calls only 08:00-21:00 local time (47 CFR",
        ),
        ("201555", [""; 3], "2026-03-08T02:00", "from 03-08 12:00"),
        ("602555", [""; 3], "2026-07-15T15:00", "until 07-16 04:00"),
        ("448555", [""; 3], "2026-01-14T13:00", "from 01-14 14:00: US-FL"),
        ("215555", [""; 3], "2026-10-18T00:30", "until 10-18 01:00"),
        ("215555", [""; 3], "2026-10-18T16:00", "from 10-19 13:00: US-PA allows no sales calls on Sundays"),
        ("504555", [""; 3], "2027-02-09T18:00", "from 02-10 14:00: US-LA allows no calls on Mardi Gras"),
        ("401555", [""; 3], "2026-07-02T22:00", "from 07-07 13:00"),
        ("205555", [""; 3], "2027-12-31T18:00", "from 01-03 14:00: US-AL allows no sales calls on New Year's Day"),
        ("800555", [""; 3], "2026-01-14T20:00", "from 01-14 22:00"),
        ("416555", [""; 3], "2026-01-14T14:00", "until 01-15 02:30"),
        ("+44207946", [""; 3], "2026-01-14T14:00", "from never: no calling hours are known"),
        ("201555", ["Texas", "75201-1234", ""], "2026-01-14T15:00", "until 01-15 03:00"),
        ("201555", ["tx", "07030", ""], "2026-01-14T15:00", "from 01-14 16:00"),
        ("201555", ["TX", "", "america/chicago"], "2026-01-14T15:00", "until 01-15 03:00"),
        ("201555", ["", "", "Asia/Kolkata"], "2026-01-15T08:00", "from 01-15 13:00"),
        ("201555", ["NJ", "", "Pacific/Honolulu"], "2026-01-15T04:00", "from 01-15 18:00"),
    ] {
        let actual = hours(rulebook, &location(prefix, address), at);
        assert!(actual.starts_with(expected), "{prefix} {address:?} {at}: {actual}");
    }
}

#[test]
fn stated_state_does_not_widen_the_zone_of_its_own_area_code() {
    let zones = |prefix, address| location(prefix, address).zones().into_iter().map(Zone::name).collect::<Vec<_>>();
    assert_eq!(zones("214555", ["TX", "", ""]), ["America/Chicago"]);
    assert_eq!(zones("201555", ["TX", "", ""]), ["America/Chicago", "America/Denver"]);
    // A ZIP code or a time zone says more than the number.
    assert_eq!(zones("214555", ["TX", "79901", ""]), ["America/Denver"]);
    assert_eq!(zones("214555", ["TX", "", "America/Denver"]), ["America/Denver"]);
}

#[test]
fn state_presumed_from_area_code_applies_in_addition_to_address() {
    let no_rules = PolicyRules::default();
    let rulebook = Rulebook { law: &LAW, global: &no_rules, tenant: &no_rules };
    // 20:30 in New Jersey.
    let (new_jersey, at) = (["NJ", "", ""], "2026-01-15T01:30");
    for (prefix, state) in [("203555", "US-CT"), ("305555", "US-FL"), ("410555", "US-MD"), ("405555", "US-OK")] {
        let moved = location(prefix, new_jersey);
        assert!(hours(rulebook, &moved, at).contains(state), "{state}");
        assert_eq!(rulebook.hours_compliance(&moved, CallProfile::default(), utc(at)).0, Compliance::Indeterminate);
    }
    assert_eq!(hours(rulebook, &location("617555", new_jersey), at), "until 01-15 02:00");
    assert_eq!(hours(rulebook, &location("305555", ["", "75201", ""]), at), "until 01-15 02:00");
    // Florida allows 19:30, but that does not excuse a call to Pennsylvania.
    let pennsylvania = location("305555", ["PA", "", ""]);
    assert_eq!(
        rulebook
            .hours_compliance(&pennsylvania, CallProfile::parse("", "marketing", "").unwrap(), utc("2026-12-16T00:30"))
            .0,
        Compliance::Violated
    );
}

#[test]
fn global_rule_replaces_built_in_rule_and_tenant_rule_only_narrows() {
    let (no_rules, florida, at) = (PolicyRules::default(), location("305555", [""; 3]), "2026-01-14T15:00");
    let rules =
        |jurisdiction, window| PolicyRules { hours: vec![rule(jurisdiction, window)], ..PolicyRules::default() };
    let (wide, narrow) = (rules("US-FL", "0-24"), rules("US", "9-17"));
    assert_eq!(hours(Rulebook { law: &LAW, global: &no_rules, tenant: &wide }, &florida, at), "until 01-15 01:00");
    assert_eq!(hours(Rulebook { law: &LAW, global: &wide, tenant: &no_rules }, &florida, at), "until 01-15 02:00");
    assert_eq!(hours(Rulebook { law: &LAW, global: &wide, tenant: &narrow }, &florida, at), "until 01-14 22:00");
    let (france, paris) = (rules("FR", "10-20"), location("+3312345", [""; 3]));
    assert!(hours(Rulebook { law: &LAW, global: &no_rules, tenant: &france }, &paris, at).starts_with("from never"));
    assert_eq!(hours(Rulebook { law: &LAW, global: &france, tenant: &no_rules }, &paris, at), "until 01-14 19:00");
    assert_ne!(
        Rulebook { law: &LAW, global: &no_rules, tenant: &wide }.version(),
        Rulebook { law: &LAW, global: &wide, tenant: &no_rules }.version()
    );
}

#[test]
fn a_closure_ends_the_window_before_it_and_delays_the_next() {
    let (jurisdiction, start, end) = ("US-LA".parse().unwrap(), utc("2026-09-01T18:00"), Some(utc("2026-09-03T05:00")));
    let closures = vec![Closure { jurisdiction, start, end, reason: "hurricane".into() }];
    let (no_rules, closed) = (PolicyRules::default(), PolicyRules { closures, ..PolicyRules::default() });
    let (rulebook, louisiana) =
        (Rulebook { law: &LAW, global: &closed, tenant: &no_rules }, location("504555", [""; 3]));
    assert_eq!(hours(rulebook, &louisiana, "2026-09-01T15:00"), "until 09-01 18:00");
    assert_eq!(
        hours(rulebook, &louisiana, "2026-09-01T18:00"),
        "from 09-03 13:00: US-LA is closed to calls: hurricane"
    );
    assert_eq!(hours(rulebook, &location("201555", [""; 3]), "2026-09-01T18:00"), "until 09-02 01:00");
}

#[test]
fn hours_are_violated_only_if_no_unknown_fact_could_allow_the_call() {
    let no_rules = PolicyRules::default();
    let compliance = |prefix, technology, at| {
        Rulebook { law: &LAW, global: &no_rules, tenant: &no_rules }
            .hours_compliance(
                &location(prefix, [""; 3]),
                CallProfile::parse("", "marketing", "").unwrap().or(CallProfile { technology, ..Default::default() }),
                utc(at),
            )
            .0
    };
    assert_eq!(compliance("201555", None, "2026-01-14T05:00"), Compliance::Violated);
    assert_eq!(compliance("800555", None, "2026-01-14T15:00"), Compliance::Indeterminate);
    let saturday = [None, Some(Technology::Manual), Some(Technology::AiVoice)]
        .map(|technology| compliance("207555", technology, "2026-01-10T15:00"));
    assert_eq!(saturday, [Compliance::Indeterminate, Compliance::Compliant, Compliance::Violated]);
}

#[test]
fn the_weekly_window_combines_all_rules() {
    let no_rules = PolicyRules::default();
    let weekly = |prefix| {
        Rulebook { law: &LAW, global: &no_rules, tenant: &no_rules }.weekly_window(
            &location(prefix, [""; 3]),
            CallProfile::default(),
            utc("2026-12-01T00:00"),
        )
    };
    assert_eq!(weekly("201555"), "daily 08:00-21:00");
    assert_eq!(weekly("401555"), "Mon-Fri 09:00-18:00, Sat 10:00-17:00, not on holidays");
    assert_eq!(weekly("+44207946"), "unknown");
}

#[test]
fn invalid_or_ambiguous_address_is_rejected() {
    for [state, zip, zone] in
        [["XX", "", ""], ["", "7030", ""], ["", "09001", ""], ["", "K1A 0B1", ""], ["", "", "UTC"], ["", "", "EST"]]
    {
        assert!(Address::parse(state, zip, zone).is_err(), "{state}{zip}{zone}");
    }
    assert!(parse_jurisdiction("place", "CA").is_err() && parse_jurisdiction("place", "LA").is_err());
    let jurisdictions =
        ["Canada", "us-ca", "TX", "US"].map(|text| parse_jurisdiction("place", text).unwrap().to_string());
    assert_eq!(jurisdictions, ["CA", "US-CA", "US-TX", "US"]);
}

#[test]
fn consent_follows_federal_rules_and_assumes_strictest_case_if_unknown() {
    use LineType::{Landline, Unknown, Wireless};
    let no_rules = PolicyRules::default();
    for ([channel, purpose, technology], line_type, expected) in [
        (["voice", "marketing", "manual"], Wireless, Consent::None),
        (["voice", "marketing", "autodialer"], Wireless, Consent::Written),
        (["voice", "marketing", "autodialer"], Unknown, Consent::Written),
        (["voice", "marketing", "autodialer"], Landline, Consent::None),
        (["text", "marketing", "autodialer"], Landline, Consent::Written),
        (["", "marketing", "autodialer"], Landline, Consent::Written),
        (["voice", "marketing", "ai_voice"], Landline, Consent::Written),
        (["text", "informational", "autodialer"], Wireless, Consent::Express),
        (["voice", "informational", ""], Landline, Consent::Express),
        (["", "", ""], Landline, Consent::Written),
    ] {
        let profile = CallProfile::parse(channel, purpose, technology).unwrap();
        let requirement = Rulebook { law: &LAW, global: &no_rules, tenant: &no_rules }.consent(
            profile,
            line_type,
            ConsentPlace::default(),
            date(2026, 12, 1),
        );
        assert_eq!(requirement.required, expected, "{profile:?} {line_type:?}");
    }
}

#[test]
fn undeclared_campaign_inherits_only_defaults_that_no_campaign_overrides() {
    let profile = |technology| CallProfile::parse("voice", "", technology).unwrap();
    let mut options = TenantOptions::default();
    options.policies.defaults = profile("manual");
    options.policies.campaigns.insert("blast".into(), ("Blast".into(), profile("prerecorded")));
    let resolve = |options: &TenantOptions, campaign| options.resolve_profile(CallProfile::default(), campaign);
    assert_eq!(
        [None, Some("BLAST"), Some("blsat")].map(|campaign| resolve(&options, campaign)),
        ["manual", "prerecorded", ""].map(profile)
    );
    options.campaigns.insert("renewals");
    assert_eq!(resolve(&options, Some("renewals")), profile("manual"));
}
