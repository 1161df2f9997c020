//! Where long work is done.

use std::future::poll_fn;
use std::pin::pin;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// Does what may take long on this thread, and has the tasks that wait for it taken over by another one. On a runtime that
/// has no other thread it is just done.
pub fn heavily<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|handle| handle.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Does one step of a request about thousands of entries in that way, unless many others are.
pub fn heavy_step<T>(step: impl FnOnce() -> T) -> T {
    /// More threads would only take the processors from checks.
    static THREADS: Semaphore = Semaphore::const_new(16);
    match THREADS.try_acquire() {
        Ok(_thread) => heavily(step),
        Err(_) => step(),
    }
}

/// The same for all its steps.
pub async fn heavy_steps<T>(work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    poll_fn(|context| heavy_step(|| work.as_mut().poll(context))).await
}
