//! Frames as a caller writes them, and connections that the server is done with.

use std::sync::Arc;
use std::time::Duration;

use dnc_proto::v1;
use futures::StreamExt;
use futures::stream::BoxStream;
use proptest::prelude::*;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::super::call::{Answer, Call, EncodedReply, Request};
use super::super::frame::{HEAD, Head, PREFACE, flag, kind};
use super::super::hpack;
use super::super::incoming::Incoming;
use super::super::outgoing::Outgoing;
use super::super::streams::Streams;
use super::super::{Judge, READ, Shortcut};

/// Long enough for anything in memory.
const LONG: Duration = Duration::from_secs(10);

/// Writes a frame.
fn frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    Head::new(kind, flags, stream, payload.len()).write(out);
    out.extend_from_slice(payload);
}

/// The headers of a call of a method, in so many frames.
fn open(out: &mut Vec<u8>, stream: u32, method: &str, pieces: usize) {
    let mut block = Vec::new();
    let fields = [(":method", "POST"), (":scheme", "http"), (":path", method), ("content-type", "application/grpc")];
    for (name, value) in fields {
        hpack::write(&mut block, name.as_bytes(), value.as_bytes());
    }
    let length = block.len().div_ceil(pieces);
    for (at, piece) in block.chunks(length).enumerate() {
        let kind = if at == 0 { kind::HEADERS } else { kind::CONTINUATION };
        let flags = if (at + 1) * length >= block.len() { flag::END_HEADERS } else { 0 };
        frame(out, kind, flags, stream, piece);
    }
}

/// A call of `Check` about a number; its headers and its message come in so many frames each.
fn check(out: &mut Vec<u8>, stream: u32, phone_number: &str, pieces: usize) {
    open(out, stream, "/dnc.v1.CheckService/Check", pieces);
    let message = v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() }.encode_to_vec();
    let body = [&[0, 0, 0, 0, message.len() as u8], &message[..]].concat();
    for piece in body.chunks(body.len().div_ceil(pieces)) {
        frame(out, kind::DATA, 0, stream, piece);
    }
    frame(out, kind::DATA, flag::END_STREAM, stream, &[]);
}

/// What a caller says to begin with.
fn hello() -> Vec<u8> {
    let mut said = PREFACE.to_vec();
    frame(&mut said, kind::SETTINGS, 0, 0, &[]);
    said
}

/// Sorts what was said, in pieces of these lengths in turn: what the server gets, and the calls.
fn sort(said: &[u8], pieces: &[usize]) -> (Vec<u8>, Vec<(u32, String)>) {
    let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
    let (mut streams, mut calls) = (Streams::default(), Vec::new());
    let (mut read, mut rest) = (Vec::new(), said);
    for piece in pieces.iter().cycle() {
        let (some, after) = rest.split_at((*piece).min(rest.len()));
        read.extend_from_slice(some);
        rest = after;
        let sorted = incoming.sort(&read, &mut streams, &mut outgoing, &mut calls);
        read.drain(..sorted);
        if rest.is_empty() {
            break;
        }
    }
    let number = |call: Call| match call.request {
        Ok(Request::Check(request)) => (call.stream, request.phone_number),
        other => panic!("not a check: {other:?}"),
    };
    (incoming.forwarded.waiting().to_vec(), calls.into_iter().map(number).collect())
}

/// Frames, with messages that follow each other on a stream put together: where one ends and the next begins means nothing.
fn together(said: &[u8]) -> Vec<(Head, Vec<u8>)> {
    let mut rest = &said[PREFACE.len()..];
    let mut frames: Vec<(Head, Vec<u8>)> = Vec::new();
    while let Some(head) = Head::read(rest) {
        let payload = &rest[HEAD..HEAD + head.length];
        rest = &rest[HEAD + head.length..];
        match frames.last_mut() {
            Some((last, bytes)) if head.kind == kind::DATA && last.kind == kind::DATA && last.stream == head.stream => {
                bytes.extend_from_slice(payload);
                (last.flags, last.length) = (head.flags, bytes.len());
            }
            _ => frames.push((head, payload.to_vec())),
        }
    }
    assert!(rest.is_empty(), "whole frames");
    frames
}

