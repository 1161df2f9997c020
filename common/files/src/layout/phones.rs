//! Detects the layout of lists, opt-outs, removals and leads. A guess may block a call, but never allow one.

use std::collections::BTreeSet;

use dnc_diagnostic::{Diagnostic, reason};

use super::Field::{self, *};
use super::Proposal;
use super::columns::{guess, is_party};
use super::sample::ColumnSample;
use super::vocabulary::{Phrase, VOCABULARY};
use crate::name::some_of;
use crate::{FileKind, Options};

pub(super) fn detect(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (kind, names, filtered) = (options.kind, &VOCABULARY.names, proposal.layout.filtered_columns());
    let header = BTreeSet::from_iter(proposal.samples.iter().map(|sample| sample.name.key.clone()));
    if let Some(name) = VOCABULARY.opt_out_lists.get(&Vec::from_iter(header).join(" "))
        && let [index] = proposal.guessed(|_, sample| sample.name.key == *name)[..]
        && kind == FileKind::OptOuts
        && !proposal.layout.has(PhoneNumber)
    {
        proposal.choose(index, PhoneNumber);
    }
    let has_chosen_phones = proposal.layout.has(PhoneNumber);
    for index in proposal.open_columns() {
        let field = guess(&proposal.samples[index], &proposal.samples, kind, proposal.header.is_present());
        proposal.set(index, if field == Action && filtered.contains(&index) { Status } else { field });
    }
    if let Some(list) = &options.csv_column {
        let ignores_action = list.split(',').all(|column| super::choices::position(column).is_some());
        keep_only_chosen_phones(proposal, options, ignores_action);
    }
    let result = settle_phone_columns(proposal, has_chosen_phones);
    match kind {
        FileKind::Leads => finish_leads(proposal, options)?,
        FileKind::OptOuts => {
            assign_stored_fields(proposal);
            warn_about_other_end(proposal);
        }
        _ => {}
    }
    pair_with_phones(proposal);
    if let Some(index) = proposal.layout.position(Action) {
        let column = proposal.layout.label(index);
        // Reference: A column says to add or delete rows; choose the rows that count, or ignore the column.
        return Err(reason!("action_column", column).message(format!(
            "column {column:?} says to add or delete rows; choose the rows that count, or ignore it"
        )));
    }
    result?;
    let by_content = proposal.guessed(|field, sample| field == PhoneNumber && !sample.is_named(&names.phone));
    proposal.note("chosen by content", &by_content);
    match kind {
        FileKind::Leads => {}
        FileKind::Removals => finish_removals(proposal, options)?,
        _ => finish_list(proposal)?,
    }
    super::division::name_columns(proposal);
    let unread = proposal.columns(|field, sample| field == FreeText || (field != PhoneNumber && sample.phones > 0));
    proposal.note("not read, although they may contain phone numbers", &unread);
    Ok(())
}

/// With `csv_column`, every row is read, and no other column is a phone column or a flag.
fn keep_only_chosen_phones(proposal: &mut Proposal, options: &Options, ignores_action: bool) {
    let is_flag = |field: Field| field.is_flag() || matches!(field, Objection | Status);
    let flags = proposal.guessed(|field, _| is_flag(field));
    match options.kind {
        FileKind::Removals => proposal.warn(&flags, |columns| {
            // Reference: Only the phone columns are read, so every row is removed, whatever its flag or status says.
            reason!("removal_flags_ignored", columns)
                .warning(format!("every row is removed, whatever its value in: {}", some_of(&columns)))
        }),
        FileKind::OptOuts => proposal.note("every row is read, whatever its value in", &flags),
        _ => {}
    }
    for index in proposal.open_columns() {
        match proposal.layout.columns[index].field {
            AreaCode | Country => {}
            Action if !ignores_action => {}
            field if is_flag(field) && options.kind == FileKind::Leads => {}
            _ => proposal.set(index, Ignore),
        }
    }
}

