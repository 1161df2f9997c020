//! Sets up logging and tracing. Logs go to stderr, as text or one JSON object per line. Traces go to an OTLP endpoint
//! if one is configured.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::ValueEnum;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::tonic_types::transport::ClientTlsConfig;
use opentelemetry_otlp::{WithExportConfig, WithTonicConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SdkTracerProvider;
use serde::{Deserialize, Serialize};
use tracing::{Level, Metadata};
use tracing_subscriber::filter::{LevelFilter, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

/// The environment variable with the log filter: a comma-separated list of `level` or `target=level`.
const FILTER_ENV: &str = "DNC_LOG";
/// The default log filter for servers, which silences noisy libraries. openraft warns about every message to a down
/// peer, in every group, and logs errors when a stopped group does not respond or accept heartbeats. h2 warns about
/// each connection with many canceled calls, without identifying the client. Our own code logs and counts what an
/// operator needs to know about these. rustls warns about each client that sends an IP address as the server name.
pub const SERVER_FILTER: &str =
    "info,openraft=error,openraft::raft=off,openraft::core::heartbeat=off,h2=error,rustls::msgs=error";
/// The default log filter for `dnc dev`. It is quieter, for a terminal, and hides the warnings from voters and nodes
/// discovering each other at startup.
pub const DEV_FILTER: &str = "warn,openraft=error,openraft::raft=off,openraft::core::heartbeat=off,h2=error,\
     rustls::msgs=error,dnc_meta_client::follow=error";
/// The crates whose spans are exported regardless of the log filter, along with `ROUTER_CRATES`. Third-party libraries
/// are not traced.
const TRACED_CRATES: [&str; 5] = ["dnc_router", "dnc_node", "dnc_meta", "dnc_meta_client", "dnc_consensus"];
/// The crates that make up the router. A filter directive for `dnc_router` also applies to them.
const ROUTER_CRATES: [&str; 25] = [
    "dnc_api",
    "dnc_audit",
    "dnc_backup",
    "dnc_clock",
    "dnc_cluster",
    "dnc_compliance",
    "dnc_console",
    "dnc_events",
    "dnc_files",
    "dnc_history",
    "dnc_imports",
    "dnc_integrations",
    "dnc_keyring",
    "dnc_lists",
    "dnc_operate",
    "dnc_optouts",
    "dnc_pipeline",
    "dnc_read",
    "dnc_remote",
    "dnc_stats",
    "dnc_scrub_service",
    "dnc_transport",
    "dnc_shortcut",
    "dnc_standalone",
    "dnc_tenants",
];
/// Timeout for exporting one batch of spans.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for flushing spans at exit. It must fit within the shutdown timeout.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Logging and tracing options.
pub struct Options {
    pub format: LogFormat,
    /// The default log filter. `DNC_LOG` overrides it.
    pub filter: &'static str,
    /// The OTLP endpoint for traces (`http://host:4317`). If empty, the standard `OTEL_` environment variables apply,
    /// and without those, traces are not exported.
    pub otlp_endpoint: String,
    /// The service's name in traces.
    pub service: &'static str,
    /// Distinguishes this process from other instances of its service.
    pub instance: String,
}

/// Keeps the trace exporter running. Call [`Telemetry::finish`] to flush it.
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
}

/// Starts logs and traces for the process. Call it once, within the runtime.
pub fn start(options: Options) -> Result<Telemetry> {
    let filter = match std::env::var(FILTER_ENV) {
        Ok(text) => EnvFilter::try_new(expand_filter(&text)).with_context(|| format!("read {FILTER_ENV}"))?,
        Err(_) => EnvFilter::new(options.filter),
    };
    let log_layer = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let log_layer = match options.format {
        LogFormat::Json => log_layer.json().flatten_event(true).with_current_span(true).with_span_list(false).boxed(),
        LogFormat::Text => log_layer.compact().with_target(false).with_ansi(std::io::stderr().is_terminal()).boxed(),
    };
    let from_env = |name| std::env::var(name).ok().filter(|endpoint| !endpoint.is_empty());
    let endpoint = Some(options.otlp_endpoint).filter(|endpoint| !endpoint.is_empty());
    // Fall back to the standard OpenTelemetry environment variables.
    let endpoint = endpoint
        .or_else(|| from_env(opentelemetry_otlp::OTEL_EXPORTER_OTLP_TRACES_ENDPOINT))
        .or_else(|| from_env(opentelemetry_otlp::OTEL_EXPORTER_OTLP_ENDPOINT));
    let traces = endpoint.map(|endpoint| tracer_provider(&endpoint, options.service, options.instance)).transpose()?;
    let trace_layer = traces.as_ref().map(|provider| {
        let trace_layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("dnc"));
        trace_layer.with_filter(filter_fn(is_traced).with_max_level_hint(LevelFilter::DEBUG))
    });
    let log_layer = log_layer.with_filter(filter);
    tracing_subscriber::registry().with(log_layer).with(trace_layer).try_init().context("initialize logging")?;
    Ok(Telemetry { traces })
}

/// Selects our own spans at DEBUG and above, and our events at INFO and above. The spans of checks are DEBUG because
/// they are too expensive to create when tracing is off.
fn is_traced(source: &Metadata<'_>) -> bool {
    let level = if source.is_span() { Level::DEBUG } else { Level::INFO };
    *source.level() <= level
        && source
            .target()
            .split("::")
            .next()
            .is_some_and(|source| TRACED_CRATES.contains(&source) || ROUTER_CRATES.contains(&source))
}

