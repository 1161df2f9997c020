//! Converts the values of an opt-out file's row to a request: its date, name, agent, notes and so on.

use std::collections::BTreeMap;

use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::scope_name;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::optouts::suppression::{EARLIER_REQUEST_FIELD, MAX_TEXT_BYTES, Scope};
use dnc_core::policy::LAW;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{Field, FileDates, Layout, LineError, Record, TimeParser, is_placeholder_date, plain_name};
use dnc_optouts::suppress::{Addition, parse_addition, parse_requested_at, parse_scope};

use super::opt_outs::NumberRow;

/// The custom field that stores the text of an unparsable request date.
const UNPARSED_DATE_KEY: &str = "requested_at_text";
/// The most distinct dates that are examined.
const MAX_DATES: usize = 100_000;

#[derive(Default)]
pub struct FieldMapper {
    /// The values for fields that a row does not set.
    pub(super) defaults: Addition,
    file_dates: FileDates,
    times: TimeParser,
    now_ms: u64,
    /// Collected in the first pass: each request date with its count, and the count of shortened cells.
    dates: BTreeMap<String, u64>,
    shortened: u64,
    /// The count of US numbers minus the count of all others.
    us_majority: i64,
    /// The [`scope_name::key`] of the default scope's brand.
    brand: Option<String>,
    /// Whether any row names a brand, and the count of rows that do not name the default one.
    names_brands: bool,
    other_brand_rows: u64,
}

impl FieldMapper {
    pub fn new(defaults: Addition, now_ms: u64) -> Self {
        let brand = match parse_scope(&defaults.scope) {
            Ok(Scope::Brand(name)) => scope_name::key(&name),
            _ => None,
        };
        Self { defaults, now_ms, brand, ..Self::default() }
    }

    /// An unparsable request date never prevents the opt-out.
    pub fn to_request(&self, row: &NumberRow) -> Addition {
        let (mut request, values) =
            (Addition { phone_number: row.phone_number(), ..self.defaults.clone() }, values(&row.record));
        let names =
            Vec::from_iter([Field::FirstName, Field::LastName].iter().filter_map(|field| Some(values.get(field)?.0)));
        if !names.is_empty() {
            request.consumer_name = names.join(" ");
            request.consumer_name.truncate(request.consumer_name.floor_char_boundary(MAX_TEXT_BYTES));
        }
        for (field, (text, max_bytes)) in values {
            text[..text.floor_char_boundary(max_bytes)].clone_into(match field {
                Field::ConsumerName => &mut request.consumer_name,
                Field::AddedBy => &mut request.added_by,
                Field::Notes => &mut request.notes,
                Field::Reason => &mut request.reason,
                Field::Source => &mut request.source,
                Field::Scope => &mut request.scope,
                Field::Origin => &mut request.origin,
                Field::Seller | Field::Telemarketer | Field::Goods => request.metadata.entry(field.name()).or_default(),
                Field::ExpiresAt => {
                    request.expires_in = None;
                    &mut request.expires_at
                }
                _ => continue,
            });
        }
        // Under the default brand, the opt-out would not stop the calls of its own.
        if self.names_brands && self.named_brand(&row.record).is_some_and(|brand| brand != self.brand) {
            request.scope.clear();
        }
        // The latest date ends the most exemptions.
        match request_dates(&row.record).map(|text| self.request_date(text).ok_or(text)).collect::<Result<Vec<_>, _>>()
        {
            Ok(dates) => {
                let (first, last) = (dates.iter().min(), dates.iter().max());
                let earlier = first.filter(|first| first.get(..10) < last.and_then(|last| last.get(..10)));
                request.metadata.extend(earlier.map(|date| (EARLIER_REQUEST_FIELD.into(), date.clone())));
                request.requested_at = last.cloned().unwrap_or(request.requested_at);
            }
            Err(text) => drop(request.metadata.insert(UNPARSED_DATE_KEY.into(), text.into())),
        }
        request
    }

    /// Collects the first pass's statistics from a valid row.
    pub(super) fn observe(&mut self, row: &NumberRow) {
        self.shortened +=
            values(&row.record).values().filter(|(text, max_bytes)| text.len() > *max_bytes).count() as u64;
        self.file_dates.observe(&row.record);
        if let Some(brand) = self.named_brand(&row.record) {
            self.names_brands |= brand.is_some();
            self.other_brand_rows += u64::from(brand != self.brand);
        }
        for date in request_dates(&row.record) {
            let jurisdiction =
                row.number.as_ref().ok().and_then(|number| Jurisdiction::for_area(number.area()).first());
            self.us_majority +=
                if jurisdiction.is_some_and(|found| found.country().to_string() == "US") { 1 } else { -1 };
            if self.dates.len() < MAX_DATES || self.dates.contains_key(date) {
                *self.dates.entry(date.to_owned()).or_default() += 1;
            }
        }
    }

