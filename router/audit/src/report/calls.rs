//! Holds calls against checks and opt-outs: pure.
//!
//! A check can count for a call if it was made in the 31 days before, for the call's brand and campaign or for any. The call's own
//! check, which has its call ID, comes first; otherwise the nearest in time counts. The call is a violation unless that check was
//! CLEAR and had not expired, and no opt-out was in force.

use std::cmp::Reverse;
use std::sync::Arc;

use dnc_core::suppression::Scope;
use dnc_proof::facts::Context;
use dnc_proto::v1;

use crate::archive::name::RecordId;
use crate::words::moment;

/// How long a check can count: 16 CFR 310.4(b)(3)(iv).
pub const WINDOW_DAYS: u16 = 31;
/// The violation of a call that has no check.
pub const UNCHECKED: &str = "unchecked";
/// A check so shortly after a call was before it: dialers count whole seconds, on clocks of their own.
const TOLERANCE_MS: u64 = 2_000;
/// Two reports of a call differ by less than this if only one of them has milliseconds.
const SAME_CALL_MS: u64 = 1_000;

/// All that a report knows of one number.
#[derive(Default)]
pub struct Number {
    pub calls: Vec<Call>,
    pub opt_outs: Vec<OptOut>,
}

pub struct Call {
    pub record: RecordId,
    pub at_ms: u64,
    pub call_id: Box<str>,
    pub by: Arc<Context>,
    pub checks: Candidates,
}

/// The checks that may count for a call, among those read so far.
#[derive(Clone, Copy, Default)]
pub struct Candidates {
    /// The nearest with the call's ID.
    own: Option<Check>,
    /// The nearest of the others.
    other: Option<Check>,
    /// The last of the others that was not after the call.
    before: Option<Check>,
}

#[derive(Clone, Copy)]
pub struct Check {
    pub record: RecordId,
    pub at_ms: u64,
    pub said: Said,
}

/// What a check has said.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Said {
    /// From this time on, one of its lists or exemptions has expired.
    Clear {
        stale_ms: u64,
    },
    Listed,
    Unknown,
}

/// An opt-out, or its removal: they come in any order.
pub struct OptOut {
    pub id: Box<str>,
    pub scope: Option<Scope>,
    pub from_ms: u64,
    pub until_ms: u64,
}

// === impl Number ===

impl Number {
    /// Takes a call. One that was reported twice is one.
    pub fn called(&mut self, call: Call) {
        let at = self.calls.partition_point(|known| known.at_ms + SAME_CALL_MS <= call.at_ms);
        let mut near = self.calls[at..].iter().take_while(|known| known.at_ms < call.at_ms + SAME_CALL_MS);
        if !near.any(|known| known.call_id == call.call_id) {
            self.calls.insert(self.calls.partition_point(|known| known.at_ms < call.at_ms), call);
        }
    }

    /// The opt-out of this id, of which nothing may be known yet.
    pub fn opt_out(&mut self, id: &str) -> &mut OptOut {
        let at = self.opt_outs.iter().position(|known| *known.id == *id).unwrap_or_else(|| {
            self.opt_outs.push(OptOut { id: id.into(), scope: None, from_ms: u64::MAX, until_ms: u64::MAX });
            self.opt_outs.len() - 1
        });
        &mut self.opt_outs[at]
    }

    /// Takes a check. If it is CLEAR while an opt-out stood: how long after that was asked for.
    pub fn checked(&mut self, check: Check, call_id: &str, by: &Context) -> Option<u64> {
        let first = self.calls.partition_point(|call| call.at_ms + TOLERANCE_MS < check.at_ms);
        let window = u64::from(WINDOW_DAYS) * 86_400_000;
        for call in self.calls[first..].iter_mut().take_while(|call| call.at_ms <= check.at_ms + window) {
            let fits = Scope::Brand(by.brand.clone()).holds_for(Some(&call.by.brand), None)
                && Scope::Campaign(by.campaign.clone()).holds_for(None, Some(&call.by.campaign));
            if fits {
                call.consider(check, call_id);
            }
        }
        let standing = self.standing(check.at_ms, by).filter(|_| matches!(check.said, Said::Clear { .. }));
        standing.map(|opt_out| check.at_ms - opt_out.from_ms).max()
    }

