//! Sends an upload's batches to the services of this router.

use dnc_diagnostic::reason;
use dnc_optouts::suppress::{BulkItemOutcome, BulkWriteResult, Error};
use dnc_proto::v1;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};

use super::TenantUploads;
use super::retry::with_retries;
use super::stop::stopped;
use crate::ImportsApi;
use crate::upload::{Batch, Destination};

impl Destination for TenantUploads<'_> {
    fn write(&self, batch: Batch) -> BoxFuture<'_, anyhow::Result<v1::BulkSuppressionsResponse>> {
        let is_withdrawal = matches!(batch, Batch::Revoke(_));
        let name_progress = move |error| match error {
            Error::ImportStopped { reason, imported } if is_withdrawal => {
                stopped(Error::ImportStopped { reason, imported: 0 }, 0, imported)
            }
            error => error,
        };
        with_retries(move || self.write_once(batch.clone()))
            .map_ok(v1::BulkSuppressionsResponse::from)
            .map_err(name_progress)
            .err_into()
            .boxed()
    }

    fn may_have_applied(&self, _: &anyhow::Error) -> bool {
        true
    }

    fn preview(&self, batch: Batch) -> BoxFuture<'_, anyhow::Result<v1::BulkEffect>> {
        match batch {
            Batch::Add(request) => self.api.suppressions.preview_additions(self.tenant, request).err_into().boxed(),
            Batch::Remove(request) => self.api.suppressions.preview_removals(self.tenant, request).err_into().boxed(),
            Batch::Grant(request) => self.api.exemptions.preview_grants(self.tenant, request).err_into().boxed(),
            Batch::Revoke(_) => async { anyhow::bail!("withdrawals have no preview") }.boxed(),
        }
    }

    fn record_refusals(
        &self,
        request: v1::RecordRefusalsRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::RecordRefusalsResponse>> {
        self.api.exemptions.record_refusals(self.tenant, request).err_into().boxed()
    }

    fn record_reassigned(
        &self,
        request: v1::RecordReassignedRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::RecordReassignedResponse>> {
        self.api.exemptions.record_reassigned(self.tenant, request).err_into().boxed()
    }

    fn search_exemptions(
        &self,
        request: v1::SearchExemptionsRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::SearchExemptionsResponse>> {
        async move { Ok(self.api.exemptions.search(self.tenant, &request).await?) }.boxed()
    }

    fn start_record(
        &self,
        request: v1::StartImportRecordRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::StartImportRecordResponse>> {
        async move { Ok(self.api.suppressions.history().start(self.tenant, request).await?) }.boxed()
    }

    fn finish_record(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, anyhow::Result<()>> {
        async move { Ok(self.api.suppressions.history().finish(self.tenant, request).await.map(drop)?) }.boxed()
    }
}

impl TenantUploads<'_> {
    async fn write_once(&self, batch: Batch) -> Result<BulkWriteResult, Error> {
        let (ImportsApi { suppressions, exemptions, .. }, tenant) = (self.api, self.tenant);
        match batch {
            Batch::Add(request) => suppressions.add_bulk(tenant, request).await,
            Batch::Grant(request) => exemptions.grant_bulk(tenant, request).await,
            Batch::Revoke(request) => exemptions.revoke_bulk(tenant, request).await,
            Batch::Remove(request) => suppressions.remove_bulk(tenant, request).await.map(|mut result| {
                for item in result
                    .items
                    .iter_mut()
                    .filter(|item| item.kept > 0 && item.outcome == BulkItemOutcome::Acknowledged)
                {
                    let message = "the number has an opt-out that is newer than this request, and it was kept";
                    // Reference: The number has an opt-out that is newer than the removal request, and it was kept.
                    (item.outcome, item.kept) =
                        (BulkItemOutcome::Rejected(reason!("newer_opt_out_kept").message(message)), 0);
                }
                result
            }),
        }
    }
}
