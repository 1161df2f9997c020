//! Maps the columns of a call log to fields. Columns are identified by name instead of content, because the calling and
//! the called number look alike.

use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::policy::{Address, CallProfile};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{ColumnMapping, plain_name};
use dnc_proto::v1::MadeCall;

/// Each field, with the column names that dialers and switches use for it, in order of preference.
const FIELD_ALIASES: [(&str, &str); 26] = [
    (
        "phone_number",
        "phonenumberdialed callednumber dialednumber numberdialed numbercalled destinationnumber destination dst to tonumber \
         dnis dialed called callee phonenumber phone",
    ),
    (
        "called_at",
        "calledat startepoch starttimestamp startstamp callstarttime callstart starttime startedat start timestamp calldatetime \
         datetime calltime time calldate date",
    ),
    ("date", "calldate startdate date"),
    ("call_id", "callid uniqueid uuid callsid sid"),
    ("direction", "direction calldirection calltype"),
    ("brand", "brand"),
    ("campaign", "campaign campaignname campaignid"),
    ("calling_number", "callingnumber calleridnumber outboundcid callerid from fromnumber src ani"),
    ("duration_s", "durations duration durationsec durationseconds callduration lengthinsec billsec"),
    ("disposition", "disposition statusname callresult result outcome callstatus status hangupcause"),
    ("seller", "seller"),
    ("telemarketer", "telemarketer"),
    ("subject", "subject"),
    ("script", "script scriptname"),
    ("prerecorded", "prerecorded"),
    ("called_party", "calledpartytype"),
    ("caller_id_name", "calleridname"),
    ("caller_id_proof", "calleridproof"),
    ("transferred_to", "transferredto transferto"),
    // `channel` and `time_zone` are not matched by name: in a switch's log they can mean a phone line and the log's own
    // time zone.
    ("channel", ""),
    ("purpose", "callpurpose"),
    ("technology", "technology"),
    ("state", "state"),
    ("zip", "zip zipcode postalcode"),
    ("time_zone", "calledpartytimezone"),
    ("ignore", ""),
];
/// The positions of the fields in Asterisk's `Master.csv`, which has no header and at least 16 columns.
const ASTERISK_COLUMNS: [(&str, usize); 6] = [
    ("calling_number", 1),
    ("phone_number", 2),
    ("called_at", 9),
    ("duration_s", 12),
    ("disposition", 14),
    ("call_id", 16),
];

/// The columns of a call log.
pub struct Columns {
    /// The header's names, or `column 1` and so on if the file has no header.
    pub names: Vec<String>,
    /// The field of each column, or `None` if the column is unused.
    pub fields: Vec<Option<&'static str>>,
    pub has_header: bool,
}

fn parse_field(name: &str) -> Result<&'static str, String> {
    let fields = FIELD_ALIASES.map(|(field, _)| field);
    let matched = fields.into_iter().find(|field| plain_name(field) == plain_name(name));
    matched.ok_or_else(|| format!("the field must be one of {}", fields.join(", ")))
}

fn normalize(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

impl Columns {
    /// Detects the columns from the file's first row, which is a header unless a cell has enough digits (7) to be a
    /// phone number. `mappings` take precedence.
    pub fn detect(first_row: &[String], mappings: &[ColumnMapping]) -> Result<Columns, Diagnostic> {
        let has_header = first_row.iter().all(|cell| cell.bytes().filter(u8::is_ascii_digit).count() < 7);
        let numbered = || (1..=first_row.len()).map(|position| format!("column {position}")).collect();
        let names = if has_header { first_row.to_vec() } else { numbered() };
        let mut columns = Columns { fields: vec![None; names.len()], names, has_header };
        for ColumnMapping { field, column } in mappings {
            let by_name = columns.names.iter().position(|name| plain_name(name) == plain_name(column));
            let by_position = || column.parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < first_row.len());
            let index = by_name.or_else(by_position).ok_or_else(|| {
                reason!("invalid_column_mapping").message(format!("the file has no column {column:?}"))
            })?;
            columns.fields[index] = Some(parse_field(field).map_err(|error| {
                reason!("invalid_column_mapping").message(format!("invalid column mapping: {error}"))
            })?);
        }
        if has_header {
            for (field, aliases) in FIELD_ALIASES {
                let index = aliases.split_whitespace().find_map(|alias| {
                    (0..first_row.len())
                        .find(|index| normalize(&first_row[*index]) == alias && columns.fields[*index].is_none())
                });
                columns.assign(field, index);
            }
        } else if first_row.len() >= 16 && first_row[9].starts_with("20") && first_row[9].contains(':') {
            ASTERISK_COLUMNS
                .into_iter()
                .for_each(|(field, index)| columns.assign(field, Some(index).filter(|index| *index < first_row.len())));
        }
        for (field, description) in [("phone_number", "the called number"), ("called_at", "the time of the call")] {
            if columns.position(field).is_none() {
                let hint = if has_header {
                    format!("its columns are {}", first_row.join(", "))
                } else {
                    "it has no header".into()
                };
                return Err(reason!("column_missing", field).message(format!(
                    "cannot tell which column has {description} ({hint}); select it by name or position"
                )));
            }
        }
        Ok(columns)
    }

    fn assign(&mut self, field: &'static str, index: Option<usize>) {
        if let Some(index) = index.filter(|index| self.position(field).is_none() && self.fields[*index].is_none()) {
            self.fields[index] = Some(field);
        }
    }

    fn position(&self, field: &str) -> Option<usize> {
        self.fields.iter().position(|assigned| *assigned == Some(field))
    }

    /// The cell of a field; empty if there is no such column.
    pub fn cell<'a>(&self, field: &str, cells: &'a [String]) -> &'a str {
        self.position(field).and_then(|index| cells.get(index)).map_or("", String::as_str)
    }

    /// Returns the text of a row's time, joined with the date if that is in a separate column.
    pub fn time(&self, cells: &[String]) -> String {
        let (date, time) = (self.cell("date", cells), self.cell("called_at", cells));
        // A workbook stores a date as midnight of that day, and a time of day as a time on its epoch date.
        let date = date.strip_suffix("T00:00:00").unwrap_or(date);
        let time = time.strip_prefix("1899-12-").and_then(|rest| rest.get(3..)).unwrap_or(time);
        match time.find(':') {
            Some(..=2) if date.contains(':') => date.into(),
            Some(1) => format!("{date} 0{time}"),
            Some(2) => format!("{date} {time}"),
            _ => time.into(),
        }
    }
}

