//! Detects the layout of an exemption file. A column needs a decision only if it could restrict who may be called.

use dnc_diagnostic::{Diagnostic, reason};

use super::Field::*;
use super::roles::{is_canceled, is_real_date, is_settled};
use super::sample::ColumnSample;
use super::vocabulary::{Phrase, VOCABULARY};
use super::{Field, Layout, Proposal, RowFilter, columns, phones};
use crate::{FileKind, Options};

pub(super) fn detect(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (names, chosen) = (&VOCABULARY.names, proposal.layout.clone());
    let filtered = chosen.filtered_columns();
    // Without other address columns, a `state` column could be a status.
    let has_address = proposal.samples.iter().any(|sample| sample.is_named(&names.address));
    for index in proposal.open_columns() {
        match FileKind::Exemptions.field_named(&proposal.samples[index].name) {
            Some(PhoneNumber) if options.csv_column.is_some() => proposal.set(index, Ignore),
            Some(PhoneNumber) if chosen.has(PhoneNumber) => proposal.set(index, NotPhone),
            Some(field) => proposal.set(index, field),
            None => {}
        }
    }
    detect_dates_and_phones(proposal);
    let has_grants = !proposal.layout.select(Field::is_exemption_date).is_empty();
    for index in proposal.layout.indexes(Undecided) {
        let sample = &proposal.samples[index];
        let is_harmless =
            sample.name.has_only(&names.harmless) || (has_address && sample.is_named(&names.address_state));
        // An empty column does not make a file without grants one of refusals, unless the file has no rows.
        let has_dates = sample.has_dates() || (sample.cells.is_empty() && (has_grants || sample.blanks == 0));
        let field = match () {
            () if filtered.contains(&index) => Status,
            () if has_grants && is_own_flag(sample) => DoNotCall,
            () if sample.is_named(&names.revocation) && has_dates => Objection,
            // Without grants, this is a list of opt-outs on the wrong command.
            () if has_grants && has_dates && FileKind::OptOuts.field_named(&sample.name) == Some(OptOutDate) => {
                Objection
            }
            () if chosen.columns[index].name.is_empty() => Empty,
            () if is_harmless && !sample.is_yes_or_no() => NotPhone,
            () if is_about_goods(sample, &proposal.layout) => Ignore,
            () if sample.is_named(&names.amount) && sample.is_named(&names.cancellation) => Ignore,
            () if is_consent_request(sample) || is_about_other_channel(sample, &proposal.layout) => Ignore,
            () => Undecided,
        };
        proposal.set(index, field);
    }
    // A form exports a checked box as its text, and an unchecked one as nothing.
    let grants_consent = proposal.layout.may_grant_consent();
    for index in proposal.guessed(|field, sample| field == Ignore && grants_consent && is_consent_request(sample)) {
        let column = proposal.layout.reference(index);
        proposal.layout.filters.push(RowFilter { column, values: vec![String::new()], is_negated: true });
    }
    if !has_grants && proposal.layout.has(Objection) {
        proposal.set_all(&proposal.guessed(|field, sample| field == Undecided && !sample.is_yes_or_no()), NotPhone);
    }
    phones::pair_with_phones(proposal);
    let mut ignored = proposal.columns(|field, sample| field == Ignore && has_refusal(sample));
    ignored.retain(|index| proposal.is_chosen[*index] && !filtered.contains(index));
    proposal.warn(&ignored, |columns| {
        let column = &columns[0];
        // Reference: Some rows refuse calls in an ignored column, and get an exemption anyway; choose the rows that
        // count instead.
        reason!("refusals_ignored", column).warning(format!(
            "some rows refuse calls in the ignored column {column:?}, and get an exemption anyway; choose the rows that count instead"
        ))
    });
    // In a CRM, this is where the lead came from.
    let mut sources = proposal.layout.indexes(Source);
    sources.retain(|index| !proposal.is_chosen[*index] && !proposal.layout.has(ExemptionId));
    proposal.set_all(&sources, NotPhone);
    proposal.note("all rows belong to the source of the import, whatever their value in", &sources);
    if !proposal.header.is_present() && !chosen.has(PhoneNumber) {
        return Err(reason!("header_missing").message(
            "the first line must name the columns, such as phone_number,purchase_date; or select them by position",
        ));
    }
    proposal.layout.require(PhoneNumber, "phone number")?;

    // A company can be the seller or the consumer's employer.
    let (has_brand, is_consent) = (proposal.layout.has(Brand), proposal.layout.may_grant_consent());
    let mut companies = proposal.guessed(|_, sample| sample.is_named(&names.company));
    proposal.set_all(&companies, NotPhone);
    companies.retain(|&index| {
        let sample = &proposal.samples[index];
        !has_brand && sample.name.key.starts_with("company") && !sample.cells.is_empty()
    });
    if is_consent {
        proposal.set_all(&std::mem::take(&mut companies), Undecided);
    }
    proposal.warn(&companies, |columns| {
        let column = &columns[0];
        // Reference: A column that may name the seller is not used, so the exemptions count for every brand.
        reason!("brand_column_unused", column).warning(format!(
            "column {column:?} is not used, so these exemptions count for every brand; if it names the seller, read it as the brand"
        ))
    });
    let answers = proposal.guessed(|field, sample| field == Undecided && is_consent && is_consent_flag(sample));
    if let [only] = answers[..] {
        proposal.set(only, MayCall);
    }
    // A no or an objection in a column that needs no decision still stops its row.
    let ignores_all = options.layout.ignored.iter().any(|name| name == "*");
    let unused = proposal.guessed(|field, sample| {
        let is_open = field == Undecided || (field == Empty && ignores_all);
        is_open && !restricts(sample, &proposal.layout) && (ignores_all || !may_restrict(sample, &proposal.layout))
    });
    proposal.set_all(&unused, Unused);
    proposal.set_all(&proposal.columns(|field, sample| field == Unused && is_consent && sample.has_prose()), FreeText);
    super::division::name_unused_columns(proposal);
    if ignores_all {
        proposal.ask(&proposal.layout.indexes(Undecided), phones::yes_or_no_error)?;
    }
    // The date decides which other columns matter, so it is the first question.
    if !has_grants && !can_refuse(&proposal.layout) && !proposal.columns(|_, sample| sample.has_dates()).is_empty() {
        return Err(date_column_missing());
    }
    let has_yes_or_no = !proposal.columns(|field, sample| field == Undecided && sample.is_yes_or_no()).is_empty();
    proposal.ask(&proposal.layout.indexes(Undecided), |columns| unknown_columns(&columns, has_brand, has_yes_or_no))?;

    // Consent is given for one number, so a second phone column is not a safe guess.
    let phones = proposal.guessed(|field, _| field == PhoneNumber && is_consent);
    let phones = if proposal.layout.indexes(PhoneNumber).len() > 1 { phones } else { Vec::new() };
    proposal.ask(&phones, |columns| {
        // Reference: The file has several phone columns; select those that the consent is for.
        reason!("consent_phone_unclear", columns)
            .message(format!("select the phone columns that the consent is for (candidates: {})", columns.join(", ")))
    })
}

