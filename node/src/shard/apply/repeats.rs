//! Finds the rows of a file that repeat an active opt-out. The rule is in [`dnc_core::optouts::repeat`].

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use dnc_core::base::ids::RequestId;
use dnc_core::optouts::suppression::{Origin, REVIEW_REASON, Suppression};

use super::ApplyRules;
use super::edits::Edit;
use super::opt_outs::EndedExemptions;
use super::suppressions::{Target, active_suppressions};
use crate::shard::ShardError;
use crate::shard::keys::SuppressionKey;
use crate::shard::loaded::LoadedState;
use crate::shard::records::suppression_details;

/// The repeats of one command.
#[derive(Default)]
pub(super) struct RepeatedRows {
    /// The entries that a row can repeat. A batch may repeat a number, which is read only once.
    candidates: BTreeMap<Target, Vec<(SuppressionKey, Suppression)>>,
    /// Each repeated entry, as it is stored and as it will be.
    changed: BTreeMap<SuppressionKey, [Suppression; 2]>,
    /// The ID of each row that adds nothing, and that of its entry.
    pub ids: Vec<(RequestId, RequestId)>,
}

impl RepeatedRows {
    /// Notes a row if it is a repeat, and returns whether it is.
    pub fn add(&mut self, loaded: &LoadedState, key: SuppressionKey, row: &Suppression) -> Result<bool, ShardError> {
        let candidates = match self.candidates.entry((key.number, key.registry, key.tenant)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let mut active = active_suppressions(loaded, *entry.key())?;
                // A review removes such an entry.
                active.retain(|(_, entry)| {
                    entry.origin != Origin::Company
                        || suppression_details(entry).is_ok_and(|details| details.reason != REVIEW_REASON)
                });
                entry.insert(active)
            }
        };
        let Some(index) = row.repeated_entry(candidates.iter().map(|(_, entry)| entry)) else { return Ok(false) };
        if !EndedExemptions::default().add_opt_out(loaded, key, row, ApplyRules::Level7)?.is_empty() {
            return Ok(false);
        }
        let (entry_key, entry) = &candidates[index];
        self.changed.entry(*entry_key).or_insert_with(|| [entry.clone(), entry.clone()])[1].add_repeat(row);
        self.ids.push((key.id, entry_key.id));
        Ok(true)
    }

    pub fn take_edits(&mut self) -> Vec<Edit> {
        let changed = std::mem::take(&mut self.changed).into_iter().filter(|(_, [before, after])| before != after);
        changed.map(|(key, versions)| Edit::SetRepeats(key, Box::new(versions))).collect()
    }
}
