//! Reads the results, flags and notes in a row of a call log, above all for requests not to be called.

use super::selection::RowRules;
use crate::layout::vocabulary::{Phrase, VOCABULARY};
use crate::rows::split::Splitter;
use crate::{Field, TimeParser, is_placeholder_date, is_stop_disposition, text_of};

#[derive(Default)]
pub struct CallRemarks {
    /// The columns that say not to call again.
    pub stop_columns: Vec<usize>,
    /// Whether the row has no such column, but has text that only a person can interpret.
    pub has_unread_note: bool,
    /// Whether a type or result such as `Robocall` contradicts a manual call.
    pub mentions_automation: bool,
}

impl RowRules {
    pub(super) fn call_remarks(&self, cells: &Splitter) -> CallRemarks {
        let (mut columns, mut has_note, values) = (Vec::new(), false, &VOCABULARY.values);
        let mut mentions_automation = false;
        for &index in self.objecting.iter().filter(|&&index| !cells.cell(index).is_empty()) {
            let (cell, stop_answer) = (text_of(cells.cell(index)), self.stop_answers[index]);
            let phrase = Phrase::new(&cell);
            let field = self.layout.columns[index].field;
            mentions_automation |= phrase.has(&values.automated) || phrase.has(&values.recording);
            // Nearly all cells end here, before the slower search for keywords.
            if stop_answer.is_none() && cell.is_ascii() && phrase.is_routine() {
                continue;
            }
            let is_date = || TimeParser::is_date(&cell) && !is_placeholder_date(&cell);
            let answer = phrase.yes_or_no().or_else(|| (stop_answer.is_some() && is_date()).then_some(true));
            if answer.map_or_else(|| is_stop_disposition(&cell), |_| answer == stop_answer) {
                columns.push(index);
            }
            let is_unclear_flag = stop_answer.is_some()
                && answer.is_none()
                && !["", "-"].contains(&cell.trim())
                && !(phrase.has(&values.placeholder) || phrase.opts_in() || is_placeholder_date(&cell));
            has_note |= is_unclear_flag || matches!(field, Field::FreeText | Field::Disposition);
        }
        CallRemarks { has_unread_note: has_note && columns.is_empty(), stop_columns: columns, mentions_automation }
    }
}