    /// Whether an opt-out stood at the time of a call.
    pub fn has_opted_out(&self, call: &Call) -> bool {
        self.standing(call.at_ms, &call.by).next().is_some()
    }

    /// What is wrong with a call, if anything is.
    pub fn violation(&self, call: &Call) -> Option<&'static str> {
        match call.check().map(|check| check.said) {
            None => Some(UNCHECKED),
            Some(Said::Listed) => Some("listed"),
            Some(Said::Unknown) => Some("unknown"),
            Some(Said::Clear { .. }) if self.has_opted_out(call) => Some("opted_out"),
            Some(Said::Clear { stale_ms }) => (call.at_ms >= stale_ms).then_some("stale"),
        }
    }

    fn standing<'a>(&'a self, at_ms: u64, by: &'a Context) -> impl Iterator<Item = &'a OptOut> {
        let holds = move |scope: &Scope| scope.holds_for(Some(&by.brand), Some(&by.campaign));
        let stands =
            move |one: &&OptOut| (one.from_ms..one.until_ms).contains(&at_ms) && one.scope.as_ref().is_some_and(holds);
        self.opt_outs.iter().filter(stands)
    }
}

// === impl Call ===

impl Call {
    fn consider(&mut self, check: Check, call_id: &str) {
        let has_both_ids = !call_id.is_empty() && !self.call_id.is_empty();
        let is_own = has_both_ids && *self.call_id == *call_id;
        if has_both_ids && !is_own && check.at_ms > self.at_ms {
            // It was made for a later call.
            return;
        }
        let rank = |check: Check| (check.at_ms.abs_diff(self.at_ms), Reverse(check.record));
        let nearer = |known: Option<Check>| known.filter(|known| rank(*known) < rank(check)).or(Some(check));
        let Candidates { own, other, before } = self.checks;
        self.checks = match is_own {
            true => Candidates { own: nearer(own), other, before },
            false if check.at_ms > self.at_ms => Candidates { own, other: nearer(other), before },
            false => Candidates { own, other: nearer(other), before: nearer(before) },
        };
    }

    /// The check that counts. The call's own does not if another found the number LISTED between it and the call.
    fn check(&self) -> Option<Check> {
        let Some(own) = self.checks.own else { return self.checks.other };
        let overrules = |other: &Check| other.said == Said::Listed && other.at_ms > own.at_ms;
        self.checks.before.filter(overrules).or(Some(own))
    }

