//! Traces go on from the caller through router and nodes, whichever way a call comes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::cluster::secured::authority;
use dnc_tests::cluster::{Cluster, Loopback, Place, Places, Size, Victim};
use dnc_tests::process::Role;
use dnc_tests::{http, wait};
use dnc_tls::{Mode, Port, Source, Tls};
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::trace::v1::Span;
use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::{Request, Response, Status};

/// How long spans may take to be sent.
const LIMIT: Duration = Duration::from_secs(30);
const PHONE_NUMBER: &str = "2015550100";
/// The span in which all calls are made.
const CALLER: [u8; 8] = [7; 8];

/// Takes what processes send over OTLP.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

/// Processes that send their traces there: nodes over https by OpenTelemetry's own variable, the others in the clear by ours.
struct Traced {
    clear: SocketAddr,
    secured: SocketAddr,
    ca: PathBuf,
}

// === impl Collector ===

impl Collector {
    async fn start(&self, tls: Tls) -> Result<SocketAddr> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let service = TraceServiceServer::new(self.clone());
        tokio::spawn(Server::builder().add_service(service).serve_with_incoming(tls.incoming(listener, Port::Grpc)));
        Ok(address)
    }

    /// What came of one trace.
    fn of(&self, trace: u8) -> Vec<Span> {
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

// === impl Traced ===

impl Traced {
    async fn new(collector: &Collector, folder: &Path) -> Result<Traced> {
        let (authority, ca) = (authority(1)?, folder.join("ca.pem"));
        std::fs::write(&ca, authority.pem())?;
        let own =
            authority.issue(dnc_tls::Role::Router, "collector", &["127.0.0.1".into()], Duration::from_secs(3_600))?;
        let tls = Tls::open(Source::issued(own.pem(), ca.clone()), Mode::Required, &dnc_tls::Role::ALL)?;
        Ok(Traced { clear: collector.start(Tls::clear()).await?, secured: collector.start(tls).await?, ca })
    }
}

impl Places for Traced {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = Loopback.place(process, data)?;
        let endpoint = match process.role {
            Role::Node => ("OTEL_EXPORTER_OTLP_ENDPOINT", format!("https://{}", self.secured)),
            Role::Meta | Role::Router => ("DNC_OTLP_ENDPOINT", format!("http://{}", self.clear)),
        };
        let variables =
            [endpoint, ("SSL_CERT_FILE", self.ca.display().to_string()), ("OTEL_BSP_SCHEDULE_DELAY", "100".into())];
        place.around.variables.extend(variables.map(|(name, value)| (name.into(), value)));
        Ok(place)
    }
}

/// Says that a call belongs to this trace.
fn traceparent(trace: u8) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    format!("00-{}-{}-01", hex(&[trace; 16]), hex(&CALLER))
}

fn traced<T>(trace: u8, message: T) -> Result<Request<T>> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("traceparent", traceparent(trace).parse()?);
    Ok(request)
}

/// Whether a span of this name is there, and all spans down to it from the caller's.
fn reaches(spans: &[Span], name: &str) -> bool {
    spans.iter().any(|span| span.name == name && is_linked(spans, span))
}

fn is_linked(spans: &[Span], span: &Span) -> bool {
    let parent = || spans.iter().find(|parent| parent.span_id == span.parent_span_id);
    span.parent_span_id == CALLER || parent().is_some_and(|parent| is_linked(spans, parent))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spans_of_routers_and_nodes_are_children_of_the_callers_whichever_way_a_call_comes() -> Result<()> {
    let collector = Collector::default();
    let size = Size { routers: 1, ..Size::default() };
    let folder = tempfile::tempdir()?;
    let cluster = Cluster::start_in(size, &mut Traced::new(&collector, folder.path()).await?).await?;
    let url = cluster.router_urls().into_iter().next().context("a router")?;
    let mut checks = CheckServiceClient::connect(url.clone()).await?;

    let one = v1::CheckRequest { phone_number: PHONE_NUMBER.into(), ..v1::CheckRequest::default() };
    checks.check(traced(1, one.clone())?).await?;
    let numbers = vec![12_015_550_100, 12_015_550_101];
    checks.packed_check(traced(2, v1::PackedCheckRequest { numbers, ..Default::default() })?).await?;
    let items = vec![v1::BulkItem { phone_number: PHONE_NUMBER.into(), ..v1::BulkItem::default() }];
    checks.bulk_check(traced(3, v1::BulkCheckRequest { items, ..Default::default() })?).await?;
    let mut answers = checks.check_stream(traced(4, tokio_stream::once(one))?).await?.into_inner();
    answers.message().await?.context("an answer")?;
    let path = format!("/api/v1/dnc/check/{PHONE_NUMBER}");
    let answer = http::send(cluster.routers[0].http, "GET", &path, &[("traceparent", &traceparent(5))], "").await?;
    ensure!(answer.status == 200, "{answer:?}");
    let opt_out = v1::AddSuppressionRequest {
        phone_number: PHONE_NUMBER.into(),
        reason: "asked".into(),
        added_by: "tests".into(),
        ..v1::AddSuppressionRequest::default()
    };
    SuppressionServiceClient::connect(url).await?.add_suppression(traced(6, opt_out)?).await?;

    for (trace, name) in
        (1..=6).zip(["node_check", "node_check", "node_check", "node_check", "node_check", "node_call"])
    {
        wait::until(LIMIT, &format!("{name} in trace {trace}"), async || {
            Ok(reaches(&collector.of(trace), name).then_some(()))
        })
        .await?;
        ensure!(!format!("{:?}", collector.of(trace)).contains(PHONE_NUMBER), "a number in trace {trace}");
    }
    cluster.passed()
}
