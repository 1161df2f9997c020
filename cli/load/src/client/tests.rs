use std::pin::Pin;

use dnc_proto::v1::check_service_server::{CheckService, CheckServiceServer};
use dnc_proto::v1::{BulkCheckResponse, CheckResponse, PackedCheckResponse};
use dnc_tls::issue::Authority;
use dnc_tls::{CaFile, PemFiles, PortKind, Role, Tls};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_stream::{Stream, StreamExt};
use tonic::transport::Server;
use tonic::{Code, Request, Response, Streaming};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
/// The fake router closes a stream after this many responses.
const RESPONSES_PER_STREAM: usize = 10;
/// The fake router never responds to this query.
const HANGING_QUERY: Query = Query { digits: 1, listed: false };
/// The fake router rejects this query.
const INVALID_QUERY: Query = Query { digits: 2, listed: false };

/// A router that returns LISTED (packed verdict 2) for odd numbers and CLEAR (1) for even ones.
struct FakeRouter;

type ResponseStream = Pin<Box<dyn Stream<Item = Result<CheckResponse, Status>> + Send>>;

#[tonic::async_trait]
impl CheckService for FakeRouter {
    type CheckStreamStream = ResponseStream;

    async fn check(&self, request: Request<CheckRequest>) -> Result<Response<CheckResponse>, Status> {
        let number = request.into_inner().phone_number;
        if number == e164(HANGING_QUERY) {
            std::future::pending::<()>().await;
        }
        if number == e164(INVALID_QUERY) {
            Err(Status::invalid_argument("bad"))
        } else {
            Ok(Response::new(response_for(&number)))
        }
    }

    async fn bulk_check(&self, request: Request<BulkCheckRequest>) -> Result<Response<BulkCheckResponse>, Status> {
        let results = request.into_inner().items.iter().map(|item| response_for(&item.phone_number)).collect();
        Ok(Response::new(BulkCheckResponse { results, ..BulkCheckResponse::default() }))
    }

    async fn packed_check(
        &self,
        request: Request<PackedCheckRequest>,
    ) -> Result<Response<PackedCheckResponse>, Status> {
        let verdicts = request.into_inner().numbers.iter().map(|number| if number % 2 == 1 { 2 } else { 1 }).collect();
        Ok(Response::new(PackedCheckResponse { verdicts, ..PackedCheckResponse::default() }))
    }

    async fn check_stream(
        &self,
        requests: Request<Streaming<CheckRequest>>,
    ) -> Result<Response<ResponseStream>, Status> {
        let responses =
            requests.into_inner().take(RESPONSES_PER_STREAM).map(|request| Ok(response_for(&request?.phone_number)));
        Ok(Response::new(Box::pin(responses)))
    }
}

/// Builds a response that, like a real one, has more fields than the client decodes.
fn response_for(number: &str) -> CheckResponse {
    let listed = number.as_bytes().last().is_some_and(|digit| digit % 2 == 1);
    let verdict = if listed { Verdict::Listed } else { Verdict::Clear };
    CheckResponse { phone_number: number.into(), verdict: verdict.into(), revision: 7, ..CheckResponse::default() }
}

async fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a free port")
}

async fn connect(listener: &TcpListener, method: CheckMethod, response_timeout: Duration) -> Client {
    let router = format!("http://{}", listener.local_addr().expect("the listener is bound"));
    Client::connect(&router, &Credentials::default(), method, response_timeout)
        .await
        .expect("the client should connect")
}

fn serve(listener: TcpListener) {
    let server = Server::builder().add_service(CheckServiceServer::new(FakeRouter));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
}

async fn client(method: CheckMethod, response_timeout: Duration) -> Client {
    let listener = listen().await;
    let client = connect(&listener, method, response_timeout).await;
    serve(listener);
    client
}

fn query_generator() -> impl FnMut() -> Query {
    let mut digits = 12_015_550_100;
    move || {
        digits += 1;
        Query { digits, listed: digits % 2 == 1 }
    }
}

fn tally() -> Tally {
    Tally::new(Window::after(Duration::ZERO, MINUTE))
}

#[tokio::test]
async fn each_verdict_is_verified() {
    // The batches are large enough that a response spans several HTTP/2 frames.
    for (method, count) in
        [(CheckMethod::Unary, 1), (CheckMethod::Bulk(5_000), 5_000), (CheckMethod::Packed(10_000), 10_000)]
    {
        let (mut client, mut tally) = (client(method, MINUTE).await, tally());
        let mut next_query = query_generator();
        client.call((0..count).map(|_| next_query()).collect(), &mut tally).await.expect("the call should succeed");
        assert_eq!((tally.requests, tally.numbers, tally.first_error), (1, count, None), "{method:?}");
        assert_eq!(tally.verdicts.clear + tally.verdicts.listed, count);
    }
}

