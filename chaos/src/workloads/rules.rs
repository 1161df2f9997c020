//! Adds blocking rules during faults. Once a rule is acknowledged, no router may return CLEAR for a matching number.

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::catalog::tenant::DEFAULT_TENANT;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_tests::cluster::RouterEndpoint;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::monitor::{FalseClearMonitor, Watchlist};
use super::{AREAS, OPERATION_TIMEOUT, POLL_INTERVAL, Validation};

/// The exchange that the rules block, each in a different area code. The base workload does not use it.
const EXCHANGE: &str = "777";

/// Adds rules on request, and monitors that every router enforces them.
pub struct RuleWorkload {
    routers: Vec<RouterEndpoint>,
    monitor: FalseClearMonitor,
    rule_count: u16,
    add_task: Option<JoinHandle<Result<()>>>,
}

// === impl RuleWorkload ===

impl RuleWorkload {
    /// Starts monitoring every router.
    pub fn start(routers: &[RouterEndpoint]) -> RuleWorkload {
        RuleWorkload {
            routers: routers.to_vec(),
            monitor: FalseClearMonitor::start(routers, DEFAULT_TENANT),
            rule_count: 0,
            add_task: None,
        }
    }

    /// Starts adding a rule through one router, retrying until it is acknowledged.
    pub fn start_adding(&mut self, router: usize) -> Result<()> {
        ensure!(self.add_task.is_none(), "a rule is already being added");
        let area = AREAS.start + self.rule_count;
        ensure!(area < AREAS.end, "there are no more area codes");
        self.rule_count += 1;
        let client = RouterEndpoint::client([&self.routers[router]])?;
        self.add_task = Some(tokio::spawn(add_rule(client, area, self.monitor.watchlist())));
        Ok(())
    }

    /// Waits until the rule is acknowledged.
    pub async fn wait_added(&mut self) -> Result<()> {
        self.add_task.take().context("no rule is being added")?.await.context("a task panicked")?
    }

    /// Stops the workload and returns its findings.
    pub async fn finish(self) -> Result<Validation> {
        self.monitor.finish().await
    }
}

async fn add_rule(client: Client, area: u16, watchlist: Watchlist) -> Result<()> {
    let request = v1::AddRuleRequest {
        r#type: "prefix".into(),
        pattern: format!("{area}{EXCHANGE}"),
        author: "chaos".into(),
        request_id: uuid::Uuid::new_v4().to_string(),
        ..v1::AddRuleRequest::default()
    };
    let number = PhoneNumber::parse(&format!("{area}{EXCHANGE}0100")).context("parse the rule's test number")?;
    let deadline = Instant::now() + OPERATION_TIMEOUT;
    loop {
        match timeout(OPERATION_TIMEOUT, client.add_rule(request.clone())).await.context("timed out adding a rule")? {
            Ok(_) => break,
            // The rule may be committed but not yet propagated. The request is idempotent.
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            Err(error) => return Err(error).context("add a rule"),
        }
    }
    watchlist.insert(number);
    Ok(())
}
