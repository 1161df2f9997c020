//! The stable codes of line and file errors, and of notes.

use dnc_core::base::failure::FailureKind;
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};

use super::{LineError, ListFileError};

/// Gives a code to notes about how a file was read.
pub fn reading_notes(notes: impl IntoIterator<Item = String>) -> Vec<Diagnostic> {
    notes.into_iter().map(|note| reason!("file_layout").message(note)).collect()
}

impl Diagnose for LineError {
    fn reason(&self) -> Reason {
        match self {
            Self::NulByte => reason!("nul_byte"),
            Self::NotUtf8 => reason!("invalid_utf8"),
            Self::NotDigits => reason!("invalid_number"),
            Self::Shortened => reason!("digits_dropped"),
            Self::Pattern => reason!("number_is_pattern"),
            Self::CodeMissing => reason!("ambiguous_country_code"),
            Self::TooFewDigits => reason!("too_few_digits"),
            Self::TooManyDigits => reason!("too_many_digits"),
            Self::CutOff => reason!("last_line_truncated"),
            Self::CountryMissing => reason!("country_code_missing"),
            Self::CountryCode | Self::Country => reason!("invalid_country_code"),
            Self::TrunkPrefix => reason!("trunk_prefix"),
            Self::Columns | Self::TooManyColumns => reason!("wrong_column_count"),
            Self::NotBlock => reason!("invalid_wireless_block"),
            Self::Missing => reason!("number_missing"),
            Self::OpenQuote => reason!("unclosed_quote"),
            Self::Flag => reason!("unclear_flag"),
            Self::CarriageReturn => reason!("carriage_return"),
            Self::OutsideArea => reason!("number_outside_coverage"),
            Self::MalformedTag | Self::UnknownTag | Self::TextBetweenTags => reason!("invalid_xml"),
            Self::AreaCode => reason!("invalid_area"),
            Self::NoArea => reason!("area_code_missing"),
            Self::UnknownAction => reason!("unknown_action"),
            Self::SkippedNumber => reason!("number_in_skipped_line"),
            Self::Filtered => reason!("row_filtered"),
            Self::Contradicted => reason!("row_contradicted"),
            Self::SetApart => reason!("row_set_apart"),
            Self::NoHeader => reason!("header_missing"),
            Self::TimeZoneMissing => reason!("time_zone_missing"),
            Self::Time | Self::TimeOfDayMissing | Self::NonexistentTime => reason!("invalid_date"),
            Self::DayOrMonth => reason!("ambiguous_date"),
            Self::TimeForm => reason!("mixed_date_formats"),
            Self::DirectionConflict => reason!("direction_conflict"),
            Self::NotCall => reason!("row_not_a_call"),
            Self::NotAscii => reason!("not_ascii"),
            Self::OtherCountry => reason!("country_mismatch"),
            Self::UnreadNumber => reason!("number_in_unread_column"),
            Self::UnreadableAddress => reason!("address_unreadable"),
            Self::MarkedDoNotCall | Self::NotApproved => reason!("removal_not_approved"),
        }
    }
}

/// Whether a file that failed with this code is at fault, or can be sent again.
pub fn failure_kind(code: &str) -> FailureKind {
    if code == "unpacking_interrupted" { FailureKind::Unavailable } else { FailureKind::Invalid }
}

impl Diagnose for ListFileError {
    fn reason(&self) -> Reason {
        match self {
            Self::Read { file, .. } => reason!("file_unreadable", file),
            Self::Sink(..) => reason!("internal"),
            Self::UnknownFormat { file } => reason!("unknown_format", file),
            Self::WebPage { file } => reason!("not_a_list", file),
            Self::Prose { file } => reason!("not_a_list", file),
            Self::Json { file, .. } => reason!("invalid_json_file", file),
            Self::NotLeads { file, .. } => reason!("not_a_lead_file", file),
            Self::MixedAudience { file, .. } => reason!("mixed_audience", file),
            Self::UnclearRows { file, line, column } => reason!("unclear_rows", file, line, column),
            Self::SecondHeader { file, line } => reason!("second_header", file, line),
            Self::ChangeList { file } => reason!("unknown_change_list", file),
            Self::RegistryList { file } => reason!("is_registry_list", file),
            Self::FatalLine(bad) => {
                reason!("fatal_line", file = bad.file, line = bad.line, cause = bad.why.reason().code)
            }
            Self::Truncated(bad) => reason!("file_truncated", file = bad.file, line = bad.line),
            Self::MixedKinds { file } => reason!("mixed_list_kinds", file),
            Self::Mapping(..) | Self::MappingAndFormat(..) => reason!("invalid_mapping"),
            Self::ChangeTime { file } => reason!("list_date_missing", file),
            Self::TooManyBadLines { count, max, first } => reason!(
                "too_many_bad_lines",
                count,
                limit = max,
                causes = dnc_diagnostic::distinct(first.iter().map(|bad| bad.why.reason().code))
            ),
            Self::Empty { file } => reason!("file_empty", file),
            Self::CutOff { file } => reason!("file_truncated", file),
            Self::LineTooLong { file, line, max: limit } => reason!("line_too_long", file, line, limit),
            Self::TooLarge { file, max: limit } => reason!("file_too_large", file, limit),
            Self::Bomb { file, max: limit } => reason!("compression_ratio_too_high", file, limit),
            Self::MemoryLimit { file, max: limit } => reason!("file_memory_limit", file, limit),
            Self::CpuLimit { file, seconds: limit } => reason!("file_cpu_limit", file, limit),
            Self::Interrupted { file, .. } => reason!("unpacking_interrupted", file),
            Self::TooManyColumns { file, max: limit } => reason!("too_many_columns_in_file", file, limit),
            Self::TooManyFiles { file, max: limit } => reason!("too_many_files", file, limit),
            Self::NestedArchive { file } => reason!("nested_archive", file),
            Self::SeveralTables { file, .. } => reason!("several_tables", file),
            Self::HiddenRows { file } => reason!("hidden_rows", file),
            Self::Encrypted { file } => reason!("file_encrypted", file),
            Self::BrokenArchive { file, .. } => reason!("file_corrupt", file),
            Self::Unpack { file, .. } => reason!("file_corrupt", file),
            Self::Conflict { file } => reason!("area_code_conflict", file),
            Self::NoSuchSheet { file, .. } => reason!("sheet_not_found", file),
            Self::Layout(error) => error.reason(),
            Self::OnlyDeletions { file } => reason!("only_deletions", file),
            Self::Workbook { file, .. } => reason!("workbook_unreadable", file),
            Self::SheetOfNotes { file } => reason!("sheet_not_a_table", file),
            Self::DefaultCountry => reason!("invalid_default_country"),
        }
    }
}
