//! `dnc dev`: a complete cluster in one process, with its data persisted in one directory.
//!
//! It runs the same servers with the same options as separate processes would, and adds only the wiring. By default, it
//! listens only on loopback. Start at [`run`]; `cluster` has the wiring.

#[cfg(test)]
mod allocations;
pub mod banner;
mod cluster;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use dnc_backup::BackupOptions;
use dnc_commands::connection::contexts::Contexts;
use dnc_commands::{output, shutdown};
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_router::AuditOptions;
use dnc_tls::Tls;
use tracing::warn;

pub use self::cluster::{Backends, DevCluster};
use crate::config::Setting;
use crate::data_dir::DataDirLock;
use crate::roles::{exposure, ignored, integrations, serve};
use crate::telemetry::{self, LogFormat};
use crate::{listen, recorder};

/// How long to wait for the cluster to become ready.
pub const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of `dnc dev`.
#[derive(clap::Args)]
pub struct Flags {
    /// Data directory.
    #[arg(long, value_name = "DIR", env = "DNC_DATA_DIR", default_value = "./data")]
    data_dir: PathBuf,
    /// Listen address for gRPC.
    #[arg(long, value_name = "ADDRESS", env = "DNC_GRPC_LISTEN", default_value = "127.0.0.1:7400")]
    grpc_listen: String,
    /// Listen address for REST, the web console and metrics.
    #[arg(long, value_name = "ADDRESS", env = "DNC_HTTP_LISTEN", default_value = "127.0.0.1:7480")]
    http_listen: String,
    #[command(flatten)]
    integrations: integrations::Flags,
    /// Log format. By default, only warnings and errors are logged; set DNC_LOG to change that.
    #[arg(long, value_enum, env = "DNC_LOG_FORMAT", default_value_t = LogFormat::Text)]
    log_format: LogFormat,
    /// OTLP endpoint for traces, such as http://localhost:4317. By default, traces are not exported.
    #[arg(long, value_name = "URL", env = "DNC_OTLP_ENDPOINT", default_value = "")]
    otlp_endpoint: String,
    /// Allow listening on a non-loopback address, without TLS or API keys.
    #[arg(long, env = "DNC_INSECURE")]
    insecure: bool,
    /// Disable the audit log. If a log is already open, also run `dnc audit close`.
    #[arg(long, env = "DNC_NO_AUDIT")]
    no_audit: bool,
    /// Continue the audit archive of the cluster with this ID, which is permanently gone (`audit.take_over`).
    #[arg(long, value_name = "ID", env = "DNC_AUDIT_TAKE_OVER", conflicts_with = "no_audit")]
    audit_take_over: Option<String>,
    /// Back up every night and log every change to this location: file:///directory or s3://bucket/path
    /// (`backup.place`).
    #[arg(
        long = "backup-location",
        visible_alias = "backup-place",
        value_name = "LOCATION",
        env = "DNC_BACKUP__PLACE"
    )]
    backup_location: Option<String>,
    /// File with the keys that encrypt backups (`backup.key_file`).
    #[arg(long, value_name = "FILE", env = "DNC_BACKUP__KEY_FILE")]
    backup_key_file: Option<PathBuf>,
    /// ID of the cluster that the data directory must belong to. If it does not, checks are UNKNOWN until you restore that
    /// cluster or start fresh.
    #[arg(long, value_name = "ID", env = "DNC_EXPECTED_CLUSTER_ID")]
    expected_cluster_id: Option<String>,
}

/// Runs the cluster until a shutdown signal arrives.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    anyhow::ensure!(
        !flags.data_dir.join(dnc_standalone::STATE_FILE).exists(),
        "data directory {} belongs to `dnc server`; start that instead",
        flags.data_dir.display()
    );
    let has_data = owner::check(&flags.data_dir, Owner::Dev)?.is_some();
    let _dir_lock = DataDirLock::acquire(&flags.data_dir)?;
    let grpc = listen::bind(Setting("grpc_listen"), &flags.grpc_listen)?;
    let http = listen::bind(Setting("http_listen"), &flags.http_listen)?;
    let ports = [(Setting("grpc_listen"), &grpc), (Setting("http_listen"), &http)];
    let history = exposure::ExposureHistory::new(&flags.data_dir, has_data);
    let is_grandfathered = async { history.may_have_run_unprotected() };
    let warning = exposure::check(&ports, &["TLS", "authentication"], flags.insecure, is_grandfathered).await?;
    let (addresses, router) = integrations::for_dev(&flags.integrations)?;
    let (integrations, warnings) = addresses.bind(&router, false, flags.insecure).await?;
    history.record(warning.is_some(), /* requires_tls */ false)?;
    let telemetry = telemetry::start(telemetry::Options {
        format: flags.log_format,
        filter: telemetry::DEV_FILTER,
        otlp_endpoint: flags.otlp_endpoint,
        service: "dnc-dev",
        instance: grpc.address.to_string(),
    })?;
    let metrics = recorder::install("dev", &flags.data_dir)?;
    let stop = shutdown::on_signals()?;
    for warning in warning.into_iter().chain(warnings).chain(ignored::warning::<Flags>()?) {
        warn!("{warning}");
    }
    let has_router_override = ["DNC_ROUTER", "DNC_CONTEXT"].iter().any(|name| std::env::var_os(name).is_some())
        || Contexts::read().map_or(true, |saved| saved.current.is_some());
    let mut banner = banner::addresses(&flags.data_dir, grpc.address, http.address);
    banner += &banner::integrations(integrations.listeners(/* http_tls */ false, /* resp_tls */ false));
    if !banner::stdout_is_journal() {
        banner = format!("{banner}\n\n{}", banner::example(grpc.address, http.address, has_router_override));
    }
    output::line("starting three meta voters, three nodes and a router")?;

    let work = async {
        let audit = match flags.no_audit {
            true => AuditOptions::default(),
            false => AuditOptions {
                take_over: flags.audit_take_over.unwrap_or_default(),
                ..cluster::audit_options(&flags.data_dir)?
            },
        };
        let (location, key_file) =
            (flags.backup_location.unwrap_or_default(), flags.backup_key_file.unwrap_or_default());
        let router = dnc_router::Options {
            audit,
            backup: BackupOptions { place: location, key_file, ..BackupOptions::default() },
            expected_cluster_id: flags.expected_cluster_id.unwrap_or_default(),
            // Allow webhooks to a developer's local services.
            events: dnc_router::EventOptions {
                private_targets: vec!["127.0.0.0/8".parse()?, "::1/128".parse()?],
                ..Default::default()
            },
            ..router
        };
        let listeners =
            dnc_router::Listeners { grpc: grpc.listener, http: http.listener, integrations, tls: Tls::plaintext() };
        let mut cluster =
            DevCluster::start_with_listeners(&flags.data_dir, &Backends::default(), router, listeners, metrics, &stop)?;
        match cluster.wait_ready_or_fenced(READY_TIMEOUT).await {
            Ok(true) => output::line(banner)?,
            Ok(false) => {}
            Err(error) => {
                stop.cancel();
                // The startup error is more informative than any shutdown error.
                let _ = cluster.join().await;
                return Err(error);
            }
        }
        cluster.join().await
    };
    Ok(serve(telemetry, &stop, work).await)
}
