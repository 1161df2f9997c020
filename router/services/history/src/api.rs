//! RPC handlers for the records of imports and scrubs, and for undo.

use std::sync::Arc;

use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_api::{Call, Result, Service};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::{Access, AccessScope, Permission};
use dnc_pipeline::AuthError;
use dnc_proto::v1;

use crate::History;
use crate::messages::{parse_kind, record_to_proto};

dnc_proto::handlers!(history, HistoryApi);
dnc_api::from_failures!(crate::Error);

/// The router service for the records of imports and scrubs.
pub struct HistoryApi {
    pub history: History,
}

impl Service for HistoryApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }
}

impl HistoryApi {
    pub(crate) async fn start_import_record(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::StartImportRecordRequest,
    ) -> Result<v1::StartImportRecordResponse> {
        if parse_kind(&request.kind)?.needs_write() {
            require_write(call)?;
        }
        Ok(self.history.start(tenant, request).await?)
    }

    pub(crate) async fn finish_import_record(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::FinishImportRecordRequest,
    ) -> Result<v1::FinishImportRecordResponse> {
        let job = self.history.get(tenant, &request.import_id).await?;
        if job.kind.needs_write() || job.details.key != dnc_cluster::actor::current().key {
            require_write(call)?;
        }
        Ok(self.history.finish(tenant, request).await?)
    }

    pub(crate) async fn list_import_records(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListImportRecordsRequest,
    ) -> Result<v1::ListImportRecordsResponse> {
        Ok(self.history.list(tenant, &request).await?)
    }

    pub(crate) async fn get_import_record(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::GetImportRecordRequest,
    ) -> Result<v1::ImportRecord> {
        Ok(record_to_proto(self.history.get(tenant, &request.import_id).await?))
    }

    pub(crate) async fn undo_suppression(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::UndoSuppressionRequest,
    ) -> Result<v1::UndoResult> {
        Ok(self.history.undo_opt_out(tenant, request).await?)
    }
}

/// With only `dnc:check`, a client can record its own scrubs and call logs, and nothing else.
pub fn require_write(call: &Call) -> Result<()> {
    let access = Access { permission: Permission::Write, scope: AccessScope::Tenant };
    Ok(call.principal()?.check(access).map_err(AuthError::from)?)
}
