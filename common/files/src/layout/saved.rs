//! Decides whether a saved layout applies to a file.

use dnc_diagnostic::{Diagnostic, reason};

use super::proposal::base_layout;
use super::{Column, Field, Layout, Proposal, ValueFormats, choices, plain_name};
use crate::cells::has_many_digits;
use crate::header::{self, Header};
use crate::name::some_of;
use crate::{FileKind, Options, REJECT_COLUMNS};

/// The layout name that turns saved layouts off.
pub const NO_SAVED_LAYOUT: &str = "none";

/// Returns `None` if detection alone decides the layout.
pub(super) fn propose(head: &[u8], options: &Options) -> Result<Option<Proposal>, Diagnostic> {
    let mut saved =
        options.layout.saved.iter().filter(|layout| layout.kind == options.kind && !layout.columns.is_empty());
    match options.layout.name.as_str() {
        NO_SAVED_LAYOUT => Ok(None),
        "" => {
            let matches = Vec::from_iter(saved.filter_map(|layout| fit(head, layout, &|_, _| false)));
            let has_choices = options.chosen_columns().next().is_some() || options.layout.header_row.is_some();
            if has_choices || matches.is_empty() {
                safeguards_only(head, options)
            } else {
                automatic(head, options, matches)
            }
        }
        name => match saved.find(|layout| layout.name == name) {
            Some(layout) => named(head, options, layout),
            // Reference: No layout with this name is saved for this kind of file.
            None => Err(reason!("layout_not_found").message("no layout of this name is saved for this kind of file")),
        },
    }
}

/// Finds a header with all of the layout's columns, and returns the layout in the order of that header. `is_new` accepts
/// any other column, by its index and name.
fn fit(head: &[u8], layout: &Layout, is_new: &dyn Fn(usize, &str) -> bool) -> Option<(Layout, Header)> {
    let names = Vec::from_iter(layout.columns.iter().map(|column| plain_name(&column.name)));
    let positions = |row: &Header| {
        let mut free = Vec::from_iter(row.names.iter().map(|name| Some(plain_name(name))));
        let take = |name: &String| {
            let index = free.iter().position(|other| other.as_ref() == Some(name))?;
            free[index].take().map(|_| index)
        };
        let positions = names.iter().map(take).collect::<Option<Vec<usize>>>()?;
        // Columns of one name differ only in their position.
        let is_moved = |index: usize| positions[index] != index;
        let is_repeated = |index: usize| names.iter().filter(|name| **name == names[index]).count() > 1;
        // A corrected reject file has more columns.
        let is_accepted = |(index, name): (usize, &String)| {
            free[index].is_none() || REJECT_COLUMNS.contains(&name.as_str()) || is_new(index, name)
        };
        let is_clear = !(0..names.len()).any(is_moved) || !(0..names.len()).any(is_repeated);
        (is_clear && row.names.iter().enumerate().all(is_accepted)).then_some(positions)
    };
    let header = header::find_matching(head, layout.header_row, |row| positions(row).is_some())?;
    let positions = positions(&header)?;
    let new_column = |name: &String| {
        Column::new(
            name.clone(),
            if REJECT_COLUMNS.contains(&name.as_str()) { Field::Ignore } else { Field::Undecided },
        )
    };
    let mut fitted = Layout { columns: header.names.iter().map(new_column).collect(), ..layout.clone() };
    for (column, &index) in layout.columns.iter().zip(&positions) {
        let phone_column = column.phone_column.and_then(|phone| positions.get(phone).copied());
        fitted.columns[index] = Column { phone_column, ..column.clone() };
    }
    for filter in &mut fitted.filters {
        if choices::position(&filter.column).is_some() {
            filter.column = format!("#{}", positions[layout.find(&filter.column).ok()?] + 1);
        }
    }
    Some((fitted, header))
}

