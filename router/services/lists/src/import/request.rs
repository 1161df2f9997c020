//! Parses and validates the header of an import.

use dnc_core::base::failure::InvalidField;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::registry::{ParseSettings, Registry};
use dnc_files::{FileKind, Format, LayoutChoices};
use dnc_proto::v1;
use jiff::civil::Date;

use super::scope::Declaration;

const MAX_MAPPING_BYTES: usize = 16 << 10;
/// The limit on the invalid lines returned to the client, which must fit in one response.
pub const MAX_REJECT_BYTES: usize = 1 << 20;
const MAX_COLUMN_NAME_BYTES: usize = 256;

/// The validated options of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportSpec {
    pub registry: String,
    /// The declared coverage and date of the files.
    pub declaration: Declaration,
    /// Parser options that override the registry's settings.
    overrides: ParseOverrides,
    /// How many invalid lines to tolerate.
    pub max_bad_lines: u64,
    /// Activate the version even if it fails a safety check.
    pub force: bool,
    /// Add the numbers to the active list without removing any.
    pub add: bool,
    /// Remove numbers that were added with `add`.
    pub remove: bool,
    /// Accept a later list date for a file that is identical to an earlier one.
    pub confirm_unchanged: bool,
    /// Parse and compare the files without changing anything.
    pub dry_run: bool,
    /// Return the invalid lines to the client.
    pub return_invalid_lines: bool,
    /// The total size of the files, or 0 if unknown.
    pub total_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct ParseOverrides {
    format: Option<Format>,
    mapping: Option<dnc_files::Mapping>,
    csv_column: Option<String>,
    default_country: Option<u16>,
    national_digits: Option<u8>,
    layout: LayoutChoices,
    sheet: Option<String>,
}

// === impl ImportSpec ===

impl ImportSpec {
    /// Validates a header. `today` is the current UTC date.
    pub fn from_header(header: v1::ImportHeader, today: Date) -> Result<Self, InvalidField> {
        let declaration = Declaration::from_header(&header, today)?;
        let overrides = ParseOverrides::from_header(&header)?;
        if header.remove && (header.add || declaration.list_date.is_some()) {
            return Err(
                InvalidField::new("remove", "cannot be combined with add or list_date").with_code("conflicting_fields")
            );
        }
        Ok(Self {
            registry: header.registry,
            declaration,
            overrides,
            max_bad_lines: header.max_bad_lines.into(),
            force: header.force,
            add: header.add,
            remove: header.remove,
            confirm_unchanged: header.confirm_unchanged,
            dry_run: header.dry_run,
            return_invalid_lines: header.rejects,
            total_bytes: header.total_bytes,
        })
    }

    /// Resolves the declared coverage against the target registry's jurisdiction and settings.
    pub fn resolve_for(self, registry: &Registry) -> Result<Self, InvalidField> {
        Ok(Self { declaration: self.declaration.resolve_for(registry)?, ..self })
    }

    /// Returns the parser options for a registry. Unless a default country is set, national numbers belong to the
    /// registry's country.
    pub fn parser_options(&self, registry: &Registry) -> Result<dnc_files::Options, InvalidField> {
        let mut settings = registry.settings.reading.clone();
        let area = Jurisdiction::for_registry(registry.kind, &registry.settings)
            .and_then(|jurisdiction| jurisdiction.areas().next());
        if let Some(country) = area.filter(|area| !area.is_nanp() && settings.default_country == 1) {
            (settings.default_country, settings.national_digits) = (country.to_u16(), None);
        }
        // A number that is missing from an official (federal or state) list is treated as CLEAR, and one missing from a
        // line type list as a landline.
        let rejects_truncated = (registry.kind.is_official() || registry.kind.is_line_type()) && !self.force;
        let options = dnc_files::Options { rejects_truncated, ..self.apply_overrides(&settings)? };
        Ok(super::line_type::adjust_options(registry.kind, options))
    }

    /// Applies the request's overrides to a registry's parse settings.
    fn apply_overrides(&self, settings: &ParseSettings) -> Result<dnc_files::Options, InvalidField> {
        let overrides = &self.overrides;
        // A requested format overrides a configured mapping, and a requested mapping overrides a configured format.
        let mapping = match (&overrides.mapping, overrides.format) {
            (Some(mapping), _) => Some(mapping.clone()),
            (None, Some(format)) if format != Format::Mapped => None,
            _ if settings.mapping.is_empty() => None,
            _ => Some(parse_mapping("registry", &settings.mapping)?),
        };
        let format = match (overrides.format, &overrides.mapping) {
            (Some(format), _) => Some(format),
            (None, Some(_)) => None,
            (None, None) => settings.format,
        };
        let is_table = mapping.is_none() && format.is_none_or(|format| format == Format::Csv);
        if !is_table && overrides.layout != LayoutChoices::default() {
            let error = InvalidField::new("format", "must be csv to select columns, rows or the header");
            return Err(error.with_code("conflicting_fields"));
        }
        let column = overrides.csv_column.as_deref().unwrap_or(&settings.csv_column);
        let country = overrides.default_country.unwrap_or(settings.default_country);
        // The configured digit count applies only to the configured country.
        let same_country = country == settings.default_country;
        Ok(dnc_files::Options {
            format,
            mapping,
            layout: overrides.layout.clone(),
            sheet: overrides.sheet.clone(),
            names: settings.names.clone(),
            list_date: self.declaration.list_date,
            default_country: country,
            national_digits: overrides.national_digits.or(settings.national_digits.filter(|_| same_country)),
            csv_column: (!column.is_empty()).then(|| column.to_owned()),
            kind: if self.remove { FileKind::ListRemoval } else { FileKind::List },
            max_bad_lines: self.max_bad_lines,
            max_reject_bytes: if self.return_invalid_lines { MAX_REJECT_BYTES } else { 0 },
            ..dnc_files::Options::default()
        })
    }
}

