//! Decides which numbers of a data row count, by the layout alone.

use std::sync::Arc;

use dnc_core::number::input::normalize_to_ascii;

use crate::Field::*;
use crate::cells::{MAX_REMARK_BYTES, PhoneParser, count_digits};
use crate::layout::vocabulary::{Phrase, Terms, VOCABULARY};
use crate::rows::split::{self, Splitter};
use crate::{Dispositions, Field, FileKind, Layout, LeadPhone, LineError, is_placeholder_date, plain_name, text_of};

/// A layout, indexed for speed.
pub(super) struct RowRules {
    pub layout: Arc<Layout>,
    pub parser: PhoneParser,
    pub dispositions: Dispositions,
    /// The normalized column names.
    pub names: Vec<String>,
    pub phones: Vec<usize>,
    flags: Vec<usize>,
    area_codes: Vec<usize>,
    countries: Vec<usize>,
    /// The column of each filter.
    pub filtered: Vec<usize>,
    /// The columns in which a phone number makes the row invalid.
    watched: Vec<usize>,
    /// The columns that can suggest that a person must not be called.
    pub objecting: Vec<usize>,
    /// In a removal file, the columns with the consumer's own words.
    messages: Vec<usize>,
    /// In an exemption file, the filtered columns that ask for consent.
    pub answers: Vec<usize>,
    /// The columns with remarks about the person.
    pub remarks: Vec<usize>,
    /// In a call log, each column's [`Phrase::stop_answer`].
    pub stop_answers: Vec<Option<bool>>,
    /// In a call log, the ignored columns.
    pub ignored: Vec<usize>,
    /// In a call log, the columns such as `alt_dial` that can name the column of the number that was dialed.
    pub selectors: Vec<usize>,
    /// In a call log, the columns that only text messages fill, and those with the type of an activity.
    pub text_columns: Vec<usize>,
    pub types: Vec<usize>,
    /// In an exemption file, the status columns that no choice of the user covers.
    order_statuses: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    Counts,
    /// The row counts, and this column says not to call. In a list or opt-out file, that overrules a flag.
    Overruled(usize),
    NoNumber,
    Callable,
    /// The row grants no exemption because of this column.
    Objected(usize),
    /// The row grants no consent, because its note in this column may object.
    Doubtful(usize),
    Inbound,
    Filtered,
}

/// Whether a cell has nothing visible.
pub(super) fn is_blank(cell: &[u8]) -> bool {
    split::is_blank(cell)
        || (!cell.is_ascii() && normalize_to_ascii(&text_of(cell)).is_some_and(|text| text.trim().is_empty()))
}

impl Splitter {
    pub(super) fn cell(&self, index: usize) -> &[u8] {
        self.field(index).unwrap_or_default()
    }

    pub(super) fn phrase(&self, index: usize) -> Phrase {
        Phrase::new(&text_of(self.cell(index)))
    }
}

