//! Tests of the Rust client against gRPC servers on loopback, backed by an in-memory cluster. The shortcut is the
//! router's HTTP/2 fast path for unary checks.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dnc_client::{CaFile, Client, Error};
use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_core::registry::RegistryKind;
use dnc_core::shard::command::ShardCommand;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::tenant_service_client::TenantServiceClient;
use futures::StreamExt;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_util::sync::DropGuard;
use tonic::metadata::MetadataValue;
use tonic::transport::Endpoint;
use tonic::{Code, Status};

use crate::options::Options;
use crate::testing;

/// Serves this cluster, and reports it as ready, until the guard is dropped.
async fn serve(fake: &FakeCluster) -> (String, DropGuard) {
    let (address, stop) = testing::serve(fake, /* ready */ true).await;
    (format!("http://{address}"), stop)
}

/// A loopback address with no listener.
async fn unused_address() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address: SocketAddr = listener.local_addr().expect("bound");
    format!("http://{address}")
}

fn check_request(phone_number: &str) -> v1::CheckRequest {
    v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() }
}

#[tokio::test]
async fn general_server_and_shortcut_return_the_same_responses() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let mut responses = Vec::new();
    for shortcut in [true, false] {
        let options = Options { shortcut, ..Options::default() };
        let (address, _stop) = testing::serve_with(&fake, true, options).await;
        let client = Client::new([format!("http://{address}")]).expect("an address");
        let single = client.check(check_request("2015550101")).await.expect("a response");
        let numbers = vec![12_015_550_100, 12_015_550_101, 5];
        let packed = v1::PackedCheckRequest { numbers, ..v1::PackedCheckRequest::default() };
        let mut raw_client = CheckServiceClient::connect(format!("http://{address}")).await.expect("connects");
        let packed = raw_client.packed_check(packed).await.expect("a response").into_inner();
        let error = client.check(check_request("2015")).await.expect_err("an invalid number").to_string();
        responses.push((
            v1::CheckResponse { checked_at: None, ..single },
            v1::PackedCheckResponse { checked_at: None, ..packed },
            error,
        ));
    }
    assert_eq!(responses[0], responses[1]);
    assert_eq!(responses[0].0.verdict(), v1::Verdict::Clear);
}

/// Whether a call raced with a graceful close, so that the server never saw it. The gRPC protocol has clients send such
/// a call again, but a plain tonic channel does not.
fn was_never_started(status: &Status) -> bool {
    std::iter::successors(std::error::Error::source(status), |error| error.source()).any(|error| {
        error.downcast_ref().is_some_and(hyper::Error::is_canceled)
            || error.downcast_ref().is_some_and(|error: &h2::Error| {
                error.is_go_away() && error.is_remote() && error.reason() == Some(h2::Reason::NO_ERROR)
            })
    })
}

#[tokio::test]
async fn expired_connection_is_replaced_without_failed_calls() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    for shortcut in [true, false] {
        let options = Options { shortcut, max_connection_age_s: 1, ..Options::default() };
        let (address, _stop) = testing::serve_with(&fake, true, options).await;
        let opened = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&opened);
        let connect = tower::service_fn(move |_: http::Uri| {
            count.fetch_add(1, Ordering::Relaxed);
            async move { TcpStream::connect(address).await.map(TokioIo::new) }
        });
        let channel = Endpoint::from_static("http://router").connect_with_connector_lazy(connect);
        let call_repeatedly = async |_| {
            let mut client = CheckServiceClient::new(channel.clone());
            while opened.load(Ordering::Relaxed) < 3 {
                let response = match client.check(check_request("2015550101")).await {
                    Err(status) if was_never_started(&status) => client.check(check_request("2015550101")).await,
                    response => response,
                };
                assert_eq!(response.expect("no call fails").get_ref().verdict(), v1::Verdict::Clear);
            }
        };
        // With several callers, some calls are in flight when the connection expires.
        futures::future::join_all((0..8).map(call_repeatedly)).await;
    }
}

