use super::*;
use crate::registry::{ParseSettings, RegistryKind, Settings};

fn jurisdiction(text: &str) -> Jurisdiction {
    text.parse().unwrap()
}

fn area(text: &str) -> Area {
    text.parse().unwrap()
}

fn registry_jurisdiction(kind: RegistryKind, jurisdiction: &str, default_country: u16) -> Option<String> {
    let reading = ParseSettings { default_country, ..ParseSettings::default() };
    let settings = Settings { jurisdiction: jurisdiction.into(), reading, ..Settings::default() };
    Jurisdiction::for_registry(kind, &settings).map(|resolved| resolved.to_string())
}

#[test]
fn area_code_is_only_in_its_state_and_country() {
    for (code, state) in [
        ("214", "US-TX"),
        ("945", "US-TX"),
        ("212", "US-NY"),
        ("202", "US-DC"),
        ("787", "US-PR"),
        ("684", "US-AS"),
        ("604", "CA-BC"),
        ("416", "CA-ON"),
    ] {
        let (state, area) = (jurisdiction(state), area(code));
        assert!(state.contains(area) && state.country().contains(area), "{code}");
        let elsewhere = ["US", "CA", "JM", "GB", "US-FL", "CA-QC"].map(jurisdiction);
        for other in elsewhere.into_iter().filter(|other| *other != state.country()) {
            assert!(!other.contains(area) && other.excludes(area), "{code} {other}");
        }
    }
}

#[test]
fn us_excludes_nanp_islands_and_other_countries() {
    for code in ["876", "658", "242", "441", "809", "868", "+44", "+33", "+52"] {
        assert!(jurisdiction("US").excludes(area(code)) && !jurisdiction("US").contains(area(code)), "{code}");
    }
    assert!(jurisdiction("JM").contains(area("876")) && jurisdiction("GB").contains(area("+44")));
}

#[test]
fn unknown_area_is_neither_contained_nor_excluded() {
    for code in ["800", "888", "833", "900", "700", "500", "522", "999", "000", "211", "+999", "+800"] {
        for candidate in ["US", "CA", "US-TX", "GB"].map(jurisdiction) {
            assert!(!candidate.contains(area(code)) && !candidate.excludes(area(code)), "{code} {candidate}");
        }
    }
}

#[test]
fn shared_code_is_contained_only_by_enclosing_jurisdiction() {
    let (yukon, nova_scotia, kazakhstan, russia) = (area("867"), area("902"), jurisdiction("KZ"), jurisdiction("RU"));
    assert!(jurisdiction("CA").contains(yukon) && jurisdiction("CA").contains(nova_scotia));
    assert!(!jurisdiction("CA-YT").contains(yukon) && !jurisdiction("CA-YT").excludes(yukon));
    assert!(jurisdiction("CA-ON").excludes(nova_scotia));
    assert!(!russia.contains(area("+7")) && !russia.excludes(area("+7")));
    assert!(!kazakhstan.contains(area("+7")) && jurisdiction("US").excludes(area("+7")));
}

#[test]
fn jurisdictions_list_their_areas() {
    let texas: Vec<Area> = jurisdiction("US-TX").areas().collect();
    assert!(texas.contains(&area("713")) && texas.len() > 25, "{texas:?}");
    let us_areas: Vec<Area> = jurisdiction("US").areas().collect();
    assert!(
        texas.iter().all(|area| us_areas.contains(area)) && (350..500).contains(&us_areas.len()),
        "{}",
        us_areas.len()
    );
    assert_eq!(jurisdiction("GB").areas().collect::<Vec<_>>(), [area("+44")]);
}

#[test]
fn registry_jurisdiction_depends_on_kind_and_settings() {
    let state = |text| registry_jurisdiction(RegistryKind::State, text, 1);
    for text in ["TX", "tx", "US-TX", "us-tx", " TX "] {
        assert_eq!(state(text).as_deref(), Some("US-TX"), "{text}");
    }
    // California, not Canada.
    assert_eq!(state("CA").as_deref(), Some("US-CA"));
    for text in ["", "US", "XX", "Texas", "US-XX", "GB"] {
        assert_eq!(state(text), None, "{text}");
    }
    let federal = |text, code| registry_jurisdiction(RegistryKind::Federal, text, code);
    assert_eq!(federal("CA", 1).as_deref(), Some("CA"));
    assert_eq!(federal("usa", 1).as_deref(), Some("US"));
    assert_eq!(federal("UK", 1).as_deref(), Some("GB"));
    assert_eq!(federal("", 1).as_deref(), Some("US"));
    assert_eq!(federal("", 44).as_deref(), Some("GB"));
    assert_eq!(federal("", 7), None);
    for text in ["US-TX", "TX", "somewhere", "é"] {
        assert_eq!(federal(text, 1), None, "{text}");
    }
    assert_eq!(registry_jurisdiction(RegistryKind::Partner, "", 1), None);
}

#[test]
fn display_and_parse_round_trip() {
    for candidate in TABLE.jurisdictions() {
        assert_eq!(candidate.to_string().parse(), Ok(candidate));
        assert_eq!(candidate.country().to_string().to_lowercase().parse(), Ok(candidate.country()));
    }
    assert_eq!(serde_json::to_string(&jurisdiction("us-tx")).unwrap(), "\"US-TX\"");
    assert!(serde_json::from_str::<Jurisdiction>("\"US-\"").is_err());
}

#[test]
fn synthetic_list_area_codes_are_in_the_us() {
    let country: Jurisdiction = "US".parse().expect("a country");
    for code in crate::number::generate::states::STATES.iter().flat_map(|state| state.areas) {
        assert!(country.contains(code.to_string().parse().expect("an area code")), "{code}");
    }
}
