//! Determines the memory limit of this process.

use std::fs;
use std::path::{Path, PathBuf};

const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// Returns the smallest of the machine's memory and the limits of the process's cgroup and its ancestors, in bytes.
/// Returns `None` without a Linux-style `/proc/meminfo`.
pub fn limit() -> Option<u64> {
    let text = fs::read_to_string("/proc/meminfo").ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:")?.trim().strip_suffix("kB"))?;
    let physical = total.trim().parse::<u64>().ok()?.checked_mul(1_024)?;
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    // For an unlimited cgroup, v2 reports `max`, and v1 reports a number larger than any real memory.
    let limits = limit_files(&cgroups, Path::new(CGROUP_ROOT)).into_iter().filter_map(|file| read_limit(&file));
    Some(limits.fold(physical, u64::min))
}

fn read_limit(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

/// Returns the memory limit files of the given cgroups and their ancestors. `cgroups` has one line per hierarchy:
/// `0::/a/b` for v2, and `4:memory:/a/b` for v1. In a container, the path may be the host's while the limit is at the
/// root.
fn limit_files(cgroups: &str, root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in cgroups.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (dir, name) = match parts.next() {
            Some("") => (root.to_owned(), "memory.max"),
            Some(controllers) if controllers.split(',').any(|controller| controller == "memory") => {
                (root.join("memory"), "memory.limit_in_bytes")
            }
            _ => continue,
        };
        let path = Path::new(parts.next().unwrap_or("/"));
        let ancestors = path.ancestors().map(|cgroup| dir.join(cgroup.strip_prefix("/").unwrap_or(cgroup)).join(name));
        files.extend(ancestors);
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_files_cover_the_cgroup_and_its_ancestors() {
        let names = |cgroups| -> Vec<String> {
            limit_files(cgroups, Path::new("/g")).iter().map(|file| file.display().to_string()).collect()
        };
        assert_eq!(
            names("0::/system.slice/dnc.service\n"),
            ["/g/system.slice/dnc.service/memory.max", "/g/system.slice/memory.max", "/g/memory.max"]
        );
        assert_eq!(names("0::/\n"), ["/g/memory.max"]);
        assert_eq!(
            names("5:cpu,cpuacct:/a\n4:memory:/docker/1\n"),
            [
                "/g/memory/docker/1/memory.limit_in_bytes",
                "/g/memory/docker/memory.limit_in_bytes",
                "/g/memory/memory.limit_in_bytes"
            ]
        );
        assert!(names("").is_empty());
    }

    #[test]
    fn limit_is_in_a_plausible_range() {
        let limit = limit().expect("available on Linux");
        assert!((1 << 20..1 << 50).contains(&limit), "{limit}");
    }
}
