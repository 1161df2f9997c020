//! Detects the layout of an exemption file. Any unknown column could restrict who may be called, so it needs a decision.

use dnc_diagnostic::{Diagnostic, reason};

use super::Field::*;
use super::sample::ColumnSample;
use super::vocabulary::{Phrase, VOCABULARY};
use super::{Field, Layout, Proposal, phones};
use crate::{FileKind, Options};

pub(super) fn detect(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (names, chosen) = (&VOCABULARY.names, proposal.layout.clone());
    let filtered = chosen.filtered_columns();
    // Without other address columns, a `state` column could be a status.
    let has_address = proposal.samples.iter().any(|sample| sample.is_named(&names.address));
    let has_grants = !chosen.select(Field::is_exemption_date).is_empty()
        || proposal
            .samples
            .iter()
            .any(|sample| FileKind::Exemptions.field_named(&sample.name).is_some_and(Field::is_exemption_date));
    for index in proposal.open_columns() {
        let sample = &proposal.samples[index];
        let is_harmless =
            sample.name.has_only(&names.harmless) || (has_address && sample.is_named(&names.address_state));
        let field = match FileKind::Exemptions.field_named(&sample.name) {
            Some(PhoneNumber) if options.csv_column.is_some() => Ignore,
            Some(PhoneNumber) if chosen.has(PhoneNumber) => Undecided,
            Some(field) => field,
            None if filtered.contains(&index) => Status,
            None if has_grants && is_own_flag(sample) => DoNotCall,
            None if sample.is_named(&names.revocation) && sample.is_dates() => Objection,
            // Without grants, this is a list of opt-outs on the wrong command.
            None if has_grants && is_opt_out_date(sample) => Objection,
            None if chosen.columns[index].name.is_empty() => Empty,
            None if is_harmless && !sample.is_yes_or_no() => NotPhone,
            None => Undecided,
        };
        proposal.set(index, field);
    }
    if !has_grants && proposal.layout.has(Objection) {
        proposal.set_all(&proposal.guessed(|field, sample| field == Undecided && !sample.is_yes_or_no()), NotPhone);
    }
    phones::pair_with_phones(proposal);
    let mut ignored = proposal.columns(|field, sample| field == Ignore && has_refusal(sample));
    ignored.retain(|index| !filtered.contains(index));
    proposal.warn(&ignored, |columns| {
        let column = &columns[0];
        // Reference: Some rows refuse calls in an ignored column, and get an exemption anyway; choose the rows that
        // count instead.
        reason!("refusals_ignored", column).message(format!(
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
    companies.retain(|&index| !has_brand && proposal.samples[index].name.key.starts_with("company"));
    if is_consent {
        proposal.set_all(&std::mem::take(&mut companies), Undecided);
    }
    proposal.warn(&companies, |columns| {
        let column = &columns[0];
        // Reference: A column that may name the seller is not used, so the exemptions count for every brand.
        reason!("brand_column_unused", column).message(format!(
            "column {column:?} is not used, so these exemptions count for every brand; if it names the seller, read it as the brand"
        ))
    });
    if options.layout.ignored.iter().any(|name| name == "*") {
        let may_restrict = |sample: &ColumnSample| {
            let terms = [&names.restricting, &names.do_not_call, &names.may_call, &names.objection];
            terms.into_iter().any(|terms| sample.is_named(terms))
                || (sample.is_named(&names.order_status) && (is_consent || sample.any(is_unknown_status)))
                || sample.is_yes_or_no()
                || sample.any(|cell| cell.len() > 1 && ["yes", "true"].contains(&cell.to_lowercase().as_str()))
        };
        // A no or an objection in one of the others still stops its row.
        proposal.set_all(
            &proposal.guessed(|field, sample| matches!(field, Undecided | Empty) && !may_restrict(sample)),
            Unused,
        );
        proposal.ask(&proposal.layout.indexes(Undecided), phones::yes_or_no_error)?;
    }
    let has_yes_or_no = !proposal.columns(|field, sample| field == Undecided && sample.is_yes_or_no()).is_empty();
    proposal.ask(&proposal.layout.indexes(Undecided), |columns| unknown_columns(&columns, has_brand, has_yes_or_no))?;

    // Consent is given for one number, so a second phone column is not a safe guess.
    let phones = proposal.guessed(|field, _| field == PhoneNumber && is_consent);
    proposal.ask(if phones.len() > 1 { &phones } else { &[] }, |columns| {
        // Reference: The file has several phone columns; select those that the consent is for.
        reason!("consent_phone_unclear", columns)
            .message(format!("select the phone columns that the consent is for (candidates: {})", columns.join(", ")))
    })
}

/// Whether a column is the company's own do-not-call flag, and has only yes, no and empty cells.
fn is_own_flag(sample: &ColumnSample) -> bool {
    VOCABULARY.names.own_do_not_call.matches(&sample.name.key)
        && sample.cells.iter().all(|cell| Phrase::new(cell).yes_or_no().is_some())
}

fn is_unknown_status(cell: &str) -> bool {
    let (status, values) = (Phrase::new(cell), &VOCABULARY.values);
    !(status.has(&values.settled_order) || status.has(&values.denial) || status.objects())
}

fn is_opt_out_date(sample: &ColumnSample) -> bool {
    FileKind::OptOuts.field_named(&sample.name) == Some(OptOutDate) && (sample.is_dates() || sample.cells.is_empty())
}

fn has_refusal(sample: &ColumnSample) -> bool {
    let is_withdrawal = sample.name.is_withdrawal();
    let is_flag = is_withdrawal || sample.is_named(&VOCABULARY.names.consent);
    let refuses = |cell: Phrase| cell.objects() || (is_flag && cell.flag_blocks(is_withdrawal) == Some(true));
    sample.name.may_be_answer() && sample.any(|cell| refuses(Phrase::new(cell)))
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
    // A refusal needs no date.
    let can_refuse = layout.has(Objection)
        || !layout.consent_answers().is_empty()
        || layout.filters.iter().any(|filter| Phrase::new(&filter.column).is_withdrawal());
    if layout.select(Field::is_exemption_date).is_empty() && !can_refuse {
        // Reference: The exemption file has no column with the date of the purchase, inquiry or consent.
        return Err(reason!("date_column_missing").message(
            "the file needs a purchase_date, inquiry_date or consent_date column, or a since column and a basis",
        ));
    }
    if !layout.has(Since) && (layout.has(Basis) || !layout.formats.basis.is_empty()) {
        // Reference: A basis or a basis column is given, but the file has no `since` column.
        return Err(reason!("basis_without_date_column").message(
            "a basis or a basis column needs a since column; purchase_date, inquiry_date and consent_date imply their own basis",
        ));
    }
    Ok(())
}
