//! Determines the dates of imported lists. A list must never look fresher than it is.

use dnc_core::registry::list_name::{date_in_name, period_in_name};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileSummary, ListKind};
use jiff::civil::Date;

use super::Declaration;
use crate::import::error::Error;
use crate::import::read::{ParsedFile, ParsedLists};

/// Returns a list's date: the older of the operator's date and the date in the list or its name.
pub fn list_date(
    declaration: &Declaration,
    file: &ParsedFile,
    list: &FileSummary,
    must_declare: bool,
    notes: &mut Vec<Diagnostic>,
) -> Result<Date, Error> {
    let (name, today) = (&list.name, declaration.today);
    let is_full = list.kind == ListKind::Full;
    let names = || [name, &file.name].into_iter().filter(|_| is_full);
    let file_date = list.declared.list_date.or_else(|| names().filter_map(|name| date_in_name(name, today)).min());
    let period = names().filter_map(|name| period_in_name(name)).min();
    // A list of a month or quarter is no newer than the end of it.
    let file_date = file_date
        .or(period.map(|(_, last)| last).filter(|last| declaration.list_date.is_some_and(|given| given > *last)));
    let date =
        match (declaration.list_date, file_date) {
            (Some(given), Some(file_date)) if given != file_date => {
                let older = given.min(file_date);
                // Reference: The file's date differs from the specified one, so the older date is used.
                notes.push(reason!("older_date_used", file = name, date = older.to_string()).info(format!(
                    "{name}: the file is dated {file_date}, but {given} was specified; using the older date, {older}"
                )));
                older
            }
            (Some(date), _) | (None, Some(date)) => date,
            (None, None) if must_declare => {
                let proposed_date = period.map(|(first, _)| first.min(today).to_string()).unwrap_or_default();
                return Err(Error::Coverage(reason!("list_date_missing", file = name, proposed_date).message(
                    format!("{name}: the file name has no list date; add the date to the name, or specify it"),
                )));
            }
            (None, None) if is_full => period.map_or(today, |(first, _)| first.min(today)),
            // A change list is no fresher than its latest change.
            (None, None) => list.times.map_or(today, |times| times.latest.date().min(today)),
        };
    // East of UTC, a list can have tomorrow's date. It still has nothing from after today.
    if date > today.tomorrow().unwrap_or(Date::MAX) {
        return Err(Error::Coverage(
            // Reference: The list is dated in the future; specify its real date.
            reason!("list_date_in_future", file = name, date = date.to_string())
                .message(format!("{name}: the list is dated in the future ({date}); specify its real date")),
        ));
    }
    Ok(if is_full { date.min(today) } else { date })
}

/// Whether no list or name has a date.
pub fn is_undated(lists: &ParsedLists, today: Date) -> bool {
    let has_date = |name: &str| date_in_name(name, today).is_some() || period_in_name(name).is_some();
    let is_dated = |file: &ParsedFile| {
        has_date(&file.name) || file.lists.iter().any(|list| list.declared.list_date.is_some() || has_date(&list.name))
    };
    !lists.files.iter().any(is_dated)
}
