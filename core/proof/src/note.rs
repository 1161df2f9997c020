//! Keys and signatures of signed notes (C2SP `signed-note`, `tlog-cosignature`), with Ed25519.

use std::fmt;
use std::str::FromStr;

use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

use crate::{merkle, text};

const SIGNATURE_PREFIX: &str = "\u{2014} ";

/// The type of signature that a key makes. The discriminant is the type byte of the encoded key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyRole {
    /// The log, signing its own tree head.
    Log = 1,
    /// A witness, attesting that at a given time the log had only grown since the witness last saw it.
    Witness = 4,
}

/// A verifier key. Its text form is `name+id+key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    name: String,
    role: KeyRole,
    key: [u8; 32],
}

/// An Ed25519 key pair with a name and a role.
pub struct SigningKey {
    public: PublicKey,
    pair: Ed25519KeyPair,
}

/// An invalid public key or key name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoteKeyError {
    #[error("invalid public key: expected one line of the form name+8 hexadecimal digits+base64")]
    Malformed,
    #[error("a key name must not be empty or contain spaces or a plus sign")]
    InvalidName,
}

/// Returns the message that a witness signs for a checkpoint body.
fn cosignature_message(body: &str, time: u64) -> String {
    format!("cosignature/v1\ntime {time}\n{body}")
}

// === impl PublicKey ===

impl PublicKey {
    fn new(name: &str, role: KeyRole, key: [u8; 32]) -> Result<PublicKey, NoteKeyError> {
        if name.is_empty() || name.chars().any(|c| c.is_whitespace() || c.is_control() || c == '+') {
            return Err(NoteKeyError::InvalidName);
        }
        Ok(PublicKey { name: name.into(), role, key })
    }

    /// Returns the key name. For a log key, this is the log's origin.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns whether this is a log key or a witness key.
    pub fn role(&self) -> KeyRole {
        self.role
    }

    /// Returns whether `lines` contain this log key's signature of `body`, and no invalid signature attributed to this
    /// key.
    pub fn has_signed(&self, body: &str, lines: &str) -> bool {
        let mut signatures = self.signatures(lines).peekable();
        self.role == KeyRole::Log
            && signatures.peek().is_some()
            && signatures.all(|signature| self.verifies(body, &signature))
    }

    /// Returns the Unix time in seconds of this witness's valid cosignature of `body`, if `lines` contain one.
    pub fn cosignature_time(&self, body: &str, lines: &str) -> Option<u64> {
        self.signatures(lines).filter(|_| self.role == KeyRole::Witness).find_map(|signed| {
            let (time, signature) = signed.split_first_chunk()?;
            let time = u64::from_be_bytes(*time);
            self.verifies(&cosignature_message(body, time), signature).then_some(time)
        })
    }

    /// Decodes the signatures in `lines` that have this key's name and ID.
    fn signatures<'a>(&'a self, lines: &'a str) -> impl Iterator<Item = Vec<u8>> + 'a {
        lines.split_inclusive('\n').filter_map(|line| {
            let signature =
                line.strip_prefix(SIGNATURE_PREFIX)?.strip_prefix(&self.name)?.strip_prefix(' ')?.strip_suffix('\n')?;
            Some(text::decode(signature)?.strip_prefix(&self.id())?.to_vec())
        })
    }

    fn verifies(&self, message: &str, signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, self.key).verify(message.as_bytes(), signature).is_ok()
    }

    fn type_and_key(&self) -> Vec<u8> {
        [&[self.role as u8], self.key.as_slice()].concat()
    }

    fn id(&self) -> [u8; 4] {
        let [a, b, c, d, ..] = merkle::sha256(&[self.name.as_bytes(), b"\n", &self.type_and_key()].concat());
        [a, b, c, d]
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{:08x}+{}", self.name, u32::from_be_bytes(self.id()), text::encode(&self.type_and_key()))
    }
}

impl FromStr for PublicKey {
    type Err = NoteKeyError;

    fn from_str(input: &str) -> Result<PublicKey, NoteKeyError> {
        let input = input.trim();
        let parse = || {
            let (name, rest) = input.split_once('+')?;
            let [role, key @ ..] = text::decode_array::<33>(rest.split_once('+')?.1)?;
            let role = [KeyRole::Log, KeyRole::Witness].into_iter().find(|candidate| *candidate as u8 == role)?;
            PublicKey::new(name, role, key).ok()
        };
        parse().filter(|key| key.to_string() == input).ok_or(NoteKeyError::Malformed)
    }
}

// === impl SigningKey ===

impl SigningKey {
    /// Derives a key pair from a secret seed.
    pub fn new(name: &str, role: KeyRole, seed: &[u8; 32]) -> Result<SigningKey, NoteKeyError> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed");
        let key = pair.public_key().as_ref().try_into().expect("a public key has 32 bytes");
        Ok(SigningKey { public: PublicKey::new(name, role, key)?, pair })
    }

    /// Returns the matching verifier key.
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Signs `body` as a log and returns the signature line.
    pub fn sign(&self, body: &str) -> String {
        self.signature_line(&[], body)
    }

    /// Cosigns `body` as a witness at `time` (Unix seconds) and returns the signature line.
    pub fn cosign(&self, body: &str, time: u64) -> String {
        self.signature_line(&time.to_be_bytes(), &cosignature_message(body, time))
    }

    fn signature_line(&self, prefix: &[u8], message: &str) -> String {
        let signature = [self.public.id().as_slice(), prefix, self.pair.sign(message.as_bytes()).as_ref()].concat();
        format!("{SIGNATURE_PREFIX}{} {}\n", self.public.name, text::encode(&signature))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn public_key_round_trips_and_rejects_typos() {
        let key = SigningKey::new("log.example/a", KeyRole::Witness, &[3; 32]).expect("valid name").public().clone();
        assert_eq!(format!(" {key}\n").parse(), Ok(key.clone()));
        for invalid in [key.to_string().replace("/a+", "/b+"), key.name().into(), String::new()] {
            assert_eq!(invalid.parse::<PublicKey>(), Err(NoteKeyError::Malformed));
        }
        assert_eq!(SigningKey::new("a b", KeyRole::Log, &[3; 32]).err(), Some(NoteKeyError::InvalidName));
    }

    #[test]
    fn signature_is_bound_to_body_key_and_role() {
        let key = |role, seed| SigningKey::new("k", role, &[seed; 32]).expect("valid name");
        let (log, witness) = (key(KeyRole::Log, 1), key(KeyRole::Witness, 1));
        let lines = [log.sign("a\n"), witness.cosign("a\n", 7)].concat();
        assert!(log.public().has_signed("a\n", &lines) && !log.public().has_signed("b\n", &lines));
        assert!(!key(KeyRole::Log, 2).public().has_signed("a\n", &lines));
        assert_eq!(witness.public().cosignature_time("a\n", &lines), Some(7));
        assert_eq!(witness.public().cosignature_time("b\n", &lines), None);
        assert!(!witness.public().has_signed("a\n", &witness.sign("a\n")), "a witness key cannot sign as a log");
    }
}
