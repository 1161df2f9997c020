//! Finds the opt-outs that a change log removes, so that a restore does not list them again while it runs.

use std::collections::BTreeMap;

use dnc_core::shard::record::Record;
use futures::TryStreamExt;

use super::replay::{EntryKey, Replay, entry_key};
use crate::Error;

/// Any further opt-outs are LISTED until the restore reaches their removal.
const MAX_REMOVALS: usize = 500_000;

/// For each removed opt-out, the time of the last verification that its removal knew of.
#[derive(Default)]
pub struct RemovedOptOuts(BTreeMap<EntryKey, u64>);

impl RemovedOptOuts {
    pub async fn read(replay: &Replay) -> Result<Self, Error> {
        let (mut segments, mut removed) = (std::pin::pin!(replay.records()), BTreeMap::new());
        while removed.len() < MAX_REMOVALS
            && let Some(records) = segments.try_next().await?
        {
            for record in &records {
                if let Record::Suppression { suppression, removal: Some(_), .. } = record {
                    removed.extend(entry_key(record).map(|key| (key, suppression.verified_ms)));
                }
            }
        }
        Ok(Self(removed))
    }

    /// Whether this is an active opt-out that the log has as removed. One that was requested again since stays active.
    pub fn supersedes(&self, record: &Record) -> bool {
        let Record::Suppression { suppression, removal: None, .. } = record else { return false };
        entry_key(record).and_then(|key| self.0.get(&key)).is_some_and(|known_ms| suppression.verified_ms <= *known_ms)
    }
}
