//! Sample numbers and judgements for tests.

use dnc_core::ids::VersionId;
use dnc_core::number::PhoneNumber;
use dnc_core::registry::Source;
use dnc_core::verdict::{Evidence, Judgement, Reason, Verdict};
use jiff::civil::date;

/// A number that is one.
pub fn number(text: &str) -> PhoneNumber {
    PhoneNumber::parse(text).expect("a number")
}

/// What a list in a registry says.
pub fn listed(registry: &str) -> Judgement {
    Judgement {
        verdict: Verdict::Listed,
        reasons: vec![Reason::FederalDncRegistry],
        evidence: vec![evidence(registry, true)],
        ..Judgement::unavailable()
    }
}

/// What a registry that covers a number and does not list it says.
pub fn clear(registry: &str) -> Judgement {
    let evidence = vec![evidence(registry, false)];
    Judgement { verdict: Verdict::Clear, evidence, ..Judgement::unavailable() }
}

fn evidence(registry: &str, listed: bool) -> Evidence {
    Evidence {
        registry: registry.into(),
        listed,
        version: Some(VersionId(3)),
        source: Some(Source {
            list_date: date(2026, 11, 9),
            file: "2026-11-9_201_x.txt".into(),
            sha256: [7; 32],
            numbers: 5,
            changed: None,
        }),
        suppression: None,
        rule: None,
        lifted: false,
    }
}
