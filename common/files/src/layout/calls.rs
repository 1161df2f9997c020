//! Detects the layout of a call log. Names come first, because the calling and the called number look alike.

use dnc_diagnostic::{Diagnostic, reason};

use super::Field::{self, *};
use super::sample::ColumnSample;
use super::vocabulary::{Phrase, VOCABULARY, is_stop_disposition};
use super::{Proposal, phones};
use crate::cells::{AddressPart, TimeParser, count_digits, is_clock_time, parse_states};
use crate::name::some_of;
use crate::{CallKind, FileKind, Options};

/// A column with more values in its sample names customers, not brands.
const MAX_BRANDS: usize = 100;

pub(super) fn detect(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let (names, values) = (&VOCABULARY.names, &VOCABULARY.values);
    proposal.set_all(&proposal.open_columns(), Unused);
    if !proposal.header.is_present() {
        detect_switch_log(proposal);
    }
    let has_phones = |sample: &ColumnSample| sample.phones + sample.mentions > 0 && !sample.is_dates();
    let has_times = |sample: &ColumnSample| {
        sample.any(TimeParser::is_call_time)
            || (sample.has_dates() && sample.any(|cell| TimeParser::is_numeric_date(cell) && cell.contains('.')))
    };
    let is_start =
        |sample: &ColumnSample| !sample.is_named(&names.not_call_start) && sample.name.stop_answer().is_none();
    let is_days = |sample: &ColumnSample| {
        sample.is_dates() && sample.all(|cell| !cell.trim_end_matches("T00:00:00").contains(':'))
    };
    let has_days = proposal.samples.iter().any(|sample| is_days(sample) && is_start(sample));

    assign_by_alias(proposal, PhoneNumber, has_phones);
    let may_be_called =
        |sample: &ColumnSample| has_phones(sample) && !is_own(sample) && !sample.is_named(&names.identifier);
    for terms in [&names.called_party, &names.customer] {
        assign_if_unambiguous(proposal, PhoneNumber, |sample| may_be_called(sample) && sample.is_named(terms));
    }
    assign_if_unambiguous(proposal, PhoneNumber, may_be_called);

    assign_by_alias(proposal, CalledAt, |sample| {
        (has_times(sample) && !is_days(sample)) || (has_days && sample.any(is_clock_time))
    });
    assign(proposal, CalledAt, |sample| has_times(sample) && sample.name.key.contains("start"));
    assign(proposal, CalledAt, |sample| {
        has_times(sample) && is_start(sample) && (sample.is_dates() || sample.is_named(&names.date))
    });
    assign_address(proposal);
    for definition in FileKind::Calls.definitions() {
        assign_by_alias(proposal, definition.field, |_| true);
    }
    if proposal.layout.position(CalledAt).is_some_and(|index| proposal.samples[index].any(is_clock_time)) {
        assign_if_unambiguous(proposal, Date, |sample| is_days(sample) && is_start(sample));
    }
    let is_outbound = |cell: &str| Phrase::new(cell).is_outbound();
    assign(proposal, Direction, |sample| {
        // A direction skips rows, so its values are not enough: a lead's source can be `Inbound` too.
        let is_named = sample.name.names_direction();
        let is_plain = |cell: &str| {
            cell.chars().all(char::is_alphabetic) && cell.len() <= "outbound".len() && is_outbound(cell).is_some()
        };
        sample.any(|cell| cell.len() > 1 && is_outbound(cell) == Some(true))
            && (is_named || (sample.name.key.is_empty() && sample.all(is_plain)))
    });
    proposal.set_all(&candidates(proposal, |sample| sample.name.stop_answer().is_some()), Objection);
    let is_mostly = |sample: &ColumnSample, test: fn(CallKind) -> bool| {
        sample.cells.iter().filter(|cell| test(CallKind::of(cell))).count() * 2 >= sample.cells.len().max(1)
    };
    assign(proposal, Purpose, |sample| {
        sample.name.key == "purpose" && is_mostly(sample, |kind| kind.purpose.is_some())
    });
    assign(proposal, Channel, |sample| {
        sample.name.key == "channel" && is_mostly(sample, |kind| kind.channel.is_some())
    });
    if proposal.layout.has(DestinationChannel) {
        assign(proposal, SourceChannel, |sample| sample.name.key == "channel");
    }
    assign_possible_facts(proposal);
    let may_ask_to_stop = |sample: &ColumnSample| {
        sample.is_named(&names.remark)
            || (sample.is_named(&names.call_outcome)
                && ![&names.date, &names.duration, &names.dnc].into_iter().any(|terms| sample.is_named(terms)))
            || sample.any(|cell| is_sentence(cell) || is_stop_disposition(cell))
    };
    proposal.set_all(&candidates(proposal, may_ask_to_stop), FreeText);
    assign(proposal, Technology, |sample| sample.any(|cell| values.automated.matches(cell)));
    phones::pair_with_phones(proposal);

    let is_partly_known = |sample: &ColumnSample| sample.any(|cell| is_outbound(cell).is_none());
    let directions = proposal.layout.position(Direction).map(|index| proposal.describe(index)).unwrap_or_default();
    let mut unclear = proposal.columns(|field, sample| field == Direction && is_partly_known(sample));
    unclear.retain(|index| !proposal.layout.filtered_columns().contains(index));
    proposal.warn(&unclear, |_| {
        // Reference: The direction of some calls is unknown, so they count as outbound.
        reason!("direction_unknown")
            .warning(format!("some values in {directions} are not a known direction; these calls count as outbound"))
    });
    // A filter on the direction replaces the built-in one.
    let layout = &mut proposal.layout;
    if layout.filters.is_empty() && !layout.has(Direction) && layout.has(CallingNumber) {
        proposal.warnings.push(reason!("direction_unknown").warning(match layout.has(Context) {
            true => "only the dial plan context shows which calls are inbound; calls in an unknown context count as outbound",
            false => "no column shows the direction, so inbound calls count as outbound too",
        }));
    }
    for index in layout.filtered_columns() {
        if matches!(layout.columns[index].field, Direction | Context) {
            layout.columns[index].field = Ignore;
        }
    }
    if layout.position(CalledAt).is_some_and(|index| {
        proposal.samples[index].is_named(&names.utc) && count_digits(&layout.columns[index].name) == 0
    }) {
        layout.formats.time_zone = "UTC".into();
        proposal.notes.push("times are in UTC, as their column's name says".into());
    }
    let is_created = |field, sample: &ColumnSample| field == CalledAt && sample.name.key.contains("creat");
    proposal.warn(&proposal.guessed(is_created), |columns| {
        // Reference: A column is read as the start of each call, but may be its end; check the column.
        reason!("call_time_unclear").warning(format!(
            "{:?} is read as the start of each call; if it is the end, a call in which the person opted out counts as a violation",
            columns[0]
        ))
    });
    check_called_column(proposal)?;
    check_dial_prefix(proposal, options)
}

