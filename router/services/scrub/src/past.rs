//! Records a finished scrub in the history, stores its results, and finds them again.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dnc_api::{Call, Result};
use dnc_cluster::actor;
use dnc_core::base::ids::TenantId;
use dnc_diagnostic::reason;
use dnc_history::{History, RECORD_TIMEOUT, STORED_SCRUB_SOURCE};
use dnc_scrub::ScrubResults;
use tokio::time::timeout;

use crate::ScrubApi;
use crate::store::{Chunks, ResultStore, StoreError};
use crate::upload::run_blocking;

const STORE_TIMEOUT: Duration = Duration::from_secs(20);
const TIMED_OUT: StoreError = StoreError::NotKept("their storage did not respond in time");

/// Records one scrub.
pub struct ScrubRecorder {
    history: History,
    tenant: TenantId,
    key_name: Arc<str>,
    /// The store, and the tenant's generation when the upload started.
    store: Option<(ResultStore, std::result::Result<String, StoreError>)>,
}

impl ScrubRecorder {
    pub async fn start(call: &Call, key_name: Arc<str>, results: Option<ResultStore>) -> Result<Self> {
        let (tenant, mut store) = (call.tenant()?, None);
        if let Some(results) = results {
            let generation = timeout(RECORD_TIMEOUT, results.generation(tenant)).await.unwrap_or(Err(TIMED_OUT));
            store = Some((results, generation));
        }
        Ok(Self { history: History::new(call.cluster.clone(), RECORD_TIMEOUT), tenant, key_name, store })
    }

    /// Records and stores the results. Failures become warnings in the receipt. Also returns the zip if it was stored.
    pub async fn finish(self, mut results: ScrubResults, directory: PathBuf) -> Result<(ScrubResults, Option<File>)> {
        let Self { history, tenant, key_name, store } = self;
        let (mut start, result) = results.receipt.to_record();
        if store.is_some() {
            start.source = STORED_SCRUB_SOURCE.into();
        }
        let record = actor::run_as(key_name, history.record(tenant, (start, result))).await;
        let (id, mut warnings) = (record.import_id, record.diagnostics);
        if let Some((store, generation)) = store {
            let spool = directory.clone();
            let (zip, returned) = run_blocking(move || Ok((results.zip(&spool), results))).await?;
            results = returned;
            let clean_numbers = results.clean_numbers.take();
            let put = async move {
                if id.is_empty() {
                    return Err(StoreError::NotKept("it has no history record"));
                }
                let (zip, generation) = (zip?, generation?);
                store.put(tenant, &id, &generation, zip.try_clone()?).await?;
                if let Some(numbers) = clean_numbers {
                    store.put_clean_numbers(tenant, &id, &generation, numbers).await?;
                }
                Ok(zip)
            };
            match timeout(STORE_TIMEOUT, put).await.unwrap_or(Err(TIMED_OUT)) {
                Ok(zip) => return Ok((results, Some(zip))),
                Err(error) => {
                    tracing::warn!(%error, "scrub results were not stored");
                    warnings.push(reason!("results_not_kept").warning(format!("save these results now: {error}")));
                }
            }
        }
        if !warnings.is_empty() {
            results = run_blocking(move || Ok(results.with_warnings(&directory, warnings)?)).await?;
        }
        Ok((results, None))
    }
}

impl ScrubApi {
    /// The stored zip of one of the tenant's history records.
    pub(crate) async fn stored_results(&self, call: &Call, tenant: TenantId, id: &str) -> Result<Chunks> {
        let store = self.results.as_ref().ok_or(StoreError::OFF)?;
        let job = History::new(call.cluster.clone(), call.settings.write_timeout).get(tenant, id).await?;
        Ok(store.get(tenant, &job.id.to_string(), dnc_clock::now_ms()).await?)
    }
}
