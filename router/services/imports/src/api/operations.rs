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
        _: &Call,
        tenant: TenantId,
        header: v1::UploadSuppressionsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.add(header, file).await?)
    }

    pub(crate) async fn upload_removals(
        &self,
        _: &Call,
        tenant: TenantId,
        header: v1::UploadRemovalsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.remove(header, file).await?)
    }

    pub(crate) async fn upload_reassigned(
        &self,
        _: &Call,
        tenant: TenantId,
        header: v1::UploadReassignedHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.record_answers(header, file).await?)
    }

    pub(crate) async fn upload_exemptions(
        &self,
        _: &Call,
        tenant: TenantId,
        header: v1::UploadExemptionsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        Ok(TenantUploads { api: self, tenant }.grant(header, file).await?)
    }
}
