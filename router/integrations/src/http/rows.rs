//! The rows of a DNCScrub response, in CSV and JSON.
//!
//! VICIdial stores a CSV row in an unescaped SQL string of 255 bytes, and stops at the first row whose number it does
//! not expect. A row therefore has no quotes, echoes the number as it was sent, and contains only characters that are
//! safe in SQL.

use std::borrow::Cow;

use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::verdict::{Evaluation, Reason, Verdict};

use crate::error::AdapterError;

/// The fields of version 5. Earlier versions have the first 14.
const FIELDS: [&str; 17] = [
    "Phone",
    "ResultCode",
    "Reserved",
    "Reason",
    "RegionAbbrev",
    "Country",
    "Locale",
    "CarrierInfo",
    "NewReassignedAreaCode",
    "TZCode",
    "CallingWindow",
    "UTCOffset",
    "DoNotCallToday",
    "CallingTimeRestrictions",
    "EBRType",
    "IsWirelessOrVoIP",
    "LineType",
];
const LEGACY_COLUMNS: usize = 14;
/// A row fits in 255 bytes even if its 3 variable fields (number, ID and reason) all have this length.
const MAX_CSV_FIELD: usize = 68;

/// The encoding of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// CSV with this many columns, and no header.
    Csv(usize),
    Json,
}

/// One entry of `phoneList`: a number, and optionally `|` and the client's ID for it.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    pub phone: &'a str,
    id: &'a str,
}

#[derive(Clone, Copy)]
pub enum RowResult<'a> {
    Checked(PhoneNumber, &'a Evaluation),
    Invalid,
    Failed(&'a AdapterError),
}

/// Splits a `phoneList` into entries. Empty entries in the middle are kept, so that rows and leads stay aligned.
pub fn entries(list: &str) -> impl Iterator<Item = Entry<'_>> + Clone {
    list.split_terminator(',').map(|entry| {
        let entry = entry.trim_matches(['\r', '\n']);
        // A `|` or line break in the ID means that the list uses another separator and the ID has swallowed the next
        // entry. Leave it unsplit, so that it is an invalid number.
        let (phone, id) =
            entry.split_once('|').filter(|(_, id)| !id.contains(['|', '\r', '\n'])).unwrap_or((entry, ""));
        Entry { phone, id }
    })
}

impl Format {
    /// The format that the parameters `output` and `version` select.
    pub fn new(output: &str, version: &str) -> Self {
        match version.trim().parse::<u32>() {
            _ if output.trim().eq_ignore_ascii_case("json") => Self::Json,
            Ok(5..) => Self::Csv(FIELDS.len()),
            _ => Self::Csv(LEGACY_COLUMNS),
        }
    }

    pub fn content_type(self) -> &'static str {
        if self == Self::Json { "application/json" } else { "text/csv" }
    }

    /// Appends a row. In JSON, that is an object without a separator.
    pub fn write(self, entry: Entry<'_>, result: RowResult<'_>, out: &mut Vec<u8>) {
        let iso_code =
            if let RowResult::Checked(number, _) = result { jurisdiction_code(number.area()) } else { String::new() };
        let (country, region) = iso_code.split_once('-').unwrap_or((iso_code.as_str(), ""));
        let (code, reason) = code_and_reason(result, country, region);
        let values = [entry.phone, code, entry.id, &reason, region, country].into_iter().chain(std::iter::repeat(""));
        match self {
            Self::Csv(columns) => {
                for (column, value) in values.take(columns).enumerate() {
                    let start = out.len();
                    out.extend(value.bytes().take(MAX_CSV_FIELD).map(sanitize));
                    if is_formula(&out[start..]) {
                        out[start] = b'_';
                    }
                    out.push(if column + 1 < columns { b',' } else { b'\n' });
                }
            }
            Self::Json => {
                for (column, (name, value)) in FIELDS.into_iter().zip(values).enumerate() {
                    for part in [if column == 0 { "{\"" } else { ",\"" }, name, "\":"] {
                        out.extend_from_slice(part.as_bytes());
                    }
                    serde_json::to_writer(&mut *out, value).expect("serializing a string cannot fail");
                }
                out.push(b'}');
            }
        }
    }
}

/// Whether a spreadsheet would run a sanitized field. An apostrophe cannot escape it here, because of the SQL.
fn is_formula(field: &[u8]) -> bool {
    matches!(field, [b'+' | b'-', ..]) && field.contains(&b'(') && field.iter().any(u8::is_ascii_alphabetic)
}

fn sanitize(byte: u8) -> u8 {
    if byte.is_ascii_alphanumeric() || b" ();:._/-+".contains(&byte) { byte } else { b'_' }
}

