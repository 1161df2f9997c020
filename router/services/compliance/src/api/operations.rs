//! The API handlers for reported phone calls, the compliance report and evidence. [`Call`] is the API request's
//! context, not a phone call.

use dnc_api::grpc::Responses;
use dnc_api::upload::{ReceivedFile, split_items};
use dnc_api::{Call, Result};
use dnc_audit::Export;
use dnc_cluster::actor;
use dnc_core::base::ids::TenantId;
use dnc_history::History;
use dnc_proto::v1;
use dnc_stats::{Period, ReportScope};
use futures::future::BoxFuture;

use crate::{Calendar, CallDestination, CallLog, ComplianceApi, ComplianceService};

impl ComplianceApi {
    pub(crate) async fn release_attempt(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ReleaseAttemptRequest,
    ) -> Result<v1::ReleaseAttemptResponse> {
        Ok(self.compliance.release_attempt(tenant, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn report_calls(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
    ) -> Result<v1::ReportCallsResponse> {
        Ok(self.compliance.report_calls(tenant, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn report_call_log(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ReportCallLogRequest,
    ) -> Result<v1::ReportCallsResponse> {
        Ok(self.compliance.report_call_log(actor::current(), tenant, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn undo_import(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::UndoImportRequest,
    ) -> Result<v1::UndoResult> {
        let (_slot, history) = (self.suppressions.stream_slot(tenant)?, self.suppressions.history());
        Ok(self.compliance.undo_import(tenant, &history, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn dismiss_call_rows(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::DismissCallRowsRequest,
    ) -> Result<v1::UndoResult> {
        Ok(self.compliance.dismiss_rows(tenant, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn get_compliance(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ComplianceRequest,
    ) -> Result<v1::ComplianceReport> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        let calendar = Calendar::parse(&request.start_date, &request.end_date, &request.time_zone)?;
        let scope = ReportScope::for_request(tenant, request.all_tenants)?;
        let timeout = ComplianceService::report_timeout(request.audit_time_s)?;
        let mut report = self.reports.compliance(scope, period).await?;
        if scope != ReportScope::All {
            let snapshot = call.cluster.snapshot();
            if let Some(options) = snapshot.view.tenant(tenant).map(|tenant| &tenant.options) {
                report.company_name.clone_from(&options.company_name);
                report.ftc_account_number.clone_from(&options.ftc_subscription.account_number);
                report.ftc_expires_on =
                    options.ftc_subscription.expires_on.map(|day| day.to_string()).unwrap_or_default();
            }
            report.audit = self.compliance.report(tenant, (&report, &calendar), request.default_start, timeout).await;
        }
        Ok(report)
    }

    pub(crate) async fn store_policy_document(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::StorePolicyDocumentRequest,
    ) -> Result<v1::PolicyDocument> {
        let deadline = tokio::time::Instant::now() + call.settings.write_timeout;
        Ok(self.compliance.store_policy_document(tenant, request, deadline).await?)
    }

    pub(crate) async fn list_violations(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListViolationsRequest,
    ) -> Result<v1::ListViolationsResponse> {
        let calendar = Calendar::parse(&request.start_date, &request.end_date, &request.time_zone)?;
        Ok(self.compliance.violations(tenant, calendar, request).await?)
    }

    pub(crate) async fn violations_file(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ExportViolationsRequest,
    ) -> Result<Export> {
        let calendar = Calendar::parse(&request.start_date, &request.end_date, &request.time_zone)?;
        Ok(self
            .compliance
            .export_violations(
                tenant,
                calendar,
                request.default_start,
                crate::Selection::from_flags(request.undetermined, request.policy_warnings)?,
            )
            .await?)
    }

    pub(crate) async fn export_violations(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ExportViolationsRequest,
    ) -> Result<Responses<v1::ExportAuditResponse>> {
        Ok(dnc_audit::export_stream(self.violations_file(call, tenant, request).await?))
    }

    pub(crate) async fn upload_calls(
        &self,
        call: &Call,
        tenant: TenantId,
        header: v1::UploadCallsHeader,
        file: ReceivedFile,
    ) -> Result<v1::UploadResult> {
        if !header.replace.is_empty() {
            dnc_history::require_write(call)?;
        }
        let v1::UploadCallsHeader { set, dry_run, replace: replaces, reason, undo_opt_outs, no_opt_outs, .. } = header;
        let log = CallLog {
            file,
            defaults: split_items(&set),
            dry_run,
            max_reject_bytes: 1 << 20,
            replaces,
            reason,
            undo_opt_outs,
            no_opt_outs,
        };
        let history = History::new(call.cluster.clone(), call.settings.write_timeout);
        Ok(log.import(&LocalDestination { compliance: &self.compliance, call, tenant, history }).await?)
    }
}

/// An upload's header names no author, so this applies the signed-in user to the requests that the import builds.
struct LocalDestination<'a> {
    compliance: &'a ComplianceService,
    call: &'a Call,
    tenant: TenantId,
    history: History,
}

type Pending<'a, T> = BoxFuture<'a, std::result::Result<T, crate::Error>>;

impl CallDestination for LocalDestination<'_> {
    type Error = crate::Error;

    fn start(&self, request: v1::StartImportRecordRequest) -> Pending<'_, v1::StartImportRecordResponse> {
        Box::pin(async { Ok(self.history.start(self.tenant, self.call.with_author(request)).await?) })
    }

    fn send(&self, request: v1::ReportCallLogRequest) -> Pending<'_, v1::ReportCallsResponse> {
        Box::pin(self.compliance.report_call_log(
            actor::current(),
            self.tenant,
            request,
            self.call.settings.write_timeout,
        ))
    }

    fn finish(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, bool> {
        Box::pin(async { self.history.finish(self.tenant, request).await.is_ok() })
    }

    fn undo(&self, request: v1::UndoImportRequest) -> Pending<'_, v1::UndoResult> {
        Box::pin(self.compliance.undo_import(
            self.tenant,
            &self.history,
            self.call.with_author(request),
            self.call.settings.write_timeout,
        ))
    }
}
