//! Applies the expiry sweep, which ends suppressions and exemptions that have expired by the clocks of a majority of
//! the shard's replicas.

use std::ops::ControlFlow;

use dnc_consensus::ApplyTransaction;
use dnc_core::optouts::suppression::Removal;
use dnc_core::shard::command::{MAX_SWEEP, ShardReply};

use super::{ApplyResult, ApplyRules};
use crate::shard::keys::{self, EntryKey};
use crate::shard::records::{StoredExemption, read, read_suppression};
use crate::shard::{Shard, scan_from};

/// The removal reason of an expired entry.
const EXPIRED_REASON: &str = "expired";

impl Shard {
    pub(super) fn sweep(
        &self,
        now_ms: u64,
        limit: u32,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        let limit = limit.clamp(1, MAX_SWEEP) as usize;
        if rules >= ApplyRules::Level4
            && let Some(ended) = self.reconcile_exemptions(limit, tx)?
        {
            return Ok(ShardReply::Swept { ended, more: true });
        }
        let mut expired = Vec::new();
        let mut more = super::attempts::sweep(now_ms, limit, tx)?;
        scan_from(tx.state(), &[keys::BY_EXPIRY], &[keys::BY_EXPIRY], |key, _| {
            let (expires_ms, entry) = EntryKey::parse_expiry_key(key)?;
            if expires_ms > now_ms {
                return Ok(ControlFlow::Break(()));
            }
            if expired.len() == limit {
                more = true;
                return Ok(ControlFlow::Break(()));
            }
            expired.push((expires_ms, entry));
            Ok(ControlFlow::Continue(()))
        })?;
        let removal = Removal {
            request: None,
            reason: EXPIRED_REASON.to_owned(),
            removed_by: String::new(),
            removed_ms: now_ms,
            undo: Default::default(),
            opted_in_ms: None,
        };
        let mut ended = 0;
        let mut writer = self.writer(tx);
        for (expires_ms, entry) in expired {
            match entry {
                EntryKey::Suppression(entry_key) => match read_suppression(writer.state(), entry_key)? {
                    Some(suppression) => {
                        writer.remove_suppression(entry_key, suppression, removal.clone())?;
                        ended += 1;
                    }
                    None => writer.tx().delete(&entry_key.expiry_key(expires_ms)),
                },
                EntryKey::Exemption(entry_key) => {
                    match read::<StoredExemption>(writer.state(), &entry_key.record_key())? {
                        Some((exemption, None)) => {
                            writer.end_exemption(entry_key, exemption, removal.clone());
                            ended += 1;
                        }
                        // An ended entry should already be gone from the expiry index, but a stale key must not block
                        // the sweep forever.
                        Some((_, Some(_))) | None => writer.tx().delete(&entry_key.expiry_key(expires_ms)),
                    }
                }
            }
        }
        self.commit(writer)?;
        Ok(ShardReply::Swept { ended, more })
    }
}