/// Fails if a guessed phone column could have the company's own numbers, or would make numbers callable.
fn settle_phone_columns(proposal: &mut Proposal, has_chosen_phones: bool) -> Result<(), Diagnostic> {
    let (kind, phones) = (proposal.layout.kind, proposal.layout.indexes(PhoneNumber));
    let mut doubtful = proposal.columns(|field, sample| {
        let is_named = sample.is_named(&VOCABULARY.names.phone) && !sample.is_named(&VOCABULARY.names.about_phone);
        field == PhoneNumber
            && match kind {
                FileKind::Leads => false,
                _ if kind.allows_calls() => !is_named || is_party(sample),
                _ => phones.len() > 1 && (is_party(sample) || (!is_named && sample.is_constant())),
            }
    });
    doubtful.retain(|index| !proposal.is_chosen[*index]);
    if has_chosen_phones {
        proposal.set_all(&std::mem::take(&mut doubtful), NotPhone);
    }
    let columns = proposal.layout.labels(&phones);
    proposal.ask(&doubtful, |_| {
        // Reference: The phone number column cannot be determined; select it.
        reason!("phone_column_unclear", columns).message(format!(
            "cannot determine the phone number column (candidates: {}); select it",
            columns.join(", ")
        ))
    })
}

/// In an opt-out file, the columns of both ends of a call, if they share a number. The consumer is then in either one.
pub(super) fn swapping_ends(proposal: &Proposal) -> Option<[usize; 2]> {
    let ends: [usize; 2] = proposal.columns(|_, sample| is_party(sample) && sample.is_phones()).try_into().ok()?;
    let [first, second] = ends.map(|index| proposal.samples[index].cells.iter().collect::<BTreeSet<_>>());
    let reads_all = proposal.layout.kind == FileKind::OptOuts && proposal.layout.filters.is_empty();
    (reads_all && !first.is_disjoint(&second)).then_some(ends)
}

fn warn_about_other_end(proposal: &mut Proposal) {
    let mut unread: Vec<usize> = swapping_ends(proposal).into_iter().flatten().collect();
    unread.retain(|&index| proposal.layout.columns[index].field != PhoneNumber);
    proposal.warn(&unread, |columns| {
        let column = &columns[0];
        // Reference: The file has calls or texts in both directions, and only one end is read; read the other one too, or
        // choose the rows of one direction.
        reason!("other_direction_unread", column).warning(format!(
            "the file has both directions, so some consumers are in column {column:?} and get no opt-out; read that column too, or choose the rows of one direction"
        ))
    });
}

/// Pairs columns such as `Home DNC` and `Home Area Code` with `Home Phone`.
pub(super) fn pair_with_phones(proposal: &mut Proposal) {
    let Proposal { layout, samples, .. } = proposal;
    let phones = layout.indexes(PhoneNumber);
    let qualifier = |index: usize| -> Vec<&str> {
        let words = samples[index].name.words.iter().filter(|word| !VOCABULARY.names.generic.words.contains(*word));
        words.map(|word| if word == "cell" { "mobile" } else { word }).collect()
    };
    let partner = |index: usize| phones.iter().copied().find(|&phone| qualifier(phone) == qualifier(index));
    let (flags, area_codes) = (layout.select(Field::is_flag), layout.indexes(AreaCode));
    let has_pairs =
        phones.len() > 1 && flags.iter().any(|&flag| !qualifier(flag).is_empty() && partner(flag).is_some());
    for (index, column) in layout.columns.iter_mut().enumerate() {
        let is_plain = qualifier(index).is_empty();
        let has_other_owner = || (0..samples.len()).any(|other| other != index && qualifier(other) == qualifier(index));
        let guess = match column.field {
            AreaCode if phones.len() == 1 && area_codes.len() == 1 && (is_plain || !has_other_owner()) => {
                Some(phones[0])
            }
            AreaCode => partner(index),
            // A plain `DNC` applies to all numbers, but `Phone DNC` can be one of several pairs.
            field if field.is_flag() && has_pairs && (!is_plain || samples[index].name.key.contains("phone")) => {
                partner(index)
            }
            _ => None,
        };
        column.phone_column = column.phone_column.filter(|phone| phones.contains(phone)).or(guess);
    }
}

