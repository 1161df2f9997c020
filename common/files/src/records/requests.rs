//! Finds the requests not to be called in a row of a call log.

use super::selection::RowRules;
use crate::layout::vocabulary::{Phrase, VOCABULARY, is_sentence};
use crate::rows::split::Splitter;
use crate::{Field, TimeParser, is_placeholder_date, is_stop_disposition, text_of};

#[derive(Default)]
pub struct RowRequests {
    /// The columns that say not to call again.
    pub columns: Vec<usize>,
    /// Whether the row has no such column, but has text that only a person can interpret.
    pub has_unread_note: bool,
}

impl RowRules {
    pub(super) fn requests(&self, cells: &Splitter) -> RowRequests {
        let (mut columns, mut has_note, values) = (Vec::new(), false, &VOCABULARY.values);
        for &index in self.objecting.iter().filter(|&&index| !cells.cell(index).is_empty()) {
            let (cell, stop_answer) = (text_of(cells.cell(index)), self.stop_answers[index]);
            let phrase = Phrase::new(&cell);
            let is_date = || TimeParser::is_date(&cell) && !is_placeholder_date(&cell);
            let answer = phrase.yes_or_no().or_else(|| (stop_answer.is_some() && is_date()).then_some(true));
            if answer.map_or_else(|| is_stop_disposition(&cell), |_| answer == stop_answer) {
                columns.push(index);
            }
            has_note |= answer.is_none()
                && match self.layout.columns[index].field {
                    Field::FreeText => cell.contains(char::is_alphabetic) && !phrase.has(&values.routine_note),
                    Field::Disposition => is_sentence(&cell),
                    // A flag whose value is neither yes nor no.
                    _ => {
                        stop_answer.is_some()
                            && !["", "-"].contains(&cell.trim())
                            && !(phrase.has(&values.placeholder) || phrase.opts_in() || is_placeholder_date(&cell))
                    }
                };
        }
        RowRequests { has_unread_note: has_note && columns.is_empty(), columns }
    }
}