proptest! {
    #[test]
    fn however_it_arrives_the_same_goes_to_the_server_and_the_same_is_taken_out(
        calls in prop::collection::vec((any::<bool>(), 1_usize..4), 0..12),
        pieces in prop::collection::vec(1_usize..200, 1..9),
    ) {
        let (mut said, mut forwarded) = (hello(), hello());
        let mut expected = Vec::new();
        for (at, (is_check, frames)) in calls.into_iter().enumerate() {
            let stream = 2 * at as u32 + 1;
            if is_check {
                check(&mut said, stream, &format!("{at}"), frames);
                expected.push((stream, format!("{at}")));
            } else {
                for (out, pieces) in [(&mut said, frames), (&mut forwarded, 1)] {
                    open(out, stream, "/dnc.v1.CheckService/CheckStream", pieces);
                    (0..frames).for_each(|_| frame(out, kind::DATA, 0, stream, &[7; 300]));
                    frame(out, kind::WINDOW_UPDATE, 0, stream, &[0, 0, 0, 9]);
                    frame(out, kind::RST_STREAM, 0, stream, &[0, 0, 0, 8]);
                }
            }
            for out in [&mut said, &mut forwarded] {
                frame(out, 6, 0, 0, b"ping 123");
            }
        }
        let (sorted, calls) = sort(&said, &pieces);
        prop_assert_eq!((together(&sorted), calls), (together(&forwarded), expected));
    }

    #[test]
    fn whatever_is_said_nothing_breaks(said: Vec<u8>, frames in prop::collection::vec(
        (0_u8..12, any::<u8>(), 0_u32..6, prop::collection::vec(any::<u8>(), 0..40)), 0..20,
    )) {
        let mut all = hello();
        frames.iter().for_each(|(kind, flags, stream, payload)| frame(&mut all, *kind, *flags, *stream, payload));
        all.extend(said);
        let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
        let sorted = incoming.sort(&all, &mut Streams::default(), &mut outgoing, &mut Vec::new());
        prop_assert!(sorted <= all.len());
    }
}

#[test]
fn whoever_keeps_little_of_headers_for_later_is_answered_by_the_server() {
    for (size, calls) in [(4_096_u32, 1), (4_095, 0)] {
        let mut said = hello();
        frame(&mut said, kind::SETTINGS, 0, 0, &[&[0, 1][..], &size.to_be_bytes()].concat());
        check(&mut said, 1, "2015550100", 1);
        assert_eq!(sort(&said, &[usize::MAX]).1.len(), calls, "{size}");
    }
}

#[test]
fn what_breaks_the_rules_reaches_the_server_as_an_error_and_nothing_after_it_counts() {
    let mut said = hello();
    let beginning = said.len();
    // An index that nobody has.
    frame(&mut said, kind::HEADERS, flag::END_HEADERS, 1, &[0xff, 0]);
    check(&mut said, 3, "2015550100", 1);
    let (forwarded, calls) = sort(&said, &[usize::MAX]);
    assert_eq!(Head::read(&forwarded[beginning..]).map(|head| head.kind), Some(kind::CONTINUATION));
    assert_eq!((forwarded.len(), calls), (beginning + HEAD, Vec::new()));
}

#[test]
fn a_server_gets_few_frames_from_a_caller_that_sends_each_message_in_one_of_its_own() {
    const MESSAGES: usize = 20_000;
    let (mut said, streams) = (hello(), [1, 3]);
    streams.iter().for_each(|stream| open(&mut said, *stream, "/dnc.v1.CheckService/CheckStream", 1));
    for _ in 0..MESSAGES {
        streams.iter().for_each(|stream| frame(&mut said, kind::DATA, 0, *stream, &[7; 17]));
    }
    let reads = said.len().div_ceil(READ);
    let (forwarded, _) = sort(&said, &[READ]);
    let (mut rest, mut frames, mut bytes) = (&forwarded[PREFACE.len()..], 0, 0);
    while let Some(head) = Head::read(rest) {
        rest = &rest[HEAD + head.length..];
        if head.kind == kind::DATA {
            frames += 1;
            bytes += head.length;
        }
    }
    assert_eq!(bytes, streams.len() * MESSAGES * 17);
    assert!(frames <= streams.len() * reads, "{frames} frames of {reads} reads");
}

