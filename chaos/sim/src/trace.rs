//! The ordered event trace of a run: a hash of all events to verify determinism, and the latest lines for debugging.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3;

/// A shared handle to a run's trace.
#[derive(Clone)]
pub struct Trace {
    inner: Arc<Mutex<Inner>>,
}

struct Inner {
    now: Duration,
    hash: Xxh3,
    line_count: u64,
    last_lines: VecDeque<String>,
    keep_lines: usize,
    echo: bool,
}

// === impl Trace ===

impl Trace {
    /// Creates a trace that keeps its last `keep_lines` lines. With `echo`, it also prints every line.
    pub fn new(keep_lines: usize, echo: bool) -> Trace {
        let inner = Inner {
            now: Duration::ZERO,
            hash: Xxh3::new(),
            line_count: 0,
            last_lines: VecDeque::with_capacity(keep_lines),
            keep_lines,
            echo,
        };
        Trace { inner: Arc::new(Mutex::new(inner)) }
    }

    /// Sets the time for code that runs outside a simulated host.
    pub fn set_now(&self, now: Duration) {
        self.inner.lock().now = now;
    }

    /// The time since the simulation started.
    pub fn now(&self) -> Duration {
        turmoil::sim_elapsed().unwrap_or_else(|| self.inner.lock().now)
    }

    /// Appends a timestamped line.
    #[allow(clippy::print_stdout)] // The user requested the trace on stdout.
    pub fn note(&self, source: &str, message: fmt::Arguments<'_>) {
        let line = format!("{:>9.3} {source}: {message}", self.now().as_secs_f64());
        let mut inner = self.inner.lock();
        inner.hash.update(line.as_bytes());
        inner.line_count += 1;
        if inner.echo {
            println!("{line}");
        }
        if inner.last_lines.len() == inner.keep_lines {
            inner.last_lines.pop_front();
        }
        inner.last_lines.push_back(line);
    }

    /// Adds `bytes` and the current time to the hash, without logging a line.
    pub fn hash_bytes(&self, bytes: &[u8]) {
        let now = self.now();
        let mut inner = self.inner.lock();
        inner.hash.update(&now.as_nanos().to_le_bytes());
        inner.hash.update(bytes);
    }

    /// The hash of all events so far.
    pub fn hash(&self) -> u64 {
        self.inner.lock().hash.digest()
    }

    /// The number of lines logged so far.
    pub fn line_count(&self) -> u64 {
        self.inner.lock().line_count
    }

    /// The most recent lines, oldest first.
    pub fn last_lines(&self) -> Vec<String> {
        self.inner.lock().last_lines.iter().cloned().collect()
    }
}

/// Appends a formatted line to a trace: `note!(trace, source, "format", ..)`.
#[macro_export]
macro_rules! note {
    ($trace:expr, $source:expr, $($args:tt)*) => {
        $trace.note(&$source, format_args!($($args)*))
    };
}
