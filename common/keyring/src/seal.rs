//! Streaming encryption of backup and export files. Each file has its own key, which is stored in the file's header,
//! encrypted with a key from the router's keyring.
//!
//! A file is encrypted in chunks. Each chunk authenticates its index and whether it is the last one, so no chunk can be
//! modified, reordered or dropped. Per-file keys allow counter nonces, instead of relying on billions of random nonces
//! not to collide.

use aes_gcm::aead::{Aead, Generate, KeyInit, Payload};
use aes_gcm::{Aes256Gcm, Key, Nonce};
use zeroize::Zeroizing;

use crate::{KeyFingerprint, Keyring};

/// The first bytes of an encrypted file.
pub const MAGIC: &[u8; 8] = b"dncseal1";
/// Plaintext bytes per chunk. Encryption adds [`TAG_BYTES`] to each.
const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: usize = 16;
/// The header: the magic, the name of the router's key, the nonce and the encrypted file key.
const HEADER_BYTES: usize = MAGIC.len() + 4 + 12 + 32 + TAG_BYTES;

/// How many leading bytes of a file [`key_name`] needs.
pub const KEY_NAME_END: usize = MAGIC.len() + 4;

/// The name of the key that a file is encrypted with, from its first bytes; `None` if it is not encrypted.
pub fn key_name(start: &[u8]) -> Option<String> {
    Some(KeyFingerprint(*start.strip_prefix(MAGIC.as_slice())?.first_chunk()?).to_string())
}

/// Encrypts a file as it is written.
pub struct Encryptor {
    chunk_cipher: ChunkCipher,
    buffer: Vec<u8>,
}

/// Decrypts a file as it is read.
pub struct Decryptor {
    keys: Keyring,
    path: String,
    /// `None` until the header has been read.
    chunk_cipher: Option<ChunkCipher>,
    buffer: Vec<u8>,
}

/// The file was modified, or was encrypted with a key that is not in the keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecryptError;

struct ChunkCipher {
    cipher: Aes256Gcm,
    next_index: u64,
}

// === impl ChunkCipher ===

impl ChunkCipher {
    fn next_nonce(&mut self) -> Nonce<aes_gcm::aead::consts::U12> {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.next_index.to_be_bytes());
        self.next_index += 1;
        nonce.into()
    }

    fn encrypt(&mut self, chunk: &[u8], is_last: bool) -> Vec<u8> {
        let nonce = self.next_nonce();
        let payload = Payload { msg: chunk, aad: &[u8::from(is_last)] };
        self.cipher.encrypt(&nonce, payload).expect("a chunk is far below the cipher's size limit")
    }

    fn decrypt(&mut self, chunk: &[u8], is_last: bool) -> Result<Vec<u8>, DecryptError> {
        let nonce = self.next_nonce();
        self.cipher.decrypt(&nonce, Payload { msg: chunk, aad: &[u8::from(is_last)] }).map_err(|_| DecryptError)
    }
}

// === impl Encryptor ===

impl Encryptor {
    /// Starts a file. Returns the encryptor and the header to write first, or `None` if the keyring is empty.
    pub fn start(keys: &Keyring, path: &str) -> Option<(Encryptor, Vec<u8>)> {
        let key: Zeroizing<[u8; 32]> = Zeroizing::new(Key::<Aes256Gcm>::generate().into());
        let wrapped_key = keys.seal(&associated_data(path), key.as_slice())?;
        let header = [MAGIC.as_slice(), &wrapped_key.key_name.0, &wrapped_key.nonce, &wrapped_key.ciphertext].concat();
        let chunk_cipher = ChunkCipher { cipher: Aes256Gcm::new_from_slice(key.as_slice()).ok()?, next_index: 0 };
        Some((Encryptor { chunk_cipher, buffer: Vec::new() }, header))
    }

    /// Buffers plaintext, and returns the ciphertext that is ready to be written.
    pub fn encrypt(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.buffer.extend_from_slice(bytes);
        let mut ciphertext = Vec::with_capacity(self.buffer.len() + TAG_BYTES * (1 + self.buffer.len() / CHUNK_BYTES));
        let mut consumed = 0;
        // Hold back one chunk, because it may be the last.
        while self.buffer.len() - consumed > CHUNK_BYTES {
            ciphertext.extend(self.chunk_cipher.encrypt(&self.buffer[consumed..consumed + CHUNK_BYTES], false));
            consumed += CHUNK_BYTES;
        }
        self.buffer.drain(..consumed);
        ciphertext
    }

    /// Encrypts the last chunk.
    pub fn finish(mut self) -> Vec<u8> {
        self.chunk_cipher.encrypt(&self.buffer, /* is_last */ true)
    }
}

// === impl Decryptor ===

impl Decryptor {
    /// Creates a decryptor. `path` must be the one that the file was encrypted for.
    pub fn new(keys: Keyring, path: String) -> Decryptor {
        Decryptor { keys, path, chunk_cipher: None, buffer: Vec::new() }
    }

