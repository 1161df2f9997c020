//! `dnc router`: runs the server that clients connect to. It serves metrics and health checks on its public HTTP port,
//! and also on `metrics_listen` if that is set.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use dnc_commands::shutdown;
use dnc_meta::owner;
use dnc_router::AuthenticationMode;
use dnc_tls::Role;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::{info, warn};

use super::{CommonFlags, exposure, integrations, require, run_with_admin, serve, tls};
use crate::config::{self, Setting};
use crate::telemetry::{self, LogFormat};
use crate::{admin, listen, recorder};

/// Flags of `dnc router`.
#[derive(clap::Args, Serialize)]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    common: CommonFlags,
    /// Listen address for gRPC.
    #[arg(long, value_name = "ADDRESS")]
    grpc_listen: Option<String>,
    /// Listen address for REST, /metrics, /healthz and /readyz.
    #[arg(long, value_name = "ADDRESS")]
    http_listen: Option<String>,
    /// Separate listen address for /metrics, /healthz and /readyz, for Prometheus and probes. Always plaintext and
    /// unauthenticated.
    #[arg(long, value_name = "ADDRESS")]
    metrics_listen: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    integrations: integrations::Flags,
    /// Service addresses of the meta voters.
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    meta: Option<Vec<String>>,
    /// Service addresses of nodes that provide the cluster metadata while no meta voter is available.
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    nodes: Option<Vec<String>>,
    /// Directory for temporary files during an import.
    #[arg(long, value_name = "DIR")]
    spool_dir: Option<PathBuf>,
}

/// Process-level settings of a router.
#[derive(Serialize, Deserialize)]
pub(super) struct ProcessSettings {
    grpc_listen: String,
    http_listen: String,
    metrics_listen: String,
    #[serde(flatten)]
    integrations: integrations::Addresses,
    log_format: LogFormat,
    otlp_endpoint: String,
    insecure: bool,
    tls: tls::Settings,
}

pub(super) fn defaults() -> (ProcessSettings, dnc_router::Options) {
    (ProcessSettings::default(), dnc_router::Options::default())
}

/// The settings that a router would have with this file and the current environment.
pub fn load_options(file: Option<&Path>) -> Result<dnc_router::Options> {
    let (process, defaults) = defaults();
    Ok(config::load(file, &BTreeMap::<String, String>::new(), process, defaults)?.1)
}

/// Runs a router until a shutdown signal arrives.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (process, defaults) = defaults();
    let (process, options) = config::load(flags.common.config.as_deref(), &flags, process, defaults)?;
    require(!options.meta.is_empty() || !options.nodes.is_empty(), Setting("meta"))?;
    options.check()?;

    let addresses = [process.grpc_listen.as_str(), &process.http_listen];
    // A router with an operator's certificate can recover shards. A router with its own spool directory saves its
    // certificate there, so that it can start while no voter is reachable.
    let cert_path =
        (options.spool_dir != std::env::temp_dir()).then(|| options.spool_dir.join(dnc_node::CERTIFICATE_FILE));
    let identity =
        process.tls.member_identity(&[Role::Router, Role::Operator], &addresses, &options.meta, cert_path)?;
    let grpc = listen::bind(Setting("grpc_listen"), &process.grpc_listen)?;
    let http = listen::bind(Setting("http_listen"), &process.http_listen)?;
    let metrics_socket = Some(&process.metrics_listen).filter(|address| !address.is_empty());
    let metrics_socket = metrics_socket.map(|address| listen::bind(Setting("metrics_listen"), address)).transpose()?;
    let missing = [
        (!identity.is_secured()).then_some("TLS"),
        (options.authentication == AuthenticationMode::Off).then_some("authentication"),
    ];
    let missing: Vec<&str> = missing.into_iter().flatten().collect();
    let ports = [(Setting("grpc_listen"), &grpc), (Setting("http_listen"), &http)];
    let is_grandfathered =
        async { identity.accepts_plaintext() && owner::any_voter_allows_unauthenticated(&options.meta).await };
    let warning = exposure::check(&ports, &missing, process.insecure, is_grandfathered).await?;
    let (integrations, warnings) = process.integrations.bind(&options, identity.is_secured(), process.insecure).await?;
    let telemetry = telemetry::start(telemetry::Options {
        format: process.log_format,
        filter: telemetry::SERVER_FILTER,
        otlp_endpoint: process.otlp_endpoint,
        service: "dnc-router",
        instance: grpc.address.to_string(),
    })?;
    let metrics = recorder::install("router", &options.spool_dir)?;
    let stop = shutdown::on_signals()?;
    for warning in warning.into_iter().chain(warnings) {
        warn!("{warning}");
    }
    if options.authentication == AuthenticationMode::Observed {
        warn!("authentication is `observed`: any client without an API key has admin access and can create keys");
    }
    info!(grpc = %grpc.address, http = %http.address, "starting router");

    let (ready, is_ready) = watch::channel(false);
    let router = async {
        let Some(tls) = stop.run_until_cancelled(identity.activate()).await else { return Ok(()) };
        let listeners = dnc_router::Listeners { grpc: grpc.listener, http: http.listener, integrations, tls };
        Ok(dnc_router::run(options, listeners, metrics.clone(), ready, stop.clone()).await?)
    };
    let Some(metrics_socket) = metrics_socket else { return Ok(serve(telemetry, &stop, router).await) };
    let admin = admin::serve(metrics_socket.listener, metrics.clone(), is_ready, || None, stop.clone());
    Ok(serve(telemetry, &stop, run_with_admin(&stop, router, admin)).await)
}

impl Default for ProcessSettings {
    fn default() -> Self {
        Self {
            grpc_listen: "127.0.0.1:7400".into(),
            http_listen: "127.0.0.1:7480".into(),
            metrics_listen: String::new(),
            integrations: integrations::Addresses::default(),
            log_format: LogFormat::Json,
            otlp_endpoint: String::new(),
            insecure: false,
            tls: tls::Settings::member_defaults(),
        }
    }
}