/// Finds the phone and date columns by the words of their names, unless a name has matched exactly.
fn detect_dates_and_phones(proposal: &mut Proposal) {
    if proposal.layout.select(Field::is_exemption_date).is_empty() {
        for index in proposal.layout.indexes(Undecided) {
            proposal.set(index, columns::exemption_date(&proposal.samples[index]).unwrap_or(Undecided));
        }
    }
    if proposal.layout.select(|field| field == Basis || (field.is_exemption_date() && field != Since)).is_empty()
        && proposal.layout.formats.basis.is_empty()
        && let [basis] = proposal.guessed(|field, sample| field == Undecided && has_bases(sample))[..]
    {
        proposal.set(basis, Basis);
    }
    if !proposal.layout.has(PhoneNumber) {
        let phones = proposal.guessed(|field, sample| {
            let guess = columns::guess(sample, &proposal.samples, FileKind::Exemptions, /* has_header */ true);
            field == Undecided && guess == PhoneNumber && columns::is_own_phone(sample)
        });
        proposal.set_all(&phones, PhoneNumber);
    }
}

/// Whether a column has few values, and several of them are bases.
fn has_bases(sample: &ColumnSample) -> bool {
    sample.categories().into_iter().flatten().filter(|(value, _)| Basis.known_meaning(value).is_some()).count() > 1
}

