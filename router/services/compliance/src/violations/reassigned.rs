//! Decides whether a number may already have changed hands when a call relied on its exemption.

use dnc_audit::convert::{self, midnight_ms};
use dnc_core::optouts::reassigned::{AnswerKind, ReassignedAnswer, next_refresh};

/// Reads an answer from the details of its audit record.
pub fn parse_answer<'a>(detail: impl Fn(&str) -> &'a str) -> Option<ReassignedAnswer> {
    Some(ReassignedAnswer {
        answered_on: detail("answered_on").parse().ok()?,
        since: detail("since").parse().ok()?,
        kind: AnswerKind::parse(detail("answer"))?,
        import: detail("import_id").parse().ok(),
        is_undone: !detail(convert::UNDONE).is_empty(),
    })
}

/// Whether a disconnection that was first entered after a call may have preceded it, and no `no` covers the call's time.
/// Each answer comes with the time at which it was entered.
///
/// A current `no` covers a call because a disconnected number is not reassigned for 45 days: 47 CFR 52.15(f)(1)(ii).
pub fn may_be_reassigned(answers: &[(u64, ReassignedAnswer)], at_ms: u64) -> bool {
    let is_undone =
        |answer: &ReassignedAnswer| answers.iter().any(|(_, other)| other.is_undone && other.import == answer.import);
    let valid = || answers.iter().filter(|(_, answer)| !is_undone(answer));
    let disconnections = || valid().filter(|(_, answer)| answer.kind.ends_exemptions());
    let known_since =
        disconnections().filter(|(entered_ms, _)| *entered_ms <= at_ms).map(|(_, answer)| answer.since).max();
    disconnections().any(|(_, yes)| {
        let covers_call = |(_, no): &(u64, ReassignedAnswer)| {
            (no.kind, yes.kind) == (AnswerKind::No, AnswerKind::Yes)
                && no.since <= yes.since
                && next_refresh(no.answered_on) <= yes.answered_on
                && at_ms < midnight_ms(next_refresh(no.answered_on))
        };
        known_since < Some(yes.since) && midnight_ms(yes.since) <= at_ms && !valid().any(covers_call)
    })
}
