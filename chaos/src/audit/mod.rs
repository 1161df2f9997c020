//! Verifies the audit log under faults. [`clients`] send checks with unique call IDs, and at the end [`ledger`]
//! validates every response against the archived records.
//!
//! A strict tenant gets its response only after the record is replicated. A best-effort tenant may lose records when a
//! router dies, but the log must then report a gap.

mod clients;
mod ledger;

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::history::Event;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use jiff::Timestamp;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::ledger::CompletedCheck;
use crate::workloads::Validation;

/// A dedicated test tenant: its name, its recording mode, and the range of pauses between its checks in milliseconds.
type TenantSpec = (&'static str, &'static str, Range<u64>);
/// Strict checks also flush the best-effort tenant's records. They must be infrequent, or a killed router would never
/// lose any.
const STRICT: TenantSpec = ("strict", "strict", 0..250);
const BEST_EFFORT: TenantSpec = ("best-effort", "best_effort", 10..30);

/// Allows for archiving all pending records and for reporting a silent router's gap, which takes 15 seconds.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(40);

/// The running clients of both audited tenants.
pub struct AuditWorkload {
    routers: Vec<RouterEndpoint>,
    stop: CancellationToken,
    strict: JoinSet<Result<Vec<CompletedCheck>>>,
    best_effort: JoinSet<Result<Vec<CompletedCheck>>>,
}

/// The responses that each client received.
pub struct AuditHistory {
    routers: Vec<RouterEndpoint>,
    stopped_at: Timestamp,
    strict: Vec<Vec<CompletedCheck>>,
    best_effort: Vec<Vec<CompletedCheck>>,
}

/// The findings for each audit guarantee.
#[derive(Clone, Debug, Default)]
pub struct AuditValidation {
    /// The strict tenant's checks.
    pub strict: Validation,
    /// The best-effort tenant's checks.
    pub best_effort: Validation,
    /// Opt-outs and removals.
    pub changes: Validation,
    /// The integrity of the archive's blocks.
    pub archive: Validation,
}

// === impl AuditWorkload ===

impl AuditWorkload {
    /// Creates the tenants with subscriptions (`holds`) to all lists, and starts one client per tenant and router.
    pub async fn start(routers: &[RouterEndpoint], numbers: &TestNumbers) -> Result<AuditWorkload> {
        let stop = CancellationToken::new();
        let start_tenant = async |(tenant, recording, pause_ms): TenantSpec| {
            let client = RouterEndpoint::client(routers)?;
            let subscriptions = Some(v1::Holds { everything: true, ..v1::Holds::default() });
            client
                .create_tenant(v1::CreateTenantRequest {
                    name: tenant.into(),
                    holds: subscriptions,
                    ..Default::default()
                })
                .await?;
            let policy = v1::SetAuditPolicyRequest { recording: recording.into(), ..Default::default() };
            client.for_tenant(tenant)?.set_audit_policy(policy).await?;
            let test_numbers = [numbers.clear[0], numbers.listed[0]];
            let client_task = |router: &RouterEndpoint| {
                clients::run_checks(router.clone(), tenant, test_numbers, pause_ms.clone(), stop.clone())
            };
            anyhow::Ok(routers.iter().map(client_task).collect())
        };
        let (strict, best_effort) = (start_tenant(STRICT).await?, start_tenant(BEST_EFFORT).await?);
        Ok(AuditWorkload { routers: routers.to_vec(), stop, strict, best_effort })
    }

    /// Stops the clients and collects their responses.
    pub async fn stop(self) -> Result<AuditHistory> {
        let stopped_at = Timestamp::now();
        self.stop.cancel();
        let join = async |tasks: JoinSet<_>| tasks.join_all().await.into_iter().collect::<Result<Vec<_>>>();
        Ok(AuditHistory {
            routers: self.routers,
            stopped_at,
            strict: join(self.strict).await?,
            best_effort: join(self.best_effort).await?,
        })
    }
}

// === impl AuditHistory ===

impl AuditHistory {
    /// Polls the archive until it passes validation or the wait times out, and returns the latest findings.
    pub async fn validate(&self, history: &[Event]) -> Result<AuditValidation> {
        // Reading the archive triggers archiving, which would hide a failure of the routers to archive automatically.
        let client = RouterEndpoint::client(&self.routers)?;
        until(ARCHIVE_TIMEOUT, "the routers to archive automatically", || async {
            Ok((client.audit_status().await?.archived_at.parse::<Timestamp>()? >= self.stopped_at).then_some(()))
        })
        .await?;
        let last = std::cell::RefCell::new(None);
        let result = until(ARCHIVE_TIMEOUT, "the archive to be read", || async {
            let validation = self.validate_once(&client, history).await?;
            let passed = validation.guarantees().iter().all(|(_, validation)| validation.violations == 0);
            last.replace(Some(validation));
            Ok(passed.then_some(()))
        })
        .await;
        last.take().ok_or_else(|| result.expect_err("a successful wait should have stored findings"))
    }

    async fn validate_once(&self, client: &Client, history: &[Event]) -> Result<AuditValidation> {
        let verification = client.verify_audit().await.context("verify the archive")?;
        let archive = Validation {
            checked: verification.blocks as usize,
            violations: verification.faults.len(),
            messages: verification.faults,
        };
        if archive.violations > 0 {
            return Ok(AuditValidation { archive, ..AuditValidation::default() });
        }
        let checks = async |(tenant, ..): TenantSpec| records(&client.clone().for_tenant(tenant)?, "checks").await;
        Ok(AuditValidation {
            strict: ledger::verify_checks(&self.strict, self.stopped_at, &checks(STRICT).await?, &[]),
            best_effort: ledger::verify_checks(
                &self.best_effort,
                self.stopped_at,
                &checks(BEST_EFFORT).await?,
                &verification.gaps,
            ),
            changes: ledger::verify_changes(
                history,
                &active_suppressions(client).await?,
                &records(client, "changes").await?,
            ),
            archive,
        })
    }
}

// === impl AuditValidation ===

impl AuditValidation {
    /// Returns each guarantee's description and findings.
    pub fn guarantees(&self) -> [(&'static str, &Validation); 4] {
        [
            ("every strict check is recorded", &self.strict),
            ("other checks are recorded or in a reported gap", &self.best_effort),
            ("every acknowledged change is recorded once", &self.changes),
            ("the archive is intact", &self.archive),
        ]
    }
}

/// Fetches all audit records of `kind` for the client's tenant. Fails if archiving is behind.
async fn records(client: &Client, kind: &str) -> Result<Vec<v1::AuditRecord>> {
    let filter = Some(v1::AuditFilter { kind: kind.into(), ..v1::AuditFilter::default() });
    let (mut request, mut all) = (v1::SearchAuditRequest { filter, limit: 1_000, cursor: String::new() }, Vec::new());
    loop {
        let page = client.search_audit(request.clone()).await.context("search the archive")?;
        ensure!(!page.behind, "some records are not in the archive yet");
        all.extend(page.records);
        if page.cursor.is_empty() {
            return Ok(all);
        }
        request.cursor = page.cursor;
    }
}

/// Fetches all active opt-outs of the client's tenant.
async fn active_suppressions(client: &Client) -> Result<Vec<v1::Suppression>> {
    let (mut request, mut all) = (v1::SearchSuppressionsRequest { limit: 1_000, ..Default::default() }, Vec::new());
    loop {
        let page = client.search_suppressions(request.clone()).await.context("search the opt-outs")?;
        all.extend(page.suppressions);
        if page.cursor.is_empty() {
            return Ok(all);
        }
        request.cursor = page.cursor;
    }
}
