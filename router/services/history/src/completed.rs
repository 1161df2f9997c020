//! Records a job that cannot be undone, after it has ended. A failure is a warning, and delays the job only briefly.

use std::fmt::Display;
use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use crate::History;

/// The time limit for recording a completed job.
pub const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// A job's description, and its result without an `import_id`.
pub type CompletedJob = (v1::StartImportRecordRequest, v1::FinishImportRecordRequest);

/// Starts a record, and passes its ID to `finish`. The returned ID is empty unless both succeed.
pub async fn record_completed<E: Display, F: Future<Output = Result<v1::FinishImportRecordResponse, E>>>(
    start: impl Future<Output = Result<v1::StartImportRecordResponse, E>>,
    finish: impl FnOnce(String) -> F,
) -> v1::StartImportRecordResponse {
    let work = async {
        let response = start.await?;
        if !response.import_id.is_empty() {
            finish(response.import_id.clone()).await?;
        }
        Ok::<_, E>(response)
    };
    let cause = match tokio::time::timeout(RECORD_TIMEOUT, work).await {
        Ok(Ok(response)) => return response,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the request timed out".to_owned(),
    };
    let message = format!("this job is complete, but its history record may be missing or unfinished: {cause}");
    v1::StartImportRecordResponse {
        import_id: String::new(),
        diagnostics: vec![reason!("import_not_recorded").warning(message)],
    }
}

impl History {
    /// Records a completed job, or returns a warning.
    pub async fn record(&self, tenant: TenantId, (start, result): CompletedJob) -> v1::StartImportRecordResponse {
        let finish = |import_id| self.finish(tenant, v1::FinishImportRecordRequest { import_id, ..result });
        Box::pin(record_completed(self.start(tenant, start), finish)).await
    }
}
