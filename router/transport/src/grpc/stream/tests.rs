//! Tests of `CheckStream`, in process and over a connection.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_pipeline::Api;
use dnc_pipeline::testing::limits;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::{REQUEST_ID_KEY, v1};
use dnc_shortcut::framing::{self, PREFIX_LEN};
use hyper::body::{Body as _, Frame};
use prost::Message;
use tonic::Code;
use tonic::transport::Endpoint;

use super::*;
use crate::testing::{serve, ticket};

fn check_request(phone_number: &str, correlation_id: &str) -> Result<requests::Request, Status> {
    let (phone_number, correlation_id) = (phone_number.into(), correlation_id.into());
    Ok(v1::CheckRequest { phone_number, correlation_id, ..v1::CheckRequest::default() }.into())
}

fn respond_to(
    fake: &FakeCluster,
    requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin + 'static,
) -> ResponseBody {
    let ticket = ticket(fake, limits(), Api::Stream, None);
    spawn_responder(ticket, CancellationToken::new(), requests, RemoteParent::default())
}

async fn next_frame(body: &mut ResponseBody) -> Option<Frame<Bytes>> {
    let frame = poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await;
    frame.map(|frame| frame.expect("infallible"))
}

/// Returns all responses and the final gRPC status code: "0" is OK, "1" is CANCELLED and "14" is UNAVAILABLE.
async fn read_all(mut body: ResponseBody) -> (Vec<v1::CheckResponse>, String) {
    let mut responses = Vec::new();
    loop {
        match next_frame(&mut body).await.expect("a status comes last").into_data() {
            Ok(data) => {
                let mut remaining = &*data;
                while !remaining.is_empty() {
                    let message = framing::first_message(remaining, usize::MAX).expect("a complete message");
                    responses.push(v1::CheckResponse::decode(message).expect("a response"));
                    remaining = &remaining[PREFIX_LEN + message.len()..];
                }
            }
            Err(last) => {
                assert!(next_frame(&mut body).await.is_none());
                let trailers = last.into_trailers().expect("the status");
                return (responses, trailers["grpc-status"].to_str().expect("digits").into());
            }
        }
    }
}

#[tokio::test]
async fn responses_keep_request_order_and_continue_after_invalid_number() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let requests = futures::stream::iter([
        check_request("2015550101", "0"),
        check_request("nonsense", "1"),
        check_request("2015550100", "2"),
        check_request("2015550101", "3"),
    ]);
    let (responses, status) = read_all(respond_to(&fake, requests)).await;
    let got: Vec<_> = responses.iter().map(|r| (r.correlation_id.as_str(), r.verdict(), r.error.is_some())).collect();
    assert_eq!(
        got,
        [
            ("0", v1::Verdict::Clear, false),
            ("1", v1::Verdict::Unspecified, true),
            ("2", v1::Verdict::Listed, false),
            ("3", v1::Verdict::Clear, false),
        ]
    );
    assert_eq!(status, "0");
}

#[tokio::test]
async fn queued_numbers_are_batched_up_to_the_window() {
    let fake = FakeCluster::bootstrapped();
    let requests: Vec<_> = (0..600).map(|n| check_request(&format!("201555{n:04}"), &n.to_string())).collect();
    let (responses, _) = read_all(respond_to(&fake, futures::stream::iter(requests))).await;
    let ids: Vec<_> = responses.into_iter().map(|response| response.correlation_id).collect();
    let expected: Vec<_> = (0..600).map(|n: u32| n.to_string()).collect();
    assert_eq!(ids, expected);
    let batches: Vec<_> = fake.checks().iter().map(Vec::len).collect();
    assert!(batches.iter().all(|size| *size <= STREAM_WINDOW), "{batches:?}");
    assert!(batches.len() <= 6, "{batches:?}");
}

#[tokio::test]
async fn window_bounds_work_for_a_client_that_does_not_read() {
    let fake = FakeCluster::bootstrapped();
    let requests: Vec<_> = (0..600).map(|n| check_request(&format!("201555{n:04}"), "")).collect();
    let body = respond_to(&fake, futures::stream::iter(requests));
    let checked_count = || fake.checks().iter().map(Vec::len).sum::<usize>();
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(checked_count(), STREAM_WINDOW);
    assert_eq!((read_all(body).await.0.len(), checked_count()), (600, 600));
}

#[tokio::test]
async fn stream_error_follows_earlier_responses() {
    let requests = futures::stream::iter([check_request("2015550100", "0"), Err(Status::cancelled("left"))]);
    let (responses, status) = read_all(respond_to(&FakeCluster::bootstrapped(), requests)).await;
    assert_eq!((responses.len(), status.as_str()), (1, "1"));
}

#[tokio::test]
async fn shutdown_ends_the_stream() {
    let stop = CancellationToken::new();
    let ticket = ticket(&FakeCluster::bootstrapped(), limits(), Api::Stream, None);
    let requests = futures::stream::pending();
    let body = spawn_responder(ticket, stop.clone(), requests, RemoteParent::default());
    stop.cancel();
    assert_eq!(read_all(body).await, (vec![], "14".into()));
}

#[tokio::test]
async fn client_disconnect_cancels_checks() {
    let (sender, requests) = mpsc::channel(1);
    drop(respond_to(&FakeCluster::bootstrapped(), tokio_stream::wrappers::ReceiverStream::new(requests)));
    tokio::time::timeout(Duration::from_secs(5), sender.closed()).await.expect("the requests are dropped");
}

#[tokio::test]
async fn stream_echoes_request_id_and_survives_overlong_number() {
    let (address, _stop) = serve(&FakeCluster::bootstrapped()).await;
    let channel = Endpoint::from_shared(format!("http://{address}")).expect("an address").connect().await;
    let mut client = CheckServiceClient::new(channel.expect("the client should connect"));
    let requests = ["2015550100".to_owned(), "9".repeat(100_000), "2015550101".to_owned()];
    let requests = requests.map(|phone_number| v1::CheckRequest { phone_number, ..v1::CheckRequest::default() });
    let mut request = tonic::Request::new(futures::stream::iter(requests.clone()));
    request.metadata_mut().insert(REQUEST_ID_KEY, "mine".parse().expect("a valid header value"));
    let response = client.check_stream(request).await.expect("the stream should open");
    assert_eq!(response.metadata().get(REQUEST_ID_KEY).expect("a request ID"), "mine");
    let responses: Vec<_> =
        response.into_inner().map(|response| response.expect("a response").error.is_some()).collect().await;
    assert_eq!(responses, [false, true, false]);

    let mut request = tonic::Request::new(futures::stream::iter(requests));
    request.metadata_mut().insert(ENCODING, "gzip".parse().expect("a valid header value"));
    let error = client.check_stream(request).await.expect_err("compression is not supported");
    assert_eq!((error.code(), error.metadata().get(ACCEPT_ENCODING).is_some()), (Code::Unimplemented, true));
}
