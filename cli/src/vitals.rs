//! What this process uses of its machine: memory against its limit, and room on the disk of its folder. As gauges.
//!
//! They are read from where Linux tells them; what is not told there (another system, another layout) has no gauge.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

/// Reads them for one process.
#[derive(Clone)]
pub struct Vitals {
    folder: PathBuf,
}

/// The value of a line such as `VmRSS:     1024 kB`, in bytes.
fn kilobytes(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1_024)
}

// Bytes are far below 2^53, so the conversion is exact.
fn gauge(name: &'static str, bytes: u64) {
    metrics::gauge!(name).set(bytes as f64);
}

// === impl Vitals ===

impl Vitals {
    /// Of this process, whose data lies in this folder.
    pub fn of(folder: &Path) -> Self {
        Self { folder: folder.to_owned() }
    }

    /// Reads them and sets the gauges. Blocks, as long as a disk does.
    pub fn set(&self) {
        if let Some(used) = fs::read_to_string("/proc/self/status").ok().and_then(|text| kilobytes(&text, "VmRSS")) {
            gauge("process_resident_memory_bytes", used);
        }
        if let Some(limit) = dnc_consensus::memory::limit() {
            gauge("dnc_memory_limit_bytes", limit);
        }
        if let Ok(disk) = statvfs(&self.folder) {
            gauge("dnc_disk_bytes", disk.blocks().saturating_mul(disk.fragment_size()));
            gauge("dnc_disk_free_bytes", disk.blocks_available().saturating_mul(disk.fragment_size()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_proc_is_read_by_its_name() {
        let text = "Name:\tdnc\nVmHWM:\t 20 kB\nVmRSS:\t    12 kB\n";
        assert_eq!(kilobytes(text, "VmRSS"), Some(12 * 1_024));
        assert_eq!(kilobytes(text, "VmSwap"), None);
        assert_eq!(kilobytes(text, "Name"), None);
    }
}
