//! What a load did, or would do, as its caller is told.

use dnc_core::ids::VersionId;
use dnc_core::registry::{Content, LoadReport, Objection};
use dnc_files::ListKind;
use dnc_proto::v1;

use super::areas::Change;
use super::delta::VersionDelta;
use super::read::Lists;
use super::scope::Scope;
use super::show;
use super::stage::Sum;

/// What a load did.
pub fn of_load(lists: &Lists, making: &VersionDelta<'_>, staged: &Sum, duration_ms: u64) -> LoadReport {
    let changed = staged.changed;
    // Of changes, those that were so already.
    let unchanged = match making {
        VersionDelta::Replace(_) => changed.unchanged,
        VersionDelta::Edit(edits) => (edits.adds + edits.drops).saturating_sub(changed.added + changed.dropped),
    };
    LoadReport {
        processed: lists.processed,
        added: changed.added,
        dropped: changed.dropped,
        unchanged,
        failed: lists.failed,
        duration_ms,
        ..LoadReport::default()
    }
}

/// The result of a load that is active from `revision` on.
pub fn result(
    registry: String,
    version: VersionId,
    content: &Content,
    changes: &[Change],
    lists: &Lists,
    scope: &Scope,
) -> v1::ImportResult {
    v1::ImportResult {
        version: version.0,
        added: content.report.added,
        dropped: content.report.dropped,
        unchanged: content.report.unchanged,
        numbers: content.numbers,
        forced: content.report.forced,
        ..common(registry, changes, content.report.objections.as_deref().unwrap_or_default(), lists, scope)
    }
}

/// What a load would do, as far as that can be told without the shards: counts by area. Which numbers would come
/// and go is known only when they are compared, in the shards.
pub fn foreseen(
    registry: String,
    numbers: u64,
    changes: &[Change],
    objections: &[Objection],
    lists: &Lists,
    scope: &Scope,
) -> v1::ImportResult {
    v1::ImportResult {
        dry_run: true,
        numbers,
        previews: lists.previews.clone(),
        ..common(registry, changes, objections, lists, scope)
    }
}

fn common(
    registry: String,
    changes: &[Change],
    objections: &[Objection],
    lists: &Lists,
    scope: &Scope,
) -> v1::ImportResult {
    v1::ImportResult {
        registry,
        processed: lists.processed,
        failed: lists.failed,
        bad_lines: lists.bad_lines.clone(),
        rejects: lists.rejects.text.clone(),
        rejects_left_out: lists.rejects.left_out,
        files: scope.files(lists),
        kind: match lists.kind() {
            ListKind::Full => "full".into(),
            ListKind::Changes => "changes".into(),
        },
        areas: changes.iter().map(Change::message).collect(),
        objections: objections.iter().map(show::objection).collect(),
        ..v1::ImportResult::default()
    }
}
