//! Inserts fast-path responses between the HTTP/2 server's frames. No I/O.
//!
//! The client has a flow-control window for each stream and for the connection. The server counts only the data that it
//! sent itself. So the bytes that the fast path sends are deducted from the client's next connection WINDOW_UPDATE,
//! which corrects the server's count. Until then the server can exceed the real window, and its excess frames are held
//! here.

use std::collections::VecDeque;
use std::mem;

use super::call::{CallResponse, EncodedReply};
use super::frame::{self, FrameHeader, HEADER_LEN, MAX_PAYLOAD, flag, kind};
use super::hpack;
use super::queue::ByteQueue;
use super::streams::Streams;
use dnc_proto::{REQUEST_ID_KEY, TENANT_DEFAULTED_KEY, TENANT_KEY};

/// The initial flow-control window of each stream and of the connection, in bytes (RFC 9113, section 6.9.2).
const INITIAL_WINDOW: i64 = 65_535;
/// After the fast path has received this many bytes, it returns them to the client's send window.
const WINDOW_UPDATE_THRESHOLD: usize = 16 << 10;
/// The most server output that is held for a client that does not open its window.
const MAX_HELD_BYTES: usize = 16 << 20;
/// The RST_STREAM error code for a normal close.
const NO_ERROR: [u8; 4] = [0; 4];
/// In a GOAWAY frame, this ID means that the server has not chosen its last stream yet.
const MAX_U31: u32 = u32::MAX >> 1;

/// The state of the server-to-client direction.
pub struct Outgoing<P> {
    /// Bytes that can be sent immediately.
    pub ready: ByteQueue,
    /// The client's initial window for each stream.
    stream_window: i64,
    /// The next values of `stream_window`. Each takes effect when the server acknowledges a SETTINGS frame.
    next_stream_windows: VecDeque<i64>,
    /// The remaining flow-control window of the connection.
    window: i64,
    /// Bytes that the fast path sent and that are not yet deducted from the server's window updates.
    window_debt: u32,
    /// The bytes so far of the server's next frame header.
    partial_header: Vec<u8>,
    /// The payload bytes of the server's current frame that are still to come.
    frame_remaining: usize,
    /// Whether the current frame goes to `held` instead of `ready`.
    is_held: bool,
    /// Server frames that wait for the window to open. Only the last one can be incomplete.
    held: ByteQueue,
    /// Whether the server's header block continues in its next frame.
    is_block_open: bool,
    /// Responses that wait for the window to open, or that arrived in the middle of a server frame.
    responses: Vec<PendingResponse<P>>,
    /// Bytes that the fast path received and has not yet returned in a WINDOW_UPDATE.
    received: usize,
}

/// A response that is not completely sent.
struct PendingResponse<P> {
    response: CallResponse<P>,
    headers_sent: bool,
    sent: usize,
}

// === impl Outgoing ===

impl<P> Outgoing<P> {
    /// Creates the state for a new connection.
    pub fn new() -> Outgoing<P> {
        Outgoing {
            ready: ByteQueue::default(),
            stream_window: INITIAL_WINDOW,
            next_stream_windows: VecDeque::new(),
            window: INITIAL_WINDOW,
            window_debt: 0,
            partial_header: Vec::with_capacity(HEADER_LEN),
            frame_remaining: 0,
            is_held: false,
            held: ByteQueue::default(),
            is_block_open: false,
            responses: Vec::new(),
            received: 0,
        }
    }

    /// Queues bytes that the server wrote.
    pub fn on_server_write(&mut self, mut bytes: &[u8], streams: &mut Streams) {
        while !bytes.is_empty() {
            if self.frame_remaining == 0 {
                let missing = HEADER_LEN - self.partial_header.len();
                let (chunk, rest) = bytes.split_at(missing.min(bytes.len()));
                self.partial_header.extend_from_slice(chunk);
                bytes = rest;
                let Some(header) = FrameHeader::read(&self.partial_header) else {
                    return;
                };
                self.partial_header.clear();
                self.start_frame(header, streams);
                if header.kind == kind::GOAWAY {
                    bytes = self.rewrite_goaway(bytes, streams);
                }
            }
            let (chunk, rest) = bytes.split_at(self.frame_remaining.min(bytes.len()));
            let queue = if self.is_held { &mut self.held } else { &mut self.ready };
            queue.bytes.extend_from_slice(chunk);
            self.frame_remaining -= chunk.len();
            bytes = rest;
        }
    }

