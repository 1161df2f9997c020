//! When the one-time setup link works: for an hour after it is printed, and never again once the setup has ended.

use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use dnc_clock::{HOUR_MS, now_ms};
use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::Role;
use dnc_retry::{RetryPolicy, retry};

use crate::{ServerDir, ServerState, StandaloneApi};

pub const LIFETIME_MS: u64 = HOUR_MS;
const READ_TIMEOUT: Duration = Duration::from_secs(60);

pub fn new_token() -> String {
    dnc_core::hex(&rand::random::<[u8; 24]>())
}

/// A disabled admin counts too, because disabling must not reopen the setup.
pub fn has_admin(catalog: &Catalog) -> bool {
    catalog.keys.users.values().any(|user| user.role == Role::Admin && user.tenant.is_none())
}

impl StandaloneApi {
    /// Decides at a start whether a link is printed, and then records the end of the setup when it gets an admin.
    pub(crate) async fn watch_setup_link(&self, dir: &ServerDir, cluster: &SharedCluster) {
        if let Err(error) = self.try_watch_setup_link(dir, cluster).await {
            tracing::error!(%error, "failed to record the state of the setup link");
            dir.mark_link_checked();
        }
        cluster.cache().update_local(|local| local.awaits_setup = false);
    }

    async fn try_watch_setup_link(&self, dir: &ServerDir, cluster: &SharedCluster) -> io::Result<()> {
        let ServerState { setup_token, link_expires_ms, is_restoring, .. } = dir.state();
        if !setup_token.is_empty() && !is_restoring {
            let snapshot =
                cluster.cache().wait_for_snapshot(|snapshot| dnc_cluster::can_serve(&snapshot.catalog)).await;
            let has_expired = link_expires_ms <= now_ms();
            // A server that has data was set up with its admin key.
            let is_empty = if has_expired && link_expires_ms > 0 {
                self.is_empty_once_readable(cluster).await
            } else {
                Some(true)
            };
            if has_admin(&snapshot.catalog) || is_empty == Some(false) {
                dir.update(|state| state.setup_token.clear()).await?;
            } else if has_expired && is_empty.is_some() {
                dir.update(|state| (state.setup_token, state.link_expires_ms) = (new_token(), now_ms() + LIFETIME_MS))
                    .await?;
            }
        }
        dir.mark_link_checked();
        dir.wait_until(|state| !state.is_restoring).await;
        tokio::select! {
            biased;
            () = dir.wait_until(|state| state.setup_token.is_empty()) => Ok(()),
            _ = cluster.cache().wait_for_snapshot(|snapshot| has_admin(&snapshot.catalog)) => {
                dir.update(|state| state.setup_token.clear()).await
            }
        }
    }

    /// `None` if the opt-outs cannot be read in time.
    async fn is_empty_once_readable(&self, cluster: &SharedCluster) -> Option<bool> {
        let attempt = || async { self.is_empty(cluster).await.map_or(ControlFlow::Continue(()), ControlFlow::Break) };
        let deadline = tokio::time::Instant::now() + READ_TIMEOUT;
        retry(RetryPolicy::fixed(Duration::from_secs(1)), None, Some(deadline), attempt).await.ok()
    }
}
