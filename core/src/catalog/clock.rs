//! Detects a clock that jumps ahead, so that the jump does not delete data. Needs feature level 5.
//!
//! Routers report the time every hour. A time more than a day after the last report is a jump, or a long downtime,
//! which looks the same. Opt-outs and audit records do not expire until an operator confirms the time or the clock is
//! corrected. Attempt limits wait too, but for them a second source of time suffices. Reports also start the catalog's undo history, which needs a timestamp.

use serde::{Deserialize, Serialize};

use super::{Catalog, CatalogRejection, Decision};
use crate::base::release::{LEVEL_5, LEVEL_7};
use crate::base::time::{DAY_MS, HOUR_MS};

/// The longest step that is not a jump.
const MAX_STEP_MS: u64 = DAY_MS;
/// The longest step before the first report, measured from the last list import.
const MAX_FIRST_STEP_MS: u64 = 366 * DAY_MS;
/// How long opt-outs, audit records and their encryption keys are kept after a jump is confirmed, in case that was a
/// mistake.
pub const GRACE_MS: u64 = 7 * DAY_MS;

/// The state of clock jump detection. Times are in Unix milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClockRecord {
    /// The last time that was accepted; 0 before the first.
    pub seen_ms: u64,
    /// The end of the grace period after the last confirmed jump.
    pub grace_until_ms: u64,
    /// During an unconfirmed jump, the last time that a second source confirmed, or that followed one without a jump.
    /// Needs feature level 7.
    #[serde(skip_serializing_if = "crate::codec::is_default")]
    pub attested_ms: u64,
}

impl ClockRecord {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn is_attested(&self, now_ms: u64) -> bool {
        self.attested_ms > 0 && now_ms.saturating_sub(self.attested_ms) <= MAX_STEP_MS
    }

    /// Whether a report would move the attested time.
    fn follows_attested(&self, now_ms: u64) -> bool {
        self.is_attested(now_ms) && self.attested_ms.abs_diff(now_ms) > HOUR_MS
    }
}

impl Catalog {
    /// The last trusted time, if `now_ms` is far enough ahead of it to be a jump.
    pub fn clock_jump_from(&self, now_ms: u64) -> Option<u64> {
        let last_import_ms = || {
            let versions = self.registries.values().flat_map(|registry| registry.versions.values());
            versions.map(|version| version.started_ms).max().filter(|ms| *ms > 0)
        };
        let (last_ms, max_step_ms) = match self.clock.seen_ms {
            0 => (last_import_ms()?, MAX_FIRST_STEP_MS),
            seen_ms => (seen_ms, MAX_STEP_MS),
        };
        (self.level >= LEVEL_5 && now_ms.saturating_sub(last_ms) > max_step_ms).then_some(last_ms)
    }

    /// Whether the time is certain enough for attempt limits, which a clock that is ahead would lift.
    pub fn can_count_attempts(&self, now_ms: u64) -> bool {
        self.clock_jump_from(now_ms).is_none() || self.clock.is_attested(now_ms)
    }

    /// The time up to which opt-outs may expire. Nothing expires during a restore or a grace period, or while the
    /// cluster is upgrading to the feature level that detects jumps.
    pub fn trusted_ms(&self, now_ms: u64) -> u64 {
        let is_upgrading = self.level < LEVEL_5 && self.next_level().is_some();
        if is_upgrading || self.restoring.is_some() {
            return 0;
        }
        Some(self.clock_jump_from(now_ms).unwrap_or(now_ms)).filter(|ms| *ms >= self.clock.grace_until_ms).unwrap_or(0)
    }

    /// Whether audit records may be deleted at this time.
    pub fn may_delete_records(&self, now_ms: u64) -> bool {
        self.trusted_ms(now_ms) == now_ms
    }

    /// Whether reporting `now_ms` would change the catalog.
    pub fn needs_clock_report(&self, now_ms: u64) -> bool {
        let is_due = match self.clock_jump_from(now_ms) {
            None => self.clock.seen_ms.abs_diff(now_ms) > HOUR_MS,
            Some(_) => self.clock.follows_attested(now_ms),
        };
        self.level >= LEVEL_5 && self.restoring.is_none() && (is_due || self.history_needs_restart(now_ms))
    }

