//! Hashes passwords off the serving threads, and limits guessing.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use argon2::{Algorithm, Argon2, Params, Version};
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::access::constant_time_eq;
use dnc_core::catalog::access::users::PasswordHash;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::Error;

/// The cost of new hashes. An unknown name is verified against this too, so that it takes as long.
const TEMPLATE: PasswordHash = PasswordHash { memory_kib: 19 * 1_024, passes: 2, salt: [0; 16], hash: [0; 32] };
const MIN_CHARS: usize = 15;
const MIN_DISTINCT_CHARS: usize = 6;
const MAX_BYTES: usize = 256;
const COMMON_PARTS: [&str; 5] = ["password", "123456", "qwerty", "abcdef", "asdfgh"];
const MAX_WAITING: usize = 64;
/// A name has this many attempts, and regains one in each interval.
const ATTEMPTS: u64 = 10;
const ATTEMPT_INTERVAL_S: u64 = 60;
/// Names share these slots, so that memory is bounded, and unknown names behave like known ones.
const SLOTS: usize = 1 << 16;

pub struct Passwords {
    waiting: Semaphore,
    running: Arc<Semaphore>,
    /// For each slot, the second since `started` at which it has all of its attempts again. The second half is for
    /// known devices.
    refilled_s: Mutex<Vec<u64>>,
    slot_hasher: RandomState,
    started: Instant,
}

impl Passwords {
    pub fn new() -> Self {
        Self {
            waiting: Semaphore::new(MAX_WAITING),
            running: Arc::new(Semaphore::new(1)),
            refilled_s: Mutex::new(vec![0; 2 * SLOTS]),
            slot_hasher: RandomState::new(),
            started: Instant::now(),
        }
    }

    /// Hashes a user's new password.
    pub async fn create(&self, name: &str, password: &str) -> Result<PasswordHash, Error> {
        check_strength(name, password)?;
        let salted = PasswordHash { salt: rand::random(), ..TEMPLATE };
        let hash = self.compute(salted.clone(), password).await?;
        Ok(PasswordHash { hash, ..salted })
    }

    pub fn restore_attempts(&self, name: &str) {
        self.refilled_s.lock()[self.slot(name)] = 0;
    }

    /// Returns the device token of this password.
    pub async fn verify(
        &self,
        name: &str,
        password: &str,
        device: &str,
        stored: Option<&PasswordHash>,
    ) -> Result<String, Error> {
        let expected = stored.cloned().unwrap_or(TEMPLATE);
        let token = dnc_core::hex(&Sha256::new().chain_update(expected.salt).chain_update(expected.hash).finalize());
        let is_known_device = constant_time_eq(token.as_bytes(), device.as_bytes()) && stored.is_some();
        self.spend_attempt(self.slot(name) + if is_known_device { SLOTS } else { 0 })?;
        let hash = self.compute(expected, password).await?;
        stored.filter(|stored| constant_time_eq(&stored.hash, &hash)).map(|_| token).ok_or(Error::WrongPassword)
    }

    fn slot(&self, name: &str) -> usize {
        self.slot_hasher.hash_one(name) as usize % SLOTS
    }

    /// A correct password counts too, because each sign-in writes to the catalog.
    fn spend_attempt(&self, slot: usize) -> Result<(), Error> {
        let (now_s, mut all) = (self.started.elapsed().as_secs(), self.refilled_s.lock());
        let refilled_s = all[slot].max(now_s) + ATTEMPT_INTERVAL_S;
        if let wait_s @ 1.. = refilled_s.saturating_sub(now_s + ATTEMPTS * ATTEMPT_INTERVAL_S) {
            return Err(Error::Throttled(Duration::from_secs(wait_s)));
        }
        all[slot] = refilled_s;
        Ok(())
    }

    async fn compute(
        &self,
        PasswordHash { memory_kib, passes, salt, mut hash }: PasswordHash,
        password: &str,
    ) -> Result<[u8; 32], Error> {
        InvalidField::check_len("password", password, MAX_BYTES)?;
        let _waiting = self.waiting.try_acquire().map_err(|_| Error::Throttled(Duration::from_secs(1)))?;
        let (permit, password) = (self.running.clone().acquire_owned().await, password.to_owned());
        let task = tokio::task::spawn_blocking(move || {
            // The hash continues if its client disconnects.
            let _permit = permit;
            let hasher =
                Argon2::new(Algorithm::Argon2id, Version::V0x13, Params::new(memory_kib, passes, 1, None).ok()?);
            hasher.hash_password_into(password.as_bytes(), &salt, &mut hash).ok().map(|()| hash)
        });
        task.await.ok().flatten().ok_or(Error::Hash)
    }
}

fn check_strength(name: &str, password: &str) -> Result<(), InvalidField> {
    InvalidField::check_len("password", password, MAX_BYTES)?;
    let lowercase = password.to_lowercase();
    let is_guessable = std::collections::BTreeSet::from_iter(lowercase.chars()).len() < MIN_DISTINCT_CHARS
        || (name.len() >= MIN_DISTINCT_CHARS && lowercase.contains(name))
        || COMMON_PARTS.iter().any(|part| lowercase.contains(part));
    match password.chars().count() {
        ..MIN_CHARS => Err(InvalidField::new("password", format!("must have at least {MIN_CHARS} characters"))),
        _ if is_guessable => Err(InvalidField::new("password", "is too easy to guess; try a few unrelated words")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_name_has_ten_attempts_and_then_one_a_minute() {
        let passwords = Passwords::new();
        let allowed = || (0..20).filter(|_| passwords.spend_attempt(0).is_ok()).count();
        assert_eq!(allowed(), 10);
        tokio::time::advance(Duration::from_secs(150)).await;
        assert_eq!(allowed(), 2);
    }

    #[test]
    fn short_and_guessable_passwords_are_rejected() {
        for weak in ["tulip gravel", "aaaaaaaaaaaaaaaaaa", "MyPassword2027!!!", "Ann@Example.com is me"] {
            assert!(check_strength("ann@example.com", weak).is_err(), "{weak}");
        }
        assert!(check_strength("ann", "planning tulip gravel").is_ok());
    }
}