#[tokio::test]
async fn stream_matches_responses_in_order_and_detects_missing_ones() {
    let (mut client, mut tally) = (client(CheckMethod::Stream(4), MINUTE).await, tally());
    let result = client.stream(4, &mut query_generator(), &mut tally, Window::after(Duration::ZERO, MINUTE)).await;
    assert_eq!(result.expect_err("the stream should close with responses missing").code(), Code::DataLoss);
    assert_eq!((tally.numbers, tally.first_error), (RESPONSES_PER_STREAM as u64, None));
}

#[tokio::test]
async fn connection_survives_rejection_and_timeout() {
    let mut client = client(CheckMethod::Unary, Duration::from_millis(500)).await;
    for (query, code) in [(INVALID_QUERY, Code::InvalidArgument), (HANGING_QUERY, Code::DeadlineExceeded)] {
        let result = client.call(vec![query], &mut tally()).await;
        assert_eq!(result.expect_err("the call should fail").code(), code);
    }
    client.response_timeout = MINUTE;
    client.call(vec![query_generator()()], &mut tally()).await.expect("the call should succeed");
}

#[tokio::test]
async fn broken_connection_is_reopened() {
    let listener = listen().await;
    let mut client = connect(&listener, CheckMethod::Unary, MINUTE).await;
    drop(listener.accept().await.expect("the client's connection"));
    serve(listener);
    // The client may notice the broken connection only on its next request.
    if let Err(status) = client.call(vec![query_generator()()], &mut tally()).await {
        assert_eq!(status.code(), Code::Unavailable);
        client.call(vec![query_generator()()], &mut tally()).await.expect("the call should succeed after reconnecting");
    }
}

#[tokio::test]
async fn every_method_uses_tls_and_sends_credentials() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let in_dir = |name: &str| dir.path().join(name);
    let files = PemFiles { cert: in_dir("cert"), key: in_dir("key"), ca: in_dir("ca") };
    let (authority, _) = Authority::new("tests", 60 * MINUTE).expect("a CA");
    let issued = authority.issue(Role::Router, "router", &["127.0.0.1".into()], 60 * MINUTE).expect("a certificate");
    for (path, text) in [(&files.cert, &*issued.cert), (&files.key, &*issued.key), (&files.ca, authority.pem())] {
        std::fs::write(path, text).expect("the file should be writable");
    }
    let listener = listen().await;
    let router = format!("https://{}", listener.local_addr().expect("the listener is bound"));
    let authenticate = |call: Request<()>| {
        let has_header = |name: &str, value: &str| call.metadata().get(name).is_some_and(|actual| actual == value);
        let is_authenticated = has_header("authorization", "Bearer dnck_1") && has_header("x-dnc-tenant", "acme");
        if is_authenticated { Ok(call) } else { Err(Status::unauthenticated("who?")) }
    };
    let service = CheckServiceServer::with_interceptor(FakeRouter, authenticate);
    let incoming =
        Tls::load(&files, &[Role::Router]).expect("the TLS files should load").incoming(listener, PortKind::Grpc);
    tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));

    let mut credentials =
        Credentials { ca: Some(CaFile::new(&files.ca)), key: Some("dnck_1".into()), tenant: Some("acme".into()) };
    let mut next_query = query_generator();
    for method in [CheckMethod::Unary, CheckMethod::Bulk(2), CheckMethod::Packed(2)] {
        let (mut client, mut tally) = (
            Client::connect(&router, &credentials, method, MINUTE).await.expect("the router should be trusted"),
            tally(),
        );
        let count = if method == CheckMethod::Unary { 1 } else { 2 };
        client.call((0..count).map(|_| next_query()).collect(), &mut tally).await.expect("the call should succeed");
    }
    let window = Window::after(Duration::ZERO, MINUTE);
    let mut client = Client::connect(&router, &credentials, CheckMethod::Stream(2), MINUTE)
        .await
        .expect("the router should be trusted");
    let (mut streamed, mut next_query) = (tally(), query_generator());
    client.stream(2, &mut next_query, &mut streamed, window).await.expect_err("the router should close the stream");
    assert_eq!((streamed.numbers, streamed.first_error), (RESPONSES_PER_STREAM as u64, None));

    credentials.key = None;
    let mut anonymous =
        Client::connect(&router, &credentials, CheckMethod::Unary, MINUTE).await.expect("the router should be trusted");
    let status = anonymous.call(vec![next_query()], &mut tally()).await.expect_err("a call without a key should fail");
    assert_eq!(status.code(), Code::Unauthenticated);
}
