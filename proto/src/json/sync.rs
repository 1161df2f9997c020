//! The JSON form of the result of a request to sync a registry from its list source. It adds a derived `status` field.
//!
//! The names are those of the public API: a `StartedSync` also describes a rejected request (status `refused`), and
//! `ended` is the sync's record if it finished within the request's `wait_ms`.

use serde::Serialize;
use utoipa::ToSchema;

use super::non_default;
use crate::v1;

/// A sync that was started, or why it was not.
#[derive(Serialize, ToSchema)]
pub struct StartedSync {
    registry: String,
    sync_id: Option<String>,
    /// `running`, or the outcome if the sync finished within the wait; `refused` if it was not started.
    status: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The same as `error`, with a code and parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    diagnostic: Option<v1::Diagnostic>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ended: Option<v1::SyncRecord>,
}

impl From<v1::StartedSync> for StartedSync {
    fn from(sync: v1::StartedSync) -> Self {
        let status = match &sync.ended {
            Some(record) => &record.outcome,
            None if sync.sync_id.is_empty() => "refused",
            None => "running",
        };
        Self {
            status: status.to_owned(),
            registry: sync.registry,
            sync_id: non_default(sync.sync_id),
            error: non_default(sync.error),
            diagnostic: sync.diagnostic,
            ended: sync.ended,
        }
    }
}
