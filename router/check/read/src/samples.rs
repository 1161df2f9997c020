//! Sample numbers and evaluations for tests.

use dnc_core::base::ids::VersionId;
use dnc_core::number::PhoneNumber;
use dnc_core::registry::SourceFile;
use dnc_core::verdict::{Evaluation, Evidence, Reason, Verdict};
use jiff::civil::date;

/// Parses a phone number, and panics if it is invalid.
pub fn number(text: &str) -> PhoneNumber {
    PhoneNumber::parse(text).expect("a number")
}

/// A LISTED evaluation with evidence from `registry`.
pub fn listed_evaluation(registry: &str) -> Evaluation {
    Evaluation {
        verdict: Verdict::Listed,
        reasons: vec![Reason::FederalDncRegistry],
        evidence: vec![evidence(registry, /* listed */ true)],
        ..Evaluation::unavailable()
    }
}

/// A CLEAR evaluation: `registry` covers the number and does not list it.
pub fn clear_evaluation(registry: &str) -> Evaluation {
    let evidence = vec![evidence(registry, /* listed */ false)];
    Evaluation { verdict: Verdict::Clear, evidence, ..Evaluation::unavailable() }
}

fn evidence(registry: &str, listed: bool) -> Evidence {
    Evidence {
        registry: registry.into(),
        listed,
        version: Some(VersionId(3)),
        source: Some(SourceFile {
            list_date: date(2026, 11, 9),
            file: "2026-11-9_201_x.txt".into(),
            sha256: [7; 32],
            numbers: 5,
            last_change: None,
        }),
        suppression: None,
        rule: None,
        overridden: false,
    }
}
