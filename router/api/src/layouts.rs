//! Converts layouts between the API, the catalog and `dnc_files`.

use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::Diagnostic;
use dnc_files::{Column, Field, FileKind, Layout, LayoutChoices, NO_SAVED_LAYOUT, Options, ValueFormats, plain_name};
use dnc_proto::v1;

use crate::upload::split_items;
use crate::{Call, Result};

const KINDS: [(&str, FileKind); 7] = [
    ("opt_outs", FileKind::OptOuts),
    ("removals", FileKind::Removals),
    ("exemptions", FileKind::Exemptions),
    ("calls", FileKind::Calls),
    ("leads", FileKind::Leads),
    ("reassigned", FileKind::Reassigned),
    ("deactivations", FileKind::Deactivations),
];
/// The limit on each parameter that names columns.
const MAX_LIST_BYTES: usize = 16 << 10;
/// Each row is compared with every filter.
pub const MAX_FILTER_BYTES: usize = 1_024;

/// The header of an upload.
pub trait FileHeader {
    /// The parameters that say how the file is read.
    fn reading(&self) -> v1::InspectFileHeader;
}

macro_rules! file_headers {
    ($($header:ident $kind:literal [$($extra:ident)*];)*) => {$(
        file_headers!($header $kind: file_name default_country layout csv_column column ignore_column r#where header_row sheet
            dial_prefix value $($extra)*);
    )*};
    ($header:ident $kind:literal: $($field:ident)*) => {
        impl FileHeader for v1::$header {
            fn reading(&self) -> v1::InspectFileHeader {
                v1::InspectFileHeader { kind: $kind.into(), $($field: self.$field.clone(),)* ..Default::default() }
            }
        }
    };
}

file_headers! {
    UploadSuppressionsHeader "opt_outs" [time_format time_zone];
    UploadRemovalsHeader "removals" [time_format time_zone];
    UploadExemptionsHeader "exemptions" [time_format time_zone ground];
    UploadCallsHeader "calls" [time_format time_zone];
    ScrubHeader "leads" [apply_do_not_call];
    UploadReassignedHeader "reassigned" [time_format time_zone];
}

impl FileHeader for v1::InspectFileHeader {
    fn reading(&self) -> Self {
        self.clone()
    }
}

pub fn parse_kind(name: &str) -> std::result::Result<FileKind, InvalidField> {
    let found = KINDS.into_iter().find(|(known, _)| *known == name).map(|(_, kind)| kind);
    found.ok_or_else(|| {
        InvalidField::new("kind", "must be opt_outs, removals, exemptions, calls, leads, reassigned or deactivations")
    })
}

pub fn kind_name(kind: FileKind) -> &'static str {
    KINDS.into_iter().find(|(_, known)| *known == kind).map_or("list", |(name, _)| name)
}

/// Validates an upload's parameters. Returns the file name to use in messages, and the options for reading the file.
pub async fn name_and_options(call: &Call, header: v1::InspectFileHeader) -> Result<(String, Options)> {
    InvalidField::check_len("file_name", &header.file_name, 255)?;
    let mut layout = parse_choices(header.clone())?;
    layout.saved = saved_layouts(call, &header.layout).await?;
    let options = Options {
        // A list can be inspected, but has no saved layouts.
        kind: if header.kind == kind_name(FileKind::List) { FileKind::List } else { parse_kind(&header.kind)? },
        layout,
        sheet: Some(header.sheet).filter(|sheet| !sheet.is_empty()),
        csv_column: Some(header.csv_column).filter(|columns| !columns.is_empty()),
        default_country: parse_country(header.default_country)?,
        max_bytes: call.settings.max_upload_bytes,
        max_workbook_bytes: crate::upload::MAX_WORKBOOK_BYTES,
        ..Options::default()
    };
    Ok((if header.file_name.is_empty() { "upload".into() } else { header.file_name }, options))
}