impl RowRules {
    pub fn new(layout: Layout, parser: PhoneParser, dispositions: Dispositions) -> Self {
        let is_text = |field| matches!(field, Unused | FreeText | Objection | Status);
        let is_note = |field| matches!(field, NotPhone | Notes | Reason | OptOutDate);
        // An export from dnc has only exemptions that were already accepted.
        let (is_new, is_consent) = (!layout.has(ExemptionId), layout.may_grant_consent());
        let can_object = |field| match layout.kind {
            FileKind::ListRemoval | FileKind::Reassigned | FileKind::Deactivations => false,
            FileKind::Calls => matches!(field, Disposition | Objection | FreeText | Subject | Direction),
            FileKind::Leads => matches!(field, Objection | Status),
            FileKind::Removals => is_text(field) || field == Approved,
            FileKind::Exemptions => is_text(field) || (is_new && (field == Notes || (is_note(field) && is_consent))),
            _ => is_text(field) || is_note(field),
        };
        // A file that allows calls or logs them can miss a number without allowing a call to it.
        let watches = !layout.kind.allows_calls() && layout.kind != FileKind::Calls;
        let named = |field: &dyn Fn(Field) -> bool, terms| {
            let is_named = |index: &usize| {
                layout.kind == FileKind::Removals && Phrase::new(&layout.columns[*index].name).has(terms)
            };
            Vec::from_iter(layout.select(field).into_iter().filter(is_named))
        };
        let mut remarks =
            layout.select(|field| is_new && layout.kind != FileKind::Calls && (is_text(field) || is_note(field)));
        remarks.retain(|&index| {
            layout.columns[index].field == Notes || VOCABULARY.names.remark.matches(&layout.columns[index].name)
        });
        // In dnc's own export, the reason is that of the opt-out.
        let is_export = layout.columns.iter().any(|column| column.name == "suppression_id");
        let reasons = named(&|field| is_note(field) && !is_export, &VOCABULARY.names.reason);
        let reads_text = match layout.kind {
            FileKind::Leads => !layout.select(|field| field.is_flag() || can_object(field)).is_empty(),
            kind => is_new && !is_export && !matches!(kind, FileKind::Calls | FileKind::ListRemoval),
        };
        let is_name = |field| matches!(field, ConsumerName | FirstName | LastName);
        let mut texts = layout.select(|field| {
            reads_text && !can_object(field) && (is_name(field) || matches!(field, Unused | FreeText | NotPhone))
        });
        texts.retain(|index| {
            let column = &layout.columns[*index];
            is_name(column.field)
                || VOCABULARY.names.person.matches(&column.name)
                || (layout.kind == FileKind::Leads && remarks.contains(index))
        });
        texts.extend(layout.select(|field| field == PhoneNumber && reads_text && layout.kind == FileKind::Leads));
        let mut order_statuses = layout.select(|field| field == Unused && layout.kind == FileKind::Exemptions);
        order_statuses.retain(|&index| VOCABULARY.names.order_status.matches(&layout.columns[index].name));
        let is_named = |index: usize, terms: &Terms| terms.matches(&layout.columns[index].name);
        let mut selectors = layout.select(|field| field == Unused && layout.kind == FileKind::Calls);
        selectors.retain(|&index| {
            is_named(index, &VOCABULARY.names.dialed)
                && layout.position(PhoneNumber).is_some_and(|phone| !is_named(phone, &VOCABULARY.names.called_party))
        });
        let of_calls = |test: &dyn Fn(Phrase) -> bool| {
            let columns = layout.select(|field| field != Ignore && layout.kind == FileKind::Calls).into_iter();
            Vec::from_iter(columns.filter(|&index| test(Phrase::new(&layout.columns[index].name))))
        };
        Self {
            text_columns: of_calls(&|name| name.has(&VOCABULARY.names.text_log)),
            types: of_calls(&|name| name.names_direction() || name.key == "tasksubtype"),
            selectors,
            order_statuses,
            ignored: layout.select(|field| field == Ignore && layout.kind == FileKind::Calls),
            remarks,
            stop_answers: layout
                .columns
                .iter()
                .filter(|_| layout.kind == FileKind::Calls)
                .map(|column| Phrase::new(&column.name).stop_answer())
                .collect(),
            messages: named(&can_object, &VOCABULARY.names.message),
            answers: layout.consent_answers(),
            names: layout.columns.iter().map(|column| plain_name(&column.name)).collect(),
            phones: layout.indexes(PhoneNumber),
            flags: layout.select(Field::is_flag),
            area_codes: layout.indexes(AreaCode),
            countries: layout.indexes(Country),
            filtered: layout.filtered_columns(),
            watched: layout.select(|field| watches && is_text(field)),
            objecting: [layout.select(can_object), named(&is_note, &VOCABULARY.names.remark), reasons, texts].concat(),
            layout: Arc::new(layout),
            parser,
            dispositions,
        }
    }

    /// Adds an entry to `phones` for each number of a row, and for each phone cell that is neither blank nor valid.
    pub fn parse_phones(
        &self,
        cells: &Splitter,
        phones: &mut Vec<LeadPhone>,
        scratch: &mut Vec<dnc_core::number::PhoneNumber>,
    ) {
        let parser =
            self.parser.for_row(self.countries.iter().map(|&index| cells.cell(index)).filter(|cell| !is_blank(cell)));
        for &column in self.phones.iter().filter(|&&index| !is_blank(cells.cell(index))) {
            let cell = cells.cell(self.dialed_column(cells).unwrap_or(column));
            let area_code =
                self.area_codes.iter().find(|&&index| self.layout.columns[index].phone_column == Some(column));
            let result = parser.and_then(|parser| {
                let number = match (area_code, self.layout.kind) {
                    (Some(&index), _) if count_digits(cell) == 7 => parser.joined_number(cells.cell(index), cell),
                    (_, FileKind::Exemptions) => parser.parse_one(cell),
                    // Switches write `Name <number>` and `sip:number@host`.
                    (_, FileKind::Calls) => {
                        parser.parse_one(cell).or_else(|error| match parser.mentioned(&text_of(cell))[..] {
                            [first, ref others @ ..] if others.iter().all(|other| *other == first) => Ok(first),
                            _ => Err(error),
                        })
                    }
                    _ => return parser.parse_all(cell, scratch),
                };
                number.map(|number| scratch.push(number))
            });
            phones.extend(
                scratch.drain(..).map(Ok).chain(result.err().map(Err)).map(|number| LeadPhone { column, number }),
            );
        }
    }

