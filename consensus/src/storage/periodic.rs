//! A background thread for periodic store maintenance.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

/// A handle to the thread. Dropping it runs the task one last time and waits for it to finish.
pub(crate) struct PeriodicThread {
    stop: Option<mpsc::SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl PeriodicThread {
    /// Calls `task(false)` after each `interval`, and `task(true)` once at shutdown.
    pub(crate) fn start(
        name: &str,
        interval: Duration,
        mut task: impl FnMut(bool) + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::sync_channel::<()>(0);
        let run = move || loop {
            let is_final = stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout);
            task(is_final);
            if is_final {
                return;
            }
        };
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for PeriodicThread {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("a store maintenance thread panicked");
        }
    }
}
