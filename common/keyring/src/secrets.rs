//! Keys of providers, encrypted before they leave this process: AES-256-GCM under a key ([`Keyring`]) that the catalog never holds.
//!
//! The registry's id is the associated data, so that a sealed key put into another registry does not open there. What
//! is sealed is opened only where a list is fetched; it is never shown, and never logged.

use std::fmt;
use std::path::Path;

use aes_gcm::aead::Generate;
use aes_gcm::{Aes256Gcm, Key};
use dnc_core::ids::RegistryId;
use dnc_core::registry::SealedKey;
use zeroize::Zeroizing;

use crate::{BadKeyFile, Keyring};

/// The variable that holds the key where no file does.
pub const VARIABLE: &str = "DNC_SECRET_KEY";
/// Longest key of a provider, bytes.
pub const MAX_KEY: usize = 4_096;

/// What seals and opens keys of providers. Clones share it.
#[derive(Clone, Default)]
pub struct Secrets(Keyring);

/// Whose key is sealed.
pub trait Owner {
    /// Names them, so that nothing else that is ever sealed under the same key opens as theirs.
    fn associated(self) -> Vec<u8>;
}

/// Why there is no key to encrypt with.
#[derive(Debug, thiserror::Error)]
pub enum BadKey {
    /// The file cannot be read, or holds no key.
    #[error(transparent)]
    File(#[from] BadKeyFile),
    /// The variable holds no key.
    #[error("{VARIABLE} must contain 32 bytes, as 64 hexadecimal digits or in base64")]
    Variable,
}

/// Why a provider's key is not sealed or opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// This router has no key to encrypt with.
    #[error("this router has no secret key to encrypt credentials with: set secret_key_file or {VARIABLE}")]
    None,
    /// It was sealed under another key, for another registry, or changed since.
    #[error("cannot decrypt the stored key: it was encrypted with a different secret key; set it again")]
    Sealed,
    /// It is too long, or empty.
    #[error("the key must be 1 to {MAX_KEY} bytes")]
    Length,
}

/// A new key to encrypt with, as its file holds it.
pub fn random_secret_key() -> Zeroizing<String> {
    let key: Zeroizing<[u8; 32]> = Zeroizing::new(Key::<Aes256Gcm>::generate().into());
    Zeroizing::new(dnc_core::hex(key.as_slice()))
}

// === impl Secrets ===

impl From<Keyring> for Secrets {
    fn from(keys: Keyring) -> Self {
        Self(keys)
    }
}

impl Secrets {
    /// Reads the key from a file, or from the environment if the file's name is empty; without either there is none.
    pub fn load(file: &Path) -> Result<Secrets, BadKey> {
        if !file.as_os_str().is_empty() {
            return Ok(Secrets(Keyring::load(file)?));
        }
        match std::env::var(VARIABLE).map(Zeroizing::new) {
            Ok(text) if text.is_empty() => Ok(Secrets::default()),
            Ok(text) => Keyring::from_text(&text).map(Secrets).ok_or(BadKey::Variable),
            Err(std::env::VarError::NotPresent) => Ok(Secrets::default()),
            Err(std::env::VarError::NotUnicode(_)) => Err(BadKey::Variable),
        }
    }

    /// Whether keys can be sealed and opened.
    pub fn are_there(&self) -> bool {
        !self.0.is_empty()
    }

    /// Encrypts a key for its owner.
    pub fn seal(&self, owner: impl Owner, key: &str) -> Result<SealedKey, SecretError> {
        if !self.are_there() {
            return Err(SecretError::None);
        }
        if key.is_empty() || key.len() > MAX_KEY {
            return Err(SecretError::Length);
        }
        let sealed = self.0.seal(&owner.associated(), key.as_bytes()).ok_or(SecretError::Length)?;
        Ok(SealedKey { nonce: sealed.nonce, ciphertext: sealed.ciphertext })
    }

    /// The same key, sealed with the newest secret key. One that does not open here stays as it is.
    pub fn renew(&self, registry: RegistryId, sealed: SealedKey) -> SealedKey {
        if self.0.is_newest(&registry.associated(), sealed.nonce, &sealed.ciphertext) {
            return sealed;
        }
        self.open(registry, &sealed).and_then(|key| self.seal(registry, &key)).unwrap_or(sealed)
    }

