//! The queue of frames that are forwarded to the HTTP/2 server. It coalesces small DATA frames.
//!
//! Some clients send each message of a stream in its own frame. The server closes a connection with too many small
//! unread frames, regardless of the flow-control window, and each frame has a cost. So frames that arrive together on a
//! stream are forwarded as one. If the server stops writing to a stream, it has also stopped reading it, because the
//! client is not consuming responses. That stream's frames are then held here to be coalesced with later ones.

use super::frame::{self, FrameHeader, MAX_PAYLOAD, flag, kind};
use super::queue::ByteQueue;

/// Frames of at least this size are forwarded unchanged.
const SMALL_FRAME_BYTES: usize = 1_024;
/// The small frames that are forwarded on a stream since the server last wrote to it, before more are held. This is at
/// least the router's batch size for a stream, so a held message would have waited in the server anyway.
const MAX_BACKLOG: usize = 256;

/// The bytes that the server has yet to read.
#[derive(Default)]
pub struct ForwardQueue {
    queue: ByteQueue,
    /// The most recent data of each stream. Only frames of other streams may overtake it.
    chunks: Vec<Chunk>,
}

/// The combined payloads of consecutive small frames of one stream.
struct Chunk {
    stream: u32,
    bytes: Vec<u8>,
    is_last: bool,
    /// Whether the chunk is held to wait for more data.
    is_held: bool,
}

// === impl ForwardQueue ===

impl ForwardQueue {
    /// Whether a frame should go through [`ForwardQueue::coalesce`].
    pub fn can_coalesce(header: FrameHeader) -> bool {
        header.kind == kind::DATA && header.length < SMALL_FRAME_BYTES && !header.has(flag::PADDED)
    }

    /// Adds a small DATA frame. `backlog` counts the stream's frames since the server last wrote to it.
    pub fn coalesce(&mut self, header: FrameHeader, payload: &[u8], backlog: &mut usize) {
        let is_last = header.has(flag::END_STREAM);
        if payload.is_empty() && !is_last {
            // Drop empty frames, because the server closes the connection after 100 of them.
            return;
        }
        let mut previous = self.chunks.iter_mut().rfind(|chunk| chunk.stream == header.stream);
        match &mut previous {
            Some(chunk) if !chunk.is_last && chunk.bytes.len() + payload.len() <= MAX_PAYLOAD => {
                chunk.bytes.extend_from_slice(payload);
                chunk.is_last = is_last;
                chunk.is_held &= !is_last;
            }
            full => {
                if let Some(full) = full {
                    full.is_held = false;
                }
                let is_held = !is_last && *backlog >= MAX_BACKLOG;
                *backlog += 1;
                self.chunks.push(Chunk { stream: header.stream, bytes: payload.to_vec(), is_last, is_held });
            }
        }
    }

    /// Appends bytes of a frame unchanged. The chunks of that frame's stream must have been flushed.
    pub fn push_raw(&mut self, bytes: &[u8]) {
        self.queue.bytes.extend_from_slice(bytes);
    }

    /// Appends a frame after the pending chunks of its stream.
    pub fn push_frame(&mut self, header: FrameHeader, payload: &[u8]) {
        let out = self.flush(|stream| stream == header.stream);
        header.write(out);
        out.extend_from_slice(payload);
    }

    /// Appends a header block of literal fields.
    pub fn push_headers(&mut self, stream: u32, is_last: bool, block: &[u8]) {
        frame::write_headers(self.flush(|id| id == stream), stream, is_last, block);
    }

    /// Writes the chunks as DATA frames, except for held ones whose stream `release` rejects. Returns the buffer for
    /// appending the next frame.
    pub fn flush(&mut self, release: impl Fn(u32) -> bool) -> &mut Vec<u8> {
        let out = &mut self.queue.bytes;
        self.chunks.retain(|Chunk { stream, bytes, is_last, is_held }| {
            if *is_held && !release(*stream) {
                return true;
            }
            FrameHeader::new(kind::DATA, if *is_last { flag::END_STREAM } else { 0 }, *stream, bytes.len()).write(out);
            out.extend_from_slice(bytes);
            false
        });
        out
    }

