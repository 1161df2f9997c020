//! Waivers as requests give them: areas and places by their names, and a reason that cannot be left out.

use std::collections::BTreeSet;

use dnc_core::failure::Invalid;
use dnc_core::place::Regions;
use dnc_core::registry::{MAX_WAIVERS, RegistryKind, Settings, Waiver};
use dnc_core::tenant::AreaSet;
use dnc_proto::v1;

/// The field that these are given in.
const FIELD: &str = "waivers";
/// Longest reason, bytes.
const MAX_BECAUSE: usize = 256;

/// Reads the waivers of a registry of this kind. One that is given twice, or that leaves nothing out, is not kept.
pub fn read(given: &[v1::Waiver], kind: RegistryKind, settings: &Settings) -> Result<Vec<Waiver>, Invalid> {
    if kind.is_live() && !given.is_empty() {
        return Err(Invalid::new(
            FIELD,
            format!("a registry of type {kind} covers no area codes, so there is nothing to waive"),
        )
        .with_code("not_for_registry_type"));
    }
    let mut waivers = Vec::new();
    for waiver in given {
        let waiver = one(waiver, kind, settings)?;
        if !waiver.is_over() && !waivers.contains(&waiver) {
            waivers.push(waiver);
        }
    }
    if waivers.len() > MAX_WAIVERS {
        return Err(Invalid::new(FIELD, format!("a registry can have at most {MAX_WAIVERS} waivers")));
    }
    Ok(waivers)
}

fn one(given: &v1::Waiver, kind: RegistryKind, settings: &Settings) -> Result<Waiver, Invalid> {
    let because = given.because.trim();
    if because.is_empty() {
        return Err(Invalid::new(
            FIELD,
            "a reason is required, because a waiver lets numbers be CLEAR although this registry does not cover them",
        ));
    }
    Invalid::limit(FIELD, because, MAX_BECAUSE)?;
    let read = |names: &[String]| match Regions::read(names, kind, settings) {
        Ok(regions) => Ok(regions.areas),
        Err(why) => Err(Invalid::new(FIELD, why.to_string()).with_code("invalid_area")),
    };
    let (areas, except) = (read(&given.areas)?, read(&given.except)?);
    let (areas, except) = match (given.all, areas.is_empty()) {
        (true, true) => (AreaSet::All, except),
        (false, false) => (AreaSet::These(&areas - &except), BTreeSet::new()),
        _ => return Err(Invalid::new(FIELD, "specify either all area codes or a list of them")),
    };
    Ok(Waiver { areas, except, because: because.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiver(areas: &[&str], because: &str) -> v1::Waiver {
        let areas = areas.iter().map(|area| area.to_string()).collect();
        v1::Waiver { all: false, areas, except: Vec::new(), because: because.into() }
    }

    #[test]
    fn areas_and_places_are_read_and_a_reason_is_required() {
        let read = |given: v1::Waiver| read(&[given.clone(), given], RegistryKind::State, &Settings::default());
        let known = read(waiver(&["201", "+44", "tx"], " no calls ")).expect("a waiver");
        let [known] = known.as_slice() else { panic!("the same twice is one") };
        assert_eq!(known.because, "no calls");
        for (area, within) in [("201", true), ("+44", true), ("512", true), ("202", false)] {
            assert_eq!(known.contains(area.parse().expect("an area")), within, "{area}");
        }
        for bad in [waiver(&["201"], "  "), waiver(&[], "x"), waiver(&["2011"], "x"), waiver(&["nowhere"], "x")] {
            assert_eq!(read(bad).expect_err("refused").field, FIELD);
        }
        assert!(super::read(&[waiver(&["201"], "x")], RegistryKind::Internal, &Settings::default()).is_err());
    }

    #[test]
    fn what_is_excepted_is_not_waived() {
        let some = v1::Waiver { except: vec!["202".into()], ..waiver(&["201", "202"], "x") };
        let all = v1::Waiver { all: true, areas: Vec::new(), ..some.clone() };
        for waiver in read(&[some, all], RegistryKind::Partner, &Settings::default()).expect("two") {
            assert!(waiver.contains("201".parse().expect("an area")));
            assert!(!waiver.contains("202".parse().expect("an area")));
        }
        let nothing = v1::Waiver { except: vec!["201".into()], ..waiver(&["201"], "x") };
        assert_eq!(read(&[nothing], RegistryKind::Partner, &Settings::default()), Ok(Vec::new()));
    }
}