fn assign_stored_fields(proposal: &mut Proposal) {
    let is_mapped = |field| proposal.layout.has(if field == OptOutDate { RequestedAt } else { field });
    let stored = |index: usize| {
        let (sample, guess) = (&proposal.samples[index], proposal.layout.columns[index].field);
        let field = FileKind::OptOuts.field_named(&sample.name).filter(|field| !is_mapped(*field))?;
        let is_flag = field == OptOutDate && sample.all(|cell| Phrase::new(cell).flag_blocks(true).is_some());
        (guess != PhoneNumber && !guess.is_flag() && !is_flag).then_some((index, field))
    };
    for (index, field) in Vec::from_iter(proposal.open_columns().into_iter().filter_map(stored)) {
        proposal.set(index, field);
    }
    let is_brand = |sample: &ColumnSample| FileKind::Calls.field_named(&sample.name) == Some(Field::Brand);
    proposal.warn(&proposal.guessed(|_, sample| !proposal.layout.has(Field::Scope) && is_brand(sample)), |columns| {
        let column = &columns[0];
        // Reference: A column names brands, but the opt-outs apply to all; to limit them, read a column as the scope.
        reason!("opt_outs_for_all_brands", column)
            .info(format!("these opt-outs apply to all brands, whatever column {column:?} says"))
    });
    if !proposal.layout.has(RequestedAt) && !proposal.layout.has(OptOutDate) {
        let is_unflagged = proposal.layout.select(Field::is_flag).is_empty() && proposal.layout.filters.is_empty();
        proposal.warn(&proposal.guessed(|_, sample| is_unflagged && is_customer_data(sample)), customer_file);
        let is_date =
            |sample: &ColumnSample| is_event_date(sample) && !is_customer_data(sample) && sample.name.may_be_answer();
        let mut dates = proposal.guessed(|field, sample| !field.is_stored() && is_date(sample));
        dates.sort_by_key(|&index| !proposal.samples[index].name.is_withdrawal());
        proposal.warn(&dates, |columns| {
            let column = &columns[0];
            // Reference: The opt-outs are dated today, although a column may have the date of the request; select it if
            // it does.
            reason!("date_column_unused", column).warning(format!(
                "these opt-outs are dated today; if column {column:?} has the date of the request, select it"
            ))
        });
    }
}

fn warn_about_yes_or_no(proposal: &mut Proposal) {
    let is_leads = proposal.layout.kind == FileKind::Leads;
    let is_open = |field| matches!(field, Unused | NotPhone) || (!is_leads && matches!(field, Objection | Status));
    let columns = proposal.guessed(|field, sample| is_open(field) && sample.is_yes_or_no() && sample.has_yes_and_no());
    proposal.warn(&columns, |columns| {
        // Reference: A yes/no column is not used to select rows; add a row filter if it should be.
        reason!("yes_no_column_unused", column = columns[0])
            .warning(format!("these yes/no columns do not select rows: {}", some_of(&columns)))
    });
}

/// Finishes a layout whose flags select the numbers that must not be called.
fn finish_list(proposal: &mut Proposal) -> Result<(), Diagnostic> {
    if proposal.layout.kind == FileKind::OptOuts {
        let mut unclear = proposal.guessed(|field, sample| field.is_flag() && !sample.name.is_plain_flag());
        unclear.retain(|&index| proposal.layout.columns[index].phone_column.is_none());
        // Next to a clear flag, an unclear one can only add opt-outs.
        let flags = proposal.layout.select(Field::is_flag);
        if flags.iter().all(|flag| unclear.contains(flag)) {
            proposal.set_all(&unclear, Unused);
        }
    }
    warn_about_yes_or_no(proposal);
    // A status is as good as a flag if it has only opt-outs and opt-ins.
    let is_flag = |sample: &ColumnSample| {
        let answers = Vec::from_iter(sample.cells.iter().map(|cell| Phrase::new(cell).status_blocks()));
        answers.contains(&Some(true)) && answers.contains(&Some(false)) && !answers.contains(&None)
    };
    if proposal.layout.kind == FileKind::OptOuts
        && proposal.layout.select(Field::is_flag).is_empty()
        && proposal.layout.filters.is_empty()
    {
        proposal.set_all(&proposal.guessed(|field, sample| field == Status && is_flag(sample)), DoNotCall);
    }
    proposal.note("columns that select the rows", &proposal.layout.select(Field::is_flag));
    let owners = Vec::from_iter(
        proposal.layout.select(Field::is_flag).iter().map(|&flag| proposal.layout.columns[flag].phone_column),
    );
    let mut unflagged = proposal.guessed(|field, _| field == PhoneNumber);
    unflagged.retain(|index| !owners.is_empty() && !owners.contains(&None) && !owners.contains(&Some(*index)));
    let (switchboards, others): (Vec<_>, Vec<_>) =
        unflagged.into_iter().partition(|&index| proposal.samples[index].is_named(&VOCABULARY.names.organization));
    proposal.set_all(&switchboards, NotPhone);
    proposal.ask(&others, |columns| {
        // Reference: Other phone columns have their own do-not-call flag, but this one has none; select or ignore it.
        reason!("phone_column_without_flag", column = columns[0]).message(format!(
            "other phone columns have their own do-not-call flag, but {:?} has none; ignore it, or select it to read it in every row",
            columns[0]
        ))
    })
}

