//! Hashes passwords off the serving threads, rejects weak ones, and limits guessing.

use std::sync::Arc;
use std::time::Duration;

use argon2::{Algorithm, Argon2, Params, Version};
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::access::constant_time_eq;
use dnc_core::catalog::access::users::PasswordHash;
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;

use super::throttle::{Throttle, network};
use super::{Browser, Error};

/// The cost of new hashes. An unknown name is verified against this too, so that it takes as long.
const TEMPLATE: PasswordHash = PasswordHash { memory_kib: 19 * 1_024, passes: 2, salt: [0; 16], hash: [0; 32] };
const MIN_CHARS: usize = 15;
const MAX_BYTES: usize = 256;
/// About 10 billion guesses.
const MIN_SCORE: zxcvbn::Score = zxcvbn::Score::Four;
const MAX_WAITING: usize = 64;

pub struct Passwords {
    /// For strangers, and for browsers in which the user has signed in before.
    waiting: [Semaphore; 2],
    running: Arc<Semaphore>,
    /// By name, and by whether the browser is known. A correct password counts too, because each sign-in is a write.
    by_name: Throttle,
    /// Only wrong passwords from unknown browsers count, because a whole office can have one address.
    by_address: Throttle,
}

/// Shows that a browser has known a password.
pub fn device_token(stored: &PasswordHash) -> String {
    dnc_core::hex(&Sha256::new().chain_update(stored.salt).chain_update(stored.hash).finalize())
}

fn knows(browser: &Browser, stored: &PasswordHash) -> bool {
    let token = device_token(stored);
    browser.devices.iter().any(|device| constant_time_eq(token.as_bytes(), device.as_bytes()))
}

impl Passwords {
    pub fn new() -> Self {
        Self {
            waiting: [MAX_WAITING; 2].map(Semaphore::new),
            running: Arc::new(Semaphore::new(1)),
            by_name: Throttle::new(10, 60),
            by_address: Throttle::new(30, 20),
        }
    }

    /// Hashes a user's new password.
    pub async fn create(&self, name: &str, password: &str) -> Result<PasswordHash, Error> {
        InvalidField::check_len("password", password, MAX_BYTES)?;
        let (name, password) = (name.to_owned(), password.to_owned());
        let create = move || {
            check_strength(&name, &password)?;
            let salted = PasswordHash { salt: rand::random(), ..TEMPLATE };
            Ok(PasswordHash { hash: hash(&salted, &password)?, ..salted })
        };
        self.run(/* is_known */ true, create).await
    }

    /// Counts a guess of something other than the password, such as a one-time code.
    pub fn spend_attempt(&self, name: &str) -> Result<(), Error> {
        self.by_name.spend((name, true))
    }

    /// Returns the attempt of a correct password that only led to the question for a code.
    pub fn refund_attempt(&self, name: &str, browser: &Browser, stored: &PasswordHash) {
        self.by_name.refund((name, knows(browser, stored)));
    }

    pub fn restore_attempts(&self, name: &str) {
        self.by_name.reset((name, false));
    }

    pub async fn verify(
        &self,
        name: &str,
        password: &str,
        browser: &Browser,
        stored: Option<&PasswordHash>,
    ) -> Result<(), Error> {
        InvalidField::check_len("password", password, MAX_BYTES)?;
        let (expected, password) = (stored.cloned().unwrap_or(TEMPLATE), password.to_owned());
        let is_known = knows(browser, &expected) && stored.is_some();
        let address = (!is_known).then(|| network(browser.address));
        address.map_or(Ok(()), |address| self.by_address.spend(address))?;
        let compute = async {
            self.by_name.spend((name, is_known))?;
            self.run(is_known, move || hash(&expected, &password)).await
        };
        let result = compute.await;
        if result.as_ref().is_ok_and(|hash| stored.is_none_or(|stored| !constant_time_eq(&stored.hash, hash))) {
            return Err(Error::WrongPassword);
        }
        address.into_iter().for_each(|address| self.by_address.refund(address));
        result.map(drop)
    }

    async fn run<T: Send + 'static>(
        &self,
        is_known: bool,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let waiting = self.waiting[usize::from(is_known)].try_acquire();
        let _waiting = waiting.map_err(|_| Error::Throttled(Duration::from_secs(1)))?;
        let permit = self.running.clone().acquire_owned().await;
        let task = tokio::task::spawn_blocking(move || {
            // The work continues if its client disconnects.
            let _permit = permit;
            work()
        });
        task.await.map_err(|_| Error::Hash)?
    }
}

fn hash(
    &PasswordHash { memory_kib, passes, salt, mut hash }: &PasswordHash,
    password: &str,
) -> Result<[u8; 32], Error> {
    let params = Params::new(memory_kib, passes, 1, None).map_err(|_| Error::Hash)?;
    let result = Argon2::new(Algorithm::Argon2id, Version::V0x13, params).hash_password_into(
        password.as_bytes(),
        &salt,
        &mut hash,
    );
    result.map(|()| hash).map_err(|_| Error::Hash)
}

fn check_strength(name: &str, password: &str) -> Result<(), InvalidField> {
    if password.chars().count() < MIN_CHARS {
        return Err(InvalidField::new("password", format!("must have at least {MIN_CHARS} characters")));
    }
    let context = Vec::from_iter(name.split(|c: char| !c.is_ascii_alphanumeric()).chain([name, "dnc", "donotcall"]));
    if zxcvbn::zxcvbn(password, &context).score() < MIN_SCORE {
        return Err(InvalidField::new("password", "is too easy to guess; try a few unrelated words"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_common_passwords_are_rejected() {
        for weak in ["tulip gravel", "aaaaaaaaaaaaaaaaaa", "administrator123", "iloveyouiloveyou", "Ann@Example.com1"] {
            assert!(check_strength("ann@example.com", weak).is_err(), "{weak}");
        }
        for strong in ["planning tulip gravel", "my password is a tulip in gravel"] {
            assert!(check_strength("ann", strong).is_ok(), "{strong}");
        }
    }
}