// === impl ParseOverrides ===

impl ParseOverrides {
    fn from_header(header: &v1::ImportHeader) -> Result<Self, InvalidField> {
        InvalidField::check_len("csv_column", &header.csv_column, MAX_COLUMN_NAME_BYTES)?;
        let format = match header.format.as_str() {
            "" => None,
            name => Some(name.parse::<Format>().map_err(|error| InvalidField::new("format", error.to_string()))?),
        };
        let mapping = match header.mapping.as_str() {
            "" => None,
            text => Some(parse_mapping("mapping", text)?),
        };
        if mapping.is_some() && format.is_some_and(|format| format != Format::Mapped) {
            return Err(InvalidField::new("format", "must be `mapped` when a mapping is given"));
        }
        let out_of_range = |field| move |_| InvalidField::new(field, "out of range");
        let country = u16::try_from(header.default_country).map_err(out_of_range("default_country"))?;
        let digits = u8::try_from(header.national_digits).map_err(out_of_range("national_digits"))?;
        let v1::ImportHeader { column, ignore_column, r#where, header_row, sheet, .. } = header.clone();
        let choices = v1::InspectFileHeader { column, ignore_column, r#where, header_row, sheet, ..Default::default() };
        Ok(Self {
            layout: dnc_api::layouts::parse_choices(choices)?,
            sheet: (!header.sheet.is_empty()).then(|| header.sheet.clone()),
            format,
            mapping,
            csv_column: (!header.csv_column.is_empty()).then(|| header.csv_column.clone()),
            default_country: (country > 0).then_some(country),
            national_digits: (digits > 0).then_some(digits),
        })
    }
}

/// Parses and validates a JSON column mapping. Errors are attributed to `field`.
pub fn parse_mapping(field: &'static str, json: &str) -> Result<dnc_files::Mapping, InvalidField> {
    InvalidField::check_len(field, json, MAX_MAPPING_BYTES)?;
    let mapping: dnc_files::Mapping = serde_json::from_str(json)
        .map_err(|error| InvalidField::new(field, format!("cannot parse the mapping: {error}")))?;
    mapping.check().map_err(|error| InvalidField::new(field, format!("invalid mapping: {error}")))?;
    Ok(mapping)
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const MAPPING: &str = r#"{"layout": {"delimited": {"delimiter": "|", "quoted": false}},
        "columns": {"number": {"whole": {"column": 1}}, "country": null, "time": null, "action": null}}"#;

    fn parse(header: v1::ImportHeader) -> Result<ImportSpec, InvalidField> {
        ImportSpec::from_header(header, date(2026, 11, 21))
    }

    #[test]
    fn request_overrides_registry_parse_settings() {
        let settings = ParseSettings {
            format: Some(Format::Csv),
            csv_column: "Tel".into(),
            default_country: 65,
            national_digits: Some(8),
            ..ParseSettings::default()
        };
        let options = parse(v1::ImportHeader::default()).unwrap().apply_overrides(&settings).unwrap();
        assert_eq!((options.format, options.default_country), (Some(Format::Csv), 65));
        assert_eq!((options.csv_column.as_deref(), options.national_digits), (Some("Tel"), Some(8)));
        let header = v1::ImportHeader { format: "digits".into(), default_country: 44, ..Default::default() };
        let options = parse(header).unwrap().apply_overrides(&settings).unwrap();
        assert_eq!((options.format, options.default_country), (Some(Format::Digits), 44));
        assert_eq!(options.national_digits, None, "the configured digit count is for another country");
    }

    #[test]
    fn mapping_and_format_override_each_other() {
        let mapped = ParseSettings { mapping: MAPPING.into(), ..ParseSettings::default() };
        let options = parse(v1::ImportHeader::default()).unwrap().apply_overrides(&mapped).unwrap();
        assert!(options.mapping.is_some());
        let digits = v1::ImportHeader { format: "digits".into(), ..Default::default() };
        let options = parse(digits).unwrap().apply_overrides(&mapped).unwrap();
        assert_eq!((options.mapping, options.format), (None, Some(Format::Digits)));
        let header = v1::ImportHeader { mapping: MAPPING.into(), ..Default::default() };
        let csv = ParseSettings { format: Some(Format::Csv), ..ParseSettings::default() };
        let options = parse(header).unwrap().apply_overrides(&csv).unwrap();
        assert!(options.mapping.is_some() && options.format.is_none());
    }

    #[test]
    fn error_names_the_invalid_field() {
        for (field, header) in [
            ("format", v1::ImportHeader { format: "pdf".into(), ..Default::default() }),
            ("mapping", v1::ImportHeader { mapping: "{}".into(), ..Default::default() }),
            ("format", v1::ImportHeader { mapping: MAPPING.into(), format: "csv".into(), ..Default::default() }),
            ("default_country", v1::ImportHeader { default_country: 70_000, ..Default::default() }),
            ("national_digits", v1::ImportHeader { national_digits: 256, ..Default::default() }),
            ("list_date", v1::ImportHeader { list_date: "soon".into(), ..Default::default() }),
        ] {
            assert_eq!(parse(header).expect_err(field).field, field);
        }
    }
}
