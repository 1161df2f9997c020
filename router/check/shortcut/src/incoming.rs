//! Demultiplexes a client's HTTP/2 frames: intercepts fast-path calls, and forwards everything else to the server. No
//! I/O.
//!
//! An HPACK index depends on all earlier header blocks, and the server does not see all of them. So every block is
//! decoded here, and those for the server are re-encoded as literals.

use super::call::{Call, RequestHeaders};
use super::forwarded::ForwardQueue;
use super::frame::{self, FrameHeader, HEADER_LEN, MAX_PAYLOAD, PREFACE, flag, kind};
use super::hpack::{self, Decoder, HpackError};
use super::outgoing::Outgoing;
use super::streams::{FastStream, Streams};

/// The maximum size of a received header block. A larger one closes the connection.
const MAX_HEADER_BLOCK_BYTES: usize = 64 << 10;
/// Re-encoding a header block stops at this size. The server's limit is lower, so it rejects a truncated request.
const MAX_LITERAL_BYTES: usize = 32 << 10;
/// The setting ID of the client's HPACK table size (RFC 9113, section 6.5.2).
const HEADER_TABLE_SIZE: u16 = 1;
/// The setting ID of the client's initial stream window.
const INITIAL_WINDOW_SIZE: u16 = 4;
/// The default value of `HEADER_TABLE_SIZE` in bytes.
const DEFAULT_TABLE_SIZE: u32 = 4_096;

/// The state of the client-to-server direction.
pub struct Incoming {
    /// Frames that the server has not read yet.
    pub forwarded: ForwardQueue,
    /// How many of the next bytes are forwarded unchanged.
    passthrough: usize,
    decoder: Decoder,
    /// A header block that awaits a CONTINUATION frame, with the header of its first frame.
    partial_block: Option<(FrameHeader, Vec<u8>)>,
    /// The current header block, re-encoded as literals.
    literals: Vec<u8>,
    /// The client violated the protocol. The server was notified, and all further input is ignored.
    pub has_failed: bool,
}

/// An HTTP/2 violation after which no further input can be interpreted.
struct ProtocolError;

// === impl Incoming ===

impl Incoming {
    /// Creates the state for a new connection, which starts with the preface.
    pub fn new() -> Incoming {
        Incoming {
            forwarded: ForwardQueue::default(),
            passthrough: PREFACE.len(),
            decoder: Decoder::default(),
            partial_block: None,
            literals: Vec::new(),
            has_failed: false,
        }
    }

    /// Processes received bytes, and appends complete calls to `calls`. Returns the number of bytes consumed. The rest
    /// is an incomplete frame, which must be passed again with more data.
    pub fn process<P>(
        &mut self,
        bytes: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
        calls: &mut Vec<Call>,
    ) -> usize {
        let mut rest = bytes;
        while !self.has_failed {
            let passthrough;
            (passthrough, rest) = rest.split_at(self.passthrough.min(rest.len()));
            if !passthrough.is_empty() {
                self.forwarded.push_raw(passthrough);
                self.passthrough -= passthrough.len();
            }
            let Some(header) = FrameHeader::read(rest).filter(|_| self.passthrough == 0) else {
                break;
            };
            if header.length > MAX_PAYLOAD || self.is_passthrough(header, streams) {
                self.forwarded.flush(|stream| stream == header.stream);
                // For an oversized frame, the server reports the error and closes the connection.
                self.passthrough = if header.length > MAX_PAYLOAD { usize::MAX } else { HEADER_LEN + header.length };
            } else if let Some(payload) = rest.get(HEADER_LEN..HEADER_LEN + header.length) {
                rest = &rest[HEADER_LEN + header.length..];
                if self.on_frame(header, payload, streams, outgoing, calls).is_err() {
                    // Send a stray CONTINUATION frame, which makes the server report a protocol error.
                    self.forwarded.push_frame(FrameHeader::new(kind::CONTINUATION, 0, 1, 0), &[]);
                    self.has_failed = true;
                }
            } else {
                break;
            }
        }
        self.release_held(streams);
        if self.has_failed { bytes.len() } else { bytes.len() - rest.len() }
    }

    /// Releases the held data of streams that the server has since written to, because it is reading them again.
    pub fn release_held(&mut self, streams: &Streams) {
        // Never insert data into the middle of a frame.
        if self.passthrough == 0 {
            self.forwarded.flush(|stream| streams.forwarded.get(&stream).is_none_or(|backlog| *backlog == 0));
        }
    }

    /// Whether data is held back from the server that could be released now.
    pub fn has_held_data(&self) -> bool {
        self.passthrough == 0 && self.forwarded.has_held_data()
    }

    /// Whether a frame is forwarded without inspecting its payload.
    fn is_passthrough(&self, header: FrameHeader, streams: &Streams) -> bool {
        let inspected =
            [kind::HEADERS, kind::PRIORITY, kind::RST_STREAM, kind::SETTINGS, kind::WINDOW_UPDATE, kind::CONTINUATION];
        // Nothing may come between the frames of a header block.
        self.partial_block.is_none()
            && match header.kind {
                kind::DATA => streams.forwarded.contains_key(&header.stream) && !ForwardQueue::can_coalesce(header),
                other => !inspected.contains(&other),
            }
    }

