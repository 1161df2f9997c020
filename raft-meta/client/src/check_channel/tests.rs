//! Both ends of a check channel over real connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use dnc_core::ids::NodeId;
use dnc_proto::ProtocolVersions;
use dnc_proto::internal::{NodeCheckRequest, NodeCheckResponse};
use futures::StreamExt;
use futures::future::join_all;
use prost::bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use dnc_tls::{Connection, Tls};

use super::frame::{self, Opening};
use super::{Answering, CheckChannel, incoming};

const CLUSTER: u128 = 7;
const NODE: NodeId = 3;
/// Long enough for anything on loopback, however busy the machine is.
const LONG: Duration = Duration::from_secs(20);

/// Answers with the view that it is asked by; the first questions of view 9, so many, are never answered.
#[derive(Clone, Default)]
struct Echo {
    hangs: Arc<AtomicUsize>,
}

impl Answering for Echo {
    fn admit(&self, cluster: u128, node: NodeId) -> Result<(), Status> {
        let is_meant = (cluster, node) == (CLUSTER, NODE);
        is_meant.then_some(()).ok_or_else(|| Status::failed_precondition("another node"))
    }

    async fn answer(&self, question: NodeCheckRequest) -> Result<NodeCheckResponse, Status> {
        let hangs = || self.hangs.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        match question.view {
            0 => Err(Status::invalid_argument("no view")),
            9 if hangs().is_ok() => std::future::pending().await,
            view => Ok(NodeCheckResponse { view, node: NODE, ..NodeCheckResponse::default() }),
        }
    }
}

/// A node, until the token is cancelled; the connections that are no check channels come out of the channel.
async fn node(echo: Echo, stop: &CancellationToken) -> (String, mpsc::Receiver<Connection>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    let (others, channels) = incoming(listener, Tls::clear(), echo, stop.clone());
    let (sender, receiver) = mpsc::channel(4);
    tokio::spawn(channels);
    tokio::spawn(others.for_each(move |other| {
        // Whoever does not look at them does not miss them.
        let _ = sender.try_send(other.expect("accepted"));
        std::future::ready(())
    }));
    (address, receiver)
}

fn by_view(view: u64) -> NodeCheckRequest {
    NodeCheckRequest { view, ..NodeCheckRequest::default() }
}

#[tokio::test]
async fn each_question_gets_its_own_answer_however_many_come_at_a_time() {
    let stop = CancellationToken::new();
    let (address, _others) = node(Echo::default(), &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::clear());
    let views = 10..1_010;
    let answers = join_all(views.clone().map(|view| {
        let channel = channel.clone();
        async move { channel.check(by_view(view)).await.expect("answers").view }
    }));
    assert_eq!(timeout(LONG, answers).await.expect("in time"), views.collect::<Vec<_>>());
    let refused = timeout(LONG, channel.check(by_view(0))).await.expect("in time").expect_err("refused");
    assert_eq!((refused.code(), refused.message()), (Code::InvalidArgument, "no view"));
}

#[tokio::test]
async fn a_check_channel_for_another_node_or_cluster_is_refused() {
    let stop = CancellationToken::new();
    let (address, _others) = node(Echo::default(), &stop).await;
    for (cluster, node) in [(CLUSTER, NODE + 1), (CLUSTER + 1, NODE)] {
        let channel = CheckChannel::new(&address, cluster, node, Tls::clear());
        let refused = timeout(LONG, channel.check(by_view(1))).await.expect("in time").expect_err("refused");
        assert_eq!(refused.code(), Code::FailedPrecondition);
    }
}

