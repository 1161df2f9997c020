//! Call compliance, based on the audit log: reported calls and their verdicts ([`calls`]), the compliance report
//! ([`report`]), and the evidence for one number ([`evidence`]).
//!
//! Besides the opt-outs that calls request, this crate stores nothing outside the audit log. [`violations`] defines what counts as a violation. Start at
//! [`ComplianceService`].

mod api;
mod calendar;
mod calls;
mod error;
mod evidence;
mod html;
mod period;
mod policy_document;
mod record_gaps;
mod report;
mod reviews;
#[cfg(test)]
mod tests;
mod unlogged;
mod violations;

use std::path::Path;
use std::sync::Arc;

use dnc_audit::Audit;
use dnc_cluster::SharedCluster;
use dnc_optouts::suppress::Suppressions;

pub use self::api::ComplianceApi;
pub use self::calendar::Calendar;
pub use self::calls::import::{CallDestination, CallLog};
pub use self::error::Error;
pub use self::policy_document::MAX_DOCUMENT_BYTES;
pub use self::report::page as report_page;
use self::violations::Selection;

/// Records calls, and reports on them.
#[derive(Clone)]
pub struct ComplianceService {
    cluster: SharedCluster,
    audit: Audit,
    suppressions: Suppressions,
    spool_dir: Arc<Path>,
    known: Arc<parking_lot::Mutex<calls::known::KnownCalls>>,
    markers: Arc<calls::direct::Markers>,
    /// Tests write past records to a new log, so they set what it covers.
    #[cfg(test)]
    coverage: Option<period::LogCoverage>,
}

impl ComplianceService {
    /// Reports sort their records in temporary files in `spool_dir`.
    pub fn new(cluster: SharedCluster, audit: Audit, suppressions: Suppressions, spool_dir: &Path) -> Self {
        Self {
            cluster,
            audit,
            suppressions,
            spool_dir: spool_dir.into(),
            known: Arc::default(),
            markers: Arc::new(calls::direct::Markers::new()),
            #[cfg(test)]
            coverage: None,
        }
    }
}
