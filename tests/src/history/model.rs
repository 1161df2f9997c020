//! A minimal model of a correct cluster. It generates histories that the checker must accept.
//!
//! Each operation takes effect atomically. If the client received a response, that happens between the operation's
//! start and end. An operation with an unknown outcome takes effect at any time after its start, or never.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::verdict::{Cause, Verdict};
use proptest::prelude::*;

use super::event::{Event, GroundTruth, Moment, Operation, WriteOutcome};

/// Longer than any of the model's checks takes.
pub const DEADLINE: Duration = Duration::from_nanos(1_000);

/// A client operation whose result the model has yet to determine.
#[derive(Clone, Copy, Debug)]
pub struct PlannedOperation {
    number: usize,
    action: Action,
    started: u64,
    duration: u64,
    /// When the operation takes effect, as a percentage of its duration.
    effect_percent: u64,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Check,
    Suppress,
    Remove,
    /// The client never learns the outcome. The write takes effect after this delay, or never if it is `None`.
    UnknownSuppress(Option<u64>),
    UnknownRemove(Option<u64>),
    RejectedSuppress,
}

/// The model's 4 numbers: 1 listed, 2 covered but not listed, and 1 not covered by any list.
pub fn numbers() -> Vec<PhoneNumber> {
    ["2015550100", "2015550101", "2015550102", "3035550100"]
        .iter()
        .map(|text| PhoneNumber::parse(text).expect("valid number"))
        .collect()
}

/// The model's list data.
pub fn ground_truth() -> GroundTruth {
    GroundTruth { listed: [numbers()[0]].into(), covered: [Area::nanp(201).expect("valid area code")].into() }
}

/// A strategy for arbitrary sequences of operations.
pub fn plans() -> impl Strategy<Value = Vec<PlannedOperation>> {
    let action = prop_oneof![
        6 => Just(Action::Check),
        3 => Just(Action::Suppress),
        2 => Just(Action::Remove),
        1 => proptest::option::of(0u64..2_000).prop_map(Action::UnknownSuppress),
        1 => proptest::option::of(0u64..2_000).prop_map(Action::UnknownRemove),
        1 => Just(Action::RejectedSuppress),
    ];
    let plan = (0usize..4, action, 0u64..2_000, 2u64..400, 1u64..100).prop_map(
        |(number, action, started, duration, effect_percent)| PlannedOperation {
            number,
            action,
            started,
            duration,
            effect_percent,
        },
    );
    proptest::collection::vec(plan, 0..80)
}

/// Executes the operations. Returns the history, and a final sweep that checks every number.
pub fn run(plans: &[PlannedOperation]) -> (Vec<Event>, Vec<Event>) {
    let truth = ground_truth();
    let numbers = numbers();
    let mut by_effect_time: Vec<(u64, &PlannedOperation)> =
        plans.iter().filter_map(|p| Some((p.effect_time()?, p))).collect();
    by_effect_time.sort_by_key(|(time, _)| *time);
    let mut suppressed: BTreeMap<PhoneNumber, u32> = BTreeMap::new();
    let mut history: Vec<Event> = Vec::new();
    for (_, plan) in by_effect_time {
        let number = numbers[plan.number];
        let operation = match plan.action {
            Action::Check => Operation::Check(Ok(verdict(&truth, &suppressed, number))),
            Action::Suppress | Action::UnknownSuppress(_) => {
                *suppressed.entry(number).or_default() += 1;
                match plan.action {
                    Action::Suppress => Operation::Suppress(WriteOutcome::Acknowledged),
                    _ => Operation::Suppress(WriteOutcome::Unknown),
                }
            }
            Action::Remove | Action::UnknownRemove(_) => {
                suppressed.remove(&number);
                match plan.action {
                    Action::Remove => Operation::Remove(WriteOutcome::Acknowledged),
                    _ => Operation::Remove(WriteOutcome::Unknown),
                }
            }
            Action::RejectedSuppress => Operation::Suppress(WriteOutcome::Rejected),
        };
        history.push(plan.event(number, operation));
    }
    // Writes that never took effect were still sent, so they belong in the history.
    for plan in plans.iter().filter(|p| p.effect_time().is_none()) {
        let operation = match plan.action {
            Action::UnknownRemove(_) => Operation::Remove(WriteOutcome::Unknown),
            _ => Operation::Suppress(WriteOutcome::Unknown),
        };
        history.push(plan.event(numbers[plan.number], operation));
    }
    let sweep = numbers
        .iter()
        .map(|number| Event {
            client: 9,
            number: *number,
            started: Moment(10_000),
            ended: Moment(10_001),
            operation: Operation::Check(Ok(verdict(&truth, &suppressed, *number))),
        })
        .collect();
    (history, sweep)
}

fn verdict(truth: &GroundTruth, suppressed: &BTreeMap<PhoneNumber, u32>, number: PhoneNumber) -> Verdict {
    if truth.listed.contains(&number) || suppressed.contains_key(&number) {
        Verdict::Listed
    } else if truth.covered.contains(&number.area()) {
        Verdict::Clear
    } else {
        Verdict::Unknown(Cause::NotCovered)
    }
}

// === impl PlannedOperation ===

impl PlannedOperation {
    fn effect_time(&self) -> Option<u64> {
        match self.action {
            Action::UnknownSuppress(delay) | Action::UnknownRemove(delay) => {
                delay.map(|delay| (self.started + 1 + delay) * 100)
            }
            // Scaled by 100, so that the time is strictly between the start and the end.
            _ => Some(self.started * 100 + self.duration * self.effect_percent),
        }
    }

    fn event(&self, number: PhoneNumber, operation: Operation) -> Event {
        Event {
            client: 0,
            number,
            started: Moment(self.started),
            ended: Moment(self.started + self.duration),
            operation,
        }
    }
}
