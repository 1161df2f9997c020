//! The identity that the audit log records with a change.
//!
//! An endpoint knows the client, and writes to the shards and the meta group must name it, but the code in between does
//! not need it. So the name of the client's key is a task-local value. Spawned tasks get it with [`inherit`].

use std::sync::{Arc, OnceLock};

use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::audit::{Actor, ActorClient};

use dnc_clock::now_ms;

tokio::task_local! {
    static KEY: Option<(Arc<str>, Option<ActorClient>)>;
}

static ROUTER_NAME: OnceLock<String> = OnceLock::new();

/// Runs `work` on behalf of the API key or token with this name.
pub fn run_as<F: Future>(key_name: Arc<str>, work: F) -> impl Future<Output = F::Output> {
    KEY.scope(Some((key_name, None)), work)
}

/// Like [`run_as`], for a request of a known client.
pub fn run_as_client<F: Future>(key_name: Arc<str>, client: ActorClient, work: F) -> impl Future<Output = F::Output> {
    KEY.scope(Some((key_name, Some(client))), work)
}

/// Runs `work` on behalf of the current task's client. Use it when spawning a task.
pub fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
    KEY.scope(key(), work)
}

/// The current task's key name, with this router's name and the current time.
pub fn current() -> Actor {
    let (name, client) = key().unwrap_or_default();
    Actor { key: name.to_string(), router: router_name().into(), at_ms: now_ms(), client }
}

/// The current actor, as all members of a cluster at this feature level can store it.
pub(crate) fn stored(level: u32) -> Actor {
    let actor = current();
    Actor { client: actor.client.filter(|_| level >= LEVEL_7), ..actor }
}

/// Names this router by its host name and port, because the listen address is the same for all pods.
pub fn set_router_name(port: u16) {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    // Only tests run several routers in one process.
    let _ = ROUTER_NAME.set(format!("{}:{port}", host.trim()));
}

/// This router's name in audit records.
pub fn router_name() -> &'static str {
    ROUTER_NAME.get().map_or("", String::as_str)
}

fn key() -> Option<(Arc<str>, Option<ActorClient>)> {
    KEY.try_with(Clone::clone).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn spawned_task_has_the_key_only_if_inherited() {
        let current_key = || async { current().key };
        let keys = run_as("ops".into(), async {
            (
                current_key().await,
                tokio::spawn(inherit(current_key())).await.ok(),
                tokio::spawn(current_key()).await.ok(),
            )
        });
        assert_eq!(keys.await, ("ops".into(), Some("ops".into()), Some(String::new())));
    }
}
