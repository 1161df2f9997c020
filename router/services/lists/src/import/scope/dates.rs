//! The dates of a load's lists. A list must never look fresher than it is.

use dnc_core::list_name::{date_in_name, period_in_name};
use dnc_core::registry::{Coverage, Registry, Source};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{FileSummary, ListKind};
use jiff::civil::Date;

use super::{Declaration, Origin, Scope};
use crate::import::error::Error;
use crate::import::read::{Lists, ReadFile};

/// The date of one list: the older of the one that is given and the one that the list or its name has.
pub fn list_date(
    declaration: &Declaration,
    file: &ReadFile,
    list: &FileSummary,
    must_declare: bool,
    notes: &mut Vec<Diagnostic>,
) -> Result<Date, Error> {
    let (name, today) = (&list.name, declaration.today);
    let is_full = list.kind == ListKind::Full;
    let names = || [name, &file.name].into_iter().filter(|_| is_full);
    let own = list.declared.list_date.or_else(|| names().filter_map(|name| date_in_name(name, today)).min());
    let period = names().filter_map(|name| period_in_name(name)).min();
    // A list of a month or quarter is no newer than the end of it.
    let own =
        own.or(period.map(|(_, last)| last).filter(|last| declaration.list_date.is_some_and(|given| given > *last)));
    let date =
        match (declaration.list_date, own) {
            (Some(given), Some(own)) if given != own => {
                let older = given.min(own);
                notes.push(reason!("older_date_used", file = name, date = older.to_string()).message(format!(
                    "{name}: the file is dated {own}, but {given} was specified; using the older date, {older}"
                )));
                older
            }
            (Some(date), _) | (None, Some(date)) => date,
            (None, None) if must_declare => {
                return Err(Error::Coverage(reason!("list_date_missing", file = name).message(format!(
                    "{name}: the file name has no list date; add the date to the name, or specify it"
                ))));
            }
            (None, None) if is_full => period.map_or(today, |(first, _)| first.min(today)),
            // Changes are no fresher than the last of them.
            (None, None) => list.times.map_or(today, |times| times.latest.date().min(today)),
        };
    // East of UTC, a list can have tomorrow's date. It still has nothing from after today.
    if date > today.tomorrow().unwrap_or(Date::MAX) {
        return Err(Error::Coverage(
            reason!("list_date_in_future", file = name, date = date.to_string())
                .message(format!("{name}: the list is dated in the future ({date}); specify its real date")),
        ));
    }
    Ok(if is_full { date.min(today) } else { date })
}

/// Whether no list or name has a date.
pub fn is_undated(lists: &Lists, today: Date) -> bool {
    let has_date = |name: &str| date_in_name(name, today).is_some() || period_in_name(name).is_some();
    let is_dated = |file: &ReadFile| {
        has_date(&file.name) || file.lists.iter().any(|list| list.declared.list_date.is_some() || has_date(&list.name))
    };
    !lists.files.iter().any(is_dated)
}

impl Scope {
    /// Gives files that were loaded before the date that they had then, unless they declare their own. Returns a note if any did.
    pub fn keep_dates_of_known_files(&mut self, registry: &Registry, lists: &Lists) -> Option<Diagnostic> {
        let declares_date = |file: &&ReadFile| file.lists.iter().all(|list| list.declared.list_date.is_some());
        let dated: Vec<[u8; 32]> = lists.files.iter().filter(declares_date).map(|file| file.sha256).collect();
        let loaded = registry.versions.values().filter(|version| version.activated_ms > 0);
        let coverages: Vec<&Coverage> = loaded.filter_map(|version| Some(&version.content()?.coverage)).collect();
        let parts: Vec<(Vec<&Source>, &mut Origin)> = match self {
            _ if lists.kind() != ListKind::Full => return None,
            Scope::Everywhere(origin) => {
                let whole = coverages
                    .iter()
                    .filter_map(|it| if let Coverage::Everywhere(source) = it { Some(source) } else { None });
                vec![(whole.collect(), origin)]
            }
            Scope::Areas(areas) => areas
                .iter_mut()
                .map(|(area, origin)| (coverages.iter().filter_map(|it| it.source(*area)).collect(), origin))
                .collect(),
        };
        let mut kept = None;
        for (sources, origin) in
            parts.into_iter().filter(|(_, origin)| !origin.files.iter().all(|(_, hash)| dated.contains(hash)))
        {
            let sha256 = origin.source(0).sha256;
            let before = sources.iter().filter(|source| source.sha256 == sha256).map(|source| source.list_date).max();
            if let Some(date) = before.filter(|date| *date < origin.list_date) {
                (origin.list_date, kept) = (date, Some(date));
            }
        }
        kept.map(|date| {
            reason!("list_unchanged", date = date.to_string()).message(format!(
                "WARNING: this file is identical to the list dated {date}, so it keeps that date. Download the \
                 current list or, if the publisher's list really is unchanged, import it again and confirm that"
            ))
        })
    }
}
