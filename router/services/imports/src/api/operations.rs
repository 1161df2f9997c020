//! The operations that apply an uploaded file.

use dnc_api::upload::ReceivedFile;
use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

use crate::ImportsApi;
use crate::api::uploads::TenantUploads;

impl ImportsApi {
    pub(crate) async fn upload_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        header: v1::UploadSuppressionsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.add(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_removals(
        &self,
        call: &Call,
        tenant: TenantId,
        header: v1::UploadRemovalsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.remove(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_reassigned(
        &self,
        call: &Call,
        tenant: TenantId,
        header: v1::UploadReassignedHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.record_answers(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        header: v1::UploadExemptionsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.grant(call.with_author(header), file).await?)
    }
}
