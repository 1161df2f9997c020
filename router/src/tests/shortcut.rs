//! Tests of the shortcut, the HTTP/2 fast path for unary checks, between a real client and the general server.
//!
//! A packed check is a bulk check with the phone numbers as integers.

use std::net::SocketAddr;
use std::time::Duration;

use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use futures::StreamExt;
use futures::future::join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::DropGuard;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::options::Options;
use crate::testing::{serve, serve_with};

/// A client's HTTP/2 receive windows, in bytes: per stream and per connection.
type WindowSizes = (u32, u32);

async fn connect(fake: &FakeCluster, windows: Option<WindowSizes>) -> (CheckServiceClient<Channel>, DropGuard) {
    let (address, stop) = serve(fake, /* ready */ true).await;
    let mut endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    if let Some((stream, connection)) = windows {
        endpoint = endpoint.initial_stream_window_size(stream).initial_connection_window_size(connection);
    }
    (CheckServiceClient::new(endpoint.connect().await.expect("connects")), stop)
}

/// The test number at `index`. Every third one is listed.
fn phone_number(index: usize) -> String {
    format!("201555{index:04}")
}

fn expected_verdict(index: usize) -> v1::Verdict {
    if index.is_multiple_of(3) { v1::Verdict::Listed } else { v1::Verdict::Clear }
}

fn check_request(index: usize) -> v1::CheckRequest {
    let (phone_number, correlation_id) = (phone_number(index), index.to_string());
    v1::CheckRequest { phone_number, correlation_id, ..v1::CheckRequest::default() }
}

/// The count of distinct test numbers.
const NUMBERS: usize = 900;

/// A cluster that returns the [`expected_verdict`] for each test number.
fn cluster() -> FakeCluster {
    let fake = FakeCluster::bootstrapped();
    for index in 0..NUMBERS {
        let evaluation = if expected_verdict(index) == v1::Verdict::Listed {
            listed_evaluation("federal")
        } else {
            clear_evaluation("federal")
        };
        fake.set_evaluation(number(&phone_number(index)), evaluation);
    }
    fake
}

/// Checks every test number with its own request, `concurrency` at a time, alongside some invalid numbers.
async fn check_individually(client: &CheckServiceClient<Channel>, concurrency: usize) {
    let accepted = (0..NUMBERS).map(|index| {
        let mut client = client.clone();
        async move {
            let mut request = Request::new(check_request(index));
            let id = format!("request-{index}");
            request.metadata_mut().insert("x-request-id", id.parse().expect("a valid header value"));
            let response = client.check(request).await.expect("a response");
            assert_eq!(response.metadata().get("x-request-id").expect("a request ID"), id.as_str());
            let response = response.into_inner();
            assert_eq!((response.verdict(), response.correlation_id), (expected_verdict(index), index.to_string()));
        }
    });
    let rejected = (0..20).map(|_| {
        let mut client = client.clone();
        async move {
            let request = v1::CheckRequest { phone_number: "nonsense".into(), ..v1::CheckRequest::default() };
            let rejected = client.check(request).await.expect_err("an invalid number");
            assert_eq!(rejected.code(), Code::InvalidArgument);
            assert!(rejected.message().starts_with("phone_number: not a phone number"), "{}", rejected.message());
        }
    });
    tokio::join!(
        futures::stream::iter(accepted).buffer_unordered(concurrency).collect::<Vec<()>>(),
        join_all(rejected)
    );
}

/// Sends a packed check of `count` numbers, cycling through the test numbers.
async fn check_packed(mut client: CheckServiceClient<Channel>, count: usize) -> Result<(), Status> {
    let digits = |index: usize| 12_015_550_000 + (index % NUMBERS) as u64;
    let request = v1::PackedCheckRequest { numbers: (0..count).map(digits).collect(), ..Default::default() };
    let response = client.packed_check(request).await?;
    assert!(response.metadata().contains_key("x-request-id"));
    let packed = |index| match expected_verdict(index % NUMBERS) {
        v1::Verdict::Listed => v1::PackedVerdict::Listed as u8,
        _ => v1::PackedVerdict::Clear as u8,
    };
    assert_eq!(response.into_inner().verdicts, (0..count).map(packed).collect::<Vec<u8>>());
    Ok(())
}

