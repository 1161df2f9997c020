//! The JSON form of a started sync, which adds a derived `status` field.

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
    fn from(started: v1::StartedSync) -> Self {
        let status = match &started.ended {
            Some(ended) => &ended.outcome,
            None if started.sync_id.is_empty() => "refused",
            None => "running",
        };
        Self {
            status: status.to_owned(),
            registry: started.registry,
            sync_id: non_default(started.sync_id),
            error: non_default(started.error),
            diagnostic: started.diagnostic,
            ended: started.ended,
        }
    }
}
