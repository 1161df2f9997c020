//! Streams, without a wire and with one.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use dnc_cluster::testing::{Fake, clear, listed, number};
use dnc_pipeline::Api;
use dnc_pipeline::testing::limits;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::{REQUEST_ID_KEY, v1};
use dnc_shortcut::framing::{self, PREFIX};
use hyper::body::{Body as _, Frame};
use prost::Message;
use tonic::Code;
use tonic::transport::Endpoint;

use super::*;
use crate::testing::{serve, ticket};

fn ask(phone_number: &str, correlation_id: &str) -> Result<requests::Request, Status> {
    let (phone_number, correlation_id) = (phone_number.into(), correlation_id.into());
    Ok(v1::CheckRequest { phone_number, correlation_id, ..v1::CheckRequest::default() }.into())
}

fn answers_to(
    fake: &Fake,
    requests: impl Stream<Item = Result<requests::Request, Status>> + Send + Unpin + 'static,
) -> Answers {
    let ticket = ticket(fake, limits(), Api::Stream, None);
    answers(ticket, CancellationToken::new(), requests, Parent::default())
}

async fn frame(answers: &mut Answers) -> Option<Frame<Bytes>> {
    let frame = poll_fn(|context| Pin::new(&mut *answers).poll_frame(context)).await;
    frame.map(|frame| frame.expect("infallible"))
}

/// All answers, and the status behind them.
async fn read(mut answers: Answers) -> (Vec<v1::CheckResponse>, String) {
    let mut read = Vec::new();
    loop {
        match frame(&mut answers).await.expect("a status comes last").into_data() {
            Ok(data) => {
                let mut left = &*data;
                while !left.is_empty() {
                    let message = framing::first(left, usize::MAX).expect("whole");
                    read.push(v1::CheckResponse::decode(message).expect("an answer"));
                    left = &left[PREFIX + message.len()..];
                }
            }
            Err(last) => {
                assert!(frame(&mut answers).await.is_none());
                let trailers = last.into_trailers().expect("the status");
                return (read, trailers["grpc-status"].to_str().expect("digits").into());
            }
        }
    }
}

#[tokio::test]
async fn answers_come_in_request_order_and_a_bad_number_does_not_end_the_stream() {
    let fake = Fake::founded();
    fake.judge(number("2015550100"), listed("federal"));
    fake.judge(number("2015550101"), clear("federal"));
    let requests = futures::stream::iter([
        ask("2015550101", "0"),
        ask("nonsense", "1"),
        ask("2015550100", "2"),
        ask("2015550101", "3"),
    ]);
    let (answers, status) = read(answers_to(&fake, requests)).await;
    let got: Vec<_> = answers.iter().map(|r| (r.correlation_id.as_str(), r.verdict(), r.error.is_some())).collect();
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
async fn numbers_that_wait_together_are_judged_together_up_to_the_window() {
    let fake = Fake::founded();
    let requests: Vec<_> = (0..600).map(|n| ask(&format!("201555{n:04}"), &n.to_string())).collect();
    let (answers, _) = read(answers_to(&fake, futures::stream::iter(requests))).await;
    let ids: Vec<_> = answers.into_iter().map(|answer| answer.correlation_id).collect();
    let expected: Vec<_> = (0..600).map(|n: u32| n.to_string()).collect();
    assert_eq!(ids, expected);
    let batches: Vec<_> = fake.asked().iter().map(Vec::len).collect();
    assert!(batches.iter().all(|size| *size <= STREAM_WINDOW), "{batches:?}");
    assert!(batches.len() <= 6, "{batches:?}");
}

#[tokio::test]
async fn a_caller_that_does_not_read_is_not_worked_for_beyond_the_window() {
    let fake = Fake::founded();
    let requests: Vec<_> = (0..600).map(|n| ask(&format!("201555{n:04}"), "")).collect();
    let answers = answers_to(&fake, futures::stream::iter(requests));
    let asked = || fake.asked().iter().map(Vec::len).sum::<usize>();
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
    assert_eq!(asked(), STREAM_WINDOW);
    assert_eq!((read(answers).await.0.len(), asked()), (600, 600));
}

#[tokio::test]
async fn an_error_of_the_stream_comes_after_the_answers_before_it() {
    let requests = futures::stream::iter([ask("2015550100", "0"), Err(Status::cancelled("left"))]);
    let (answers, status) = read(answers_to(&Fake::founded(), requests)).await;
    assert_eq!((answers.len(), status.as_str()), (1, "1"));
}

#[tokio::test]
async fn a_router_that_stops_ends_the_stream() {
    let stop = CancellationToken::new();
    let ticket = ticket(&Fake::founded(), limits(), Api::Stream, None);
    let requests = futures::stream::pending();
    let answers = answers(ticket, stop.clone(), requests, Parent::default());
    stop.cancel();
    assert_eq!(read(answers).await, (vec![], "14".into()));
}

#[tokio::test]
async fn a_caller_that_leaves_ends_the_checking() {
    let (sender, requests) = mpsc::channel(1);
    drop(answers_to(&Fake::founded(), tokio_stream::wrappers::ReceiverStream::new(requests)));
    tokio::time::timeout(Duration::from_secs(5), sender.closed()).await.expect("the requests are dropped");
}

#[tokio::test]
async fn a_stream_names_its_request_and_outlives_a_text_of_any_length() {
    let (address, _stop) = serve(&Fake::founded()).await;
    let channel = Endpoint::from_shared(format!("http://{address}")).expect("an address").connect().await;
    let mut client = CheckServiceClient::new(channel.expect("connects"));
    let asked = ["2015550100".to_owned(), "9".repeat(100_000), "2015550101".to_owned()];
    let asked = asked.map(|phone_number| v1::CheckRequest { phone_number, ..v1::CheckRequest::default() });
    let mut request = tonic::Request::new(futures::stream::iter(asked.clone()));
    request.metadata_mut().insert(REQUEST_ID_KEY, "mine".parse().expect("a value"));
    let answered = client.check_stream(request).await.expect("opens");
    assert_eq!(answered.metadata().get(REQUEST_ID_KEY).expect("named"), "mine");
    let answers: Vec<_> =
        answered.into_inner().map(|answer| answer.expect("an answer").error.is_some()).collect().await;
    assert_eq!(answers, [false, true, false]);

    let mut request = tonic::Request::new(futures::stream::iter(asked));
    request.metadata_mut().insert(ENCODING, "gzip".parse().expect("a value"));
    let refused = client.check_stream(request).await.expect_err("nothing is unpacked here");
    assert_eq!((refused.code(), refused.metadata().get(ACCEPT_ENCODING).is_some()), (Code::Unimplemented, true));
}