#[tokio::test]
async fn errors_include_the_request_id() {
    let fake = FakeCluster::bootstrapped();
    for shortcut in [true, false] {
        let (address, _stop) = testing::serve_with(&fake, true, Options { shortcut, ..Options::default() }).await;
        let channel = Endpoint::from_shared(format!("http://{address}")).expect("an address").connect_lazy();
        let mut request = tonic::Request::new(check_request("2015"));
        request.metadata_mut().insert("x-request-id", MetadataValue::from_static("call-7"));
        let error = CheckServiceClient::new(channel.clone()).check(request).await.expect_err("an invalid number");
        assert_eq!(error.metadata().get("x-request-id").expect("an id"), "call-7");
        let unknown = v1::GetTenantRequest { name: "nobody".into() };
        let error = TenantServiceClient::new(channel).get_tenant(unknown).await.expect_err("unknown tenant");
        assert_eq!(error.metadata().get("x-request-id").expect("an id").len(), 36);
    }
}

#[tokio::test]
async fn all_calls_go_through_a_real_connection() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let (address, _stop) = serve(&fake).await;
    let client = Client::new([address]).expect("an address");
    let response = client.check(check_request("2015550100")).await.expect("a response");
    assert_eq!(response.verdict(), v1::Verdict::Listed);

    let items =
        (0..10_000).map(|i| v1::BulkItem { phone_number: "2015550100".into(), correlation_id: format!("{i:0128}") });
    let bulk = v1::BulkCheckRequest { items: items.collect(), ..v1::BulkCheckRequest::default() };
    let response = client.bulk_check(bulk).await.expect("a response");
    assert_eq!((response.total_on_list, response.results.len()), (10_000, 10_000));

    let requests = futures::stream::iter((0..1_000).map(|i| check_request(&format!("201555{:04}", i % 102))));
    let responses = client.check_stream(requests).await.expect("the stream should open");
    let verdicts: Vec<_> = responses.map(|response| response.expect("a response").verdict()).collect().await;
    assert_eq!(verdicts.len(), 1_000);
    assert_eq!(verdicts[101], v1::Verdict::Clear);
    assert_eq!(verdicts[100], v1::Verdict::Listed);

    let added = client
        .add_suppression(v1::AddSuppressionRequest {
            phone_number: "2015550101".into(),
            ..v1::AddSuppressionRequest::default()
        })
        .await
        .expect("added");
    assert_eq!(added.registry, "internal");
    let removed = client
        .remove_suppression(v1::RemoveSuppressionRequest {
            phone_number: "2015550101".into(),
            reason: "mistake".into(),
            ..v1::RemoveSuppressionRequest::default()
        })
        .await
        .expect("removed");
    assert_eq!(removed.removed, 1);
    client
        .create_registry(v1::CreateRegistryRequest {
            name: "tx".into(),
            r#type: "state".into(),
            ..v1::CreateRegistryRequest::default()
        })
        .await
        .expect("created");
    let registries = client.list_registries().await.expect("listed").registries;
    assert_eq!(registries.len(), 3);
}

#[tokio::test]
async fn unreachable_router_is_skipped() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), clear_evaluation("federal"));
    let (address, _stop) = serve(&fake).await;
    let client = Client::new([unused_address().await, address]).expect("addresses");
    for _ in 0..3 {
        let started = Instant::now();
        let response = client.check(check_request("2015550100")).await.expect("the second router responds");
        assert!(response.may_call);
        assert!(started.elapsed() < Duration::from_secs(1));
    }
    client
        .add_suppression(v1::AddSuppressionRequest {
            phone_number: "2015550100".into(),
            ..v1::AddSuppressionRequest::default()
        })
        .await
        .expect("the second router accepts the write");
}

#[tokio::test]
async fn write_fails_over_from_a_stalled_router() {
    // Connections to this listener succeed, but nothing reads from them.
    let stalled = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (address, _stop) = serve(&FakeCluster::bootstrapped()).await;
    let client = Client::new([stalled.local_addr().expect("bound").to_string(), address]).expect("addresses");
    let request =
        v1::AddSuppressionRequest { phone_number: "2015550100".into(), ..v1::AddSuppressionRequest::default() };
    let added = tokio::time::timeout(Duration::from_secs(6), client.add_suppression(request)).await;
    added.expect("fails over before the attempt times out").expect("the second router accepts the write");
}