async fn check_bulk_and_stream(mut client: CheckServiceClient<Channel>) {
    let expected: Vec<_> = (0..NUMBERS).map(expected_verdict).collect();
    let item = |index| v1::BulkItem { phone_number: phone_number(index), correlation_id: index.to_string() };
    let bulk = v1::BulkCheckRequest { items: (0..NUMBERS).map(item).collect(), ..v1::BulkCheckRequest::default() };
    let responses = client.bulk_check(bulk).await.expect("a response").into_inner().results;
    assert_eq!(responses.iter().map(v1::CheckResponse::verdict).collect::<Vec<_>>(), expected);
    let responses =
        client.check_stream(tokio_stream::iter((0..NUMBERS).map(check_request))).await.expect("a stream").into_inner();
    let verdicts: Vec<_> = responses.map(|response| response.expect("a response").verdict()).collect().await;
    assert_eq!(verdicts, expected);
}

#[tokio::test]
async fn single_checks_and_other_calls_share_a_connection() {
    // A client with a small connection window closes the connection if it receives many small frames before it reads
    // them.
    for (windows, concurrency) in [(None, NUMBERS), (Some((1 << 20, 70_000)), 40), (Some((2_000, 65_535)), 40)] {
        let (client, _stop) = connect(&cluster(), windows).await;
        // More packed checks than the shortcut accepts concurrently.
        let packed = [1, NUMBERS, 10_000, 1, 2].repeat(3).into_iter().map(|count| check_packed(client.clone(), count));
        let bulk_and_stream = join_all((0..4).map(|_| check_bulk_and_stream(client.clone())));
        let (packed, ..) = tokio::join!(join_all(packed), check_individually(&client, concurrency), bulk_and_stream);
        packed.into_iter().for_each(|result| result.expect("a response"));
    }
}

#[tokio::test]
async fn oversized_packed_checks_get_a_size_error() {
    let (client, _stop) = connect(&cluster(), None).await;
    for (count, expected) in [
        (10_001, "numbers: a bulk check must have 1 to 10000 numbers, but this one has 10001"),
        (120_000, "numbers: a bulk check must have 1 to 10000 numbers, but this one has 120000"),
        (500_000, "the message is longer than 1000000 bytes"),
    ] {
        let rejected = check_packed(client.clone(), count).await.expect_err("too many");
        assert_eq!(rejected.code(), Code::InvalidArgument);
        assert!(rejected.message().starts_with(expected), "{}", rejected.message());
    }
    check_packed(client, NUMBERS).await.expect("the connection is still usable");
}

#[tokio::test]
async fn response_larger_than_the_stream_window_is_delivered() {
    let (client, _stop) = connect(&cluster(), Some((50, 65_535))).await;
    check_individually(&client, 20).await;
}

#[tokio::test]
async fn headers_longer_than_a_frame_are_forwarded() {
    let fake = FakeCluster::bootstrapped();
    let (mut client, _stop) = connect(&fake, None).await;
    for length in [9_000, 15_000, 40_000] {
        let mut request = Request::new(check_request(0));
        request.metadata_mut().insert("x-long", "x".repeat(length).parse().expect("a valid header value"));
        // The general server may reject the longer headers.
        let succeeded = client.check(request).await.is_ok();
        assert!(succeeded || length > 10_000, "{length}");
        client.check(check_request(0)).await.expect("the connection is still usable, or was replaced");
    }
}

/// Proxies one connection to `upstream`. Data from the client is forwarded only while `forwarding` is true.
async fn relay(upstream: SocketAddr, mut forwarding: watch::Receiver<bool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        let (client, _) = listener.accept().await.expect("a client");
        let server = TcpStream::connect(upstream).await.expect("connects");
        let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
            (client.into_split(), server.into_split());
        tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
        while forwarding.wait_for(|forwarding| *forwarding).await.is_ok() {
            let (mut buffer, mut pause_watch) = ([0; 1_024], forwarding.clone());
            let read = tokio::select! {
                biased;
                paused = pause_watch.wait_for(|forwarding| !*forwarding) => match paused {
                    Ok(_) => continue,
                    Err(_) => return,
                },
                read = from_client.read(&mut buffer) => read.unwrap_or(0),
            };
            if read == 0 || to_server.write_all(&buffer[..read]).await.is_err() {
                return;
            }
        }
    });
    address
}