    /// Notes that a predecessor may have served until now, which is at most an hour after the last report.
    pub(super) fn note_cutover(&mut self) {
        if self.level >= crate::base::release::LEVEL_6 && self.clock.seen_ms > 0 {
            self.predecessors.served_until_ms = self.clock.seen_ms + HOUR_MS;
        }
    }

    fn history_needs_restart(&self, now_ms: u64) -> bool {
        self.audit.log.is_some() && self.history.needs_restart(now_ms)
    }

    pub(super) fn attest_clock(&mut self, now_ms: u64) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_7)?;
        if !self.can_count_attempts(now_ms) {
            self.clock.attested_ms = now_ms;
            self.revision += 1;
        }
        Ok(Decision::Done { revision: self.revision })
    }

    pub(super) fn observe_clock(&mut self, now_ms: u64, confirm: bool) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_5)?;
        let (before, restart_history) = (self.clock, self.history_needs_restart(now_ms));
        if self.clock_jump_from(now_ms).is_some() {
            if confirm {
                self.clock =
                    ClockRecord { seen_ms: now_ms, grace_until_ms: now_ms.saturating_add(GRACE_MS), attested_ms: 0 };
            } else if self.clock.follows_attested(now_ms) {
                self.clock.attested_ms = now_ms;
            }
        } else if self.clock.seen_ms.abs_diff(now_ms) > HOUR_MS {
            // A step backward is accepted too: it deletes nothing, and the next jump is measured from it.
            let grace_until_ms = self.clock.grace_until_ms.min(now_ms.saturating_add(GRACE_MS));
            self.clock = ClockRecord { seen_ms: now_ms, grace_until_ms, attested_ms: 0 };
        }
        if restart_history {
            self.history.restart(Some(now_ms));
        }
        self.revision += u64::from(restart_history || self.clock != before);
        Ok(Decision::Done { revision: self.revision })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Change;
    use crate::catalog::testing::bootstrapped;

    const NOW: u64 = 20_000 * DAY_MS;
    const LATER: u64 = NOW + 2_200 * DAY_MS;

    fn catalog_after(reports: &[(u64, bool)]) -> Catalog {
        let mut catalog = Catalog { level: LEVEL_5, ..bootstrapped() };
        for &(now_ms, confirm) in reports {
            catalog.apply(Change::ObserveClock { now_ms, confirm });
        }
        catalog
    }

    #[test]
    fn jump_is_untrusted_until_clock_is_corrected() {
        let catalog = catalog_after(&[(NOW, false), (LATER, false), (LATER + 2 * HOUR_MS, false)]);
        assert_eq!((catalog.trusted_ms(LATER), catalog.may_delete_records(LATER)), (NOW, false));
        assert!(!catalog.needs_clock_report(LATER) && catalog.may_delete_records(NOW + HOUR_MS));
    }

    #[test]
    fn after_a_confirmation_opt_outs_and_records_get_a_grace_period() {
        let days = (1..=7).map(|day| (LATER + day * DAY_MS, false));
        let reports: Vec<_> = [(NOW, false), (LATER, true)].into_iter().chain(days).collect();
        let confirmed = catalog_after(&reports[..2]);
        assert_eq!((confirmed.trusted_ms(LATER), confirmed.may_delete_records(LATER)), (0, false));
        assert!(catalog_after(&reports).may_delete_records(LATER + GRACE_MS));
    }

    #[test]
    fn a_second_source_resumes_attempt_limits_until_the_next_jump_but_no_expiry() {
        let mut catalog = Catalog { level: LEVEL_7, ..catalog_after(&[(NOW, false)]) };
        assert!(!catalog.can_count_attempts(LATER));
        catalog.apply(Change::AttestClock { now_ms: LATER, source: "ntp".into() });
        for now_ms in (1..=5).map(|day| LATER + day * DAY_MS) {
            assert!(catalog.can_count_attempts(now_ms) && catalog.needs_clock_report(now_ms));
            catalog.apply(Change::ObserveClock { now_ms, confirm: false });
            assert_eq!((catalog.trusted_ms(now_ms), catalog.may_delete_records(now_ms)), (NOW, false));
        }
        assert!(!catalog.can_count_attempts(LATER + 9 * DAY_MS));
    }

    #[test]
    fn a_wrong_confirmation_does_not_disable_the_protection() {
        let catalog = catalog_after(&[(NOW, false), (LATER, true), (NOW + DAY_MS, false)]);
        assert_eq!(catalog.clock_jump_from(LATER), Some(NOW + DAY_MS));
    }
}
