//! Parses the waivers in a request. A waiver records, with a mandatory justification (`because` in the API), that a
//! registry need not cover certain area codes, states or countries.

use std::collections::BTreeSet;

use dnc_core::base::failure::InvalidField;
use dnc_core::number::area::AreaSet;
use dnc_core::registry::{MAX_WAIVERS, Regions, RegistryKind, Settings, Waiver};
use dnc_proto::v1;

/// The request field that errors refer to.
const FIELD: &str = "waivers";
const MAX_JUSTIFICATION_BYTES: usize = 256;

/// Parses and validates a registry's waivers, dropping duplicate and empty ones.
pub fn parse(requested: &[v1::Waiver], kind: RegistryKind, settings: &Settings) -> Result<Vec<Waiver>, InvalidField> {
    if kind.is_internal() && !requested.is_empty() {
        return Err(InvalidField::new(
            FIELD,
            format!("a registry of type {kind} covers no area codes, so there is nothing to waive"),
        )
        .with_code("not_for_registry_type"));
    }
    let mut waivers = Vec::new();
    for waiver in requested {
        let waiver = parse_one(waiver, kind, settings)?;
        if !waiver.is_empty() && !waivers.contains(&waiver) {
            waivers.push(waiver);
        }
    }
    if waivers.len() > MAX_WAIVERS {
        return Err(InvalidField::new(FIELD, format!("a registry can have at most {MAX_WAIVERS} waivers")));
    }
    Ok(waivers)
}

fn parse_one(requested: &v1::Waiver, kind: RegistryKind, settings: &Settings) -> Result<Waiver, InvalidField> {
    let justification = requested.because.trim();
    if justification.is_empty() {
        return Err(InvalidField::new(
            FIELD,
            "a reason is required, because a waiver lets numbers be CLEAR although this registry does not cover them",
        ));
    }
    InvalidField::check_len(FIELD, justification, MAX_JUSTIFICATION_BYTES)?;
    let parse_areas = |names: &[String]| match Regions::parse(names, kind, settings) {
        Ok(regions) => Ok(regions.areas),
        Err(error) => Err(InvalidField::new(FIELD, error.to_string()).with_code("invalid_area")),
    };
    let (areas, except) = (parse_areas(&requested.areas)?, parse_areas(&requested.except)?);
    let (areas, except) = match (requested.all, areas.is_empty()) {
        (true, true) => (AreaSet::All, except),
        (false, false) => (AreaSet::Only(&areas - &except), BTreeSet::new()),
        _ => return Err(InvalidField::new(FIELD, "specify either all area codes or a list of them")),
    };
    Ok(Waiver { areas, except, justification: justification.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiver(areas: &[&str], justification: &str) -> v1::Waiver {
        let areas = areas.iter().map(|area| area.to_string()).collect();
        v1::Waiver { all: false, areas, except: Vec::new(), because: justification.into() }
    }

    #[test]
    fn parses_areas_and_states_and_requires_a_reason() {
        let parse_duplicated =
            |requested: v1::Waiver| parse(&[requested.clone(), requested], RegistryKind::State, &Settings::default());
        let parsed = parse_duplicated(waiver(&["201", "+44", "tx"], " no calls ")).expect("valid waiver");
        let [parsed] = parsed.as_slice() else { panic!("duplicates should be dropped") };
        assert_eq!(parsed.justification, "no calls");
        for (area, is_waived) in [("201", true), ("+44", true), ("512", true), ("202", false)] {
            assert_eq!(parsed.contains(area.parse().expect("valid area code")), is_waived, "{area}");
        }
        for bad in [waiver(&["201"], "  "), waiver(&[], "x"), waiver(&["2011"], "x"), waiver(&["nowhere"], "x")] {
            assert_eq!(parse_duplicated(bad).expect_err("invalid waiver").field, FIELD);
        }
        assert!(super::parse(&[waiver(&["201"], "x")], RegistryKind::Internal, &Settings::default()).is_err());
    }

    #[test]
    fn excepted_areas_are_not_waived() {
        let some = v1::Waiver { except: vec!["202".into()], ..waiver(&["201", "202"], "x") };
        let all = v1::Waiver { all: true, areas: Vec::new(), ..some.clone() };
        for waiver in parse(&[some, all], RegistryKind::Partner, &Settings::default()).expect("valid waivers") {
            assert!(waiver.contains("201".parse().expect("valid area code")));
            assert!(!waiver.contains("202".parse().expect("valid area code")));
        }
        let empty = v1::Waiver { except: vec!["201".into()], ..waiver(&["201"], "x") };
        assert_eq!(parse(&[empty], RegistryKind::Partner, &Settings::default()), Ok(Vec::new()));
    }
}
