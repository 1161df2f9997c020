//! Puts answers between the frames of the server. Without I/O.
//!
//! A caller says how many bytes of messages it takes, on each stream and on the whole connection. The server counts what it sent
//! itself. What was sent past it is kept back from what the caller takes next, so that its count comes right again; until
//! then it may say more than the caller takes, and that waits here.

use std::collections::VecDeque;
use std::mem;

use super::call::{Answer, EncodedReply};
use super::frame::{self, HEAD, Head, MAX_PAYLOAD, flag, kind};
use super::hpack;
use super::queue::Queue;
use super::streams::Streams;
use dnc_proto::{REQUEST_ID_KEY, TENANT_DEFAULTED_KEY, TENANT_KEY};

/// What a caller takes before it says anything about it, on each stream and in all (RFC 9113, section 6.9.2). Bytes.
const FIRST_ROOM: i64 = 65_535;
/// After so many bytes the caller is told that it may send them once more.
const TAKEN: usize = 16 << 10;
/// The most that is held for a caller that takes nothing, bytes.
const MAX_HELD: usize = 16 << 20;
/// Why a stream ends when nothing is wrong.
const NO_ERROR: [u8; 4] = [0; 4];
/// The last stream of a server that does not say yet which one is its last.
const NOT_YET: u32 = u32::MAX >> 1;

/// What goes to a caller.
pub struct Outgoing<P> {
    /// May be sent at once.
    pub ready: Queue,
    /// What the caller takes on each stream.
    stream_room: i64,
    /// What it will, each time that the server has told it that its settings are known.
    next_stream_room: VecDeque<i64>,
    /// What it takes in all.
    room: i64,
    /// Of that, what was sent past the server and is to be kept back from it.
    owed: u32,
    /// The head of the server's next frame, as far as it is there.
    head: Vec<u8>,
    /// So many bytes of the server's frame are still to come.
    left: usize,
    /// They wait with what is held.
    is_held: bool,
    /// What the server said, and the caller does not take yet. Whole frames, but for the last one.
    held: Queue,
    /// The server's header block goes on in its next frame.
    is_block_open: bool,
    /// Answers that the caller does not take yet, or that came in the middle of a frame.
    waiting: Vec<Leaving<P>>,
    /// Bytes that the caller sent past the server, and was not told yet that it may send again.
    taken: usize,
}

/// An answer of which something has still to leave.
struct Leaving<P> {
    answer: Answer<P>,
    has_begun: bool,
    sent: usize,
}

// === impl Outgoing ===

impl<P> Outgoing<P> {
    /// Nothing said yet.
    pub fn new() -> Outgoing<P> {
        Outgoing {
            ready: Queue::default(),
            stream_room: FIRST_ROOM,
            next_stream_room: VecDeque::new(),
            room: FIRST_ROOM,
            owed: 0,
            head: Vec::with_capacity(HEAD),
            left: 0,
            is_held: false,
            held: Queue::default(),
            is_block_open: false,
            waiting: Vec::new(),
            taken: 0,
        }
    }

    /// Takes what the server says.
    pub fn say(&mut self, mut bytes: &[u8], streams: &mut Streams) {
        while !bytes.is_empty() {
            if self.left == 0 {
                let missing = HEAD - self.head.len();
                let (some, rest) = bytes.split_at(missing.min(bytes.len()));
                self.head.extend_from_slice(some);
                bytes = rest;
                let Some(head) = Head::read(&self.head) else {
                    return;
                };
                self.head.clear();
                self.begin(head, streams);
                if head.kind == kind::GOAWAY {
                    bytes = self.say_last(bytes, streams);
                }
            }
            let (some, rest) = bytes.split_at(self.left.min(bytes.len()));
            let to = if self.is_held { &mut self.held } else { &mut self.ready };
            to.bytes.extend_from_slice(some);
            self.left -= some.len();
            bytes = rest;
        }
    }

