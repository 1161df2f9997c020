//! Stores the index of a tenant's lead lists in use as one record, so that backups contain it.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::shard::job::{Job, JobKind};

use crate::{Error, History};

fn record_id() -> RequestId {
    RequestId(0).namespaced(JobKind::LeadLists.as_str().as_bytes())
}

impl History {
    /// The version and text of the index, or `None` before its first write.
    pub async fn lead_list_index(&self, tenant: TenantId) -> Result<Option<(u64, String)>, Error> {
        Ok(self.read(tenant, record_id()).await?.map(|job| (job.version, job.details.receipt)))
    }

    /// Replaces `version` of the index with the next one. Returns false if another router has replaced it first.
    pub async fn replace_lead_list_index(&self, tenant: TenantId, version: u64, text: String) -> Result<bool, Error> {
        let mut job = Job::new(record_id(), tenant, JobKind::LeadLists, 0);
        (job.version, job.details.receipt) = (version + 1, text);
        self.put(job).await
    }
}
