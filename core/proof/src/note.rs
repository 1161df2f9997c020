//! Keys and signatures of signed notes (C2SP `signed-note`, `tlog-cosignature`), with Ed25519.

use std::fmt;
use std::str::FromStr;

use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

use crate::{merkle, text};

/// What a line of a signature begins with.
const DASH: &str = "\u{2014} ";

/// What a key signs as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The log: this is its tree.
    Log = 1,
    /// A witness: at this time the log had only grown since I saw it last.
    Witness = 4,
}

/// A verifier key; as text `name+id+key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    name: String,
    role: Role,
    key: [u8; 32],
}

/// A key to sign with.
pub struct SigningKey {
    public: PublicKey,
    pair: Ed25519KeyPair,
}

/// Text that is no key, or no name of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadKey {
    /// Of a key.
    #[error("invalid public key: expected one line of the form name+8 hexadecimal digits+base64")]
    Form,
    /// Of a name.
    #[error("a key name must not be empty or contain spaces or a plus sign")]
    Name,
}

/// What a witness signs.
fn cosigned(body: &str, time: u64) -> String {
    format!("cosignature/v1\ntime {time}\n{body}")
}

// === impl PublicKey ===

impl PublicKey {
    fn new(name: &str, role: Role, key: [u8; 32]) -> Result<PublicKey, BadKey> {
        if name.is_empty() || name.chars().any(|c| c.is_whitespace() || c.is_control() || c == '+') {
            return Err(BadKey::Name);
        }
        Ok(PublicKey { name: name.into(), role, key })
    }

    /// Its name. That of a log's key is the log's origin.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What it signs as.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Whether these lines have the log's signature of the body, and no invalid signature that names the same key.
    pub fn has_signed(&self, body: &str, lines: &str) -> bool {
        let mut signatures = self.signatures(lines).peekable();
        self.role == Role::Log
            && signatures.peek().is_some()
            && signatures.all(|signature| self.verifies(body, &signature))
    }

    /// When the witness has signed the body, seconds since 1970, if one of these lines shows that it has.
    pub fn has_cosigned(&self, body: &str, lines: &str) -> Option<u64> {
        self.signatures(lines).filter(|_| self.role == Role::Witness).find_map(|signed| {
            let (time, signature) = signed.split_first_chunk()?;
            let time = u64::from_be_bytes(*time);
            self.verifies(&cosigned(body, time), signature).then_some(time)
        })
    }

    /// What those lines hold that name this key.
    fn signatures<'a>(&'a self, lines: &'a str) -> impl Iterator<Item = Vec<u8>> + 'a {
        lines.split_inclusive('\n').filter_map(|line| {
            let signature = line.strip_prefix(DASH)?.strip_prefix(&self.name)?.strip_prefix(' ')?.strip_suffix('\n')?;
            Some(text::decode(signature)?.strip_prefix(&self.id())?.to_vec())
        })
    }

    fn verifies(&self, message: &str, signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ED25519, self.key).verify(message.as_bytes(), signature).is_ok()
    }

    fn typed(&self) -> Vec<u8> {
        [&[self.role as u8], self.key.as_slice()].concat()
    }

    fn id(&self) -> [u8; 4] {
        let [a, b, c, d, ..] = merkle::sha256(&[self.name.as_bytes(), b"\n", &self.typed()].concat());
        [a, b, c, d]
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{:08x}+{}", self.name, u32::from_be_bytes(self.id()), text::encode(&self.typed()))
    }
}

impl FromStr for PublicKey {
    type Err = BadKey;

    fn from_str(given: &str) -> Result<PublicKey, BadKey> {
        let given = given.trim();
        let read = || {
            let (name, rest) = given.split_once('+')?;
            let [role, key @ ..] = text::array::<33>(rest.split_once('+')?.1)?;
            let role = [Role::Log, Role::Witness].into_iter().find(|known| *known as u8 == role)?;
            PublicKey::new(name, role, key).ok()
        };
        read().filter(|key| key.to_string() == given).ok_or(BadKey::Form)
    }
}

// === impl SigningKey ===

impl SigningKey {
    /// The key that 32 secret bytes make.
    pub fn new(name: &str, role: Role, seed: &[u8; 32]) -> Result<SigningKey, BadKey> {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed).expect("any 32 bytes are a seed");
        let key = pair.public_key().as_ref().try_into().expect("a public key has 32 bytes");
        Ok(SigningKey { public: PublicKey::new(name, role, key)?, pair })
    }

    /// What verifies its signatures.
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// The line with a log's signature of a body.
    pub fn sign(&self, body: &str) -> String {
        self.line(&[], body)
    }

    /// The line with a witness's signature of a body, at a time in seconds since 1970.
    pub fn cosign(&self, body: &str, time: u64) -> String {
        self.line(&time.to_be_bytes(), &cosigned(body, time))
    }

    fn line(&self, prefix: &[u8], message: &str) -> String {
        let signature = [self.public.id().as_slice(), prefix, self.pair.sign(message.as_bytes()).as_ref()].concat();
        format!("{DASH}{} {}\n", self.public.name, text::encode(&signature))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_reads_as_it_is_written_and_a_mistyped_one_is_none() {
        let key = SigningKey::new("log.example/a", Role::Witness, &[3; 32]).expect("a name").public().clone();
        assert_eq!(format!(" {key}\n").parse(), Ok(key.clone()));
        for other in [key.to_string().replace("/a+", "/b+"), key.name().into(), String::new()] {
            assert_eq!(other.parse::<PublicKey>(), Err(BadKey::Form));
        }
        assert_eq!(SigningKey::new("a b", Role::Log, &[3; 32]).err(), Some(BadKey::Name));
    }

    #[test]
    fn a_signature_holds_for_its_body_its_key_and_its_role() {
        let key = |role, seed| SigningKey::new("k", role, &[seed; 32]).expect("a name");
        let (log, witness) = (key(Role::Log, 1), key(Role::Witness, 1));
        let lines = [log.sign("a\n"), witness.cosign("a\n", 7)].concat();
        assert!(log.public().has_signed("a\n", &lines) && !log.public().has_signed("b\n", &lines));
        assert!(!key(Role::Log, 2).public().has_signed("a\n", &lines));
        assert_eq!(witness.public().has_cosigned("a\n", &lines), Some(7));
        assert_eq!(witness.public().has_cosigned("b\n", &lines), None);
        assert!(!witness.public().has_signed("a\n", &witness.sign("a\n")), "a witness does not speak for a log");
    }
}