#[tokio::test]
async fn unavailable_verdict_is_retried_on_another_router() {
    let (unavailable, healthy) = (FakeCluster::bootstrapped(), FakeCluster::bootstrapped());
    healthy.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    let (first, _stop) = serve(&unavailable).await;
    let (second, _stop) = serve(&healthy).await;
    let client = Client::new([&first, &second]).expect("addresses");
    let response = client.check(check_request("2015550100")).await.expect("a response");
    assert_eq!(response.verdict(), v1::Verdict::Listed);
    let single_router = Client::new([first]).expect("an address");
    let started = Instant::now();
    let response = single_router.check(check_request("2015550100")).await.expect("a response");
    assert_eq!(response.unknown_cause(), v1::UnknownCause::Unavailable);
    assert!(started.elapsed() < Duration::from_millis(1_500));
}

#[tokio::test]
async fn stream_skips_a_router_that_is_not_ready() {
    let fake = FakeCluster::bootstrapped();
    let (ready, _stop) = serve(&fake).await;
    let (address, _not_ready) = testing::serve(&FakeCluster::empty(), /* ready */ false).await;
    let not_ready = format!("http://{address}");
    let single_router = Client::new([&not_ready]).expect("an address");
    assert!(single_router.check_stream(futures::stream::iter([check_request("2015550100")])).await.is_err());
    let client = Client::new([not_ready, ready]).expect("addresses");
    let responses = client
        .check_stream(futures::stream::iter([check_request("2015550100")]))
        .await
        .expect("the second router is ready");
    assert_eq!(responses.count().await, 1);
}

#[tokio::test]
async fn rejection_is_returned_unchanged() {
    let (address, _stop) = serve(&FakeCluster::bootstrapped()).await;
    let client = Client::new([address]).expect("an address");
    let error = client.check(check_request("nonsense")).await.expect_err("an invalid number");
    assert_eq!(error.status().map(Status::code), Some(Code::InvalidArgument));
}

#[tokio::test]
async fn write_with_lost_response_is_retried_with_the_same_id() {
    let fake = FakeCluster::bootstrapped();
    fake.lose_write_responses(2);
    let (address, _stop) = serve(&fake).await;
    let client = Client::new([address]).expect("an address");
    let request =
        v1::AddSuppressionRequest { phone_number: "2015550100".into(), ..v1::AddSuppressionRequest::default() };
    let added = client.add_suppression(request).await.expect("the third attempt should succeed");
    let ids: Vec<String> = fake
        .written()
        .into_iter()
        .filter_map(|(_, command)| match command {
            ShardCommand::Suppress(addition) => Some(addition.suppression.id.to_string()),
            _ => None,
        })
        .collect();
    assert_eq!(ids, vec![added.suppression_id; 3]);
}

/// An opt-out request with a fixed request ID, for a registry that only some of the test clusters have.
fn opt_out_request(registry: &str) -> v1::AddSuppressionRequest {
    v1::AddSuppressionRequest {
        phone_number: "2015550100".into(),
        registry: registry.into(),
        request_id: "0192f0c1-0000-7000-8000-000000000007".into(),
        ..v1::AddSuppressionRequest::default()
    }
}

#[tokio::test]
async fn outcome_stays_unknown_if_retry_after_lost_response_is_rejected() {
    let (accepting, rejecting) = (FakeCluster::bootstrapped(), FakeCluster::bootstrapped());
    accepting.create_registry("own", RegistryKind::Internal);
    accepting.lose_write_responses(1);
    let (first, _stop) = serve(&accepting).await;
    let (second, _stop) = serve(&rejecting).await;
    let client = Client::new([first, second]).expect("addresses");
    let unknown = client.add_suppression(opt_out_request("own")).await.expect_err("not confirmed");
    assert_eq!(unknown.status().map(Status::code), Some(Code::NotFound));
    assert!(matches!(unknown, Error::Unknown { .. }), "{unknown}");
    assert!(unknown.to_string().contains("0192f0c1-0000-7000-8000-000000000007"), "{unknown}");
    assert_eq!(accepting.written().len(), 1);
}