    /// A frame of the server begins.
    fn begin(&mut self, head: Head, streams: &mut Streams) {
        if head.ends_stream() {
            streams.theirs.remove(&head.stream);
        } else if let Some(unheard) = streams.theirs.get_mut(&head.stream) {
            *unheard = 0;
        }
        if head.kind == kind::SETTINGS && head.has(flag::ACK) {
            self.stream_room = self.next_stream_room.pop_front().unwrap_or(self.stream_room);
        }
        // What concerns the connection alone never waits.
        let waits = [kind::DATA, kind::HEADERS, kind::CONTINUATION, kind::RST_STREAM, kind::PUSH_PROMISE];
        let is_behind = !self.held.waiting().is_empty() && waits.contains(&head.kind);
        self.left = head.length;
        self.is_held = is_behind || !self.takes(head);
        if self.is_held {
            head.write(&mut self.held.bytes);
        } else {
            self.pass(head);
        }
    }

    /// Whether the caller takes a frame.
    fn takes(&self, head: Head) -> bool {
        head.kind != kind::DATA || head.length as i64 <= self.room
    }

    /// A frame of the server is sent.
    fn pass(&mut self, head: Head) {
        match head.kind {
            kind::DATA => self.room -= head.length as i64,
            kind::HEADERS | kind::CONTINUATION | kind::PUSH_PROMISE => {
                self.is_block_open = !head.has(flag::END_HEADERS)
            }
            _ => {}
        }
        head.write(&mut self.ready.bytes);
    }

    /// The server names the last stream that it answers: those that are answered past it count, too. What follows that.
    fn say_last<'a>(&mut self, bytes: &'a [u8], streams: &Streams) -> &'a [u8] {
        match frame::number(bytes) {
            Some(last) if last != NOT_YET && self.left >= 4 => {
                self.ready.bytes.extend_from_slice(&last.max(streams.last).to_be_bytes());
                self.left -= 4;
                &bytes[4..]
            }
            _ => bytes,
        }
    }

    /// The caller takes more than it did; by how much the server is to know of it.
    pub fn widen(&mut self, more: u32) -> u32 {
        self.room += i64::from(more);
        let kept_back = self.owed.min(more);
        self.owed -= kept_back;
        more - kept_back
    }

    /// The caller has new settings, and may have said what it takes on each stream. It counts by that once it is told that they are known.
    pub fn set(&mut self, stream_room: Option<u32>) {
        let last = self.next_stream_room.back().copied().unwrap_or(self.stream_room);
        self.next_stream_room.push_back(stream_room.map_or(last, i64::from));
    }

    /// Whether all that was said has left, or is about to.
    pub fn is_done(&self) -> bool {
        self.waiting.is_empty() && self.held.waiting().is_empty()
    }

    /// Whether more waits for a caller that takes nothing than is worth waiting for.
    pub fn is_stuck(&self) -> bool {
        self.held.waiting().len() > MAX_HELD
    }

    /// The caller sent so many bytes past the server.
    pub fn took(&mut self, bytes: usize) {
        self.taken += bytes;
    }

    /// Takes an answer.
    pub fn answer(&mut self, answer: Answer<P>, streams: &mut Streams) {
        let mut leaving = Leaving { answer, has_begun: false, sent: 0 };
        if !self.send(&mut leaving, streams) {
            self.waiting.push(leaving);
        }
    }

    /// Sends what can be sent by now.
    pub fn go_on(&mut self, streams: &mut Streams) {
        while !self.is_within_frame()
            && let Some(head) = Head::read(self.held.waiting())
            && let Some(payload) = self.held.waiting().get(HEAD..HEAD + head.length)
        {
            // Of a message the part goes that the caller takes: it may wait for that before it takes more.
            let takes = if self.takes(head) { head.length } else { usize::try_from(self.room).unwrap_or(0) };
            let is_whole = takes == head.length;
            if !is_whole && (takes == 0 || head.has(flag::PADDED)) {
                break;
            }
            let payload = payload[..takes].to_vec();
            let flags = if is_whole { head.flags } else { 0 };
            self.pass(Head { length: takes, flags, ..head });
            self.ready.bytes.extend_from_slice(&payload);
            self.held.take(HEAD + takes);
            if !is_whole {
                self.held.put_back(&Head { length: head.length - takes, ..head }.bytes());
            }
        }
        if !self.waiting.is_empty() {
            let mut waiting = mem::take(&mut self.waiting);
            waiting.retain_mut(|leaving| !self.send(leaving, streams));
            self.waiting = waiting;
        }
        if self.taken >= TAKEN && self.is_between_frames() {
            let more = u32::try_from(mem::take(&mut self.taken)).unwrap_or(NOT_YET);
            Head::new(kind::WINDOW_UPDATE, 0, 0, 4).write(&mut self.ready.bytes);
            self.ready.bytes.extend_from_slice(&more.to_be_bytes());
        }
    }

    /// Whether the rest of a frame must come next.
    fn is_within_frame(&self) -> bool {
        self.left > 0 && !self.is_held
    }

    /// Whether any frame may begin here.
    fn is_between_frames(&self) -> bool {
        !self.is_block_open && !self.is_within_frame()
    }

    /// Sends of an answer what the caller takes; whether nothing is left of it.
    fn send(&mut self, leaving: &mut Leaving<P>, streams: &mut Streams) -> bool {
        let stream = leaving.answer.stream;
        let Some(ours) = streams.ours.get_mut(&stream) else {
            // The caller took its call back.
            return true;
        };
        if !self.is_between_frames() {
            return false;
        }
        let out = &mut self.ready.bytes;
        match &leaving.answer.told {
            Ok(told) => {
                if !mem::replace(&mut leaving.has_begun, true) {
                    write_beginning(out, stream, told);
                }
                while leaving.sent < told.body.len() {
                    let rest = &told.body[leaving.sent..];
                    let room = self.room.min(self.stream_room + ours.room);
                    let some = rest.len().min(MAX_PAYLOAD).min(usize::try_from(room).unwrap_or(0));
                    if some == 0 {
                        return false;
                    }
                    Head::new(kind::DATA, 0, stream, some).write(out);
                    out.extend_from_slice(&rest[..some]);
                    leaving.sent += some;
                    ours.room -= some as i64;
                    self.room -= some as i64;
                    // A frame's payload fits.
                    self.owed += some as u32;
                }
                frame::write_headers(out, stream, true, END);
            }
            Err(status) => {
                let mut block = vec![OK];
                for (name, value) in status.clone().into_http::<()>().headers() {
                    hpack::write(&mut block, name.as_str().as_bytes(), value.as_bytes());
                }
                frame::write_headers(out, stream, true, &block);
            }
        }
        if !ours.has_ended() {
            // Nobody listens to the rest of what the caller says.
            Head::new(kind::RST_STREAM, 0, stream, NO_ERROR.len()).write(out);
            out.extend_from_slice(&NO_ERROR);
        }
        streams.ours.remove(&stream);
        true
    }
}

