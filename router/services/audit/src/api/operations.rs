//! Searches, proofs, exports and maintenance of the audit log.

use dnc_api::grpc::{Responses, status};
use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;
use futures::{StreamExt, TryStreamExt};

use crate::{AuditApi, Export, ReadAccess};

impl AuditApi {
    pub(crate) async fn search_audit(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::SearchAuditRequest,
    ) -> Result<v1::SearchAuditResponse> {
        Ok(self.audit.search(ReadAccess::new(tenant, &call.principal()?), request).await?)
    }

    pub(crate) async fn prove_record(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ProveRecordRequest,
    ) -> Result<v1::ProveRecordResponse> {
        Ok(self.audit.prove(ReadAccess::new(tenant, &call.principal()?), request).await?)
    }

    pub(crate) async fn export_audit(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ExportAuditRequest,
    ) -> Result<Responses<v1::ExportAuditResponse>> {
        let (format, access) = (request.format.parse()?, ReadAccess::new(tenant, &call.principal()?));
        Ok(export_stream(self.audit.export(access, request.filter.unwrap_or_default(), format).await?))
    }
}

/// Converts an export to a gRPC stream. The first message lists the reasons why records may be missing.
pub fn export_stream(Export { omissions, chunks }: Export) -> Responses<v1::ExportAuditResponse> {
    let first = futures::stream::iter([Ok(v1::ExportAuditResponse {
        chunk: Vec::new(),
        omissions: dnc_diagnostic::messages(&omissions),
        diagnostics: omissions,
    })]);
    first
        .chain(
            chunks
                .map_ok(|chunk| v1::ExportAuditResponse { chunk, ..Default::default() })
                .map_err(|error| status(&error)),
        )
        .boxed()
}