#[tokio::test]
async fn rejection_is_definite_if_no_other_router_received_the_write() {
    let (address, _stop) = serve(&FakeCluster::bootstrapped()).await;
    let client = Client::new([unused_address().await, address]).expect("addresses");
    let error = client.add_suppression(opt_out_request("own")).await.expect_err("no such registry");
    assert_eq!(error.status().map(Status::code), Some(Code::NotFound));
    assert!(matches!(error, Error::Status(_)), "{error}");
}

#[tokio::test]
async fn client_futures_are_send() {
    fn is_send<T: Send>(_: &T) {}
    let client = Client::new([unused_address().await]).expect("an address");
    is_send(&client.check(check_request("2015550100")));
    is_send(&client.bulk_check(v1::BulkCheckRequest::default()));
    is_send(&client.check_stream(futures::stream::empty()));
    is_send(&client.add_suppression(v1::AddSuppressionRequest::default()));
    is_send(&client.remove_suppression(v1::RemoveSuppressionRequest::default()));
    is_send(&client.create_registry(v1::CreateRegistryRequest::default()));
    is_send(&client.list_registries());
    is_send(&client.import(import_header(), &[], |_| {}));
}

fn import_header() -> v1::ImportHeader {
    v1::ImportHeader { registry: "federal".into(), ..v1::ImportHeader::default() }
}

#[tokio::test]
async fn files_are_imported_with_progress() {
    let fake = FakeCluster::bootstrapped();
    let (address, _stop) = serve(&fake).await;
    let client = Client::new([address]).expect("an address");
    let dir = tempfile::tempdir().expect("a temp dir");
    let path = dir.path().join("2026-11-9_201_x.txt");
    let lines: String = (0..10_000).map(|n| format!("201,555{n:04}\n")).collect();
    std::fs::write(&path, lines.repeat(5)).expect("written");
    let mut phases = Vec::new();
    let result =
        client.import(import_header(), &[path], |progress| phases.push(progress.phase())).await.expect("imported");
    assert_eq!((result.processed, result.numbers), (50_000, 10_000));
    assert_eq!(fake.numbers("federal").len(), 10_000);
    assert!(phases.contains(&v1::ImportPhase::Staging));
}

#[tokio::test]
async fn import_with_unreadable_file_changes_nothing() {
    let fake = FakeCluster::bootstrapped();
    let (address, _stop) = serve(&fake).await;
    let client = Client::new([address]).expect("an address");
    let dir = tempfile::tempdir().expect("a temp dir");
    let good = dir.path().join("2026-11-9_201_x.txt");
    std::fs::write(&good, "201,5550100\n").expect("written");
    let missing = dir.path().join("2026-11-9_202_x.txt");
    let outcome = client.import(import_header(), &[good.clone(), missing], |_| {}).await;
    assert!(matches!(outcome, Err(Error::File { .. })));
    // A directory opens like a file and fails only when it is read. By then, the first file has been sent.
    let dir_as_file: PathBuf = dir.path().join("2026-11-9_203_x.txt");
    std::fs::create_dir(&dir_as_file).expect("created");
    let outcome = client.import(import_header(), &[good, dir_as_file], |_| {}).await;
    assert!(matches!(outcome, Err(Error::File { .. })));
    assert!(fake.numbers("federal").is_empty());
    assert!(fake.written().is_empty());
}

#[test]
fn addresses_require_a_port() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let _entered = runtime.enter();
    assert!(matches!(Client::new(Vec::<String>::new()), Err(Error::NoRouter)));
    assert!(matches!(Client::new(["https://host:1"]), Err(Error::NoCa(_))));
    assert!(Client::trusting(["https://host:1"], Some(&CaFile::new("ca.pem"))).is_ok());
    for bad in ["", "ftp://host:1", "http://host", "host", "http://a b:1"] {
        assert!(matches!(Client::new([bad]), Err(Error::BadAddress(_))), "{bad}");
    }
    for valid in ["http://127.0.0.1:7400", "router:7400"] {
        assert!(Client::new([valid]).is_ok(), "{valid}");
    }
}