/// Returns the result code and its text. `C` (clear) and `O` (exempt) may be called. `D` (on a list), `P` (internal
/// DNC), `B` (blocked: unknown or failed) and `I` (invalid) may not.
///
/// VICIdial's inbound filter looks for `National (USA)`, `Litigator` and `not a valid number` in the text.
fn code_and_reason(result: RowResult<'_>, country: &str, region: &str) -> (&'static str, Cow<'static, str>) {
    let evaluation = match result {
        RowResult::Checked(_, evaluation) => evaluation,
        RowResult::Invalid => return ("I", "not a valid number".into()),
        RowResult::Failed(error) => return ("B", format!("Error: {}", error.message).into()),
    };
    let has = |reason| evaluation.reasons.contains(&reason);
    let internal_reasons = [Reason::ConsumerOptOut, Reason::InternalSuppression, Reason::MatchedSuppressionRule];
    match evaluation.verdict {
        Verdict::Clear if evaluation.exemption.is_some() => ("O", "Exempt".into()),
        Verdict::Clear => ("C", ";;;".into()),
        Verdict::Unknown(cause) => ("B", format!("Unknown: {}", cause.as_str()).into()),
        Verdict::Listed if internal_reasons.into_iter().any(has) => ("P", "Internal DNC".into()),
        Verdict::Listed if has(Reason::LitigationList) => ("D", "Litigator".into()),
        // A wireless listing also gets `D`, because the vendor's `W` means that the number may be dialed manually.
        Verdict::Listed => {
            let part = |reason, name: &str, jurisdiction: &str| match (has(reason), jurisdiction) {
                (false, _) => String::new(),
                (true, "") => name.into(),
                (true, jurisdiction) => format!("{name} ({jurisdiction})"),
            };
            let parts = [
                part(Reason::FederalDncRegistry, "National", if country == "US" { "USA" } else { country }),
                part(Reason::StateDncRegistry, "State", region),
                part(Reason::PartnerList, "Partner list", ""),
                part(Reason::WirelessList, "W", ""),
            ];
            ("D", parts.join(";").into())
        }
    }
}

/// The ISO 3166 code of an area code's state, or else of its country; empty if that is not known.
fn jurisdiction_code(area: Area) -> String {
    match Jurisdiction::for_area(area) {
        [jurisdiction] => jurisdiction.to_string(),
        [first, others @ ..] if others.iter().all(|other| other.country() == first.country()) => {
            first.country().to_string()
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{clear_evaluation, listed_evaluation, number};
    use dnc_core::base::ids::RequestId;
    use dnc_core::optouts::exemption::Basis;

    use super::*;

    fn row(entry: &str, result: RowResult<'_>) -> String {
        let mut out = Vec::new();
        Format::new("", "5").write(entries(entry).next().unwrap(), result, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn each_kind_of_listing_has_a_code_that_vicidial_blocks() {
        let row_fields = |evaluation: Evaluation| {
            row("2015550100", RowResult::Checked(number("2015550100"), &evaluation))[11..].replace(",,,,,,,,,,,\n", "")
        };
        let listed_by =
            |reasons: &[Reason]| row_fields(Evaluation { reasons: reasons.to_vec(), ..listed_evaluation("x") });
        assert_eq!(listed_by(&[Reason::ConsumerOptOut, Reason::LitigationList]), "P,,Internal DNC,NJ,US");
        assert_eq!(listed_by(&[Reason::LitigationList, Reason::FederalDncRegistry]), "D,,Litigator,NJ,US");
        assert_eq!(
            listed_by(&[Reason::StateDncRegistry, Reason::FederalDncRegistry]),
            "D,,National (USA);State (NJ);;,NJ,US"
        );
        assert_eq!(listed_by(&[Reason::WirelessList]), "D,,;;;W,NJ,US");
        assert_eq!(
            row_fields(Evaluation { exemption: Some((RequestId(1), Basis::WrittenConsent)), ..clear_evaluation("x") }),
            "O,,Exempt,NJ,US"
        );
    }

    #[test]
    fn any_input_fits_vicidials_unescaped_column() {
        let long = "O'Neil \"\\é\n".repeat(40);
        let row = row(&format!("{long}|{long}"), RowResult::Failed(&AdapterError::invalid(format!("a,{long}"))));
        assert!(row.len() <= 255 && row.matches(',').count() == 16, "{row}");
        assert!(
            row.trim_end().bytes().all(|byte| byte == b',' || (sanitize(byte) == byte && byte.is_ascii())),
            "{row}"
        );
    }
}