fn named(head: &[u8], options: &Options, layout: &Layout) -> Result<Option<Proposal>, Diagnostic> {
    let parser = base_layout(options, layout).phone_parser(options)?;
    let found = header::find(head, options, parser).or_else(|| header::first_row(head));
    let is_same_width = |found: &Header| !found.is_present() && found.names.len() == layout.columns.len();
    let is_chosen = |index: usize, name: &str| {
        let mut chosen = options.chosen_columns();
        chosen.any(|column| plain_name(column) == plain_name(name) || choices::position(column) == Some(index))
    };
    let fitted = match layout.header_row {
        0 => found.clone().filter(is_same_width).map(|header| (layout.clone(), header)),
        _ => fit(head, layout, &is_chosen),
    };
    if let Some((layout, header)) = fitted {
        return Proposal::new(head, header, options, Some(&layout)).map(Some);
    }
    // A workbook's sheet of notes has no records that could be misread.
    let Some(found) = found.filter(|found| found.names.len() > 1 || has_many_digits(head)) else { return Ok(None) };
    let (old, new) = (Vec::from_iter(layout.columns.iter().map(|column| column.name.clone())), found.names);
    let difference = |label: &str, names: &[String], others: &[String]| {
        let names = Vec::from_iter(
            names.iter().filter(|name| !name.is_empty() && !others.contains(name) && !has_many_digits(name)).cloned(),
        );
        if names.is_empty() { String::new() } else { format!("; {label}: {}", some_of(&names)) }
    };
    // Reference: The file's columns differ from those of the saved layout.
    Err(reason!("layout_mismatch", layout = layout.name).message(format!(
        "the columns differ from the saved layout {:?}{}{}",
        layout.name,
        difference("missing", &old, &new),
        difference("new", &new, &old)
    )))
}

/// If the user chose columns or the header has changed, a scrub still reads the address and do-not-call columns of any
/// saved layout that has most of its columns in the file.
fn safeguards_only(head: &[u8], options: &Options) -> Result<Option<Proposal>, Diagnostic> {
    if options.kind != FileKind::Leads {
        return Ok(None);
    }
    let parser = base_layout(options, &Layout::default()).phone_parser(options)?;
    let Some(header) = header::find(head, options, parser).filter(Header::is_present) else { return Ok(None) };
    let names = Vec::from_iter(header.names.iter().map(|name| plain_name(name)));
    let is_similar = |layout: &&Layout| {
        let shared = layout.columns.iter().filter(|column| names.contains(&plain_name(&column.name)));
        layout.kind == FileKind::Leads && shared.count() * 2 > layout.columns.len()
    };
    let similar = Vec::from_iter(options.layout.saved.iter().filter(is_similar));
    let is_safeguard =
        |column: &&Column| !column.name.is_empty() && (column.field.is_flag() || column.field.is_address());
    let safeguards = Vec::from_iter(similar.iter().flat_map(|layout| &layout.columns).filter(is_safeguard));
    let detected = Proposal::new(head, header.clone(), options, None)?;
    let (mut columns, mut added) = (detected.layout.columns.clone(), Vec::new());
    for (index, column) in columns.iter_mut().enumerate() {
        let is_open = !detected.is_chosen[index] && !column.field.is_flag() && column.field != Field::PhoneNumber;
        let saved = safeguards.iter().find(|saved| is_open && plain_name(&saved.name) == names[index]);
        added.extend(saved.map(|_| index));
        let otherwise = if column.name == crate::REASON_COLUMN { Field::Ignore } else { Field::Undecided };
        (column.field, column.phone_column) = (saved.map_or(otherwise, |saved| saved.field), None);
        column.values = saved.map(|saved| saved.values.clone()).unwrap_or_default();
    }
    let layout = Layout { columns, ..Layout::default() };
    let mut proposal = if added.is_empty() { detected } else { Proposal::new(head, header, options, Some(&layout))? };
    for layout in similar {
        let safeguards = layout.columns.iter().filter(is_safeguard).map(|column| column.name.clone());
        let missing = Vec::from_iter(safeguards.filter(|name| !names.contains(&plain_name(name))));
        proposal.warnings.extend((!missing.is_empty()).then(|| {
            reason!("layout_mismatch", layout = layout.name).warning(format!(
                "the file resembles the saved layout {:?}, but lacks these address or do-not-call columns: {}",
                layout.name,
                some_of(&missing)
            ))
        }));
    }
    proposal.note("read as in a saved layout", &added);
    Ok(Some(proposal))
}

