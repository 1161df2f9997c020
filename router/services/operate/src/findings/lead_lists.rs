//! Findings about lead lists in use: checks that fail or are late, and blocked numbers that the dialer does not have.

use dnc_clock::DAY_MS;
use dnc_core::base::digits::thousands;
use dnc_core::base::ids::TenantId;
use dnc_core::number::privacy::masked;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Severity::{Info, Warning};
use super::{Finding, FindingInputs, format_days};

/// Longer than a long weekend.
const MAX_WAIT_DAYS: u64 = 4;
/// Longer than the first check of the largest list.
const FIRST_CHECK_MS: u64 = 30 * 60_000;

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let of_tenant = |(tenant, lists): &(TenantId, Option<v1::LeadLists>)| {
        let lists = lists.as_ref();
        let findings =
            [unchecked(inputs, lists), lists.and_then(|it| newly_blocked(it, inputs.now_ms)), lists.and_then(to_pause)];
        let tenant = Some(*tenant);
        findings.into_iter().flatten().map(move |finding| finding.with_subject(tenant, ""))
    };
    inputs.lead_lists.iter().flat_map(of_tenant).collect()
}

/// `lists` is `None` if they could not be read.
fn unchecked(inputs: &FindingInputs<'_>, lists: Option<&v1::LeadLists>) -> Option<Finding> {
    let mut severity = Warning;
    let message = match lists {
        None => "it is not known whether the lead lists in use were checked".to_owned(),
        Some(lists) => {
            let mut late = lists.lists.iter().filter(|list| list.state != "current");
            if late.clone().all(|list| is_starting(list, inputs.now_ms)) {
                severity = Info;
            }
            let (first, others) = (late.next()?, late.count());
            let name = masked(&first.file_name, inputs.catalog.log_key());
            let more = if others > 0 { format!(" and {others} more") } else { String::new() };
            format!("your dialer may call blocked numbers in the lead list {name}{more}: {}", first.problem)
        }
    };
    // Reference: The check of a lead list in use has failed or is overdue, so its dialer may call blocked numbers.
    Some(Finding::new(severity, reason!("lead_list_unchecked"), message, "see each list's problem: dnc leads list"))
}

/// Whether a list's first check is probably still running.
fn is_starting(list: &v1::LeadList, now_ms: u64) -> bool {
    let is_recent = |since: jiff::Timestamp| now_ms.abs_diff(since.as_millisecond().unsigned_abs()) < FIRST_CHECK_MS;
    list.state == "overdue" && list.checked_at.is_empty() && list.in_use_since.parse().is_ok_and(is_recent)
}

fn newly_blocked(lists: &v1::LeadLists, now_ms: u64) -> Option<Finding> {
    let since: jiff::Timestamp = lists.blocked_since.parse().ok()?;
    let (count, days) = (lists.newly_blocked, now_ms.saturating_sub(since.as_millisecond().unsigned_abs()) / DAY_MS);
    let numbers = if count == 1 {
        "1 newly blocked number is".into()
    } else {
        format!("{} newly blocked numbers are", thousands(count))
    };
    let (severity, age) = match days {
        ..MAX_WAIT_DAYS => (Info, String::new()),
        _ => (Warning, format!(", the oldest for {}", format_days(days as i64))),
    };
    Some(Finding::new(
        severity,
        // Reference: Numbers of the lead lists in use became blocked; add them to the dialer's DNC list, and confirm
        // that download.
        reason!("leads_newly_blocked", count),
        format!("{numbers} waiting to be added to your dialer's DNC list{age}"),
        "import the file of this command, and then confirm it: dnc leads blocked FILE",
    ))
}

/// Attempt limits and expiring consents cause this on ordinary days, and an expired list has its own finding.
fn to_pause(lists: &v1::LeadLists) -> Option<Finding> {
    let count = Some(lists.unknown).filter(|count| *count > 0)?;
    let numbers = if count == 1 { "1 number".into() } else { format!("{} numbers", thousands(count)) };
    Some(Finding::new(
        Info,
        // Reference: Numbers of the lead lists in use are UNKNOWN; pause them in the dialer.
        reason!("leads_to_pause", count),
        format!(
            "pause {numbers} in your dialer: an expired list, an unconfirmed restore, or a consent, state or attempt rule forbids calls for now"
        ),
        "download them: dnc leads unknown FILE",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_first_check_is_late_only_after_half_an_hour() {
        let list =
            v1::LeadList { state: "overdue".into(), in_use_since: dnc_clock::format_rfc3339(0), ..Default::default() };
        assert_eq!([1, FIRST_CHECK_MS].map(|now_ms| is_starting(&list, now_ms)), [true, false]);
        assert!(!is_starting(&v1::LeadList { state: "failed".into(), ..list }, 1));
    }

    #[test]
    fn blocked_numbers_become_a_warning_after_a_long_weekend() {
        let lists =
            v1::LeadLists { newly_blocked: 2, blocked_since: dnc_clock::format_rfc3339(0), ..Default::default() };
        let severity = |days| newly_blocked(&lists, days * DAY_MS).unwrap().severity;
        assert_eq!([3, 4].map(severity), [Info, Warning]);
        assert!(newly_blocked(&v1::LeadLists::default(), 0).is_none());
    }
}
