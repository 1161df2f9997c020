//! Validates the responses that clients received against the audit archive's records. Does no I/O.
//!
//! A gap is a period for which the audit log reports that a router's records may be missing.
//!
//! *Findings* are the results of validating a workload's responses, including any violations.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, anyhow, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_proto::v1::{AuditGap, AuditRecord, Suppression};
use dnc_tests::history::{Event, Operation, WriteOutcome};
use jiff::{SignedDuration, Timestamp};

use crate::workloads::Validation;

/// The tolerated difference between cluster time and the clients' clock.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_millis(100);

/// A client with no response for this long before the end of the run has not recovered.
const MAX_SILENCE: SignedDuration = SignedDuration::from_secs(4);

const ADDED: &str = "opt_out_added";
const REMOVED: &str = "opt_out_removed";

/// A check that returned a definite verdict.
#[derive(Clone, Debug)]
pub struct CompletedCheck {
    /// Unique to this check.
    pub call_id: String,
    pub number: PhoneNumber,
    /// CLEAR or LISTED.
    pub verdict: Verdict,
    /// When the request was sent.
    pub sent_at: Timestamp,
    /// When the response arrived.
    pub received_at: Timestamp,
    /// Whether any check has failed since the previous completed one, as happens while the router is down.
    pub follows_error: bool,
}

/// Verifies that each check has exactly one matching record, and that every client got responses until `end`.
/// Consecutive checks may lack records if a gap starts where they do. A gap extends at most until its router exits.
pub fn verify_checks(
    clients: &[Vec<CompletedCheck>],
    end: Timestamp,
    records: &[AuditRecord],
    gaps: &[AuditGap],
) -> Validation {
    let mut by_call: BTreeMap<&str, Vec<&AuditRecord>> = BTreeMap::new();
    records.iter().for_each(|record| by_call.entry(&record.call_id).or_default().push(record));
    let mut validation = Validation::default();
    for completed in clients {
        let router = completed.iter().find_map(|check| Some(&by_call.get(check.call_id.as_str())?[0].router));
        let gaps = || gaps.iter().filter(|gap| Some(&gap.router) == router);
        // `since` is the earliest allowed start of a gap that covers the next check.
        let (mut since, mut last_response) = (Timestamp::MIN, Timestamp::MIN);
        for check in completed {
            let CompletedCheck { verdict, sent_at, received_at, .. } = *check;
            since = if check.follows_error { last_response } else { since };
            last_response = received_at + MAX_CLOCK_SKEW;
            if let Some(records) = by_call.get(check.call_id.as_str()) {
                since = sent_at - MAX_CLOCK_SKEW;
                validation.record(1, verify_record(check, records));
            } else {
                let gap = gaps().find(|gap| gap_covers(gap, since, check));
                validation.record(1, gap.map(drop).ok_or_else(|| anyhow!("{verdict} at {received_at} has no record")));
            }
        }
        if last_response < end - MAX_SILENCE {
            validation.record(1, Err(anyhow!("a client got no response from {last_response} until the end, at {end}")));
        }
    }
    validation
}

fn verify_record(check: &CompletedCheck, records: &[&AuditRecord]) -> Result<()> {
    let CompletedCheck { number, verdict, received_at, .. } = check;
    let [record] = records else { return Err(anyhow!("{verdict} at {received_at} has {} records", records.len())) };
    let is_same = record.phone_number == number.to_string() && record.verdict == verdict.to_string();
    ensure!(is_same, "{verdict} at {received_at} does not match its record {}", record.id);
    Ok(())
}

fn gap_covers(gap: &AuditGap, since: Timestamp, missing: &CompletedCheck) -> bool {
    let time = |text: &String| text.parse::<Timestamp>().ok();
    time(&gap.from).is_some_and(|from| (since..=missing.received_at + MAX_CLOCK_SKEW).contains(&from))
        && gap.until.as_ref().is_none_or(|until| time(until) >= Some(missing.sent_at - MAX_CLOCK_SKEW))
}

/// Verifies that there is a record for every acknowledged opt-out and removal in `history`, and for every active entry,
/// no matter which client added it. No event may be recorded twice for one entry.
pub fn verify_changes(history: &[Event], active: &[Suppression], records: &[AuditRecord]) -> Validation {
    let (mut validation, mut seen) = (Validation::default(), BTreeSet::new());
    let mut unmatched: BTreeMap<(String, &str), usize> = BTreeMap::new();
    for record in records.iter().filter(|record| [ADDED, REMOVED].contains(&record.event.as_str())) {
        if seen.insert((&record.phone_number, record.event.as_str(), record.details.get("entry_id"))) {
            *unmatched.entry((record.phone_number.clone(), &record.event)).or_default() += 1;
        } else {
            validation.record(1, Err(anyhow!("record {} duplicates an entry's {} event", record.id, record.event)));
        }
    }
    for Suppression { phone_number, suppression_id, .. } in active {
        let record = seen.get(&(phone_number, ADDED, Some(suppression_id)));
        validation
            .record(1, record.map(drop).ok_or_else(|| anyhow!("entry {suppression_id} is active but has no record")));
    }
    // If an opt-out was never acknowledged, its removal may have been a no-op.
    let mut suppressed = BTreeSet::new();
    for event in history {
        let kind = match event.operation {
            Operation::Suppress(WriteOutcome::Acknowledged) => {
                suppressed.insert(event.number);
                ADDED
            }
            Operation::Remove(WriteOutcome::Acknowledged) if suppressed.remove(&event.number) => REMOVED,
            _ => continue,
        };
        let unmatched = unmatched.get_mut(&(event.number.to_string(), kind)).filter(|unmatched| **unmatched > 0);
        let matched = unmatched.map(|unmatched| *unmatched -= 1);
        validation.record(1, matched.ok_or_else(|| anyhow!("{kind} at {} has no record", event.ended)));
    }
    validation
}

