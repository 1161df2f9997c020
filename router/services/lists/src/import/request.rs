//! What the caller of an import asks for: the header, parsed once.

use dnc_core::failure::Invalid;
use dnc_core::place::Place;
use dnc_core::registry::{Reading, Registry};
use dnc_files::{Format, Purpose};
use dnc_proto::v1;
use jiff::civil::Date;

use super::scope::Declaration;

/// Longest mapping, bytes.
const MAX_MAPPING: usize = 16 << 10;
/// Most bytes of rejected lines that are given back: an answer holds them.
pub const MAX_REJECTS: usize = 1 << 20;
/// Longest name of a column, bytes.
const MAX_COLUMN: usize = 256;

/// What a caller asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadRequest {
    /// The registry's name.
    pub registry: String,
    /// What the files cover, and as of when.
    pub declaration: Declaration,
    /// How to read them, where that is not what the registry's settings say.
    reading: Overrides,
    /// Bad lines to put up with.
    pub max_bad_lines: u64,
    /// Activate it whatever speaks against it.
    pub force: bool,
    /// Add to what is there, and take nothing off.
    pub add: bool,
    /// Take numbers off that were added with `add`.
    pub remove: bool,
    /// A file with the same bytes as an earlier one may have a later date.
    pub confirm_unchanged: bool,
    /// Change nothing.
    pub dry_run: bool,
    /// Give back the lines that cannot be read.
    pub rejects: bool,
    /// Bytes of all files; 0 if the caller did not know.
    pub total_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Overrides {
    format: Option<Format>,
    mapping: Option<dnc_files::Mapping>,
    csv_column: Option<String>,
    default_country: Option<u16>,
    national_digits: Option<u8>,
}

// === impl LoadRequest ===

impl LoadRequest {
    /// What a header says, on this UTC date.
    pub fn of(header: v1::ImportHeader, today: Date) -> Result<Self, Invalid> {
        let declaration = Declaration::of(&header, today)?;
        let reading = Overrides::of(&header)?;
        if header.remove && (header.add || declaration.list_date.is_some()) {
            return Err(
                Invalid::new("remove", "cannot be combined with add or list_date").with_code("conflicting_fields")
            );
        }
        Ok(Self {
            registry: header.registry,
            declaration,
            reading,
            max_bad_lines: header.max_bad_lines.into(),
            force: header.force,
            add: header.add,
            remove: header.remove,
            confirm_unchanged: header.confirm_unchanged,
            dry_run: header.dry_run,
            rejects: header.rejects,
            total_bytes: header.total_bytes,
        })
    }

    /// What is asked for, in the words of the registry that it is for.
    pub fn within(self, registry: &Registry) -> Result<Self, Invalid> {
        Ok(Self { declaration: self.declaration.within(registry)?, ..self })
    }

    /// How a registry's files are read. Unless a default country is set, national numbers belong to the registry's country.
    pub fn options_for(&self, registry: &Registry) -> Result<dnc_files::Options, Invalid> {
        let mut reading = registry.settings.reading.clone();
        let area = Place::of_registry(registry.kind, &registry.settings).and_then(|place| place.areas().next());
        if let Some(country) = area.filter(|area| !area.is_nanp() && reading.default_country == 1) {
            (reading.default_country, reading.national_digits) = (country.to_u16(), None);
        }
        // A number that these lists lack is CLEAR, or a landline.
        let rejects_truncated = (registry.kind.is_official() || registry.kind.is_line_type()) && !self.force;
        let options = dnc_files::Options { rejects_truncated, ..self.options(&reading)? };
        Ok(super::line_type::options(registry.kind, options))
    }

    /// How the files of a registry with these settings are read.
    fn options(&self, settings: &Reading) -> Result<dnc_files::Options, Invalid> {
        let asked = &self.reading;
        // A format that is asked for goes before a layout that is set, and the other way round.
        let mapping = match (&asked.mapping, asked.format) {
            (Some(mapping), _) => Some(mapping.clone()),
            (None, Some(format)) if format != Format::Mapped => None,
            _ if settings.mapping.is_empty() => None,
            _ => Some(mapping("registry", &settings.mapping)?),
        };
        let format = match (asked.format, &asked.mapping) {
            (Some(format), _) => Some(format),
            (None, Some(_)) => None,
            (None, None) => settings.format,
        };
        let column = asked.csv_column.as_deref().unwrap_or(&settings.csv_column);
        let country = asked.default_country.unwrap_or(settings.default_country);
        // Digits that are set are those of the country that is set.
        let same_country = country == settings.default_country;
        Ok(dnc_files::Options {
            format,
            mapping,
            names: settings.names.clone(),
            list_date: self.declaration.list_date,
            default_country: country,
            national_digits: asked.national_digits.or(settings.national_digits.filter(|_| same_country)),
            csv_column: (!column.is_empty()).then(|| column.to_owned()),
            purpose: if self.remove { Purpose::ListRemoval } else { Purpose::List },
            max_bad_lines: self.max_bad_lines,
            max_reject_bytes: if self.rejects { MAX_REJECTS } else { 0 },
            ..dnc_files::Options::default()
        })
    }
}