    /// Returns the error with which the cluster would reject the row's values. An invalid default is not the row's error.
    pub(super) fn validate(&self, row: &NumberRow) -> Option<Diagnostic> {
        row.record.values().next()?;
        let error = parse_addition(self.to_request(row), RequestId(0), TenantId(0), &LAW, self.now_ms).err()?;
        row.record
            .values()
            .any(|(column, _)| column.field.name() == error.field)
            .then(|| reason!("invalid_row").message(error.to_string()))
    }

    /// Infers the date format from the first pass, and returns warnings.
    pub(super) fn finish_scan(&mut self, layout: &Layout) -> Result<Vec<Diagnostic>, Diagnostic> {
        TimeParser::new(&layout.formats)?;
        // Canada writes both orders, and an opt-out that is dated too early would keep exemptions.
        let layout = Layout { default_country: u16::from(self.us_majority > 0), ..layout.clone() };
        let (times, warning) = std::mem::take(&mut self.file_dates).settle(&layout);
        self.times = times;
        let mut warnings = Vec::from_iter(warning);
        let lacks_zone =
            |text: &String| !text.ends_with("00:00:00") && self.times.instant(text) == Err(LineError::TimeZoneMissing);
        if self.dates.keys().any(lacks_zone) {
            // Reference: The request times have no time zone, and are read as UTC; choose the zone if they are local.
            warnings.push(reason!("request_times_in_utc").warning(
                "request times have no time zone, and are read as UTC; if they are local, choose the zone, or earlier calls can be reported as violations",
            ));
        }
        let count: u64 =
            self.dates.iter().filter(|(text, _)| self.request_date(text).is_none()).map(|(_, count)| count).sum();
        if count > 0 {
            // Reference: Some request dates are invalid, ambiguous or in the future, so those opt-outs are dated today;
            // use YYYY-MM-DD.
            warnings.push(reason!("request_dates_invalid", count).warning(format!(
                "request dates that are invalid, in the future, or ambiguous in day and month: {count}; these opt-outs are \
                 dated today and keep the text in the custom field {UNPARSED_DATE_KEY}; use YYYY-MM-DD"
            )));
        }
        if let (true, count @ 1..) = (self.names_brands, self.other_brand_rows) {
            // Reference: Some rows name another brand than the one that was chosen, or none, so they apply to all brands.
            warnings.push(
                reason!("brand_column_overruled", count).warning(format!(
                    "rows that apply to all brands, because they name another brand or none: {count}"
                )),
            );
        }
        if let count @ 1.. = self.shortened {
            let message = format!("{count} names, notes or other cells are too long and are stored shortened");
            warnings.push(reason!("values_shortened", count).info(message));
        }
        Ok(warnings)
    }

    /// Whether the default scope is one brand or campaign.
    pub(super) fn is_scoped(&self) -> bool {
        !["", "tenant"].contains(&self.defaults.scope.as_str())
    }

    /// The key of the brand that a row names, if the row would otherwise get the default scope's brand.
    fn named_brand(&self, record: &Record) -> Option<Option<String>> {
        let gets_default_brand = self.brand.is_some() && record.get(Field::Scope).is_empty();
        gets_default_brand.then(|| record.brand_cell())?.map(scope_name::key)
    }

    fn request_date(&self, text: &str) -> Option<String> {
        let date = self.times.timestamp(text).ok()?.to_string();
        parse_requested_at(&date, self.now_ms).is_ok().then_some(date)
    }
}

/// Returns each field's value, and the length to which it is shortened. A column that has the field's own name takes
/// precedence, and is not shortened: an overlong value makes its row invalid instead.
fn values(record: &Record) -> BTreeMap<Field, (&str, usize)> {
    let mut values = BTreeMap::new();
    for (column, text) in record.values() {
        let has_own_name = || plain_name(&column.name) == plain_name(&column.field.name());
        let max_bytes = match column.field {
            Field::Seller | Field::Telemarketer | Field::Goods => MAX_ID_BYTES,
            _ if text.len() > MAX_ID_BYTES && has_own_name() => usize::MAX,
            Field::AddedBy => MAX_ID_BYTES,
            _ => MAX_TEXT_BYTES,
        };
        if !values.contains_key(&column.field) || has_own_name() {
            values.insert(column.field, (text, max_bytes));
        }
    }
    values
}

fn request_dates(record: &Record) -> impl Iterator<Item = &str> {
    let dates = record.values().filter(|(column, _)| matches!(column.field, Field::RequestedAt | Field::OptOutDate));
    dates.map(|(_, text)| &text[..text.floor_char_boundary(MAX_ID_BYTES)]).filter(|text| !is_placeholder_date(text))
}
