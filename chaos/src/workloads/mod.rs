//! Scenario-specific workloads that run alongside the base load: list imports, new rules, exemption changes and client
//! floods.
//!
//! The workloads continuously query both routers to verify that acknowledged changes are in effect, and record
//! violations in [`Validation`].

mod attempts;
mod burst;
mod exempt;
mod filter_growth;
mod flood;
mod lists;
mod monitor;
mod retries;
mod rules;

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::numbers::COVERED;

use self::attempts::AttemptWorkload;
use self::burst::BurstWorkload;
use self::exempt::ExemptionWorkload;
use self::filter_growth::FilterGrowthWorkload;
use self::flood::FloodWorkload;
#[cfg(test)]
pub use self::flood::MAX_IN_FLIGHT;
use self::lists::ListWorkload;
use self::retries::RetryWorkload;
use self::rules::RuleWorkload;
use crate::plan::FloodConfig;

/// The area codes in which workloads list numbers. The test lists cover those in the US, and the list import workload
/// does not use them.
const AREAS: Range<u16> = dnc_tests::lists::AREAS.end..COVERED.end;

/// The timeout for any workload operation, including retries.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(90);

/// The pause between retries, and between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const MAX_MESSAGES: usize = 20;

/// The results of validating a set of responses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Validation {
    /// The number of validated responses.
    pub checked: usize,
    /// The number of incorrect responses.
    pub violations: usize,
    /// Descriptions of the first violations.
    pub messages: Vec<String>,
}

/// Findings that several tasks add to.
#[derive(Clone, Debug, Default)]
struct SharedValidation(Arc<Mutex<Validation>>);

/// The workloads of one run. Each starts on first use.
#[derive(Default)]
pub struct Workloads {
    attempts: Option<AttemptWorkload>,
    lists: Option<ListWorkload>,
    rules: Option<RuleWorkload>,
    flood: Option<FloodWorkload>,
    burst: Option<BurstWorkload>,
    filter_growth: Option<FilterGrowthWorkload>,
    exemptions: Option<ExemptionWorkload>,
    retries: Option<RetryWorkload>,
}

// === impl Validation ===

impl Validation {
    /// Counts `checked` validations, and one violation if `result` is an error.
    pub fn record(&mut self, checked: usize, result: Result<()>) {
        self.checked += checked;
        if let Err(error) = result {
            self.violations += 1;
            if self.messages.len() < MAX_MESSAGES {
                self.messages.push(format!("{error:#}"));
            }
        }
    }
}

// === impl SharedValidation ===

impl SharedValidation {
    fn record(&self, checked: usize, result: Result<()>) {
        self.0.lock().expect("the lock should not be poisoned").record(checked, result);
    }

    fn snapshot(&self) -> Validation {
        self.0.lock().expect("the lock should not be poisoned").clone()
    }
}

// === impl Workloads ===

impl Workloads {
    /// Starts importing the next list version. Returns once its first blocks are being sent to the nodes.
    pub async fn start_import(&mut self, routers: &[RouterEndpoint]) -> Result<()> {
        if self.lists.is_none() {
            self.lists = Some(ListWorkload::start(routers).await?);
        }
        self.lists.as_mut().context("the workload should be initialized")?.start_import().await
    }

    /// Whether a workload has no input left for another round.
    pub fn is_exhausted(&self) -> bool {
        self.lists.as_ref().is_some_and(ListWorkload::is_exhausted)
    }

    /// Waits until the imported version is active.
    pub async fn wait_imported(&mut self) -> Result<()> {
        self.lists.as_mut().context("no list is being replaced")?.wait_imported().await
    }

    /// Starts adding a rule through one router. Once the rule is acknowledged, every router is monitored for it.
    pub fn add_rule(&mut self, router: usize, routers: &[RouterEndpoint]) -> Result<()> {
        ensure!(router < routers.len(), "there is no router {router}");
        self.rules.get_or_insert_with(|| RuleWorkload::start(routers)).start_adding(router)
    }

    /// Waits until the rule is acknowledged.
    pub async fn wait_rule_added(&mut self) -> Result<()> {
        self.rules.as_mut().context("no rule is being added")?.wait_added().await
    }

    /// Starts many concurrent opt-out writers. Each stops at its first failure.
    pub async fn start_write_burst(&mut self, routers: &[RouterEndpoint]) -> Result<()> {
        self.burst.get_or_insert_with(|| BurstWorkload::start(routers)).start_writers().await
    }

    /// Suppresses enough numbers in one shard to make its Bloom filter grow.
    pub async fn grow_filter(&mut self, routers: &[RouterEndpoint], shards: u32) -> Result<()> {
        self.filter_growth.get_or_insert_default().run(routers, shards).await
    }

    /// Starts clients that race for limited attempts.
    pub async fn start_attempts(&mut self, routers: &[RouterEndpoint]) -> Result<()> {
        if self.attempts.is_none() {
            self.attempts = Some(AttemptWorkload::start(routers).await?);
        }
        Ok(())
    }

    /// Starts granting and revoking exemptions.
    pub async fn start_exemptions(&mut self, routers: &[RouterEndpoint]) -> Result<()> {
        if self.exemptions.is_none() {
            self.exemptions = Some(ExemptionWorkload::start(routers).await?);
        }
        Ok(())
    }

    /// Suppresses numbers, removes the suppressions, and suppresses the numbers again.
    pub async fn suppress_again(&mut self, routers: &[RouterEndpoint]) -> Result<()> {
        if self.retries.is_none() {
            self.retries = Some(RetryWorkload::start(routers)?);
        }
        self.retries.as_mut().context("the workload should be initialized")?.suppress_again().await
    }

    /// Resends the removal requests of [`Workloads::suppress_again`].
    pub async fn retry_removals(&mut self) -> Result<()> {
        self.retries.as_mut().context("there are no removals to retry")?.retry_removals().await
    }

    /// Starts a flood of check requests.
    pub async fn start_flood(&mut self, config: FloodConfig, routers: &[RouterEndpoint]) -> Result<()> {
        self.flood.get_or_insert_default().start(routers, config).await
    }

    /// Stops the flood, and returns a summary of its results.
    pub async fn stop_flood(&mut self) -> Result<String> {
        self.flood.as_mut().context("there is no flood")?.stop().await
    }

    /// Stops all workloads. Returns their combined findings, or `None` if none was started.
    pub async fn finish(self) -> Result<Option<Validation>> {
        let mut combined: Option<Validation> = None;
        let all = [
            self.flood.map(FloodWorkload::finish),
            self.filter_growth.map(FilterGrowthWorkload::finish),
            match self.attempts {
                Some(attempts) => Some(attempts.finish().await?),
                None => None,
            },
            match self.burst {
                Some(burst) => Some(burst.finish().await?),
                None => None,
            },
            match self.exemptions {
                Some(exemptions) => Some(exemptions.finish().await?),
                None => None,
            },
            match self.retries {
                Some(retries) => Some(retries.finish().await?),
                None => None,
            },
            match self.lists {
                Some(lists) => Some(lists.finish().await?),
                None => None,
            },
            match self.rules {
                Some(rules) => Some(rules.finish().await?),
                None => None,
            },
        ];
        for validation in all.into_iter().flatten() {
            let sum = combined.get_or_insert_default();
            sum.checked += validation.checked;
            sum.violations += validation.violations;
            sum.messages.extend(validation.messages);
        }
        Ok(combined)
    }
}