#[cfg(test)]
mod tests {
    use dnc_tests::history::Moment;
    use dnc_tests::numbers::number;

    use super::*;

    fn second(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).expect("the timestamp should be valid")
    }

    /// One client with one check per second. Its router restarts before the last check.
    fn sample_checks() -> Vec<Vec<CompletedCheck>> {
        let check = |seconds: i64| CompletedCheck {
            call_id: seconds.to_string(),
            number: number(212, 150),
            verdict: Verdict::Clear,
            sent_at: second(seconds),
            received_at: second(seconds),
            follows_error: seconds == 5,
        };
        vec![(0..6).map(check).collect()]
    }

    fn record(call: &i64) -> AuditRecord {
        let (phone_number, call_id) = (number(212, 150).to_string(), call.to_string());
        AuditRecord { phone_number, call_id, verdict: "CLEAR".into(), router: "a".into(), ..AuditRecord::default() }
    }

    fn count_violations(recorded: &[i64], gaps: &[(&str, i64)]) -> usize {
        let gap = |(router, from): &(&str, i64)| AuditGap {
            router: (*router).into(),
            from: second(*from).to_string(),
            ..AuditGap::default()
        };
        let (records, gaps): (Vec<_>, Vec<_>) = (recorded.iter().map(record).collect(), gaps.iter().map(gap).collect());
        verify_checks(&sample_checks(), second(6), &records, &gaps).violations
    }

    #[test]
    fn missing_records_need_a_gap_with_matching_router_and_start() {
        assert_eq!(count_violations(&[0, 1, 2, 3, 4, 5], &[]), 0);
        assert_eq!(count_violations(&[0, 1, 2, 5], &[("a", 2)]), 0);
        for gaps in [&[][..], &[("b", 2)], &[("a", 1)], &[("a", 5)]] {
            assert_eq!(count_violations(&[0, 1, 2, 5], gaps), 2, "{gaps:?}");
        }
        assert_eq!(count_violations(&[0, 2, 3, 5], &[("a", 0)]), 1, "an open-ended gap must not cover later losses");
        assert_eq!(count_violations(&[0, 1, 2], &[("a", 2)]), 1, "a gap must not extend past a router restart");
    }

    #[test]
    fn detects_duplicate_or_mismatched_record() {
        assert_eq!(count_violations(&[0, 1, 2, 3, 3, 4, 5], &[]), 1);
        let mut records: Vec<_> = [0, 1, 2, 3, 4, 5].iter().map(record).collect();
        records[2].verdict = "LISTED".into();
        assert_eq!(verify_checks(&sample_checks(), second(6), &records, &[]).violations, 1);
    }

    #[test]
    fn detects_client_that_stops_getting_responses() {
        let records: Vec<_> = [0, 1, 2, 3, 4, 5].iter().map(record).collect();
        assert_eq!(verify_checks(&sample_checks(), second(20), &records, &[]).violations, 1);
    }

    #[test]
    fn detects_missing_or_duplicate_change_record() {
        let number = number(212, 150);
        let event = |operation| Event { client: 0, number, started: Moment(0), ended: Moment(1), operation };
        let (acked, unknown) = (WriteOutcome::Acknowledged, WriteOutcome::Unknown);
        let history = [
            Operation::Suppress(acked),
            Operation::Remove(acked),
            Operation::Suppress(unknown),
            Operation::Remove(acked),
        ];
        let violations = |events: &[&str]| {
            let record = |event: &&str| AuditRecord { event: (*event).into(), ..record(&0) };
            verify_changes(&history.clone().map(event), &[], &events.iter().map(record).collect::<Vec<_>>()).violations
        };
        assert_eq!(violations(&[ADDED, REMOVED]), 0);
        assert_eq!([violations(&[ADDED]), violations(&[REMOVED]), violations(&[ADDED, REMOVED, ADDED])], [1; 3]);
        assert_eq!(verify_changes(&[], &[Suppression::default()], &[]).violations, 1, "an active entry needs a record");
    }
}