fn finish_leads(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (names, unused) = (&VOCABULARY.names, if options.csv_column.is_some() { Ignore } else { Unused });
    let (is_requested, has_marks) =
        (options.layout.applies_flags, |sample: &ColumnSample| sample.any(|cell| Phrase::new(cell).objects()));
    // A status can say not to call in a row that the sample lacks.
    let is_unused =
        |field, sample: &ColumnSample| field == Action || (field == Status && !is_requested && !has_marks(sample));
    proposal.set_all(&proposal.guessed(is_unused), unused);
    proposal.set_all(&proposal.guessed(|field, sample| field == Unused && has_marks(sample)), Status);
    let is_answers = |field, sample: &ColumnSample| {
        matches!(field, Unused | NotPhone | Status) && sample.all(|cell| Phrase::new(cell).yes_or_no().is_some())
    };
    let is_consent = |field, sample: &ColumnSample| {
        let name = &sample.name;
        let is_named = name.key.contains("consent") && name.may_be_answer() && !name.has(&names.text_channel);
        is_requested
            && is_answers(field, sample)
            && is_named
            && !name.is_withdrawal()
            && !name.has(&VOCABULARY.values.negative)
    };
    let has_flag = !proposal.layout.select(Field::is_flag).is_empty();
    proposal.set_all(&proposal.guessed(is_consent), MayCall);
    let mut flags = proposal.layout.select(|field| field.is_flag() || matches!(field, Objection | Status));
    // Notes count whenever a flag does.
    let mut notes = proposal
        .guessed(|field, sample| matches!(field, Unused | NotPhone | FreeText) && sample.is_named(&names.remark));
    if is_requested && !has_flag {
        // The column that the user means may have a name that detection does not know.
        let unknown = proposal.guessed(is_answers);
        proposal.ask(&unknown, |columns| {
            // Reference: No do-not-call column was found; for each candidate, say whether a yes forbids or allows
            // calls, or ignore it.
            reason!("do_not_call_column_unclear", column = columns[0]).message(format!(
                "cannot find a do-not-call column; for each of these, say whether a yes forbids or allows calls, or ignore it: {}",
                some_of(&columns)
            ))
        })?;
        proposal
            .notes
            .extend((flags.is_empty() && notes.is_empty()).then(|| "a table has no do-not-call column".into()));
        proposal.set_all(if flags.is_empty() { &notes } else { &[] }, Status);
    }
    // A column that is plainly named so applies by default.
    let explicit = proposal.guessed(|field, sample| {
        matches!(field, DoNotCall | DoNotCallMark)
            && (sample.name.has(&names.do_not_call) || sample.name.has(&names.dnc))
            && !(sample.name.has(&names.scrub_output) || sample.name.has(&VOCABULARY.values.public_list))
    });
    if is_requested || !explicit.is_empty() || flags.iter().any(|index| proposal.is_chosen[*index]) {
        let texts = if proposal.layout.select(Field::is_flag).is_empty() {
            [&flags[..], &notes].concat()
        } else {
            notes.clone()
        };
        proposal.warn(&texts, keyword_warning);
        notes.clear();
    }
    flags.retain(|index| !proposal.is_chosen[*index] && !is_requested && !explicit.contains(index));
    let mut unfiltered = proposal.guessed(|_, _| true);
    unfiltered.retain(|index| flags.contains(index) || (notes.contains(index) && has_marks(&proposal.samples[*index])));
    proposal.warn(&unfiltered, |columns| {
        // Reference: The file's own do-not-call columns were not applied.
        reason!("do_not_call_column_unused", columns)
            .warning(format!("the file's own do-not-call columns were not applied: {}", some_of(&columns)))
    });
    proposal.set_all(&flags, Ignore);
    warn_about_yes_or_no(proposal);
    proposal.set_all(&flags, unused);
    super::lead_addresses::detect(proposal);
    Ok(())
}

