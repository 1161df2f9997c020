//! The API handlers for reported phone calls, the compliance report and evidence. [`Call`] is the API request's
//! context, not a phone call.

use dnc_api::grpc::{Requests, Responses};
use dnc_api::upload::{SpooledFile, UploadedFile, split_items};
use dnc_api::{Call, Result, header_and_file};
use dnc_audit::Export;
use dnc_core::ids::TenantId;
use dnc_optouts::history::History;
use dnc_proto::v1;
use dnc_reports::{Period, ReportScope};
use futures::TryFutureExt;

use crate::{CallLog, ComplianceApi, ComplianceService};

impl ComplianceApi {
    pub(crate) async fn get_evidence(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::EvidenceRequest,
    ) -> Result<v1::NumberEvidence> {
        Ok(self.compliance.evidence(tenant, request).await?)
    }

    pub(crate) async fn report_calls(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ReportCallsRequest,
    ) -> Result<v1::ReportCallsResponse> {
        Ok(self.compliance.report_calls(tenant, request, call.settings.write_timeout).await?)
    }

    pub(crate) async fn get_compliance(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::ComplianceRequest,
    ) -> Result<v1::ComplianceReport> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        let scope = ReportScope::for_request(tenant, request.all_tenants)?;
        let timeout = ComplianceService::report_timeout(request.audit_time_s)?;
        let mut report = self.reports.compliance(scope, period).await?;
        if scope != ReportScope::All {
            let snapshot = call.cluster.snapshot();
            report.company_name =
                snapshot.view.tenant(tenant).map(|tenant| tenant.options.company_name.clone()).unwrap_or_default();
            report.audit = self.compliance.report(tenant, &report, timeout).await;
        }
        Ok(report)
    }

    pub(crate) async fn list_violations(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListViolationsRequest,
    ) -> Result<v1::ListViolationsResponse> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        Ok(self.compliance.violations(tenant, period.first()..=period.last(), request).await?)
    }

    pub(crate) async fn violations_file(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ExportViolationsRequest,
    ) -> Result<Export> {
        let period = Period::parse(&request.start_date, &request.end_date)?;
        Ok(self
            .compliance
            .export_violations(
                tenant,
                period.first()..=period.last(),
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
        mut parts: Requests<v1::UploadCallsRequest>,
    ) -> Result<v1::UploadResult> {
        let (header, file) = header_and_file!(call, parts, upload_calls_request);
        record_calls(&self.compliance, call, tenant, header, file).await
    }
}

/// Records the calls of a call log.
pub async fn record_calls(
    compliance: &ComplianceService,
    call: &Call,
    tenant: TenantId,
    header: v1::UploadCallsHeader,
    file: UploadedFile<SpooledFile>,
) -> Result<v1::UploadResult> {
    let log = CallLog { file, defaults: split_items(&header.set), dry_run: header.dry_run, max_reject_bytes: 1 << 20 };
    let (mut result, job) = log
        .import(|calls| compliance.report_calls(tenant, calls, call.settings.write_timeout).err_into::<crate::Error>())
        .await?;
    if let Some((start, finish)) = job {
        let history = History::new(call.cluster.clone(), call.settings.write_timeout);
        let record = history.record(tenant, (call.with_author(start), finish)).await;
        result.import_id = record.import_id;
        result.notes.extend(dnc_diagnostic::messages(&record.diagnostics));
        result.diagnostics.extend(record.diagnostics);
    }
    Ok(result)
}
