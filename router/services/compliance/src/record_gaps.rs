//! What the records of a period lack, as findings that a person can review.

use std::collections::BTreeSet;

use dnc_audit::convert::{comma_list, millis};
use dnc_clock::{DAY_MS, format_rfc3339, utc_date};
use dnc_proof::entry::{Gap, GapCause};
use dnc_proto::v1;

use crate::period::is_restore;
use crate::violations::review::{FindingId, Review, ReviewResult};

/// The records that may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissingRecords {
    /// A router's crash loses no call or change, because those are replicated before they are acknowledged.
    Checks,
    /// Opt-outs from after the period, which may be dated before its calls.
    LaterOptOuts,
    /// Calls that were cleared, and are in no call log. No result depends on them unless that log is missing.
    Calls {
        count: u64,
        is_log_missing: bool,
    },
    Any,
    /// None are missing, but this many opt-outs were entered late.
    Late(u64),
}

#[derive(Clone)]
pub struct RecordGap {
    pub id: FindingId,
    pub kind: &'static str,
    pub missing: MissingRecords,
    pub message: String,
    /// An earlier review does not count.
    pub last_change_ms: u64,
    pub review: Option<Review>,
}

fn format_second(ms: u64) -> String {
    format_rfc3339(ms / 1_000 * 1_000)
}

impl RecordGap {
    /// `identity` must be the same in every period.
    fn new(at_ms: u64, identity: &str, kind: &'static str, missing: MissingRecords, message: String) -> Self {
        let id = FindingId::new(at_ms, &format!("{kind} {identity}"));
        Self { id, kind, missing, message, last_change_ms: 0, review: None }
    }

    pub fn in_log(gap: &Gap, is_after_period: bool) -> Self {
        let missing = match gap.cause {
            GapCause::Silent | GapCause::Dropped => MissingRecords::Checks,
            GapCause::Lost if is_after_period => MissingRecords::LaterOptOuts,
            GapCause::Lost => MissingRecords::Any,
        };
        let identity = format!("{} {} {}", gap.run, millis(gap.from), gap.records_before);
        let times = [gap.from, gap.until.unwrap_or(gap.from)].map(millis);
        let [from, until] = times.map(format_second);
        let message = match gap.cause {
            GapCause::Silent => {
                format!("a server stopped abruptly at {from}, so its last records of scrubs may be missing")
            }
            _ if is_restore(gap) => {
                format!("the system was restored from a backup, so records from {from} to {until} may be missing")
            }
            _ => gap.to_string(),
        };
        Self::new(times[1], &identity, gap.cause.as_str(), missing, message)
    }

    pub fn closed_log([from_ms, until_ms]: [u64; 2], is_after_period: bool) -> Self {
        let missing = if is_after_period { MissingRecords::LaterOptOuts } else { MissingRecords::Any };
        let [from, until] = [from_ms, until_ms].map(format_second);
        Self::new(until_ms, &from, "closed", missing, format!("the audit log was closed from {from} to {until}"))
    }

    /// The log does not say whose records were erased, so one review covers all of a tenant's erasures so far.
    pub fn erasures(count: u64, log_start_ms: u64) -> Self {
        let message = format!("records were erased on request: {count} in all periods");
        Self::new(log_start_ms, &count.to_string(), "erased", MissingRecords::Any, message)
    }

    pub fn unreported_calls(count: u64, last_check_ms: u64, is_log_missing: bool) -> Self {
        let last = format_second(last_check_ms);
        let message = format!("calls that were cleared, but are in no call log: {count}, the last at {last}");
        let (day, missing) = ((last_check_ms / DAY_MS).to_string(), MissingRecords::Calls { count, is_log_missing });
        Self { last_change_ms: last_check_ms, ..Self::new(last_check_ms, &day, "unreported", missing, message) }
    }

    /// No call was reported from `start_ms` until the day `next_day_ms`, if any. A review must be later than `due_ms`.
    pub fn pause(start_ms: u64, next_day_ms: Option<u64>, due_ms: u64, is_log_missing: bool) -> Self {
        let until = next_day_ms.map_or("on".into(), |ms| format!("to {}", utc_date(ms - 1)));
        let message =
            format!("no calls were reported from {} {until} (UTC), so a call log may be missing", utc_date(start_ms));
        let missing = MissingRecords::Calls { count: 1, is_log_missing };
        Self { last_change_ms: due_ms, ..Self::new(start_ms, &start_ms.to_string(), "no_calls", missing, message) }
    }

    /// `examples` are some of their numbers.
    pub fn late_opt_outs(count: u64, last_added_ms: u64, examples: &BTreeSet<u64>) -> Self {
        let message = format!(
            "opt-outs were entered on {} (UTC), more than 14 days after their requests: {count}, such as {}",
            utc_date(last_added_ms),
            comma_list(examples.iter().map(|number| format!("+{number}")))
        );
        let day = (last_added_ms / DAY_MS).to_string();
        let gap = Self::new(last_added_ms, &day, "late_opt_outs", MissingRecords::Late(count), message);
        Self { last_change_ms: last_added_ms, ..gap }
    }

    pub fn label(&self) -> &'static str {
        match self.missing {
            MissingRecords::Checks => "A crash or an overload lost some records of scrubs",
            MissingRecords::Late(_) => "Opt-outs entered more than 14 days late",
            _ if self.kind == "no_calls" => "A week or more without a reported call",
            MissingRecords::Calls { .. } => "Calls that were cleared, but are in no call log",
            _ if self.kind == "erased" => "Records erased on request",
            MissingRecords::LaterOptOuts => "A later gap in the audit log",
            MissingRecords::Any => "A gap in the audit log",
        }
    }

    pub fn review_result(&self) -> Option<ReviewResult> {
        self.review.as_ref().filter(|review| review.at_ms >= self.last_change_ms).map(|review| review.result)
    }

    pub fn to_proto(&self, needs_review: bool) -> v1::RecordGap {
        let review =
            |review: &Review| v1::FindingReview { reopened: self.review_result().is_none(), ..review.to_proto() };
        v1::RecordGap {
            finding_id: self.id.to_string(),
            kind: self.kind.into(),
            message: self.message.clone(),
            needs_review,
            review: self.review.as_ref().map(review),
        }
    }
}
