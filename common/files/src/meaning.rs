//! Decides what each column of a table means, from its name and its content.

use super::columns::{
    Role, area_owner_words, bars, is_deletion, is_never_called, is_statistic, is_text_message, mentions_dnc,
    owner_words, status_bars,
};
use super::flags::Flag;
use super::header::Header;
use super::name::some_of;
use super::sample::{Content, MAX_ANNOTATED, Sample};
use super::{Options, Purpose};

// === impl Header ===

impl Header {
    /// Assigns the columns their roles. `selected` are the phone columns that the user chose, if any.
    pub fn assign(&mut self, sample: &Sample, selected: Option<Vec<usize>>, options: &Options) {
        let contents: Vec<Content<'_>> = (0..self.names.len()).map(|at| sample.content(at)).collect();
        let named: Vec<Role> = self.names.iter().map(|name| Role::of(name)).collect();
        let has_dnc_numbers = (0..named.len()).any(|at| mentions_dnc(&self.names[at]) && contents[at].is_phones());
        let has_phones = contents.iter().any(Content::is_phones);
        let (mut by_content, mut unread, mut areas, mut replies) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        self.numbers.clear();
        for (column, content) in contents.iter().enumerate() {
            let role = match role(&self.names[column], named[column], content, has_dnc_numbers, options.purpose) {
                // `Last Phone Call` or `Phone Attempts`, next to a column that has the numbers.
                Role::Number { .. } if has_phones && content.all(starts_with_date) => Role::Other,
                Role::Number { .. } if has_phones && content.phones == 0 && is_statistic(&self.names[column]) => {
                    Role::Other
                }
                role => role,
            };
            match role {
                Role::AreaCode => areas.push(column),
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
                Role::Other if content.any(|cell| cell.len() > 3 && status_bars(cell) == Some(true)) => {
                    replies.push(column)
                }
                Role::Party | Role::Other | Role::Unrelated => {}
            }
            if selected.is_none() && matches!(role, Role::Warning | Role::Status | Role::Party | Role::Other) {
                self.watched.push(column);
                self.unnoted.extend((content.mentions == 0).then_some(column));
                if options.purpose == Purpose::OptOutRemoval && matches!(role, Role::Status | Role::Other) {
                    self.flags.add_decision(column, &self.names[column], content);
                }
            }
            if (content.phones > 0 && (selected.is_some() || role == Role::Unrelated))
                || (content.mentions > 0 && role == Role::Other)
            {
                unread.push(column);
            }
        }
        let repeats = self.numbers.len() > 1 && by_content.iter().any(|&at| contents[at].is_constant());
        self.is_clear &= !repeats && (by_content.is_empty() || !options.purpose.is_removal());
        if let Some(selected) = selected {
            if options.purpose == Purpose::OptOutRemoval {
                let is_ignored = |at: &usize| {
                    !selected.contains(at) && matches!(named[*at], Role::Flag { .. } | Role::Warning | Role::Status)
                };
                let ignored: Vec<usize> = (0..named.len()).filter(is_ignored).collect();
                self.note("WARNING: every row is removed, whatever its value in", &ignored);
            }
            self.numbers = selected;
        }
        self.area_codes = self.numbers.iter().filter_map(|&at| Some((at, self.area_code_of(at, &areas)?))).collect();
        // A column of replies such as STOP says nothing about the other rows, but it contradicts a flag or a removal.
        if !self.flags.flags.is_empty() || options.purpose == Purpose::OptOutRemoval {
            replies.into_iter().for_each(|column| self.flags.add_status(column));
        }
        unread.retain(|column| !self.numbers.contains(column));
        self.note("chosen by content", &by_content);
        self.note("not read, although they may contain phone numbers", &unread);
        if options.purpose == Purpose::Leads {
            let marks = |&at: &usize| contents[at].any(|cell| status_bars(cell) == Some(true));
            let statuses = self.flags.statuses.iter().map(|status| status.column).filter(marks);
            let columns: Vec<usize> = self.flags.warnings.iter().copied().chain(statuses).collect();
            self.note("other columns that may mark people not to call, and were not applied", &columns);
        }
        let approvals: Vec<usize> = self.flags.approvals.iter().map(|(column, _)| *column).collect();
        self.note("columns that decide whether a row is removed", &approvals);
        self.keep_flags_for(options.purpose);
    }

