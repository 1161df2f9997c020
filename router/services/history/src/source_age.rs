//! Warns about an exemption import that defeats the maximum age of a source, which protects against a job that has stopped.

use dnc_core::base::ids::TenantId;
use dnc_core::optouts::exemption::is_same_source;
use dnc_core::shard::job::JobKind;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;

use crate::History;

impl History {
    pub(super) async fn source_age_warning(
        &self,
        tenant: TenantId,
        request: &v1::StartImportRecordRequest,
    ) -> Option<Diagnostic> {
        let (catalog, source) = (&self.cluster.snapshot().catalog, &request.source);
        let grants = request.kind == JobKind::Exemptions.as_str() && !request.withdrawals_only;
        let sources = &catalog.tenants.get(&tenant).filter(|_| grants)?.options.exemption_sources;
        let other = sources.keys().next()?;
        let mut jobs = match self.latest(tenant, JobKind::Exemptions).await {
            Ok(jobs) => jobs,
            Err(error) => {
                // Reference: The file could not be compared with earlier imports of its source, so it may renew an
                // outdated export.
                return Some(reason!("source_history_unavailable", source).warning(format!(
                    "this file was not compared with earlier imports of the source {source:?}, so it may renew an outdated export: {error}"
                )));
            }
        };
        jobs.retain(|job| is_same_source(&job.details.source, source));
        let Some((_, limit)) = sources.iter().find(|(name, _)| is_same_source(name, source)) else {
            return jobs.is_empty().then(|| {
                // Reference: The source is new and has no maximum age, unlike another source; check its spelling.
                reason!("source_without_max_age", source).warning(format!(
                    "the source {source:?} is new and has no maximum age, unlike {other:?}; check its spelling"
                ))
            });
        };
        if limit.is_overdue(dnc_clock::today()) && !request.replace {
            let date = limit.imported_on.to_string();
            // Reference: The import makes all exemptions of an overdue source apply again, even those that are not in
            // the file.
            return Some(reason!("overdue_source_renewed", source, date).warning(format!(
                "the source {source:?} was last imported on {date}, and this import makes all of its exemptions apply again, even those that are not in this file; if its regular job has stopped, replace the source with a full export"
            )));
        }
        let same = jobs.iter().filter(|job| !request.sha256.is_empty() && job.details.sha256 == request.sha256);
        let date = dnc_clock::utc_date(same.filter_map(|job| job.finished_ms).min()?).to_string();
        // Reference: An unchanged file renewed the maximum age of its source; check that its export still runs.
        Some(reason!("unchanged_file_renewed_source", source, date).warning(format!(
            "this file is unchanged since {date}, but it renewed the maximum age of the source {source:?}; check that its export still runs"
        )))
    }
}