    /// Removes the entries of `phones` that do not count; in a lead file, it marks them instead. An error makes the row
    /// invalid, but the remaining numbers still count.
    pub fn select(&self, cells: &Splitter, phones: &mut Vec<LeadPhone>) -> Result<Selection, LineError> {
        let (kind, width) = (self.layout.kind, self.layout.columns.len());
        let is_wide = cells.fields().skip(width).any(|cell| !is_blank(cell));
        // The cells of such a row may be in the wrong columns.
        let is_ragged = || is_wide || (cells.count()..width).any(|index| self.is_required(index));
        let is_decision = |field: Field| field.is_flag() || matches!(field, Approved | Keep | Status | Objection);
        let is_strict = || {
            kind.needs_table()
                || (kind.allows_calls() && self.filtered.len() + self.layout.select(is_decision).len() > 0)
        };
        if (is_wide && kind == FileKind::Leads) || (is_strict() && is_ragged()) {
            phones.retain(|_| kind == FileKind::Leads);
            return Err(LineError::Columns);
        }
        let passes = |(filter, &index): (&crate::RowFilter, &usize)| match text_of(cells.cell(index)).trim() {
            cell if filter.is_ambiguous(cell) => !kind.allows_calls() && kind != FileKind::Leads,
            cell => filter.accepts(cell),
        };
        if !self.layout.filters.iter().zip(&self.filtered).all(passes) {
            phones.clear();
            return if is_wide { Err(LineError::Columns) } else { Ok(Selection::Filtered) };
        }
        if kind != FileKind::Leads && phones.iter().any(|phone| phone.number.is_ok()) {
            phones.retain(|phone| {
                phone.number.is_ok() || !cells.phrase(phone.column).has(&VOCABULARY.values.placeholder)
            });
        }
        let count = phones.len();
        let selection = match kind {
            FileKind::Calls => self.select_call(cells, phones)?,
            FileKind::Leads => self.mark_leads(cells, phones),
            _ if phones.is_empty() && self.has_misplaced_number(cells) => return Err(LineError::Columns),
            FileKind::Reassigned | FileKind::Deactivations if phones.is_empty() => return Err(LineError::Missing),
            _ if phones.is_empty() => Selection::NoNumber,
            FileKind::Exemptions | FileKind::Removals => {
                self.select_callable(cells, phones).inspect_err(|_| phones.clear())?
            }
            _ => self.select_blocked(cells, phones),
        };
        if is_wide && phones.len() < count {
            return Err(LineError::Columns);
        }
        let is_unread = |index: usize| {
            let (cell, field) = (cells.cell(index), self.layout.columns.get(index).map(|column| column.field));
            self.parser.is_phone(cell)
                || (field != Some(FreeText) && cell.len() <= MAX_REMARK_BYTES && self.parser.mentions_phone(cell))
        };
        let mut watched = self.watched.iter().copied().chain(width..cells.count());
        if selection != Selection::Callable && watched.any(is_unread) {
            Err(LineError::UnreadNumber)
        } else {
            Ok(selection)
        }
    }

    /// Whether a row that ends before this column cannot be evaluated.
    pub fn is_required(&self, index: usize) -> bool {
        let field = self.layout.columns[index].field;
        self.filtered.contains(&index)
            || (self.layout.kind == FileKind::Exemptions && !field.is_unused() && field != Notes)
    }

    fn has_misplaced_number(&self, cells: &Splitter) -> bool {
        let is_shifted = cells.count() != self.layout.columns.len();
        if cells.count() == 1 && is_shifted {
            return true;
        }
        let is_name = |index: usize| matches!(self.layout.columns[index].field, ConsumerName | FirstName | LastName);
        (0..cells.count()).any(|index| (is_shifted || is_name(index)) && self.parser.mentions_phone(cells.cell(index)))
    }

    /// In a list or an opt-out file, keeps the numbers that must not be called.
    fn select_blocked(&self, cells: &Splitter, phones: &mut Vec<LeadPhone>) -> Selection {
        let blocks = |phone: &LeadPhone| {
            self.blocking_flag(phone.column, cells)
                .map(|flag| flag.is_some() || self.flags_of(phone.column).next().is_none())
        };
        if self.flags.is_empty() || phones.iter().all(|phone| blocks(phone) == Ok(true)) {
            return Selection::Counts;
        }
        if let Some(column) = self.objection(cells) {
            return Selection::Overruled(column);
        }
        phones.retain_mut(|phone| blocks(phone).inspect_err(|error| phone.number = Err(*error)).unwrap_or(true));
        if phones.is_empty() { Selection::Callable } else { Selection::Counts }
    }

