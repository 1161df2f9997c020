//! The gRPC wire format ("gRPC over HTTP2"): length-prefixed messages and the timeout header.

use std::time::Duration;

use dnc_core::base::failure::Failure;

/// The size of a message prefix in bytes: the compression flag and the length.
pub const PREFIX_LEN: usize = 5;

/// Why a request message could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
pub enum MessageError {
    /// The data ends before a complete message.
    ///
    /// Reference: The request cannot be parsed, or lacks a required part.
    #[error("the request has no message")]
    #[failure(kind = Invalid, code = "malformed_request")]
    Missing,
    #[error("the message is compressed, but the request has no grpc-encoding header")]
    // The gRPC compression specification requires INTERNAL.
    #[failure(kind = Internal, code = "malformed_request")]
    Compressed,
    /// The message exceeds this limit in bytes.
    ///
    /// Reference: The request body or gRPC message is larger than the limit in bytes.
    #[error("the message is longer than {0} bytes; check the size of phone_number or numbers, and of the IDs")]
    #[failure(kind = Invalid, code = "body_too_large", params(limit = _0))]
    TooLong(usize),
    /// The bytes do not decode as the method's request.
    #[error("the message is not a valid request for this method")]
    #[failure(kind = Invalid, code = "malformed_request")]
    Malformed,
}

/// Returns the first message in `data`, of at most `max` bytes. The next one starts at [`PREFIX_LEN`] plus its length.
#[inline]
pub fn first_message(data: &[u8], max: usize) -> Result<&[u8], MessageError> {
    let (prefix, rest) = data.split_first_chunk::<PREFIX_LEN>().ok_or(MessageError::Missing)?;
    let [is_compressed, length @ ..] = *prefix;
    let length = u32::from_be_bytes(length) as usize;
    match is_compressed {
        0 if length <= max => rest.get(..length).ok_or(MessageError::Missing),
        0 => Err(MessageError::TooLong(max)),
        _ => Err(MessageError::Compressed),
    }
}

/// Appends a length-prefixed message, whose content `write` appends.
#[inline]
pub fn write_message(buffer: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; PREFIX_LEN]);
    write(buffer);
    let length = u32::try_from(buffer.len() - start - PREFIX_LEN).expect("a message length fits in u32");
    buffer[start + 1..start + PREFIX_LEN].copy_from_slice(&length.to_be_bytes());
}

/// Parses a `grpc-timeout` value: up to 8 digits and a unit ("gRPC over HTTP2", Timeout).
pub fn parse_timeout(text: &str) -> Option<Duration> {
    let (unit_offset, unit) = text.char_indices().last()?;
    let digits = &text[..unit_offset];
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_timeout_units_and_rejects_invalid_values() {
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
    fn complete_messages_round_trip() {
        let mut wire = Vec::new();
        write_message(&mut wire, |buffer| buffer.extend_from_slice(b"one"));
        write_message(&mut wire, |_| {});
        assert_eq!(first_message(&wire, 3), Ok(&b"one"[..]));
        assert_eq!(first_message(&wire[PREFIX_LEN + 3..], 3), Ok(&b""[..]));
        (0..PREFIX_LEN + 3)
            .for_each(|cut| assert_eq!(first_message(&wire[..cut], 3), Err(MessageError::Missing), "{cut}"));
        assert_eq!(first_message(&wire, 2), Err(MessageError::TooLong(2)));
        assert_eq!(first_message(&[1, 0, 0, 0, 0], 2), Err(MessageError::Compressed));
    }
}
