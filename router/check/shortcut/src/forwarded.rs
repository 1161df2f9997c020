//! What goes on to the server, with small pieces of messages put together.
//!
//! Some callers put each message of a stream in a frame of its own. The server ends connections on which too many small frames wait
//! to be read, whatever room it gave them; and each frame costs it something. So what came together on a stream goes on as one. Where
//! the server is silent on a stream it does not read it, because the caller takes no answers: then messages wait here for each other.

use super::frame::{self, Head, MAX_PAYLOAD, flag, kind};
use super::queue::Queue;

/// Larger frames go on as they are.
const SMALL: usize = 1_024;
/// Small frames that a stream gets while the server says nothing on it. No fewer than the router judges of one at a time: so what waits
/// here would wait there.
const MAX_UNHEARD: usize = 256;

/// Bytes for the server.
#[derive(Default)]
pub struct Forwarded {
    queue: Queue,
    /// Messages that came last, by their streams. What is sent on other streams may overtake them, nothing else.
    pieces: Vec<Piece>,
}

/// What came together on a stream.
struct Piece {
    stream: u32,
    bytes: Vec<u8>,
    is_last: bool,
    /// It waits for more.
    is_held: bool,
}

// === impl Forwarded ===

impl Forwarded {
    /// Whether a frame is taken by [`Forwarded::piece`].
    pub fn is_piece(head: Head) -> bool {
        head.kind == kind::DATA && head.length < SMALL && !head.has(flag::PADDED)
    }

    /// Takes a small frame of a message. `unheard`: how many its stream got since the server said something on it.
    pub fn piece(&mut self, head: Head, payload: &[u8], unheard: &mut usize) {
        let is_last = head.has(flag::END_STREAM);
        if payload.is_empty() && !is_last {
            // It says nothing, and after a hundred of them the server ends the connection.
            return;
        }
        let mut before = self.pieces.iter_mut().rfind(|piece| piece.stream == head.stream);
        match &mut before {
            Some(piece) if !piece.is_last && piece.bytes.len() + payload.len() <= MAX_PAYLOAD => {
                piece.bytes.extend_from_slice(payload);
                piece.is_last = is_last;
                piece.is_held &= !is_last;
            }
            full => {
                if let Some(full) = full {
                    full.is_held = false;
                }
                let is_held = !is_last && *unheard >= MAX_UNHEARD;
                *unheard += 1;
                self.pieces.push(Piece { stream: head.stream, bytes: payload.to_vec(), is_last, is_held });
            }
        }
    }

    /// Takes bytes as they came, of a frame before which its stream's pieces were settled.
    pub fn pass(&mut self, bytes: &[u8]) {
        self.queue.bytes.extend_from_slice(bytes);
    }

    /// Takes a frame.
    pub fn frame(&mut self, head: Head, payload: &[u8]) {
        let out = self.settle(|stream| stream == head.stream);
        head.write(out);
        out.extend_from_slice(payload);
    }

    /// Takes headers that are written out.
    pub fn headers(&mut self, stream: u32, is_last: bool, block: &[u8]) {
        frame::write_headers(self.settle(|of| of == stream), stream, is_last, block);
    }

    /// Puts the pieces in their place, but for those that are held back on streams that do not `go_on`; what comes next is behind them.
    pub fn settle(&mut self, go_on: impl Fn(u32) -> bool) -> &mut Vec<u8> {
        let out = &mut self.queue.bytes;
        self.pieces.retain(|Piece { stream, bytes, is_last, is_held }| {
            if *is_held && !go_on(*stream) {
                return true;
            }
            Head::new(kind::DATA, if *is_last { flag::END_STREAM } else { 0 }, *stream, bytes.len()).write(out);
            out.extend_from_slice(bytes);
            false
        });
        out
    }

    /// Whether anything is held back.
    pub fn holds(&self) -> bool {
        !self.pieces.is_empty()
    }

    /// What the server has not read yet.
    pub fn waiting(&self) -> &[u8] {
        self.queue.waiting()
    }

    /// The server has read so many bytes.
    pub fn take(&mut self, count: usize) {
        self.queue.take(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn data(stream: u32, flags: u8, payload: &[u8]) -> (Head, &[u8]) {
        (Head::new(kind::DATA, flags, stream, payload.len()), payload)
    }

    #[test]
    fn small_pieces_of_a_stream_go_on_as_one_and_stay_between_what_was_before_and_after_them() {
        let (mut together, mut expected) = (Forwarded::default(), Forwarded::default());
        let ping = Head::new(6, 0, 0, 4);
        for forwarded in [&mut together, &mut expected] {
            forwarded.frame(ping, b"ping");
        }
        let came = [(1, 0, "a"), (3, 0, "x"), (1, 0, "b"), (3, flag::END_STREAM, ""), (1, 0, "c")];
        for (stream, flags, payload) in came {
            let (head, payload) = data(stream, flags, payload.as_bytes());
            assert!(Forwarded::is_piece(head));
            together.piece(head, payload, &mut 0);
        }
        together.frame(ping, b"ping");
        for (head, payload) in [data(1, 0, b"abc"), data(3, flag::END_STREAM, b"x"), (ping, b"ping")] {
            expected.frame(head, payload);
        }
        assert_eq!(together.waiting(), expected.waiting());
    }

    #[test]
    fn pieces_are_not_put_together_beyond_the_size_of_a_frame() {
        let mut forwarded = Forwarded::default();
        let payload = [7; 1_000];
        (0..20).for_each(|_| forwarded.piece(Head::new(kind::DATA, 0, 1, payload.len()), &payload, &mut 0));
        let lengths: Vec<usize> = forwarded.pieces.iter().map(|piece| piece.bytes.len()).collect();
        assert_eq!(lengths, [16_000, 4_000]);
    }

    #[test]
    fn while_the_server_is_silent_on_a_stream_its_messages_wait_for_each_other_and_no_other_ones_do() {
        let (mut forwarded, mut unheard) = (Forwarded::default(), 0);
        // Each arrives by itself.
        let sizes = |forwarded: &mut Forwarded, stream, unheard: &mut usize, count: usize| -> Vec<usize> {
            for _ in 0..count {
                let (head, payload) = data(stream, 0, &[7; 100]);
                forwarded.piece(head, payload, unheard);
                forwarded.settle(|_| false);
            }
            let (mut rest, mut sizes) = (forwarded.waiting(), Vec::new());
            while let Some(head) = Head::read(rest) {
                sizes.push(head.length);
                rest = &rest[frame::HEAD + head.length..];
            }
            forwarded.take(forwarded.waiting().len());
            sizes
        };
        assert_eq!(sizes(&mut forwarded, 1, &mut unheard, 1_000), [vec![100; MAX_UNHEARD], vec![16_300; 4]].concat());
        assert!(forwarded.holds());
        assert_eq!(sizes(&mut forwarded, 3, &mut 0, 2), [100, 100]);
        // Whatever else comes on the stream is behind them.
        let (head, _) = data(1, flag::END_STREAM, b"");
        forwarded.frame(Head { kind: kind::RST_STREAM, ..head }, &[]);
        assert_eq!(Head::read(forwarded.waiting()).map(|head| head.kind), Some(kind::DATA));
        assert!(!forwarded.holds());
    }

    #[test]
    fn frames_without_anything_in_them_do_not_go_on() {
        let mut forwarded = Forwarded::default();
        for flags in [0, 0, flag::END_STREAM] {
            forwarded.piece(Head::new(kind::DATA, flags, 1, 0), &[], &mut 0);
            forwarded.settle(|_| true);
        }
        assert_eq!(forwarded.waiting().len(), frame::HEAD);
    }
}
