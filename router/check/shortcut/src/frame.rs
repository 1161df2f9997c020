//! What frames of HTTP/2 look like (RFC 9113, section 4.1 and 6).

/// Bytes of a frame's head.
pub const HEAD: usize = 9;
/// The most that follows a head, unless the other side allows for more. Some callers do, the router does not.
pub const MAX_PAYLOAD: usize = 16_384;
/// What a caller says first.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Kinds of frames.
pub mod kind {
    #![allow(missing_docs)] // Their names are those of the RFC.
    pub const DATA: u8 = 0;
    pub const HEADERS: u8 = 1;
    pub const PRIORITY: u8 = 2;
    pub const RST_STREAM: u8 = 3;
    pub const SETTINGS: u8 = 4;
    pub const PUSH_PROMISE: u8 = 5;
    pub const PING: u8 = 6;
    pub const GOAWAY: u8 = 7;
    pub const WINDOW_UPDATE: u8 = 8;
    pub const CONTINUATION: u8 = 9;
}

/// What the head of a frame can say besides.
pub mod flag {
    #![allow(missing_docs)] // Their names are those of the RFC.
    pub const ACK: u8 = 1;
    pub const END_STREAM: u8 = 1;
    pub const END_HEADERS: u8 = 4;
    pub const PADDED: u8 = 8;
    pub const PRIORITY: u8 = 32;
}

/// The head of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// Bytes that follow.
    pub length: usize,
    /// One of [`kind`].
    pub kind: u8,
    /// Some of [`flag`].
    pub flags: u8,
    /// The stream; 0 for the connection.
    pub stream: u32,
}

// === impl Head ===

impl Head {
    /// A head.
    pub fn new(kind: u8, flags: u8, stream: u32, length: usize) -> Head {
        Head { length, kind, flags, stream }
    }

    /// The head at the beginning of these bytes, if all of it is there.
    pub fn read(bytes: &[u8]) -> Option<Head> {
        let [a, b, c, kind, flags, stream @ ..] = *bytes.first_chunk::<HEAD>()?;
        // The highest bit of a stream's id means nothing.
        let stream = u32::from_be_bytes(stream) & !(1 << 31);
        Some(Head { length: u32::from_be_bytes([0, a, b, c]) as usize, kind, flags, stream })
    }

    /// Writes it.
    pub fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.bytes());
    }

    /// As it is written.
    pub fn bytes(self) -> [u8; HEAD] {
        let [_, a, b, c] = u32::try_from(self.length).expect("what is sent at once is not that long").to_be_bytes();
        let [d, e, f, g] = self.stream.to_be_bytes();
        [a, b, c, self.kind, self.flags, d, e, f, g]
    }

    /// Whether a flag is set.
    pub fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Whether nothing more comes on its stream from whoever sent this.
    pub fn ends_stream(self) -> bool {
        match self.kind {
            kind::DATA | kind::HEADERS => self.has(flag::END_STREAM),
            kind::RST_STREAM => true,
            _ => false,
        }
    }
}

/// Writes a header block, in as many frames as it takes.
pub fn write_headers(out: &mut Vec<u8>, stream: u32, ends_stream: bool, mut block: &[u8]) {
    let mut kind = kind::HEADERS;
    let mut flags = if ends_stream { flag::END_STREAM } else { 0 };
    loop {
        let (payload, rest) = block.split_at(block.len().min(MAX_PAYLOAD));
        flags |= if rest.is_empty() { flag::END_HEADERS } else { 0 };
        Head::new(kind, flags, stream, payload.len()).write(out);
        out.extend_from_slice(payload);
        if rest.is_empty() {
            return;
        }
        (kind, flags, block) = (kind::CONTINUATION, 0, rest);
    }
}

/// What a padded frame has between its padding; none if the padding is longer than the frame.
pub fn unpadded(head: Head, payload: &[u8]) -> Option<&[u8]> {
    if !head.has(flag::PADDED) {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}

/// The fragment of a header block in a HEADERS frame; none if the frame is shorter than it says.
pub fn fragment(head: Head, payload: &[u8]) -> Option<&[u8]> {
    let payload = unpadded(head, payload)?;
    // On what the stream depends, and its weight: nobody heeds them any more.
    if head.has(flag::PRIORITY) { payload.get(5..) } else { Some(payload) }
}

/// The number that a payload begins with, without its highest bit.
pub fn number(payload: &[u8]) -> Option<u32> {
    payload.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) & !(1 << 31))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_read_as_it_was_written() {
        let head = Head::new(kind::HEADERS, flag::END_HEADERS, 0x7654_3211, MAX_PAYLOAD);
        let mut written = Vec::new();
        head.write(&mut written);
        assert_eq!(written, [0, 0x40, 0, 1, 4, 0x76, 0x54, 0x32, 0x11]);
        assert_eq!(Head::read(&written), Some(head));
        assert_eq!(Head::read(&written[..8]), None);
    }

    #[test]
    fn padding_and_priority_are_taken_away_and_too_much_of_them_is_none() {
        let padded = Head::new(kind::HEADERS, flag::PADDED | flag::PRIORITY, 1, 0);
        assert_eq!(fragment(padded, &[2, 0, 0, 0, 0, 0, 7, 8, 0, 0]), Some(&[7, 8][..]));
        assert_eq!(fragment(padded, &[2, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(unpadded(padded, &[3, 0, 0]), None);
        assert_eq!(unpadded(padded, &[]), None);
        assert_eq!(unpadded(Head::new(kind::DATA, 0, 1, 0), &[3, 0]), Some(&[3, 0][..]));
    }
}
