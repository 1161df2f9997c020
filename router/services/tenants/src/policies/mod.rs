//! Reads and changes the settings, rules and closures of calling hours and consent. No I/O: `Tenants` proposes the result.

mod patch;
mod show;

use dnc_core::policy::{HoursRule, RuleSource, Rulebook};
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_core::view::View;
use jiff::civil::Date;
use serde::Serialize;

pub use self::patch::apply;
pub use self::show::{hours, policies};

/// The ID of a rule or closure. It depends only on its content, so a retried request adds nothing twice.
fn id(rule: &impl Serialize) -> String {
    let hash = xxhash_rust::xxh3::xxh3_64(&dnc_core::codec::encode(rule));
    // The letters keep logs and spreadsheets from taking it for a number.
    format!("p{:010x}", hash >> 24)
}

/// The built-in rule for the same place and calls that is in force when a rule takes effect, or on `today` if that is later.
fn built_in(rule: &HoursRule, today: Date) -> Option<HoursRule> {
    let (view, day) = (View::default(), rule.effective.max(Some(today)));
    let sources = Rulebook::of(&view, DEFAULT_TENANT_ID).sources().into_iter();
    let all = sources.filter(|(source, _)| *source == RuleSource::BuiltIn).flat_map(|(_, rules)| &rules.hours);
    let same =
        all.filter(|it| (it.place, it.automated_only) == (rule.place, rule.automated_only) && it.effective <= day);
    same.max_by_key(|it| it.effective).cloned()
}