    /// Handles the header of the server's next frame.
    fn start_frame(&mut self, header: FrameHeader, streams: &mut Streams) {
        if header.ends_stream() {
            streams.forwarded.remove(&header.stream);
        } else if let Some(backlog) = streams.forwarded.get_mut(&header.stream) {
            *backlog = 0;
        }
        if header.kind == kind::SETTINGS && header.has(flag::ACK) {
            self.stream_window = self.next_stream_windows.pop_front().unwrap_or(self.stream_window);
        }
        // Connection-level frames are never held.
        let stream_kinds = [kind::DATA, kind::HEADERS, kind::CONTINUATION, kind::RST_STREAM, kind::PUSH_PROMISE];
        let is_behind = !self.held.pending().is_empty() && stream_kinds.contains(&header.kind);
        self.frame_remaining = header.length;
        self.is_held = is_behind || !self.fits_window(header);
        if self.is_held {
            header.write(&mut self.held.bytes);
        } else {
            self.send_header(header);
        }
    }

    /// Whether the connection window allows this frame.
    fn fits_window(&self, header: FrameHeader) -> bool {
        header.kind != kind::DATA || header.length as i64 <= self.window
    }

    /// Queues the header of a server frame for sending, and charges its data to the window.
    fn send_header(&mut self, header: FrameHeader) {
        match header.kind {
            kind::DATA => self.window -= header.length as i64,
            kind::HEADERS | kind::CONTINUATION | kind::PUSH_PROMISE => {
                self.is_block_open = !header.has(flag::END_HEADERS)
            }
            _ => {}
        }
        header.write(&mut self.ready.bytes);
    }

