//! The results of recent INVITEs over UDP, so that a retransmission gets the same response and no second audit record.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use dnc_wire::DialOutcome;

/// How long a client retransmits (RFC 3261, timer B). No result is reused after that.
const LIFETIME: Duration = Duration::from_secs(32);
/// Maximum entries per generation. Above 3,500 calls per second, a late retransmission is checked again.
const CAPACITY: usize = 114_000;

/// Maps transaction IDs to their expiry and outcome, in 2 generations. The older generation is dropped when the newer
/// one is full or `LIFETIME` old.
#[derive(Default)]
pub struct Transactions {
    current: HashMap<u128, (Instant, Option<DialOutcome>)>,
    previous: HashMap<u128, (Instant, Option<DialOutcome>)>,
    rotated_at: Option<Instant>,
}

/// The state of an INVITE's check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    New,
    Checking,
    Done(DialOutcome),
}

impl Transactions {
    /// Looks up a transaction, and starts it if it is new.
    pub fn start(&mut self, id: u128, now: Instant) -> TransactionState {
        let entry = self.current.get(&id).or_else(|| self.previous.get(&id));
        if let Some((_, outcome)) = entry.filter(|(expires, _)| now < *expires) {
            return outcome.map_or(TransactionState::Checking, TransactionState::Done);
        }
        if self.current.len() >= CAPACITY
            || self.rotated_at.is_none_or(|rotated_at| now.duration_since(rotated_at) >= LIFETIME)
        {
            std::mem::swap(&mut self.current, &mut self.previous);
            self.current.clear();
            self.rotated_at = Some(now);
        }
        self.current.insert(id, (now + LIFETIME, None));
        TransactionState::New
    }

    /// Stores a result. It is reused for at most `valid_for`, counted from the start of the transaction.
    pub fn finish(&mut self, id: u128, outcome: DialOutcome, valid_for: Option<Duration>) {
        if let Some((expires, result)) = self.current.get_mut(&id).or_else(|| self.previous.get_mut(&id)) {
            *expires -= LIFETIME.saturating_sub(valid_for.unwrap_or(LIFETIME));
            *result = Some(outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_reused_for_32_seconds_and_never_later() {
        let (mut transactions, start) = (Transactions::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(transactions.start(1, at(0)), TransactionState::New);
        assert_eq!(transactions.start(2, at(31)), TransactionState::New);
        assert_eq!(transactions.start(3, at(33)), TransactionState::New);
        assert_eq!(transactions.start(2, at(34)), TransactionState::Checking);
        transactions.finish(2, DialOutcome::Clear, None);
        assert_eq!(transactions.start(2, at(62)), TransactionState::Done(DialOutcome::Clear));
        assert_eq!(transactions.start(2, at(63)), TransactionState::New);
        assert_eq!(transactions.start(2, at(63)), TransactionState::Checking);
    }

    #[test]
    fn a_result_is_not_reused_after_its_calling_window() {
        let (mut transactions, start) = (Transactions::default(), Instant::now());
        assert_eq!(transactions.start(1, start), TransactionState::New);
        transactions.finish(1, DialOutcome::Clear, Some(Duration::from_secs(2)));
        assert_eq!(transactions.start(1, start + Duration::from_secs(1)), TransactionState::Done(DialOutcome::Clear));
        assert_eq!(transactions.start(1, start + Duration::from_secs(2)), TransactionState::New);
    }

    #[test]
    fn the_table_is_bounded() {
        let (mut transactions, now) = (Transactions::default(), Instant::now());
        (0..2 * CAPACITY as u128 + 1).for_each(|id| _ = transactions.start(id, now));
        assert_eq!(transactions.current.len() + transactions.previous.len(), CAPACITY + 1);
    }
}
