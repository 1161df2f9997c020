//! A client's trace context propagates through the router to the nodes, for gRPC checks, REST checks and opt-outs.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::cluster::tls::test_ca;
use dnc_tests::cluster::{Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef};
use dnc_tests::process::Role;
use dnc_tests::{http, wait};
use dnc_tls::{CertificateSource, PortKind, Tls, TlsMode};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::trace::v1::Span;
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

const EXPORT_TIMEOUT: Duration = Duration::from_secs(30);
const PHONE_NUMBER: &str = "2015550100";
/// The parent span of all requests in the test.
const CLIENT_SPAN_ID: [u8; 8] = [7; 8];

/// An OTLP server that stores the spans that it receives.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

/// A cluster environment that exports traces to the collector. Nodes use HTTPS and the standard OpenTelemetry variable.
/// The other processes use plaintext and `DNC_OTLP_ENDPOINT`.
struct TracingEnv {
    plaintext_addr: SocketAddr,
    tls_addr: SocketAddr,
    ca: PathBuf,
}

// === impl Collector ===

impl Collector {
    async fn start(&self, tls: Tls) -> Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let service = TraceServiceServer::new(self.clone());
        tokio::spawn(
            Server::builder().add_service(service).serve_with_incoming(tls.incoming(listener, PortKind::Grpc)),
        );
        Ok(address)
    }

    /// Returns the received spans of the trace whose ID repeats the byte `trace`.
    fn spans(&self, trace: u8) -> Vec<Span> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter().filter(|span| span.trace_id == [trace; 16]).cloned().collect()
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|resource| resource.scope_spans);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(scopes.flat_map(|scope| scope.spans));
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

// === impl TracingEnv ===

impl TracingEnv {
    async fn new(collector: &Collector, dir: &Path) -> Result<TracingEnv> {
        let (authority, ca) = (test_ca(1)?, dir.join("ca.pem"));
        std::fs::write(&ca, authority.pem())?;
        let certificate =
            authority.issue(dnc_tls::Role::Router, "collector", &["127.0.0.1".into()], Duration::from_secs(3_600))?;
        let tls = Tls::open(
            CertificateSource::issued(certificate.pem(), ca.clone()),
            TlsMode::Required,
            &dnc_tls::Role::ALL,
        )?;
        Ok(TracingEnv {
            plaintext_addr: collector.start(Tls::plaintext()).await?,
            tls_addr: collector.start(tls).await?,
            ca,
        })
    }
}

impl ClusterEnv for TracingEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        let endpoint = match process.role {
            Role::Node => ("OTEL_EXPORTER_OTLP_ENDPOINT", format!("https://{}", self.tls_addr)),
            Role::Meta | Role::Router => ("DNC_OTLP_ENDPOINT", format!("http://{}", self.plaintext_addr)),
        };
        let variables =
            [endpoint, ("SSL_CERT_FILE", self.ca.display().to_string()), ("OTEL_BSP_SCHEDULE_DELAY", "100".into())];
        placement.options.env_vars.extend(variables.map(|(name, value)| (name.into(), value)));
        Ok(placement)
    }
}

/// Builds the W3C `traceparent` header for a request in `trace`.
fn traceparent(trace: u8) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    format!("00-{}-{}-01", hex(&[trace; 16]), hex(&CLIENT_SPAN_ID))
}

fn traced_request<T>(trace: u8, message: T) -> Result<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("traceparent", traceparent(trace).parse()?);
    Ok(request)
}

/// Whether a span called `name` has an unbroken chain of parents up to the client's span.
fn has_linked_span(spans: &[Span], name: &str) -> bool {
    spans.iter().any(|span| span.name == name && is_linked(spans, span))
}

fn is_linked(spans: &[Span], span: &Span) -> bool {
    let parent = || spans.iter().find(|parent| parent.span_id == span.parent_span_id);
    span.parent_span_id == CLIENT_SPAN_ID || parent().is_some_and(|parent| is_linked(spans, parent))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn router_and_node_spans_descend_from_client_span_for_every_api() -> Result<()> {
    let collector = Collector::default();
    let size = ClusterSize { routers: 1, ..ClusterSize::default() };
    let dir = tempfile::tempdir()?;
    let cluster = Cluster::start_in(size, &mut TracingEnv::new(&collector, dir.path()).await?).await?;
    let url = cluster.router_urls().into_iter().next().context("the cluster has no router")?;
    let mut checks = CheckServiceClient::connect(url.clone()).await?;

    let single = v1::CheckRequest { phone_number: PHONE_NUMBER.into(), ..v1::CheckRequest::default() };
    checks.check(traced_request(1, single.clone())?).await?;
    let numbers = vec![12_015_550_100, 12_015_550_101];
    checks.packed_check(traced_request(2, v1::PackedCheckRequest { numbers, ..Default::default() })?).await?;
    let items = vec![v1::BulkItem { phone_number: PHONE_NUMBER.into(), ..v1::BulkItem::default() }];
    checks.bulk_check(traced_request(3, v1::BulkCheckRequest { items, ..Default::default() })?).await?;
    let mut responses = checks.check_stream(traced_request(4, tokio_stream::once(single))?).await?.into_inner();
    responses.message().await?.context("no response on the stream")?;
    let path = format!("/api/v1/dnc/check/{PHONE_NUMBER}");
    let response = http::send(cluster.routers[0].http, "GET", &path, &[("traceparent", &traceparent(5))], "").await?;
    ensure!(response.status == 200, "{response:?}");
    let opt_out = v1::AddSuppressionRequest {
        phone_number: PHONE_NUMBER.into(),
        reason: "asked".into(),
        added_by: "tests".into(),
        ..v1::AddSuppressionRequest::default()
    };
    SuppressionServiceClient::connect(url).await?.add_suppression(traced_request(6, opt_out)?).await?;

    for (trace, name) in
        (1..=6).zip(["node_check", "node_check", "node_check", "node_check", "node_check", "node_call"])
    {
        wait::until(EXPORT_TIMEOUT, &format!("{name} in trace {trace}"), async || {
            Ok(has_linked_span(&collector.spans(trace), name).then_some(()))
        })
        .await?;
        ensure!(!format!("{:?}", collector.spans(trace)).contains(PHONE_NUMBER), "a number in trace {trace}");
    }
    cluster.passed()
}
