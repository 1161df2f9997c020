//! Files of backups and exports, sealed: each with a key of its own, which stands at its beginning, sealed with one of the router's.
//!
//! A file goes in pieces, each sealed with its place and with whether it is the last one: none can be changed, moved or left out. That
//! each file has another key is what lets the pieces be counted, instead of trusting in chance for billions of them.

use aes_gcm::aead::{Aead, Generate, KeyInit, Payload};
use aes_gcm::{Aes256Gcm, Key, Nonce};
use zeroize::Zeroizing;

use crate::{KeyName, Keyring};

/// What a sealed file begins with.
pub const MAGIC: &[u8; 8] = b"dncseal1";
/// Bytes of a piece before it is sealed, and what sealing adds to each.
const PIECE: usize = 64 << 10;
const TAG: usize = 16;
/// The beginning: the name of the router's key, the nonce, and the file's key.
const HEAD: usize = MAGIC.len() + 4 + 12 + 32 + TAG;

/// The bytes up to the end of the key's name.
pub const NAMED: usize = MAGIC.len() + 4;

/// The name of the key that a file is encrypted with, from its first bytes; `None` if it is not encrypted.
pub fn key_name(start: &[u8]) -> Option<String> {
    Some(KeyName(*start.strip_prefix(MAGIC.as_slice())?.first_chunk()?).to_string())
}

/// Seals a file as it is written.
pub struct Sealer {
    pieces: Pieces,
    waiting: Vec<u8>,
}

/// Opens a file as it is read.
pub struct Opener {
    keys: Keyring,
    path: String,
    /// Once the beginning was read.
    pieces: Option<Pieces>,
    waiting: Vec<u8>,
}

/// The file was changed, or sealed with a key that is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DoesNotOpen;

struct Pieces {
    cipher: Aes256Gcm,
    next: u64,
}

// === impl Pieces ===

impl Pieces {
    fn nonce(&mut self) -> Nonce<aes_gcm::aead::consts::U12> {
        let mut nonce = [0; 12];
        nonce[4..].copy_from_slice(&self.next.to_be_bytes());
        self.next += 1;
        nonce.into()
    }

    fn seal(&mut self, piece: &[u8], is_last: bool) -> Vec<u8> {
        let nonce = self.nonce();
        let payload = Payload { msg: piece, aad: &[u8::from(is_last)] };
        self.cipher.encrypt(&nonce, payload).expect("a piece is far below what the cipher takes")
    }

    fn open(&mut self, piece: &[u8], is_last: bool) -> Result<Vec<u8>, DoesNotOpen> {
        let nonce = self.nonce();
        self.cipher.decrypt(&nonce, Payload { msg: piece, aad: &[u8::from(is_last)] }).map_err(|_| DoesNotOpen)
    }
}

// === impl Sealer ===

impl Sealer {
    /// Begins a file, if there is a key; with what it begins with.
    pub fn begin(keys: &Keyring, path: &str) -> Option<(Sealer, Vec<u8>)> {
        let key: Zeroizing<[u8; 32]> = Zeroizing::new(Key::<Aes256Gcm>::generate().into());
        let sealed = keys.seal(&named(path), key.as_slice())?;
        let head = [MAGIC.as_slice(), &sealed.key.0, &sealed.nonce, &sealed.ciphertext].concat();
        let pieces = Pieces { cipher: Aes256Gcm::new_from_slice(key.as_slice()).ok()?, next: 0 };
        Some((Sealer { pieces, waiting: Vec::new() }, head))
    }

    /// Takes bytes; what can be written by now.
    pub fn seal(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.waiting.extend_from_slice(bytes);
        let mut sealed = Vec::with_capacity(self.waiting.len() + TAG * (1 + self.waiting.len() / PIECE));
        let mut taken = 0;
        // One piece waits: it may be the last.
        while self.waiting.len() - taken > PIECE {
            sealed.extend(self.pieces.seal(&self.waiting[taken..taken + PIECE], false));
            taken += PIECE;
        }
        self.waiting.drain(..taken);
        sealed
    }

    /// The end.
    pub fn finish(mut self) -> Vec<u8> {
        self.pieces.seal(&self.waiting, true)
    }
}

// === impl Opener ===

impl Opener {
    /// Begins to read a file.
    pub fn new(keys: Keyring, path: String) -> Opener {
        Opener { keys, path, pieces: None, waiting: Vec::new() }
    }

