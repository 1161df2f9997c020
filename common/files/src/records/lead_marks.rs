//! Finds the rows of a lead file in which the company's own flag, status or note says not to call.

use std::collections::HashMap;

use crate::layout::vocabulary::{Phrase, VOCABULARY};
use crate::rows::split::Splitter;
use crate::{Field, Layout, TimeParser, is_placeholder_date, is_stop_disposition, text_of};

/// Limits on the cached results of each column.
const MAX_KNOWN_CELLS: usize = 1_000;
const MAX_KNOWN_BYTES: usize = 64;

pub(crate) struct LeadMarks(Vec<MarkColumn>);

struct MarkColumn {
    index: usize,
    /// See [`Phrase::stop_answer`].
    stop_answer: Option<bool>,
    known: HashMap<Vec<u8>, bool>,
}

impl LeadMarks {
    pub fn new(layout: &Layout) -> Self {
        let names = &VOCABULARY.names;
        let columns = layout.select(|field| field != Field::Ignore).into_iter().filter_map(|index| {
            let name = Phrase::of_column(&layout.columns[index].name);
            let stop_answer = name.stop_answer();
            let is_remark = (name.has(&names.call_outcome) || name.has(&names.remark)) && name.may_be_answer();
            // A scrub's own columns are about lists, and not about what the person asked.
            let is_result = name.has(&names.scrub_output) || name.has(&names.scrub_result);
            ((stop_answer.is_some() || is_remark) && !is_result).then(|| MarkColumn {
                index,
                stop_answer,
                known: HashMap::new(),
            })
        });
        Self(columns.collect())
    }

    pub fn is_marked(&mut self, cells: &Splitter) -> bool {
        self.0.iter_mut().any(|MarkColumn { index, stop_answer, known }| {
            let cell = cells.cell(*index);
            known.get(cell).copied().unwrap_or_else(|| {
                let result = is_mark(&text_of(cell), *stop_answer);
                if known.len() < MAX_KNOWN_CELLS && cell.len() <= MAX_KNOWN_BYTES {
                    known.insert(cell.into(), result);
                }
                result
            })
        })
    }
}

fn is_mark(cell: &str, stop_answer: Option<bool>) -> bool {
    let phrase = Phrase::new(cell);
    let by_flag = stop_answer.and_then(|yes_blocks| {
        let is_date = || TimeParser::is_date(cell) && !is_placeholder_date(cell);
        phrase.flag_blocks(yes_blocks).or_else(|| is_date().then_some(yes_blocks))
    });
    !phrase.has(&VOCABULARY.values.public_list) && by_flag.unwrap_or_else(|| is_stop_disposition(cell))
}
