//! RPC handlers for syncs, which download a registry's lists, and for lookups at a list's provider.

use std::time::Duration;

use dnc_api::messages::millis_to_proto;
use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::registry::RegistryKind;
use dnc_diagnostic::Diagnose;
use dnc_proto::v1;

use crate::ListsApi;
use crate::api::messages;
use crate::sync::{SyncHandle, SyncStatus};

impl ListsApi {
    /// If one registry is named, its failure is an error. If several match, each result has its own error.
    pub(crate) async fn start_sync(&self, _: &Call, request: v1::StartSyncRequest) -> Result<v1::StartSyncResponse> {
        let wait = Duration::from_millis(request.wait_ms.into());
        let outcomes = match (request.registry.as_str(), request.r#type.as_str()) {
            ("", "") => return Err(InvalidField::new("registry", "specify a registry or a registry type").into()),
            ("", kind) => {
                let kind: RegistryKind = kind.parse().map_err(|error| InvalidField::new("type", format!("{error}")))?;
                let jurisdiction = Some(request.jurisdiction.as_str()).filter(|jurisdiction| !jurisdiction.is_empty());
                self.syncs.start_all(kind, jurisdiction).await?
            }
            (registry, "") => {
                let handle = self.syncs.start(registry).await?;
                vec![(handle.name.clone(), Ok(handle))]
            }
            _ => return Err(InvalidField::new("type", "specify a registry or a type, not both").into()),
        };
        let deadline = tokio::time::Instant::now() + wait;
        let mut results = Vec::with_capacity(outcomes.len());
        for (registry, outcome) in outcomes {
            let remaining = deadline.saturating_duration_since(tokio::time::Instant::now());
            results.push(match outcome {
                Ok(handle) => await_result(self, handle, remaining).await,
                Err(error) => v1::StartedSync {
                    registry,
                    error: error.to_string(),
                    diagnostic: Some(error.diagnostic()),
                    ..v1::StartedSync::default()
                },
            });
        }
        Ok(v1::StartSyncResponse { started: results })
    }

    /// Returns the running sync, the next due time and the history, newest first.
    pub(crate) async fn list_syncs(&self, _: &Call, request: v1::ListSyncsRequest) -> Result<v1::ListSyncsResponse> {
        let registry = self.syncs.find_registry(&request.registry).await?;
        let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
        Ok(v1::ListSyncsResponse {
            running: self.syncs.running(&registry).map(running_to_proto),
            next_at: messages::next_sync_ms(&registry, dnc_clock::now_ms()).and_then(millis_to_proto),
            syncs: registry.sync.history.iter().rev().take(limit).map(messages::sync_to_proto).collect(),
            registry: registry.name,
        })
    }

    /// Looks up a number at the registry's provider (`origin_listed`), and compares the result with the local list
    /// (`here`).
    pub(crate) async fn lookup(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::LookupRequest,
    ) -> Result<v1::LookupResponse> {
        let lookup = self.syncs.lookup(tenant, &request.registry, &request.phone_number).await?;
        Ok(v1::LookupResponse {
            agree: lookup.results_agree(),
            phone_number: lookup.number.to_string(),
            origin_listed: lookup.provider_listed,
            here: lookup.local.as_str().into(),
            registry: lookup.registry,
        })
    }
}

async fn await_result(api: &ListsApi, handle: SyncHandle, wait: Duration) -> v1::StartedSync {
    let record = if wait.is_zero() { None } else { api.syncs.wait(&handle, wait).await };
    v1::StartedSync {
        sync_id: format_sync_id(handle.sync_id),
        registry: handle.name,
        error: String::new(),
        diagnostic: None,
        ended: record.as_ref().map(messages::sync_to_proto),
    }
}

fn running_to_proto(running: SyncStatus) -> v1::RunningSync {
    let (phase, done, total) =
        running.progress.map_or(("", 0, 0), |progress| (progress.phase.as_str(), progress.done, progress.total));
    v1::RunningSync {
        sync_id: format_sync_id(running.sync_id),
        router: running.router,
        started_at: millis_to_proto(running.started_ms),
        phase: phase.into(),
        done,
        total,
    }
}

fn format_sync_id(sync_id: u128) -> String {
    format!("{sync_id:032x}")
}
