use std::pin::Pin;

use dnc_proto::v1::check_service_server::{CheckService, CheckServiceServer};
use dnc_proto::v1::{BulkCheckResponse, CheckResponse, PackedCheckResponse};
use dnc_tls::issue::Authority;
use dnc_tls::{CaFile, Files, Port, Role, Tls};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_stream::{Stream, StreamExt};
use tonic::transport::Server;
use tonic::{Code, Request, Response, Streaming};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
/// Answers of one stream.
const ANSWERS: usize = 10;
/// Is never answered.
const SILENT: Query = Query { digits: 1, listed: false };
/// Is refused.
const BAD: Query = Query { digits: 2, listed: false };

/// A router that lists odd numbers.
struct Odd;

type Answers = Pin<Box<dyn Stream<Item = Result<CheckResponse, Status>> + Send>>;

#[tonic::async_trait]
impl CheckService for Odd {
    type CheckStreamStream = Answers;

    async fn check(&self, request: Request<CheckRequest>) -> Result<Response<CheckResponse>, Status> {
        let number = request.into_inner().phone_number;
        if number == text(SILENT) {
            std::future::pending::<()>().await;
        }
        if number == text(BAD) { Err(Status::invalid_argument("bad")) } else { Ok(Response::new(judged(&number))) }
    }

    async fn bulk_check(&self, request: Request<BulkCheckRequest>) -> Result<Response<BulkCheckResponse>, Status> {
        let results = request.into_inner().items.iter().map(|item| judged(&item.phone_number)).collect();
        Ok(Response::new(BulkCheckResponse { results, ..BulkCheckResponse::default() }))
    }

    async fn packed_check(
        &self,
        request: Request<PackedCheckRequest>,
    ) -> Result<Response<PackedCheckResponse>, Status> {
        let verdicts = request.into_inner().numbers.iter().map(|number| if number % 2 == 1 { 2 } else { 1 }).collect();
        Ok(Response::new(PackedCheckResponse { verdicts, ..PackedCheckResponse::default() }))
    }

    async fn check_stream(&self, requests: Request<Streaming<CheckRequest>>) -> Result<Response<Answers>, Status> {
        let answers = requests.into_inner().take(ANSWERS).map(|request| Ok(judged(&request?.phone_number)));
        Ok(Response::new(Box::pin(answers)))
    }
}

/// An answer as long as real ones are: with more than is read.
fn judged(number: &str) -> CheckResponse {
    let listed = number.as_bytes().last().is_some_and(|digit| digit % 2 == 1);
    let verdict = if listed { Verdict::Listed } else { Verdict::Clear };
    CheckResponse { phone_number: number.into(), verdict: verdict.into(), revision: 7, ..CheckResponse::default() }
}

async fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a free port")
}

async fn connect(listener: &TcpListener, way: Way, deadline: Duration) -> Client {
    let router = format!("http://{}", listener.local_addr().expect("bound"));
    Client::connect(&router, &Caller::default(), way, deadline).await.expect("somebody listens")
}

fn serve(listener: TcpListener) {
    let server = Server::builder().add_service(CheckServiceServer::new(Odd));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
}

async fn client(way: Way, deadline: Duration) -> Client {
    let listener = listen().await;
    let client = connect(&listener, way, deadline).await;
    serve(listener);
    client
}

