//! The JSON form of an import result. A dry run omits the added and dropped counts, because the shards compute them
//! while loading.

use serde::Serialize;
use utoipa::ToSchema;

use crate::v1;

/// The result of an import or dry run.
#[derive(Serialize, ToSchema)]
#[schema(as = Import)]
pub struct ImportResult {
    registry: String,
    /// True for a dry run, which changes nothing.
    dry_run: bool,
    /// `full` or `changes`.
    #[schema(pattern = "^(full|changes)$")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    processed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    added: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unchanged: Option<u64>,
    numbers: u64,
    failed: u64,
    bad_lines: Vec<v1::BadLine>,
    files: Vec<v1::ImportedFile>,
    areas: Vec<v1::AreaChange>,
    /// The list fails a safety check: it would be held for review, or it was forced.
    beyond_guard: bool,
    objections: Vec<v1::Objection>,
    /// Deletions that were skipped because they are not newer than the previously active list.
    passed_over: u64,
    forced: bool,
    /// In a litigation registry: the numbers that were added with `add`, and are kept across imports.
    #[serde(skip_serializing_if = "is_zero")]
    kept_additions: u64,
    notes: Vec<String>,
    /// The same as `notes`, with codes and parameters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    diagnostics: Vec<v1::Diagnostic>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    previews: Vec<v1::ListPreview>,
    /// The rejected lines, if requested, as CSV with the reason in the last column.
    #[serde(skip_serializing_if = "String::is_empty")]
    rejects: String,
    /// How many rejected lines are omitted from `rejects`.
    #[serde(skip_serializing_if = "is_zero")]
    rejects_left_out: u64,
    duration_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(value: &u64) -> bool {
    *value == 0
}

impl From<v1::ImportResult> for ImportResult {
    fn from(result: v1::ImportResult) -> Self {
        let unless_dry_run = |value| Some(value).filter(|_| !result.dry_run);
        Self {
            dry_run: result.dry_run,
            version: unless_dry_run(result.version),
            added: unless_dry_run(result.added),
            dropped: unless_dry_run(result.dropped),
            unchanged: unless_dry_run(result.unchanged),
            revision: unless_dry_run(result.revision),
            beyond_guard: !result.objections.is_empty(),
            objections: result.objections,
            passed_over: result.passed_over,
            registry: result.registry,
            kind: result.kind,
            processed: result.processed,
            numbers: result.numbers,
            failed: result.failed,
            bad_lines: result.bad_lines,
            files: result.files,
            areas: result.areas,
            forced: result.forced,
            kept_additions: result.kept_additions,
            notes: result.notes,
            diagnostics: result.diagnostics,
            previews: result.previews,
            rejects: result.rejects,
            rejects_left_out: result.rejects_left_out,
            duration_ms: result.duration_ms,
        }
    }
}
