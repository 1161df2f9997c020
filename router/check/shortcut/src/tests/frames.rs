//! Tests how the fast path handles a client's frames, and the server's shutdown of a connection.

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

use super::super::call::{Call, CallResponse, EncodedReply, Request};
use super::super::frame::{FrameHeader, HEADER_LEN, PREFACE, flag, kind};
use super::super::hpack;
use super::super::incoming::Incoming;
use super::super::outgoing::Outgoing;
use super::super::streams::Streams;
use super::super::{CallHandler, READ_BYTES, Shortcut};

/// Long enough for any in-memory operation.
const TIMEOUT: Duration = Duration::from_secs(10);

fn write_frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    FrameHeader::new(kind, flags, stream, payload.len()).write(out);
    out.extend_from_slice(payload);
}

/// Writes the headers of a gRPC call, split into `pieces` frames.
fn open_stream(out: &mut Vec<u8>, stream: u32, method: &str, pieces: usize) {
    let mut block = Vec::new();
    let fields = [(":method", "POST"), (":scheme", "http"), (":path", method), ("content-type", "application/grpc")];
    for (name, value) in fields {
        hpack::write(&mut block, name.as_bytes(), value.as_bytes());
    }
    let length = block.len().div_ceil(pieces);
    for (index, piece) in block.chunks(length).enumerate() {
        let kind = if index == 0 { kind::HEADERS } else { kind::CONTINUATION };
        let flags = if (index + 1) * length >= block.len() { flag::END_HEADERS } else { 0 };
        write_frame(out, kind, flags, stream, piece);
    }
}

/// Writes a `Check` call. Its headers and its message are each split into `pieces` frames.
fn write_check(out: &mut Vec<u8>, stream: u32, phone_number: &str, pieces: usize) {
    open_stream(out, stream, "/dnc.v1.CheckService/Check", pieces);
    let message = v1::CheckRequest { phone_number: phone_number.into(), ..v1::CheckRequest::default() }.encode_to_vec();
    let body = [&[0, 0, 0, 0, message.len() as u8], &message[..]].concat();
    for piece in body.chunks(body.len().div_ceil(pieces)) {
        write_frame(out, kind::DATA, 0, stream, piece);
    }
    write_frame(out, kind::DATA, flag::END_STREAM, stream, &[]);
}

/// The connection preface and an empty SETTINGS frame.
fn handshake() -> Vec<u8> {
    let mut input = PREFACE.to_vec();
    write_frame(&mut input, kind::SETTINGS, 0, 0, &[]);
    input
}

/// Processes `input` in reads whose lengths cycle through `pieces`. Returns the forwarded bytes and the intercepted
/// calls.
fn process(input: &[u8], pieces: &[usize]) -> (Vec<u8>, Vec<(u32, String)>) {
    let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
    let (mut streams, mut calls) = (Streams::default(), Vec::new());
    let (mut read, mut rest) = (Vec::new(), input);
    for piece in pieces.iter().cycle() {
        let (chunk, after) = rest.split_at((*piece).min(rest.len()));
        read.extend_from_slice(chunk);
        rest = after;
        let processed = incoming.process(&read, &mut streams, &mut outgoing, &mut calls);
        read.drain(..processed);
        if rest.is_empty() {
            break;
        }
    }
    let number = |call: Call| match call.request {
        Ok(Request::Check(request)) => (call.stream, request.phone_number),
        other => panic!("not a check: {other:?}"),
    };
    (incoming.forwarded.pending().to_vec(), calls.into_iter().map(number).collect())
}

/// Parses frames and merges consecutive DATA frames of a stream, because their boundaries have no meaning.
fn merged_frames(input: &[u8]) -> Vec<(FrameHeader, Vec<u8>)> {
    let mut rest = &input[PREFACE.len()..];
    let mut frames: Vec<(FrameHeader, Vec<u8>)> = Vec::new();
    while let Some(header) = FrameHeader::read(rest) {
        let payload = &rest[HEADER_LEN..HEADER_LEN + header.length];
        rest = &rest[HEADER_LEN + header.length..];
        match frames.last_mut() {
            Some((last, bytes))
                if header.kind == kind::DATA && last.kind == kind::DATA && last.stream == header.stream =>
            {
                bytes.extend_from_slice(payload);
                (last.flags, last.length) = (header.flags, bytes.len());
            }
            _ => frames.push((header, payload.to_vec())),
        }
    }
    assert!(rest.is_empty(), "the last frame is incomplete");
    frames
}

