//! The streaming export and import of opt-outs.

use dnc_api::grpc::{Requests, Responses, status};
use dnc_api::{Call, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;
use dnc_proto::v1::import_suppressions_request::Part;
use futures::{StreamExt, TryStreamExt};
use prost::bytes::Bytes;
use tonic::Status;

use crate::OptOutsApi;
use crate::suppress::{self, MAX_CHUNK_BYTES};

impl OptOutsApi {
    pub(crate) async fn export_suppressions(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ExportSuppressionsRequest,
    ) -> Result<Responses<v1::ExportSuppressionsResponse>> {
        let chunks = self.suppressions.export(tenant, request.format.parse()?, &request.registry).await?.into_stream();
        let message = |chunk: Bytes| v1::ExportSuppressionsResponse { chunk: chunk.to_vec() };
        Ok(chunks.map_ok(message).map_err(|error| status(&error)).boxed())
    }

    pub(crate) async fn import_suppressions(
        &self,
        _: &Call,
        tenant: TenantId,
        mut parts: Requests<v1::ImportSuppressionsRequest>,
    ) -> std::result::Result<v1::ImportSuppressionsResponse, Status> {
        let Some(Part::Header(header)) = parts.message().await?.and_then(|first| first.part) else {
            return Err(status(&InvalidField::new("header", "must be the first message")));
        };
        let format = header.format.parse().map_err(|error: InvalidField| status(&error))?;
        let aborted =
            |_| suppress::Error::ImportStopped { reason: "the client aborted the upload".into(), imported: 0 };
        let chunks = parts.map_err(aborted).and_then(|part| async {
            match part.part {
                Some(Part::Chunk(chunk)) if chunk.len() <= MAX_CHUNK_BYTES => Ok(Bytes::from(chunk)),
                Some(Part::Chunk(_)) => {
                    Err(InvalidField::new("chunk", format!("longer than {MAX_CHUNK_BYTES} bytes")).into())
                }
                // A client sends an empty part when it cannot read its file to the end.
                Some(Part::Header(_)) | None => {
                    Err(InvalidField::new("part", "must be a chunk after the header").into())
                }
            }
        });
        self.suppressions.import(tenant, format, &header.registry, chunks).await.map_err(|error| status(&error))
    }
}