/// `:status: 200` in one byte (RFC 7541, appendix A).
const OK: u8 = 0x80 | 8;
/// The type of what follows, as [`hpack::write`] writes it.
const GRPC: &[u8] = b"\0\x0ccontent-type\x10application/grpc";
/// The last headers of a call that went well, written in the same way.
const END: &[u8] = b"\0\x0bgrpc-status\x010";

/// Writes the first headers of an answer that names its request.
fn write_beginning(out: &mut Vec<u8>, stream: u32, reply: &EncodedReply) {
    let at = out.len();
    Head::new(kind::HEADERS, flag::END_HEADERS, stream, 0).write(out);
    out.push(OK);
    out.extend_from_slice(GRPC);
    hpack::write(out, REQUEST_ID_KEY.as_bytes(), reply.request_id.as_bytes());
    if let Some((name, is_defaulted)) = &reply.tenant {
        hpack::write(out, TENANT_KEY.as_bytes(), name.as_bytes());
        if *is_defaulted {
            hpack::write(out, TENANT_DEFAULTED_KEY.as_bytes(), b"true");
        }
    }
    // An id or a name is some hundred bytes long at most, so this is the length and leaves the frame's first byte 0.
    let length = (out.len() - at - HEAD) as u16;
    out[at + 1..at + 3].copy_from_slice(&length.to_be_bytes());
}
