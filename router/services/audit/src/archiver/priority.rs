//! The CPU priority of archiving. Hashing and encrypting a block of records takes as long as thousands of checks, so
//! archiving yields the CPU to checks as long as it keeps up. With a backlog it runs at normal priority, because
//! falling behind permanently would drop records.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use dnc_priority::CpuShare;

use crate::Error;

/// The priority of archiving rounds: low, unless there is a backlog or a request is waiting for a round.
#[derive(Default)]
pub struct Priority {
    has_backlog: AtomicBool,
    boosts: AtomicUsize,
}

/// Keeps rounds at normal priority until it is dropped.
pub struct BoostGuard<'a>(&'a Priority);

// === impl Priority ===

impl Priority {
    /// Records whether the latest round found a backlog.
    pub fn set_backlog(&self, has_backlog: bool) {
        self.has_backlog.store(has_backlog, Ordering::Relaxed);
    }

    /// Raises the priority, including for the remaining steps of the round in progress.
    pub fn boost(&self) -> BoostGuard<'_> {
        self.boosts.fetch_add(1, Ordering::Relaxed);
        BoostGuard(self)
    }

    /// Runs CPU-bound work on a blocking thread at the current priority.
    pub async fn run_blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
        let is_low = !self.has_backlog.load(Ordering::Relaxed) && self.boosts.load(Ordering::Relaxed) == 0;
        Ok(tokio::task::spawn_blocking(move || if is_low { CpuShare::Tenth.run(work) } else { work() }).await?)
    }
}

impl Drop for BoostGuard<'_> {
    fn drop(&mut self) {
        self.0.boosts.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn priority_is_low_unless_backlogged_or_boosted() {
        let niceness = || rustix::process::getpriority_process(None).expect("every thread has a priority");
        let (priority, normal) = (Priority::default(), niceness());
        let (current, low) = (
            async || priority.run_blocking(niceness).await.expect("the work should finish"),
            (normal + CpuShare::Tenth as i32).min(19),
        );
        assert_eq!(current().await, low);
        let guard = priority.boost();
        assert_eq!(current().await, normal);
        drop(guard);
        assert_eq!(current().await, low);
        priority.set_backlog(true);
        assert_eq!(current().await, normal);
    }
}
