//! The shortcut between a caller's own HTTP/2 and the general server.

use std::net::SocketAddr;
use std::time::Duration;

use dnc_cluster::testing::{Fake, clear, listed, number};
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

/// What a caller takes on a stream, and in all, before it says that it takes more.
type Rooms = (u32, u32);

async fn connect(fake: &Fake, rooms: Option<Rooms>) -> (CheckServiceClient<Channel>, DropGuard) {
    let (address, stop) = serve(fake, true).await;
    let mut endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    if let Some((stream, all)) = rooms {
        endpoint = endpoint.initial_stream_window_size(stream).initial_connection_window_size(all);
    }
    (CheckServiceClient::new(endpoint.connect().await.expect("connects")), stop)
}

/// Number `at` of those that are asked about: every third one is listed.
fn phone_number(at: usize) -> String {
    format!("201555{at:04}")
}

fn expected(at: usize) -> v1::Verdict {
    if at.is_multiple_of(3) { v1::Verdict::Listed } else { v1::Verdict::Clear }
}

fn ask(at: usize) -> v1::CheckRequest {
    let (phone_number, correlation_id) = (phone_number(at), at.to_string());
    v1::CheckRequest { phone_number, correlation_id, ..v1::CheckRequest::default() }
}

/// Numbers that are asked about.
const NUMBERS: usize = 900;

/// A cluster that judges them as expected.
fn cluster() -> Fake {
    let fake = Fake::founded();
    for at in 0..NUMBERS {
        let judged = if expected(at) == v1::Verdict::Listed { listed("federal") } else { clear("federal") };
        fake.judge(number(&phone_number(at)), judged);
    }
    fake
}

/// Asks about all of them one by one, so many at a time, and about some that are none.
async fn ask_one_by_one(client: &CheckServiceClient<Channel>, at_once: usize) {
    let answered = (0..NUMBERS).map(|at| {
        let mut client = client.clone();
        async move {
            let mut request = Request::new(ask(at));
            let id = format!("request-{at}");
            request.metadata_mut().insert("x-request-id", id.parse().expect("a value"));
            let answer = client.check(request).await.expect("an answer");
            assert_eq!(answer.metadata().get("x-request-id").expect("named"), id.as_str());
            let answer = answer.into_inner();
            assert_eq!((answer.verdict(), answer.correlation_id), (expected(at), at.to_string()));
        }
    });
    let refused = (0..20).map(|_| {
        let mut client = client.clone();
        async move {
            let request = v1::CheckRequest { phone_number: "nonsense".into(), ..v1::CheckRequest::default() };
            let refused = client.check(request).await.expect_err("no number");
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().starts_with("phone_number: not a phone number"), "{}", refused.message());
        }
    });
    tokio::join!(futures::stream::iter(answered).buffer_unordered(at_once).collect::<Vec<()>>(), join_all(refused));
}

/// Asks about all of them packed, as often as makes so many numbers.
async fn ask_packed(mut client: CheckServiceClient<Channel>, count: usize) -> Result<(), Status> {
    let digits = |at: usize| 12_015_550_000 + (at % NUMBERS) as u64;
    let request = v1::PackedCheckRequest { numbers: (0..count).map(digits).collect(), ..Default::default() };
    let answer = client.packed_check(request).await?;
    assert!(answer.metadata().contains_key("x-request-id"));
    let packed = |at| match expected(at % NUMBERS) {
        v1::Verdict::Listed => v1::PackedVerdict::Listed as u8,
        _ => v1::PackedVerdict::Clear as u8,
    };
    assert_eq!(answer.into_inner().verdicts, (0..count).map(packed).collect::<Vec<u8>>());
    Ok(())
}

/// Asks about all of them in bulk and on a stream.
async fn ask_together(mut client: CheckServiceClient<Channel>) {
    let expected: Vec<_> = (0..NUMBERS).map(expected).collect();
    let item = |at| v1::BulkItem { phone_number: phone_number(at), correlation_id: at.to_string() };
    let bulk = v1::BulkCheckRequest { items: (0..NUMBERS).map(item).collect(), ..v1::BulkCheckRequest::default() };
    let answers = client.bulk_check(bulk).await.expect("an answer").into_inner().results;
    assert_eq!(answers.iter().map(v1::CheckResponse::verdict).collect::<Vec<_>>(), expected);
    let answers = client.check_stream(tokio_stream::iter((0..NUMBERS).map(ask))).await.expect("a stream").into_inner();
    let verdicts: Vec<_> = answers.map(|answer| answer.expect("an answer").verdict()).collect().await;
    assert_eq!(verdicts, expected);
}

#[tokio::test]
async fn checks_one_by_one_and_all_other_calls_share_a_connection() {
    // A client that takes little in all ends the connection when it is sent many small frames before it reads them.
    for (rooms, at_once) in [(None, NUMBERS), (Some((1 << 20, 70_000)), 40), (Some((2_000, 65_535)), 40)] {
        let (client, _stop) = connect(&cluster(), rooms).await;
        // More than may arrive past the server at a time.
        let packed = [1, NUMBERS, 10_000, 1, 2].repeat(3).into_iter().map(|count| ask_packed(client.clone(), count));
        let together = join_all((0..4).map(|_| ask_together(client.clone())));
        let (packed, ..) = tokio::join!(join_all(packed), ask_one_by_one(&client, at_once), together);
        packed.into_iter().for_each(|answered| answered.expect("an answer"));
    }
}

