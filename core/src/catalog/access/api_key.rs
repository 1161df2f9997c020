//! The API key format: `dnck_`, 30 random characters and a 6-character checksum. With this format, secret scanners can
//! detect a key, a typo is rejected before any lookup, and a double click selects the whole key.

use std::fmt;
use std::str::FromStr;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::KeyId;

const PREFIX: &str = "dnck_";
const ALPHABET: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// 30 base-62 characters give 178 bits of entropy.
const RANDOM_LEN: usize = 30;
/// A 32-bit checksum takes 6 base-62 characters.
const CHECKSUM_LEN: usize = 6;
const KEY_LEN: usize = PREFIX.len() + RANDOM_LEN + CHECKSUM_LEN;
/// Domain separation from other HMACs computed with the cluster key.
const HMAC_DOMAIN: &[u8] = b"dnc api key ";

/// A secret API key. Only [`ApiKey::expose`] reveals its value.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey(String);

/// The string is not a valid API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseApiKeyError {
    /// The prefix, length or character set is wrong.
    #[error("invalid API key: expected dnck_ followed by {} letters and digits", RANDOM_LEN + CHECKSUM_LEN)]
    Format,
    /// The checksum does not match the random characters.
    #[error("invalid API key checksum: check the key for typos")]
    Checksum,
}

// === impl ApiKey ===

impl ApiKey {
    /// Creates a key from random bytes. Panics if `bytes` runs out.
    pub fn from_random(bytes: impl Iterator<Item = u8>) -> ApiKey {
        // Skip bytes from 248 (4 * 62) up, to avoid modulo bias.
        let random = bytes.filter(|byte| *byte < 248).map(|byte| ALPHABET[usize::from(byte % 62)]);
        let random: Vec<u8> = random.take(RANDOM_LEN).collect();
        assert_eq!(random.len(), RANDOM_LEN, "not enough random bytes");
        let text = random.iter().copied().chain(checksum(&random)).map(char::from);
        ApiKey(PREFIX.chars().chain(text).collect())
    }

    /// Returns the secret in plaintext.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// The digest that the catalog stores: HMAC-SHA256 with the cluster key. A secret with 178 random bits does not
    /// need a slow hash.
    pub fn digest(&self, cluster_key: &[u8; 32]) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(cluster_key).expect("HMAC takes keys of any length");
        mac.update(HMAC_DOMAIN);
        mac.update(self.0.as_bytes());
        mac.finalize().into_bytes().into()
    }

    /// The public ID of the key with this digest: its first 8 bytes.
    pub fn id(digest: &[u8; 32]) -> KeyId {
        let (first, _) = digest.split_first_chunk().expect("32 bytes are more than 8");
        KeyId(u64::from_be_bytes(*first))
    }
}

impl FromStr for ApiKey {
    type Err = ParseApiKeyError;

    fn from_str(text: &str) -> Result<ApiKey, ParseApiKeyError> {
        let body = text.strip_prefix(PREFIX).ok_or(ParseApiKeyError::Format)?.as_bytes();
        if text.len() != KEY_LEN || !body.iter().all(u8::is_ascii_alphanumeric) {
            return Err(ParseApiKeyError::Format);
        }
        let (random, suffix) = body.split_at(RANDOM_LEN);
        if suffix != checksum(random) {
            return Err(ParseApiKeyError::Checksum);
        }
        Ok(ApiKey(text.into()))
    }
}

impl fmt::Debug for ApiKey {
    /// Hides the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}

/// CRC-32 (IEEE 802.3) in base 62.
fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_LEN] {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0xedb8_8320 } else { crc >> 1 };
        }
    }
    let mut remaining = !crc;
    let mut text = [0; CHECKSUM_LEN];
    for digit in text.iter_mut().rev() {
        *digit = ALPHABET[(remaining % 62) as usize];
        remaining /= 62;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_round_trips_and_typos_are_rejected() {
        let key = ApiKey::from_random((0..=255).rev());
        let text = key.expose();
        assert_eq!((text.len(), text.parse()), (41, Ok(key.clone())));
        for index in PREFIX.len()..text.len() {
            let mut mistyped = text.to_owned().into_bytes();
            mistyped[index] = if mistyped[index] == b'x' { b'y' } else { b'x' };
            let mistyped = String::from_utf8(mistyped).expect("ASCII");
            assert_eq!(mistyped.parse::<ApiKey>(), Err(ParseApiKeyError::Checksum), "at {index}");
        }
        for malformed in ["", "dnck_", &text[1..], &format!("{text}0"), &text.replace("dnck", "dncj")] {
            assert_eq!(malformed.parse::<ApiKey>(), Err(ParseApiKeyError::Format));
        }
    }

    #[test]
    fn checksum_is_standard_crc32() {
        // 0xcbf43926 is the standard CRC-32 check value for this input.
        let mut value = 0_u64;
        for digit in checksum(b"123456789") {
            value =
                value * 62 + ALPHABET.iter().position(|candidate| *candidate == digit).expect("a base-62 digit") as u64;
        }
        assert_eq!(value, 0xcbf4_3926);
    }

    #[test]
    fn debug_is_redacted_and_digest_is_keyed() {
        let key = ApiKey::from_random(0..=255);
        assert_eq!(format!("{key:?}"), "ApiKey(…)");
        assert_ne!(key.digest(&[1; 32]), key.digest(&[2; 32]));
    }
}
