//! The RPCs of `UploadService`.

use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_proto::v1;
use futures::StreamExt;
use prost::bytes::Bytes;
use tonic::Streaming;

use crate::api::operations::{Call, Result};
use crate::api::upload::{UploadError, receive, record_calls};

/// Reads the header and stores the file. The requests have the same shape but no common type.
macro_rules! header_and_file {
    ($call:expr, $parts:expr, $module:ident) => {{
        use v1::$module::Part;
        let first = $parts.message().await.map_err(|_| UploadError::Interrupted)?;
        let Some(Part::Header(header)) = first.and_then(|first| first.part) else {
            return Err(Invalid::new("header", "must be the first message").into());
        };
        let chunks = $parts.map(|part| match part.map_err(|_| UploadError::Interrupted)?.part {
            Some(Part::Chunk(chunk)) => Ok(Bytes::from(chunk)),
            Some(Part::Header(_)) | None => Err(Invalid::new("part", "must be a chunk after the header").into()),
        });
        let file = receive($call, &header.file_name, header.default_country, chunks).await?;
        (header, file)
    }};
}

impl Call {
    pub async fn upload_suppressions(
        &self,
        tenant: TenantId,
        mut parts: Streaming<v1::UploadSuppressionsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(self, parts, upload_suppressions_request);
        Ok(self.suppressions.upload(tenant, self.attributed(header), file).await?)
    }

    pub async fn upload_removals(
        &self,
        tenant: TenantId,
        mut parts: Streaming<v1::UploadRemovalsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(self, parts, upload_removals_request);
        Ok(self.suppressions.upload_removals(tenant, self.attributed(header), file).await?)
    }

    pub async fn upload_calls(
        &self,
        tenant: TenantId,
        mut parts: Streaming<v1::UploadCallsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(self, parts, upload_calls_request);
        record_calls(self, tenant, header, file).await
    }

    pub async fn upload_exemptions(
        &self,
        tenant: TenantId,
        mut parts: Streaming<v1::UploadExemptionsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(self, parts, upload_exemptions_request);
        Ok(self.exemptions.upload(tenant, self.attributed(header), file).await?)
    }
}
