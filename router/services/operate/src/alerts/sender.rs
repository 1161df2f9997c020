//! Collects findings and sends alerts in rounds, on the router that holds the [lease](super::lease).

use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::lease::LeaseStatus;
use dnc_cluster::{SharedCluster, actor, can_serve, shared_values};
use dnc_core::shard::shared_value::SharedValueName;
use dnc_retry::Periodic;
use tokio_util::sync::CancellationToken;

use super::delivery::Channel;
use super::digest::{Issues, Message};
use super::lease::{AlertState, SenderLease};
use super::{Alerts, summary};
use crate::OperateApi;

const ROUND_INTERVAL: Duration = Duration::from_secs(10);
/// The interval of heartbeats, and of retries after a failure.
const REPEAT_MS: u64 = 60_000;

struct Sender {
    api: OperateApi,
    cluster: SharedCluster,
    lease: SenderLease,
    previous: Option<Issues>,
}

impl Alerts {
    /// Says which alerts are not being delivered, and why.
    pub(crate) async fn problems(&self, cluster: &SharedCluster) -> Vec<String> {
        let catalog = &cluster.snapshot().catalog;
        let undelivered = |problem: String| format!("alerts are not being delivered: {problem}");
        match self.settings(catalog) {
            Err(error) => vec![undelivered(error.to_string())],
            Ok(settings) if Channel::enabled(&settings).is_empty() || catalog.may_be_duplicate() => Vec::new(),
            Ok(_) => match shared_values::read::<AlertState>(cluster, SharedValueName::Alerts).await {
                Ok((_, state)) => state
                    .channels
                    .into_values()
                    .filter_map(|channel| channel.problem.map(undelivered).or(channel.partial_failure))
                    .collect(),
                Err(_) => vec!["alerts may not be delivered: their status cannot be read".into()],
            },
        }
    }
}

impl OperateApi {
    pub(crate) async fn send_alerts(self, cluster: SharedCluster, stop: CancellationToken) {
        let lease = SenderLease::new(cluster.clone(), actor::router_name());
        let sender = Sender { api: self, cluster, lease, previous: None };
        let rounds = Periodic::every(ROUND_INTERVAL).run_with(sender, |mut sender| async move {
            sender.round().await;
            sender
        });
        stop.run_until_cancelled(rounds).await;
    }
}

impl Sender {
    async fn round(&mut self) -> Option<()> {
        let snapshot = self.cluster.snapshot();
        let (catalog, alerts) = (&snapshot.catalog, self.api.alerts.clone());
        let is_active = can_serve(catalog) && snapshot.fence.is_none() && !catalog.may_be_duplicate();
        let nonce = catalog.alerts.as_ref().filter(|_| is_active)?.nonce;
        let settings = alerts.settings(catalog).ok().filter(|settings| !Channel::enabled(settings).is_empty())?;
        self.renew().await;
        let before = self.lease.state.clone()?;
        let findings = self.api.own_findings(&self.cluster).await;
        let (now, none) = (now_ms(), Issues::default());
        let current = Issues::new(&findings, self.previous.as_ref().unwrap_or(&none), now);
        let state = self.lease.state.as_mut()?;
        let previous = self.previous.replace(current.clone())?;
        if std::mem::replace(&mut state.settings_nonce, nonce) != nonce {
            state.channels.clear();
        }
        let mut is_healthy = findings.findings.iter().all(|finding| finding.code != "cluster_down");
        let mut figures = None;
        for channel in Channel::enabled(&settings) {
            let own = state.channels.entry(channel).or_default();
            let (mut notified, is_due) = (own.notified.clone(), now.abs_diff(own.attempted_ms) >= REPEAT_MS);
            let message = match channel {
                Channel::Heartbeat => (is_due && is_healthy).then(Message::default),
                _ if own.problem.is_some() && !is_due => None,
                _ => {
                    if notified.is_summary_due(now) && figures.is_none() {
                        figures = Some(summary::lines(catalog, &*self.api.activity, &findings.findings).await);
                    }
                    notified.advance(&previous, &current, figures.as_deref().unwrap_or_default(), now)
                }
            };
            if let Some(message) = message {
                (own.problem, own.partial_failure) = match channel.send(&settings, &alerts.targets, &message).await {
                    Ok(partial_failure) => (None, partial_failure),
                    Err(problem) => (Some(problem), None),
                };
                own.attempted_ms = now_ms();
                match &own.problem {
                    None => own.notified = notified,
                    Some(problem) => tracing::warn!(problem, "failed to send an alert"),
                }
            } else {
                // An acknowledged warning is forgotten without a message, so that it is new when it gets worse.
                own.notified = notified;
            }
            is_healthy &= own.problem.is_none();
        }
        if *state != before {
            self.renew().await;
        }
        Some(())
    }

    async fn renew(&mut self) {
        if self.api.server.is_some() {
            self.lease.renew_alone().await;
        } else if self.lease.renew().await == Some(LeaseStatus::HeldByOther) {
            self.previous = None;
        }
    }
}
