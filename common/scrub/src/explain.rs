//! Describes in words what blocks a row, and what limits the validity of a CLEAR.

use dnc_core::base::digits::thousands;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::list_title;
use dnc_diagnostic::Diagnostic;
use dnc_proto::v1::{self, PackedVerdict};
use serde::Serialize;

/// The one cause that a blocked row counts for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BlockCause {
    /// The cause for people, such as "On the Texas DNC list".
    pub label: String,
    /// A key of `blocked_by_reason`, or the code of a state rule's finding.
    pub reason: String,
    /// The registry that lists the number, or whose list is missing.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub registry: String,
    /// The state whose rule applies, such as `US-TX`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub state: String,
}

impl BlockCause {
    pub(crate) fn new(reason: &str, label: impl Into<String>) -> Self {
        Self { label: label.into(), reason: reason.into(), ..Self::default() }
    }

    /// The cause of a result that is not CLEAR, whose first reason is `reason`.
    pub(crate) fn of_result(result: &v1::PackedAnswer, reason: &str) -> Self {
        let label = match result.verdict() {
            PackedVerdict::Listed => return Self::of_listing(result, reason),
            PackedVerdict::StateRules => return Self::of_state_rule(result, reason),
            PackedVerdict::NotCovered | PackedVerdict::Stale => return Self::of_missing_list(result, reason),
            PackedVerdict::NoConsent => "No consent on record for this kind of call",
            PackedVerdict::AttemptLimit => "Another call may exceed an attempt limit",
            PackedVerdict::Restored => "Can't verify: the service was restored from a backup",
            _ => "Can't verify: part of the service was unavailable",
        };
        Self::new(reason, label)
    }

    fn of_listing(result: &v1::PackedAnswer, reason: &str) -> Self {
        let lists = listings(result).filter(|evidence| evidence.version > 0);
        let list = lists.min_by_key(|list| (list.registry == "federal") != (reason == "federal_dnc_registry"));
        match (reason, list) {
            ("consumer_opt_out", _) => Self::new(reason, "Asked not to be called"),
            ("internal_suppression", _) => Self::new(reason, "On your internal DNC list"),
            ("matched_suppression_rule", _) => Self::new(reason, "Blocked by one of your rules"),
            (_, None) => Self::new(reason, "On a DNC list"),
            (_, Some(v1::Evidence { registry, .. })) => {
                Self { registry: registry.clone(), ..Self::new(reason, format!("On the {}", list_title(registry))) }
            }
        }
    }

    fn of_missing_list(result: &v1::PackedAnswer, reason: &str) -> Self {
        let Some(missing) = result.missing.first().filter(|missing| !missing.registry.is_empty()) else {
            return Self::new(reason, "Can't verify: no DNC list covers the number");
        };
        let fault = match missing.fault.as_str() {
            "stale" => "is not current",
            "never_loaded" => "is not loaded",
            "disabled" => "is turned off",
            _ => "does not cover the area code",
        };
        let label = format!("Can't verify: the {} {fault}", list_title(&missing.registry));
        Self { registry: missing.registry.clone(), ..Self::new(reason, label) }
    }

    /// A missing list is the cause only if loading it could make the row clean.
    fn of_state_rule(result: &v1::PackedAnswer, reason: &str) -> Self {
        let find = |code: &str| {
            let Diagnostic { code, params, .. } = result.warnings.iter().find(|finding| finding.code == code)?;
            let state: Jurisdiction = params.get("state")?.to_string().parse().ok()?;
            Some((code, state, state.state_name()?))
        };
        let cause =
            |code: &str, state: Jurisdiction, label| Self { state: state.to_string(), ..Self::new(code, label) };
        if let Some((code, state, name)) = find("state_relationship_not_recognized") {
            cause(code, state, format!("On a DNC list, and {name} does not accept the business relationship"))
        } else if let Some((code, state, name)) = find("state_list_not_checked") {
            cause(code, state, format!("Can't verify: the {name} DNC list is not loaded"))
        } else {
            Self::new(reason, "Against a state rule")
        }
    }
}

/// The sources that list a number and that no exemption overrides.
fn listings(result: &v1::PackedAnswer) -> impl Iterator<Item = &v1::Evidence> {
    result.evidence.iter().filter(|item| item.listed && !item.lifted)
}

/// The distinct names of a number's listings, for `dnc_list` and `blocked_by_list`. Programs may depend on them.
pub fn blocking_lists(result: &v1::PackedAnswer) -> Vec<String> {
    let name = |evidence: &v1::Evidence| {
        if !evidence.rule_id.is_empty() {
            "blocking rules".to_owned()
        } else if !evidence.suppression_id.is_empty() {
            format!("{} opt-outs", evidence.registry)
        } else {
            format!("{} list", evidence.registry)
        }
    };
    let mut names: Vec<_> = listings(result).map(name).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// The earliest end of a clean row's validity.
pub struct Expiration {
    /// In Unix seconds.
    pub at: i64,
    /// The clean rows whose validity ends then.
    pub rows: u64,
    cause: String,
}

impl Expiration {
    pub fn new(at: i64, result: &v1::PackedAnswer) -> Self {
        let list = |name| result.evidence.iter().find(|list| list.version > 0 && list.registry == name);
        let cause = match result.expiring_registry.as_deref().map(list) {
            Some(Some(list)) => format!("the {} of {} becomes too old", list_title(&list.registry), list.list_date),
            Some(None) if result.exemption.is_some() => "a business relationship or consent expires".into(),
            Some(None) => "a consent, business relationship or line type list expires".into(),
            None => "a list, business relationship or consent expires".into(),
        };
        Self { at, rows: 0, cause }
    }

    pub fn sentence(&self) -> String {
        format!("That is when {}, which affects {} of the clean rows.", self.cause, thousands(self.rows))
    }
}
