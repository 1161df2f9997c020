//! A thread of the store that looks after something now and then.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The thread. Dropping it has it look once more, and waits for that.
pub(crate) struct Periodic {
    stop: Option<mpsc::SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Periodic {
    /// Calls `look` after each `interval`, and once more at the end: then it is given `true`.
    pub(crate) fn start(
        name: &str,
        interval: Duration,
        mut look: impl FnMut(bool) + Send + 'static,
    ) -> io::Result<Self> {
        let (stop, stopped) = mpsc::sync_channel::<()>(0);
        let run = move || loop {
            let at_the_end = stopped.recv_timeout(interval) != Err(RecvTimeoutError::Timeout);
            look(at_the_end);
            if at_the_end {
                return;
            }
        };
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Periodic {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("a store maintenance thread panicked");
        }
    }
}
