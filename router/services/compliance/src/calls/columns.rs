//! What the columns of a call log mean. Each counts by its name, because the calling and the called number look alike.

use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::policy::{Address, CallProfile};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{ColumnMapping, plain_name};
use dnc_proto::v1::MadeCall;

/// Each field, and the names that dialers and switches use for it, the best first.
const NAMES: [(&str, &str); 26] = [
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
    // A switch's `channel` is a line, and a log's `time_zone` may be the log's own.
    ("channel", ""),
    ("purpose", "callpurpose"),
    ("technology", "technology"),
    ("state", "state"),
    ("zip", "zip zipcode postalcode"),
    ("time_zone", "calledpartytimezone"),
    ("ignore", ""),
];
/// The positions of the fields in Asterisk's `Master.csv`, which has no header and at least 16 columns.
const ASTERISK: [(&str, usize); 6] = [
    ("calling_number", 1),
    ("phone_number", 2),
    ("called_at", 9),
    ("duration_s", 12),
    ("disposition", 14),
    ("call_id", 16),
];

/// The columns of a call log.
pub struct Columns {
    /// `column 1` and so on if the file has no header.
    pub names: Vec<String>,
    /// The field of each column that is used.
    pub fields: Vec<Option<&'static str>>,
    pub has_header: bool,
}

fn field_named(name: &str) -> Result<&'static str, String> {
    let fields = NAMES.map(|(field, _)| field);
    let known = fields.into_iter().find(|field| plain_name(field) == plain_name(name));
    known.ok_or_else(|| format!("the field must be one of {}", fields.join(", ")))
}

fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

impl Columns {
    /// The columns of a file with this first row.
    pub fn of(first: &[String], mappings: &[ColumnMapping]) -> Result<Columns, Diagnostic> {
        let has_header = first.iter().all(|cell| cell.bytes().filter(u8::is_ascii_digit).count() < 7);
        let numbered = || (1..=first.len()).map(|position| format!("column {position}")).collect();
        let names = if has_header { first.to_vec() } else { numbered() };
        let mut columns = Columns { fields: vec![None; names.len()], names, has_header };
        for ColumnMapping { field, column } in mappings {
            let by_name = columns.names.iter().position(|name| plain_name(name) == plain_name(column));
            let by_position = || column.parse::<usize>().ok()?.checked_sub(1).filter(|at| *at < first.len());
            let at = by_name.or_else(by_position).ok_or_else(|| {
                reason!("invalid_column_mapping").message(format!("the file has no column {column:?}"))
            })?;
            columns.fields[at] =
                Some(field_named(field).map_err(|why| {
                    reason!("invalid_column_mapping").message(format!("invalid column mapping: {why}"))
                })?);
        }
        if has_header {
            for (field, known) in NAMES {
                let at = known.split_whitespace().find_map(|known| {
                    (0..first.len()).find(|at| letters(&first[*at]) == known && columns.fields[*at].is_none())
                });
                columns.assign(field, at);
            }
        } else if first.len() >= 16 && first[9].starts_with("20") && first[9].contains(':') {
            ASTERISK.into_iter().for_each(|(field, at)| columns.assign(field, Some(at).filter(|at| *at < first.len())));
        }
        for (field, what) in [("phone_number", "the called number"), ("called_at", "the time of the call")] {
            if columns.position(field).is_none() {
                let found = if has_header {
                    format!("its columns are {}", first.join(", "))
                } else {
                    "it has no header".into()
                };
                return Err(reason!("column_missing", field)
                    .message(format!("cannot tell which column has {what} ({found}); select it by name or position")));
            }
        }
        Ok(columns)
    }

    fn assign(&mut self, field: &'static str, at: Option<usize>) {
        if let Some(at) = at.filter(|at| self.position(field).is_none() && self.fields[*at].is_none()) {
            self.fields[at] = Some(field);
        }
    }

    fn position(&self, field: &str) -> Option<usize> {
        self.fields.iter().position(|known| *known == Some(field))
    }

    /// The cell of a field; empty if there is no such column.
    pub fn cell<'a>(&self, field: &str, cells: &'a [String]) -> &'a str {
        self.position(field).and_then(|at| cells.get(at)).map_or("", String::as_str)
    }

    /// The text of a row's time, joined from two columns if the date has its own.
    pub fn time(&self, cells: &[String]) -> String {
        let (date, time) = (self.cell("date", cells), self.cell("called_at", cells));
        // A workbook has a date as its midnight, and a time of day as a time on its day zero.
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

/// Sets a field that every row of a file has, from `FIELD=VALUE`.
pub fn set_default(call: &mut MadeCall, setting: &str) -> Result<(), Diagnostic> {
    let (field, value) = setting.split_once('=').ok_or(
        reason!("invalid_default_value").message("a default value must be FIELD=VALUE, such as telemarketer=Acme"),
    )?;
    let field = field_named(field)
        .map_err(|why| reason!("invalid_default_value").message(format!("invalid default value: {why}")))?;
    let is_own = ["phone_number", "called_at", "date", "call_id", "direction", "ignore"].contains(&field);
    if is_own || !set(call, field, value.trim()) {
        Err(reason!("invalid_default_value", field).message(format!("{field} cannot have this value")))
    } else {
        Ok(())
    }
}

/// Sets an optional field from a cell. Returns whether the whole cell was stored.
pub fn set(call: &mut MadeCall, field: &str, cell: &str) -> bool {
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
            call.duration_s = seconds(cell);
            return call.duration_s.is_some();
        }
        "prerecorded" => {
            let is = |words: [&str; 4]| words.contains(&cell.to_lowercase().as_str());
            call.prerecorded =
                is(["yes", "y", "true", "1"]).then_some(true).or(is(["no", "n", "false", "0"]).then_some(false));
            return call.prerecorded.is_some();
        }
        "called_party" => {
            let known = ["consumer", "business"].into_iter().find(|known| cell.eq_ignore_ascii_case(known));
            call.called_party = known.unwrap_or_default().into();
            return known.is_some();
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

/// Seconds, `M:SS` or `H:MM:SS`.
fn seconds(text: &str) -> Option<u32> {
    let whole = text.split_once('.').map_or(text, |(whole, _)| whole);
    whole.split(':').try_fold(0_u32, |sum, part| sum.checked_mul(60)?.checked_add(part.parse().ok()?))
}