/// Parses the parameters that say how a table is read. The result has no saved layouts.
pub fn parse_choices(header: v1::InspectFileHeader) -> std::result::Result<LayoutChoices, InvalidField> {
    fn parse<T: std::str::FromStr<Err = &'static str>>(
        field: &'static str,
        list: &str,
    ) -> std::result::Result<Vec<T>, InvalidField> {
        split_items(list).iter().map(|item| item.parse().map_err(|error| InvalidField::new(field, error))).collect()
    }
    InvalidField::check_len("where", &header.r#where, MAX_FILTER_BYTES)?;
    InvalidField::check_len("sheet", &header.sheet, 1_024)?;
    for (field, list) in [
        ("csv_column", &header.csv_column),
        ("column", &header.column),
        ("ignore_column", &header.ignore_column),
        ("value", &header.value),
    ] {
        InvalidField::check_len(field, list, MAX_LIST_BYTES)?;
    }
    let v1::InspectFileHeader { time_format, time_zone, dial_prefix, ground: basis, header_row, .. } = header;
    if header_row.is_some_and(|row| i32::try_from(row).is_err()) {
        return Err(InvalidField::new("header_row", "is too large"));
    }
    Ok(LayoutChoices {
        saved: Vec::new(),
        name: header.layout,
        header_row,
        columns: parse("column", &header.column)?,
        ignored: split_items(&header.ignore_column),
        filters: parse("where", &header.r#where)?,
        values: parse("value", &header.value)?,
        formats: ValueFormats { time_format, time_zone, dial_prefix, basis },
        applies_flags: header.apply_do_not_call,
        ..Default::default()
    })
}

fn parse_country(code: u32) -> std::result::Result<u16, InvalidField> {
    u16::try_from(code.max(1))
        .ok()
        .filter(|code| *code <= 999)
        .ok_or_else(|| InvalidField::new("default_country", "must be at most 999"))
}

/// Returns the tenant's layouts. Waits briefly for the one named `wanted`, which another router may have just saved.
pub async fn saved_layouts(call: &Call, wanted: &str) -> Result<Vec<Layout>> {
    let tenant = call.tenant()?;
    let snapshot = dnc_cluster::commit::wait_briefly(&call.cluster, |catalog| {
        ["", NO_SAVED_LAYOUT].contains(&wanted)
            || catalog.tenants.get(&tenant).is_some_and(|found| found.layouts.contains_key(wanted))
    })
    .await;
    let parse = |(name, json): (&String, &String)| {
        let unreadable = |_| InvalidField::new("layout", format!("{name:?} is saved in an unknown format; delete it"));
        Ok(Layout { name: name.clone(), ..serde_json::from_str(json).map_err(unreadable)? })
    };
    snapshot.catalog.tenants.get(&tenant).into_iter().flat_map(|found| &found.layouts).map(parse).collect()
}

pub fn to_proto(layout: Layout) -> v1::SavedLayout {
    let column = |column: Column| v1::LayoutColumn {
        field: column.field.name(),
        phone_column: column.phone_column.map_or(0, |index| index as u32 + 1),
        name: column.name,
        values: column.values.into_iter().collect(),
    };
    let ValueFormats { time_format, time_zone, dial_prefix, basis } = layout.formats;
    let message = v1::Layout {
        kind: kind_name(layout.kind).into(),
        header_row: layout.header_row,
        columns: layout.columns.into_iter().map(column).collect(),
        filters: layout.filters.into_iter().map(String::from).collect(),
        default_country: layout.default_country.into(),
        time_format,
        time_zone,
        dial_prefix,
        basis,
        dispositions: layout
            .dispositions
            .into_iter()
            .map(|(value, meaning)| (value, meaning.as_str().into()))
            .collect(),
        notes_without_reader: layout.notes_without_reader.into_iter().collect(),
    };
    v1::SavedLayout { name: layout.name, layout: Some(message) }
}

pub fn from_proto(name: String, layout: v1::Layout) -> std::result::Result<Layout, InvalidField> {
    let v1::Layout {
        kind,
        header_row,
        columns,
        filters,
        time_format,
        time_zone,
        dial_prefix,
        basis,
        default_country,
        dispositions,
        notes_without_reader,
    } = layout;
    let kind = parse_kind(&kind)?;
    let column = |column: v1::LayoutColumn| {
        let field = Field::parse(kind, &column.field)
            .map_err(|error: Diagnostic| InvalidField::new("columns", error.message))?;
        let phone_column = (column.phone_column as usize).checked_sub(1);
        let values = column.values.into_iter().map(|(value, meaning)| (plain_name(&value), meaning)).collect();
        Ok(Column { name: column.name, field, phone_column, values })
    };
    let meaning = |(value, meaning): (String, String)| {
        meaning.parse().map(|meaning| (value, meaning)).map_err(|error: &str| InvalidField::new("dispositions", error))
    };
    let filter = |text: &String| text.parse().map_err(|error: &str| InvalidField::new("filters", error));
    Ok(Layout {
        name,
        kind,
        header_row,
        columns: columns.into_iter().map(column).collect::<std::result::Result<_, InvalidField>>()?,
        filters: filters.iter().map(filter).collect::<std::result::Result<_, _>>()?,
        formats: ValueFormats { time_format, time_zone, dial_prefix, basis },
        default_country: parse_country(default_country)?,
        dispositions: dispositions.into_iter().map(meaning).collect::<std::result::Result<_, _>>()?,
        notes_without_reader: notes_without_reader.into_iter().collect(),
    })
}
