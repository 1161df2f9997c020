//! RPC handlers for the records of imports and scrubs, for previews and for undo.

use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::{Access, AccessScope, Permission};
use dnc_pipeline::AuthError;
use dnc_proto::v1;

use crate::OptOutsApi;
use crate::history::{parse_kind, record_to_proto};

impl OptOutsApi {
    pub(crate) async fn start_import_record(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::StartImportRecordRequest,
    ) -> Result<v1::StartImportRecordResponse> {
        if parse_kind(&request.kind)?.needs_write() {
            require_write(call)?;
        }
        Ok(self.suppressions.history().start(tenant, request).await?)
    }

    pub(crate) async fn finish_import_record(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::FinishImportRecordRequest,
    ) -> Result<v1::FinishImportRecordResponse> {
        let history = self.suppressions.history();
        let job = history.get(tenant, &request.import_id).await?;
        if job.kind.needs_write() || job.details.key != dnc_cluster::actor::current().key {
            require_write(call)?;
        }
        Ok(history.finish(tenant, request).await?)
    }

    pub(crate) async fn list_import_records(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListImportRecordsRequest,
    ) -> Result<v1::ListImportRecordsResponse> {
        Ok(self.suppressions.history().list(tenant, &request).await?)
    }

    pub(crate) async fn get_import_record(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::GetImportRecordRequest,
    ) -> Result<v1::ImportRecord> {
        Ok(record_to_proto(self.suppressions.history().get(tenant, &request.import_id).await?))
    }

    pub(crate) async fn undo_suppression(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::UndoSuppressionRequest,
    ) -> Result<v1::UndoResult> {
        Ok(self.suppressions.history().undo_opt_out(tenant, request).await?)
    }
}

/// With only `dnc:check`, a client can record its own scrubs and call logs, and nothing else.
pub fn require_write(call: &Call) -> Result<()> {
    let access = Access { permission: Permission::Write, scope: AccessScope::Tenant };
    Ok(call.principal()?.check(access).map_err(AuthError::from)?)
}
