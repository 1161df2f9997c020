//! Calls, reports and evidence over a real audit archive.

mod call_logs;
mod completeness;
mod violations;
mod year;

use dnc_audit::testing::*;
use dnc_audit::{Format, LONG, words};
use dnc_clock::now_ms;
use dnc_cluster::testing::{clear, number};
use dnc_core::registry::{Content, Coverage, Source};
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_core::verdict::Judgement;
use dnc_pipeline::AuditSink;
use dnc_proof::proof::Proof;
use dnc_proto::v1;
use tokio::time::Instant;

use super::*;

/// A list version of this time for all area codes.
fn content(at_ms: u64) -> Content {
    let source =
        Source { list_date: words::day(at_ms), file: "all.txt".into(), sha256: [0; 32], numbers: 0, changed: None };
    let (by_area, additions, unconfirmed, report) = Default::default();
    Content { coverage: Coverage::Everywhere(source), numbers: 0, by_area, checksum: 0, additions, unconfirmed, report }
}

trait Reporting {
    fn compliance(&self) -> Compliance;

    async fn report(&self, days: std::ops::RangeInclusive<jiff::civil::Date>) -> v1::AuditReport {
        let period =
            Some(v1::Period { start_date: days.start().to_string(), end_date: days.end().to_string(), days: 0 });
        let counted = v1::ComplianceReport { period, ..v1::ComplianceReport::default() };
        self.compliance().report(DEFAULT_TENANT_ID, &counted, LONG).await.expect("it has the archive")
    }

    async fn evidence(&self, phone_number: &str) -> Result<v1::NumberEvidence, Error> {
        let request = v1::EvidenceRequest { phone_number: phone_number.into(), ..v1::EvidenceRequest::default() };
        self.compliance().evidence(DEFAULT_TENANT_ID, request).await
    }
}

impl Reporting for Desk {
    fn compliance(&self) -> Compliance {
        Compliance::new(self.fake.shared(), self.audit.clone(), &std::env::temp_dir())
    }
}