fn numbers() -> impl FnMut() -> Query {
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
async fn each_answer_is_held_against_its_number() {
    // So many that an answer takes several frames.
    for (way, count) in [(Way::Unary, 1), (Way::Bulk(5_000), 5_000), (Way::Packed(10_000), 10_000)] {
        let (mut client, mut tally) = (client(way, MINUTE).await, tally());
        let mut draw = numbers();
        client.call((0..count).map(|_| draw()).collect(), &mut tally).await.expect("an answer");
        assert_eq!((tally.requests, tally.numbers, tally.fault), (1, count, None), "{way:?}");
        assert_eq!(tally.verdicts.clear + tally.verdicts.listed, count);
    }
}

#[tokio::test]
async fn answers_of_a_stream_come_in_the_order_of_its_numbers_and_none_may_be_missing() {
    let (mut client, mut tally) = (client(Way::Stream(4), MINUTE).await, tally());
    let ended = client.stream(4, &mut numbers(), &mut tally, Window::after(Duration::ZERO, MINUTE)).await;
    assert_eq!(ended.expect_err("some were not answered").code(), Code::DataLoss);
    assert_eq!((tally.numbers, tally.fault), (ANSWERS as u64, None));
}

#[tokio::test]
async fn a_refusal_and_silence_are_failures_and_the_connection_goes_on() {
    let mut client = client(Way::Unary, Duration::from_millis(500)).await;
    for (asked, code) in [(BAD, Code::InvalidArgument), (SILENT, Code::DeadlineExceeded)] {
        let failed = client.call(vec![asked], &mut tally()).await;
        assert_eq!(failed.expect_err("no answer").code(), code);
    }
    client.deadline = MINUTE;
    client.call(vec![numbers()()], &mut tally()).await.expect("an answer");
}

#[tokio::test]
async fn a_connection_that_broke_is_opened_again() {
    let listener = listen().await;
    let mut client = connect(&listener, Way::Unary, MINUTE).await;
    drop(listener.accept().await.expect("the client's connection"));
    serve(listener);
    // That it broke may be noticed only when something is asked.
    if let Err(status) = client.call(vec![numbers()()], &mut tally()).await {
        assert_eq!(status.code(), Code::Unavailable);
        client.call(vec![numbers()()], &mut tally()).await.expect("an answer on another connection");
    }
}

#[tokio::test]
async fn a_secured_router_is_held_against_its_ca_and_told_who_calls_in_every_way() {
    let folder = tempfile::tempdir().expect("a folder");
    let at = |name: &str| folder.path().join(name);
    let files = Files { cert: at("cert"), key: at("key"), ca: at("ca") };
    let (authority, _) = Authority::new("tests", 60 * MINUTE).expect("a CA");
    let issued = authority.issue(Role::Router, "router", &["127.0.0.1".into()], 60 * MINUTE).expect("a certificate");
    for (path, text) in [(&files.cert, &*issued.cert), (&files.key, &*issued.key), (&files.ca, authority.pem())] {
        std::fs::write(path, text).expect("written");
    }
    let listener = listen().await;
    let router = format!("https://{}", listener.local_addr().expect("bound"));
    let known = |call: Request<()>| {
        let says = |name: &str, value: &str| call.metadata().get(name).is_some_and(|said| said == value);
        let is_known = says("authorization", "Bearer dnck_1") && says("x-dnc-tenant", "acme");
        if is_known { Ok(call) } else { Err(Status::unauthenticated("who?")) }
    };
    let service = CheckServiceServer::with_interceptor(Odd, known);
    let incoming = Tls::load(&files, &[Role::Router]).expect("good files").incoming(listener, Port::Grpc);
    tokio::spawn(Server::builder().add_service(service).serve_with_incoming(incoming));

    let mut caller =
        Caller { ca: Some(CaFile::new(&files.ca)), key: Some("dnck_1".into()), tenant: Some("acme".into()) };
    let mut draw = numbers();
    for way in [Way::Unary, Way::Bulk(2), Way::Packed(2)] {
        let (mut client, mut tally) = (Client::connect(&router, &caller, way, MINUTE).await.expect("trusted"), tally());
        let count = if way == Way::Unary { 1 } else { 2 };
        client.call((0..count).map(|_| draw()).collect(), &mut tally).await.expect("an answer");
    }
    let window = Window::after(Duration::ZERO, MINUTE);
    let mut client = Client::connect(&router, &caller, Way::Stream(2), MINUTE).await.expect("trusted");
    let (mut streamed, mut draw) = (tally(), numbers());
    client.stream(2, &mut draw, &mut streamed, window).await.expect_err("it has an end");
    assert_eq!((streamed.numbers, streamed.fault), (ANSWERS as u64, None));

    caller.key = None;
    let mut unknown = Client::connect(&router, &caller, Way::Unary, MINUTE).await.expect("trusted");
    let refused = unknown.call(vec![draw()], &mut tally()).await.expect_err("without a key");
    assert_eq!(refused.code(), Code::Unauthenticated);
}
