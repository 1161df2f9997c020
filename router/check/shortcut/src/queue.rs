//! Bytes that go in at one end and out at the other.

/// What it keeps room for while it is empty, bytes.
const KEPT: usize = 16 << 10;

/// Bytes that wait to be taken.
#[derive(Default)]
pub struct Queue {
    /// New ones go to the end of this.
    pub bytes: Vec<u8>,
    taken: usize,
}

// === impl Queue ===

impl Queue {
    /// Those that wait.
    pub fn waiting(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    /// Lets go of the first ones.
    pub fn take(&mut self, count: usize) {
        self.taken += count;
        if self.taken == self.bytes.len() {
            self.bytes.clear();
            self.bytes.shrink_to(KEPT);
            self.taken = 0;
        } else if self.taken >= KEPT.max(self.bytes.len() / 2) {
            // No more is moved than was taken, so this costs nothing in the long run.
            self.bytes.drain(..self.taken);
            self.taken = 0;
        }
    }

    /// Writes over the last bytes that were taken, so that they wait again. They must have been taken just now.
    pub fn put_back(&mut self, bytes: &[u8]) {
        let from = self.taken.saturating_sub(bytes.len());
        self.bytes.splice(from..self.taken, bytes.iter().copied());
        self.taken = from;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_leave_in_their_order_and_leave_no_trace() {
        let mut queue = Queue::default();
        queue.bytes.extend_from_slice(b"abc");
        queue.take(2);
        queue.bytes.extend_from_slice(b"d");
        assert_eq!(queue.waiting(), b"cd");
        queue.take(2);
        assert!(queue.waiting().is_empty() && queue.bytes.is_empty());
    }

    #[test]
    fn a_queue_that_is_never_empty_does_not_grow() {
        let mut queue = Queue::default();
        queue.bytes.push(0);
        for _ in 0..1_000 {
            queue.bytes.extend_from_slice(&[7; 1_000]);
            queue.take(1_000);
            assert_eq!(queue.waiting().len(), 1);
        }
        assert!(queue.bytes.len() <= 2 * KEPT);
    }

    #[test]
    fn what_is_put_back_comes_first_again() {
        for taken in [1, 5] {
            let mut queue = Queue::default();
            queue.bytes.extend_from_slice(b"abcdefg");
            queue.take(taken);
            queue.put_back(b"xyz");
            assert_eq!(queue.waiting(), [b"xyz", &b"abcdefg"[taken..]].concat());
        }
    }
}
