//! Encrypts (seals) credentials, such as a list provider's, before they leave this process, with AES-256-GCM and a
//! secret key ([`Keyring`]) that is never stored in the catalog. The API calls such a credential a "key".
//!
//! The ID of the owner, such as a registry, is the associated data, so a credential that is copied to another owner
//! cannot be decrypted there. A credential must never be displayed or logged.

use std::fmt;
use std::path::Path;

use aes_gcm::aead::Generate;
use aes_gcm::{Aes256Gcm, Key};
use dnc_core::base::ids::RegistryId;
use dnc_core::registry::SealedKey;
use zeroize::Zeroizing;

use crate::{KeyFileError, Keyring};

/// The environment variable that contains the secret key if no key file is configured.
pub const SECRET_KEY_ENV: &str = "DNC_SECRET_KEY";
/// The maximum length of a provider's credential.
pub const MAX_KEY_BYTES: usize = 4_096;

/// Encrypts and decrypts providers' credentials. Clones share the keys.
#[derive(Clone, Default)]
pub struct Secrets(Keyring);

/// The resource that an encrypted credential belongs to.
pub trait SecretOwner {
    /// Uniquely identifies the owner, so that no other ciphertext under the same key decrypts as its credential.
    fn associated_data(self) -> Vec<u8>;
}

/// Why the secret key could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum SecretKeyError {
    /// The file cannot be read, or contains no valid key.
    #[error(transparent)]
    File(#[from] KeyFileError),
    /// The environment variable contains no valid key.
    #[error("{SECRET_KEY_ENV} must contain 32 bytes, as 64 hexadecimal digits or in base64")]
    EnvVar,
}

/// Why a credential could not be encrypted or decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    #[error("this router has no secret key to encrypt credentials with: set secret_key_file or {SECRET_KEY_ENV}")]
    NoSecretKey,
    /// The credential was encrypted with another key or for another registry, or has been modified.
    #[error("cannot decrypt the stored key: it was encrypted with a different secret key; set it again")]
    Undecryptable,
    /// The credential is empty or too long.
    #[error("the key must be 1 to {MAX_KEY_BYTES} bytes")]
    InvalidLength,
}

/// Generates a secret key in the format of a key file.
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
    /// Loads the secret key from a file, or from the environment if the path is empty. Without either, the result has
    /// no key.
    pub fn load(file: &Path) -> Result<Secrets, SecretKeyError> {
        if !file.as_os_str().is_empty() {
            return Ok(Secrets(Keyring::load(file)?));
        }
        match std::env::var(SECRET_KEY_ENV).map(Zeroizing::new) {
            Ok(text) if text.is_empty() => Ok(Secrets::default()),
            Ok(text) => Keyring::from_text(&text).map(Secrets).ok_or(SecretKeyError::EnvVar),
            Err(std::env::VarError::NotPresent) => Ok(Secrets::default()),
            Err(std::env::VarError::NotUnicode(_)) => Err(SecretKeyError::EnvVar),
        }
    }

    pub fn has_key(&self) -> bool {
        !self.0.is_empty()
    }

    /// Encrypts a credential for its owner.
    pub fn seal(&self, owner: impl SecretOwner, credential: &str) -> Result<SealedKey, SecretError> {
        if !self.has_key() {
            return Err(SecretError::NoSecretKey);
        }
        if credential.is_empty() || credential.len() > MAX_KEY_BYTES {
            return Err(SecretError::InvalidLength);
        }
        let sealed = self.0.seal(&owner.associated_data(), credential.as_bytes()).ok_or(SecretError::InvalidLength)?;
        Ok(SealedKey { nonce: sealed.nonce, ciphertext: sealed.ciphertext })
    }

    /// Re-encrypts a credential with the newest secret key. Returns it unchanged if it cannot be decrypted.
    pub fn reencrypt(&self, registry: RegistryId, sealed: SealedKey) -> SealedKey {
        if self.0.uses_newest_key(&registry.associated_data(), sealed.nonce, &sealed.ciphertext) {
            return sealed;
        }
        self.open(registry, &sealed).and_then(|credential| self.seal(registry, &credential)).unwrap_or(sealed)
    }

    /// Decrypts an owner's credential.
    pub fn open(&self, owner: impl SecretOwner, sealed: &SealedKey) -> Result<String, SecretError> {
        if !self.has_key() {
            return Err(SecretError::NoSecretKey);
        }
        let plaintext = self
            .0
            .open(&owner.associated_data(), sealed.nonce, &sealed.ciphertext)
            .ok_or(SecretError::Undecryptable)?;
        std::str::from_utf8(&plaintext).map(str::to_owned).map_err(|_| SecretError::Undecryptable)
    }
}

