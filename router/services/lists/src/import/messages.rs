//! Converts invalid lines, failed safety checks and list previews to protobuf messages.

use dnc_core::registry::SafetyFailure;
use dnc_diagnostic::Diagnose;
use dnc_files::{Action, BadLine, Entry, FilePreview};
use dnc_proto::v1;

/// The maximum number of lists that a dry run previews.
pub const MAX_PREVIEWS: usize = 5;
/// How many rows of each list a preview shows.
pub const PREVIEW_ROWS: usize = 5;

/// Reports an invalid line by its location, never by its content.
pub fn bad_line(invalid: &BadLine) -> v1::BadLine {
    v1::BadLine {
        file: invalid.file.clone(),
        line: invalid.line,
        error: invalid.why.to_string(),
        reason: invalid.why.reason().code,
    }
}

/// Converts a failed safety check, including its remedy.
pub fn objection_to_proto(failure: &SafetyFailure) -> v1::Objection {
    v1::Objection {
        kind: failure.as_str().into(),
        areas: failure.areas().iter().map(ToString::to_string).collect(),
        message: failure.to_string(),
        remedy: failure.remedy().into(),
    }
}

/// Returns the counts behind a violation of the shrink or growth limit (`stopped` in the API), or `None` for other
/// objections.
pub fn guard_violation(failure: &SafetyFailure) -> Option<v1::AreaChange> {
    let (area, before, after, dropped) = match failure {
        SafetyFailure::Drops { area, before, after, dropped } => (area, before, after, *dropped),
        SafetyFailure::Grows { area, before, after } => (area, before, after, 0),
        _ => return None,
    };
    let area = area.map_or_else(String::new, |area| area.to_string());
    Some(v1::AreaChange { area, before: *before, after: *after, dropped, stopped: true })
}

/// Converts the first rows of a list; `whole` means that it has no more. They must be sent only to the client that
/// uploaded it.
pub fn preview(file: &FilePreview) -> v1::ListPreview {
    v1::ListPreview {
        name: file.name.clone(),
        format: file.format.to_string(),
        kind: file.kind.as_str().into(),
        header: file.header.clone().unwrap_or_default(),
        rows: file.entries.iter().map(preview_row).collect(),
        whole: file.is_whole,
    }
}

fn preview_row(entry: &Entry) -> v1::PreviewRow {
    let phone_number = entry.number().to_string();
    match entry {
        Entry::Number(_) => v1::PreviewRow { phone_number, ..v1::PreviewRow::default() },
        Entry::Change(change) => v1::PreviewRow {
            phone_number,
            at: change.at.to_string(),
            action: match change.action {
                Action::Add => "add".into(),
                Action::Delete => "delete".into(),
            },
        },
    }
}
