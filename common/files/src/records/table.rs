//! Reads the rows of a table, a list with one number per line, or an address book, and counts what it skips.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use dnc_core::number::PhoneNumber;
use dnc_diagnostic::reason;
use memchr::memchr;

use super::filler::Filler;
use super::selection::{RowRules, Selection, is_blank};
use crate::container::Part;
use crate::container::input::Input;
use crate::header::Header;
use crate::layout::Proposal;
use crate::layout::roles::Role;
use crate::layout::vocabulary::{Phrase, names_opt_outs};
use crate::lists::lines::is_title;
use crate::rows::split::{Splitter, without_end};
use crate::rows::{RowPosition, RowReader};
use crate::{Encoding, Field, FileKind, Format, Layout, LeadPhone, LineError, ListFileError, Options, ReadAs, text_of};

const MAX_REQUEST_LINES: usize = 20;

pub(crate) struct Table {
    /// `None` if each line is one cell.
    pub header: Option<Header>,
    /// The next line, counted from 1.
    pub line: u64,
    is_vcard: bool,
    rules: RowRules,
    rows: RowReader,
    /// Splits lines that are read ahead.
    lookahead: Splitter,
    phones: Vec<LeadPhone>,
    numbers: Vec<PhoneNumber>,
    /// The length of the previous row's last phone cell.
    previous_length: usize,
    follows_filler: bool,
    /// Whether a heading such as `Do not remove:` precedes the row, in a file that allows calls or has leads.
    is_set_apart: bool,
    /// The cell count of the first data row.
    first_width: Option<usize>,
    /// For each status column of a file in which all rows count: whether its first value was an opt-out.
    statuses: Vec<(usize, Option<bool>)>,
    /// By column, the first line and the count of the rows in which it objects to a call.
    objections: BTreeMap<usize, (u64, u64)>,
    /// By column, the first lines on which it says not to call. A person may want to read those notes.
    request_lines: BTreeMap<usize, Vec<u64>>,
    /// By column, the first line and the count of the filtered rows in which it objects.
    filtered_objections: BTreeMap<usize, (u64, u64)>,
    unclear_answers: u64,
    /// By column, the first line and the count of the rows that get no exemption, although they do not object.
    withheld: BTreeMap<usize, (u64, u64)>,
    /// Whether the file may end just before the flag that would have made its last row count.
    may_lack_flag: bool,
    /// By column, the first line and the count of the opt-outs whose text there mentions another number.
    mentions: BTreeMap<usize, (u64, u64)>,
    /// In an exemption file, what the current row refuses.
    pub refusal: Option<super::RowRefusal>,
    pub skipped: Option<super::SkipReason>,
    /// In a call log, what the current row asks for.
    pub remarks: super::CallRemarks,
    pub read_as: ReadAs,
}

pub(crate) struct TableRow {
    pub line: u64,
    pub offset: u64,
    pub error: Option<LineError>,
}

impl Table {
    /// Consumes the lines above the first data row.
    pub fn open(
        format: Format,
        proposal: Option<Proposal>,
        part: &Part<'_>,
        input: &mut Input<'_, '_>,
        options: &Options,
    ) -> Result<Self, ListFileError> {
        let (mut read_as, mut line) =
            (ReadAs { encoding: part.encoding, is_sheet: part.sheet.is_some(), ..ReadAs::default() }, 1);
        let (header, layout) = match proposal {
            Some(Proposal { header, layout, notes, warnings, .. }) => {
                input.add_columns(header.names.len())?;
                while line <= header.first_row_index().into() && input.line(line)?.is_some() {
                    line += 1;
                }
                read_as.delimiter = (header.names.len() > 1).then_some(header.delimiter.into());
                read_as.columns = layout.labels(&layout.indexes(Field::PhoneNumber));
                (read_as.header_line, read_as.notes, read_as.warnings) = (layout.header_row.into(), notes, warnings);
                (Some(header), layout)
            }
            None => (None, Layout::of_lines(options)),
        };
        let reads_all =
            !layout.kind.allows_calls() && layout.kind != FileKind::Leads && layout.select(Field::is_flag).is_empty();
        let statuses = layout.select(|field| field == Field::Status && reads_all && layout.filters.is_empty());
        let (delimiter, parser) =
            (header.as_ref().map_or(b',', |header| header.delimiter), layout.phone_parser(options)?);
        let rules = RowRules::new(layout, parser, crate::Dispositions::of(&options.layout.saved));
        Ok(Self {
            header,
            line,
            is_vcard: format == Format::Vcard,
            rows: RowReader::new(delimiter),
            lookahead: Splitter::new(delimiter, true),
            phones: Vec::new(),
            numbers: Vec::new(),
            previous_length: 0,
            follows_filler: false,
            is_set_apart: false,
            first_width: None,
            statuses: statuses.into_iter().map(|index| (index, None)).collect(),
            objections: BTreeMap::new(),
            request_lines: BTreeMap::new(),
            filtered_objections: BTreeMap::new(),
            unclear_answers: 0,
            withheld: BTreeMap::new(),
            may_lack_flag: false,
            refusal: None,
            skipped: None,
            remarks: Default::default(),
            mentions: BTreeMap::new(),
            read_as: ReadAs { layout: Arc::clone(&rules.layout), ..read_as },
            rules,
        })
    }

