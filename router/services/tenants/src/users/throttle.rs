//! Limits how often something is tried, in a fixed amount of memory.

use std::hash::{BuildHasher, Hash, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Error;

/// Keys share these slots, so that unknown names behave like known ones.
const SLOTS: usize = 1 << 16;

/// Each key has some attempts, and regains one in each interval.
pub struct Throttle {
    attempts: u32,
    interval_s: u32,
    /// For each slot, the second since `started` at which it has all of its attempts again.
    refilled_s: Mutex<Vec<u32>>,
    hasher: RandomState,
    started: Instant,
}

/// A subscriber has a whole IPv6 network.
pub fn network(address: Option<IpAddr>) -> u128 {
    match address {
        Some(IpAddr::V4(address)) => address.to_bits().into(),
        Some(IpAddr::V6(address)) => address.to_bits() >> 64 << 64,
        None => 0,
    }
}

impl Throttle {
    pub fn new(attempts: u32, interval_s: u32) -> Self {
        Self {
            attempts,
            interval_s,
            refilled_s: Mutex::new(vec![0; SLOTS]),
            hasher: RandomState::new(),
            started: Instant::now(),
        }
    }

    pub fn spend(&self, key: impl Hash) -> Result<(), Error> {
        let (now_s, slot, mut all) = (self.started.elapsed().as_secs() as u32, self.slot(key), self.refilled_s.lock());
        let refilled_s = all[slot].max(now_s) + self.interval_s;
        if let wait_s @ 1.. = refilled_s.saturating_sub(now_s + self.attempts * self.interval_s) {
            return Err(Error::Throttled(Duration::from_secs(wait_s.into())));
        }
        all[slot] = refilled_s;
        Ok(())
    }

    /// Returns one attempt.
    pub fn refund(&self, key: impl Hash) {
        let refilled_s = &mut self.refilled_s.lock()[self.slot(key)];
        *refilled_s = refilled_s.saturating_sub(self.interval_s);
    }

    /// Returns all attempts.
    pub fn reset(&self, key: impl Hash) {
        self.refilled_s.lock()[self.slot(key)] = 0;
    }

    fn slot(&self, key: impl Hash) -> usize {
        self.hasher.hash_one(key) as usize % SLOTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_key_has_its_attempts_and_then_one_in_each_interval() {
        let throttle = Throttle::new(10, 60);
        let allowed = || (0..20).filter(|_| throttle.spend("ann").is_ok()).count();
        assert_eq!(allowed(), 10);
        tokio::time::advance(Duration::from_secs(150)).await;
        assert_eq!(allowed(), 2);
        throttle.refund("ann");
        assert_eq!(allowed(), 1);
    }
}
