//! Builds the results of imports and dry runs. `objections` are failed safety checks, and `rejects` is the text of
//! invalid lines.

use dnc_core::base::ids::VersionId;
use dnc_core::registry::{ContentSummary, ImportReport, SafetyFailure};
use dnc_files::ListKind;
use dnc_proto::v1;

use super::areas::AreaChange;
use super::delta::VersionDelta;
use super::messages;
use super::read::ParsedLists;
use super::scope::ImportScope;
use super::stage::StagedDiff;

/// Builds the statistics that are stored with a version.
pub fn import_report(
    lists: &ParsedLists,
    delta: &VersionDelta<'_>,
    staged: &StagedDiff,
    duration_ms: u64,
) -> ImportReport {
    let counts = staged.total;
    // For edits, count those that had no effect.
    let unchanged = match delta {
        VersionDelta::Replace(_) => counts.unchanged,
        VersionDelta::Edit(edits) => (edits.adds + edits.drops).saturating_sub(counts.added + counts.dropped),
    };
    ImportReport {
        processed: lists.processed,
        added: counts.added,
        dropped: counts.dropped,
        unchanged,
        failed: lists.failed,
        duration_ms,
        ..ImportReport::default()
    }
}

/// Builds the response for an import whose version was activated.
pub fn import_result(
    registry: String,
    version: VersionId,
    content: &ContentSummary,
    changes: &[AreaChange],
    lists: &ParsedLists,
    scope: &ImportScope,
) -> v1::ImportResult {
    v1::ImportResult {
        version: version.0,
        added: content.report.added,
        dropped: content.report.dropped,
        unchanged: content.report.unchanged,
        numbers: content.numbers,
        forced: content.report.forced,
        ..base_result(registry, changes, content.report.failures.as_deref().unwrap_or_default(), lists, scope)
    }
}

/// Builds the response for a dry run. It has only per-area counts, because only the shards can determine which numbers
/// would be added or removed.
pub fn dry_run_result(
    registry: String,
    numbers: u64,
    changes: &[AreaChange],
    failures: &[SafetyFailure],
    lists: &ParsedLists,
    scope: &ImportScope,
) -> v1::ImportResult {
    v1::ImportResult {
        dry_run: true,
        numbers,
        previews: lists.previews.clone(),
        ..base_result(registry, changes, failures, lists, scope)
    }
}

fn base_result(
    registry: String,
    changes: &[AreaChange],
    failures: &[SafetyFailure],
    lists: &ParsedLists,
    scope: &ImportScope,
) -> v1::ImportResult {
    v1::ImportResult {
        registry,
        processed: lists.processed,
        failed: lists.failed,
        bad_lines: lists.bad_lines.clone(),
        rejects: lists.rejects.text.clone(),
        rejects_left_out: lists.rejects.left_out,
        files: scope.imported_files(lists),
        kind: match lists.kind() {
            ListKind::Full => "full".into(),
            ListKind::Changes => "changes".into(),
        },
        areas: changes.iter().map(AreaChange::to_proto).collect(),
        objections: failures.iter().map(messages::objection_to_proto).collect(),
        ..v1::ImportResult::default()
    }
}