/// Whether a column is the company's own do-not-call flag, and has only yes, no and empty cells.
fn is_own_flag(sample: &ColumnSample) -> bool {
    VOCABULARY.names.own_do_not_call.matches(&sample.name.key)
        && sample.cells.iter().all(|cell| Phrase::new(cell).yes_or_no().is_some())
}

/// Whether a column has yes, no or an amount about what was sold. Beside a consent, it may be an answer about a product.
fn is_about_goods(sample: &ColumnSample, layout: &Layout) -> bool {
    let is_amount = |cell: &str| !cell.contains(char::is_alphabetic) && cell.contains('.');
    // Unlike `Tax Exempt`, `Product Excluded` may be about the person.
    let is_flag = sample.name.has(&VOCABULARY.names.charges) && sample.is_yes_or_no();
    sample.name.is_about_goods() && !layout.may_grant_consent() && (is_flag || sample.all(is_amount))
}

/// Whether a column has each person's yes or no to calls.
pub(super) fn is_consent_flag(sample: &ColumnSample) -> bool {
    let (name, names) = (&sample.name, &VOCABULARY.names);
    // A daily export can be empty.
    let has_no_rows = sample.cells.len() + sample.blanks == 0 && name.has_only(&names.written_consent);
    name.has(&names.consent)
        && name.may_be_answer()
        && !(name.is_withdrawal() || name.has(&VOCABULARY.values.negative) || name.has(&names.about_flag))
        && (name.has(&names.voice_channel) || !name.has(&names.text_channel))
        && (has_no_rows || sample.any(|cell| Phrase::new(cell).flag_blocks(false) == Some(false)))
        && sample.cells.iter().all(|cell| Phrase::new(cell).flag_blocks(false).is_some())
}

/// Whether a column has the text to which people agreed. That usually says how to opt out.
fn is_consent_request(sample: &ColumnSample) -> bool {
    const MIN_WORDS: usize = 12;
    sample.is_named(&VOCABULARY.names.consent)
        && !sample.is_named(&VOCABULARY.names.remark)
        && sample.all(|cell| cell.split(' ').count() >= MIN_WORDS)
}

/// Whether a column is a preference about mail, or an opt-in to texts that a business relationship does not need.
fn is_about_other_channel(sample: &ColumnSample, layout: &Layout) -> bool {
    let (name, names) = (&sample.name, &VOCABULARY.names);
    let is_preference =
        sample.is_yes_or_no() || name.has(&names.restricting) || name.has(&names.ending) || name.has(&names.status);
    let is_text_opt_in = name.has(&names.text_channel)
        && !(layout.may_grant_consent() || name.is_withdrawal() || name.has(&names.objection))
        && sample.cells.iter().all(|cell| Phrase::new(cell).yes_or_no().is_some());
    let is_mail = name.has(&names.mail_channel) && !name.has(&names.text_channel);
    // A consent to mail alone must not be taken for one to calls.
    let is_needed = layout.select(Field::is_exemption_date).is_empty() && sample.has_dates();
    (is_preference || name.is_withdrawal())
        && !(name.has(&names.voice_channel) || is_needed)
        && (is_mail || is_text_opt_in)
}

