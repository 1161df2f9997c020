//! Runs long synchronous work without stalling other tasks on the same runtime worker.

use std::future::poll_fn;
use std::pin::pin;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// Runs `work` on this thread, after moving the worker's queued tasks to another thread. Without a multi-threaded
/// runtime, just runs it.
pub fn run_blocking<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Like [`run_blocking`], for one step of a request with thousands of entries. If too many steps are already running,
/// runs it inline instead.
pub fn run_blocking_bounded<T>(step: impl FnOnce() -> T) -> T {
    /// More threads would only take CPU time from checks.
    static THREADS: Semaphore = Semaphore::const_new(16);
    match THREADS.try_acquire() {
        Ok(_permit) => run_blocking(step),
        Err(_) => step(),
    }
}

/// Drives `work`, with each poll inside [`run_blocking_bounded`].
pub async fn run_blocking_future<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| run_blocking_bounded(|| work.as_mut().poll(context))).await
}