#[tokio::test]
async fn a_check_channel_goes_by_a_version_that_both_ends_speak_or_is_refused() {
    let stop = CancellationToken::new();
    let (address, _others) = node(Echo::default(), &stop).await;
    for (oldest, newest, taken) in [(1, 1, Some(1)), (1, 9, Some(1)), (8, 9, None)] {
        let speaks = ProtocolVersions::new(oldest, newest).expect("a range");
        let mut stream = TcpStream::connect(&address).await.expect("connects");
        stream.write_all(&Opening { cluster: CLUSTER, node: NODE, speaks }.encode()).await.expect("sent");
        let mut received = BytesMut::new();
        let answer = async {
            loop {
                if let Some(frame) = frame::next(&mut received).expect("well formed") {
                    return frame::read::<u32>(frame);
                }
                assert!(stream.read_buf(&mut received).await.expect("read") > 0, "it answers");
            }
        };
        match (timeout(LONG, answer).await.expect("in time"), taken) {
            (Ok(version), taken) => assert_eq!(Some(version), taken),
            (Err(refused), None) => assert!(refused.message().contains("its peer supports 8-9"), "{refused}"),
            (Err(refused), Some(_)) => panic!("{refused}"),
        }
    }
}

#[tokio::test]
async fn a_check_channel_on_which_nothing_comes_is_given_up_and_opened_anew() {
    let stop = CancellationToken::new();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let (address, _others) = node(Echo { hangs: Arc::new(AtomicUsize::new(cores)) }, &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::clear());
    // One question on each connection at the least, and none of them is answered.
    let unanswered = join_all((0..cores).map(|_| {
        let channel = channel.clone();
        async move { channel.check(by_view(9)).await }
    }));
    for outcome in timeout(LONG, unanswered).await.expect("in time") {
        assert_eq!(outcome.expect_err("no answer").code(), Code::Unavailable);
    }
    for _ in 0..cores {
        assert_eq!(timeout(LONG, channel.check(by_view(9))).await.expect("in time").expect("answers").view, 9);
    }
}

#[tokio::test]
async fn when_a_node_stops_check_channels_end_and_another_one_can_take_its_address() {
    let stop = CancellationToken::new();
    let (address, _others) = node(Echo::default(), &stop).await;
    let channel = CheckChannel::new(&address, CLUSTER, NODE, Tls::clear());
    channel.check(by_view(1)).await.expect("answers");
    stop.cancel();
    let gone = async { while channel.check(by_view(1)).await.is_ok() {} };
    timeout(LONG, gone).await.expect("it stops in time");
    let listener = TcpListener::bind(&address).await.expect("free again");
    let stop = CancellationToken::new();
    let (_others, channels) = incoming(listener, Tls::clear(), Echo::default(), stop.clone());
    tokio::spawn(channels);
    let back = async { while channel.check(by_view(1)).await.is_err() {} };
    timeout(LONG, back).await.expect("it is found again in time");
}

#[tokio::test]
async fn a_check_channel_that_is_opened_by_half_holds_up_no_node_that_stops() {
    let stop = CancellationToken::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let (_others, channels) = incoming(listener, Tls::clear(), Echo::default(), stop.clone());
    let channels = tokio::spawn(channels);
    let mut half = TcpStream::connect(address).await.expect("connects");
    half.write_all(&frame::MARK).await.expect("sent");
    // A check channel that was opened after it is answered: so the half one has been taken in.
    CheckChannel::new(&address.to_string(), CLUSTER, NODE, Tls::clear()).check(by_view(1)).await.expect("answers");
    stop.cancel();
    // Less than whoever opens a check channel is given.
    timeout(Duration::from_secs(8), channels).await.expect("it ends at once").expect("no panic");
}

#[tokio::test]
async fn whoever_speaks_something_else_is_handed_on_with_all_that_was_said() {
    let stop = CancellationToken::new();
    let (address, mut others) = node(Echo::default(), &stop).await;
    let mut caller = TcpStream::connect(&address).await.expect("connects");
    caller.write_all(b"PRI * HTTP/2.0").await.expect("sent");
    let mut handed_on = timeout(LONG, others.recv()).await.expect("in time").expect("one");
    let mut said = [0; 14];
    timeout(LONG, handed_on.read_exact(&mut said)).await.expect("in time").expect("all of it");
    assert_eq!(&said, b"PRI * HTTP/2.0");
}
