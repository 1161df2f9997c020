//! Logs and traces. Logs go to stderr, one JSON object a line; traces go to an OTLP endpoint when one is configured.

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

/// The variable that says what is logged, as `level` or `target=level`, separated by commas.
const FILTER: &str = "DNC_LOG";
/// What servers log unless told. openraft warns of every message to a peer that is down, for every group, and calls it an
/// error that a stopped group does not answer or take heartbeats; h2 warns of each connection on which callers have given up many calls, and
/// not of whose it is. What an operator needs of that is logged and counted by our own code.
pub const SERVER: &str = "info,openraft=error,openraft::raft=off,openraft::core::heartbeat=off,h2=error";
/// What `dnc dev` logs unless told: less, for its terminal. While it starts, voters and nodes look for each other.
pub const DEV: &str =
    "warn,openraft=error,openraft::raft=off,openraft::core::heartbeat=off,h2=error,dnc_meta_client::follow=error";
/// Whose spans are traced, whatever is logged: our own, not those of the libraries below.
const TRACED: [&str; 5] = ["dnc_router", "dnc_node", "dnc_meta", "dnc_meta_client", "dnc_consensus"];
/// The crates that `dnc_router` is made of. Who names it in a filter means them too.
const ROUTERS: [&str; 22] = [
    "dnc_api",
    "dnc_audit",
    "dnc_backup",
    "dnc_clock",
    "dnc_cluster",
    "dnc_compliance",
    "dnc_console",
    "dnc_events",
    "dnc_files",
    "dnc_integrations",
    "dnc_keyring",
    "dnc_lists",
    "dnc_operate",
    "dnc_optouts",
    "dnc_pipeline",
    "dnc_read",
    "dnc_remote",
    "dnc_reports",
    "dnc_scrub_service",
    "dnc_server",
    "dnc_shortcut",
    "dnc_tenants",
];
/// How long one export of traces may take.
const EXPORT_LIMIT: Duration = Duration::from_secs(3);
/// How long the last traces may take when the process ends: within the shutdown's own limit.
const FLUSH_LIMIT: Duration = Duration::from_secs(2);

/// How log lines look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// What to log and where to send traces.
pub struct Options {
    /// How log lines look.
    pub format: LogFormat,
    /// What is logged unless `DNC_LOG` says otherwise.
    pub filter: &'static str,
    /// Where traces go (`http://host:4317`); empty for nowhere.
    pub otlp_endpoint: String,
    /// The service's name in traces.
    pub service: &'static str,
    /// Tells this process from the others of its service.
    pub instance: String,
}

/// Keeps telemetry going; [`Telemetry::finish`] sends what is left.
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
}

/// Starts logs and traces for the process. Call it once, within the runtime.
pub fn start(options: Options) -> Result<Telemetry> {
    let filter = match std::env::var(FILTER) {
        Ok(text) => EnvFilter::try_new(with_crates(&text)).with_context(|| format!("read {FILTER}"))?,
        Err(_) => EnvFilter::new(options.filter),
    };
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let lines = match options.format {
        LogFormat::Json => lines.json().flatten_event(true).with_current_span(true).with_span_list(false).boxed(),
        LogFormat::Text => lines.compact().with_target(false).with_ansi(std::io::stderr().is_terminal()).boxed(),
    };
    let told = |name| std::env::var(name).ok().filter(|endpoint| !endpoint.is_empty());
    let endpoint = Some(options.otlp_endpoint).filter(|endpoint| !endpoint.is_empty());
    // The variables that all programs with OpenTelemetry know.
    let endpoint = endpoint
        .or_else(|| told(opentelemetry_otlp::OTEL_EXPORTER_OTLP_TRACES_ENDPOINT))
        .or_else(|| told(opentelemetry_otlp::OTEL_EXPORTER_OTLP_ENDPOINT));
    let traces = endpoint.map(|endpoint| exporter(&endpoint, options.service, options.instance)).transpose()?;
    let spans = traces.as_ref().map(|provider| {
        let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("dnc"));
        spans.with_filter(filter_fn(is_traced).with_max_level_hint(LevelFilter::DEBUG))
    });
    let lines = lines.with_filter(filter);
    tracing_subscriber::registry().with(lines).with(spans).try_init().context("initialize logging")?;
    Ok(Telemetry { traces })
}