/// The part of an address that at least half of a column's cells are.
fn address_part(sample: &ColumnSample) -> Option<Field> {
    let (is_zip, is_zone) = (sample.is_named(&VOCABULARY.names.zip), sample.is_named(&VOCABULARY.names.zone));
    // A bare number can be anything, so it counts only under a fitting name.
    let field_of = |cell: &String| match AddressPart::parse(cell, is_zone)? {
        AddressPart::Zip(_) if is_zip => Some(Zip),
        AddressPart::State(_) | AddressPart::Zip(_) => cell.contains(char::is_alphabetic).then_some(State),
        AddressPart::UtcOffset(_) if !is_zone && cell.len() < "PST".len() => None,
        AddressPart::Zone(_) | AddressPart::UtcOffset(_) => {
            (is_zone || cell.contains(char::is_alphabetic)).then_some(TimeZone)
        }
    };
    // Its calls become undetermined, instead of following the area code.
    let unclear_address =
        |cell: &String| (count_digits(cell) > 0 && !parse_states(cell, PossibleAddress)?.is_empty()).then_some(State);
    let fields =
        Vec::from_iter(sample.cells.iter().filter_map(|cell| field_of(cell).or_else(|| unclear_address(cell))));
    let count = |field: &Field| fields.iter().filter(|other| *other == field).count();
    [State, Zip, TimeZone].into_iter().find(|field| count(field) * 2 >= sample.cells.len().max(1))
}

