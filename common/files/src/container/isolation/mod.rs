//! Unpacks files in a child process, so that a file that exhausts memory or CPU time fails only its own request
//! (`docs/contributing/adr/0039`).
//!
//! The child, or *worker*, is this program again. It has no file and no secret: it fetches the file's bytes from its
//! parent, and sends back plain text. `protocol` has the messages, `parent` and `worker` the two sides.

mod parent;
mod protocol;
mod worker;

use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};

pub(super) use self::parent::unpack;
pub use self::worker::run as run_worker;
use crate::Options;

/// The only argument of a worker. A program that calls [`enable`] must call [`run_worker`] when it gets it.
pub const WORKER_ARGUMENT: &str = "--unpack-worker";

/// A workbook's text takes up to this many times its size in memory.
const MEMORY_PER_TEXT_BYTE: u64 = 4;
/// Even the smallest file gets the memory for this much text.
const MIN_TEXT_BYTES: u64 = 32 << 20;
const MIN_CPU_SECONDS: u64 = 10;
const MAX_CPU_SECONDS: u64 = 3_600;
/// A file gets another second of CPU time for this many bytes.
const BYTES_PER_CPU_SECOND: u64 = 100_000;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// What the worker for one file may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerLimits {
    pub memory_bytes: u64,
    pub cpu_seconds: u64,
}

/// From now on, this process unpacks every file in a worker. Only Linux has the means, so it does nothing elsewhere.
pub fn enable() {
    IS_ENABLED.store(cfg!(target_os = "linux"), Ordering::Relaxed);
}

pub(super) fn is_enabled() -> bool {
    IS_ENABLED.load(Ordering::Relaxed)
}

impl WorkerLimits {
    /// The limits grow with the file, so that a small upload cannot use much.
    pub fn for_file(length: u64, options: &Options) -> Self {
        let text_bytes = length.saturating_mul(options.max_ratio).min(options.max_workbook_bytes);
        Self {
            memory_bytes: text_bytes.max(MIN_TEXT_BYTES).saturating_mul(MEMORY_PER_TEXT_BYTE),
            cpu_seconds: (MIN_CPU_SECONDS + length / BYTES_PER_CPU_SECOND).min(MAX_CPU_SECONDS),
        }
    }
}
