//! Sorts what a caller says: calls that are answered here are taken out, all else goes on to the server. Without I/O.
//!
//! What an index in a header block stands for depends on all blocks before it, and the server does not see all of them. So all are
//! read here, and those for the server are written out for it.

use super::call::{Call, Opening};
use super::forwarded::Forwarded;
use super::frame::{self, HEAD, Head, MAX_PAYLOAD, PREFACE, flag, kind};
use super::hpack::{self, Damaged, Decoder};
use super::outgoing::Outgoing;
use super::streams::{Ours, Streams};

/// The longest header block as it comes; a longer one ends the connection.
const MAX_BLOCK: usize = 64 << 10;
/// No more of one is written out. The server takes less, and refuses the calls of whoever sends more.
const MAX_PLAIN: usize = 32 << 10;
/// Settings (RFC 9113, section 6.5.2): what a caller keeps of headers for later, and what it takes on a stream.
const HEADER_TABLE_SIZE: u16 = 1;
const INITIAL_WINDOW_SIZE: u16 = 4;
/// What callers keep of headers unless they say otherwise, bytes.
const USUAL_TABLE: u32 = 4_096;

/// What a caller says, sorted.
pub struct Incoming {
    /// For the server, and not fetched yet.
    pub forwarded: Forwarded,
    /// So many bytes go on as they come.
    passing: usize,
    headers: Decoder,
    /// A header block that goes on in the next frame, with the head that it began with.
    block: Option<(Head, Vec<u8>)>,
    /// A header block, written out.
    plain: Vec<u8>,
    /// The caller said what nobody may say: the server was told, and nothing after it counts.
    pub is_over: bool,
}

/// What breaks the rules of HTTP/2, so that nothing that follows can be understood.
struct Broken;

// === impl Incoming ===

impl Incoming {
    /// Nothing said yet.
    pub fn new() -> Incoming {
        Incoming {
            forwarded: Forwarded::default(),
            passing: PREFACE.len(),
            headers: Decoder::default(),
            block: None,
            plain: Vec::new(),
            is_over: false,
        }
    }

    /// Sorts what was said next, and adds the calls that are whole; how many bytes were used. The others are the beginning of a
    /// frame, and are to come again with the rest of it.
    pub fn sort<P>(
        &mut self,
        bytes: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
        calls: &mut Vec<Call>,
    ) -> usize {
        let mut rest = bytes;
        while !self.is_over {
            let passing;
            (passing, rest) = rest.split_at(self.passing.min(rest.len()));
            if !passing.is_empty() {
                self.forwarded.pass(passing);
                self.passing -= passing.len();
            }
            let Some(head) = Head::read(rest).filter(|_| self.passing == 0) else {
                break;
            };
            if head.length > MAX_PAYLOAD || self.is_for_server(head, streams) {
                self.forwarded.settle(|stream| stream == head.stream);
                // Of one that is too long the server says what is wrong, and ends the connection.
                self.passing = if head.length > MAX_PAYLOAD { usize::MAX } else { HEAD + head.length };
            } else if let Some(payload) = rest.get(HEAD..HEAD + head.length) {
                rest = &rest[HEAD + head.length..];
                if self.take(head, payload, streams, outgoing, calls).is_err() {
                    // A frame that continues nothing: to this the server has an answer.
                    self.forwarded.frame(Head::new(kind::CONTINUATION, 0, 1, 0), &[]);
                    self.is_over = true;
                }
            } else {
                break;
            }
        }
        self.release(streams);
        if self.is_over { bytes.len() } else { bytes.len() - rest.len() }
    }

    /// Lets go on what was held back on streams on which the server has said something since: it reads on there.
    pub fn release(&mut self, streams: &Streams) {
        // Nothing comes into the middle of a frame.
        if self.passing == 0 {
            self.forwarded.settle(|stream| streams.theirs.get(&stream).is_none_or(|unheard| *unheard == 0));
        }
    }

    /// Whether something is held back from the server that could go on now.
    pub fn holds(&self) -> bool {
        self.passing == 0 && self.forwarded.holds()
    }

    /// Whether a frame goes on as it is, whatever it says.
    fn is_for_server(&self, head: Head, streams: &Streams) -> bool {
        let looked_at =
            [kind::HEADERS, kind::PRIORITY, kind::RST_STREAM, kind::SETTINGS, kind::WINDOW_UPDATE, kind::CONTINUATION];
        // Nothing may come between the frames of a header block.
        self.block.is_none()
            && match head.kind {
                kind::DATA => streams.theirs.contains_key(&head.stream) && !Forwarded::is_piece(head),
                other => !looked_at.contains(&other),
            }
    }