/// One zone for all rows is usually the log's own.
fn may_be_called_zone(sample: &ColumnSample) -> bool {
    sample.is_named(&VOCABULARY.names.customer) || !sample.all(|cell| cell == sample.cells[0])
}

fn assign_address(proposal: &mut Proposal) {
    let names = &VOCABULARY.names;
    let is_of_called = |field, sample: &ColumnSample| match field {
        TimeZone => may_be_called_zone(sample),
        // A customer can be named Virginia.
        State => {
            sample.is_named(&names.state_or_zip) || sample.name.key.ends_with("state") || sample.is_named(&names.street)
        }
        _ => true,
    };
    for field in [State, Zip, TimeZone] {
        let fits = |sample: &ColumnSample| {
            sample.name.has_only(&names.called_address)
                && address_part(sample) == Some(field)
                && is_of_called(field, sample)
        };
        assign_by_alias(proposal, field, fits);
        // A bare `Location` can also be the call center's.
        assign(proposal, field, |sample| fits(sample) && sample.name.key != "location");
    }
    // The area code must not replace a zone that is not understood.
    assign(proposal, TimeZone, |sample| {
        sample.name.has_only(&names.called_address)
            && sample.is_named(&names.customer)
            && sample.name.key.ends_with("timezone")
    });
}

pub(super) fn is_own(sample: &ColumnSample) -> bool {
    sample.is_named(&VOCABULARY.names.calling_party) || sample.is_named(&VOCABULARY.names.own_line)
}

/// Marks the remaining columns that may have a call's address or brand.
fn assign_possible_facts(proposal: &mut Proposal) {
    let (names, layout) = (&VOCABULARY.names, &proposal.layout);
    let places = candidates(proposal, |sample| {
        let is_new = |field| layout.position(field).is_none_or(|used| proposal.samples[used].cells != sample.cells);
        let is_person = sample.is_named(&names.person) && !sample.name.key.contains("state");
        !(is_own(sample) || sample.is_named(&names.own_place) || is_person) && address_part(sample).is_some_and(is_new)
    });
    let is_log_zone = |index: &usize| {
        let sample = &proposal.samples[*index];
        sample.name.has_only(&names.called_address)
            && address_part(sample) == Some(TimeZone)
            && !may_be_called_zone(sample)
    };
    let (log_zones, places): (Vec<_>, Vec<_>) = places.into_iter().partition(is_log_zone);
    proposal.warn(&log_zones, |columns| {
        // Reference: Columns that have one time zone for all calls are not read as the called party's time zone.
        reason!("call_columns_unused").info(format!(
            "these columns have one time zone for all calls, so they are not read as the called party's: {}",
            some_of(&columns)
        ))
    });
    proposal.set_all(&places, PossibleAddress);
    assign(proposal, PossibleBrand, |sample| {
        !is_own(sample)
            && sample.is_named(&names.maybe_brand)
            && sample.any(|cell| cell.contains(char::is_alphabetic))
            && std::collections::BTreeSet::from_iter(&sample.cells).len() <= MAX_BRANDS
    });
    proposal.warn(&proposal.guessed(|field, _| matches!(field, PossibleAddress | PossibleBrand)), |columns| {
        // Reference: Some columns may have the brand or the called party's location, which can leave calls
        // undetermined; map or ignore them.
        reason!("call_columns_unclear").warning(format!(
            "these columns may have the brand or the called party's location, so a call can be undetermined if they differ from its other facts: {}",
            some_of(&columns)
        ))
    });
}

