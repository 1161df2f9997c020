//! Builds a layout from the user's choices, a saved layout and detection, in that order of precedence.

use dnc_diagnostic::{Diagnostic, reason};

use super::sample::{ColumnSample, MAX_ROWS, sample};
use super::{Column, Field, Layout, RowFilter, ValueFormats, calls, exemptions, phones, saved};
use crate::header::{self, Header};
use crate::name::some_of;
use crate::{FileKind, Options, REJECT_COLUMNS, plain_name};

/// A proposed layout for a table.
pub(crate) struct Proposal {
    pub header: Header,
    pub layout: Layout,
    /// Decisions that the user should know about.
    pub notes: Vec<String>,
    pub warnings: Vec<Diagnostic>,
    /// What the user must settle before the table can be read.
    pub problem: Option<Diagnostic>,
    /// See [`crate::LeadTable::address_columns`].
    pub addresses: Vec<(usize, Field)>,
    pub(super) samples: Vec<ColumnSample>,
    /// For each column, whether the user or a saved layout set its field.
    pub(super) is_chosen: Vec<bool>,
}

/// Proposes a layout for the table at the start of a file. Returns `None` if there is no table.
pub(crate) fn propose(head: &[u8], options: &Options) -> Result<Option<Proposal>, Diagnostic> {
    if let Some(proposal) = saved::propose(head, options)? {
        return Ok(Some(proposal));
    }
    let parser = base_layout(options, &Layout::default()).phone_parser(options)?;
    header::find(head, options, parser).map(|header| Proposal::new(head, header, options, None)).transpose()
}

/// Returns a layout without columns, with the settings of `saved` that the options do not override.
pub(super) fn base_layout(options: &Options, saved: &Layout) -> Layout {
    let pick = |get: fn(&ValueFormats) -> &String| {
        Some(get(&options.layout.formats)).filter(|chosen| !chosen.is_empty()).unwrap_or(get(&saved.formats)).clone()
    };
    // Repeating `COLUMN=VALUE` for one column adds alternatives.
    let mut filters = Vec::<RowFilter>::new();
    for filter in &options.layout.filters {
        match filters.iter_mut().find(|other| (&other.column, other.is_negated) == (&filter.column, filter.is_negated))
        {
            Some(other) => other.values.extend(filter.values.clone()),
            None => filters.push(filter.clone()),
        }
    }
    Layout {
        dispositions: Default::default(),
        name: saved.name.clone(),
        kind: options.kind,
        filters: [saved.filters.clone(), filters].concat(),
        formats: ValueFormats {
            time_format: pick(|formats| &formats.time_format),
            time_zone: pick(|formats| &formats.time_zone),
            dial_prefix: pick(|formats| &formats.dial_prefix),
            basis: pick(|formats| &formats.basis),
        },
        default_country: if options.default_country == 1 {
            saved.default_country.max(1)
        } else {
            options.default_country
        },
        ..Layout::default()
    }
}

impl Layout {
    /// The layout of a file that has one number per line.
    pub(crate) fn of_lines(options: &Options) -> Self {
        let column = Column::new(String::new(), Field::PhoneNumber);
        Self { columns: vec![column], ..base_layout(options, &Self::default()) }
    }
}

impl Proposal {
    /// Detection decides the columns that `saved` leaves undecided.
    pub(super) fn new(
        head: &[u8],
        header: Header,
        options: &Options,
        saved: Option<&Layout>,
    ) -> Result<Self, Diagnostic> {
        let mut layout = base_layout(options, saved.unwrap_or(&Layout::default()));
        let parser = layout.phone_parser(options)?;
        if header.names.iter().any(|name| parser.is_phone(name.as_bytes())) {
            return Err(
                // Reference: The chosen header row contains a phone number, so it is not a header.
                reason!("header_has_number").message("the chosen header row has a phone number, so it is not a header"),
            );
        }
        layout.header_row = if header.is_present() { header.lines_above + 1 } else { 0 };
        let column = |(index, name): (usize, &String)| match saved.and_then(|saved| saved.columns.get(index)) {
            // In a lead file, detecting the unused columns again can only block more rows.
            Some(saved)
                if options.kind != FileKind::Leads
                    || !matches!(saved.field, Field::Unused | Field::FreeText | Field::NotPhone) =>
            {
                Column { name: name.clone(), ..saved.clone() }
            }
            None if REJECT_COLUMNS.contains(&name.as_str()) => Column::new(name.clone(), Field::Ignore),
            _ => Column::new(name.clone(), Field::Undecided),
        };
        layout.columns = header.names.iter().enumerate().map(column).collect();
        let mut proposal = Self {
            samples: sample(head, &header, parser, options),
            is_chosen: layout.columns.iter().map(|column| column.field != Field::Undecided).collect(),
            notes: header.notes.clone(),
            warnings: Vec::new(),
            problem: None,
            addresses: Vec::new(),
            header,
            layout,
        };
        // No one has decided about the unused columns of a saved layout, which may have been empty then. In an exemption
        // file, they include those that `*` ignored.
        if options.kind.allows_calls() {
            let is_open = |field, sample: &ColumnSample| match field {
                Field::Unused | Field::FreeText | Field::NotPhone
                    if sample.is_yes_or_no() || sample.has_mail_channel() =>
                {
                    true
                }
                Field::Unused | Field::FreeText | Field::NotPhone | Field::Status => options.kind == FileKind::Removals,
                _ => false,
            };
            for index in proposal.columns(is_open) {
                proposal.set(index, Field::Undecided);
                proposal.is_chosen[index] = false;
            }
        }
        let above = head.split(|byte| *byte == b'\n').take(proposal.header.lines_above as usize);
        if let count @ 1.. = above.filter(|line| parser.mentions_phone(line)).count() {
            let message = format!("lines above the header that have a phone number and are not read: {count}");
            // Reference: Lines above the header contain phone numbers, and are not read.
            proposal.warnings.push(reason!("numbers_above_header", count).warning(message));
        }
        proposal.apply_choices(options)?;
        let result = match options.kind {
            FileKind::Exemptions => exemptions::detect(&mut proposal, options),
            FileKind::Calls => calls::detect(&mut proposal, options),
            FileKind::Reassigned | FileKind::Deactivations => super::reassigned::detect(&mut proposal),
            _ => phones::detect(&mut proposal, options),
        };
        proposal.problem = result.and_then(|()| proposal.layout.validate()).err();
        Ok(proposal)
    }