    pub fn next(&mut self, input: &mut Input<'_, '_>) -> Result<Option<TableRow>, ListFileError> {
        self.numbers.clear();
        self.phones.clear();
        let next = if self.header.is_some() { self.next_row(input) } else { self.next_line(input) };
        let Some(RowPosition { offset, lines, bad: mut error, .. }) = next? else { return Ok(None) };
        if !self.is_leads() {
            self.numbers.extend(self.phones.iter().filter_map(|phone| phone.number.ok()));
            error = self.phones.iter().find_map(|phone| phone.number.err()).or(error);
        }
        self.line += lines;
        Ok(Some(TableRow { line: self.line - lines, offset, error }))
    }

    pub fn can_object(&self) -> bool {
        self.rules.can_object()
    }

    /// Reads all rows, and adds the numbers that they say not to call.
    pub fn collect_objected(
        mut self,
        input: &mut Input<'_, '_>,
        numbers: &mut HashSet<PhoneNumber>,
    ) -> Result<(), ListFileError> {
        while self.rules.can_object() && self.next(input)?.is_some() {
            numbers.extend(self.rules.objected_numbers(&self.rows.splitter));
            numbers.extend(self.phones.iter().filter(|_| self.is_set_apart).filter_map(|phone| phone.number.ok()));
        }
        Ok(())
    }

    fn next_row(&mut self, input: &mut Input<'_, '_>) -> Result<Option<RowPosition>, ListFileError> {
        let (is_leads, rules, cells) = (self.is_leads(), &self.rules, &mut self.lookahead);
        let mut as_row = |line: &[u8]| {
            // A dialer reads well-formed quotes as one cell, so a scrub must too.
            cells.split(line).ok().filter(|()| !is_leads && cells.count() == rules.names.len())?;
            let mut phones = Vec::new();
            rules.parse_phones(cells, &mut phones, &mut Vec::new());
            phones.iter().all(|phone| phone.number.is_ok()).then_some(!phones.is_empty())
        };
        let Some(mut row) = self.rows.next(input, self.line, &mut as_row)? else { return Ok(None) };
        self.read_as.ends_mid_line = !row.ended;
        if row.bad.is_none() {
            row.bad = self.evaluate(row, input.name())?;
        }
        Ok(Some(row))
    }

