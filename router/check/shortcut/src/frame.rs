//! The HTTP/2 frame format (RFC 9113, sections 4.1 and 6).

/// The size of a frame header in bytes.
pub const HEADER_LEN: usize = 9;
/// The maximum payload size, unless the receiver advertises a larger one. Some clients do; the router does not.
pub const MAX_PAYLOAD: usize = 16_384;
/// The client connection preface.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Frame types.
pub mod kind {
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

pub mod flag {
    pub const ACK: u8 = 1;
    pub const END_STREAM: u8 = 1;
    pub const END_HEADERS: u8 = 4;
    pub const PADDED: u8 = 8;
    pub const PRIORITY: u8 = 32;
}

/// The fixed-size header that starts every frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    /// The payload length in bytes.
    pub length: usize,
    /// One of [`kind`].
    pub kind: u8,
    /// A combination of [`flag`] bits.
    pub flags: u8,
    /// The stream ID; 0 for the connection.
    pub stream: u32,
}

// === impl FrameHeader ===

impl FrameHeader {
    /// Creates the header for a payload of `length` bytes.
    pub fn new(kind: u8, flags: u8, stream: u32, length: usize) -> FrameHeader {
        FrameHeader { length, kind, flags, stream }
    }

    /// Parses the header at the start of `bytes`. Returns `None` if it is incomplete.
    pub fn read(bytes: &[u8]) -> Option<FrameHeader> {
        let [a, b, c, kind, flags, stream @ ..] = *bytes.first_chunk::<HEADER_LEN>()?;
        // The highest bit of the stream ID is reserved.
        let stream = u32::from_be_bytes(stream) & !(1 << 31);
        Some(FrameHeader { length: u32::from_be_bytes([0, a, b, c]) as usize, kind, flags, stream })
    }

    /// Appends the encoded header to `out`.
    pub fn write(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_bytes());
    }

    pub fn to_bytes(self) -> [u8; HEADER_LEN] {
        let [_, a, b, c] = u32::try_from(self.length).expect("a frame length fits in u32").to_be_bytes();
        let [d, e, f, g] = self.stream.to_be_bytes();
        [a, b, c, self.kind, self.flags, d, e, f, g]
    }

    pub fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// Whether this frame closes the sender's side of its stream.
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
        FrameHeader::new(kind, flags, stream, payload.len()).write(out);
        out.extend_from_slice(payload);
        if rest.is_empty() {
            return;
        }
        (kind, flags, block) = (kind::CONTINUATION, 0, rest);
    }
}

/// Returns the payload without its padding, or `None` if the padding is longer than the frame.
pub fn unpadded(header: FrameHeader, payload: &[u8]) -> Option<&[u8]> {
    if !header.has(flag::PADDED) {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}

/// Returns the header block fragment of a HEADERS frame, or `None` if the frame is too short for its flags.
pub fn fragment(header: FrameHeader, payload: &[u8]) -> Option<&[u8]> {
    let payload = unpadded(header, payload)?;
    // Skip the stream dependency and weight, which are deprecated.
    if header.has(flag::PRIORITY) { payload.get(5..) } else { Some(payload) }
}

/// Reads the 31-bit integer at the start of a payload.
pub fn read_u31(payload: &[u8]) -> Option<u32> {
    payload.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) & !(1 << 31))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips() {
        let header = FrameHeader::new(kind::HEADERS, flag::END_HEADERS, 0x7654_3211, MAX_PAYLOAD);
        let mut written = Vec::new();
        header.write(&mut written);
        assert_eq!(written, [0, 0x40, 0, 1, 4, 0x76, 0x54, 0x32, 0x11]);
        assert_eq!(FrameHeader::read(&written), Some(header));
        assert_eq!(FrameHeader::read(&written[..8]), None);
    }

    #[test]
    fn strips_padding_and_priority_and_rejects_short_frames() {
        let padded = FrameHeader::new(kind::HEADERS, flag::PADDED | flag::PRIORITY, 1, 0);
        assert_eq!(fragment(padded, &[2, 0, 0, 0, 0, 0, 7, 8, 0, 0]), Some(&[7, 8][..]));
        assert_eq!(fragment(padded, &[2, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(unpadded(padded, &[3, 0, 0]), None);
        assert_eq!(unpadded(padded, &[]), None);
        assert_eq!(unpadded(FrameHeader::new(kind::DATA, 0, 1, 0), &[3, 0]), Some(&[3, 0][..]));
    }
}