    /// The one of `areas` that belongs to a phone column: `Home Area Code` to `Home Phone`.
    fn area_code_of(&self, phone: usize, areas: &[usize]) -> Option<usize> {
        let belongs = |area: usize, to: usize| area_owner_words(&self.names[area]) == owner_words(&self.names[to]);
        let has_owner = |area: usize| {
            !area_owner_words(&self.names[area]).is_empty()
                && (0..self.names.len()).any(|other| other != area && belongs(area, other))
        };
        let own: Vec<usize> = areas.iter().copied().filter(|&area| belongs(area, phone)).collect();
        match (&own[..], areas) {
            (&[area], _) => Some(area),
            ([], &[area]) if self.numbers.len() == 1 && !has_owner(area) => Some(area),
            _ => None,
        }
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
        if purpose == Purpose::OptOutRemoval {
            self.flags.assign_owners(&self.names, &self.numbers);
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
            None if self.flags.approvals.iter().any(|(column, _)| *column == at) => {
                "decides whether the row is removed"
            }
            None if self.area_codes.iter().any(|(_, area)| *area == at) => "area code",
            None if self.countries.contains(&at) => "country",
            None => "",
        };
        (0..self.names.len()).map(|at| (self.label(at), meaning(at))).collect()
    }
}

fn starts_with_date(cell: &str) -> bool {
    let first = cell.trim().split([' ', 'T']).next().unwrap_or_default();
    let widths: Vec<usize> = first.split(['-', '/', '.']).map(str::len).collect();
    matches!(widths[..], [4, 1..=2, 1..=2] | [1..=2, 1..=2, 2 | 4])
}

/// Whether a number has parentheses, a plus sign or two separators.
fn is_formatted(cell: &str) -> bool {
    cell.contains(['(', '+']) || cell.matches(['-', '.', ' ']).count() >= 2
}

/// Corrects the role that a column's name suggests with its content.
fn role(name: &str, named: Role, content: &Content<'_>, has_dnc_numbers: bool, purpose: Purpose) -> Role {
    let is_yes_or_no = || content.all(|cell| bars(cell, false).is_some());
    let is_date =
        |cell: &str| cell.bytes().filter(u8::is_ascii_digit).count() >= 4 && cell.contains(['-', '/', '.', ' ']);
    match named {
        Role::Number { .. } if mentions_dnc(name) && is_yes_or_no() => Role::Flag { callable: false },
        Role::Number { .. } if purpose == Purpose::Leads && is_yes_or_no() => Role::Other,
        // An order number can have 10 digits, but it is not written like a phone number.
        Role::Unrelated if content.is_phones() && !is_never_called(name) && content.all(is_formatted) => {
            Role::Number { of_party: false }
        }
        Role::Number { .. } | Role::Unrelated => named,
        Role::Party if content.phones > 0 => Role::Number { of_party: true },
        _ if content.is_phones() => Role::Number { of_party: false },
        Role::Other if content.is_about_phones() && content.all(|cell| cell.len() <= MAX_ANNOTATED) => {
            Role::Number { of_party: false }
        }
        // `DNC_Work` next to a `DNC_Home` that is full of numbers.
        Role::Flag { callable: false } if has_dnc_numbers && content.cells.is_empty() => Role::Other,
        Role::Flag { callable: false } if content.all(is_date) => Role::Warning,
        Role::Flag { callable: true } if content.all(is_date) => Role::Unrelated,
        Role::Other if name.starts_with("column ") && is_deletion(content) => Role::Action,
        Role::Other if content.any(|cell| cell.len() > 5 && status_bars(cell) == Some(false)) => Role::Status,
        _ => named,
    }
}
