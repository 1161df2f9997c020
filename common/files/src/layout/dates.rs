//! Settles the order of day and month, by the same rule in every kind of file.
//!
//! The layout decides, or else any one date of the file. If all are ambiguous, North American files have the month
//! first. That is not assumed in a file that allows calls, because a date that is too late could allow a wrong one.

use dnc_diagnostic::{Diagnostic, reason};

use super::{Field, Layout, Proposal};
use crate::{Record, TimeParser};

/// Collects the dates of a file during the first pass.
#[derive(Default)]
pub struct FileDates(Option<TimeParser>);

impl FileDates {
    pub fn observe(&mut self, record: &Record) {
        let times = self.0.get_or_insert_with(|| record.layout.time_parser());
        record.values().filter(|(column, _)| column.field.is_date()).for_each(|(_, date)| times.observe(date));
    }

    /// Returns the parser for the second pass, and a warning if the order was assumed or stays open.
    pub fn settle(self, layout: &Layout) -> (TimeParser, Option<Diagnostic>) {
        let mut times = self.0.unwrap_or_else(|| layout.time_parser());
        let may_assume = layout.default_country == 1 && !layout.kind.allows_calls();
        let warning = if may_assume && times.prefer_month_first() {
            // Reference: Ambiguous dates are read with the month first, as in the US.
            Some(reason!("month_first").info("dates are read with the month first, as in the US"))
        } else {
            (times.is_ambiguous() && layout.has(Field::OptedInAt)).then(|| {
                reason!("ambiguous_date").warning(
                    "is the month or the day first? No date shows it, so each opt-in counts from its earlier reading",
                )
            })
        };
        (times, warning)
    }

    pub(super) fn of_sample(proposal: &Proposal) -> TimeParser {
        let mut times = proposal.layout.time_parser();
        for index in proposal.layout.select(Field::is_date) {
            proposal.samples[index].cells.iter().for_each(|date| times.observe(date));
        }
        times
    }
}