proptest! {
    #[test]
    fn result_does_not_depend_on_read_boundaries(
        calls in prop::collection::vec((any::<bool>(), 1_usize..4), 0..12),
        pieces in prop::collection::vec(1_usize..200, 1..9),
    ) {
        let (mut input, mut forwarded) = (handshake(), handshake());
        let mut expected = Vec::new();
        for (index, (is_check, frames)) in calls.into_iter().enumerate() {
            let stream = 2 * index as u32 + 1;
            if is_check {
                write_check(&mut input, stream, &format!("{index}"), frames);
                expected.push((stream, format!("{index}")));
            } else {
                for (out, pieces) in [(&mut input, frames), (&mut forwarded, 1)] {
                    open_stream(out, stream, "/dnc.v1.CheckService/CheckStream", pieces);
                    (0..frames).for_each(|_| write_frame(out, kind::DATA, 0, stream, &[7; 300]));
                    write_frame(out, kind::WINDOW_UPDATE, 0, stream, &[0, 0, 0, 9]);
                    write_frame(out, kind::RST_STREAM, 0, stream, &[0, 0, 0, 8]);
                }
            }
            for out in [&mut input, &mut forwarded] {
                write_frame(out, 6, 0, 0, b"ping 123");
            }
        }
        let (processed, calls) = process(&input, &pieces);
        prop_assert_eq!((merged_frames(&processed), calls), (merged_frames(&forwarded), expected));
    }

    #[test]
    fn arbitrary_input_does_not_panic(input: Vec<u8>, frames in prop::collection::vec(
        (0_u8..12, any::<u8>(), 0_u32..6, prop::collection::vec(any::<u8>(), 0..40)), 0..20,
    )) {
        let mut all = handshake();
        frames.iter().for_each(|(kind, flags, stream, payload)| write_frame(&mut all, *kind, *flags, *stream, payload));
        all.extend(input);
        let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
        let processed = incoming.process(&all, &mut Streams::default(), &mut outgoing, &mut Vec::new());
        prop_assert!(processed <= all.len());
    }
}

#[test]
fn small_hpack_table_disables_fast_path() {
    for (size, calls) in [(4_096_u32, 1), (4_095, 0)] {
        let mut input = handshake();
        write_frame(&mut input, kind::SETTINGS, 0, 0, &[&[0, 1][..], &size.to_be_bytes()].concat());
        write_check(&mut input, 1, "2015550100", 1);
        assert_eq!(process(&input, &[usize::MAX]).1.len(), calls, "{size}");
    }
}

#[test]
fn protocol_error_reaches_server_and_later_input_is_ignored() {
    let mut input = handshake();
    let handshake_len = input.len();
    // An HPACK index that is not in the table.
    write_frame(&mut input, kind::HEADERS, flag::END_HEADERS, 1, &[0xff, 0]);
    write_check(&mut input, 3, "2015550100", 1);
    let (forwarded, calls) = process(&input, &[usize::MAX]);
    assert_eq!(FrameHeader::read(&forwarded[handshake_len..]).map(|header| header.kind), Some(kind::CONTINUATION));
    assert_eq!((forwarded.len(), calls), (handshake_len + HEADER_LEN, Vec::new()));
}

#[test]
fn coalesces_small_frames_for_the_server() {
    const MESSAGES: usize = 20_000;
    let (mut input, streams) = (handshake(), [1, 3]);
    streams.iter().for_each(|stream| open_stream(&mut input, *stream, "/dnc.v1.CheckService/CheckStream", 1));
    for _ in 0..MESSAGES {
        streams.iter().for_each(|stream| write_frame(&mut input, kind::DATA, 0, *stream, &[7; 17]));
    }
    let reads = input.len().div_ceil(READ_BYTES);
    let (forwarded, _) = process(&input, &[READ_BYTES]);
    let (mut rest, mut frames, mut bytes) = (&forwarded[PREFACE.len()..], 0, 0);
    while let Some(header) = FrameHeader::read(rest) {
        rest = &rest[HEADER_LEN + header.length..];
        if header.kind == kind::DATA {
            frames += 1;
            bytes += header.length;
        }
    }
    assert_eq!(bytes, streams.len() * MESSAGES * 17);
    assert!(frames <= streams.len() * reads, "{frames} frames of {reads} reads");
}

