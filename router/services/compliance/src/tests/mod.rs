//! Tests of reported phone calls, compliance reports and per-number evidence, using a real audit archive.
//! `simulated_year` compares the reports of a random simulation with a reference model.

mod call_logs;
mod completeness;
mod limits;
mod missing_facts;
mod process;
mod simulated_year;
mod violations;

use dnc_audit::convert;
use dnc_audit::testing::*;
use dnc_audit::{AuditExportFormat, JOB_TIMEOUT};
use dnc_clock::now_ms;
use dnc_cluster::testing::{clear_evaluation, number};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::registry::{ContentSummary, Coverage, SourceFile};
use dnc_core::verdict::Evaluation;
use dnc_pipeline::AuditSink;
use dnc_proof::proof::Proof;
use dnc_proto::v1;
use tokio::time::Instant;

use super::*;

/// The content of a list version that is dated `at_ms` and covers all area codes.
fn list_content(at_ms: u64) -> ContentSummary {
    let source = SourceFile {
        list_date: dnc_clock::utc_date(at_ms),
        file: "all.txt".into(),
        sha256: [0; 32],
        numbers: 0,
        last_change: None,
    };
    let (by_area, additions, unconfirmed, report) = Default::default();
    ContentSummary {
        coverage: Coverage::Everywhere(source),
        numbers: 0,
        by_area,
        checksum: 0,
        additions,
        unconfirmed,
        report,
    }
}

trait ComplianceExt {
    fn compliance(&self) -> ComplianceService;

    async fn report(&self, days: std::ops::RangeInclusive<jiff::civil::Date>) -> v1::AuditReport {
        let request = (&Default::default(), &Calendar::utc(days));
        self.compliance()
            .report(DEFAULT_TENANT_ID, request, false, JOB_TIMEOUT)
            .await
            .expect("the router has an archive")
    }

    async fn evidence(&self, phone_number: &str) -> Result<v1::NumberEvidence, Error> {
        let request = v1::EvidenceRequest { phone_number: phone_number.into(), ..v1::EvidenceRequest::default() };
        self.compliance().evidence(DEFAULT_TENANT_ID, request).await
    }
}

impl ComplianceExt for AuditFixture {
    fn compliance(&self) -> ComplianceService {
        let service = ComplianceService::new(
            self.fake.shared(),
            self.audit.clone(),
            dnc_optouts::suppress::Suppressions::new(self.fake.shared(), JOB_TIMEOUT),
            &std::env::temp_dir(),
        );
        ComplianceService { coverage: Some(Default::default()), ..service }
    }
}

impl ComplianceExt for ComplianceService {
    fn compliance(&self) -> ComplianceService {
        self.clone()
    }
}
