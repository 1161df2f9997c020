//! Syncs and lookups.

use std::time::Duration;

use dnc_api::messages::at;
use dnc_api::{Call, Result};
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_core::registry::RegistryKind;
use dnc_diagnostic::Diagnose;
use dnc_proto::v1;

use crate::ListsApi;
use crate::api::messages;
use crate::sync::{Running, Started};

impl ListsApi {
    /// If one registry is named, its failure is an error. If several match, each result has its own error.
    pub(crate) async fn start_sync(&self, _: &Call, request: v1::StartSyncRequest) -> Result<v1::StartSyncResponse> {
        let wait = Duration::from_millis(request.wait_ms.into());
        let outcomes = match (request.registry.as_str(), request.r#type.as_str()) {
            ("", "") => return Err(Invalid::new("registry", "specify a registry or a registry type").into()),
            ("", kind) => {
                let kind: RegistryKind = kind.parse().map_err(|why| Invalid::new("type", format!("{why}")))?;
                let place = Some(request.jurisdiction.as_str()).filter(|place| !place.is_empty());
                self.syncs.start_all(kind, place).await?
            }
            (registry, "") => {
                let started = self.syncs.start(registry).await?;
                vec![(started.name.clone(), Ok(started))]
            }
            _ => return Err(Invalid::new("type", "specify a registry or a type, not both").into()),
        };
        let until = tokio::time::Instant::now() + wait;
        let mut answer = Vec::with_capacity(outcomes.len());
        for (registry, outcome) in outcomes {
            let left = until.saturating_duration_since(tokio::time::Instant::now());
            answer.push(match outcome {
                Ok(started) => begun(self, started, left).await,
                Err(why) => v1::StartedSync {
                    registry,
                    error: why.to_string(),
                    diagnostic: Some(why.diagnostic()),
                    ..v1::StartedSync::default()
                },
            });
        }
        Ok(v1::StartSyncResponse { started: answer })
    }

    /// What runs, what is due, and what came of the last ones.
    pub(crate) async fn list_syncs(&self, _: &Call, request: v1::ListSyncsRequest) -> Result<v1::ListSyncsResponse> {
        let registry = self.syncs.registry(&request.registry).await?;
        let limit = if request.limit == 0 { usize::MAX } else { request.limit as usize };
        Ok(v1::ListSyncsResponse {
            running: self.syncs.running(&registry).map(running),
            next_at: messages::next_sync(&registry, dnc_clock::now_ms()).and_then(at),
            syncs: registry.sync.history.iter().rev().take(limit).map(messages::sync).collect(),
            registry: registry.name,
        })
    }

    /// Asks the origin of a registry's list for a number.
    pub(crate) async fn lookup(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::LookupRequest,
    ) -> Result<v1::LookupResponse> {
        let looked = self.syncs.lookup(tenant, &request.registry, &request.phone_number).await?;
        Ok(v1::LookupResponse {
            agree: looked.agree(),
            phone_number: looked.number.to_string(),
            origin_listed: looked.origin,
            here: looked.here.as_str().into(),
            registry: looked.registry,
        })
    }
}

async fn begun(api: &ListsApi, started: Started, wait: Duration) -> v1::StartedSync {
    let ended = if wait.is_zero() { None } else { api.syncs.wait(&started, wait).await };
    v1::StartedSync {
        sync_id: id(started.sync),
        registry: started.name,
        error: String::new(),
        diagnostic: None,
        ended: ended.as_ref().map(messages::sync),
    }
}

fn running(running: Running) -> v1::RunningSync {
    let (phase, done, total) =
        running.progress.map_or(("", 0, 0), |progress| (progress.phase.as_str(), progress.done, progress.total));
    v1::RunningSync {
        sync_id: id(running.sync),
        router: running.router,
        started_at: at(running.since_ms),
        phase: phase.into(),
        done,
        total,
    }
}

fn id(sync: u128) -> String {
    format!("{sync:032x}")
}
