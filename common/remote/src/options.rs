//! The router's `[sync]` settings: limits on list syncs and access to remote sources.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{Location, OwnStorage};

/// Limits on syncs, and how their sources are reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SyncOptions {
    /// Whether this router runs scheduled syncs. It always runs syncs on request.
    pub by_schedule: bool,
    /// Maximum number of concurrent syncs on this router.
    pub max_at_once: usize,
    /// Total time limit for one sync, in seconds.
    pub limit_s: u64,
    /// How long a file in a watched directory must be unmodified before it is imported, in seconds.
    pub settle_s: u64,
    /// Connect timeout, in milliseconds.
    pub connect_ms: u64,
    /// How long a source may send no data, in milliseconds.
    pub idle_ms: u64,
    /// Maximum number of attempts for each file or directory listing.
    pub attempts: u32,
    /// Delay before the first retry, in milliseconds. It doubles with each retry.
    pub pause_ms: u64,
    /// Maximum delay between attempts, in milliseconds.
    pub max_pause_ms: u64,
    /// The longest `Retry-After` delay that a source may request during a sync, in seconds.
    pub max_retry_after_s: u64,
    /// Delay before a failed scheduled sync is retried, unless it is due earlier, in seconds.
    pub retry_s: u64,
    /// Timeout for looking up one number at a list's source, in milliseconds.
    pub lookup_ms: u64,
    /// URL of the object storage endpoint. If empty, it comes from the environment and defaults to Amazon S3.
    pub s3_endpoint: String,
    /// Object storage region. If empty, it comes from the environment.
    pub s3_region: String,
    /// Allowlist of the URLs that clients may use for lists and backups, including everything below them. If empty, any
    /// location that the router can reach is allowed.
    pub places: Vec<String>,
    /// File with the SFTP private key, in OpenSSH format. Leave empty if registries use passwords.
    pub sftp_key_file: String,
    /// SFTP known hosts file, in OpenSSH format. If empty, the user's own file is used.
    pub sftp_known_hosts: String,
    /// For `dnc server`: how to reach its backup location.
    #[serde(skip)]
    pub own_storage: Option<OwnStorage>,
}

// === impl SyncOptions ===

impl Default for SyncOptions {
    fn default() -> Self {
        Self {
            by_schedule: true,
            max_at_once: 2,
            limit_s: 4 * 3_600,
            settle_s: 30,
            connect_ms: 10_000,
            idle_ms: 60_000,
            attempts: 5,
            pause_ms: 1_000,
            max_pause_ms: 60_000,
            max_retry_after_s: 600,
            retry_s: 3_600,
            lookup_ms: 5_000,
            s3_endpoint: String::new(),
            s3_region: String::new(),
            places: Vec::new(),
            sftp_key_file: String::new(),
            sftp_known_hosts: String::new(),
            own_storage: None,
        }
    }
}

impl SyncOptions {
    /// Whether the `places` allowlist lets clients use this location.
    pub fn allows(&self, location: &Location) -> bool {
        self.places.is_empty() || location.is_below(&self.places)
    }

    /// The first entry of `places` that is not a valid location.
    pub fn invalid_location(&self) -> Option<&str> {
        self.places.iter().map(String::as_str).find(|location| Location::parse(location).is_err())
    }

    /// The name, value and maximum of each limit. No value may be 0.
    pub fn bounds(&self) -> [(&'static str, u64, u64); 10] {
        [
            ("sync.max_at_once", self.max_at_once as u64, 16),
            ("sync.limit_s", self.limit_s, 7 * 24 * 3_600),
            ("sync.connect_ms", self.connect_ms, 600_000),
            ("sync.idle_ms", self.idle_ms, 3_600_000),
            ("sync.attempts", self.attempts.into(), 100),
            ("sync.pause_ms", self.pause_ms, 600_000),
            ("sync.max_pause_ms", self.max_pause_ms, 3_600_000),
            ("sync.max_retry_after_s", self.max_retry_after_s, 24 * 3_600),
            ("sync.retry_s", self.retry_s, 31 * 24 * 3_600),
            // Must stay below the timeout of a REST request.
            ("sync.lookup_ms", self.lookup_ms, 10_000),
        ]
    }

    /// The timeout for opening a connection.
    pub fn connect_timeout(&self) -> Duration {
        Duration::from_millis(self.connect_ms)
    }

    /// How long a source may send no data.
    pub fn idle_timeout(&self) -> Duration {
        Duration::from_millis(self.idle_ms)
    }

    /// The timeout for looking up one number at a list's source.
    pub fn lookup_timeout(&self) -> Duration {
        Duration::from_millis(self.lookup_ms)
    }

    /// The longest `Retry-After` delay that a source may request.
    pub fn max_retry_after(&self) -> Duration {
        Duration::from_secs(self.max_retry_after_s)
    }
}
