//! Converts between job records and undo counts and their API messages.

use dnc_core::base::digits::thousands;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::RequestId;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::optouts::undo::UndoCounts;
use dnc_core::shard::job::{HELD_PREFIX, Job, JobDetails, JobKind};
use dnc_diagnostic::reason;
use dnc_proto::v1;

const MAX_LAYOUT_BYTES: usize = 32 << 10;
const MAX_RECEIPT_BYTES: usize = 64 << 10;
const MAX_COUNTS: usize = 32;

pub fn parse_kind(text: &str) -> Result<JobKind, InvalidField> {
    let kind = JobKind::PUBLIC.into_iter().find(|kind| kind.as_str() == text);
    kind.ok_or_else(|| {
        InvalidField::new(
            "kind",
            "must be opt_outs, removals, exemptions, calls, list, scrub, reassigned or deactivations",
        )
    })
}

pub fn parse_id(field: &'static str, text: &str) -> Result<RequestId, InvalidField> {
    text.parse().map_err(|_| InvalidField::new(field, "must be 32 hexadecimal digits, with or without dashes"))
}

pub fn parse_details(request: v1::StartImportRecordRequest, key: String) -> Result<JobDetails, InvalidField> {
    InvalidField::check_len("author", &request.author, MAX_ID_BYTES)?;
    InvalidField::check_len("file_name", &request.file_name, MAX_TEXT_BYTES)?;
    InvalidField::check_len("layout_name", &request.layout_name, MAX_ID_BYTES)?;
    InvalidField::check_len("layout", &request.layout, MAX_LAYOUT_BYTES)?;
    InvalidField::check_len("source", &request.source, MAX_TEXT_BYTES)?;
    if ![0, 64].contains(&request.sha256.len()) || !request.sha256.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(InvalidField::new("sha256", "must be 64 hexadecimal digits"));
    }
    Ok(JobDetails {
        author: request.author,
        key,
        file_name: request.file_name,
        sha256: request.sha256.to_ascii_lowercase(),
        layout_name: request.layout_name,
        layout: request.layout,
        source: request.source,
        replace: request.replace || request.withdrawals_only,
        withdrawals_only: request.withdrawals_only,
        ..JobDetails::default()
    })
}

pub fn check_result(request: &v1::FinishImportRecordRequest) -> Result<(), InvalidField> {
    if request.counts.len() > MAX_COUNTS {
        return Err(InvalidField::new("counts", format!("must have at most {MAX_COUNTS} items")));
    }
    request.counts.iter().try_for_each(|count| InvalidField::check_len("counts", &count.name, MAX_ID_BYTES))?;
    InvalidField::check_len("receipt", &request.receipt, MAX_RECEIPT_BYTES)
}

pub fn record_to_proto(job: Job) -> v1::ImportRecord {
    let state = match (&job.undo, job.finished_ms) {
        (Some(undo), _) if undo.is_complete => "undone",
        (Some(_), _) => "undoing",
        (None, _) if job.details.counts.iter().any(|(name, _)| name.starts_with(HELD_PREFIX)) => "held",
        (None, Some(_)) => "finished",
        (None, None) => "unfinished",
    };
    let details = job.details;
    v1::ImportRecord {
        import_id: job.id.to_string(),
        kind: job.kind.as_str().into(),
        state: state.into(),
        author: details.author,
        key: details.key,
        started_at: dnc_clock::format_rfc3339(job.started_ms),
        finished_at: job.finished_ms.map_or_else(String::new, dnc_clock::format_rfc3339),
        file_name: details.file_name,
        sha256: details.sha256,
        layout_name: details.layout_name,
        layout: details.layout,
        source: details.source,
        replace: details.replace,
        counts: details.counts.into_iter().map(|(name, count)| v1::ImportCount { name, count }).collect(),
        receipt: details.receipt,
        undo: job.undo.map(|undo| v1::ImportUndo {
            reason: undo.reason,
            undone_by: undo.author,
            key: undo.key,
            started_at: dnc_clock::format_rfc3339(undo.started_ms),
        }),
    }
}

pub fn undo_result(counts: UndoCounts, dry_run: bool) -> v1::UndoResult {
    let mut diagnostics = Vec::new();
    if let count @ 1.. = counts.opt_outs_kept {
        // Reference: Some opt-outs stay after the undo, because they have since been verified or requested again.
        diagnostics.push(reason!("undo_kept_opt_outs", count).info(format!(
            "opt-outs that stay, because they have since been verified or requested again: {}",
            thousands(count)
        )));
    }
    if let count @ 1.. = counts.exemptions_uncertain {
        // Reference: Some exemptions stay ended after the undo, because a later file of their source may have omitted
        // them.
        diagnostics.push(reason!("undo_uncertain_exemptions", count).info(format!(
            "exemptions that stay ended, because a later file of their source may have omitted them: {}",
            thousands(count)
        )));
    }
    if counts.opt_outs_undone + counts.answers_undone + counts.exemptions_undone + counts.exemptions_uncertain > 0 {
        // Reference: An undo does not grant exemptions that were rejected or skipped in the meantime; import each
        // source's current file to get them.
        diagnostics.push(reason!("undo_may_be_stricter").info(
            "an undo does not grant exemptions that were rejected or skipped as duplicates in the meantime; to get \
             those, import each source's current file afterward",
        ));
    }
    v1::UndoResult {
        dry_run,
        opt_outs_undone: counts.opt_outs_undone,
        opt_outs_kept: counts.opt_outs_kept,
        answers_undone: counts.answers_undone,
        still_opted_out: counts.still_opted_out,
        exemptions_undone: counts.exemptions_undone,
        exemptions_restored: counts.exemptions_restored,
        exemptions_not_restored: counts.exemptions_not_restored,
        exemptions_uncertain: counts.exemptions_uncertain,
        diagnostics,
        ..Default::default()
    }
}
