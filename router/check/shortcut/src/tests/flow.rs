//! A property test of HTTP/2 flow control: the server and the fast path share one client's connection window.

use std::collections::BTreeMap;

use dnc_proto::v1;
use proptest::prelude::*;

use super::super::call::{CallMetadata, CallResponse, EncodedReply, Method};
use super::super::frame::{FrameHeader, HEADER_LEN, flag, kind, write_headers};
use super::super::outgoing::Outgoing;
use super::super::streams::{FastStream, Streams};

const INITIAL_WINDOW: i64 = 65_535;

/// An event on the connection.
#[derive(Clone, Debug)]
enum Step {
    /// The server sends a response of this many bytes on its own stream, if its window allows. Its header blocks are
    /// 0x88 (`:status: 200`).
    Server(usize),
    /// The server sends a connection-level frame: PING, which is type 6.
    Ping,
    /// The fast path sends a response of about this many bytes.
    FastPath(usize),
    /// The client reads this percentage of its unread data, and opens its window by that amount.
    Read(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        // Some clients accept frames above the default size.
        (1_usize..60_000).prop_map(Step::Server),
        Just(Step::Ping),
        (0_usize..20_000).prop_map(Step::FastPath),
        (1_usize..=100).prop_map(Step::Read),
    ]
}

/// Both ends of a connection, each with its own count of the window.
struct Model {
    outgoing: Outgoing<()>,
    streams: Streams,
    next_stream: u32,
    /// The connection window as the server sees it.
    server_window: i64,
    /// The real connection window. `unread` is the data that the client has received but not read.
    client_window: i64,
    unread: i64,
    /// For each stream, the DATA bytes received and whether it has ended.
    received: BTreeMap<u32, (usize, bool)>,
    expected: BTreeMap<u32, (usize, bool)>,
}

impl Model {
    fn run(&mut self, step: Step) -> Result<(), TestCaseError> {
        let stream = self.next_stream;
        match step {
            Step::Server(bytes) if bytes as i64 <= self.server_window => {
                self.next_stream += 2;
                self.streams.forwarded.insert(stream, 0);
                self.server_window -= bytes as i64;
                let mut output = Vec::new();
                write_headers(&mut output, stream, false, &[0x88]);
                FrameHeader::new(kind::DATA, 0, stream, bytes).write(&mut output);
                output.resize(output.len() + bytes, 0);
                write_headers(&mut output, stream, true, &[0x88]);
                self.write_in_two_parts(&output);
                self.expected.insert(stream, (bytes, true));
            }
            Step::Server(_) => {}
            Step::Ping => {
                let mut output = Vec::new();
                FrameHeader::new(6, 0, 0, 8).write(&mut output);
                output.resize(output.len() + 8, 0);
                self.write_in_two_parts(&output);
            }
            Step::FastPath(bytes) => {
                self.next_stream += 2;
                let mut fast = FastStream::new(Method::Check, CallMetadata::default()).expect("a buffer");
                fast.receive(stream, &[0; 5], /* is_last */ true);
                self.streams.fast.insert(stream, fast);
                let message = v1::CheckResponse { correlation_id: "x".repeat(bytes), ..v1::CheckResponse::default() };
                let reply =
                    EncodedReply { request_id: "r".into(), tenant: None, body: EncodedReply::encode_body(&message) };
                self.expected.insert(stream, (reply.body.len(), true));
                self.outgoing.respond(CallResponse { stream, result: Ok(reply), _permit: None }, &mut self.streams);
            }
            Step::Read(percent) => {
                let read = self.unread * percent as i64 / 100;
                self.unread -= read;
                self.client_window += read;
                self.server_window += i64::from(self.outgoing.on_window_update(read as u32));
            }
        }
        self.outgoing.flush(&mut self.streams);
        self.deliver()
    }

    /// Writes the server's output in 2 parts, split in the middle of a frame.
    fn write_in_two_parts(&mut self, output: &[u8]) {
        let (first, second) = output.split_at(output.len() * 2 / 3);
        self.outgoing.on_server_write(first, &mut self.streams);
        self.outgoing.flush(&mut self.streams);
        self.outgoing.on_server_write(second, &mut self.streams);
    }

    /// Delivers the ready bytes to the client, and validates them.
    fn deliver(&mut self) -> Result<(), TestCaseError> {
        let output = self.outgoing.ready.pending().to_vec();
        self.outgoing.ready.consume(output.len());
        let mut rest = &output[..];
        while let Some(header) = FrameHeader::read(rest) {
            prop_assert!(rest.len() >= HEADER_LEN + header.length, "the frame is incomplete");
            rest = &rest[HEADER_LEN + header.length..];
            if header.stream == 0 {
                continue;
            }
            let (bytes, has_ended) = self.received.entry(header.stream).or_default();
            prop_assert!(!*has_ended, "a frame followed END_STREAM");
            if header.kind == kind::DATA {
                *bytes += header.length;
                self.client_window -= header.length as i64;
                self.unread += header.length as i64;
                prop_assert!(self.client_window >= 0, "the client's window was exceeded");
            }
            *has_ended = header.has(flag::END_STREAM);
        }
        prop_assert!(rest.is_empty());
        Ok(())
    }
}

proptest! {
    #[test]
    fn all_data_arrives_without_exceeding_the_window(steps in prop::collection::vec(step(), 0..60)) {
        let mut model = Model {
            outgoing: Outgoing::new(),
            streams: Streams::default(),
            next_stream: 1,
            server_window: INITIAL_WINDOW,
            client_window: INITIAL_WINDOW,
            unread: 0,
            received: BTreeMap::new(),
            expected: BTreeMap::new(),
        };
        for step in steps {
            model.run(step)?;
        }
        while model.unread > 0 {
            model.run(Step::Read(100))?;
        }
        prop_assert_eq!(&model.received, &model.expected);
        prop_assert_eq!((model.client_window, model.server_window), (INITIAL_WINDOW, INITIAL_WINDOW), "both windows should be restored");
        prop_assert!(model.streams.fast.is_empty() && model.streams.forwarded.is_empty());
    }
}