/// Spans down to debug: a check's costs too much to be made where nobody looks. What is logged in them from info on.
fn is_traced(of: &Metadata<'_>) -> bool {
    let level = if of.is_span() { Level::DEBUG } else { Level::INFO };
    *of.level() <= level
        && of.target().split("::").next().is_some_and(|of| TRACED.contains(&of) || ROUTERS.contains(&of))
}

fn exporter(endpoint: &str, service: &'static str, instance: String) -> Result<SdkTracerProvider> {
    let mut exporter =
        opentelemetry_otlp::SpanExporter::builder().with_tonic().with_endpoint(endpoint).with_timeout(EXPORT_LIMIT);
    if endpoint.starts_with("https://") {
        exporter = exporter.with_tls_config(ClientTlsConfig::new().with_enabled_roots());
    }
    let exporter = exporter
        .build()
        .with_context(|| format!("send traces to `{endpoint}` (--otlp-endpoint, DNC_OTLP_ENDPOINT)"))?;
    let named = std::env::var_os("OTEL_SERVICE_NAME").is_some();
    let resource = if named { Resource::builder() } else { Resource::builder().with_service_name(service) };
    let resource = resource
        .with_attribute(KeyValue::new("service.instance.id", instance))
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .build();
    opentelemetry::global::set_text_map_propagator(TraceContextPropagator::new());
    // The batch processor's queue is bounded: what an endpoint that is down does not take is dropped, never waited for.
    Ok(SdkTracerProvider::builder().with_batch_exporter(exporter).with_resource(resource).build())
}

// === impl Telemetry ===

impl Telemetry {
    /// Sends what is left, within a limit.
    pub async fn finish(self) {
        let Some(traces) = self.traces else { return };
        // It blocks its thread; the exporter's connection needs the others.
        let flushed = tokio::task::spawn_blocking(move || traces.shutdown_with_timeout(FLUSH_LIMIT)).await;
        if let Ok(Err(error)) = flushed {
            tracing::warn!(%error, "failed to flush traces");
        }
    }
}

/// The filter, with what it says of the router said of the crates that it is made of. What it says of those itself comes later, and counts.
fn with_crates(filter: &str) -> String {
    let expand = |alias: &str, crates: &[&str]| -> String {
        let levels = filter.split(',').filter_map(|part| part.trim().strip_prefix(alias));
        let levels = levels.filter(|level| level.is_empty() || level.starts_with('='));
        levels.flat_map(|level| crates.iter().map(move |name| format!("{name}{level},"))).collect()
    };
    // Released filters can name crates that have since been split.
    expand("dnc_router", &ROUTERS)
        + &expand("dnc_admin", &["dnc_backup", "dnc_operate", "dnc_reports", "dnc_tenants"])
        + &expand("dnc_audit", &["dnc_compliance"])
        + filter
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn a_filter_for_the_router_holds_for_all_that_it_is_made_of() {
        assert_eq!(with_crates("info,dnc_node=debug"), "info,dnc_node=debug");
        let whole = with_crates("info, dnc_router=debug");
        assert!(whole.ends_with(",info, dnc_router=debug"), "{whole}");
        let router = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../router");
        let entries =
            ["", "check", "services"].into_iter().flat_map(|group| router.join(group).read_dir().unwrap().flatten());
        for manifest in entries.filter_map(|entry| std::fs::read_to_string(entry.path().join("Cargo.toml")).ok()) {
            let name = manifest.split('"').nth(1).unwrap().replace('-', "_");
            assert!(whole.contains(&format!("{name}=debug,")), "{name} is not in {whole}");
        }
        assert!(with_crates("dnc_admin=debug").contains("dnc_backup=debug,"));
        assert_eq!(with_crates("dnc_router::api=debug"), "dnc_router::api=debug");
    }

    #[test]
    fn spans_are_traced_down_to_debug_and_only_our_own() {
        struct Count(Arc<AtomicUsize>);
        impl<S: tracing::Subscriber> Layer<S> for Count {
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
        let seen = Arc::new(AtomicUsize::new(0));
        let layer = Count(Arc::clone(&seen)).with_filter(filter_fn(is_traced).with_max_level_hint(LevelFilter::DEBUG));
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), || {
            drop(tracing::debug_span!(target: "dnc_router::api::checks", "ours"));
            drop(tracing::trace_span!(target: "dnc_router", "too fine"));
            drop(tracing::info_span!(target: "h2", "not ours"));
            tracing::info!(target: "dnc_node", "ours");
            tracing::debug!(target: "dnc_node", "too fine");
        });
        assert_eq!(seen.load(Ordering::Relaxed), 101);
    }
}