fn automatic(head: &[u8], options: &Options, matches: Vec<(Layout, Header)>) -> Result<Option<Proposal>, Diagnostic> {
    let Some((first, header)) = matches.first() else { return Ok(None) };
    let build = |saved: Option<&Layout>| Proposal::new(head, header.clone(), options, saved);
    let (detected, mut saved) = (build(None)?, first.clone());
    if matches.len() == 1 && !needs_confirmation(&saved, &detected) {
        // Keep watching for phone numbers and objections that the sample does not show.
        for (column, guess) in saved.columns.iter_mut().zip(&detected.layout.columns) {
            column.field = match (column.field, guess.field) {
                (Field::Ignore, Field::Undecided | Field::Notes) if saved.kind == FileKind::Exemptions => Field::Unused,
                (Field::Ignore, guess) if guess.is_unused() && guess != Field::Empty => guess,
                (field, _) => field,
            };
        }
        return build(Some(&saved)).map(Some);
    }
    let Layout { columns, filters, formats, default_country, .. } = &detected.layout;
    // A layout that adds only the order of day and month decides nothing about rows or columns.
    let time_format = Some(&formats.time_format).filter(|chosen| !chosen.is_empty());
    let is_same = |other: &Layout| {
        let own = ValueFormats { time_format: other.formats.time_format.clone(), ..formats.clone() };
        (&other.columns, &other.filters, &other.formats, other.default_country.max(1))
            == (columns, filters, &own, *default_country)
            && (time_format.is_some() || other.formats.time_format == saved.formats.time_format)
    };
    if matches.iter().all(|(other, _)| is_same(other)) {
        let mut proposal = detected;
        if proposal.layout.formats.time_format.is_empty() {
            proposal.layout.formats.time_format = saved.formats.time_format;
        }
        return Ok(Some(proposal));
    }
    let names = some_of(&Vec::from_iter(matches.iter().map(|(layout, _)| layout.name.clone())));
    let cause = match matches.len() {
        1 => format!("the saved layout {names:?} fits this file, but it skips rows or columns or grants consent"),
        _ => format!("several saved layouts fit this file ({names})"),
    };
    // Reference: A saved layout may fit the file, but was not applied automatically; choose a layout.
    let reason = reason!("layout_not_confirmed", layout = saved.name);
    if !matches!(options.kind, FileKind::OptOuts | FileKind::Leads) {
        return Ok(Some(Proposal { problem: Some(reason.message(format!("{cause}; choose a layout"))), ..detected }));
    }
    // Opt-outs and scrubs go ahead, with only the parts of the layouts that block more calls.
    let is_blocking = |field: Field| {
        field == Field::PhoneNumber || ((field.is_flag() || field.is_address()) && options.kind == FileKind::Leads)
    };
    for (index, column) in saved.columns.iter_mut().enumerate() {
        let mut fields = matches.iter().map(|(layout, _)| layout.columns[index].field);
        let guess = Some(columns[index].field).filter(|field| *field == Field::PhoneNumber);
        column.field = guess.or_else(|| fields.find(|field| is_blocking(*field))).unwrap_or(Field::Undecided);
        column.phone_column = None;
        column.values.retain(|_, _| column.field.is_flag());
    }
    let mut proposal = build(Some(&Layout { name: String::new(), filters: Vec::new(), ..saved }))?;
    let warning = reason.warning(format!("{cause}; no saved layout is used unless you choose it"));
    if detected.problem.is_some() {
        proposal.problem = Some(warning);
    } else {
        proposal.warnings.push(warning);
    }
    Ok(Some(proposal))
}

/// Whether a layout grants consent, or skips rows, phone numbers or safeguards that detection would not.
fn needs_confirmation(saved: &Layout, detected: &Proposal) -> bool {
    let is_risky = |index: usize| {
        let (field, guess, sample) =
            (saved.columns[index].field, detected.layout.columns[index].field, &detected.samples[index]);
        match guess {
            _ if field == Field::Ignore
                && detected.addresses.iter().any(|(column, content)| *column == index && content.is_address()) =>
            {
                true
            }
            _ if field == guess => false,
            _ if field.is_flag() => saved.kind != FileKind::Leads,
            _ if matches!(field, Field::Approved | Field::Keep | Field::Direction | Field::Context) => true,
            _ if field == Field::PhoneNumber => false,
            Field::FreeText if saved.kind == FileKind::Calls => true,
            Field::Undecided => sample.phones > 0 || sample.is_yes_or_no() || saved.kind != FileKind::Exemptions,
            _ => !guess.is_unused() && !guess.is_stored(),
        }
    };
    !saved.filters.is_empty() || saved.may_grant_consent() || (0..saved.columns.len()).any(is_risky)
}