    fn apply_choices(&mut self, options: &Options) -> Result<(), Diagnostic> {
        let (layout, mut chosen) = (&self.layout, Vec::new());
        if let Some(list) = &options.csv_column {
            let all_named = |name: &str| {
                let is_named = |index: &usize| plain_name(&layout.columns[*index].name) == plain_name(name);
                match Vec::from_iter((0..layout.columns.len()).filter(is_named)) {
                    several if several.len() > 1 => Ok(several),
                    _ => layout.find(name).map(|index| vec![index]),
                }
            };
            let each = || list.split(',').map(all_named).collect::<Result<Vec<_>, _>>().map(|columns| columns.concat());
            let phones: Vec<usize> =
                layout.find(list).map_or_else(|_| each(), |index| Ok(vec![index])).map_err(|error| {
                    // Reference: A selected phone column cannot be found in the file.
                    reason!("phone_column_not_found").message(format!("cannot select the phone columns: {error}"))
                })?;
            chosen.extend(layout.indexes(Field::PhoneNumber).into_iter().map(|index| (index, Field::Ignore)));
            chosen.extend(phones.into_iter().map(|index| (index, Field::PhoneNumber)));
        }
        for mapping in &options.layout.columns {
            let index =
                layout.find(&mapping.column).map_err(|error| reason!("invalid_column_mapping").message(error))?;
            chosen.push((index, Field::parse(layout.kind, &mapping.field)?));
        }
        for name in options.layout.ignored.iter().filter(|name| *name != "*") {
            // Reference: A column to ignore cannot be found in the file.
            let index = layout.find(name).map_err(|error| reason!("ignored_column_not_found").message(error))?;
            chosen.push((index, Field::Ignore));
        }
        for filter in &layout.filters {
            layout.find(&filter.column).map_err(|error| reason!("invalid_row_filter").message(error))?;
        }
        chosen.into_iter().for_each(|(index, field)| self.choose(index, field));
        super::values::apply(self, &options.layout.values)
    }

    /// Sets a field that detection does not change.
    pub(super) fn choose(&mut self, index: usize, field: Field) {
        if self.layout.columns[index].field != field {
            self.layout.columns[index].values.clear();
        }
        self.is_chosen[index] = true;
        self.set(index, field);
    }

    /// The columns that detection must decide.
    pub(super) fn open_columns(&self) -> Vec<usize> {
        (0..self.is_chosen.len()).filter(|&index| !self.is_chosen[index]).collect()
    }

    /// The columns that pass a test of their field and their sample.
    pub(super) fn columns(&self, test: impl Fn(Field, &ColumnSample) -> bool) -> Vec<usize> {
        (0..self.samples.len()).filter(|&index| test(self.layout.columns[index].field, &self.samples[index])).collect()
    }

    /// Like [`Self::columns`], without those that the user chose or filters on.
    pub(super) fn guessed(&self, test: impl Fn(Field, &ColumnSample) -> bool) -> Vec<usize> {
        let filtered = self.layout.filtered_columns();
        self.columns(test).into_iter().filter(|index| !self.is_chosen[*index] && !filtered.contains(index)).collect()
    }

    pub(super) fn set(&mut self, index: usize, field: Field) {
        self.layout.columns[index].field = field;
    }

    pub(super) fn set_all(&mut self, indexes: &[usize], field: Field) {
        indexes.iter().for_each(|&index| self.set(index, field));
    }

    /// A column's name, with its values and their counts if they are few.
    pub(super) fn describe(&self, index: usize) -> String {
        let (sample, name) = (&self.samples[index], self.layout.label(index));
        let counts = sample.categories().unwrap_or_else(|| vec![("filled", sample.cells.len())]);
        let counts = counts.into_iter().chain((sample.blanks > 0).then_some(("empty", sample.blanks)));
        let counts = Vec::from_iter(counts.map(|(value, count)| format!("{value}: {count}"))).join(", ");
        match sample.cells.len() + sample.blanks {
            0 => format!("{name:?}"),
            MAX_ROWS.. => format!("{name:?} ({counts}, in a sample of the rows)"),
            _ => format!("{name:?} ({counts})"),
        }
    }

    pub(super) fn note(&mut self, text: &str, columns: &[usize]) {
        self.notes.extend((!columns.is_empty()).then(|| format!("{text}: {}", some_of(&self.layout.labels(columns)))));
    }

    /// Adds a warning about some columns, if there are any. `warning` gets their names.
    pub(super) fn warn(&mut self, columns: &[usize], warning: impl FnOnce(Vec<String>) -> Diagnostic) {
        self.warnings.extend((!columns.is_empty()).then(|| warning(self.layout.labels(columns))));
    }

    /// Marks some columns as undecided, and fails if there are any.
    pub(super) fn ask(
        &mut self,
        columns: &[usize],
        error: impl FnOnce(Vec<String>) -> Diagnostic,
    ) -> Result<(), Diagnostic> {
        self.set_all(columns, Field::Undecided);
        if columns.is_empty() { Ok(()) } else { Err(error(self.layout.labels(columns))) }
    }
}
