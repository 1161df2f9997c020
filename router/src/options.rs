//! The router's settings, with their defaults and validation.

use std::path::PathBuf;
use std::time::Duration;

use dnc_api::Origin;
use dnc_audit::AuditOptions;
use dnc_backup::BackupOptions;
use dnc_events::EventOptions;
use dnc_integrations::{IntegrationOptions, RespOptions, SipOptions};
use dnc_lists::import::ImportOptions;
use dnc_lists::schedule::ScheduleError;
use dnc_pipeline::jwt::JwtOptions;
use dnc_pipeline::{AuthMode, Limits, TenantLimit};
use dnc_remote::SyncOptions;
use dnc_scrub_service::ScrubResultOptions;
use serde::{Deserialize, Serialize};

/// A router's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Service addresses of the meta voters, `host:port`.
    pub meta: Vec<String>,
    /// Service addresses of nodes that can provide the catalog while the meta group is unavailable. Optional.
    pub nodes: Vec<String>,
    /// Timeout for a check, unless the client requests a shorter one, in milliseconds.
    pub deadline_ms: u64,
    /// How long a check waits for a replica before it also queries another one, in milliseconds.
    pub hedge_ms: u64,
    /// Whether a shard leader may serve reads alone while it holds its lease. This assumes that the nodes' clock rates
    /// differ by at most 20%. If disabled, every check reads from a quorum and relies on no clock.
    pub lease_reads: bool,
    /// Whether single checks and packed checks (bulk checks with numbers as integers) use a fast path that bypasses the
    /// general HTTP/2 server.
    pub shortcut: bool,
    /// Timeout for adding or removing an opt-out, in milliseconds.
    pub write_deadline_ms: u64,
    /// Maximum count of numbers in one bulk check over gRPC.
    pub max_bulk_grpc: usize,
    /// Maximum count of numbers in one bulk check over REST.
    pub max_bulk_rest: usize,
    /// Maximum size of a REST request body, in bytes.
    pub max_body_bytes: usize,
    /// Maximum number of concurrent requests across gRPC and REST. Each tenant's share is part of this total. Further
    /// requests are rejected with a retry delay.
    pub max_in_flight: usize,
    /// Bytes of memory for all requests in progress. One request may use a third of it. The limit is raised
    /// automatically if `max_body_bytes` or a bulk limit needs more.
    pub max_request_memory_bytes: usize,
    /// Maximum number of concurrent uploads of lead, opt-out and exemption files.
    pub max_uploads: usize,
    /// Maximum size of one such file, both before and after decompression.
    pub max_upload_bytes: u64,
    /// Maximum number of open connections across gRPC and REST. Further connections are closed.
    pub max_connections: usize,
    /// Timeout for receiving an HTTP request's headers, including the idle time before them, in milliseconds. It should
    /// exceed a proxy's idle timeout: no request is lost if the proxy closes the connection first.
    pub header_read_ms: u64,
    /// Maximum age of a connection, in seconds. The client then reconnects, which spreads load to new routers. Requests
    /// in flight are completed.
    pub max_connection_age_s: u64,
    /// Origins whose web pages may use the REST API, such as `https://crm.example`. Pages from other origins can
    /// neither read nor write.
    pub allowed_origins: Vec<Origin>,
    /// Networks of the proxies in front of this router, such as `10.0.0.0/24`. Their `X-Forwarded-For` header names the
    /// client for sign-in limits and the audit log.
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// Whether the web console is served at `/` of the REST port.
    pub console: bool,
    /// Directory for the temporary files of imports in progress.
    pub spool_dir: PathBuf,
    /// File with the key that encrypts list providers' credentials: 32 bytes, in hexadecimal or base64. If empty, the
    /// environment variable `DNC_SECRET_KEY` is used. Without either, credentials are rejected.
    pub secret_key_file: PathBuf,
    /// Whether clients need an API key.
    pub authentication: AuthMode,
    /// File with the initial cluster-wide admin API key, which is valid regardless of the keys in the catalog.
    /// Optional.
    pub admin_key_file: PathBuf,
    /// Rate limits on this router for checks with each tenant's keys and tokens.
    pub tenant_limits: Vec<TenantLimit>,
    /// Tokens from the company's identity provider, which are accepted in addition to API keys.
    pub jwt: JwtOptions,
    /// The ID of the cluster that this router belongs to, from `dnc cluster status`. If the router finds a different
    /// cluster, checks return UNKNOWN until that cluster is restored or an operator starts fresh. Optional.
    pub expected_cluster_id: String,
    /// For the temporary cluster of `dnc backup drill`: the router syncs no list and calls no webhook.
    #[serde(skip)]
    pub is_drill: bool,
    /// Set by `dnc server`.
    #[serde(skip)]
    pub server: Option<dnc_standalone::ServerDir>,
    /// For `dnc server --behind-proxy`: the REST port has no TLS.
    #[serde(skip)]
    pub is_behind_proxy: bool,
    /// Limits on imports.
    pub import: ImportOptions,
    /// Limits on syncs, and how their sources are reached.
    pub sync: SyncOptions,
    /// Scheduled backups.
    pub backup: BackupOptions,
    /// Audit log settings, such as the archive's location and key.
    pub audit: AuditOptions,
    /// Where the results of uploaded scrubs are kept.
    pub scrub_results: ScrubResultOptions,
    /// Subscribers and webhooks.
    pub events: EventOptions,
    /// The HTTP integrations, and the settings common to all integrations.
    pub integrations: IntegrationOptions,
    /// The Redis protocol listener.
    pub resp: RespOptions,
    /// The SIP redirect server.
    pub sip: SipOptions,
}

