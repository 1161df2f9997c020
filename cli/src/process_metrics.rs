//! Gauges for this process's resource usage: memory and its limit, and space on the data directory's disk.
//!
//! The values come from Linux interfaces. If one is unavailable (another OS or layout), its gauge is not set.

use std::fs;
use std::path::{Path, PathBuf};

use nix::sys::statvfs::statvfs;

/// Samples the resource usage of this process.
#[derive(Clone)]
pub struct ProcessMetrics {
    data_dir: PathBuf,
}

/// Parses a `/proc` line such as `VmRSS: 1024 kB`, and returns its value in bytes.
fn proc_field_bytes(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1_024)
}

// Bytes are far below 2^53, so the conversion is exact.
fn set_gauge(name: &'static str, bytes: u64) {
    metrics::gauge!(name).set(bytes as f64);
}

// === impl ProcessMetrics ===

impl ProcessMetrics {
    /// Creates a sampler whose disk gauges refer to the file system of `data_dir`.
    pub fn new(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned() }
    }

    /// Updates the gauges. Blocks for as long as the disk takes to respond.
    pub fn update(&self) {
        if let Some(used) =
            fs::read_to_string("/proc/self/status").ok().and_then(|text| proc_field_bytes(&text, "VmRSS"))
        {
            set_gauge("process_resident_memory_bytes", used);
        }
        if let Some(limit) = dnc_consensus::memory::limit() {
            set_gauge("dnc_memory_limit_bytes", limit);
        }
        if let Ok(disk) = statvfs(&self.data_dir) {
            set_gauge("dnc_disk_bytes", disk.blocks().saturating_mul(disk.fragment_size()));
            set_gauge("dnc_disk_free_bytes", disk.blocks_available().saturating_mul(disk.fragment_size()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_field_by_name() {
        let text = "Name:\tdnc\nVmHWM:\t 20 kB\nVmRSS:\t    12 kB\n";
        assert_eq!(proc_field_bytes(text, "VmRSS"), Some(12 * 1_024));
        assert_eq!(proc_field_bytes(text, "VmSwap"), None);
        assert_eq!(proc_field_bytes(text, "Name"), None);
    }
}