fn tracer_provider(endpoint: &str, service: &'static str, instance: String) -> Result<SdkTracerProvider> {
    let mut exporter =
        opentelemetry_otlp::SpanExporter::builder().with_tonic().with_endpoint(endpoint).with_timeout(EXPORT_TIMEOUT);
    if endpoint.starts_with("https://") {
        exporter = exporter.with_tls_config(ClientTlsConfig::new().with_enabled_roots());
    }
    let exporter = exporter
        .build()
        .with_context(|| format!("send traces to `{endpoint}` (--otlp-endpoint, DNC_OTLP_ENDPOINT)"))?;
    let has_service_name = std::env::var_os("OTEL_SERVICE_NAME").is_some();
    let resource = if has_service_name { Resource::builder() } else { Resource::builder().with_service_name(service) };
    let resource = resource
        .with_attribute(KeyValue::new("service.instance.id", instance))
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .build();
    opentelemetry::global::set_text_map_propagator(TraceContextPropagator::new());
    // The batch processor's queue is bounded: if the endpoint is down, it drops spans and never blocks.
    Ok(SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build())
}

// === impl Telemetry ===

impl Telemetry {
    /// Flushes pending spans, with a timeout.
    pub async fn finish(self) {
        let Some(traces) = self.traces else { return };
        // Shutdown blocks its thread, and the exporter's connection needs the runtime's workers.
        let flushed = tokio::task::spawn_blocking(move || traces.shutdown_with_timeout(FLUSH_TIMEOUT)).await;
        if let Ok(Err(error)) = flushed {
            tracing::warn!(%error, "failed to flush traces");
        }
    }
}

/// Applies the filter's directives for `dnc_router` to each of the router's crates. The original filter comes last, so
/// an explicit directive for one of those crates, or for openraft, wins.
fn expand_filter(filter: &str) -> String {
    let expand = |alias: &str, crates: &[&str]| -> String {
        let levels = filter.split(',').filter_map(|part| part.trim().strip_prefix(alias));
        let levels = levels.filter(|level| level.is_empty() || level.starts_with('='));
        levels.flat_map(|level| crates.iter().map(move |name| format!("{name}{level},"))).collect()
    };
    // At `info`, openraft logs every heartbeat of every shard.
    let is_info = filter.split(',').any(|part| part.trim().eq_ignore_ascii_case("info"));
    // Filters written for earlier releases can name crates that have since been split or renamed.
    String::from(if is_info { "openraft=warn," } else { "" })
        + &expand("dnc_router", &ROUTER_CRATES)
        + &expand("dnc_admin", &["dnc_backup", "dnc_operate", "dnc_stats", "dnc_tenants"])
        + &expand("dnc_audit", &["dnc_compliance"])
        + &expand("dnc_optouts", &["dnc_history", "dnc_imports"])
        + &expand("dnc_reports", &["dnc_stats"])
        + &expand("dnc_server", &["dnc_transport"])
        + filter
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn router_filter_applies_to_all_router_crates() {
        assert_eq!(expand_filter("warn,dnc_node=debug"), "warn,dnc_node=debug");
        let expanded = expand_filter("info, dnc_router=debug");
        assert!(expanded.ends_with(",info, dnc_router=debug"), "{expanded}");
        let router = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../router");
        let entries =
            ["", "check", "services"].into_iter().flat_map(|group| router.join(group).read_dir().unwrap().flatten());
        for manifest in entries.filter_map(|entry| std::fs::read_to_string(entry.path().join("Cargo.toml")).ok()) {
            let name = manifest.split('"').nth(1).unwrap().replace('-', "_");
            assert!(expanded.contains(&format!("{name}=debug,")), "{name} is not in {expanded}");
        }
        assert!(expand_filter("dnc_admin=debug").contains("dnc_backup=debug,"));
        assert_eq!(expand_filter("dnc_router::api=debug"), "dnc_router::api=debug");
    }

    #[test]
    fn filter_for_a_crate_of_an_earlier_release_applies_to_its_successor() {
        assert_eq!(expand_filter("dnc_server=debug"), "dnc_transport=debug,dnc_server=debug");
        assert_eq!(expand_filter("dnc_reports"), "dnc_stats,dnc_reports");
        assert_eq!(expand_filter("dnc_optouts=trace"), "dnc_history=trace,dnc_imports=trace,dnc_optouts=trace");
    }

    #[test]
    fn info_level_excludes_raft_heartbeats_unless_openraft_is_named() {
        let parsed = |filter| EnvFilter::new(expand_filter(filter)).to_string();
        assert_eq!(parsed("info"), "openraft=warn,info");
        assert_eq!(parsed("info,openraft=info"), "openraft=info,info");
        assert_eq!(parsed("debug"), "debug");
    }

    #[test]
    fn traces_only_our_spans_at_debug_and_above() {
        struct CountingLayer(Arc<AtomicUsize>);
        impl<S: tracing::Subscriber> Layer<S> for CountingLayer {
            fn on_new_span(
                &self,
                _: &tracing::span::Attributes<'_>,
                _: &tracing::span::Id,
                _: tracing_subscriber::layer::Context<'_, S>,
            ) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }

            fn on_event(&self, _: &tracing::Event<'_>, _: tracing_subscriber::layer::Context<'_, S>) {
                self.0.fetch_add(100, Ordering::Relaxed);
            }
        }
        let count = Arc::new(AtomicUsize::new(0));
        let layer =
            CountingLayer(Arc::clone(&count)).with_filter(filter_fn(is_traced).with_max_level_hint(LevelFilter::DEBUG));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            drop(tracing::debug_span!(target: "dnc_router::api::checks", "ours"));
            drop(tracing::trace_span!(target: "dnc_router", "too fine"));
            drop(tracing::info_span!(target: "h2", "not ours"));
            tracing::info!(target: "dnc_node", "ours");
            tracing::debug!(target: "dnc_node", "too fine");
        });
        assert_eq!(count.load(Ordering::Relaxed), 101);
    }
}