/// Finds the columns that say which rows to remove. Any other yes/no column needs a decision.
fn finish_removals(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (names, mut unknown) = (&VOCABULARY.names, Vec::new());
    for index in proposal.guessed(|field, _| matches!(field, Unused | FreeText | NotPhone | Status)) {
        let sample = &proposal.samples[index];
        let (keeps, approves) = (sample.is_named(&names.keeps), sample.is_named(&names.approves));
        let is_note = sample.is_named(&names.never_called);
        let has_answers = sample.is_yes_or_no()
            || sample.any(|cell| !is_note && cell.len() > 2 && Phrase::new(cell).approves() == Some(true))
            || ((keeps || approves) && sample.all(|cell| Phrase::new(cell).approves().is_some()))
            || (sample.cells.is_empty() && sample.is_named(&names.asks_approval));
        let has_gaps = proposal.samples.iter().any(|other| other.phones > sample.cells.len());
        match (has_answers, keeps != approves) {
            // Where some rows opt in, the others do not.
            (false, _) if !is_note && sample.any(|cell| Phrase::new(cell).opts_in()) => proposal.set(index, Approved),
            // An approver or a consent date that only some rows have.
            (false, _) if approves && !is_note && has_gaps && !sample.cells.is_empty() => unknown.push(index),
            (false, _) if approves && !is_note && !sample.has_dates() && is_decision(sample) => unknown.push(index),
            (false, _) => {}
            (true, false) if super::exemptions::is_consent_flag(sample) && sample.is_named(&names.voice_channel) => {
                proposal.set(index, Approved)
            }
            (true, true) => {
                proposal.set(index, if approves != sample.is_named(&names.negation) { Approved } else { Keep })
            }
            (true, false) => unknown.push(index),
        }
    }
    let decisions = proposal.layout.select(|field| matches!(field, Approved | Keep | Objection));
    proposal.note("columns that decide whether a row is removed", &decisions);
    // Without an answer about calls, this may be a file of opt-ins to email.
    let layout = &proposal.layout;
    if options.csv_column.is_none()
        && layout.filters.is_empty()
        && layout.select(|field| field.is_flag() || matches!(field, Approved | Keep)).is_empty()
    {
        unknown.extend(proposal.guessed(|field, sample| match field {
            Ignore => sample.is_named(&names.mail_channel) && sample.is_named(&names.opt_in),
            _ => sample.has_mail_channel(),
        }));
    }
    proposal.warn(&proposal.guessed(|_, sample| sample.name.key == "suppressionid"), |_| {
        // Reference: The removal file is an export of the internal DNC list, so every opt-out in it is removed.
        reason!("removal_file_is_export").warning(
            "this file is an export of the internal DNC list, and every opt-out in it is removed; if you meant to keep them, add the file as opt-outs",
        )
    });
    let is_of_other_file = |sample: &ColumnSample| {
        sample.name.key == "dncverdict"
            || sample.is_named(&names.duration)
            || (sample.is_named(&names.ending) && sample.has_dates())
    };
    proposal.warn(&proposal.guessed(|_, sample| is_of_other_file(sample)), |columns| {
        let column = &columns[0];
        // Reference: A column suggests that the removal file is a scrub result, a call log or a file of consents that
        // expire; check that it lists opt-ins.
        reason!("removal_file_unexpected", column).warning(format!(
            "column {column:?} suggests a scrub result, a call log or consents that expire, but every row removes an opt-out; check that these people all opted in"
        ))
    });
    proposal.ask(&unknown, yes_or_no_error)?;
    if proposal.layout.has(OptedInAt) { Ok(()) } else { find_opt_in_date(proposal) }
}

