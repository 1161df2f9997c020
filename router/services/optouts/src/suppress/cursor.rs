//! Pagination cursors, which are opaque to clients and valid only for the search that returned them.
//!
//! A cursor contains the sort key of the last entry, which shards trust as the position to resume from. It is therefore
//! authenticated, together with the search parameters, by an HMAC under the cluster's key.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use dnc_core::base::failure::InvalidField;

/// The length of the truncated HMAC.
const TAG_BYTES: usize = 16;

/// The maximum length of an encoded cursor.
const MAX_CHARS: usize = 16_384;

/// The position at which a search resumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cursor {
    /// The index of the current number range. A prefix search can have several ranges.
    pub range_index: u8,
    /// The sort key of the last entry returned.
    pub sort_key: Vec<u8>,
}

// === impl Cursor ===

impl Cursor {
    /// Encodes and signs the cursor for `search`. All routers in the cluster have the same `key`.
    pub fn encode(&self, key: &[u8; 32], search: &[u8]) -> String {
        let mut bytes = tag(key, search, self.range_index, &self.sort_key).to_vec();
        bytes.push(self.range_index);
        bytes.extend_from_slice(&self.sort_key);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Verifies and decodes the output of [`Cursor::encode`] for the same search.
    pub fn decode(text: &str, key: &[u8; 32], search: &[u8]) -> Result<Cursor, InvalidField> {
        let invalid = || InvalidField::new("cursor", "must be a cursor returned by the same search");
        if text.len() > MAX_CHARS {
            return Err(invalid());
        }
        let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid())?;
        let (received_tag, rest) = bytes.split_at_checked(TAG_BYTES).ok_or_else(invalid)?;
        let (range_index, sort_key) = rest.split_first().ok_or_else(invalid)?;
        mac(key, search, *range_index, sort_key).verify_truncated_left(received_tag).map_err(|_| invalid())?;
        Ok(Cursor { range_index: *range_index, sort_key: sort_key.to_vec() })
    }
}

fn tag(key: &[u8; 32], search: &[u8], range_index: u8, sort_key: &[u8]) -> [u8; TAG_BYTES] {
    let full = mac(key, search, range_index, sort_key).finalize().into_bytes();
    let mut tag = [0; TAG_BYTES];
    tag.copy_from_slice(&full[..TAG_BYTES]);
    tag
}

fn mac(key: &[u8; 32], search: &[u8], range_index: u8, sort_key: &[u8]) -> Hmac<Sha256> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(b"search cursor 1");
    mac.update(&(search.len() as u64).to_be_bytes());
    mac.update(search);
    mac.update(&[range_index]);
    mac.update(sort_key);
    mac
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_decodes_only_with_the_same_search_and_key() {
        let cursor = Cursor { range_index: 3, sort_key: vec![1, 2, 3] };
        let (key, other) = ([1; 32], [2; 32]);
        let text = cursor.encode(&key, b"search");
        assert_eq!(Cursor::decode(&text, &key, b"search"), Ok(cursor));
        assert!(Cursor::decode(&text, &key, b"searching").is_err());
        assert!(Cursor::decode(&text, &other, b"search").is_err());
    }

    #[test]
    fn tampered_cursor_is_rejected() {
        let (key, cursor) = ([1; 32], Cursor { range_index: 0, sort_key: vec![9; 20] });
        let text = cursor.encode(&key, b"s");
        for index in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[index] = if changed[index] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(changed).expect("ASCII");
            assert!(Cursor::decode(&changed, &key, b"s").is_err(), "at {index}");
        }
        for invalid in ["", "?", "AAAA", &"A".repeat(MAX_CHARS + 1)] {
            assert!(Cursor::decode(invalid, &key, b"s").is_err());
        }
    }
}
