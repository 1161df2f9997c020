//! The response to an upload.

use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use crate::upload::{FailedLine, UploadTally};

pub fn to_result(
    mut tally: UploadTally,
    columns: Vec<(String, String)>,
    mut diagnostics: Vec<Diagnostic>,
) -> v1::UploadResult {
    diagnostics.append(&mut tally.notes);
    diagnostics.extend(
        tally
            .rejects
            .is_truncated
            .then(|| reason!("rejects_truncated").info("only the first 1 MiB of rejected rows is returned")),
    );
    let line =
        |FailedLine { line, error, .. }| v1::UploadLine { line, error: error.to_string(), diagnostic: Some(error) };
    let UploadTally {
        acknowledged: applied,
        rejected,
        repeated,
        superseded,
        removed,
        exemptions_ended,
        effect,
        import_id,
        layout_name,
        ..
    } = tally;
    v1::UploadResult {
        columns: columns.into_iter().map(|(name, meaning)| v1::UploadColumn { name, meaning }).collect(),
        notes: dnc_diagnostic::messages(&diagnostics),
        lines: tally.failures.into_iter().map(line).collect(),
        rejects: String::from_utf8_lossy(&tally.rejects.take()).into_owned(),
        diagnostics,
        applied,
        rejected,
        repeated,
        superseded,
        removed,
        exemptions_ended: exemptions_ended + tally.consents_ended,
        effect,
        import_id,
        layout_name,
        ..Default::default()
    }
}