/// Whether a column plainly decides which rows count.
fn restricts(sample: &ColumnSample, layout: &Layout) -> bool {
    let names = &VOCABULARY.names;
    let is_mark = |cell: &String| is_real_date(cell) || Phrase::new(cell).yes_or_no().is_some();
    if sample.is_named(&names.cancellation) && (sample.cells.iter().all(is_mark) || sample.is_named(&names.reason)) {
        // A column that would skip every row is more likely something else.
        return sample.cells.len() >= 3
            && sample.blanks == 0
            && sample.all(|cell| Phrase::new(cell).yes_or_no() == Some(true));
    }
    // A purchase needs no consent, and a no that appears later still stops its row.
    if sample.cells.is_empty()
        && sample.blanks > 0
        && sample.is_named(&names.consent)
        && !(sample.name.is_withdrawal() || layout.may_grant_consent())
    {
        return false;
    }
    let terms = [&names.restricting, &names.do_not_call, &names.may_call, &names.objection];
    let is_unknown = |cell: &str| {
        let status = Phrase::new(cell);
        !(is_settled(&status, sample, layout) || is_canceled(&status) || status.objects())
    };
    let is_end = sample.is_named(&names.ending) && layout.may_grant_consent();
    ((is_end || terms.into_iter().any(|terms| sample.is_named(terms))) && !sample.name.is_detail())
        || (sample.name.forbids_contact() && !sample.name.is_detail())
        || (sample.is_named(&names.order_status) && sample.any(is_unknown))
        || sample.is_yes_or_no()
        || may_be_consent_answer(sample, layout)
        || sample.any(|cell| cell.len() > 1 && ["yes", "true"].contains(&cell.to_lowercase().as_str()))
}

/// Whether a column may have the answer to a request for consent, in whatever words: its name is too long to be read, its
/// cells start with yes or no, or it divides consents into two kinds, of which one agrees or declines.
fn may_be_consent_answer(sample: &ColumnSample, layout: &Layout) -> bool {
    let starts_with_answer =
        |cell: &str| Phrase::new(cell).words.first().is_some_and(|word| ["yes", "no"].contains(&word.as_str()));
    let is_answer = |cell: &str| Phrase::new(cell).declines() || VOCABULARY.names.consent.matches(cell);
    let is_identifier = sample.is_individual() && sample.blanks == 0 && !sample.any(|cell| cell.contains(' '));
    let is_unreadable = sample.name.key.is_empty() && !is_identifier;
    !(has_role(sample) || sample.cells.is_empty())
        && (is_unreadable || sample.all(starts_with_answer) || (has_two_kinds(sample, layout) && sample.any(is_answer)))
}

fn has_role(sample: &ColumnSample) -> bool {
    let names = &VOCABULARY.names;
    [&names.remark, &names.message, &names.order_status].into_iter().any(|terms| sample.is_named(terms))
}

/// Whether a column divides consents into two kinds. An empty cell can be one of them.
fn has_two_kinds(sample: &ColumnSample, layout: &Layout) -> bool {
    const MIN_ROWS: usize = 4;
    let (kinds, rows) = (sample.distinct() + usize::from(sample.blanks > 0), sample.cells.len() + sample.blanks);
    layout.may_grant_consent() && kinds == 2 && rows >= MIN_ROWS && !(has_role(sample) || sample.has_dates())
}

/// Whether a column may name the seller or the kind of a row, or say when a consent ends.
fn may_restrict(sample: &ColumnSample, layout: &Layout) -> bool {
    let names = &VOCABULARY.names;
    let is_known_date = sample.is_named(&names.modified)
        || sample.name.has_only(&names.date_qualifier)
        || sample.is_named(&names.cancellation)
        || sample.name.key.contains("birth");
    let is_other_date = sample.has_dates() && !is_known_date;
    let is_checkbox = sample.blanks > 0 && sample.all(|cell| cell == "1");
    let is_kind = columns::is_category(sample)
        && !sample.is_named(&names.order_status)
        && sample.categories().is_some_and(|values| values.len() > 1);
    let is_seller = (sample.is_named(&names.maybe_brand) || sample.is_named(&names.company))
        && !(layout.has(Brand) || sample.is_named(&names.payment));
    let has_denials = !(sample.is_named(&names.order_status) || sample.is_named(&names.cancellation))
        && sample.any(|cell| VOCABULARY.values.denial.matches(cell));
    // A consent is for the seller that it names, however many there are.
    let is_customer = sample.is_individual() && !layout.may_grant_consent();
    is_kind
        || is_checkbox
        || (layout.may_grant_consent() && sample.has_mail_channel())
        || (has_two_kinds(sample, layout) && !sample.is_named(&names.cancellation))
        || has_denials
        || (is_seller && !sample.cells.is_empty() && !is_customer)
        || (layout.may_grant_consent() && is_other_date)
}