    /// In a removal or exemption file, keeps the numbers against which the row says nothing.
    fn select_callable(&self, cells: &Splitter, phones: &mut Vec<LeadPhone>) -> Result<Selection, LineError> {
        let is_removal = self.layout.kind == FileKind::Removals;
        // Only `COLUMN=VALUE` says that a value counts. `COLUMN!=VALUE` may be incomplete or misspelled.
        let is_chosen = |index: &usize| {
            self.layout.filters.iter().zip(&self.filtered).any(|(filter, column)| column == index && !filter.is_negated)
        };
        if let Some(column) = self.objection(cells) {
            return if is_removal { Err(LineError::MarkedDoNotCall) } else { Ok(Selection::Objected(column)) };
        }
        for (index, column) in self.layout.columns.iter().enumerate().filter(|(index, _)| !is_chosen(index)) {
            match column.field {
                Approved if cells.phrase(index).opts_in() => {}
                Status if is_removal && cells.phrase(index).has(&VOCABULARY.values.never_opted_out) => {
                    return Err(LineError::NotApproved);
                }
                Status
                    if self.answers.contains(&index)
                        && (is_blank(cells.cell(index)) || cells.phrase(index).has(&VOCABULARY.values.placeholder)) =>
                {
                    return Err(LineError::NotApproved);
                }
                Approved | Keep if cells.phrase(index).approves() != Some(column.field == Approved) => {
                    return Err(LineError::NotApproved);
                }
                Unused | FreeText | Status if cells.phrase(index).has(&VOCABULARY.values.denial) => {
                    return Err(LineError::NotApproved);
                }
                Unused | FreeText | Status | NotPhone
                    if is_removal && cells.phrase(index).has(&VOCABULARY.values.keep) =>
                {
                    return Err(LineError::NotApproved);
                }
                Unused
                    if self.order_statuses.contains(&index)
                        && !is_blank(cells.cell(index))
                        && !cells.phrase(index).has(&VOCABULARY.values.settled_order) =>
                {
                    return Err(LineError::NotApproved);
                }
                Empty if !cells.cell(index).is_empty() => return Err(LineError::NoHeader),
                _ => {}
            }
        }
        if let Some(&column) =
            self.remarks.iter().find(|&&index| self.layout.may_grant_consent() && cells.phrase(index).doubts_consent())
        {
            return Ok(Selection::Doubtful(column));
        }
        let mut objected = None;
        phones.retain_mut(|phone| {
            match self.blocking_flag(phone.column, cells) {
                Ok(None) => {}
                Ok(Some(_)) if is_removal => phone.number = Err(LineError::MarkedDoNotCall),
                Err(error) => phone.number = Err(error),
                Ok(flag) => {
                    objected = flag;
                    return false;
                }
            }
            true
        });
        Ok(objected.filter(|_| phones.is_empty()).map_or(Selection::Counts, Selection::Objected))
    }

    fn mark_leads(&self, cells: &Splitter, phones: &mut [LeadPhone]) -> Selection {
        let objects = self.objection(cells).is_some();
        for phone in phones.iter_mut().filter(|phone| objects || self.blocking_flag(phone.column, cells) != Ok(None)) {
            phone.number = Err(LineError::MarkedDoNotCall);
        }
        Selection::Counts
    }

    fn flags_of(&self, phone: usize) -> impl Iterator<Item = usize> {
        self.flags
            .iter()
            .copied()
            .filter(move |&flag| self.layout.columns[flag].phone_column.is_none_or(|own| own == phone))
    }

    /// Returns a flag that forbids calls to a phone column. Fails if none does, and one is neither yes nor no.
    pub fn blocking_flag(&self, phone: usize, cells: &Splitter) -> Result<Option<usize>, LineError> {
        // In a file of people not to call, an empty flag may mean that nobody filled it in.
        let (mut result, is_list) =
            (Ok(None), matches!(self.layout.kind, FileKind::List | FileKind::ListRemoval | FileKind::OptOuts));
        for flag in self.flags_of(phone) {
            let (field, is_empty) = (self.layout.columns[flag].field, is_blank(cells.cell(flag)));
            let blocks = cells.phrase(flag).flag_blocks(field != MayCall).or(match field {
                DoNotCallMark => Some(!is_empty),
                _ => (is_empty && !is_list).then_some(field == MayCall),
            });
            match blocks {
                Some(true) => return Ok(Some(flag)),
                Some(false) => {}
                None => result = Err(LineError::Flag),
            }
        }
        result
    }

