//! Types and helpers shared by the printable pages in `templates/`. The templates escape every value, and load no
//! external resources.

use dnc_core::base::digits::thousands;

/// Status labels that stand out even when printed in black and white.
pub const NOT_MET: &str = "NOT MET";
pub const UNDETERMINED: &str = "cannot be determined";

pub const REQUESTS_NOT_ENTERED: &str = "Requests not to be called that got no opt-out within 14 days";
pub const DISMISSED_REQUESTS: &str = "Requests not to be called that were dismissed as misread, and never entered";
pub const UNREAD_NOTES: &str =
    "Notes and unknown dispositions in call logs or consent files that no one has confirmed reading";

/// One table of a page.
pub struct Table {
    /// The heading above the table.
    pub title: &'static str,
    /// The column headers.
    pub head: &'static [&'static str],
    /// The cells, by row. There is at least one row.
    pub rows: Vec<Vec<String>>,
}

/// The box at the top of a page.
pub struct Summary {
    /// The CSS class: `bad` (a violation), `doubt` (a warning or an undetermined result) or empty.
    pub class: &'static str,
    pub lines: Vec<String>,
}

pub fn is_time(cell: &str) -> bool {
    cell.parse::<jiff::Timestamp>().is_ok() || cell.parse::<jiff::civil::Date>().is_ok()
}

/// Formats the call totals for a page's summary.
pub fn call_counts(calls: u64, violations: u64, undetermined: u64) -> String {
    let [calls, violations, undetermined, clear] =
        [calls, violations, undetermined, calls - violations - undetermined].map(thousands);
    format!(
        "Calls reported: {calls}. Violations: {violations}. Cannot be determined: {undetermined}. CLEAR and scrubbed: {clear}."
    )
}

pub fn log_coverage(start: &str, end: &str) -> String {
    format!("The audit log covers {start} to {end}. It cannot show what was called or checked at any other time.")
}

/// A reason for LISTED or a cause of UNKNOWN, as a clause about the number.
pub fn describe_reason(name: &str) -> &str {
    match name {
        "consumer_opt_out" => "the consumer had asked not to be called",
        "internal_suppression" => "the company had put it on its internal DNC list",
        "litigation_list" => "it was on a litigator list",
        "matched_suppression_rule" => "it matched one of the company's blocking rules",
        "state_dnc_registry" => "it was on a state DNC list",
        "federal_dnc_registry" => "it was on the National DNC list",
        "wireless_list" => "it was on a wireless list",
        "partner_list" => "it was on a partner's list",
        "not_covered" => "no current subscription or list covered its area code",
        "stale" => "a required list was too old",
        "unavailable" => "a part of the system was unavailable",
        "restored" => "the system had been restored or recovered, and that was not confirmed yet",
        "outside_hours" => "it was outside the calling hours",
        "state_rules" => "a state's rules did not allow the call",
        "attempt_limit" => "it had reached an attempt limit, or its count was not known",
        "no_consent" => "the consent that the call needed was not on record",
        other => other,
    }
}

/// A sentence about the company's current FTC subscription; empty if nothing is known of it.
pub fn ftc_subscription(account_number: &str, last_day: Option<jiff::civil::Date>) -> String {
    let account = (!account_number.is_empty()).then(|| format!("account number {account_number}"));
    let end = last_day.map(|day| format!("last day {}", day.strftime("%B %-d, %Y")));
    let parts = Vec::from_iter(account.into_iter().chain(end));
    if parts.is_empty() { String::new() } else { format!(" Current FTC subscription: {}.", parts.join(", ")) }
}
