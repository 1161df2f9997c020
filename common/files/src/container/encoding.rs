//! Text encodings. UTF-16 is detected by its first bytes, and converted to UTF-8 before parsing. Windows-1252 has no
//! marker, so it is assumed for any cell that is not valid UTF-8.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Cursor, Read};

use encoding_rs::{CoderResult, Decoder, UTF_16BE, UTF_16LE, WINDOWS_1252};
use serde::{Deserialize, Serialize};

/// The bytes that are needed to detect UTF-16.
pub(crate) const HEAD_BYTES: usize = 4;
const CHUNK_BYTES: usize = 16 << 10;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Encoding {
    #[default]
    Utf8,
    /// Excel's "Unicode Text".
    Utf16,
    /// Excel's plain CSV on Windows.
    Windows1252,
}

/// A reader that converts UTF-16 to UTF-8.
pub(crate) struct FromUtf16<R> {
    source: R,
    decoder: Decoder,
    raw: Box<[u8]>,
    text: Box<[u8]>,
    start: usize,
    end: usize,
    at_end: bool,
}

/// Decodes UTF-8, or else Windows-1252.
pub fn text_of(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => WINDOWS_1252.decode_without_bom_handling(bytes).0,
    }
}

/// Reads up to [`HEAD_BYTES`], and returns them with their count.
pub(crate) fn head_of(source: &mut dyn Read) -> io::Result<([u8; HEAD_BYTES], usize)> {
    let (mut head, mut length) = ([0; HEAD_BYTES], 0);
    while length < HEAD_BYTES {
        match source.read(&mut head[length..]) {
            Ok(0) => break,
            Ok(count) => length += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok((head, length))
}

/// Converts UTF-16 to UTF-8, and passes any other text through.
pub fn utf8(mut source: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let (head, length) = head_of(&mut source)?;
    let decoder = utf16(&head[..length]);
    let whole = Cursor::new(head).take(length as u64).chain(source);
    Ok(match decoder {
        Some(decoder) => Box::new(FromUtf16::new(decoder, whole)),
        None => Box::new(whole),
    })
}

/// Returns a decoder if a text starts with a UTF-16 byte order mark, or every other byte is 0.
pub(crate) fn utf16(head: &[u8]) -> Option<Decoder> {
    match head {
        [0xff, 0xfe, ..] => Some(UTF_16LE.new_decoder_with_bom_removal()),
        [0xfe, 0xff, ..] => Some(UTF_16BE.new_decoder_with_bom_removal()),
        [1..=u8::MAX, 0, 1..=u8::MAX, 0] => Some(UTF_16LE.new_decoder_without_bom_handling()),
        [0, 1..=u8::MAX, 0, 1..=u8::MAX] => Some(UTF_16BE.new_decoder_without_bom_handling()),
        _ => None,
    }
}

impl<R: Read> FromUtf16<R> {
    pub fn new(decoder: Decoder, source: R) -> Self {
        // Two bytes decode to at most three, plus a partial character from the previous chunk.
        let buffer = |length| vec![0; length].into_boxed_slice();
        let (raw, text) = (buffer(CHUNK_BYTES), buffer(CHUNK_BYTES * 2));
        Self { source, decoder, raw, text, start: 0, end: 0, at_end: false }
    }
}

impl<R: Read> Read for FromUtf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.start == self.end && !self.at_end {
            let count = self.source.read(&mut self.raw)?;
            self.at_end = count == 0;
            let (result, _, written, _) = self.decoder.decode_to_utf8(&self.raw[..count], &mut self.text, self.at_end);
            debug_assert_eq!(result, CoderResult::InputEmpty, "there is room for all of it");
            (self.start, self.end) = (0, written);
        }
        let count = buffer.len().min(self.end - self.start);
        buffer[..count].copy_from_slice(&self.text[self.start..self.start + count]);
        self.start += count;
        Ok(count)
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Utf8 => "UTF-8",
            Self::Utf16 => "UTF-16",
            Self::Windows1252 => "Windows-1252",
        })
    }
}