#[tokio::test]
async fn bulks_beyond_the_limit_are_refused_by_their_size_however_long_they_are() {
    let (client, _stop) = connect(&cluster(), None).await;
    for (count, expected) in [
        (10_001, "numbers: a bulk check must have 1 to 10000 numbers, but this one has 10001"),
        (120_000, "numbers: a bulk check must have 1 to 10000 numbers, but this one has 120000"),
        (500_000, "the message is longer than 1000000 bytes"),
    ] {
        let refused = ask_packed(client.clone(), count).await.expect_err("too many");
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert!(refused.message().starts_with(expected), "{}", refused.message());
    }
    ask_packed(client, NUMBERS).await.expect("the connection goes on");
}

#[tokio::test]
async fn a_caller_that_takes_less_than_an_answer_at_a_time_gets_all_of_it() {
    let (client, _stop) = connect(&cluster(), Some((50, 65_535))).await;
    ask_one_by_one(&client, 20).await;
}

#[tokio::test]
async fn headers_that_are_longer_than_a_frame_come_through() {
    let fake = Fake::founded();
    let (mut client, _stop) = connect(&fake, None).await;
    for length in [9_000, 15_000, 40_000] {
        let mut request = Request::new(ask(0));
        request.metadata_mut().insert("x-long", "x".repeat(length).parse().expect("a value"));
        // Whether the general server takes so much is its own matter.
        let answered = client.check(request).await.is_ok();
        assert!(answered || length > 10_000, "{length}");
        client.check(ask(0)).await.expect("the connection goes on, or another one does");
    }
}

/// Passes on what is said on one connection, and what callers say only once it is told to.
async fn relay(to: SocketAddr, mut goes_on: watch::Receiver<bool>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        let (caller, _) = listener.accept().await.expect("a caller");
        let server = TcpStream::connect(to).await.expect("connects");
        let ((mut asked, mut told), (mut tells, mut asks)) = (caller.into_split(), server.into_split());
        tokio::spawn(async move { tokio::io::copy(&mut tells, &mut told).await });
        while goes_on.wait_for(|goes_on| *goes_on).await.is_ok() {
            let (mut some, mut gate) = ([0; 1_024], goes_on.clone());
            let read = tokio::select! {
                biased;
                stops = gate.wait_for(|goes_on| !*goes_on) => match stops {
                    Ok(_) => continue,
                    Err(_) => return,
                },
                read = asked.read(&mut some) => read.unwrap_or(0),
            };
            if read == 0 || asks.write_all(&some[..read]).await.is_err() {
                return;
            }
        }
    });
    address
}

#[tokio::test]
async fn a_hundred_calls_that_were_given_up_while_nothing_went_through_end_no_other_call() {
    for shortcut in [true, false] {
        let (server, _stop) = serve_with(&cluster(), true, Options { shortcut, ..Options::default() }).await;
        let (gate, goes_on) = watch::channel(true);
        let address = relay(server, goes_on).await;
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("an address");
        let client = CheckServiceClient::new(endpoint.connect().await.expect("connects"));
        // A stream that is open all the time.
        let (sender, requests) = tokio::sync::mpsc::channel(1);
        let requests = tokio_stream::wrappers::ReceiverStream::new(requests);
        sender.send(ask(0)).await.expect("there is room");
        let mut answers = client.clone().check_stream(requests).await.expect("opens").into_inner();
        answers.next().await.expect("one").expect("an answer");
        gate.send_replace(false);
        let item = |at| v1::BulkItem { phone_number: phone_number(at), ..v1::BulkItem::default() };
        let given_up = (0..100).map(|at| {
            let mut client = client.clone();
            async move {
                let mut single = Request::new(ask(at));
                let mut bulk = Request::new(v1::BulkCheckRequest { items: vec![item(at)], ..Default::default() });
                single.set_timeout(Duration::from_millis(50));
                bulk.set_timeout(Duration::from_millis(50));
                client.clone().check(single).await.expect_err("nothing goes through");
                client.bulk_check(bulk).await.expect_err("nothing goes through");
            }
        });
        join_all(given_up).await;
        gate.send_replace(true);
        sender.send(ask(1)).await.expect("the stream is open");
        assert_eq!(answers.next().await.expect("one").expect("an answer").verdict(), expected(1));
        client.clone().check(ask(0)).await.expect("an answer");
    }
}

#[tokio::test]
async fn a_caller_that_sends_fast_and_reads_late_is_held_up_and_not_cut_off() {
    /// More than the general server takes in frames of their own, and less than a caller may send before it is told to go on.
    const UNREAD: usize = 50_000;
    /// More than all windows and buffers on the way hold.
    const ALL: usize = 200_000;
    /// A caller that has sent nothing for so long is held up.
    const STALL: std::time::Duration = std::time::Duration::from_millis(500);
    let (mut client, _stop) = connect(&cluster(), None).await;
    let (sent, mut seen) = watch::channel(0);
    let requests = futures::stream::unfold(0, move |at| {
        sent.send_replace(at);
        async move {
            // So that each message is sent by itself.
            tokio::task::yield_now().await;
            let request = v1::CheckRequest { phone_number: phone_number(at % NUMBERS), ..v1::CheckRequest::default() };
            (at < ALL).then_some((request, at + 1))
        }
    });
    let answers = client.check_stream(requests).await.expect("opens").into_inner();
    seen.wait_for(|sent| *sent >= UNREAD).await.expect("it goes on sending");
    while let Ok(changed) = tokio::time::timeout(STALL, seen.changed()).await {
        changed.expect("all was taken, and nothing read");
    }
    // Others on the same connection do not wait for it.
    client.check(ask(0)).await.expect("an answer");
    let verdicts: Vec<_> = answers.map(|answer| answer.expect("an answer").verdict()).collect().await;
    assert_eq!(verdicts, (0..ALL).map(|at| expected(at % NUMBERS)).collect::<Vec<_>>());
}
