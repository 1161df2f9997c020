//! A FIFO byte queue.

/// The capacity in bytes that an empty queue keeps.
const IDLE_CAPACITY: usize = 16 << 10;

/// A FIFO queue whose pending bytes are contiguous.
#[derive(Default)]
pub struct ByteQueue {
    /// Append new bytes here.
    pub bytes: Vec<u8>,
    consumed: usize,
}

// === impl ByteQueue ===

impl ByteQueue {
    /// The bytes that are not consumed yet.
    pub fn pending(&self) -> &[u8] {
        &self.bytes[self.consumed..]
    }

    /// Removes the first `count` pending bytes.
    pub fn consume(&mut self, count: usize) {
        self.consumed += count;
        if self.consumed == self.bytes.len() {
            self.bytes.clear();
            self.bytes.shrink_to(IDLE_CAPACITY);
            self.consumed = 0;
        } else if self.consumed >= IDLE_CAPACITY.max(self.bytes.len() / 2) {
            // This moves no more bytes than were consumed, so the amortized cost per byte is constant.
            self.bytes.drain(..self.consumed);
            self.consumed = 0;
        }
    }

    /// Prepends bytes by overwriting the most recently consumed ones. Call it directly after [`Self::consume`].
    pub fn push_front(&mut self, bytes: &[u8]) {
        let start = self.consumed.saturating_sub(bytes.len());
        self.bytes.splice(start..self.consumed, bytes.iter().copied());
        self.consumed = start;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumes_in_order_and_clears_when_empty() {
        let mut queue = ByteQueue::default();
        queue.bytes.extend_from_slice(b"abc");
        queue.consume(2);
        queue.bytes.extend_from_slice(b"d");
        assert_eq!(queue.pending(), b"cd");
        queue.consume(2);
        assert!(queue.pending().is_empty() && queue.bytes.is_empty());
    }

    #[test]
    fn a_queue_that_is_never_empty_does_not_grow() {
        let mut queue = ByteQueue::default();
        queue.bytes.push(0);
        for _ in 0..1_000 {
            queue.bytes.extend_from_slice(&[7; 1_000]);
            queue.consume(1_000);
            assert_eq!(queue.pending().len(), 1);
        }
        assert!(queue.bytes.len() <= 2 * IDLE_CAPACITY);
    }

    #[test]
    fn push_front_prepends_bytes() {
        for consumed in [1, 5] {
            let mut queue = ByteQueue::default();
            queue.bytes.extend_from_slice(b"abcdefg");
            queue.consume(consumed);
            queue.push_front(b"xyz");
            assert_eq!(queue.pending(), [b"xyz", &b"abcdefg"[consumed..]].concat());
        }
    }
}