/// Why a router's settings are invalid.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum BadOptions {
    /// There is no address to get the catalog from.
    #[error("a router needs the address of a meta voter or of a node")]
    NoPeers,
    /// The named limit is 0, which would allow nothing.
    #[error("{0} must be at least 1")]
    Zero(&'static str),
    /// An entry of `sync.places`, the allowlist of list and backup locations, is not a valid URL.
    #[error("sync.places: {0} is not a directory, server or bucket URL")]
    BadPlace(String),
    /// The JWT settings would accept no token, or any token.
    #[error("jwt: {0}")]
    BadJwt(&'static str),
    /// Tenant limits have no effect without authentication.
    #[error("tenant_limits apply to API keys and tokens, but authentication is off; enable it or remove the limits")]
    LimitsWithoutKeys,
    #[error("expected_cluster_id must be 32 hexadecimal digits, as shown by `dnc cluster status`")]
    BadClusterId,
    #[error("backup.schedule: {0}")]
    BadSchedule(#[from] ScheduleError),
    /// A limit exceeds its supported maximum.
    #[error("{name} must be at most {max}")]
    TooLarge {
        /// The setting's key, such as `import.max_bytes`.
        name: &'static str,
        /// The largest allowed value.
        max: u64,
    },
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Self {
            meta: Vec::new(),
            nodes: Vec::new(),
            deadline_ms: 1_000,
            hedge_ms: 15,
            lease_reads: true,
            shortcut: true,
            write_deadline_ms: 5_000,
            max_bulk_grpc: 10_000,
            max_bulk_rest: 1_000,
            max_body_bytes: 1 << 20,
            max_in_flight: 4_096,
            max_request_memory_bytes: 384 << 20,
            max_uploads: 4,
            max_upload_bytes: 2 << 30,
            max_connections: 10_000,
            // nginx and cloud load balancers close idle connections after 60 s.
            header_read_ms: 90_000,
            max_connection_age_s: 1_800,
            allowed_origins: Vec::new(),
            trusted_proxies: Vec::new(),
            console: true,
            spool_dir: std::env::temp_dir(),
            secret_key_file: PathBuf::new(),
            authentication: AuthMode::Off,
            admin_key_file: PathBuf::new(),
            tenant_limits: Vec::new(),
            jwt: JwtOptions::default(),
            expected_cluster_id: String::new(),
            is_drill: false,
            server: None,
            is_behind_proxy: false,
            import: ImportOptions::default(),
            sync: SyncOptions::default(),
            backup: BackupOptions::default(),
            audit: AuditOptions::default(),
            scrub_results: ScrubResultOptions::default(),
            events: EventOptions::default(),
            integrations: IntegrationOptions::default(),
            resp: RespOptions::default(),
            sip: SipOptions::default(),
        }
    }
}

impl Options {
    /// The expected cluster, if one is set.
    pub fn expected_cluster(&self) -> Option<u128> {
        let digits = self.expected_cluster_id.replace('-', "");
        u128::from_str_radix(&digits, 16).ok().filter(|_| digits.len() == 32)
    }

    /// Validates the settings.
    pub fn check(&self) -> Result<(), BadOptions> {
        if self.meta.is_empty() && self.nodes.is_empty() {
            return Err(BadOptions::NoPeers);
        }
        if let Some(location) = self.sync.invalid_location() {
            return Err(BadOptions::BadPlace(location.into()));
        }
        if let Some(reason) = self.jwt.validation_error() {
            return Err(BadOptions::BadJwt(reason));
        }
        if self.authentication == AuthMode::Off && !self.tenant_limits.is_empty() {
            return Err(BadOptions::LimitsWithoutKeys);
        }
        self.backup.schedule()?;
        if !self.expected_cluster_id.is_empty() && self.expected_cluster().is_none() {
            return Err(BadOptions::BadClusterId);
        }
        let import = &self.import;
        let bounds: [(&'static str, u64, u64); 26] = [
            ("backup.keep", self.backup.keep.into(), 10_000),
            ("deadline_ms", self.deadline_ms, 60_000),
            ("integrations.timeout_ms", self.integrations.timeout_ms, 60_000),
            ("hedge_ms", self.hedge_ms, 60_000),
            ("write_deadline_ms", self.write_deadline_ms, 60_000),
            ("max_bulk_grpc", self.max_bulk_grpc as u64, 100_000),
            ("max_bulk_rest", self.max_bulk_rest as u64, 100_000),
            ("max_body_bytes", self.max_body_bytes as u64, 64 << 20),
            ("max_in_flight", self.max_in_flight as u64, 1_000_000),
            ("max_request_memory_bytes", self.max_request_memory_bytes as u64, 1 << 40),
            ("max_uploads", self.max_uploads as u64, 64),
            ("max_upload_bytes", self.max_upload_bytes, 1 << 40),
            ("max_connections", self.max_connections as u64, 1_000_000),
            ("header_read_ms", self.header_read_ms, 600_000),
            ("max_connection_age_s", self.max_connection_age_s, 7 * 24 * 3_600),
            ("import.max_at_once", import.max_at_once as u64, 64),
            ("import.max_bytes", import.max_bytes, 1 << 40),
            ("import.max_files", import.max_files as u64, 100_000),
            ("import.max_blocks", import.max_blocks as u64, 100_000_000),
            ("import.max_changes", import.max_changes as u64, 1_000_000_000),
            ("import.shards_at_once", import.shards_at_once as u64, 4_096),
            ("import.idle_s", import.idle_s, 3_600),
            // The timeout for writing one batch to a shard. `limit_s` covers the whole import.
            ("import.run_s", import.run_s, 3_600),
            ("import.verify_s", import.verify_s, 24 * 3_600),
            ("import.stage_s", import.stage_s, 7 * 24 * 3_600),
            ("import.limit_s", import.limit_s, 7 * 24 * 3_600),
        ];
        for (name, value, max) in bounds
            .into_iter()
            .chain(self.sync.bounds())
            .chain(self.audit.bounds())
            .chain(self.events.bounds())
            .chain(self.scrub_results.bounds())
        {
            if value == 0 {
                return Err(BadOptions::Zero(name));
            }
            if value > max {
                return Err(BadOptions::TooLarge { name, max });
            }
        }
        Ok(())
    }

    pub(crate) fn limits(&self) -> Limits {
        let &Self { max_in_flight, max_connections, max_bulk_grpc, max_bulk_rest, .. } = self;
        let (deadline, max_request_memory) = (self.deadline(), self.request_memory());
        Limits { deadline, max_in_flight, max_request_memory, max_connections, max_bulk_grpc, max_bulk_rest }
    }

    pub(crate) fn api_settings(&self) -> dnc_api::Settings {
        dnc_api::Settings {
            authentication: self.authentication,
            allowed_origins: self.allowed_origins.clone(),
            sends_hsts: self.is_behind_proxy,
            check_timeout: self.deadline(),
            write_timeout: self.write_deadline(),
            header_read_timeout: self.header_read(),
            max_connection_age: self.max_connection_age(),
            max_body_bytes: self.max_body_bytes,
            max_bulk_rest: self.max_bulk_rest,
            max_upload_bytes: self.max_upload_bytes,
            upload_idle_timeout: Duration::from_secs(self.import.idle_s),
            spool_dir: self.spool_dir.clone(),
            shortcut: self.shortcut,
            is_drill: self.is_drill,
        }
    }

    /// The settings for the lists service.
    pub fn lists(&self) -> dnc_lists::Options {
        dnc_lists::Options {
            spool_dir: self.spool_dir.clone(),
            check_timeout: self.deadline(),
            import: self.import.clone(),
            sync: self.sync.clone(),
        }
    }

    /// The memory budget for requests, in bytes: enough for the largest request that the other settings allow.
    pub fn request_memory(&self) -> usize {
        self.max_request_memory_bytes
            .max(12 * self.max_body_bytes)
            .max(4_096 * self.max_bulk_grpc.max(self.max_bulk_rest))
    }

    /// The timeout for a check.
    pub fn deadline(&self) -> Duration {
        Duration::from_millis(self.deadline_ms)
    }

    /// The timeout for receiving an HTTP request's headers.
    pub fn header_read(&self) -> Duration {
        Duration::from_millis(self.header_read_ms)
    }

    /// The age at which a connection is closed gracefully.
    pub fn max_connection_age(&self) -> Duration {
        Duration::from_secs(self.max_connection_age_s)
    }

    /// The timeout for adding or removing an opt-out.
    pub fn write_deadline(&self) -> Duration {
        Duration::from_millis(self.write_deadline_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_peer() -> Options {
        Options { meta: vec!["localhost:1".into()], ..Options::default() }
    }

    #[test]
    fn defaults_require_only_a_peer() {
        assert_eq!(Options::default().check(), Err(BadOptions::NoPeers));
        assert_eq!(with_peer().check(), Ok(()));
    }

    #[test]
    fn tenant_limits_require_authentication() {
        let tenant_limits = vec!["*=10".to_owned().try_into().expect("a limit")];
        let without_auth = Options { tenant_limits, ..with_peer() };
        assert_eq!(without_auth.check(), Err(BadOptions::LimitsWithoutKeys));
        assert_eq!(Options { authentication: AuthMode::Required, ..without_auth }.check(), Ok(()));
    }

    #[test]
    fn invalid_sync_location_is_rejected() {
        let mut options = with_peer();
        options.sync.places = vec!["file:///backups".into(), "/var/lists".into()];
        assert_eq!(options.check(), Err(BadOptions::BadPlace("/var/lists".into())));
    }

    #[test]
    fn out_of_range_limit_is_rejected_by_name() {
        let mut options = with_peer();
        options.max_bulk_rest = 0;
        assert_eq!(options.check(), Err(BadOptions::Zero("max_bulk_rest")));
        let mut options = with_peer();
        options.deadline_ms = 3_600_000;
        assert!(matches!(options.check(), Err(BadOptions::TooLarge { name: "deadline_ms", .. })));
    }

    #[test]
    fn unknown_setting_is_rejected() {
        assert!(serde_json::from_str::<Options>(r#"{"max_bulk": 5}"#).is_err());
        let options: Options = serde_json::from_str(r#"{"max_bulk_rest": 5}"#).expect("valid settings");
        assert_eq!(options.max_bulk_rest, 5);
        assert_eq!(options.max_bulk_grpc, 10_000);
    }
}
