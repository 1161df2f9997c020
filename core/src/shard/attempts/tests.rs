use super::AttemptAction::*;
use super::*;
use crate::base::time::{DAY_MS, MINUTE_MS};

/// A number with a limit of 3 a day.
#[derive(Default)]
struct Number {
    log: AttemptLog,
    last_id: u64,
}

fn tags(brand: &str) -> CallTags {
    let mut options = TenantOptions::default();
    for declared in ["Acme", "Vale", "Harbor", "Other"] {
        options.brands.insert(declared);
    }
    CallTags::new(&options, [brand, ""], CallProfile::default())
}

impl Number {
    fn request(&mut self, action: AttemptAction, call_id: &str, brand: &str, at_ms: u64) -> AttemptRequest {
        self.last_id += 1;
        AttemptRequest {
            tenant: TenantId(1),
            number: "3055550100".parse().unwrap(),
            action,
            id: if let Report(_) = action { !at_ms } else { self.last_id },
            call: CallKey::new(call_id),
            at_ms,
            tags: tags(brand),
            limits: vec![Limit { max: 3, window_ms: DAY_MS, filter: tags(brand) }],
        }
    }

    fn send(&mut self, action: AttemptAction, call_id: &str, brand: &str, at_ms: u64) -> AttemptReply {
        let request = self.request(action, call_id, brand, at_ms);
        self.log.apply(&request)
    }

    fn used(&mut self, brand: &str) -> u32 {
        match self.send(Read, "", brand, DAY_MS / 2) {
            AttemptReply::Within { used, .. } | AttemptReply::Reached { used, .. } => used,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_fourth_attempt_waits_until_the_first_has_left_the_window() {
    let mut number = Number::default();
    for used in 1..=3 {
        assert_eq!(number.send(Reserve, "", "", u64::from(used) * MINUTE_MS), AttemptReply::Within { limit: 0, used });
    }
    let next_ms = MINUTE_MS + DIAL_TIME_MS + DAY_MS;
    assert_eq!(number.send(Reserve, "", "", next_ms - 1), AttemptReply::Reached { limit: 0, used: 3, next_ms });
    assert_eq!(number.send(Reserve, "", "", next_ms), AttemptReply::Within { limit: 0, used: 3 });
}

#[test]
fn only_a_retry_or_the_same_call_id_within_a_minute_reuses_a_reservation() {
    for (call_id, used) in [("c", 2), ("", 3), ("null", 3), ("${UNIQUEID}", 3), ("{9F1C-77A2}", 2)] {
        let mut number = Number::default();
        for at_ms in [0, MINUTE_MS - 1, MINUTE_MS] {
            let request = number.request(Reserve, call_id, "", at_ms);
            assert_eq!(number.log.apply(&request), number.log.apply(&request));
        }
        assert_eq!(number.used(""), used, "{call_id}");
    }
}

#[test]
fn an_attempt_without_a_brand_counts_for_every_brand() {
    let mut number = Number::default();
    for (call_id, brand) in [("", "Acme"), ("", "ACME, Inc."), ("", ""), ("c", "Vale"), ("c", "Harbor")] {
        number.send(Count, call_id, brand, 0);
    }
    assert_eq!(["acme", "Vale", "Other", ""].map(|brand| number.used(brand)), [4, 2, 2, 4]);
}

#[test]
fn only_declared_names_have_separate_counts() {
    let undeclared = |name| CallTags::new(&TenantOptions::default(), [name; 2], CallProfile::default());
    assert!(undeclared("Acme").overlaps(undeclared("Acne")));
    assert!(tags("Acme").overlaps(undeclared("Vale")) && tags("Acme").overlaps(tags("Acne")));
    assert!(!tags("Acme").overlaps(tags("Vale")));
}

#[test]
fn a_release_frees_only_its_own_reservation() {
    let mut number = Number::default();
    for minute in [0, 10] {
        number.send(Reserve, "lead", "", minute * MINUTE_MS);
    }
    let release = number.request(Release, "lead", "", 10 * MINUTE_MS);
    assert_eq!(number.log.apply(&release), AttemptReply::Applied(true));
    assert_eq!(number.send(Release, "lead", "", 10 * MINUTE_MS), AttemptReply::Applied(false));
    number.send(Reserve, "lead", "", 10 * MINUTE_MS + 1);
    assert_eq!((number.log.apply(&release), number.used("")), (AttemptReply::Applied(true), 2));
    // The call that was not dialed is the one that the limit refused.
    for minute in [20, 30] {
        number.send(Reserve, "lead", "", minute * MINUTE_MS);
    }
    assert_eq!((number.send(Release, "lead", "", 31 * MINUTE_MS), number.used("")), (AttemptReply::Applied(false), 3));
}

#[test]
fn a_reported_call_counts_once_and_cannot_be_released() {
    for (reserved, reported, at_ms, used) in [
        ("c", "c", 5 * MINUTE_MS, 1),
        ("c", "", 5_000, 1),
        ("", "c", 5_000, 1),
        ("c", "", 5 * MINUTE_MS, 2),
        ("d", "c", 5_000, 2),
    ] {
        let mut number = Number::default();
        number.send(Reserve, reserved, "", 0);
        for _ in 0..2 {
            number.send(Report(at_ms), reported, "", at_ms);
        }
        number.send(Release, reported, "", 6 * MINUTE_MS);
        assert_eq!(number.used(""), used, "{reserved} {reported} {at_ms}");
    }
}

#[test]
fn attempts_that_do_not_fit_block_the_number_until_they_expire() {
    let mut number = Number::default();
    for at_ms in 0..=MAX_ATTEMPTS as u64 {
        number.send(Count, "", "Acme", at_ms);
    }
    assert_eq!(number.log.attempts.len(), MAX_ATTEMPTS);
    assert_eq!(
        number.send(Reserve, "", "Vale", DAY_MS),
        AttemptReply::Reached { limit: 0, used: 0, next_ms: DAY_MS + DIAL_TIME_MS }
    );
}