    /// Fills `phones`, and returns the row's error.
    fn evaluate(&mut self, row: RowPosition, file: &str) -> Result<Option<LineError>, ListFileError> {
        let (cells, kind, is_leads) = (&self.rows.splitter, self.layout().kind, self.is_leads());
        self.rules.parse_phones(cells, &mut self.phones, &mut self.numbers);
        let has_number = self.phones.iter().any(|phone| phone.number.is_ok());
        let filler = if has_number { None } else { self.rules.filler(cells, self.follows_filler) };
        let followed_filler = std::mem::replace(&mut self.follows_filler, filler.is_some());
        let is_in_header = self.read_as.is_sheet && self.first_width.is_none();
        let mut filled = cells.fields().filter(|cell| !is_blank(cell));
        if !has_number
            && (kind.allows_calls() || (is_leads && self.rules.can_object()))
            && let (Some(heading), None) = (filled.next(), filled.next())
        {
            let heading = text_of(heading);
            self.is_set_apart |=
                if is_leads { names_opt_outs(&heading) } else { Phrase::new(&heading).sets_rows_apart() };
        }
        drop(filled);
        if self.rules.ends_with_other_header(cells)
            || filler == Some(Filler::OtherHeader)
            || (filler == Some(Filler::Subheader) && !is_in_header)
        {
            return Err(ListFileError::SecondHeader { file: file.into(), line: self.line });
        }
        if filler.is_some() {
            self.phones.clear();
            let may_be_cut = filler == Some(Filler::Footer) && !row.ended && !followed_filler;
            self.read_as.blank += u64::from(cells.count() > 0 && !may_be_cut);
            return Ok(may_be_cut.then_some(LineError::CutOff));
        }
        // An unquoted delimiter can shift an expiration date into an ignored column.
        let max_width = (*self.first_width.get_or_insert(cells.count())).max(self.rules.names.len());
        let is_shifted = kind == FileKind::Exemptions && cells.count() > max_width;
        if self.is_cut_off(row) || is_shifted {
            self.phones.retain(|_| is_leads);
            return Ok(Some(if is_shifted { LineError::Columns } else { LineError::CutOff }));
        }
        if self.is_set_apart && has_number && !is_leads {
            self.phones.clear();
            return Ok(Some(LineError::SetApart));
        }
        self.rules.translate(&mut self.rows.splitter);
        self.refusal = (kind == FileKind::Exemptions).then(|| self.rules.refusal(&self.rows.splitter)).flatten();
        if self.refusal.is_none() && self.rules.skips_consent_by_status(&self.rows.splitter) {
            self.read_as.skipped_consents.extend(self.phones.iter().filter_map(|phone| phone.number.ok()));
        }
        let selection = self.rules.select(&self.rows.splitter, &mut self.phones);
        self.read_as.selected += u64::from(selection != Ok(Selection::Filtered));
        if kind == FileKind::OptOuts
            && matches!(selection, Ok(Selection::Counts | Selection::Overruled(_)))
            && let Some(column) = self.rules.mention_of_other_number(&self.rows.splitter, &self.phones)
        {
            self.mentions.entry(column).or_insert((self.line, 0)).1 += 1;
        }
        if kind == FileKind::Calls {
            self.remarks = self.rules.call_remarks(&self.rows.splitter);
        }
        if let Some(&column) = self.remarks.stop_columns.first() {
            self.count_objection(column);
        }
        if kind == FileKind::Calls && matches!(selection, Ok(Selection::Inbound | Selection::Filtered)) {
            self.skipped = Some(self.rules.skip_reason(&self.rows.splitter));
        }
        let allows_calls = selection == Ok(if kind.allows_calls() { Selection::Counts } else { Selection::Callable });
        for index in self.rules.columns(|column| allows_calls && column.role == Role::Note) {
            let note = self.rows.splitter.cell(index);
            if !is_blank(note) && !crate::is_routine_disposition(&text_of(note)) {
                let tally = self.read_as.unread_notes.entry(self.rules.layout.label(index)).or_default();
                tally.count += 1;
                if self.rules.roles[index].grants_consent {
                    tally.notes.push(super::Note::new(self.line, &self.phones, note));
                }
            }
        }
        self.may_lack_flag = !row.ended
            && matches!(selection, Ok(Selection::Callable | Selection::Filtered))
            && self.rows.splitter.fields().last().is_some_and(is_blank);
        match selection {
            Err(error) => return Ok(Some(error)),
            Ok(Selection::Counts) => self.check_statuses(file)?,
            Ok(Selection::Withheld(column)) => self.withheld.entry(column).or_insert((self.line, 0)).1 += 1,
            Ok(Selection::Overruled(column) | Selection::Objected(column)) => self.count_objection(column),
            Ok(Selection::NoNumber) => self.read_as.blank += 1,
            Ok(Selection::Callable) => self.read_as.callable += 1,
            Ok(Selection::Inbound) => self.read_as.inbound += 1,
            Ok(Selection::Filtered) => {
                self.read_as.filtered += 1;
                self.read_as.refusing += u64::from(self.refusal.is_some());
                self.unclear_answers +=
                    u64::from(self.refusal.is_none() && self.rules.has_unclear_answer(&self.rows.splitter));
                if kind == FileKind::OptOuts
                    && let Some(column) = self.rules.objection(&self.rows.splitter)
                {
                    self.filtered_objections.entry(column).or_insert((self.line, 0)).1 += 1;
                }
            }
        }
        if !matches!(selection, Ok(Selection::Counts | Selection::Overruled(_))) {
            self.phones.clear();
            return Ok(is_leads.then_some(LineError::Filtered));
        }
        Ok((is_leads && row.lines > 1 && self.hides_lead()).then_some(LineError::OpenQuote))
    }