    /// Returns a column of text that mentions a number which is not one of the row's `phones`.
    pub fn mention_of_other_number(&self, cells: &Splitter, phones: &[LeadPhone]) -> Option<usize> {
        let is_other = |number| phones.iter().all(|phone| phone.number != Ok(number));
        let has_other =
            |cell| self.parser.mentions_phone(cell) && self.parser.mentioned(&text_of(cell)).into_iter().any(is_other);
        // Digits alone, in a column that is not for phone numbers, are an ID or a fax number.
        let is_text = |index: usize| {
            self.layout.columns[index].field != NotPhone || cells.cell(index).iter().any(u8::is_ascii_alphabetic)
        };
        self.objecting.iter().copied().find(|&index| is_text(index) && has_other(cells.cell(index)))
    }

    /// Whether any column can say not to call.
    pub fn can_object(&self) -> bool {
        !self.objecting.is_empty() || !self.flags.is_empty()
    }

    /// The numbers that a row says not to call, even if a filter skips the row.
    pub fn objected_numbers(&self, cells: &Splitter) -> Vec<dnc_core::number::PhoneNumber> {
        let (objects, mut phones) = (self.objection(cells).is_some(), Vec::new());
        if objects || !self.flags.is_empty() {
            self.parse_phones(cells, &mut phones, &mut Vec::new());
        }
        phones.retain(|phone| objects || matches!(self.blocking_flag(phone.column, cells), Ok(Some(_))));
        phones.iter().filter_map(|phone| phone.number.ok()).collect()
    }

    /// Returns a column that suggests that the row's person must not be called.
    pub fn objection(&self, cells: &Splitter) -> Option<usize> {
        self.objections(cells).next()
    }

    pub fn objections(&self, cells: &Splitter) -> impl Iterator<Item = usize> {
        self.objecting.iter().copied().filter(|&index| !cells.cell(index).is_empty()).filter(|&index| {
            let (phrase, values) = (cells.phrase(index), &VOCABULARY.values);
            let is_date =
                || phrase.key.contains(|c| matches!(c, '1'..='9')) && !is_placeholder_date(&text_of(cells.cell(index)));
            match self.layout.columns[index].field {
                Objection | OptOutDate if phrase.flag_blocks(true).unwrap_or_else(is_date) => true,
                _ if self.messages.contains(&index) => {
                    phrase.objects() || phrase.words.iter().any(|word| word == "stop")
                }
                _ if self.answers.contains(&index) && phrase.declines() && !self.is_chosen_value(index, cells) => true,
                _ if self.layout.kind == FileKind::Removals => {
                    phrase.objects() && (!phrase.has(&values.removal_reason) || phrase.has(&values.renewed_objection))
                }
                field if self.layout.kind == FileKind::Leads && (field == Status || self.remarks.contains(&index)) => {
                    phrase.objects() || phrase.doubts_lead()
                }
                // In the notes of a purchase, `declined` is more likely about an offer.
                Notes if !self.layout.may_grant_consent() => phrase.objects(),
                _ => phrase.objects() || (self.layout.kind == FileKind::Exemptions && phrase.has(&values.no_consent)),
            }
        })
    }

    fn is_chosen_value(&self, index: usize, cells: &Splitter) -> bool {
        let mut filters = self.layout.filters.iter().zip(&self.filtered);
        filters.any(|(filter, column)| {
            *column == index && !filter.is_negated && filter.accepts(&text_of(cells.cell(index)))
        })
    }

    /// Whether the last row of a file, which has no line ending, may end before or within a cell that decides whether it counts.
    pub fn may_lack_decision(&self, cells: &Splitter) -> bool {
        let last = cells.count().saturating_sub(1);
        let text = text_of(cells.cell(last)).trim().to_lowercase();
        let is_cut_value = |(filter, index): (&crate::RowFilter, &usize)| {
            let values = || filter.values.iter().map(|value| value.trim().to_lowercase());
            *index == last
                && !text.is_empty()
                && values().all(|value| value != text)
                && values().any(|value| value.starts_with(&text))
        };
        let is_missing =
            |index: &usize| *index > last || (*index == last && text.is_empty() && self.layout.kind == FileKind::Leads);
        self.flags.iter().chain(&self.filtered).any(is_missing)
            || self.layout.filters.iter().zip(&self.filtered).any(is_cut_value)
    }
}