    /// Whether any chunk is still held back.
    pub fn has_held_data(&self) -> bool {
        !self.chunks.is_empty()
    }

    /// The bytes that are ready for the server.
    pub fn pending(&self) -> &[u8] {
        self.queue.pending()
    }

    /// Removes `count` bytes that the server has read.
    pub fn consume(&mut self, count: usize) {
        self.queue.consume(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(stream: u32, flags: u8, payload: &[u8]) -> (FrameHeader, &[u8]) {
        (FrameHeader::new(kind::DATA, flags, stream, payload.len()), payload)
    }

    #[test]
    fn coalesces_small_frames_and_preserves_order() {
        let (mut coalesced, mut expected) = (ForwardQueue::default(), ForwardQueue::default());
        let ping = FrameHeader::new(6, 0, 0, 4);
        for forwarded in [&mut coalesced, &mut expected] {
            forwarded.push_frame(ping, b"ping");
        }
        let received = [(1, 0, "a"), (3, 0, "x"), (1, 0, "b"), (3, flag::END_STREAM, ""), (1, 0, "c")];
        for (stream, flags, payload) in received {
            let (header, payload) = data(stream, flags, payload.as_bytes());
            assert!(ForwardQueue::can_coalesce(header));
            coalesced.coalesce(header, payload, &mut 0);
        }
        coalesced.push_frame(ping, b"ping");
        for (header, payload) in [data(1, 0, b"abc"), data(3, flag::END_STREAM, b"x"), (ping, b"ping")] {
            expected.push_frame(header, payload);
        }
        assert_eq!(coalesced.pending(), expected.pending());
    }

    #[test]
    fn coalescing_respects_max_frame_size() {
        let mut forwarded = ForwardQueue::default();
        let payload = [7; 1_000];
        (0..20).for_each(|_| forwarded.coalesce(FrameHeader::new(kind::DATA, 0, 1, payload.len()), &payload, &mut 0));
        let lengths: Vec<usize> = forwarded.chunks.iter().map(|chunk| chunk.bytes.len()).collect();
        assert_eq!(lengths, [16_000, 4_000]);
    }

    #[test]
    fn holds_frames_only_on_stalled_streams() {
        let (mut forwarded, mut backlog) = (ForwardQueue::default(), 0);
        // Each frame arrives in a separate read.
        let sizes = |forwarded: &mut ForwardQueue, stream, backlog: &mut usize, count: usize| -> Vec<usize> {
            for _ in 0..count {
                let (header, payload) = data(stream, 0, &[7; 100]);
                forwarded.coalesce(header, payload, backlog);
                forwarded.flush(|_| false);
            }
            let (mut rest, mut sizes) = (forwarded.pending(), Vec::new());
            while let Some(header) = FrameHeader::read(rest) {
                sizes.push(header.length);
                rest = &rest[frame::HEADER_LEN + header.length..];
            }
            forwarded.consume(forwarded.pending().len());
            sizes
        };
        assert_eq!(sizes(&mut forwarded, 1, &mut backlog, 1_000), [vec![100; MAX_BACKLOG], vec![16_300; 4]].concat());
        assert!(forwarded.has_held_data());
        assert_eq!(sizes(&mut forwarded, 3, &mut 0, 2), [100, 100]);
        // Any other frame of the stream comes after the held data.
        let (header, _) = data(1, flag::END_STREAM, b"");
        forwarded.push_frame(FrameHeader { kind: kind::RST_STREAM, ..header }, &[]);
        assert_eq!(FrameHeader::read(forwarded.pending()).map(|header| header.kind), Some(kind::DATA));
        assert!(!forwarded.has_held_data());
    }

    #[test]
    fn drops_empty_frames() {
        let mut forwarded = ForwardQueue::default();
        for flags in [0, 0, flag::END_STREAM] {
            forwarded.coalesce(FrameHeader::new(kind::DATA, flags, 1, 0), &[], &mut 0);
            forwarded.flush(|_| true);
        }
        assert_eq!(forwarded.pending().len(), frame::HEADER_LEN);
    }
}