#[tokio::test]
async fn calls_canceled_during_a_stall_do_not_fail_other_calls() {
    for shortcut in [true, false] {
        let (server, _stop) = serve_with(&cluster(), true, Options { shortcut, ..Options::default() }).await;
        let (set_forwarding, forwarding) = watch::channel(true);
        let address = relay(server, forwarding).await;
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        let client = CheckServiceClient::new(endpoint.connect().await.expect("connects"));
        // This stream stays open throughout the test.
        let (sender, requests) = tokio::sync::mpsc::channel(1);
        let requests = tokio_stream::wrappers::ReceiverStream::new(requests);
        sender.send(check_request(0)).await.expect("the channel has capacity");
        let mut responses = client.clone().check_stream(requests).await.expect("the stream should open").into_inner();
        responses.next().await.expect("a stream item").expect("a response");
        set_forwarding.send_replace(false);
        let item = |index| v1::BulkItem { phone_number: phone_number(index), ..v1::BulkItem::default() };
        let timed_out = (0..100).map(|index| {
            let mut client = client.clone();
            async move {
                let mut single = Request::new(check_request(index));
                let mut bulk = Request::new(v1::BulkCheckRequest { items: vec![item(index)], ..Default::default() });
                single.set_timeout(Duration::from_millis(50));
                bulk.set_timeout(Duration::from_millis(50));
                client.clone().check(single).await.expect_err("the relay is paused");
                client.bulk_check(bulk).await.expect_err("the relay is paused");
            }
        });
        join_all(timed_out).await;
        set_forwarding.send_replace(true);
        sender.send(check_request(1)).await.expect("the stream is open");
        assert_eq!(responses.next().await.expect("a stream item").expect("a response").verdict(), expected_verdict(1));
        client.clone().check(check_request(0)).await.expect("a response");
    }
}

#[tokio::test]
async fn slow_reader_gets_backpressure_and_stays_connected() {
    /// More messages than the general server buffers as separate frames, but fewer than fill the client's send window.
    const UNREAD: usize = 50_000;
    /// More messages than all windows and buffers along the path can hold.
    const TOTAL: usize = 200_000;
    /// A client that has sent nothing for this long is blocked by flow control.
    const STALL_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);
    let (mut client, _stop) = connect(&cluster(), None).await;
    let (sent, mut progress) = watch::channel(0);
    let requests = futures::stream::unfold(0, move |index| {
        sent.send_replace(index);
        async move {
            // Yield so that each message gets its own frame.
            tokio::task::yield_now().await;
            let request =
                v1::CheckRequest { phone_number: phone_number(index % NUMBERS), ..v1::CheckRequest::default() };
            (index < TOTAL).then_some((request, index + 1))
        }
    });
    let responses = client.check_stream(requests).await.expect("the stream should open").into_inner();
    progress.wait_for(|sent| *sent >= UNREAD).await.expect("the client keeps sending");
    while let Ok(changed) = tokio::time::timeout(STALL_TIMEOUT, progress.changed()).await {
        changed.expect("the client should be blocked before it has sent everything");
    }
    // Other calls on the same connection are not blocked.
    client.check(check_request(0)).await.expect("a response");
    let verdicts: Vec<_> = responses.map(|response| response.expect("a response").verdict()).collect().await;
    assert_eq!(verdicts, (0..TOTAL).map(|index| expected_verdict(index % NUMBERS)).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_client_can_omit_report_only_results_from_single_checks_and_streams() {
    fn omitting<T>(message: T, value: &str) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(dnc_proto::OMIT_KEY, value.parse().expect("a valid header value"));
        request
    }
    let (mut client, _stop) = connect(&cluster(), None).await;
    let parts = |response: v1::CheckResponse| (response.may_call, response.hours.is_some(), response.consent.is_some());
    assert_eq!(parts(client.check(check_request(1)).await.unwrap().into_inner()), (true, true, true));
    let single = client.check(omitting(check_request(1), "reports")).await.unwrap().into_inner();
    let stream = client.check_stream(omitting(tokio_stream::iter([check_request(1)]), "reports")).await.unwrap();
    let streamed = stream.into_inner().message().await.unwrap().unwrap();
    assert_eq!([single, streamed].map(parts), [(true, false, false); 2]);
    assert_eq!(client.check(omitting(check_request(1), "all")).await.unwrap_err().code(), Code::InvalidArgument);
}
