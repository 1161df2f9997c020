//! Who may send how much: the server, the answers past it, and a caller that counts.

use std::collections::BTreeMap;

use dnc_proto::v1;
use proptest::prelude::*;

use super::super::call::{Answer, CallMetadata, EncodedReply, Method};
use super::super::frame::{HEAD, Head, flag, kind, write_headers};
use super::super::outgoing::Outgoing;
use super::super::streams::{Ours, Streams};

/// What a caller takes to begin with.
const ROOM: i64 = 65_535;

/// What happens on a connection.
#[derive(Clone, Debug)]
enum Step {
    /// The server answers on a stream of its own, with so many bytes, if it may.
    Server(usize),
    /// The server says something about the connection.
    Ping,
    /// A call is answered past it, with so many bytes.
    Answer(usize),
    /// The caller has read so much of what it was sent, in percent, and takes as much again.
    Read(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        // Some callers take frames that are larger than usual.
        (1_usize..60_000).prop_map(Step::Server),
        Just(Step::Ping),
        (0_usize..20_000).prop_map(Step::Answer),
        (1_usize..=100).prop_map(Step::Read),
    ]
}

/// Both ends of a connection, and what each of them knows.
struct Model {
    outgoing: Outgoing<()>,
    streams: Streams,
    next: u32,
    /// What the server believes that it may send.
    server: i64,
    /// What the caller takes still, and what it has read of what came.
    caller: i64,
    unread: i64,
    /// Bytes of messages that came on each stream, and whether it has ended.
    heard: BTreeMap<u32, (usize, bool)>,
    expected: BTreeMap<u32, (usize, bool)>,
}

impl Model {
    fn run(&mut self, step: Step) -> Result<(), TestCaseError> {
        let stream = self.next;
        match step {
            Step::Server(bytes) if bytes as i64 <= self.server => {
                self.next += 2;
                self.streams.theirs.insert(stream, 0);
                self.server -= bytes as i64;
                let mut said = Vec::new();
                write_headers(&mut said, stream, false, &[0x88]);
                Head::new(kind::DATA, 0, stream, bytes).write(&mut said);
                said.resize(said.len() + bytes, 0);
                write_headers(&mut said, stream, true, &[0x88]);
                self.say_in_two(&said);
                self.expected.insert(stream, (bytes, true));
            }
            Step::Server(_) => {}
            Step::Ping => {
                let mut said = Vec::new();
                Head::new(6, 0, 0, 8).write(&mut said);
                said.resize(said.len() + 8, 0);
                self.say_in_two(&said);
            }
            Step::Answer(bytes) => {
                self.next += 2;
                let mut ours = Ours::new(Method::Check, CallMetadata::default()).expect("a buffer");
                ours.hear(stream, &[0; 5], true);
                self.streams.ours.insert(stream, ours);
                let own = v1::CheckResponse { correlation_id: "x".repeat(bytes), ..v1::CheckResponse::default() };
                let told = EncodedReply { request_id: "r".into(), tenant: None, body: EncodedReply::body(&own) };
                self.expected.insert(stream, (told.body.len(), true));
                self.outgoing.answer(Answer { stream, told: Ok(told), _permit: None }, &mut self.streams);
            }
            Step::Read(percent) => {
                let read = self.unread * percent as i64 / 100;
                self.unread -= read;
                self.caller += read;
                self.server += i64::from(self.outgoing.widen(read as u32));
            }
        }
        self.outgoing.go_on(&mut self.streams);
        self.hear()
    }

    /// The server's words come in two pieces, the second one from the middle of a frame on.
    fn say_in_two(&mut self, said: &[u8]) {
        let (first, second) = said.split_at(said.len() * 2 / 3);
        self.outgoing.say(first, &mut self.streams);
        self.outgoing.go_on(&mut self.streams);
        self.outgoing.say(second, &mut self.streams);
    }

    /// The caller takes what is ready, and looks whether it is as it must be.
    fn hear(&mut self) -> Result<(), TestCaseError> {
        let said = self.outgoing.ready.waiting().to_vec();
        self.outgoing.ready.take(said.len());
        let mut rest = &said[..];
        while let Some(head) = Head::read(rest) {
            prop_assert!(rest.len() >= HEAD + head.length, "a frame comes whole, if nothing comes between");
            rest = &rest[HEAD + head.length..];
            if head.stream == 0 {
                continue;
            }
            let (bytes, has_ended) = self.heard.entry(head.stream).or_default();
            prop_assert!(!*has_ended, "nothing comes after the end");
            if head.kind == kind::DATA {
                *bytes += head.length;
                self.caller -= head.length as i64;
                self.unread += head.length as i64;
                prop_assert!(self.caller >= 0, "no more comes than the caller takes");
            }
            *has_ended = head.has(flag::END_STREAM);
        }
        prop_assert!(rest.is_empty());
        Ok(())
    }
}

proptest! {
    #[test]
    fn no_caller_gets_more_than_it_takes_and_all_of_it_arrives(steps in prop::collection::vec(step(), 0..60)) {
        let mut model = Model {
            outgoing: Outgoing::new(),
            streams: Streams::default(),
            next: 1,
            server: ROOM,
            caller: ROOM,
            unread: 0,
            heard: BTreeMap::new(),
            expected: BTreeMap::new(),
        };
        for step in steps {
            model.run(step)?;
        }
        while model.unread > 0 {
            model.run(Step::Read(100))?;
        }
        prop_assert_eq!(&model.heard, &model.expected);
        prop_assert_eq!((model.caller, model.server), (ROOM, ROOM), "nobody's count is off in the end");
        prop_assert!(model.streams.ours.is_empty() && model.streams.theirs.is_empty());
    }
}