/// Whether a column has several answers. A status has its own rules, and a name only says who decided.
fn is_decision(sample: &ColumnSample) -> bool {
    sample.divides_rows()
        && sample.name.has_only(&VOCABULARY.names.approves)
        && !sample.is_named(&VOCABULARY.names.status)
}

fn find_opt_in_date(proposal: &mut Proposal) -> Result<(), Diagnostic> {
    let (names, mut dates) =
        (&VOCABULARY.names, proposal.columns(|field, sample| field.is_unused() && is_event_date(sample)));
    dates.retain(|index| !proposal.is_chosen[*index]);
    let is = |index: &usize, terms| proposal.samples[*index].is_named(terms);
    let is_opt_in = |index: &usize| is(index, &names.opt_in) || (dates.len() == 1 && is(index, &names.event_time));
    let opt_ins = Vec::from_iter(dates.iter().copied().filter(is_opt_in));
    let purchases = proposal.guessed(|field, sample| field != Ignore && is_customer_data(sample));
    match opt_ins[..] {
        _ if !purchases.is_empty() && !opt_ins.iter().any(|index| is(index, &names.opt_in)) => {
            proposal.ask(&purchases, customer_file)?
        }
        [] => proposal.warn(&dates, |columns| {
            let column = &columns[0];
            // Reference: The file is read as undated, although a column may have the date of the opt-in; select it if
            // it does.
            reason!("opt_in_date_unused", column).warning(format!(
                "this file is read as undated; if column {column:?} has the date of the opt-in, select it"
            ))
        }),
        [index] if !is(&index, &names.mail_channel) && !is(&index, &names.text_channel) => {
            proposal.set(index, OptedInAt)
        }
        _ => proposal.ask(&opt_ins, |columns| {
            // Reference: The column with the date of the opt-in cannot be determined; select it.
            reason!("opt_in_date_unclear").message(format!(
                "a removal allows calls; select the date of the opt-in to calls (candidates: {})",
                some_of(&columns)
            ))
        })?,
    }
    proposal.note("opt-outs stay if they are not earlier than the date in", &opt_ins);
    Ok(())
}

fn is_event_date(sample: &ColumnSample) -> bool {
    (sample.any(crate::TimeParser::is_date) || sample.has_dates())
        && !sample.is_named(&VOCABULARY.names.not_request_date)
}

fn is_customer_data(sample: &ColumnSample) -> bool {
    matches!(FileKind::Exemptions.field_named(&sample.name), Some(PurchaseDate | InquiryDate))
        || sample.is_named(&VOCABULARY.names.customer_data)
}

fn customer_file(columns: Vec<String>) -> Diagnostic {
    let column = &columns[0];
    // Reference: A column suggests that the file lists customers instead of opt-outs; import it as exemptions, or
    // ignore the column.
    reason!("looks_like_customers", column).warning(format!(
        "column {column:?} suggests a list of customers, which belongs in the exemptions; if this is the right file, ignore that column"
    ))
}

pub(super) fn yes_or_no_error(columns: Vec<String>) -> Diagnostic {
    // Reference: The file allows calls, and a column may say which rows count; choose the value that counts, or ignore
    // the column.
    reason!("yes_no_column_undecided", column = columns[0]).message(format!(
        "this file allows calls, and these columns may say which rows count: {}; for each, choose the value that counts, or ignore the column",
        some_of(&columns)
    ))
}

fn keyword_warning(columns: Vec<String>) -> Diagnostic {
    // Reference: Only common wording of an objection is recognized in these columns; read them yourself.
    reason!("objections_by_keyword", columns).warning(format!(
        "only common wording of an objection is recognized in these columns, so read them: {}",
        some_of(&columns)
    ))
}