    /// As a violation of this kind.
    pub fn shown(&self, number: u64, kind: &str) -> v1::Violation {
        v1::Violation {
            kind: kind.into(),
            phone_number: format!("+{number}"),
            called_at: moment(self.at_ms).to_string(),
            call_id: self.call_id.to_string(),
            call_record: self.record.to_string(),
            check_record: self.check().map(|check| check.record.to_string()).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALLED: u64 = 40 * 86_400_000;
    const CLEAR: Said = Said::Clear { stale_ms: u64::MAX };

    fn of_brand(brand: &str) -> Context {
        Context { brand: brand.into(), ..Context::default() }
    }

    fn call() -> Call {
        Call {
            record: RecordId(9, 0),
            at_ms: CALLED,
            call_id: "c".into(),
            by: Arc::new(of_brand("Acme")),
            checks: Candidates::default(),
        }
    }

    /// What becomes of a call for the brand Acme after these checks, each so long after it and for a brand.
    fn judged(mut number: Number, checks: &[(i64, &str, Said)]) -> Option<&'static str> {
        number.called(call());
        for (after, brand, said) in checks {
            let check = Check { record: RecordId(1, 0), at_ms: CALLED.saturating_add_signed(*after), said: *said };
            number.checked(check, "", &of_brand(brand));
        }
        number.violation(&number.calls[0])
    }

    #[test]
    fn the_nearest_fitting_check_decides() {
        let window = -31 * 86_400_000;
        for (checks, expected) in [
            (vec![], Some("unchecked")),
            (vec![(-5, "", CLEAR)], None),
            (vec![(window, "acme", CLEAR)], None),
            (vec![(window - 1, "", CLEAR)], Some("unchecked")),
            (vec![(900, "", CLEAR)], None),
            (vec![(9_000, "", CLEAR)], Some("unchecked")),
            (vec![(-5, "other", CLEAR)], Some("unchecked")),
            (vec![(-5, "", Said::Listed), (-9, "", CLEAR)], Some("listed")),
            (vec![(-9, "", Said::Listed), (-5, "", CLEAR), (9_000, "", Said::Listed)], None),
            (vec![(-5, "", Said::Listed), (900, "", CLEAR)], Some("listed")),
            (vec![(-5, "", Said::Unknown)], Some("unknown")),
            (vec![(-5, "", Said::Clear { stale_ms: CALLED })], Some("stale")),
        ] {
            assert_eq!(
                judged(Number::default(), &checks),
                expected,
                "{:?}",
                checks.iter().map(|c| c.0).collect::<Vec<_>>()
            );
        }
    }

    #[test]
    fn the_check_with_the_id_of_a_call_decides_unless_a_later_one_before_the_call_is_listed() {
        for (checks, expected) in [
            (vec![(-9_000, "c", CLEAR), (100, "", Said::Listed)], None),
            (vec![(-9_000, "c", Said::Listed), (100, "", CLEAR)], Some("listed")),
            (vec![(-9_000, "c", Said::Listed), (-5, "d", CLEAR)], Some("listed")),
            (vec![(-9_000, "c", CLEAR), (-5, "d", Said::Unknown)], None),
            (vec![(-9_000, "c", CLEAR), (-5_000, "d", Said::Listed), (100, "", CLEAR)], Some("listed")),
            (vec![(-9_000, "d", Said::Listed), (-5, "c", CLEAR)], None),
            (vec![(-9_000, "a scrub", CLEAR)], None),
            (vec![(100, "d", CLEAR)], Some("unchecked")),
        ] {
            let mut number = Number::default();
            number.called(call());
            for (after, call_id, said) in &checks {
                let check = Check { record: RecordId(1, 0), at_ms: CALLED.saturating_add_signed(*after), said: *said };
                number.checked(check, call_id, &Context::default());
            }
            let named: Vec<_> = checks.iter().map(|check| (check.0, check.1)).collect();
            assert_eq!(number.violation(&number.calls[0]), expected, "{named:?}");
        }
    }

    #[test]
    fn a_call_after_an_opt_out_is_a_violation_while_that_stands_for_its_brand() {
        for (scope, until_ms, expected) in [
            (Scope::Tenant, u64::MAX, Some("opted_out")),
            (Scope::Brand("ACME".into()), u64::MAX, Some("opted_out")),
            (Scope::Brand("other".into()), u64::MAX, None),
            (Scope::Tenant, CALLED - 1, None),
        ] {
            let mut number = Number::default();
            *number.opt_out("o") = OptOut { id: "o".into(), scope: Some(scope), from_ms: CALLED - 3, until_ms };
            assert_eq!(judged(number, &[(-5, "", CLEAR)]), expected);
        }
    }

    #[test]
    fn a_call_that_is_reported_twice_is_one() {
        let mut number = Number::default();
        [call(), Call { call_id: "d".into(), ..call() }, call()].into_iter().for_each(|call| number.called(call));
        assert_eq!(number.calls.len(), 2);
        number.called(Call { at_ms: CALLED + 750, ..call() });
        assert_eq!(number.calls.len(), 2, "with and without milliseconds");
        number.called(Call { at_ms: CALLED + 1_000, ..call() });
        assert_eq!(number.calls.len(), 3);
    }
}
