//! Keys to encrypt with, which can be changed while what they have sealed is still there: the first one seals, all of them open.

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

/// Most bytes of a key file that are read: much more than its keys have.
const MAX_FILE: u64 = 64 << 10;

/// Tells keys apart, and tells nothing of what they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyName(pub [u8; 4]);

/// Several keys. Clones share them; by default there are none.
#[derive(Clone, Default)]
pub struct Keyring(Arc<[(KeyName, Aes256Gcm)]>);

/// What was encrypted.
pub struct Sealed {
    /// With which key.
    pub key: KeyName,
    /// Chosen by chance.
    pub nonce: [u8; 12],
    /// The message, and 16 bytes that hold it against its key.
    pub ciphertext: Vec<u8>,
}

/// A file without keys.
#[derive(Debug, thiserror::Error)]
pub enum BadKeyFile {
    /// It cannot be read.
    #[error("cannot read key file {}", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// Something else than keys stands in it, or nothing.
    #[error("key file {} must contain one 32-byte key per line, as 64 hexadecimal digits or in base64", .0.display())]
    Malformed(PathBuf),
}

// === impl KeyName ===

impl fmt::Display for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

// === impl Keyring ===

impl Keyring {
    /// Reads the keys of a file; none if it has no name. Blocks.
    pub fn load(file: &Path) -> Result<Keyring, BadKeyFile> {
        if file.as_os_str().is_empty() {
            return Ok(Keyring::default());
        }
        let text = read(file).map_err(|why| BadKeyFile::Read(file.into(), why))?;
        Keyring::from_text(&text).ok_or_else(|| BadKeyFile::Malformed(file.into()))
    }

    /// Reads keys of 32 bytes, hexadecimal or base64, one a line; there must be one at least.
    pub fn from_text(text: &str) -> Option<Keyring> {
        let keys: Arc<[_]> = text.split_whitespace().map(key).collect::<Option<_>>()?;
        (!keys.is_empty()).then_some(Keyring(keys))
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there is a key of this name.
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(known, _)| known.to_string() == name)
    }

    /// The key that seals.
    pub fn first(&self) -> Option<KeyName> {
        self.0.first().map(|(name, _)| *name)
    }

    /// Encrypts a message with the first key. It opens only as what it is said to be.
    pub fn seal(&self, what: &[u8], message: &[u8]) -> Option<Sealed> {
        let (key, cipher) = self.0.first()?;
        let nonce = Nonce::generate();
        let ciphertext = cipher.encrypt(&nonce, Payload { msg: message, aad: what }).ok()?;
        Some(Sealed { key: *key, nonce: nonce.into(), ciphertext })
    }

    /// Whether it is the first key that has sealed a message.
    pub fn is_newest(&self, what: &[u8], nonce: [u8; 12], ciphertext: &[u8]) -> bool {
        let payload = Payload { msg: ciphertext, aad: what };
        self.0.first().is_some_and(|(_, cipher)| cipher.decrypt(&Nonce::from(nonce), payload).is_ok())
    }

    /// Decrypts a message, with whichever key opens it.
    pub fn open(&self, what: &[u8], nonce: [u8; 12], ciphertext: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let payload = || Payload { msg: ciphertext, aad: what };
        let opened = self.0.iter().find_map(|(_, cipher)| cipher.decrypt(&Nonce::from(nonce), payload()).ok());
        opened.map(Zeroizing::new)
    }
}

impl fmt::Debug for Keyring {
    /// Shows the names of the keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}

fn key(text: &str) -> Option<(KeyName, Aes256Gcm)> {
    let bytes = Zeroizing::new(match text.len() {
        64 => unhex(text)?,
        _ => STANDARD.decode(text).ok()?,
    });
    // Takes 32 bytes and no others.
    let cipher = Aes256Gcm::new_from_slice(&bytes).ok()?;
    let named = Sha256::new_with_prefix(b"dnc/key-name\0").chain_update(&*bytes).finalize();
    Some((KeyName(*named.first_chunk()?), cipher))
}

fn read(file: &Path) -> std::io::Result<Zeroizing<String>> {
    use std::io::Read;
    let mut text = Zeroizing::new(String::new());
    std::fs::File::open(file)?.take(MAX_FILE).read_to_string(&mut text)?;
    Ok(text)
}

fn unhex(text: &str) -> Option<Vec<u8>> {
    let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
    digits.chunks(2).map(|pair| u8::try_from(pair[0] * 16 + pair.get(1)?).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_key_seals_and_every_key_opens_what_it_has_sealed() {
        let (old, new) = ("07".repeat(32), STANDARD.encode([8; 32]));
        let before = Keyring::from_text(&old).expect("a key");
        let sealed = before.seal(b"x", b"message").expect("sealed");
        let after = Keyring::from_text(&format!("{new}\n{old}\n")).expect("keys");
        assert_eq!(after.open(b"x", sealed.nonce, &sealed.ciphertext).as_deref(), Some(&b"message".to_vec()));
        assert!(after.open(b"y", sealed.nonce, &sealed.ciphertext).is_none(), "as something else");
        let renewed = after.seal(b"x", b"message").expect("sealed");
        assert!(renewed.key != sealed.key && after.first() == Some(renewed.key));
        assert!(before.open(b"x", renewed.nonce, &renewed.ciphertext).is_none());
        assert!(after.has(&sealed.key.to_string()) && !before.has(&renewed.key.to_string()));
        assert!(!format!("{after:?}").contains("0707"));
    }
}