impl fmt::Debug for Secrets {
    /// Shows whether there is a key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.has_key() { "Secrets(…)" } else { "Secrets(none)" })
    }
}

// === impl SecretOwner ===

impl SecretOwner for RegistryId {
    fn associated_data(self) -> Vec<u8> {
        [b"dnc/registry-key".as_slice(), &self.0.to_be_bytes()].concat()
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    /// Secrets whose key is `byte` repeated.
    fn secrets(byte: u8) -> Secrets {
        Secrets(Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("a key"))
    }

    #[test]
    fn credential_decrypts_only_for_its_registry() {
        let secrets = secrets(7);
        let sealed = secrets.seal(RegistryId(1), "provider-key").expect("encryption should succeed");
        assert_eq!(secrets.open(RegistryId(1), &sealed).as_deref(), Ok("provider-key"));
        assert_eq!(secrets.open(RegistryId(2), &sealed), Err(SecretError::Undecryptable));
        assert_eq!(self::secrets(8).open(RegistryId(1), &sealed), Err(SecretError::Undecryptable));
    }

    #[test]
    fn reencrypt_uses_newest_key_and_is_idempotent() {
        let both = Secrets(Keyring::from_text(&["08", "07"].map(|byte| byte.repeat(32)).join("\n")).expect("keys"));
        let old = secrets(7).seal(RegistryId(1), "provider-key").expect("encryption should succeed");
        let reencrypted = both.reencrypt(RegistryId(1), old.clone());
        assert_eq!(secrets(8).open(RegistryId(1), &reencrypted).as_deref(), Ok("provider-key"));
        assert_eq!(both.reencrypt(RegistryId(1), reencrypted.clone()), reencrypted);
        assert_eq!(
            secrets(9).reencrypt(RegistryId(1), old.clone()),
            old,
            "an undecryptable credential should be unchanged"
        );
    }

    #[test]
    fn bit_flip_is_detected() {
        let secrets = secrets(7);
        let mut sealed = secrets.seal(RegistryId(1), "provider-key").expect("encryption should succeed");
        sealed.ciphertext[0] ^= 1;
        assert_eq!(secrets.open(RegistryId(1), &sealed), Err(SecretError::Undecryptable));
    }

    #[test]
    fn encryption_is_randomized_and_hides_plaintext() {
        let secrets = secrets(7);
        let (first, second) =
            (secrets.seal(RegistryId(1), "provider-key"), secrets.seal(RegistryId(1), "provider-key"));
        let (first, second) = (first.expect("encryption should succeed"), second.expect("encryption should succeed"));
        assert_ne!(first.nonce, second.nonce);
        assert_ne!(first.ciphertext, second.ciphertext);
        assert!(!first.ciphertext.windows(8).any(|part| b"provider-key".starts_with(part)));
        assert!(!format!("{first:?} {secrets:?}").contains("provider"));
    }

    #[test]
    fn encryption_requires_a_secret_key() {
        let keyless = Secrets::default();
        assert_eq!(keyless.seal(RegistryId(1), "provider-key"), Err(SecretError::NoSecretKey));
        assert!(SecretError::NoSecretKey.to_string().contains("secret_key_file"));
    }

    #[test]
    fn key_file_accepts_only_hex_or_base64() {
        let dir = tempfile::tempdir().expect("a temp dir");
        let file = dir.path().join("key");
        let sealed = secrets(7).seal(RegistryId(1), "provider-key").expect("encryption should succeed");
        for text in [format!("{}\n", "07".repeat(32)), STANDARD.encode([7; 32])] {
            std::fs::write(&file, text).expect("the key file should be writable");
            let loaded = Secrets::load(&file).expect("a key");
            assert_eq!(loaded.open(RegistryId(1), &sealed).as_deref(), Ok("provider-key"));
        }
        for text in [String::new(), "07".repeat(31), "zz".repeat(32), STANDARD.encode([7; 31])] {
            std::fs::write(&file, &text).expect("the key file should be writable");
            let error = Secrets::load(&file).expect_err("the key should be rejected");
            assert!(text.is_empty() || !error.to_string().contains(&text), "{error}");
        }
        assert!(matches!(Secrets::load(&dir.path().join("none")), Err(SecretKeyError::File(KeyFileError::Read(..)))));
    }
}
