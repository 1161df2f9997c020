//! gRPC handlers for uploads of opt-out, removal and exemption files. Each stream is a header followed by the file's
//! chunks.
//!
//! `call.with_author` replaces a request's author with the signed-in user, if there is one.

use dnc_api::grpc::Requests;
use dnc_api::{Call, Result, header_and_file};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;

use crate::ImportsApi;
use crate::api::uploads::TenantUploads;

impl ImportsApi {
    pub(crate) async fn upload_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::UploadSuppressionsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(call, parts, upload_suppressions_request);
        Ok(TenantUploads { api: self, tenant }.add(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_removals(
        &self,
        call: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::UploadRemovalsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(call, parts, upload_removals_request);
        Ok(TenantUploads { api: self, tenant }.remove(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_reassigned(
        &self,
        call: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::UploadReassignedRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(call, parts, upload_reassigned_request);
        Ok(TenantUploads { api: self, tenant }.record_answers(call.with_author(header), file).await?)
    }

    pub(crate) async fn upload_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::UploadExemptionsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(call, parts, upload_exemptions_request);
        Ok(TenantUploads { api: self, tenant }.grant(call.with_author(header), file).await?)
    }
}
