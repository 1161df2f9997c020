//! Pseudonyms for phone numbers in logs and traces, computed as an HMAC with the cluster's key.
//!
//! A plain hash would hide nothing, because all phone numbers can be hashed in minutes. With a secret key, a number has
//! the same pseudonym in every process, and only a holder of the key can link the two.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::number::PhoneNumber;

/// The length of a pseudonym, in hexadecimal digits.
const PSEUDONYM_LEN: usize = 16;

/// The key that pseudonymizes phone numbers in logs: `BootstrapConfig::log_key` in the cluster metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct LogKey(pub [u8; 32]);

// === impl LogKey ===

impl LogKey {
    /// Encodes the number's E.164 digits as a big-endian `u64`, and returns the first 16 hexadecimal digits of the
    /// HMAC-SHA256 of those bytes.
    pub fn pseudonym(&self, number: PhoneNumber) -> String {
        self.hmac_hex(&number.to_u64().to_be_bytes())
    }

    /// The pseudonym of the phone number that `digits` parses as, or else of the raw string.
    pub fn pseudonym_for_digits(&self, digits: &str) -> String {
        PhoneNumber::parse(digits).map_or_else(|_| self.hmac_hex(digits.as_bytes()), |number| self.pseudonym(number))
    }

    fn hmac_hex(&self, bytes: &[u8]) -> String {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes keys of any length");
        mac.update(bytes);
        let mut pseudonym = String::with_capacity(PSEUDONYM_LEN);
        for byte in mac.finalize().into_bytes().iter().take(PSEUDONYM_LEN / 2) {
            for nibble in [byte >> 4, byte & 15] {
                pseudonym.push(char::from_digit(u32::from(nibble), 16).expect("a nibble is one hex digit"));
            }
        }
        pseudonym
    }
}

impl fmt::Debug for LogKey {
    /// Hides the key.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogKey(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pseudonym_depends_on_number_and_key() {
        let number = PhoneNumber::parse("+12015550100").expect("a number");
        let other = PhoneNumber::parse("+12015550101").expect("a number");
        let key = LogKey([7; 32]);
        let pseudonym = key.pseudonym(number);
        assert_eq!(pseudonym.len(), PSEUDONYM_LEN);
        assert_eq!(pseudonym, key.pseudonym(number));
        assert_ne!(pseudonym, key.pseudonym(other));
        assert_eq!(pseudonym, key.pseudonym_for_digits("2015550100"));
        assert_ne!(key.pseudonym_for_digits("20155501001234567890"), key.pseudonym_for_digits("20155501001234567891"));
        assert_ne!(pseudonym, LogKey([8; 32]).pseudonym(number));
        assert!(!pseudonym.contains("2015550100"));
        assert_eq!(format!("{key:?}"), "LogKey(…)");
    }
}
