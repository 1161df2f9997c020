//! Who gets a processor first. Sealing a block takes as long as thousands of checks, so rounds leave it to them for as long as the archive
//! keeps up that way. With a backlog they take their share: to fall behind for good would end in dropped records.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::Error;

/// Such a thread gets a tenth of a processor that another one wants too.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// The priority of rounds: low, unless there is a backlog or somebody waits.
#[derive(Default)]
pub struct Priority {
    has_backlog: AtomicBool,
    waiting: AtomicUsize,
}

/// Somebody waits for a round, as long as this lives.
pub struct Waiting<'a>(&'a Priority);

// === impl Priority ===

impl Priority {
    /// Notes what a round has found.
    pub fn set_backlog(&self, has_backlog: bool) {
        self.has_backlog.store(has_backlog, Ordering::Relaxed);
    }

    /// Raises it, also for what is left of the round that is under way.
    pub fn wait(&self) -> Waiting<'_> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        Waiting(self)
    }

    /// Does work that blocks.
    pub async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
        let is_low = !self.has_backlog.load(Ordering::Relaxed) && self.waiting.load(Ordering::Relaxed) == 0;
        Ok(tokio::task::spawn_blocking(move || if is_low { lowered(work) } else { work() }).await?)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Works on a thread of its own, for none can raise its priority again. Only Linux has a priority for each thread; elsewhere, and
/// where it is refused, the work is done all the same.
fn lowered<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            #[cfg(target_os = "linux")]
            let _ = rustix::process::nice(NICENESS);
            work()
        });
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_has_a_low_priority_unless_there_is_a_backlog_or_somebody_waits() {
        let niceness = || rustix::process::getpriority_process(None).expect("a thread has one");
        let (priority, normal) = (Priority::default(), niceness());
        let (now, low) = (async || priority.compute(niceness).await.expect("done"), (normal + NICENESS).min(19));
        assert_eq!(now().await, low);
        let waiting = priority.wait();
        assert_eq!(now().await, normal);
        drop(waiting);
        assert_eq!(now().await, low);
        priority.set_backlog(true);
        assert_eq!(now().await, normal);
    }
}
