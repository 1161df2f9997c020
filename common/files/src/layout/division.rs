//! Names the columns that divide a file's rows into kinds, where the import treats all rows alike.

use dnc_diagnostic::reason;

use super::Field::{self, *};
use super::Proposal;
use super::columns::is_category;
use super::sample::ColumnSample;
use super::vocabulary::{VOCABULARY, is_stop_disposition};
use crate::FileKind;
use crate::name::some_of;

pub(super) fn name_columns(proposal: &mut Proposal) {
    if proposal.layout.kind.allows_calls() {
        name_unused_columns(proposal);
    }
    if proposal.layout.kind == FileKind::OptOuts {
        // A new code for an opt-out would otherwise be only one more skipped row.
        for index in proposal.layout.filtered_columns() {
            proposal.notes.push(format!("rows are selected by {}", proposal.describe(index)));
        }
    }
    let (layout, names) = (&proposal.layout, &VOCABULARY.names);
    let is_decided = |field: Field| field.is_flag() || matches!(field, Approved | Keep | Reassigned | NotReassigned);
    if layout.kind == FileKind::Leads || !layout.filters.is_empty() || !layout.select(is_decided).is_empty() {
        return;
    }
    let is_opt_outs = matches!(layout.kind, FileKind::OptOuts | FileKind::List);
    let has_opt_ins = proposal.samples.iter().any(|sample| sample.is_named(&names.opt_in) && sample.has_dates());
    let is_partly_dated = |field, sample: &ColumnSample| {
        field == OptOutDate && has_opt_ins && sample.blanks > 0 && !sample.cells.is_empty()
    };
    let is_mixed = |sample: &ColumnSample| sample.any(is_stop_disposition) && !sample.all(is_stop_disposition);
    let dividing = proposal.guessed(|field, sample| {
        let is_open = matches!(field, Unused | NotPhone | Status)
            && !sample.is_yes_or_no()
            && !(sample.name.is_detail() && sample.is_individual());
        let divides = sample.categories().is_some_and(|values| values.len() > 1);
        let has_other_replies = is_open && is_opt_outs && sample.is_named(&names.message) && is_mixed(sample);
        (is_open && divides && (is_category(sample) || field == Status))
            || is_partly_dated(field, sample)
            || has_other_replies
    });
    for index in dividing {
        let (sample, column) = (&proposal.samples[index], proposal.layout.label(index));
        let text = format!("every row is read, whatever its value in {}", proposal.describe(index));
        // The kinds in a list of opt-outs are usually the ways in which people asked.
        if is_opt_outs && !is_mixed(sample) && !sample.has_dates() {
            proposal.notes.push(text);
        } else {
            // Reference: A column divides the rows into kinds, but all rows count; choose the rows that count, or
            // ignore the column.
            proposal.warnings.push(reason!("rows_differ", column).warning(text));
        }
    }
}

/// Where rows allow calls, any column with a few repeated values may be the one that sets some of them apart.
pub(super) fn name_unused_columns(proposal: &mut Proposal) {
    let roles = proposal.layout.roles();
    let mut columns = proposal.guessed(|field, sample| {
        let repeats = sample.distinct() > 1 && sample.distinct() * 2 <= sample.cells.len();
        let divides = repeats && sample.divides_rows() && !is_category(sample) && !sample.has_dates();
        // A date that only a few rows have may be that of a request, a death or a deletion.
        let is_rare_date = sample.has_dates() && sample.blanks >= sample.cells.len();
        field == Unused && (divides || is_rare_date)
    });
    columns.retain(|index| roles[*index].label().is_none());
    let described = Vec::from_iter(columns.into_iter().map(|index| proposal.describe(index)));
    proposal.notes.extend((!described.is_empty()).then(|| format!("not used to select rows: {}", some_of(&described))));
}
