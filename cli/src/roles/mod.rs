//! Startup and shutdown of the server roles: meta voter (metadata server), storage node and router. Each server's logic
//! is in its own crate.
//!
//! All roles start in the same order: settings, data directory, sockets, logging, metrics, signal handlers, then the
//! server. A missing setting, a port conflict or an unwritable directory is therefore reported before anything runs.

pub mod exposure;
pub mod ignored;
pub mod integrations;
#[cfg(test)]
mod limits;
pub mod meta;
pub mod node;
#[cfg(test)]
mod reference;
pub mod router;
mod tls;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use dnc_commands::shutdown;
use dnc_consensus::DiskMonitor;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use crate::admin;
use crate::config::Setting;
use crate::listen::{self, BoundSocket};
use crate::recorder::{self, MetricsRenderer};
use crate::telemetry::{self, LogFormat, Telemetry};

/// Flags that every server takes.
#[derive(clap::Args, Serialize)]
pub struct CommonFlags {
    /// Configuration file (TOML). Environment variables (DNC_...) override it, and flags override both.
    #[arg(long, value_name = "FILE", env = "DNC_CONFIG")]
    #[serde(skip)]
    config: Option<PathBuf>,
    /// Log format. Set the log level with DNC_LOG: a comma-separated list of `level` or `target=level`.
    #[arg(long, value_enum)]
    log_format: Option<LogFormat>,
    /// OTLP endpoint for traces, such as http://localhost:4317. By default, traces are not exported.
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<String>,
    #[command(flatten)]
    tls: tls::TlsFlags,
    /// Allow listening on a non-loopback address without TLS or, for a router, without authentication.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    insecure: bool,
}

/// Process-level settings of a meta voter or a node. A router has its own, because its sockets differ.
#[derive(Serialize, Deserialize)]
struct ProcessSettings {
    listen: String,
    raft_listen: String,
    http_listen: String,
    log_format: LogFormat,
    otlp_endpoint: String,
    insecure: bool,
    tls: tls::Settings,
}

/// The sockets of a voter or a node.
struct Sockets {
    service: BoundSocket,
    raft: BoundSocket,
    http: BoundSocket,
}

/// The running support services of a meta voter or a node: logs, traces, metrics and signal handling.
struct ServerRuntime {
    telemetry: Telemetry,
    metrics: MetricsRenderer,
    stop: CancellationToken,
}

/// Returns this machine's host name, if it has one.
pub fn hostname() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

/// Fails with a "missing setting" error unless `is_set`.
fn require(is_set: bool, setting: Setting) -> Result<()> {
    if is_set { Ok(()) } else { Err(setting.missing()) }
}

/// Returns the `/readyz` callback that reports that the server is read-only while its disk is unhealthy.
fn disk_limitation(disk: &DiskMonitor) -> impl Fn() -> Option<String> + Clone + Send + Sync + use<> {
    let disk = disk.clone();
    move || disk.problem().map(|problem| format!("it accepts no writes and cannot be a leader: {problem}"))
}

/// Runs a server until it exits or a signal stops it. Its error is logged here, and only here.
pub async fn serve(
    telemetry: Telemetry,
    stop: &CancellationToken,
    server: impl Future<Output = Result<()>>,
) -> ExitCode {
    let result = shutdown::with_grace_period(stop, server).await;
    let code = match result {
        Ok(()) => {
            info!("stopped");
            ExitCode::SUCCESS
        }
        Err(error) => {
            error!(error = format!("{error:#}"), "stopped with an error");
            ExitCode::FAILURE
        }
    };
    telemetry.finish().await;
    code
}

/// Runs a server alongside its admin HTTP endpoints. When either exits, cancels `stop` to stop the other.
async fn run_with_admin(
    stop: &CancellationToken,
    server: impl Future<Output = Result<()>>,
    admin: impl Future<Output = Result<()>>,
) -> Result<()> {
    let on_exit = |result: Result<()>| {
        stop.cancel();
        result
    };
    let (server, admin) = tokio::join!(async { on_exit(server.await) }, async { on_exit(admin.await) });
    server.and(admin)
}

// === impl ProcessSettings ===

impl ProcessSettings {
    /// Returns the default settings, with these ports on loopback.
    fn with_ports(listen: u16, raft_listen: u16, http_listen: u16, tls: tls::Settings) -> Self {
        let loopback = |port| format!("127.0.0.1:{port}");
        Self {
            listen: loopback(listen),
            raft_listen: loopback(raft_listen),
            http_listen: loopback(http_listen),
            log_format: LogFormat::Json,
            otlp_endpoint: String::new(),
            insecure: false,
            tls,
        }
    }

    /// Fails if the process would be exposed to the network without TLS by accident. Returns the warning to log if the
    /// exposure is allowed: `insecure` is set, or the cluster already ran that way (is grandfathered).
    async fn check_exposure(
        &self,
        sockets: &Sockets,
        identity: &tls::Identity,
        history: &exposure::ExposureHistory,
        voters: &[String],
    ) -> Result<Option<String>> {
        let ports = [(Setting("listen"), &sockets.service), (Setting("raft_listen"), &sockets.raft)];
        let missing: &[&str] = if identity.is_secured() { &[] } else { &["TLS"] };
        let is_grandfathered = async {
            history.may_have_run_unprotected()
                || !history.is_protected() && dnc_meta::owner::any_voter_allows_unauthenticated(voters).await
        };
        let warning = exposure::check(&ports, missing, self.insecure, is_grandfathered).await?;
        history.record(self.insecure || warning.is_some(), !identity.accepts_plaintext())?;
        Ok(warning)
    }

    /// Binds the sockets. Call it before anything runs, so that a port conflict is reported first.
    fn bind(&self) -> Result<Sockets> {
        Ok(Sockets {
            service: listen::bind(Setting("listen"), &self.listen)?,
            raft: listen::bind(Setting("raft_listen"), &self.raft_listen)?,
            http: listen::bind(Setting("http_listen"), &self.http_listen)?,
        })
    }

    /// Starts logging, tracing, metrics and signal handling. `role` labels the metrics; `service` and `instance` label
    /// the traces.
    fn start(
        self,
        role: &'static str,
        service: &'static str,
        data_dir: &Path,
        instance: String,
    ) -> Result<ServerRuntime> {
        let telemetry = telemetry::start(telemetry::Options {
            format: self.log_format,
            filter: telemetry::SERVER_FILTER,
            otlp_endpoint: self.otlp_endpoint,
            service,
            instance,
        })?;
        Ok(ServerRuntime { telemetry, metrics: recorder::install(role, data_dir)?, stop: shutdown::on_signals()? })
    }
}

// === impl ServerRuntime ===

impl ServerRuntime {
    /// Runs a server with its metrics and health endpoints until it exits or a signal stops it. `server` receives a
    /// sender for its readiness and a shutdown token. `limitation` describes any degraded state for `/readyz`.
    async fn serve<F>(
        self,
        http: BoundSocket,
        limitation: impl Fn() -> Option<String> + Clone + Send + Sync + 'static,
        server: impl FnOnce(watch::Sender<bool>, CancellationToken) -> F,
    ) -> ExitCode
    where
        F: Future<Output = Result<()>>,
    {
        let (ready, is_ready) = watch::channel(false);
        let server = server(ready, self.stop.clone());
        let admin = admin::serve(http.listener, self.metrics, is_ready, limitation, self.stop.clone());
        serve(self.telemetry, &self.stop, run_with_admin(&self.stop, server, admin)).await
    }
}
