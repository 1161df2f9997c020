//! Decides what each column of a table means, from its name and its content.

use super::columns::{Role, bars, is_deletion, is_text_message, mentions_dnc, status_bars};
use super::flags::Flag;
use super::header::Header;
use super::name::some_of;
use super::sample::{Content, Sample};
use super::{Options, Purpose};

// === impl Header ===

impl Header {
    /// Assigns the columns their roles. `selected` are the phone columns that the user chose, if any.
    pub fn assign(&mut self, sample: &Sample, selected: Option<Vec<usize>>, options: &Options) {
        let contents: Vec<Content<'_>> = (0..self.names.len()).map(|at| sample.content(at)).collect();
        let named: Vec<Role> = self.names.iter().map(|name| Role::of(name)).collect();
        let has_dnc_numbers = (0..named.len()).any(|at| mentions_dnc(&self.names[at]) && contents[at].is_phones());
        let (mut by_content, mut unread) = (Vec::new(), Vec::new());
        self.numbers.clear();
        for (column, content) in contents.iter().enumerate() {
            let role = role(&self.names[column], named[column], content, has_dnc_numbers, options.purpose);
            match role {
                Role::AreaCode => self.area_code = Some(column),
                Role::Country => self.countries.push(column),
                Role::Action => self.has_action = true,
                _ if selected.is_some() => {}
                Role::Number { of_party } => {
                    self.numbers.push(column);
                    self.is_clear &= !of_party;
                    if !matches!(named[column], Role::Number { .. }) {
                        by_content.push(column);
                    }
                }
                Role::Flag { callable } => self.flags.flags.push(Flag { column, callable, owner: None }),
                Role::Warning => self.flags.warnings.push(column),
                Role::Status => self.flags.add_status(column),
                Role::Party | Role::Other | Role::Unrelated => {}
            }
            if selected.is_none() && matches!(role, Role::Warning | Role::Status | Role::Party | Role::Other) {
                self.watched.push(column);
            }
            if content.phones > 0 && (selected.is_some() || role == Role::Unrelated) {
                unread.push(column);
            }
        }
        let repeats = self.numbers.len() > 1 && by_content.iter().any(|&at| contents[at].is_constant());
        self.is_clear &= !repeats && (by_content.is_empty() || !options.purpose.is_removal());
        if let Some(selected) = selected {
            self.numbers = selected;
        }
        unread.retain(|column| !self.numbers.contains(column));
        self.note("chosen by content", &by_content);
        self.note("not read, although they may contain phone numbers", &unread);
        self.keep_flags_for(options.purpose);
    }

    /// Drops the flag and status columns that do not apply.
    fn keep_flags_for(&mut self, purpose: Purpose) {
        if purpose == Purpose::Leads {
            let flags = std::mem::take(&mut self.flags);
            let columns: Vec<usize> = flags.flags.iter().map(|flag| flag.column).collect();
            self.note("do-not-call columns that were not applied", &columns);
            self.watched.extend(columns);
            self.has_action = false;
            return;
        }
        if purpose.is_removal() {
            self.flags.warnings.clear();
            self.flags.statuses.clear();
        }
        if self.flags.flags.is_empty() {
            let statuses: Vec<usize> = self.flags.statuses.iter().map(|status| status.column).collect();
            self.note("every row is read, whatever its value in", &statuses);
        } else {
            let names = &self.names;
            self.flags.statuses.retain(|status| !is_text_message(&names[status.column]));
            self.flags.assign_owners(names, &self.numbers);
        }
    }

    fn note(&mut self, what: &str, columns: &[usize]) {
        if !columns.is_empty() {
            self.notes.push(format!("{what}: {}", some_of(&self.labels(columns))));
        }
    }

    /// Each column's name and meaning, for a preview.
    pub fn meanings(&self) -> Vec<(String, &'static str)> {
        let meaning = |at: usize| match self.flags.flags.iter().find(|flag| flag.column == at) {
            _ if self.numbers.contains(&at) => "phone numbers",
            Some(Flag { callable: true, .. }) => "may-call flag",
            Some(_) => "do-not-call flag",
            None if self.area_code == Some(at) => "area code",
            None if self.countries.contains(&at) => "country",
            None => "",
        };
        (0..self.names.len()).map(|at| (self.label(at), meaning(at))).collect()
    }
}

/// Corrects the role that a column's name suggests with its content.
fn role(name: &str, named: Role, content: &Content<'_>, has_dnc_numbers: bool, purpose: Purpose) -> Role {
    let is_yes_or_no = || content.all(|cell| bars(cell, false).is_some());
    let is_date =
        |cell: &str| cell.bytes().filter(u8::is_ascii_digit).count() >= 4 && cell.contains(['-', '/', '.', ' ']);
    match named {
        Role::Number { .. } if mentions_dnc(name) && is_yes_or_no() => Role::Flag { callable: false },
        Role::Number { .. } if purpose == Purpose::Leads && is_yes_or_no() => Role::Other,
        Role::Number { .. } | Role::Unrelated => named,
        Role::Party if content.phones > 0 => Role::Number { of_party: true },
        _ if content.is_phones() => Role::Number { of_party: false },
        // `DNC_Work` next to a `DNC_Home` that is full of numbers.
        Role::Flag { callable: false } if has_dnc_numbers && content.cells.is_empty() => Role::Other,
        Role::Flag { callable: false } if content.all(is_date) => Role::Warning,
        Role::Flag { callable: true } if content.all(is_date) => Role::Unrelated,
        Role::Other if name.starts_with("column ") && is_deletion(content) => Role::Action,
        Role::Other if content.any(|cell| cell.len() > 5 && status_bars(cell) == Some(false)) => Role::Status,
        _ => named,
    }
}