    fn take<P>(
        &mut self,
        head: Head,
        payload: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
        calls: &mut Vec<Call>,
    ) -> Result<(), Broken> {
        if self.block.is_some() && head.kind != kind::CONTINUATION {
            return Err(Broken);
        }
        match head.kind {
            kind::DATA => {
                if let Some(unheard) = streams.theirs.get_mut(&head.stream) {
                    self.forwarded.piece(head, payload, unheard);
                    return Ok(());
                }
                outgoing.took(head.length);
                let bytes = frame::unpadded(head, payload).ok_or(Broken)?;
                let ours = streams.ours.get_mut(&head.stream);
                calls.extend(ours.and_then(|ours| ours.hear(head.stream, bytes, head.has(flag::END_STREAM))));
            }
            kind::HEADERS => {
                let fragment = frame::fragment(head, payload).ok_or(Broken)?;
                if !head.has(flag::END_HEADERS) {
                    self.block = Some((head, fragment.to_vec()));
                    return Ok(());
                }
                self.take_headers(head, fragment, streams, calls)?;
            }
            kind::CONTINUATION => {
                let (first, mut block) =
                    self.block.take().filter(|(first, _)| first.stream == head.stream).ok_or(Broken)?;
                block.extend_from_slice(payload);
                if block.len() > MAX_BLOCK {
                    return Err(Broken);
                }
                if head.has(flag::END_HEADERS) {
                    self.take_headers(first, &block, streams, calls)?;
                } else {
                    self.block = Some((first, block));
                }
            }
            kind::RST_STREAM => {
                // Whoever takes a call back wants no answer: there is no stream any more on which one could leave.
                let is_theirs =
                    streams.ours.remove(&head.stream).is_none() && streams.theirs.remove(&head.stream).is_some();
                if is_theirs {
                    self.forwarded.frame(head, payload);
                }
            }
            kind::WINDOW_UPDATE => self.take_room(head, payload, streams, outgoing)?,
            kind::SETTINGS => {
                if !head.has(flag::ACK) {
                    let settings =
                        payload.as_chunks::<6>().0.iter().map(|[x, y, a, b, c, d]| {
                            (u16::from_be_bytes([*x, *y]), u32::from_be_bytes([*a, *b, *c, *d]))
                        });
                    outgoing.set(settings.clone().rfind(|(id, _)| *id == INITIAL_WINDOW_SIZE).map(|(_, room)| room));
                    // Whoever keeps less wants to read in the next headers that this is known, and the server writes it in its own.
                    streams.are_all_theirs |=
                        settings.into_iter().any(|(id, size)| id == HEADER_TABLE_SIZE && size < USUAL_TABLE);
                }
                self.forwarded.frame(head, payload);
            }
            // Priorities mean nothing any more.
            _ => {}
        }
        Ok(())
    }

    /// The caller takes more than it did.
    fn take_room<P>(
        &mut self,
        head: Head,
        payload: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
    ) -> Result<(), Broken> {
        let more = frame::number(payload).filter(|_| payload.len() == 4).ok_or(Broken)?;
        if head.stream == 0 {
            let theirs = outgoing.widen(more);
            // To widen by nothing is an error, which the server names.
            if theirs > 0 || more == 0 {
                self.forwarded.frame(head, &theirs.to_be_bytes());
            }
        } else if let Some(ours) = streams.ours.get_mut(&head.stream) {
            ours.room += i64::from(more);
        } else if streams.theirs.contains_key(&head.stream) {
            self.forwarded.frame(head, payload);
        }
        Ok(())
    }

    /// Takes a whole header block: of a call, of a stream for the server, or of one that has ended.
    fn take_headers(
        &mut self,
        head: Head,
        block: &[u8],
        streams: &mut Streams,
        calls: &mut Vec<Call>,
    ) -> Result<(), Broken> {
        let (mut opening, plain) = (Opening::default(), &mut self.plain);
        plain.clear();
        self.headers
            .decode(block, |name, value| {
                opening.read(name, value);
                if plain.len() <= MAX_PLAIN {
                    hpack::write(plain, name, value);
                }
            })
            .map_err(|Damaged| Broken)?;
        let (stream, is_last) = (head.stream, head.has(flag::END_STREAM));
        if stream % 2 == 0 {
            // Not the caller's to open.
            return Err(Broken);
        }
        if let Some(ours) = streams.ours.get_mut(&stream) {
            // What follows a message says nothing more about it.
            calls.extend(ours.hear(stream, &[], is_last));
            return Ok(());
        }
        if stream > streams.last {
            streams.last = stream;
            let is_whole = !is_last && plain.len() <= MAX_PLAIN / 2;
            let call = opening.into_call().filter(|(method, _)| is_whole && streams.has_room(*method));
            if let Some(ours) = call.and_then(|(method, metadata)| Ours::new(method, metadata)) {
                streams.ours.insert(stream, ours);
                return Ok(());
            }
            streams.theirs.insert(stream, 0);
        }
        if streams.theirs.contains_key(&stream) {
            self.forwarded.headers(stream, is_last, plain);
        }
        Ok(())
    }
}