/// Parses `FIELD=VALUE`, and sets it as a default for every row.
pub fn set_default(call: &mut MadeCall, setting: &str) -> Result<(), Diagnostic> {
    let (field, value) = setting.split_once('=').ok_or(
        reason!("invalid_default_value").message("a default value must be FIELD=VALUE, such as telemarketer=Acme"),
    )?;
    let field = parse_field(field)
        .map_err(|error| reason!("invalid_default_value").message(format!("invalid default value: {error}")))?;
    let is_per_row = ["phone_number", "called_at", "date", "call_id", "direction", "ignore"].contains(&field);
    if is_per_row || !set_field(call, field, value.trim()) {
        Err(reason!("invalid_default_value", field).message(format!("{field} cannot have this value")))
    } else {
        Ok(())
    }
}

/// Sets an optional field from a cell. Returns whether the whole cell was stored.
pub fn set_field(call: &mut MadeCall, field: &str, cell: &str) -> bool {
    let target = match field {
        "call_id" => &mut call.call_id,
        "brand" => &mut call.brand,
        "campaign" => &mut call.campaign,
        "calling_number" => &mut call.calling_number,
        "disposition" => &mut call.disposition,
        "seller" => &mut call.seller,
        "telemarketer" => &mut call.telemarketer,
        "subject" => &mut call.subject,
        "script" => &mut call.script,
        "caller_id_name" => &mut call.caller_id_name,
        "caller_id_proof" => &mut call.caller_id_proof,
        "transferred_to" => &mut call.transferred_to,
        "channel" | "purpose" | "technology" | "state" | "zip" | "time_zone" => return set_option(call, field, cell),
        "duration_s" => {
            call.duration_s = parse_duration(cell);
            return call.duration_s.is_some();
        }
        "prerecorded" => {
            let is_one_of = |values: [&str; 4]| values.contains(&cell.to_lowercase().as_str());
            call.prerecorded = is_one_of(["yes", "y", "true", "1"])
                .then_some(true)
                .or(is_one_of(["no", "n", "false", "0"]).then_some(false));
            return call.prerecorded.is_some();
        }
        "called_party" => {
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
fn set_option(call: &mut MadeCall, field: &str, cell: &str) -> bool {
    let (target, is_valid) = match field {
        "channel" => (&mut call.channel, CallProfile::parse(cell, "", "").is_ok()),
        "purpose" => (&mut call.purpose, CallProfile::parse("", cell, "").is_ok()),
        "technology" => (&mut call.technology, CallProfile::parse("", "", cell).is_ok()),
        "state" => (&mut call.state, Address::parse(cell, "", "").is_ok()),
        "zip" => (&mut call.zip, Address::parse("", cell, "").is_ok()),
        _ => (&mut call.time_zone, Address::parse("", "", cell).is_ok()),
    };
    if is_valid { cell } else { "" }.clone_into(target);
    is_valid
}

/// Parses seconds, `M:SS` or `H:MM:SS`.
fn parse_duration(text: &str) -> Option<u32> {
    let whole = text.split_once('.').map_or(text, |(whole, _)| whole);
    whole.split(':').try_fold(0_u32, |sum, part| sum.checked_mul(60)?.checked_add(part.parse().ok()?))
}
