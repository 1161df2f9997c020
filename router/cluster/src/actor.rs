//! Who makes a change, for the audit log.
//!
//! The doors know whose call it is, and the way to the shards and to the meta group must say so; all that lies between need not know.
//! So the caller's key goes with the task. Work that is spawned for a caller takes it along by [`along`].

use std::sync::{Arc, OnceLock};

use dnc_core::audit::Actor;

use dnc_clock::now_ms;

tokio::task_local! {
    static KEY: Option<Arc<str>>;
}

static ROUTER: OnceLock<String> = OnceLock::new();

/// Does work for whoever has this key.
pub fn acting<F: Future>(key: Arc<str>, work: F) -> impl Future<Output = F::Output> {
    KEY.scope(Some(key), work)
}

/// Does work for the same caller as this task.
pub fn along<F: Future>(work: F) -> impl Future<Output = F::Output> + use<F> {
    KEY.scope(key(), work)
}

/// Who acts now.
pub fn current() -> Actor {
    Actor { key: key().as_deref().unwrap_or_default().into(), router: router().into(), at_ms: now_ms() }
}

/// Names this router by its machine and its port: where it listens is the same for all pods.
pub fn name_router(port: u16) {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    // Only tests run several routers in one process.
    let _ = ROUTER.set(format!("{}:{port}", host.trim()));
}

/// This router's name in records.
pub fn router() -> &'static str {
    ROUTER.get().map_or("", String::as_str)
}

fn key() -> Option<Arc<str>> {
    KEY.try_with(Clone::clone).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn spawned_work_is_a_callers_only_if_it_is_taken_along() {
        let whose = || async { current().key };
        let keys = acting("ops".into(), async {
            (whose().await, tokio::spawn(along(whose())).await.ok(), tokio::spawn(whose()).await.ok())
        });
        assert_eq!(keys.await, ("ops".into(), Some("ops".into()), Some(String::new())));
    }
}