    /// Buffers ciphertext, and returns the plaintext that has been authenticated.
    pub fn decrypt(&mut self, bytes: &[u8]) -> Result<Vec<u8>, DecryptError> {
        self.buffer.extend_from_slice(bytes);
        let mut consumed = 0;
        if self.chunk_cipher.is_none() {
            let Some(header) = self.buffer.get(..HEADER_BYTES) else { return Ok(Vec::new()) };
            self.chunk_cipher = Some(self.read_header(header)?);
            consumed = HEADER_BYTES;
        }
        let chunk_cipher = self.chunk_cipher.as_mut().ok_or(DecryptError)?;
        let mut plaintext = Vec::with_capacity(self.buffer.len());
        while self.buffer.len() - consumed > CHUNK_BYTES + TAG_BYTES {
            plaintext.extend(chunk_cipher.decrypt(&self.buffer[consumed..consumed + CHUNK_BYTES + TAG_BYTES], false)?);
            consumed += CHUNK_BYTES + TAG_BYTES;
        }
        self.buffer.drain(..consumed);
        Ok(plaintext)
    }

    /// Decrypts the last chunk. Fails if the file is truncated.
    pub fn finish(self) -> Result<Vec<u8>, DecryptError> {
        self.chunk_cipher.ok_or(DecryptError)?.decrypt(&self.buffer, /* is_last */ true)
    }

    fn read_header(&self, header: &[u8]) -> Result<ChunkCipher, DecryptError> {
        let rest = header.strip_prefix(MAGIC.as_slice()).ok_or(DecryptError)?;
        // Skip the key's name, which is only informational: every key is tried.
        let (nonce, wrapped_key) = rest[4..].split_first_chunk::<12>().ok_or(DecryptError)?;
        let key = self.keys.open(&associated_data(&self.path), *nonce, wrapped_key).ok_or(DecryptError)?;
        Ok(ChunkCipher { cipher: Aes256Gcm::new_from_slice(&key).map_err(|_| DecryptError)?, next_index: 0 })
    }
}

/// The associated data that binds a file's key to its path.
fn associated_data(path: &str) -> Vec<u8> {
    [b"dnc/backup-file\0", path.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(byte: u8) -> Keyring {
        Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("a key")
    }

    fn encrypt_all(message: &[u8]) -> Vec<u8> {
        let (mut encryptor, mut output) = Encryptor::start(&keys(7), "b/f").expect("there is a key");
        for chunk in message.chunks(50_000) {
            output.extend(encryptor.encrypt(chunk));
        }
        output.extend(encryptor.finish());
        output
    }

    fn decrypt_all(keys: Keyring, path: &str, ciphertext: &[u8]) -> Result<Vec<u8>, DecryptError> {
        let mut decryptor = Decryptor::new(keys, path.into());
        let mut output = Vec::new();
        for chunk in ciphertext.chunks(70_001) {
            output.extend(decryptor.decrypt(chunk)?);
        }
        output.extend(decryptor.finish()?);
        Ok(output)
    }

    #[test]
    fn any_length_round_trips_without_leaking_plaintext() {
        for length in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 3 * CHUNK_BYTES, 3 * CHUNK_BYTES + 7] {
            let message = vec![b'a'; length];
            let ciphertext = encrypt_all(&message);
            assert_eq!(decrypt_all(keys(7), "b/f", &ciphertext), Ok(message), "{length}");
            assert!(!ciphertext.windows(8).any(|part| part == b"aaaaaaaa"), "{length}");
        }
    }

    #[test]
    fn tampering_or_wrong_key_fails_decryption() {
        let intact = encrypt_all(&vec![b'a'; 3 * CHUNK_BYTES]);
        let chunk = |index: usize| {
            HEADER_BYTES + index * (CHUNK_BYTES + TAG_BYTES)..HEADER_BYTES + (index + 1) * (CHUNK_BYTES + TAG_BYTES)
        };
        let mut flipped = intact.clone();
        flipped[HEADER_BYTES + 9] ^= 1;
        let reordered = [&intact[..HEADER_BYTES], &intact[chunk(1)], &intact[chunk(0)], &intact[chunk(2)]].concat();
        let missing_chunk = [&intact[..HEADER_BYTES], &intact[chunk(0)], &intact[chunk(2)]].concat();
        let duplicated = [&intact[..], &intact[chunk(2)]].concat();
        for tampered in [
            &flipped,
            &reordered,
            &missing_chunk,
            &duplicated,
            &intact[..chunk(1).end].to_vec(),
            &intact[..HEADER_BYTES].to_vec(),
            &vec![],
        ] {
            assert_eq!(decrypt_all(keys(7), "b/f", tampered), Err(DecryptError), "{} bytes", tampered.len());
        }
        assert_eq!(decrypt_all(keys(8), "b/f", &intact), Err(DecryptError));
        assert_eq!(decrypt_all(keys(7), "b/g", &intact), Err(DecryptError), "different path");
    }
}