    /// Decrypts an owner's key.
    pub fn open(&self, owner: impl Owner, sealed: &SealedKey) -> Result<String, SecretError> {
        if !self.are_there() {
            return Err(SecretError::None);
        }
        let opened = self.0.open(&owner.associated(), sealed.nonce, &sealed.ciphertext).ok_or(SecretError::Sealed)?;
        std::str::from_utf8(&opened).map(str::to_owned).map_err(|_| SecretError::Sealed)
    }
}

impl fmt::Debug for Secrets {
    /// Shows whether there is a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.are_there() { "Secrets(…)" } else { "Secrets(none)" })
    }
}

// === impl Owner ===

impl Owner for RegistryId {
    fn associated(self) -> Vec<u8> {
        [b"dnc/registry-key".as_slice(), &self.0.to_be_bytes()].concat()
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    /// Secrets under a key of the test's own.
    fn secrets(byte: u8) -> Secrets {
        Secrets(Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("a key"))
    }

    #[test]
    fn what_is_sealed_for_a_registry_opens_for_it_alone() {
        let secrets = secrets(7);
        let sealed = secrets.seal(RegistryId(1), "provider-key").expect("sealed");
        assert_eq!(secrets.open(RegistryId(1), &sealed).as_deref(), Ok("provider-key"));
        assert_eq!(secrets.open(RegistryId(2), &sealed), Err(SecretError::Sealed));
        assert_eq!(self::secrets(8).open(RegistryId(1), &sealed), Err(SecretError::Sealed));
    }

    #[test]
    fn a_key_is_sealed_anew_with_the_newest_secret_key_and_then_stays_so() {
        let both = Secrets(Keyring::from_text(&["08", "07"].map(|byte| byte.repeat(32)).join("\n")).expect("keys"));
        let old = secrets(7).seal(RegistryId(1), "provider-key").expect("sealed");
        let renewed = both.renew(RegistryId(1), old.clone());
        assert_eq!(secrets(8).open(RegistryId(1), &renewed).as_deref(), Ok("provider-key"));
        assert_eq!(both.renew(RegistryId(1), renewed.clone()), renewed);
        assert_eq!(secrets(9).renew(RegistryId(1), old.clone()), old, "it does not open there");
    }

    #[test]
    fn a_change_of_one_bit_is_found() {
        let secrets = secrets(7);
        let mut sealed = secrets.seal(RegistryId(1), "provider-key").expect("sealed");
        sealed.ciphertext[0] ^= 1;
        assert_eq!(secrets.open(RegistryId(1), &sealed), Err(SecretError::Sealed));
    }

    #[test]
    fn the_same_key_is_sealed_differently_each_time_and_never_in_clear() {
        let secrets = secrets(7);
        let (one, two) = (secrets.seal(RegistryId(1), "provider-key"), secrets.seal(RegistryId(1), "provider-key"));
        let (one, two) = (one.expect("sealed"), two.expect("sealed"));
        assert_ne!(one.nonce, two.nonce);
        assert_ne!(one.ciphertext, two.ciphertext);
        assert!(!one.ciphertext.windows(8).any(|part| b"provider-key".starts_with(part)));
        assert!(!format!("{one:?} {secrets:?}").contains("provider"));
    }

    #[test]
    fn without_a_secret_key_nothing_is_sealed() {
        let none = Secrets::default();
        assert_eq!(none.seal(RegistryId(1), "provider-key"), Err(SecretError::None));
        assert!(SecretError::None.to_string().contains("secret_key_file"));
    }

    #[test]
    fn a_key_file_is_read_in_both_forms_and_refused_in_others() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("key");
        let sealed = secrets(7).seal(RegistryId(1), "provider-key").expect("sealed");
        for text in [format!("{}\n", "07".repeat(32)), STANDARD.encode([7; 32])] {
            std::fs::write(&file, text).expect("written");
            let read = Secrets::load(&file).expect("a key");
            assert_eq!(read.open(RegistryId(1), &sealed).as_deref(), Ok("provider-key"));
        }
        for text in [String::new(), "07".repeat(31), "zz".repeat(32), STANDARD.encode([7; 31])] {
            std::fs::write(&file, &text).expect("written");
            let why = Secrets::load(&file).expect_err("no key");
            assert!(text.is_empty() || !why.to_string().contains(&text), "{why}");
        }
        assert!(matches!(Secrets::load(&folder.path().join("none")), Err(BadKey::File(BadKeyFile::Read(..)))));
    }
}
