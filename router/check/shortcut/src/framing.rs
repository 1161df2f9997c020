//! How gRPC writes things down ("gRPC over HTTP2"): messages, each behind its length, and time-outs.

use std::time::Duration;

use dnc_core::failure::{Failure, Kind};
use dnc_diagnostic::{Diagnose, Reason, reason};

/// What comes before a message, in bytes: whether it is compressed, and its length.
pub const PREFIX: usize = 5;

/// Why there is no message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMessage {
    /// What has arrived ends before one does.
    #[error("the request has no message")]
    Missing,
    /// Compressed, which the call's headers do not say.
    #[error("the message is compressed, but the request has no grpc-encoding header")]
    Compressed,
    /// Longer than any that makes sense.
    #[error("the message is longer than {0} bytes; check the size of phone_number or numbers, and of the IDs")]
    TooLong(usize),
    /// Other bytes than those of a request.
    #[error("the message is not a valid request for this method")]
    Malformed,
}

// === impl Failure for BadMessage ===

impl Failure for BadMessage {
    fn kind(&self) -> Kind {
        match self {
            // So gRPC's "Compression" wants it.
            BadMessage::Compressed => Kind::Internal,
            _ => Kind::Invalid,
        }
    }
}

/// The first message, of so many bytes at most. It ends [`PREFIX`] bytes after its length.
#[inline]
pub fn first(arrived: &[u8], max: usize) -> Result<&[u8], BadMessage> {
    let (prefix, rest) = arrived.split_first_chunk::<PREFIX>().ok_or(BadMessage::Missing)?;
    let [is_compressed, length @ ..] = *prefix;
    let length = u32::from_be_bytes(length) as usize;
    match is_compressed {
        0 if length <= max => rest.get(..length).ok_or(BadMessage::Missing),
        0 => Err(BadMessage::TooLong(max)),
        _ => Err(BadMessage::Compressed),
    }
}

/// Puts a message that is written here behind what is there.
#[inline]
pub fn put(buffer: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; PREFIX]);
    write(buffer);
    let length = u32::try_from(buffer.len() - start - PREFIX).expect("no answer is that long");
    buffer[start + 1..start + PREFIX].copy_from_slice(&length.to_be_bytes());
}

/// Reads a time-out: up to eight digits and a unit ("gRPC over HTTP2", Timeout).
pub fn parse_timeout(text: &str) -> Option<Duration> {
    let (unit_at, unit) = text.char_indices().last()?;
    let digits = &text[..unit_at];
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let value: u64 = digits.parse().ok()?;
    Some(match unit {
        'H' => Duration::from_secs(value * 3_600),
        'M' => Duration::from_secs(value * 60),
        'S' => Duration::from_secs(value),
        'm' => Duration::from_millis(value),
        'u' => Duration::from_micros(value),
        'n' => Duration::from_nanos(value),
        _ => return None,
    })
}

impl Diagnose for BadMessage {
    fn reason(&self) -> Reason {
        match self {
            Self::Missing | Self::Compressed | Self::Malformed => reason!("malformed_request"),
            Self::TooLong(limit) => reason!("body_too_large", limit),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_reads_in_every_unit_and_rubbish_is_none() {
        for (text, expected) in [
            ("1H", Duration::from_secs(3_600)),
            ("2M", Duration::from_secs(120)),
            ("3S", Duration::from_secs(3)),
            ("250m", Duration::from_millis(250)),
            ("99999999u", Duration::from_micros(99_999_999)),
            ("5n", Duration::from_nanos(5)),
        ] {
            assert_eq!(parse_timeout(text), Some(expected), "{text}");
        }
        for bad in ["", "m", "1", "123456789m", "-1m", "1x", "1é", "1.5S", "+1S"] {
            assert_eq!(parse_timeout(bad), None, "{bad}");
        }
    }

    #[test]
    fn messages_come_out_as_they_went_in_once_all_of_them_is_there() {
        let mut wire = Vec::new();
        put(&mut wire, |buffer| buffer.extend_from_slice(b"one"));
        put(&mut wire, |_| {});
        assert_eq!(first(&wire, 3), Ok(&b"one"[..]));
        assert_eq!(first(&wire[PREFIX + 3..], 3), Ok(&b""[..]));
        (0..PREFIX + 3).for_each(|cut| assert_eq!(first(&wire[..cut], 3), Err(BadMessage::Missing), "{cut}"));
        assert_eq!(first(&wire, 2), Err(BadMessage::TooLong(2)));
        assert_eq!(first(&[1, 0, 0, 0, 0], 2), Err(BadMessage::Compressed));
    }
}
