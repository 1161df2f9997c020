//! `AuditService`.

use std::pin::Pin;

use dnc_audit::{Format, Reader};
use dnc_proto::v1;
use dnc_proto::v1::audit_service_server::AuditService;
use dnc_read::failure::Invalid;
use futures::{Stream, TryStreamExt};
use tonic::{Request, Response, Status};

use super::{for_tenant, status};
use crate::api::state::State;
use crate::authentication::Session;

/// The audit log over gRPC.
pub struct Service(pub State);

impl Service {
    /// Answers a call, for whoever makes it.
    async fn answer<M, T, F>(
        &self,
        request: Request<M>,
        work: impl FnOnce(Reader, M) -> F,
    ) -> Result<Response<T>, Status>
    where
        F: Future<Output = Result<T, dnc_audit::Error>>,
    {
        let by = self.0.authentication.principal(request.extensions().get::<Session>()).map_err(|why| status(&why))?;
        for_tenant(&self.0, request, |tenant, asked| work(Reader::of(tenant, &by), asked)).await
    }
}

#[tonic::async_trait]
impl AuditService for Service {
    type ExportAuditStream = Pin<Box<dyn Stream<Item = Result<v1::ExportAuditResponse, Status>> + Send>>;

    async fn get_audit_status(
        &self,
        request: Request<v1::GetAuditStatusRequest>,
    ) -> Result<Response<v1::AuditStatus>, Status> {
        self.answer(request, |reader, _| self.0.audit.status(reader.tenant)).await
    }

    async fn search_audit(
        &self,
        request: Request<v1::SearchAuditRequest>,
    ) -> Result<Response<v1::SearchAuditResponse>, Status> {
        self.answer(request, |reader, asked| self.0.audit.search(reader, asked)).await
    }

    async fn prove_record(
        &self,
        request: Request<v1::ProveRecordRequest>,
    ) -> Result<Response<v1::ProveRecordResponse>, Status> {
        self.answer(request, |reader, asked| self.0.audit.prove(reader, asked)).await
    }

    async fn export_audit(
        &self,
        request: Request<v1::ExportAuditRequest>,
    ) -> Result<Response<Self::ExportAuditStream>, Status> {
        let format: Format = request.get_ref().format.parse().map_err(|why: Invalid| status(&why))?;
        let export = |reader, asked: v1::ExportAuditRequest| {
            self.0.audit.export(reader, asked.filter.unwrap_or_default(), format)
        };
        Ok(self.answer(request, export).await?.map(|pieces| -> Self::ExportAuditStream {
            Box::pin(pieces.map_ok(|chunk| v1::ExportAuditResponse { chunk }).map_err(|why| status(&why)))
        }))
    }

    async fn verify_audit(
        &self,
        request: Request<v1::VerifyAuditRequest>,
    ) -> Result<Response<v1::AuditVerification>, Status> {
        self.answer(request, |_, _| self.0.audit.verify()).await
    }

    async fn erase_audit(
        &self,
        request: Request<v1::EraseAuditRequest>,
    ) -> Result<Response<v1::EraseAuditResponse>, Status> {
        self.answer(request, |reader, asked| self.0.audit.erase(reader.tenant, asked)).await
    }

    async fn set_audit_policy(
        &self,
        request: Request<v1::SetAuditPolicyRequest>,
    ) -> Result<Response<v1::AuditPolicy>, Status> {
        self.answer(request, |reader, asked| self.0.audit.set_policy(reader.tenant, asked)).await
    }

    async fn close_audit(&self, request: Request<v1::CloseAuditRequest>) -> Result<Response<v1::AuditStatus>, Status> {
        self.answer(request, |reader, _| self.0.audit.close(reader.tenant)).await
    }

    async fn report_calls(
        &self,
        request: Request<v1::ReportCallsRequest>,
    ) -> Result<Response<v1::ReportCallsResponse>, Status> {
        let limit = self.0.options.write_deadline();
        self.answer(request, |reader, asked| self.0.audit.report_calls(reader.tenant, asked, limit)).await
    }
}