    /// Raises the last stream ID in the server's GOAWAY to include fast-path streams. Returns the unconsumed bytes.
    fn rewrite_goaway<'a>(&mut self, bytes: &'a [u8], streams: &Streams) -> &'a [u8] {
        match frame::read_u31(bytes) {
            Some(last) if last != MAX_U31 && self.frame_remaining >= 4 => {
                self.ready.bytes.extend_from_slice(&last.max(streams.last_id).to_be_bytes());
                self.frame_remaining -= 4;
                &bytes[4..]
            }
            _ => bytes,
        }
    }

    /// Applies a connection WINDOW_UPDATE from the client. Returns the increment to forward to the server.
    pub fn on_window_update(&mut self, increment: u32) -> u32 {
        self.window += i64::from(increment);
        let deducted = self.window_debt.min(increment);
        self.window_debt -= deducted;
        increment - deducted
    }

    /// Records a client SETTINGS frame, with its initial stream window if it has one. The client uses that value once
    /// the server acknowledges the frame.
    pub fn on_settings(&mut self, stream_window: Option<u32>) {
        let last = self.next_stream_windows.back().copied().unwrap_or(self.stream_window);
        self.next_stream_windows.push_back(stream_window.map_or(last, i64::from));
    }

    /// Whether all output was sent or is in `ready`.
    pub fn is_done(&self) -> bool {
        self.responses.is_empty() && self.held.pending().is_empty()
    }

    /// Whether too much output is held for a client that is not reading.
    pub fn is_stuck(&self) -> bool {
        self.held.pending().len() > MAX_HELD_BYTES
    }

    /// Records DATA bytes that the fast path consumed instead of the server.
    pub fn record_received(&mut self, bytes: usize) {
        self.received += bytes;
    }

    /// Sends a fast-path response, or queues it until it can be sent.
    pub fn respond(&mut self, response: CallResponse<P>, streams: &mut Streams) {
        let mut pending = PendingResponse { response, headers_sent: false, sent: 0 };
        if !self.send(&mut pending, streams) {
            self.responses.push(pending);
        }
    }

    /// Moves everything that can be sent now to `ready`.
    pub fn flush(&mut self, streams: &mut Streams) {
        while !self.is_within_frame()
            && let Some(header) = FrameHeader::read(self.held.pending())
            && let Some(payload) = self.held.pending().get(HEADER_LEN..HEADER_LEN + header.length)
        {
            // Split a DATA frame to fill the window, because the client may wait for that data before it opens the
            // window again.
            let count =
                if self.fits_window(header) { header.length } else { usize::try_from(self.window).unwrap_or(0) };
            let is_whole = count == header.length;
            if !is_whole && (count == 0 || header.has(flag::PADDED)) {
                break;
            }
            let payload = payload[..count].to_vec();
            let flags = if is_whole { header.flags } else { 0 };
            self.send_header(FrameHeader { length: count, flags, ..header });
            self.ready.bytes.extend_from_slice(&payload);
            self.held.consume(HEADER_LEN + count);
            if !is_whole {
                self.held.push_front(&FrameHeader { length: header.length - count, ..header }.to_bytes());
            }
        }
        if !self.responses.is_empty() {
            let mut responses = mem::take(&mut self.responses);
            responses.retain_mut(|pending| !self.send(pending, streams));
            self.responses = responses;
        }
        if self.received >= WINDOW_UPDATE_THRESHOLD && self.is_between_frames() {
            let increment = u32::try_from(mem::take(&mut self.received)).unwrap_or(MAX_U31);
            FrameHeader::new(kind::WINDOW_UPDATE, 0, 0, 4).write(&mut self.ready.bytes);
            self.ready.bytes.extend_from_slice(&increment.to_be_bytes());
        }
    }

    /// Whether the rest of a frame must come next.
    fn is_within_frame(&self) -> bool {
        self.frame_remaining > 0 && !self.is_held
    }

    /// Whether a frame can be inserted here.
    fn is_between_frames(&self) -> bool {
        !self.is_block_open && !self.is_within_frame()
    }

    /// Sends as much of a response as the windows allow. Returns whether the response is finished.
    fn send(&mut self, pending: &mut PendingResponse<P>, streams: &mut Streams) -> bool {
        let stream = pending.response.stream;
        let Some(fast) = streams.fast.get_mut(&stream) else {
            // The client canceled the call.
            return true;
        };
        if !self.is_between_frames() {
            return false;
        }
        let out = &mut self.ready.bytes;
        match &pending.response.result {
            Ok(reply) => {
                if !mem::replace(&mut pending.headers_sent, true) {
                    write_response_headers(out, stream, reply);
                }
                while pending.sent < reply.body.len() {
                    let rest = &reply.body[pending.sent..];
                    let window = self.window.min(self.stream_window + fast.window_delta);
                    let count = rest.len().min(MAX_PAYLOAD).min(usize::try_from(window).unwrap_or(0));
                    if count == 0 {
                        return false;
                    }
                    FrameHeader::new(kind::DATA, 0, stream, count).write(out);
                    out.extend_from_slice(&rest[..count]);
                    pending.sent += count;
                    fast.window_delta -= count as i64;
                    self.window -= count as i64;
                    // A payload length fits in `u32`.
                    self.window_debt += count as u32;
                }
                frame::write_headers(out, stream, true, OK_TRAILERS);
            }
            Err(status) => {
                let mut block = vec![STATUS_200];
                for (name, value) in status.clone().into_http::<()>().headers() {
                    hpack::write(&mut block, name.as_str().as_bytes(), value.as_bytes());
                }
                frame::write_headers(out, stream, true, &block);
            }
        }
        if !fast.has_ended() {
            // The rest of the request is not needed.
            FrameHeader::new(kind::RST_STREAM, 0, stream, NO_ERROR.len()).write(out);
            out.extend_from_slice(&NO_ERROR);
        }
        streams.fast.remove(&stream);
        true
    }
}

/// `:status: 200` in one byte (RFC 7541, appendix A).
const STATUS_200: u8 = 0x80 | 8;
/// The `content-type` header, as [`hpack::write`] encodes it.
const GRPC_CONTENT_TYPE: &[u8] = b"\0\x0ccontent-type\x10application/grpc";
/// The trailers of a successful call, in the same encoding.
const OK_TRAILERS: &[u8] = b"\0\x0bgrpc-status\x010";

/// Writes the headers of a successful response, with the request ID and the tenant.
fn write_response_headers(out: &mut Vec<u8>, stream: u32, reply: &EncodedReply) {
    let start = out.len();
    FrameHeader::new(kind::HEADERS, flag::END_HEADERS, stream, 0).write(out);
    out.push(STATUS_200);
    out.extend_from_slice(GRPC_CONTENT_TYPE);
    hpack::write(out, REQUEST_ID_KEY.as_bytes(), reply.request_id.as_bytes());
    if let Some((name, is_defaulted)) = &reply.tenant {
        hpack::write(out, TENANT_KEY.as_bytes(), name.as_bytes());
        if *is_defaulted {
            hpack::write(out, TENANT_DEFAULTED_KEY.as_bytes(), b"true");
        }
    }
    // The ID and the name have at most a few hundred bytes, so the length fits in the low 2 bytes of its 3-byte field.
    let length = (out.len() - start - HEADER_LEN) as u16;
    out[start + 1..start + 3].copy_from_slice(&length.to_be_bytes());
}