#[tokio::test(start_paused = true)]
async fn what_a_server_does_not_read_yet_reaches_it_late_and_whole() {
    let (ours, mut caller) = duplex(1 << 16);
    let mut connection = Shortcut::new(ours, Arc::new(Later(Arc::new(Semaphore::new(0)))));
    let mut said = hello();
    open(&mut said, 1, "/dnc.v1.CheckService/CheckStream", 1);
    caller.write_all(&said).await.expect("there is room");
    let mut for_server = vec![0; said.len()];
    timeout(LONG, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
    let mut message = Vec::new();
    frame(&mut message, kind::DATA, 0, 1, &[7; 17]);
    let mut for_server = vec![0; message.len()];
    // The server never says anything.
    for _ in 0..300 {
        caller.write_all(&message).await.expect("there is room");
        timeout(LONG, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
        assert_eq!(for_server, message);
    }
}

/// Answers when it is told to.
struct Later(Arc<Semaphore>);

impl Judge for Later {
    type Permit = ();

    fn judge(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<Answer<()>>> {
        let now = Arc::clone(&self.0);
        let answers = async move {
            now.acquire().await.expect("open").forget();
            let told = || {
                Ok(EncodedReply {
                    request_id: "r".into(),
                    tenant: None,
                    body: EncodedReply::body(&v1::CheckResponse::default()),
                })
            };
            calls.into_iter().map(|call| Answer { stream: call.stream, told: told(), _permit: None }).collect()
        };
        futures::stream::once(answers).boxed()
    }
}

/// The streams on which the frames of a kind came, until the connection is closed.
async fn heard(caller: &mut DuplexStream, of: u8) -> Vec<u32> {
    let mut all = Vec::new();
    timeout(LONG, caller.read_to_end(&mut all)).await.expect("closed in time").expect("no error");
    let (mut rest, mut streams) = (&all[..], Vec::new());
    while let Some(head) = Head::read(rest) {
        streams.extend((head.kind == of).then_some(head.stream));
        rest = &rest[HEAD + head.length..];
    }
    assert!(rest.is_empty(), "whole frames");
    streams
}

#[tokio::test]
async fn what_is_being_judged_is_answered_though_the_server_has_nothing_more_to_say() {
    let (ours, mut caller) = duplex(1 << 16);
    let now = Arc::new(Semaphore::new(0));
    let mut connection = Shortcut::new(ours, Arc::new(Later(Arc::clone(&now))));
    let mut said = hello();
    check(&mut said, 1, "2015550100", 1);
    check(&mut said, 3, "2015550101", 2);
    // This one is taken back.
    frame(&mut said, kind::RST_STREAM, 0, 3, &[0, 0, 0, 8]);
    // The message of this one comes later.
    let mut late = Vec::new();
    check(&mut late, 5, "2015550102", 1);
    let headers = HEAD + Head::read(&late).expect("headers").length;
    said.extend_from_slice(&late[..headers]);
    caller.write_all(&said).await.expect("there is room");
    let mut for_server = vec![0; hello().len()];
    timeout(LONG, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
    assert_eq!(for_server, hello());
    // The server names the last stream that it knows of, and closes.
    let mut last = Vec::new();
    frame(&mut last, kind::GOAWAY, 0, 0, &[0; 8]);
    connection.write_all(&last).await.expect("there is room");
    let closed = tokio::spawn(async move { connection.shutdown().await });
    caller.write_all(&late[headers..]).await.expect("there is room");
    now.add_permits(2);
    timeout(LONG, closed).await.expect("in time").expect("no panic").expect("no error");
    assert_eq!(heard(&mut caller, kind::DATA).await, [1, 5]);
}

#[tokio::test]
async fn the_last_stream_that_the_server_names_counts_those_that_it_does_not_know() {
    let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
    let mut streams = Streams::default();
    let mut said = hello();
    check(&mut said, 5, "2015550100", 1);
    incoming.sort(&said, &mut streams, &mut outgoing, &mut Vec::new());
    let last = |stream: u32| -> Vec<u8> {
        let mut out = Vec::new();
        frame(&mut out, kind::GOAWAY, 0, 0, &[&stream.to_be_bytes()[..], &[0; 4]].concat());
        out
    };
    // First it says that it stops, then where it did.
    for (said, heard) in [(u32::MAX >> 1, u32::MAX >> 1), (1, 5), (7, 7)] {
        outgoing.say(&last(said), &mut streams);
        assert_eq!(outgoing.ready.waiting(), last(heard));
        outgoing.ready.take(last(heard).len());
    }
}