    fn count_objection(&mut self, column: usize) {
        self.objections.entry(column).or_insert((self.line, 0)).1 += 1;
        let lines = self.request_lines.entry(column).or_default();
        lines.extend((lines.len() < MAX_REQUEST_LINES).then_some(self.line));
    }

    /// Fails once a status column shows that not every row is an opt-out.
    fn check_statuses(&mut self, file: &str) -> Result<(), ListFileError> {
        for (index, first) in &mut self.statuses {
            let status = self.rows.splitter.phrase(*index);
            let blocks = status.status_blocks();
            if !status.key.is_empty()
                && (blocks == Some(false) || *first.get_or_insert(blocks.is_some()) != blocks.is_some())
            {
                let column = self.rules.layout.label(*index);
                return Err(ListFileError::UnclearRows { file: file.into(), line: self.line, column });
            }
        }
        Ok(())
    }

    /// Whether a dialer that reads a multiline row line by line would find a number that the row does not have.
    fn hides_lead(&self) -> bool {
        let delimiter = self.header.as_ref().map(|header| header.delimiter);
        let is_checked = |number: &PhoneNumber| self.phones.iter().any(|phone| phone.number == Ok(*number));
        self.rows.text().split(|&byte| byte == b'\n').any(|line| {
            let cells = Vec::from_iter(line.split(|&byte| Some(byte) == delimiter));
            let is_unchecked =
                |&index: &usize| !self.rules.parser.mentioned(&text_of(cells[index])).iter().all(is_checked);
            cells.len() >= self.rules.names.len() && self.rules.phones.iter().any(is_unchecked)
        })
    }

    /// Whether the file may end in the middle of this row's last number, or before a cell that limits an exemption.
    fn is_cut_off(&mut self, row: RowPosition) -> bool {
        let (cells, last) = (&self.rows.splitter, self.rules.phones.last().copied().unwrap_or_default());
        let cell = cells.field(last).unwrap_or_default();
        self.read_as.note_encoding(cell);
        let is_cut = !row.ended
            && match cells.fields().last() {
                Some([]) => {
                    self.layout().kind == FileKind::Exemptions
                        && self.rules.is_required(cells.count().min(self.rules.names.len()) - 1)
                }
                _ => last + 1 == cells.count() && self.may_be_cut(cell),
            };
        if !cell.is_empty() {
            self.previous_length = cell.len();
        }
        is_cut || (!row.ended && self.rules.may_lack_decision(cells))
    }

    fn may_be_cut(&self, cell: &[u8]) -> bool {
        // North American numbers have one length, so one that can be dialed is complete.
        let is_complete = |phone: &LeadPhone| {
            phone.number.is_ok_and(|number| number.is_nanp() && PhoneNumber::from_u64_strict(number.to_u64()).is_ok())
        };
        self.rules.parser.may_be_cut(cell, self.previous_length)
            && !(self.layout().kind != FileKind::List && self.phones.last().is_some_and(is_complete))
    }

