//! Applies requests about call attempts, and deletes expired ones. Attempts are only in the store; memory has a Bloom
//! filter of their numbers. `dnc_planted` injects a bug in chaos test builds only.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::TenantId;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::attempts::{AttemptLog, AttemptRequest};
use dnc_core::shard::command::ShardReply;
use dnc_planted::Bug;

use super::exemptions_many::check_batch_size;
use super::{ApplyError, ApplyResult};
use crate::shard::keys::attempts as keys;
use crate::shard::records::read_or_default;
use crate::shard::{Shard, ShardError, scan_from};

/// Expired attempts are kept this long, for requests from a router whose clock is behind.
const GRACE_MS: u64 = 3_600_000;
/// Attempts that expire within this time share an index entry.
const EXPIRY_STEP_MS: u64 = 60_000;

type LogKey = (TenantId, PhoneNumber);
type AttemptLogs = BTreeMap<LogKey, AttemptLog>;

impl Shard {
    pub(super) fn apply_attempts(&self, requests: &[AttemptRequest], tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        let stored = self.read_attempt_logs(requests, tx.state())?;
        let (mut logs, mut replies) = (stored.clone(), Vec::with_capacity(requests.len()));
        for request in requests {
            let log = log_for(&mut logs, request);
            if dnc_planted::is_bug_enabled(Bug::ReservationsRace) {
                log.clone_from(&stored[&(request.tenant, request.number)]);
            }
            replies.push(log.apply(request));
        }
        let (swept_ms, mut by_expiry) = (keys::parse_due_ms(&sweep_cursor(tx.state())?)?, BTreeMap::<_, Vec<_>>::new());
        let mut numbers = Vec::with_capacity(logs.len());
        for ((tenant, number), log) in logs.into_iter().filter(|(key, log)| stored[key] != *log) {
            numbers.push(number);
            tx.put(&keys::log(tenant, number), &codec::encode(&log));
            let due_ms = log.expires_ms().saturating_add(GRACE_MS + EXPIRY_STEP_MS) / EXPIRY_STEP_MS * EXPIRY_STEP_MS;
            by_expiry.entry(due_ms.max(swept_ms)).or_default().push((tenant, number));
        }
        for (due_ms, logs) in by_expiry {
            tx.put(&keys::expiry(due_ms, tx.position().index), &codec::encode(&logs));
        }
        let loaded = self.loaded_state()?;
        loaded.attempt_filter.insert_around(&numbers, || tx.commit())?;
        loaded.grow_filters(self.id.0);
        Ok(ShardReply::Attempts(replies))
    }

    /// Returns the replies to the requests, and stores nothing.
    pub(super) fn preview_attempts(&self, requests: &[AttemptRequest]) -> ApplyResult {
        let mut logs = self.read_attempt_logs(requests, &self.loaded_state()?.state)?;
        Ok(ShardReply::Attempts(requests.iter().map(|request| log_for(&mut logs, request).apply(request)).collect()))
    }

    fn read_attempt_logs(&self, requests: &[AttemptRequest], state: &Keyspace) -> Result<AttemptLogs, ApplyError> {
        check_batch_size(requests.len())?;
        requests.iter().try_for_each(|request| self.require_owned(request.number))?;
        let stored = requests.iter().map(|request| keys::log(request.tenant, request.number));
        let logs = state.get_many(stored, |bytes| bytes.map(codec::decode).transpose()).map_err(ShardError::from)?;
        let with_key = |(request, log): (&AttemptRequest, Result<Option<_>, _>)| {
            Ok(((request.tenant, request.number), log.map_err(ShardError::from)?.unwrap_or_default()))
        };
        requests.iter().zip(logs).map(with_key).collect()
    }
}

fn log_for<'a>(logs: &'a mut AttemptLogs, request: &AttemptRequest) -> &'a mut AttemptLog {
    logs.get_mut(&(request.tenant, request.number)).expect("the log of every request was read")
}

fn sweep_cursor(state: &Keyspace) -> Result<Vec<u8>, ShardError> {
    Ok(state.get(&keys::SWEEP_CURSOR)?.unwrap_or_else(|| keys::expiry(0, 0)))
}

/// When the next attempts can be deleted.
pub(in crate::shard) fn next_attempt_sweep_ms(state: &Keyspace) -> Result<Option<u64>, ShardError> {
    let mut due_ms = None;
    scan_from(state, &keys::BY_EXPIRY, &sweep_cursor(state)?, |key, _| {
        due_ms = Some(keys::parse_due_ms(key)?);
        Ok(ControlFlow::Break(()))
    })?;
    Ok(due_ms)
}

/// Deletes the expired attempts of about `limit` numbers. Returns whether more may be due.
pub(super) fn sweep(now_ms: u64, limit: usize, tx: &mut ApplyTransaction<'_>) -> Result<bool, ShardError> {
    let (mut index_keys, mut logs) = (Vec::new(), BTreeSet::new());
    scan_from(tx.state(), &keys::BY_EXPIRY, &sweep_cursor(tx.state())?, |key, value| {
        if logs.len().max(index_keys.len()) >= limit || keys::parse_due_ms(key)? > now_ms {
            return Ok(ControlFlow::Break(()));
        }
        index_keys.push(key.to_vec());
        logs.extend(codec::decode::<Vec<LogKey>>(value)?);
        Ok(ControlFlow::Continue(()))
    })?;
    index_keys.iter().for_each(|key| tx.delete(key));
    index_keys.last().into_iter().for_each(|key| tx.put(&keys::SWEEP_CURSOR, key));
    let cutoff_ms = now_ms.saturating_sub(GRACE_MS);
    for key in logs.iter().map(|(tenant, number)| keys::log(*tenant, *number)) {
        let mut log: AttemptLog = read_or_default(tx.state(), &key)?;
        log.remove_expired(cutoff_ms);
        if log.expires_ms() <= cutoff_ms { tx.delete(&key) } else { tx.put(&key, &codec::encode(&log)) }
    }
    Ok(logs.len().max(index_keys.len()) >= limit)
}
