//! Reads and changes the calling hours and consent policies: their settings, rules and closures (periods without calls
//! to a jurisdiction). No I/O: `Tenants` commits the result.

mod attempts;
mod patch;
mod readiness;
mod show;

use dnc_core::policy::{HoursRule, Law, RuleSource, Rulebook};
use jiff::civil::Date;
use serde::Serialize;

pub use self::patch::apply;
pub use self::readiness::readiness;
pub use self::show::{hours, policies};

/// The ID of a rule or closure. It depends only on its content, so a retried request adds nothing twice.
fn content_id(rule: &impl Serialize) -> String {
    let hash = xxhash_rust::xxh3::xxh3_64(&dnc_core::codec::encode(rule));
    // The letter prefix keeps logs and spreadsheets from treating the ID as a number.
    format!("p{:010x}", hash >> 24)
}

/// Returns the built-in rule for the same jurisdiction and call type that applies when `rule` takes effect, or on
/// `today` if that is later.
fn matching_built_in(law: &Law, rule: &HoursRule, today: Date) -> Option<HoursRule> {
    let (sources, day) = (Rulebook::new(law, None, None).sources().into_iter(), rule.effective.max(Some(today)));
    let built_in = sources.filter(|(source, _)| *source == RuleSource::BuiltIn).flat_map(|(_, rules)| &rules.hours);
    let matching = built_in.filter(|other| {
        (other.jurisdiction, other.automated_only) == (rule.jurisdiction, rule.automated_only) && other.effective <= day
    });
    matching.max_by_key(|other| other.effective).cloned()
}