#[tokio::test(start_paused = true)]
async fn held_frames_reach_the_server_after_a_delay() {
    let (socket, mut client) = duplex(1 << 16);
    let mut connection = Shortcut::new(socket, Arc::new(DelayedHandler(Arc::new(Semaphore::new(0)))));
    let mut input = handshake();
    open_stream(&mut input, 1, "/dnc.v1.CheckService/CheckStream", 1);
    client.write_all(&input).await.expect("the write succeeds");
    let mut for_server = vec![0; input.len()];
    timeout(TIMEOUT, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
    let mut message = Vec::new();
    write_frame(&mut message, kind::DATA, 0, 1, &[7; 17]);
    let mut for_server = vec![0; message.len()];
    // The server never writes.
    for _ in 0..300 {
        client.write_all(&message).await.expect("the write succeeds");
        timeout(TIMEOUT, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
        assert_eq!(for_server, message);
    }
}

/// A handler that responds to one batch for each permit that the test adds.
struct DelayedHandler(Arc<Semaphore>);

impl CallHandler for DelayedHandler {
    type Permit = ();

    fn handle(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<CallResponse<()>>> {
        let permits = Arc::clone(&self.0);
        let responses = async move {
            permits.acquire().await.expect("open").forget();
            let reply = || {
                Ok(EncodedReply {
                    request_id: "r".into(),
                    tenant: None,
                    body: EncodedReply::encode_body(&v1::CheckResponse::default()),
                })
            };
            calls.into_iter().map(|call| CallResponse { stream: call.stream, result: reply(), _permit: None }).collect()
        };
        futures::stream::once(responses).boxed()
    }
}

/// Reads until the connection closes, and returns the stream ID of each frame of this kind.
async fn received_streams(client: &mut DuplexStream, kind: u8) -> Vec<u32> {
    let mut all = Vec::new();
    timeout(TIMEOUT, client.read_to_end(&mut all)).await.expect("closed in time").expect("no error");
    let (mut rest, mut streams) = (&all[..], Vec::new());
    while let Some(header) = FrameHeader::read(rest) {
        streams.extend((header.kind == kind).then_some(header.stream));
        rest = &rest[HEADER_LEN + header.length..];
    }
    assert!(rest.is_empty(), "the last frame is incomplete");
    streams
}

#[tokio::test]
async fn calls_keep_running_while_the_client_does_not_read() {
    let (socket, mut client) = duplex(1_024);
    let permits = Arc::new(Semaphore::new(0));
    let mut connection = Shortcut::new(socket, Arc::new(DelayedHandler(Arc::clone(&permits))));
    let (mut input, mut output) = (handshake(), Vec::new());
    write_check(&mut input, 1, "2015550100", 1);
    client.write_all(&input).await.expect("the write succeeds");
    connection.read_exact(&mut handshake()).await.expect("read");
    (0..200).for_each(|_| write_frame(&mut output, kind::SETTINGS, 0, 0, &[]));
    connection.write_all(&output).await.expect("the frames are buffered");
    assert_eq!(connection.streams.in_flight, 1);
    permits.add_permits(1);
    assert!(futures::poll!(std::pin::pin!(connection.flush())).is_pending());
    assert_eq!(connection.streams.in_flight, 0);
}

#[tokio::test]
async fn in_flight_calls_complete_after_server_shutdown() {
    let (socket, mut client) = duplex(1 << 16);
    let permits = Arc::new(Semaphore::new(0));
    let mut connection = Shortcut::new(socket, Arc::new(DelayedHandler(Arc::clone(&permits))));
    let mut input = handshake();
    write_check(&mut input, 1, "2015550100", 1);
    write_check(&mut input, 3, "2015550101", 2);
    // The client cancels stream 3.
    write_frame(&mut input, kind::RST_STREAM, 0, 3, &[0, 0, 0, 8]);
    // The message of stream 5 arrives after the shutdown starts.
    let mut late = Vec::new();
    write_check(&mut late, 5, "2015550102", 1);
    let headers = HEADER_LEN + FrameHeader::read(&late).expect("headers").length;
    input.extend_from_slice(&late[..headers]);
    client.write_all(&input).await.expect("the write succeeds");
    let mut for_server = vec![0; handshake().len()];
    timeout(TIMEOUT, connection.read_exact(&mut for_server)).await.expect("in time").expect("read");
    assert_eq!(for_server, handshake());
    // The server sends GOAWAY with the last stream that it knows, and closes.
    let mut goaway = Vec::new();
    write_frame(&mut goaway, kind::GOAWAY, 0, 0, &[0; 8]);
    connection.write_all(&goaway).await.expect("the write succeeds");
    let closed = tokio::spawn(async move { connection.shutdown().await });
    client.write_all(&late[headers..]).await.expect("the write succeeds");
    permits.add_permits(2);
    timeout(TIMEOUT, closed).await.expect("in time").expect("no panic").expect("no error");
    assert_eq!(received_streams(&mut client, kind::DATA).await, [1, 5]);
}

#[tokio::test]
async fn goaway_includes_fast_path_streams() {
    let (mut incoming, mut outgoing) = (Incoming::new(), Outgoing::<()>::new());
    let mut streams = Streams::default();
    let mut input = handshake();
    write_check(&mut input, 5, "2015550100", 1);
    incoming.process(&input, &mut streams, &mut outgoing, &mut Vec::new());
    let goaway = |stream: u32| -> Vec<u8> {
        let mut out = Vec::new();
        write_frame(&mut out, kind::GOAWAY, 0, 0, &[&stream.to_be_bytes()[..], &[0; 4]].concat());
        out
    };
    // The first GOAWAY announces the shutdown. A later one has the real last stream ID.
    for (input, expected) in [(u32::MAX >> 1, u32::MAX >> 1), (1, 5), (7, 7)] {
        outgoing.on_server_write(&goaway(input), &mut streams);
        assert_eq!(outgoing.ready.pending(), goaway(expected));
        outgoing.ready.consume(goaway(expected).len());
    }
}