    fn next_line(&mut self, input: &mut Input<'_, '_>) -> Result<Option<RowPosition>, ListFileError> {
        let Some(line) = input.line(self.line)? else { return Ok(None) };
        let mut row = RowPosition { offset: line.offset, lines: 1, ended: !line.end.is_empty(), bad: None };
        self.rows.keep(without_end(line.bytes));
        let text = self.rows.text().trim_ascii();
        match (if self.is_vcard { telephone(text) } else { Some(text) }).filter(|cell| !is_blank(cell)) {
            Some(cell) if self.previous_length == 0 && !self.is_vcard && !self.is_leads() && is_title(cell) => {
                self.read_as.blank += 1
            }
            Some(cell) => {
                self.read_as.note_encoding(cell);
                let error = self.rules.parse_numbers(self.rules.parser, cell, &mut self.numbers).err();
                let numbers = self.numbers.drain(..).map(Ok).chain(error.map(Err));
                self.phones.extend(numbers.map(|number| LeadPhone { column: 0, number }));
                row.bad = (self.is_leads() && !row.ended && self.may_be_cut(cell)).then_some(LineError::CutOff);
                self.previous_length = cell.len();
            }
            None => {}
        }
        Ok(Some(row))
    }

    fn is_leads(&self) -> bool {
        self.layout().kind == FileKind::Leads
    }

    pub fn layout(&self) -> &Arc<Layout> {
        &self.rules.layout
    }

    /// The current row as it is in the file.
    pub fn original(&self) -> &[u8] {
        self.rows.original()
    }

    pub fn splitter(&self) -> &Splitter {
        &self.rows.splitter
    }

    /// Marks those numbers of the current row that another row says not to call.
    pub fn mark_do_not_call(&mut self, numbers: &HashSet<PhoneNumber>) {
        for phone in self.phones.iter_mut().filter(|phone| phone.number.is_ok_and(|number| numbers.contains(&number))) {
            phone.number = Err(LineError::MarkedDoNotCall);
        }
    }

    /// The numbers of the current row, if it is marked.
    pub fn marked_numbers(&self, marks: &mut super::lead_marks::LeadMarks) -> Vec<PhoneNumber> {
        let (cells, mut phones) = (&self.rows.splitter, Vec::new());
        if marks.is_marked(cells) {
            self.rules.parse_phones(cells, &mut phones, &mut Vec::new());
        }
        phones.into_iter().filter_map(|phone| phone.number.ok()).collect()
    }

    pub fn deciding_column(&self, error: LineError) -> Option<usize> {
        self.rules.deciding_column(error, &self.rows.splitter)
    }

    pub fn phones(&self) -> &[LeadPhone] {
        &self.phones
    }

    pub fn numbers(&self) -> &[PhoneNumber] {
        &self.numbers
    }

    /// See [`crate::Record::cells`].
    pub fn cells(&self) -> Vec<String> {
        let (cells, width) = (&self.rows.splitter, self.rules.names.len());
        let fits = cells.count() > 0 && cells.fields().skip(width).all(is_blank);
        let cell = |index: usize| match fits {
            true => cells.field(index).unwrap_or_default(),
            false if self.rules.phones.first() == Some(&index) => self.rows.text().trim_ascii(),
            false => b"",
        };
        (0..width).map(|index| text_of(cell(index)).into_owned()).collect()
    }