    /// Takes bytes as they are stored; what they hold, as far as it is known to be true.
    pub fn open(&mut self, bytes: &[u8]) -> Result<Vec<u8>, DoesNotOpen> {
        self.waiting.extend_from_slice(bytes);
        let mut taken = 0;
        if self.pieces.is_none() {
            let Some(head) = self.waiting.get(..HEAD) else { return Ok(Vec::new()) };
            self.pieces = Some(self.begin(head)?);
            taken = HEAD;
        }
        let pieces = self.pieces.as_mut().ok_or(DoesNotOpen)?;
        let mut opened = Vec::with_capacity(self.waiting.len());
        while self.waiting.len() - taken > PIECE + TAG {
            opened.extend(pieces.open(&self.waiting[taken..taken + PIECE + TAG], false)?);
            taken += PIECE + TAG;
        }
        self.waiting.drain(..taken);
        Ok(opened)
    }

    /// The end.
    pub fn finish(self) -> Result<Vec<u8>, DoesNotOpen> {
        self.pieces.ok_or(DoesNotOpen)?.open(&self.waiting, true)
    }

    fn begin(&self, head: &[u8]) -> Result<Pieces, DoesNotOpen> {
        let rest = head.strip_prefix(MAGIC.as_slice()).ok_or(DoesNotOpen)?;
        // The key's name is for people: whichever opens it is the one.
        let (nonce, sealed) = rest[4..].split_first_chunk::<12>().ok_or(DoesNotOpen)?;
        let key = self.keys.open(&named(&self.path), *nonce, sealed).ok_or(DoesNotOpen)?;
        Ok(Pieces { cipher: Aes256Gcm::new_from_slice(&key).map_err(|_| DoesNotOpen)?, next: 0 })
    }
}

/// What the file's key opens as: that of this file, and of no other.
fn named(path: &str) -> Vec<u8> {
    [b"dnc/backup-file\0", path.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(byte: u8) -> Keyring {
        Keyring::from_text(&format!("{byte:02x}").repeat(32)).expect("a key")
    }

    fn sealed(message: &[u8]) -> Vec<u8> {
        let (mut sealer, mut all) = Sealer::begin(&keys(7), "b/f").expect("there is a key");
        for piece in message.chunks(50_000) {
            all.extend(sealer.seal(piece));
        }
        all.extend(sealer.finish());
        all
    }

    fn opened(keys: Keyring, path: &str, sealed: &[u8]) -> Result<Vec<u8>, DoesNotOpen> {
        let mut opener = Opener::new(keys, path.into());
        let mut all = Vec::new();
        for piece in sealed.chunks(70_001) {
            all.extend(opener.open(piece)?);
        }
        all.extend(opener.finish()?);
        Ok(all)
    }

    #[test]
    fn a_file_of_any_length_reads_back_and_is_not_in_the_clear() {
        for length in [0, 1, PIECE - 1, PIECE, PIECE + 1, 3 * PIECE, 3 * PIECE + 7] {
            let message = vec![b'a'; length];
            let sealed = sealed(&message);
            assert_eq!(opened(keys(7), "b/f", &sealed), Ok(message), "{length}");
            assert!(!sealed.windows(8).any(|part| part == b"aaaaaaaa"), "{length}");
        }
    }

    #[test]
    fn what_was_changed_moved_cut_off_or_sealed_otherwise_does_not_open() {
        let whole = sealed(&vec![b'a'; 3 * PIECE]);
        let piece = |at: usize| HEAD + at * (PIECE + TAG)..HEAD + (at + 1) * (PIECE + TAG);
        let mut flipped = whole.clone();
        flipped[HEAD + 9] ^= 1;
        let moved = [&whole[..HEAD], &whole[piece(1)], &whole[piece(0)], &whole[piece(2)]].concat();
        let without = [&whole[..HEAD], &whole[piece(0)], &whole[piece(2)]].concat();
        let doubled = [&whole[..], &whole[piece(2)]].concat();
        for other in
            [&flipped, &moved, &without, &doubled, &whole[..piece(1).end].to_vec(), &whole[..HEAD].to_vec(), &vec![]]
        {
            assert_eq!(opened(keys(7), "b/f", other), Err(DoesNotOpen), "{} bytes", other.len());
        }
        assert_eq!(opened(keys(8), "b/f", &whole), Err(DoesNotOpen));
        assert_eq!(opened(keys(7), "b/g", &whole), Err(DoesNotOpen), "in another file's place");
    }
}
