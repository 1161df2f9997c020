//! Worked examples. `tests/hours/` compares the hours with a separate model on 100,000 random queries.

use jiff::Timestamp;
use jiff::civil::date;

use super::*;
use crate::number::PhoneNumber;
use crate::tenant::TenantOptions;

fn utc(text: &str) -> Timestamp {
    format!("{text}Z").parse().unwrap()
}

fn location(prefix: &str, [state, zip, zone]: [&str; 3]) -> Location {
    let number = PhoneNumber::parse(&format!("{prefix}0123")).unwrap();
    Address::parse(state, zip, zone).unwrap().locate(LocationId::for_number(number))
}

/// Formats the result as `until TIME` if calls are allowed, or else `from TIME: RULE`.
fn hours(book: Rulebook<'_>, location: &Location, at: &str) -> String {
    match book.hours(location, None, utc(at)) {
        Hours::Open { until } => format!("until {}", until.strftime("%m-%d %H:%M")),
        Hours::Closed { next, restriction } => {
            format!("from {}: {restriction}", next.map_or("never".into(), |at| at.strftime("%m-%d %H:%M").to_string()))
        }
    }
}

fn rule(place: &str, window: &str) -> HoursRule {
    let window = Window::parse("window", window).unwrap();
    let (place, citation) = (place.parse().unwrap(), "ours".into());
    HoursRule {
        place,
        effective: None,
        automated_only: false,
        weekdays: window,
        saturday: window,
        sunday: window,
        holidays: None,
        citation,
    }
}

#[test]
fn the_built_in_hours_follow_the_called_partys_clock_and_state() {
    let none = CustomRules::default();
    let book = Rulebook { global: &none, own: &none };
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
        ("215555", [""; 3], "2026-10-18T16:00", "from 10-19 13:00: US-PA allows no calls on Sundays"),
        ("504555", [""; 3], "2027-02-09T18:00", "from 02-10 14:00: US-LA allows no calls on Mardi Gras"),
        ("401555", [""; 3], "2026-07-02T22:00", "from 07-07 13:00"),
        ("205555", [""; 3], "2027-12-31T18:00", "from 01-03 14:00: US-AL allows no calls on New Year's Day"),
        ("800555", [""; 3], "2026-01-14T20:00", "from 01-14 22:00"),
        ("416555", [""; 3], "2026-01-14T14:00", "until 01-15 02:30"),
        ("+44207946", [""; 3], "2026-01-14T14:00", "from never: no calling hours are known"),
        ("201555", ["Texas", "75201-1234", ""], "2026-01-14T15:00", "until 01-15 03:00"),
        ("201555", ["tx", "07030", ""], "2026-01-14T15:00", "from 01-14 16:00"),
        ("201555", ["TX", "", "america/chicago"], "2026-01-14T15:00", "until 01-15 03:00"),
        ("201555", ["", "", "Asia/Kolkata"], "2026-01-15T08:00", "from 01-15 13:00"),
        ("201555", ["NJ", "", "Pacific/Honolulu"], "2026-01-15T04:00", "from 01-15 18:00"),
    ] {
        let actual = hours(book, &location(prefix, address), at);
        assert!(actual.starts_with(expected), "{prefix} {address:?} {at}: {actual}");
    }
}

#[test]
fn a_state_that_presumes_residence_from_the_area_code_applies_besides_the_address() {
    let none = CustomRules::default();
    let book = Rulebook { global: &none, own: &none };
    // 20:30 in New Jersey.
    let (new_jersey, at) = (["NJ", "", ""], "2026-01-15T01:30");
    for (prefix, state) in [("203555", "US-CT"), ("305555", "US-FL"), ("410555", "US-MD"), ("405555", "US-OK")] {
        let moved = location(prefix, new_jersey);
        assert!(hours(book, &moved, at).contains(state), "{state}");
        assert_eq!(book.hours_compliance(&moved, None, utc(at)).0, Compliance::Doubtful);
    }
    assert_eq!(hours(book, &location("617555", new_jersey), at), "until 01-15 02:00");
    assert_eq!(hours(book, &location("305555", ["", "75201", ""]), at), "until 01-15 02:00");
    // Florida allows 19:30, but that does not excuse a call to Pennsylvania.
    let pennsylvania = location("305555", ["PA", "", ""]);
    assert_eq!(book.hours_compliance(&pennsylvania, None, utc("2026-12-16T00:30")).0, Compliance::Broken);
}