    pub fn finish(mut self) -> ReadAs {
        for (&index, &(line, count)) in &self.filtered_objections {
            let column = self.rules.layout.label(index);
            // Reference: The row filter skips rows that say not to call, so they get no opt-out.
            self.read_as.warnings.push(reason!("opt_outs_filtered", column, count, line).warning(format!(
                "rows that the row filter skips although they say not to call: {count}, in column {column:?} from line {line}; they get no opt-out until the filter includes them"
            )));
        }
        if let count @ 1.. = self.unclear_answers {
            // Reference: Rows whose answer is neither yes nor no were skipped, and end no consent.
            self.read_as.warnings.push(reason!("consent_answer_unclear", count).warning(format!(
                "skipped rows whose answer is neither yes nor no: {count}; they end no consent, so write No where they mean that"
            )));
        }
        for (&index, &(line, count)) in &self.withheld {
            let column = self.rules.layout.label(index);
            let warning = match self.rules.roles[index].role {
                // Every export of orders has some.
                Role::Progress | Role::Cancellation => {
                    self.read_as.notes.push(format!("rows skipped because of their {column:?}: {count}"));
                    continue;
                }
                // Reference: Some rows grant no consent, because their note denies it; read those notes.
                Role::Note => reason!("consent_notes_doubtful", column, count, line).warning(format!(
                    "rows that grant no consent, because their note in {column:?} denies it: {count}, from line {line}; read them, then revoke their consent, or edit the note or ignore the column"
                )),
                // Reference: Some rows get no exemption, because a column has a value such as no or pending.
                _ => reason!("rows_withheld", column, count, line).info(format!(
                    "rows that get no exemption, because column {column:?} has a value such as no or pending: {count}, from line {line}"
                )),
            };
            self.read_as.warnings.push(warning);
        }
        // The notes of a consent stay open, so the import says what to do about those.
        let count: u64 = self.read_as.unread_notes.values().map(|notes| notes.count).sum();
        if count > 0 && !self.layout().may_grant_consent() {
            // Reference: Some rows that allow calls have a note, and only common wording of an objection is recognized;
            // read those notes.
            self.read_as.warnings.push(reason!("notes_unread", count).warning(format!(
                "rows that allow calls and have a note: {count}; only common wording of an objection is recognized, so read the notes"
            )));
        }
        self.read_as.warnings.extend(self.may_lack_flag.then(|| {
            // Reference: The last row was skipped and may be cut off; check that the file is complete.
            reason!("last_row_skipped")
                .warning("the last row was skipped, and may be truncated: it has an empty last cell and no line ending")
        }));
        if self.read_as.filtered == 0
            && self.layout().filters.iter().any(|filter| filter.is_negated && filter.values != [""])
        {
            // Reference: The row filter skipped no row; check its spelling.
            self.read_as
                .warnings
                .push(reason!("filter_unused").warning("the row filter skipped no row; check its spelling"));
        }
        for (index, (line, count)) in self.mentions {
            let column = self.rules.layout.label(index);
            // Reference: Some rows mention another phone number, which gets no opt-out; add it if the consumer asked
            // for that.
            self.read_as.warnings.push(reason!("other_numbers_mentioned", column, count, line).warning(format!(
                "rows that mention another phone number in column {column:?}: {count}, from line {line}; those numbers get no opt-out, so add them if the consumer asked for that"
            )));
        }
        for (index, (line, count)) in self.objections {
            let column = self.rules.layout.label(index);
            let lines = describe_lines(self.request_lines.get(&index).map_or(&[line], Vec::as_slice), count);
            self.read_as.warnings.push(match self.rules.layout.kind {
                // Reference: Some rows get no exemption, because a column says not to call.
                FileKind::Exemptions => reason!("rows_marked_do_not_call", column, count)
                    .info(format!("rows that get no exemption, because column {column:?} says not to call: {count}, {lines}")),
                // Reference: A column of the call log has requests not to be called.
                FileKind::Calls => reason!("calls_marked_do_not_call", column, count)
                    .info(format!("calls whose {column:?} says not to call again: {count}, {lines}")),
                // Reference: Some rows count although their flag does not say so, because another column says not to
                // call.
                _ => reason!("flag_overruled", column, count).info(format!(
                    "rows that count although their flag does not say so, because column {column:?} says not to call: {count}, from line {line}"
                )),
            });
        }
        self.read_as
    }
}

/// The value of a vCard's `TEL` property: `item1.TEL;TYPE=CELL:+1 201-555-0100`.
fn telephone(line: &[u8]) -> Option<&[u8]> {
    let (property, value) = line.split_at(memchr(b':', line)?);
    let name = &property[..memchr(b';', property).unwrap_or(property.len())];
    name.rsplit(|&byte| byte == b'.').next()?.eq_ignore_ascii_case(b"TEL").then(|| &value[1..])
}

impl ReadAs {
    fn note_encoding(&mut self, cell: &[u8]) {
        if self.encoding == Encoding::Utf8 && !cell.is_ascii() && std::str::from_utf8(cell).is_err() {
            self.encoding = Encoding::Windows1252;
        }
    }
}

fn describe_lines(lines: &[u64], count: u64) -> String {
    let (noun, more) =
        (if count == 1 { "line" } else { "lines" }, if count > lines.len() as u64 { " and later" } else { "" });
    format!("on {noun} {}{more}", Vec::from_iter(lines.iter().map(u64::to_string)).join(", "))
}