fn has_refusal(sample: &ColumnSample) -> bool {
    let is_withdrawal = sample.name.is_withdrawal();
    let is_flag = is_withdrawal || sample.is_named(&VOCABULARY.names.consent);
    let refuses = |cell: Phrase| cell.objects() || (is_flag && cell.flag_blocks(is_withdrawal) == Some(true));
    sample.name.may_be_answer() && !is_consent_request(sample) && sample.any(|cell| refuses(Phrase::new(cell)))
}

fn unknown_columns(columns: &[String], has_brand: bool, has_yes_or_no: bool) -> Diagnostic {
    let names = Vec::from_iter(columns.iter().map(|name| format!("{name:?}"))).join(", ");
    let rows = if has_yes_or_no { ", even one that says no" } else { "" };
    let (columns, message) = (
        columns.to_vec(),
        format!(
            "unknown column {names}: every row in the file would get an exemption{rows}. Say what each means (such as the purchase date), choose the rows that count, or ignore each of these columns"
        ),
    );
    match has_brand {
        // Reference: The exemption file has columns whose meaning is unknown; map or ignore each of them.
        true => reason!("unknown_columns", columns).message(message),
        // Reference: The exemption file has columns whose meaning is unknown, and no brand column; map or ignore each,
        // and read any seller as the brand.
        false => reason!("unknown_columns_without_brand", columns).message(format!(
            "{message}. If a column names the seller, read it as the brand instead, or each exemption counts for every brand"
        )),
    }
}

impl Layout {
    /// In an exemption file, the filtered columns that ask for consent to calls.
    pub(crate) fn consent_answers(&self) -> Vec<usize> {
        let names = &VOCABULARY.names;
        let is_answer = |index: &usize| {
            self.columns.get(*index).is_some_and(|column| {
                let name = Phrase::new(&column.name);
                column.field == Status && name.has(&names.consent) && !name.is_withdrawal() && name.may_be_answer()
            })
        };
        self.filtered_columns()
            .into_iter()
            .filter(|index| self.kind == FileKind::Exemptions && is_answer(index))
            .collect()
    }
}

pub(super) fn validate(layout: &Layout) -> Result<(), Diagnostic> {
    if layout.indexes(Brand).len() > 1 {
        // Reference: The file has more than one brand or seller column; ignore all but one.
        return Err(reason!("several_brand_columns")
            .message("the file has more than one brand or seller column; ignore the others"));
    }
    let may_repeat =
        |field: Field| !field.is_stored() || field == ConsentPurpose || (field.is_exemption_date() && field != Since);
    if let Some(&index) = layout.select(|field| !may_repeat(field) && layout.indexes(field).len() > 1).last() {
        let message =
            format!("column {:?} has the same meaning as another one; ignore one of them", layout.label(index));
        // Reference: Two columns have the same meaning; ignore one of them.
        return Err(reason!("duplicate_column").message(message));
    }
    if layout.select(Field::is_exemption_date).is_empty() && !can_refuse(layout) {
        return Err(date_column_missing());
    }
    if !layout.has(Since) && (layout.has(Basis) || !layout.formats.basis.is_empty()) {
        // Reference: A basis or a basis column is given, but the file has no `since` column.
        return Err(reason!("basis_without_date_column").message(
            "a basis or a basis column needs a since column; purchase_date, inquiry_date and consent_date imply their own basis",
        ));
    }
    Ok(())
}

/// A refusal needs no date.
fn can_refuse(layout: &Layout) -> bool {
    layout.has(Objection)
        || !layout.consent_answers().is_empty()
        || layout.filters.iter().any(|filter| Phrase::new(&filter.column).is_withdrawal())
}

fn date_column_missing() -> Diagnostic {
    // Reference: The exemption file has no column with the date of the purchase, inquiry or consent.
    reason!("date_column_missing")
        .message("the file needs a purchase_date, inquiry_date or consent_date column, or a since column and a basis")
}
