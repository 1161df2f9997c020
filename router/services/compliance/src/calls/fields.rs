//! Converts the values of a call log's row to the fields of a call.

use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::policy::{Address, CallProfile, Channel, Purpose, Technology};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{Automation, CallKind, Field, FileKind};
use dnc_proto::v1::MadeCall;

use super::details::OTHER;

/// Parses `FIELD=VALUE`, and sets it as a default for every row.
pub fn set_default(call: &mut MadeCall, setting: &str) -> Result<Field, Diagnostic> {
    let (field, value) = setting.split_once('=').ok_or(
        // Reference: A default value for a call log is not `FIELD=VALUE`, or the field cannot have that value.
        reason!("invalid_default_value").message("a default value must be FIELD=VALUE, such as telemarketer=Acme"),
    )?;
    let field = Field::parse(FileKind::Calls, field)
        .map_err(|error| reason!("invalid_default_value").message(format!("invalid default value: {error}")))?;
    let is_per_row = !field.is_stored()
        || matches!(
            field,
            Field::CalledAt | Field::Date | Field::CallId | Field::Direction | Field::Context | Field::PossibleAddress
        )
        || (Field::Application..=Field::WasDialed).contains(&field);
    if is_per_row || !set_field(call, field, value.trim()) {
        let field = field.name();
        Err(reason!("invalid_default_value", field).message(format!("{field} cannot have this value")))
    } else {
        Ok(field)
    }
}

/// Sets an optional field from a cell. Returns whether the whole cell was stored.
pub fn set_field(call: &mut MadeCall, field: Field, cell: &str) -> bool {
    let target = match field {
        Field::CallId => &mut call.call_id,
        Field::Agent => &mut call.agent,
        Field::Brand => &mut call.brand,
        Field::PossibleBrand => &mut call.possible_brand,
        Field::Campaign => &mut call.campaign,
        Field::CallingNumber => &mut call.calling_number,
        Field::Disposition => &mut call.disposition,
        Field::Seller => &mut call.seller,
        Field::Telemarketer => &mut call.telemarketer,
        Field::Subject => &mut call.subject,
        Field::Script => &mut call.script,
        Field::CallerIdName => &mut call.caller_id_name,
        Field::CallerIdProof => &mut call.caller_id_proof,
        Field::TransferredTo => &mut call.transferred_to,
        Field::Channel | Field::Purpose | Field::Technology | Field::State | Field::Zip | Field::TimeZone => {
            return set_option(call, field, cell);
        }
        Field::DurationS => {
            call.duration_s = parse_duration(cell);
            return call.duration_s.is_some();
        }
        Field::Prerecorded => {
            let is_one_of = |values: [&str; 4]| values.contains(&cell.to_lowercase().as_str());
            call.prerecorded = is_one_of(["yes", "y", "true", "1"])
                .then_some(true)
                .or(is_one_of(["no", "n", "false", "0"]).then_some(false));
            if call.prerecorded.is_none() && call.technology.is_empty() {
                call.technology = OTHER.into();
            }
            return call.prerecorded.is_some();
        }
        Field::CalledParty => {
            let party = ["consumer", "business"].into_iter().find(|party| cell.eq_ignore_ascii_case(party));
            call.called_party = party.unwrap_or_default().into();
            return party.is_some();
        }
        _ => return true,
    };
    cell[..cell.floor_char_boundary(MAX_ID_BYTES)].clone_into(target);
    target.len() == cell.len()
}

/// Sets a field for calling hours or consent, if the cell is valid.
fn set_option(call: &mut MadeCall, field: Field, cell: &str) -> bool {
    let synonym = match field {
        Field::Channel => CallKind::of(cell).channel.map(Channel::as_str),
        Field::Purpose => CallKind::of(cell).purpose.map(Purpose::as_str),
        _ => None,
    };
    let cell = synonym.unwrap_or(cell);
    let (target, is_valid) = match field {
        Field::Channel => (&mut call.channel, CallProfile::parse(cell, "", "").is_ok()),
        Field::Purpose => (&mut call.purpose, CallProfile::parse("", cell, "").is_ok()),
        Field::Technology => (&mut call.technology, CallProfile::parse("", "", cell).is_ok()),
        Field::State => (&mut call.state, Address::parse(cell, "", "").is_ok()),
        Field::Zip => (&mut call.zip, Address::parse("", cell, "").is_ok()),
        _ => (&mut call.time_zone, Address::parse("", "", cell).is_ok()),
    };
    if is_valid { cell } else { OTHER }.clone_into(target);
    is_valid
}

/// Puts a call's technology in doubt if its type, result or note suggests a more restricted one.
pub fn apply_automation(call: &mut MadeCall, suggested: Option<Automation>) {
    let Some(Ok(profile)) = suggested.map(|_| CallProfile::parse("", "", &call.technology)) else { return };
    let stated = match profile.technology.map(Technology::legal_category) {
        None | Some(Technology::Manual) => None,
        Some(Technology::Prerecorded) => Some(Automation::Recording),
        Some(_) => Some(Automation::Dialer),
    };
    if stated < suggested {
        call.technology = OTHER.into();
        call.prerecorded.take_if(|is_prerecorded| !*is_prerecorded && suggested == Some(Automation::Recording));
    }
}

/// Parses seconds, `M:SS` or `H:MM:SS`.
fn parse_duration(text: &str) -> Option<u32> {
    let whole = text.split_once('.').map_or(text, |(whole, _)| whole);
    whole.split(':').try_fold(0_u32, |sum, part| sum.checked_mul(60)?.checked_add(part.parse().ok()?))
}
