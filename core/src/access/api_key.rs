//! The text of an API key: `dnck_`, 30 random characters and six that check them. Secret scanners find it, a typing error is
//! refused before anything is looked up, and a double click selects all of it.

use std::fmt;
use std::str::FromStr;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::KeyId;

const PREFIX: &str = "dnck_";
const LETTERS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/// Random characters: 178 bits.
const RANDOM: usize = 30;
/// Characters that 32 bits of checksum take.
const CHECK: usize = 6;
const LENGTH: usize = PREFIX.len() + RANDOM + CHECK;
/// Sets digests of keys apart from whatever else is named under the cluster's key.
const DOMAIN: &[u8] = b"dnc api key ";

/// An API key. Only [`ApiKey::expose`] shows it.
#[derive(Clone, PartialEq, Eq)]
pub struct ApiKey(String);

/// A text that is no API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadApiKey {
    /// Another form.
    #[error("invalid API key: expected dnck_ followed by {} letters and digits", RANDOM + CHECK)]
    Form,
    /// The last characters do not fit the others.
    #[error("invalid API key checksum: check the key for typos")]
    Checksum,
}

// === impl ApiKey ===

impl ApiKey {
    /// A key made of these random bytes, of which there must be enough.
    pub fn from_random(bytes: impl Iterator<Item = u8>) -> ApiKey {
        // Above the last multiple of 62 some characters would be likelier than others.
        let random = bytes.filter(|byte| *byte < 248).map(|byte| LETTERS[usize::from(byte % 62)]);
        let random: Vec<u8> = random.take(RANDOM).collect();
        assert_eq!(random.len(), RANDOM, "the random bytes ended");
        let text = random.iter().copied().chain(checksum(&random)).map(char::from);
        ApiKey(PREFIX.chars().chain(text).collect())
    }

    /// The key itself.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// How the catalog knows it: HMAC-SHA256 under the cluster's key. A random text of 178 bits needs nothing slower.
    pub fn digest(&self, cluster_key: &[u8; 32]) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(cluster_key).expect("HMAC takes keys of any length");
        mac.update(DOMAIN);
        mac.update(self.0.as_bytes());
        mac.finalize().into_bytes().into()
    }

    /// The public id of the key with this digest.
    pub fn id(digest: &[u8; 32]) -> KeyId {
        let (first, _) = digest.split_first_chunk().expect("32 bytes are more than 8");
        KeyId(u64::from_be_bytes(*first))
    }
}

impl FromStr for ApiKey {
    type Err = BadApiKey;

    fn from_str(text: &str) -> Result<ApiKey, BadApiKey> {
        let body = text.strip_prefix(PREFIX).ok_or(BadApiKey::Form)?.as_bytes();
        if text.len() != LENGTH || !body.iter().all(u8::is_ascii_alphanumeric) {
            return Err(BadApiKey::Form);
        }
        let (random, check) = body.split_at(RANDOM);
        if check != checksum(random) {
            return Err(BadApiKey::Checksum);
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
fn checksum(bytes: &[u8]) -> [u8; CHECK] {
    let mut crc = u32::MAX;
    for byte in bytes {
        crc ^= u32::from(*byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0xedb8_8320 } else { crc >> 1 };
        }
    }
    let mut left = !crc;
    let mut text = [0; CHECK];
    for place in text.iter_mut().rev() {
        *place = LETTERS[(left % 62) as usize];
        left /= 62;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_reads_as_it_was_made_and_no_mistyped_one_does() {
        let key = ApiKey::from_random((0..=255).rev());
        let text = key.expose();
        assert_eq!((text.len(), text.parse()), (41, Ok(key.clone())));
        for at in PREFIX.len()..text.len() {
            let mut typed = text.to_owned().into_bytes();
            typed[at] = if typed[at] == b'x' { b'y' } else { b'x' };
            let typed = String::from_utf8(typed).expect("ASCII");
            assert_eq!(typed.parse::<ApiKey>(), Err(BadApiKey::Checksum), "at {at}");
        }
        for other in ["", "dnck_", &text[1..], &format!("{text}0"), &text.replace("dnck", "dncj")] {
            assert_eq!(other.parse::<ApiKey>(), Err(BadApiKey::Form));
        }
    }

    #[test]
    fn the_checksum_is_the_common_one() {
        // 0xcbf43926, as every CRC-32 says of these digits.
        let mut value = 0_u64;
        for letter in checksum(b"123456789") {
            value = value * 62 + LETTERS.iter().position(|known| *known == letter).expect("a letter") as u64;
        }
        assert_eq!(value, 0xcbf4_3926);
    }

    #[test]
    fn nothing_but_the_key_itself_shows_it() {
        let key = ApiKey::from_random(0..=255);
        assert_eq!(format!("{key:?}"), "ApiKey(…)");
        assert_ne!(key.digest(&[1; 32]), key.digest(&[2; 32]));
    }
}