    fn on_frame<P>(
        &mut self,
        header: FrameHeader,
        payload: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
        calls: &mut Vec<Call>,
    ) -> Result<(), ProtocolError> {
        if self.partial_block.is_some() && header.kind != kind::CONTINUATION {
            return Err(ProtocolError);
        }
        match header.kind {
            kind::DATA => {
                if let Some(backlog) = streams.forwarded.get_mut(&header.stream) {
                    self.forwarded.coalesce(header, payload, backlog);
                    return Ok(());
                }
                outgoing.record_received(header.length);
                let bytes = frame::unpadded(header, payload).ok_or(ProtocolError)?;
                let fast = streams.fast.get_mut(&header.stream);
                calls.extend(fast.and_then(|fast| fast.receive(header.stream, bytes, header.has(flag::END_STREAM))));
            }
            kind::HEADERS => {
                let fragment = frame::fragment(header, payload).ok_or(ProtocolError)?;
                if !header.has(flag::END_HEADERS) {
                    self.partial_block = Some((header, fragment.to_vec()));
                    return Ok(());
                }
                self.on_headers(header, fragment, streams, calls)?;
            }
            kind::CONTINUATION => {
                let (first, mut block) = self
                    .partial_block
                    .take()
                    .filter(|(first, _)| first.stream == header.stream)
                    .ok_or(ProtocolError)?;
                block.extend_from_slice(payload);
                if block.len() > MAX_HEADER_BLOCK_BYTES {
                    return Err(ProtocolError);
                }
                if header.has(flag::END_HEADERS) {
                    self.on_headers(first, &block, streams, calls)?;
                } else {
                    self.partial_block = Some((first, block));
                }
            }
            kind::RST_STREAM => {
                // A canceled call gets no response, because its stream is removed here.
                let is_forwarded =
                    streams.fast.remove(&header.stream).is_none() && streams.forwarded.remove(&header.stream).is_some();
                if is_forwarded {
                    self.forwarded.push_frame(header, payload);
                }
            }
            kind::WINDOW_UPDATE => self.on_window_update(header, payload, streams, outgoing)?,
            kind::SETTINGS => {
                if !header.has(flag::ACK) {
                    let settings =
                        payload.as_chunks::<6>().0.iter().map(|[x, y, a, b, c, d]| {
                            (u16::from_be_bytes([*x, *y]), u32::from_be_bytes([*a, *b, *c, *d]))
                        });
                    outgoing.on_settings(
                        settings.clone().rfind(|(id, _)| *id == INITIAL_WINDOW_SIZE).map(|(_, window)| window),
                    );
                    // A client with a smaller table expects a size update in the next header block, and only the server
                    // sends one.
                    streams.forward_all |=
                        settings.into_iter().any(|(id, size)| id == HEADER_TABLE_SIZE && size < DEFAULT_TABLE_SIZE);
                }
                self.forwarded.push_frame(header, payload);
            }
            // PRIORITY frames are deprecated.
            _ => {}
        }
        Ok(())
    }

    fn on_window_update<P>(
        &mut self,
        header: FrameHeader,
        payload: &[u8],
        streams: &mut Streams,
        outgoing: &mut Outgoing<P>,
    ) -> Result<(), ProtocolError> {
        let increment = frame::read_u31(payload).filter(|_| payload.len() == 4).ok_or(ProtocolError)?;
        if header.stream == 0 {
            let server_increment = outgoing.on_window_update(increment);
            // An increment of 0 is a protocol error. Forward it, so that the server reports it.
            if server_increment > 0 || increment == 0 {
                self.forwarded.push_frame(header, &server_increment.to_be_bytes());
            }
        } else if let Some(fast) = streams.fast.get_mut(&header.stream) {
            fast.window_delta += i64::from(increment);
        } else if streams.forwarded.contains_key(&header.stream) {
            self.forwarded.push_frame(header, payload);
        }
        Ok(())
    }

    /// Handles a complete header block for a fast-path stream, a forwarded stream or a closed stream.
    fn on_headers(
        &mut self,
        header: FrameHeader,
        block: &[u8],
        streams: &mut Streams,
        calls: &mut Vec<Call>,
    ) -> Result<(), ProtocolError> {
        let (mut headers, literals) = (RequestHeaders::default(), &mut self.literals);
        literals.clear();
        self.decoder
            .decode(block, |name, value| {
                headers.add_field(name, value);
                if literals.len() <= MAX_LITERAL_BYTES {
                    hpack::write(literals, name, value);
                }
            })
            .map_err(|HpackError| ProtocolError)?;
        let (stream, is_last) = (header.stream, header.has(flag::END_STREAM));
        if stream % 2 == 0 {
            // Clients may open only odd stream IDs.
            return Err(ProtocolError);
        }
        if let Some(fast) = streams.fast.get_mut(&stream) {
            // Trailers add nothing to the request, but can end it.
            calls.extend(fast.receive(stream, &[], is_last));
            return Ok(());
        }
        if stream > streams.last_id {
            streams.last_id = stream;
            let is_eligible = !is_last && literals.len() <= MAX_LITERAL_BYTES / 2;
            let call = headers.into_call().filter(|(method, _)| is_eligible && streams.can_accept(*method));
            if let Some(fast) = call.and_then(|(method, metadata)| FastStream::new(method, metadata)) {
                streams.fast.insert(stream, fast);
                return Ok(());
            }
            streams.forwarded.insert(stream, 0);
        }
        if streams.forwarded.contains_key(&stream) {
            self.forwarded.push_headers(stream, is_last, literals);
        }
        Ok(())
    }
}
