//! The JSON form of a list version, the result of one import. Fields that only complete versions have are grouped under
//! `content`. `begun_ms` is when the import started.

use serde::Serialize;
use utoipa::ToSchema;

use super::non_default;
use crate::v1;

/// A list version.
#[derive(Serialize, ToSchema)]
#[schema(as = ListedVersion)]
pub struct Version {
    id: u64,
    state: String,
    parent: Option<u64>,
    begun_ms: u64,
    activated_ms: Option<u64>,
    content: Option<Content>,
}

/// The details of a complete version.
#[derive(Serialize, ToSchema)]
struct Content {
    numbers: u64,
    areas: Option<u64>,
    covers_everywhere: bool,
    list_date: Option<String>,
    #[serde(flatten)]
    report: v1::LoadReport,
}

impl From<v1::Version> for Version {
    fn from(version: v1::Version) -> Self {
        let is_complete = !matches!(version.state.as_str(), "staging" | "discarded");
        Self {
            id: version.id,
            state: version.state,
            parent: non_default(version.parent),
            begun_ms: version.begun_ms,
            activated_ms: non_default(version.activated_ms),
            content: is_complete.then_some(Content {
                numbers: version.numbers,
                areas: (!version.covers_everywhere).then_some(version.areas),
                covers_everywhere: version.covers_everywhere,
                list_date: non_default(version.list_date),
                report: v1::LoadReport {
                    processed: version.processed,
                    added: version.added,
                    dropped: version.dropped,
                    unchanged: version.unchanged,
                    failed: version.failed,
                    duration_ms: version.duration_ms,
                    forced: version.forced,
                    objections: version.objections,
                },
            }),
        }
    }
}
