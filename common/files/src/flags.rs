//! The columns that decide whether a row's numbers belong on a list.

use super::columns::{
    approving_answer, asks_for_approval, bars, denies, is_other_channel, owner_words, status_bars, yes_or_no,
};
use super::decode::text_of;
use super::sample::Content;
use super::split::{Splitter, is_blank};

/// The flag and status columns of a table.
#[derive(Clone, Debug, Default)]
pub(super) struct Flags {
    pub flags: Vec<Flag>,
    /// Columns such as an opt-out date or a litigator mark. They select no rows, but can contradict a flag.
    pub warnings: Vec<usize>,
    pub statuses: Vec<Status>,
    /// In a removal file: the columns of yes and no, each with the answer that a row needs. If that is unknown, no row has it.
    pub approvals: Vec<(usize, Option<bool>)>,
    /// In a removal file: the other columns, in which a row must not say that its removal is denied or pending.
    pub decisions: Vec<usize>,
}

/// A column that says whether a number must not be called.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flag {
    pub column: usize,
    /// Yes means that the number may be called.
    pub callable: bool,
    /// The phone column that it applies to, if it does not apply to all.
    pub owner: Option<usize>,
}

/// A status column. Its vocabulary is the sender's own, so it selects no rows.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Status {
    pub column: usize,
    has_opt_out: bool,
    has_other: bool,
}

// === impl Flags ===

impl Flags {
    pub fn add_status(&mut self, column: usize) {
        self.statuses.push(Status { column, ..Status::default() });
    }

    /// Adds a column of a removal file that may say which rows to remove.
    pub fn add_decision(&mut self, column: usize, name: &str, content: &Content<'_>) {
        if is_other_channel(name) {
            return;
        }
        let named = approving_answer(name);
        let is_spelled_out = |cell: &str| cell.len() > 1 && yes_or_no(cell) == Some(true);
        // An empty `Approved` column approves none of the sampled rows. Its answers may come later.
        let is_unanswered = content.cells.is_empty() && asks_for_approval(name);
        if !is_unanswered && !content.all(|cell| yes_or_no(cell).is_some()) && !content.any(is_spelled_out) {
            return self.decisions.push(column);
        }
        // Whatever its name means, a column with one answer in all rows selects none of them.
        let constant = || [true, false].into_iter().find(|answer| content.all(|cell| yes_or_no(cell) == Some(*answer)));
        self.approvals.push((column, named.or_else(constant)));
    }

    /// Pairs flags such as `Home DNC` with phone columns such as `Home Phone`.
    pub fn assign_owners(&mut self, names: &[String], numbers: &[usize]) {
        if numbers.len() < 2 {
            return;
        }
        let owner = |flag: &Flag| {
            let words = owner_words(&names[flag.column]);
            let owner = numbers.iter().copied().find(|&at| owner_words(&names[at]) == words)?;
            Some((owner, words.is_empty()))
        };
        // A plain `DNC` belongs to a plain `Phone` only next to other pairs, and only if it says "phone".
        if self.flags.iter().filter_map(owner).any(|(_, is_plain)| !is_plain) {
            for flag in &mut self.flags {
                let says_phone = names[flag.column].to_lowercase().contains("phone");
                flag.owner = owner(flag).filter(|(_, is_plain)| !is_plain || says_phone).map(|(owner, _)| owner);
            }
        }
    }

    /// The flags that apply to a phone column.
    pub fn of(&self, column: usize) -> impl Iterator<Item = &Flag> {
        self.flags.iter().filter(move |flag| flag.owner.is_none_or(|owner| owner == column))
    }

    /// Whether the flags bar calls to a phone column of this row. `None` if none does and one is neither yes nor no.
    pub fn bars(&self, column: usize, cells: &Splitter) -> Option<bool> {
        let mut result = Some(false);
        for flag in self.of(column) {
            match bars(&text_of(cells.field(flag.column).unwrap_or_default()), flag.callable) {
                Some(true) => return Some(true),
                Some(false) => {}
                None => result = None,
            }
        }
        result
    }

    /// A column that contradicts flags that mark this row as callable.
    pub fn contradiction(&self, cells: &Splitter) -> Option<usize> {
        let cell = |at: usize| cells.field(at).unwrap_or_default();
        let warns = |&at: &usize| {
            let text = text_of(cell(at));
            bars(&text, false).unwrap_or_else(|| text.bytes().any(|byte| matches!(byte, b'1'..=b'9')))
        };
        let mut statuses = self.statuses.iter().map(|status| status.column);
        self.warnings
            .iter()
            .copied()
            .find(warns)
            .or_else(|| statuses.find(|&at| status_bars(&text_of(cell(at))) == Some(true)))
    }

    /// Whether no column of a removal file withholds approval from this row.
    pub fn approves(&self, cells: &Splitter) -> bool {
        let cell = |at: &usize| text_of(cells.field(*at).unwrap_or_default());
        self.approvals.iter().all(|(at, needed)| needed.is_some() && yes_or_no(&cell(at)) == *needed)
            && !self.decisions.iter().any(|at| denies(&cell(at)))
    }

    /// A status column that shows, with this row, that not every row is an opt-out.
    pub fn mixed_status(&mut self, cells: &Splitter) -> Option<usize> {
        for status in &mut self.statuses {
            let Some(cell) = cells.field(status.column).filter(|cell| !is_blank(cell)) else { continue };
            match status_bars(&text_of(cell)) {
                Some(true) => status.has_opt_out = true,
                Some(false) => return Some(status.column),
                None => status.has_other = true,
            }
            if status.has_opt_out && status.has_other {
                return Some(status.column);
            }
        }
        None
    }
}