// === impl Overrides ===

impl Overrides {
    fn of(header: &v1::ImportHeader) -> Result<Self, Invalid> {
        Invalid::limit("csv_column", &header.csv_column, MAX_COLUMN)?;
        let format = match header.format.as_str() {
            "" => None,
            word => Some(word.parse::<Format>().map_err(|why| Invalid::new("format", why.to_string()))?),
        };
        let mapping = match header.mapping.as_str() {
            "" => None,
            text => Some(mapping("mapping", text)?),
        };
        if mapping.is_some() && format.is_some_and(|format| format != Format::Mapped) {
            return Err(Invalid::new("format", "must be `mapped` when a mapping is given"));
        }
        let out_of_range = |field| move |_| Invalid::new(field, "out of range");
        let country = u16::try_from(header.default_country).map_err(out_of_range("default_country"))?;
        let digits = u8::try_from(header.national_digits).map_err(out_of_range("national_digits"))?;
        Ok(Self {
            format,
            mapping,
            csv_column: (!header.csv_column.is_empty()).then(|| header.csv_column.clone()),
            default_country: (country > 0).then_some(country),
            national_digits: (digits > 0).then_some(digits),
        })
    }
}

/// Reads and checks which columns hold what, written as JSON; `field` is what a refusal names.
pub fn mapping(field: &'static str, json: &str) -> Result<dnc_files::Mapping, Invalid> {
    Invalid::limit(field, json, MAX_MAPPING)?;
    let mapping: dnc_files::Mapping =
        serde_json::from_str(json).map_err(|why| Invalid::new(field, format!("cannot parse the mapping: {why}")))?;
    mapping.check().map_err(|why| Invalid::new(field, format!("invalid mapping: {why}")))?;
    Ok(mapping)
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const MAPPING: &str = r#"{"layout": {"delimited": {"delimiter": "|", "quoted": false}},
        "columns": {"number": {"whole": {"column": 1}}, "country": null, "time": null, "action": null}}"#;

    fn asked(header: v1::ImportHeader) -> Result<LoadRequest, Invalid> {
        LoadRequest::of(header, date(2026, 11, 21))
    }

    #[test]
    fn a_registrys_settings_read_its_files_unless_the_caller_says_otherwise() {
        let settings = Reading {
            format: Some(Format::Csv),
            csv_column: "Tel".into(),
            default_country: 65,
            national_digits: Some(8),
            ..Reading::default()
        };
        let options = asked(v1::ImportHeader::default()).unwrap().options(&settings).unwrap();
        assert_eq!((options.format, options.default_country), (Some(Format::Csv), 65));
        assert_eq!((options.csv_column.as_deref(), options.national_digits), (Some("Tel"), Some(8)));
        let header = v1::ImportHeader { format: "digits".into(), default_country: 44, ..Default::default() };
        let options = asked(header).unwrap().options(&settings).unwrap();
        assert_eq!((options.format, options.default_country), (Some(Format::Digits), 44));
        assert_eq!(options.national_digits, None, "those of another country");
    }

    #[test]
    fn a_mapping_and_a_format_put_each_other_aside() {
        let mapped = Reading { mapping: MAPPING.into(), ..Reading::default() };
        let options = asked(v1::ImportHeader::default()).unwrap().options(&mapped).unwrap();
        assert!(options.mapping.is_some());
        let digits = v1::ImportHeader { format: "digits".into(), ..Default::default() };
        let options = asked(digits).unwrap().options(&mapped).unwrap();
        assert_eq!((options.mapping, options.format), (None, Some(Format::Digits)));
        let header = v1::ImportHeader { mapping: MAPPING.into(), ..Default::default() };
        let csv = Reading { format: Some(Format::Csv), ..Reading::default() };
        let options = asked(header).unwrap().options(&csv).unwrap();
        assert!(options.mapping.is_some() && options.format.is_none());
    }

    #[test]
    fn a_bad_field_is_refused_by_name() {
        for (field, header) in [
            ("format", v1::ImportHeader { format: "pdf".into(), ..Default::default() }),
            ("mapping", v1::ImportHeader { mapping: "{}".into(), ..Default::default() }),
            ("format", v1::ImportHeader { mapping: MAPPING.into(), format: "csv".into(), ..Default::default() }),
            ("default_country", v1::ImportHeader { default_country: 70_000, ..Default::default() }),
            ("national_digits", v1::ImportHeader { national_digits: 256, ..Default::default() }),
            ("list_date", v1::ImportHeader { list_date: "soon".into(), ..Default::default() }),
        ] {
            assert_eq!(asked(header).expect_err(field).field, field);
        }
    }
}
