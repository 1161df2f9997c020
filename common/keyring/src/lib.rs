//! Encryption keys with rotation: the first key encrypts (seals) new data, and every key can decrypt (open) existing
//! data.

pub mod api_key;
pub mod seal;
pub mod secrets;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aes_gcm::aead::{Aead, Generate, KeyInit, Payload};
use aes_gcm::{Aes256Gcm, Nonce};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// Read limit for a key file; far more than its keys need.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// A short hash that identifies a key without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyFingerprint(pub [u8; 4]);

/// An ordered list of keys, empty by default. Clones share the keys.
#[derive(Clone, Default)]
pub struct Keyring(Arc<[(KeyFingerprint, Aes256Gcm)]>);

/// An encrypted message.
pub struct SealedMessage {
    /// The key that encrypted the message.
    pub key_name: KeyFingerprint,
    /// A random nonce.
    pub nonce: [u8; 12],
    /// The encrypted bytes, followed by the 16-byte authentication tag.
    pub ciphertext: Vec<u8>,
}

/// Why a key file could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    #[error("cannot read key file {}", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// The file is empty or contains something other than keys.
    #[error("key file {} must contain one 32-byte key per line, as 64 hexadecimal digits or in base64", .0.display())]
    Malformed(PathBuf),
}

// === impl KeyFingerprint ===

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

// === impl Keyring ===

impl Keyring {
    /// Loads the keys from a file, with blocking I/O. An empty path gives an empty keyring.
    pub fn load(file: &Path) -> Result<Keyring, KeyFileError> {
        if file.as_os_str().is_empty() {
            return Ok(Keyring::default());
        }
        let text = read(file).map_err(|error| KeyFileError::Read(file.into(), error))?;
        Keyring::from_text(&text).ok_or_else(|| KeyFileError::Malformed(file.into()))
    }

    /// Parses 32-byte keys in hexadecimal or base64, one per line. Returns `None` if a key is invalid or there are no
    /// keys.
    pub fn from_text(text: &str) -> Option<Keyring> {
        let keys: Arc<[_]> = text.split_whitespace().map(parse_key).collect::<Option<_>>()?;
        (!keys.is_empty()).then_some(Keyring(keys))
    }

    /// Whether the keyring has no keys.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there is a key of this name.
    pub fn has_key(&self, name: &str) -> bool {
        self.0.iter().any(|(key_name, _)| key_name.to_string() == name)
    }

    /// The name of the first key, which encrypts new data.
    pub fn newest_key_name(&self) -> Option<KeyFingerprint> {
        self.0.first().map(|(name, _)| *name)
    }

    /// Encrypts a message with the first key, or returns `None` if there is none. Decryption requires the same
    /// associated data, `aad`.
    pub fn seal(&self, aad: &[u8], message: &[u8]) -> Option<SealedMessage> {
        let (key_name, cipher) = self.0.first()?;
        let nonce = Nonce::generate();
        let ciphertext = cipher.encrypt(&nonce, Payload { msg: message, aad }).ok()?;
        Some(SealedMessage { key_name: *key_name, nonce: nonce.into(), ciphertext })
    }

    /// Whether the message was encrypted with the first key.
    pub fn uses_newest_key(&self, aad: &[u8], nonce: [u8; 12], ciphertext: &[u8]) -> bool {
        let payload = Payload { msg: ciphertext, aad };
        self.0.first().is_some_and(|(_, cipher)| cipher.decrypt(&Nonce::from(nonce), payload).is_ok())
    }

    /// Decrypts a message by trying each key. Returns `None` if none of them works.
    pub fn open(&self, aad: &[u8], nonce: [u8; 12], ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let payload = || Payload { msg: ciphertext, aad };
        let plaintext = self.0.iter().find_map(|(_, cipher)| cipher.decrypt(&Nonce::from(nonce), payload()).ok());
        plaintext.map(Zeroizing::new)
    }
}

impl fmt::Debug for Keyring {
    /// Shows the names of the keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

fn parse_key(text: &str) -> Option<(KeyFingerprint, Aes256Gcm)> {
    let bytes = Zeroizing::new(match text.len() {
        64 => decode_hex(text)?,
        _ => STANDARD.decode(text).ok()?,
    });
    // Fails unless the key is exactly 32 bytes.
    let cipher = Aes256Gcm::new_from_slice(&bytes).ok()?;
    let digest = Sha256::new_with_prefix(b"dnc/key-name\0").chain_update(&*bytes).finalize();
    Some((KeyFingerprint(*digest.first_chunk()?), cipher))
}

fn read(file: &Path) -> std::io::Result<Zeroizing<String>> {
    use std::io::Read;
    let mut text = Zeroizing::new(String::new());
    std::fs::File::open(file)?.take(MAX_FILE_BYTES).read_to_string(&mut text)?;
    Ok(text)
}

fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| u8::try_from(pair[0] * 16 + pair.get(1)?).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_key_encrypts_and_every_key_decrypts() {
        let (old, new) = ("07".repeat(32), STANDARD.encode([8; 32]));
        let before = Keyring::from_text(&old).expect("a key");
        let sealed = before.seal(b"x", b"message").expect("encryption should succeed");
        let after = Keyring::from_text(&format!("{new}\n{old}\n")).expect("keys");
        assert_eq!(after.open(b"x", sealed.nonce, &sealed.ciphertext).as_deref(), Some(&b"message".to_vec()));
        assert!(after.open(b"y", sealed.nonce, &sealed.ciphertext).is_none(), "different associated data");
        let renewed = after.seal(b"x", b"message").expect("encryption should succeed");
        assert!(renewed.key_name != sealed.key_name && after.newest_key_name() == Some(renewed.key_name));
        assert!(before.open(b"x", renewed.nonce, &renewed.ciphertext).is_none());
        assert!(after.has_key(&sealed.key_name.to_string()) && !before.has_key(&renewed.key_name.to_string()));
        assert!(!format!("{after:?}").contains("0707"));
    }
}