#[test]
fn a_global_rule_replaces_the_law_and_a_tenants_rule_only_narrows_it() {
    let (none, florida, at) = (CustomRules::default(), location("305555", [""; 3]), "2026-01-14T15:00");
    let rules = |place, window| CustomRules { hours: vec![rule(place, window)], ..CustomRules::default() };
    let (wide, narrow) = (rules("US-FL", "0-24"), rules("US", "9-17"));
    assert_eq!(hours(Rulebook { global: &none, own: &wide }, &florida, at), "until 01-15 01:00");
    assert_eq!(hours(Rulebook { global: &wide, own: &none }, &florida, at), "until 01-15 02:00");
    assert_eq!(hours(Rulebook { global: &wide, own: &narrow }, &florida, at), "until 01-14 22:00");
    let (france, paris) = (rules("FR", "10-20"), location("+3312345", [""; 3]));
    assert!(hours(Rulebook { global: &none, own: &france }, &paris, at).starts_with("from never"));
    assert_eq!(hours(Rulebook { global: &france, own: &none }, &paris, at), "until 01-14 19:00");
    assert_ne!(Rulebook { global: &none, own: &wide }.version(), Rulebook { global: &wide, own: &none }.version());
}

#[test]
fn a_closure_ends_the_window_before_it_and_delays_the_next() {
    let (place, start, end) = ("US-LA".parse().unwrap(), utc("2026-09-01T18:00"), Some(utc("2026-09-03T05:00")));
    let closures = vec![Closure { place, start, end, reason: "hurricane".into() }];
    let (none, closed) = (CustomRules::default(), CustomRules { closures, ..CustomRules::default() });
    let (book, louisiana) = (Rulebook { global: &closed, own: &none }, location("504555", [""; 3]));
    assert_eq!(hours(book, &louisiana, "2026-09-01T15:00"), "until 09-01 18:00");
    assert_eq!(hours(book, &louisiana, "2026-09-01T18:00"), "from 09-03 13:00: US-LA is closed to calls: hurricane");
    assert_eq!(hours(book, &location("201555", [""; 3]), "2026-09-01T18:00"), "until 09-02 01:00");
}

#[test]
fn a_call_breaks_the_hours_only_if_no_missing_fact_could_allow_it() {
    let none = CustomRules::default();
    let compliance = |prefix, technology, at| {
        Rulebook { global: &none, own: &none }.hours_compliance(&location(prefix, [""; 3]), technology, utc(at)).0
    };
    assert_eq!(compliance("201555", None, "2026-01-14T05:00"), Compliance::Broken);
    assert_eq!(compliance("800555", None, "2026-01-14T15:00"), Compliance::Doubtful);
    let saturday = [None, Some(Technology::Manual), Some(Technology::AiVoice)]
        .map(|technology| compliance("207555", technology, "2026-01-10T15:00"));
    assert_eq!(saturday, [Compliance::Doubtful, Compliance::Met, Compliance::Broken]);
}

#[test]
fn the_weekly_window_combines_all_rules() {
    let none = CustomRules::default();
    let weekly = |prefix| {
        Rulebook { global: &none, own: &none }.weekly_window(&location(prefix, [""; 3]), None, utc("2026-12-01T00:00"))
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
    let places = ["Canada", "us-ca", "TX", "US"].map(|text| parse_jurisdiction("place", text).unwrap().to_string());
    assert_eq!(places, ["CA", "US-CA", "US-TX", "US"]);
}

#[test]
fn consent_follows_the_federal_table_and_missing_facts_take_the_strictest_reading() {
    use LineType::{Landline, Unknown, Wireless};
    let none = CustomRules::default();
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
        let need = Rulebook { global: &none, own: &none }.consent(profile, line_type, date(2026, 12, 1));
        assert_eq!(need.required, expected, "{profile:?} {line_type:?}");
    }
}

#[test]
fn a_misspelled_campaign_gets_no_default_that_another_campaign_changes() {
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