/// Fails if another column may have the number that was dialed.
fn check_called_column(proposal: &mut Proposal) -> Result<(), Diagnostic> {
    let names = &VOCABULARY.names;
    let guessed = proposal.guessed(|field, sample| field == PhoneNumber && !sample.is_named(&names.called_party));
    let [phone] = guessed[..] else { return Ok(()) };
    let others = candidates(proposal, |sample| {
        sample.is_named(&names.dialed)
            && sample.is_phones()
            && !is_own(sample)
            && sample.cells != proposal.samples[phone].cells
    });
    let columns = proposal.layout.labels(&[guessed, others.clone()].concat());
    proposal.ask(&others, |_| {
        // Reference: Several columns may have the called number; select one.
        reason!("called_column_unclear").message(format!(
            "several columns may have the called number ({}); select one, and import the log once for each if all were dialed",
            columns.join(", ")
        ))
    })
}

/// Whether a cell has prose, and not a code, a name or an address.
fn is_sentence(text: &str) -> bool {
    let mut words = text.split(' ').filter(|word| word.starts_with(char::is_alphabetic));
    !text.starts_with(|c: char| c.is_ascii_digit()) && words.nth(4).is_some()
}

fn detect_switch_log(proposal: &mut Proposal) {
    let samples = &proposal.samples;
    let fits = |&(field, index): &(Field, usize)| match field {
        CalledAt => samples[index].is_dates(),
        PhoneNumber => !samples[index].any(is_clock_time) && !samples[index].is_dates(),
        _ => true,
    };
    let log =
        VOCABULARY.switch_logs.iter().find(|log| samples.len() >= log.min_columns && log.columns.iter().all(fits));
    for &(field, index) in log.iter().flat_map(|log| &log.columns) {
        if !proposal.layout.has(field) && proposal.is_chosen.get(index) == Some(&false) {
            proposal.set(index, field);
        }
    }
}

fn candidates(proposal: &Proposal, test: impl Fn(&ColumnSample) -> bool) -> Vec<usize> {
    let unused = proposal.columns(|field, sample| field == Unused && test(sample));
    unused.into_iter().filter(|index| !proposal.is_chosen[*index]).collect()
}

/// Gives a field that has no column yet to the first unused one that passes a test.
fn assign(proposal: &mut Proposal, field: Field, test: impl Fn(&ColumnSample) -> bool) {
    if !proposal.layout.has(field)
        && let Some(&index) = candidates(proposal, test).first()
    {
        proposal.set(index, field);
    }
}

fn assign_by_alias(proposal: &mut Proposal, field: Field, test: impl Fn(&ColumnSample) -> bool) {
    let definitions = FileKind::Calls.definitions().filter(|definition| definition.field == field);
    for alias in definitions.flat_map(|definition| definition.aliases()) {
        assign(proposal, field, |sample| sample.name.key == alias && test(sample));
    }
}

/// Like [`assign`], but only if all columns that pass have the same values.
fn assign_if_unambiguous(proposal: &mut Proposal, field: Field, test: impl Fn(&ColumnSample) -> bool) {
    let cells = |index: usize| &proposal.samples[index].cells;
    if candidates(proposal, &test).windows(2).all(|pair| cells(pair[0]) == cells(pair[1])) {
        assign(proposal, field, test);
    }
}

/// Reports called numbers that are valid only without their first digits. That is not guessed: they may be foreign.
fn check_dial_prefix(proposal: &mut Proposal, options: &Options) -> Result<(), Diagnostic> {
    let Some(index) = proposal.layout.position(PhoneNumber) else { return Ok(()) };
    let (parser, sample) = (proposal.layout.phone_parser(options)?, &proposal.samples[index]);
    let is_prefix =
        |(prefix, rest): &(&str, &str)| count_digits(prefix) == prefix.len() && parser.is_phone(rest.as_bytes());
    let mut invalid = sample.cells.iter().filter(|cell| !parser.mentions_phone(cell.as_bytes()));
    let found = invalid.find_map(|cell| (1..=4).filter_map(|length| cell.split_at_checked(length)).find(is_prefix));
    let Some((prefix, _)) = found else { return Ok(()) };
    // Reference: The called numbers seem to start with a dial prefix; set it, so that it is removed.
    let diagnostic = reason!("dial_prefix_missing", prefix)
        .warning(format!("called numbers seem to start with the dial prefix {prefix}; set it to remove it"));
    if sample.phones == 0 {
        return Err(diagnostic);
    }
    proposal.warnings.push(diagnostic);
    Ok(())
}
