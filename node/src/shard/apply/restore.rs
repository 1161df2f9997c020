//! Entries of a backup, taken back as they were. Room is not counted: the cluster that they come from did so, and an
//! entry that was acknowledged there is not refused here.

use std::collections::BTreeSet;

use dnc_consensus::Transition;
use dnc_core::codec;
use dnc_core::command::{MAX_BATCH, ShardRefusal, ShardReply};
use dnc_core::counts::Counts;
use dnc_core::exemption::Exemption;
use dnc_core::number::PhoneNumber;
use dnc_core::record::Record;
use dnc_core::suppression::{Removal, Suppression};

use super::{Done, Rules, Stop};
use crate::shard::draft::Draft;
use crate::shard::keys::{self, EntryName, ExemptionName};
use crate::shard::loaded::Loaded;
use crate::shard::records::{EntryState, Kept, fate_of, fate_of_exemption, read, read_entry};
use crate::shard::{Shard, ShardError, limits};

impl Shard {
    pub(super) fn restore(&self, records: Vec<Record>, rules: Rules, tx: &mut Transition<'_>) -> Done {
        self.accept_records(&records)?;
        let mut draft = self.draft(tx).bundling(rules >= Rules::Level4);
        if records.iter().any(|record| !matches!(record, Record::Counts { .. })) {
            // They come in any order, and may be of a release that left exemptions standing behind an opt-out.
            draft.tx().delete(&[keys::SETTLED]);
        }
        let loaded = self.loaded()?;
        let mut new = 0;
        for record in records {
            new += u64::from(match record {
                Record::Suppression { number, registry, suppression, removal } => {
                    let name = EntryName { number, registry, tenant: suppression.tenant, id: suppression.id };
                    restore_suppression(&loaded, &mut draft, name, suppression, removal, rules)?
                }
                Record::Exemption { number, exemption, removal } => {
                    restore_exemption(&loaded, &mut draft, number, exemption, removal)?
                }
                Record::Counts { tenant, day, counts } => {
                    let key = keys::counts(day, tenant);
                    let before: Option<Counts> = read(draft.state(), &key)?;
                    let is_new = before.is_none();
                    let mut sum = before.unwrap_or_default();
                    sum.raise(&counts);
                    draft.tx().put(&key, &codec::encode(&sum));
                    is_new
                }
            });
        }
        self.commit(draft)?;
        Ok(ShardReply::Restored { new })
    }

    /// Whether these can be taken, whatever is there already. Each is looked up as things were before the command, so
    /// none may be there twice.
    fn accept_records(&self, records: &[Record]) -> Result<(), ShardRefusal> {
        if records.is_empty() || records.len() > MAX_BATCH {
            return Err(ShardRefusal::BadBatch(u32::try_from(MAX_BATCH).expect("a small constant")));
        }
        let (mut entries, mut exemptions, mut days) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for record in records {
            let is_first = match record {
                Record::Suppression { number, registry, suppression, removal } => {
                    self.refuse_foreign(*number)?;
                    limits::suppression(suppression)?;
                    removal.iter().try_for_each(limits::removal)?;
                    // Its whole name: who imports what another tenant has exported has entries of the same ids.
                    entries.insert((*number, *registry, suppression.tenant, suppression.id))
                }
                Record::Exemption { number, exemption, removal } => {
                    self.refuse_foreign(*number)?;
                    limits::exemption(exemption)?;
                    removal.iter().try_for_each(limits::removal)?;
                    exemptions.insert((*number, exemption.tenant, exemption.id))
                }
                Record::Counts { tenant, day, counts } => {
                    limits::day(counts)?;
                    days.insert((*tenant, *day))
                }
            };
            if !is_first {
                return Err(ShardRefusal::RequestReused);
            }
        }
        Ok(())
    }
}

fn restore_suppression(
    loaded: &Loaded,
    draft: &mut Draft<'_, '_>,
    name: EntryName,
    suppression: Suppression,
    removal: Option<Removal>,
    rules: Rules,
) -> Result<bool, Stop> {
    match (fate_of(loaded, name)?, removal) {
        (EntryState::Unknown, None) => draft.list(name, suppression),
        (EntryState::Unknown, Some(removal)) => draft.trace(name, suppression, removal),
        (EntryState::Stands, Some(removal)) => {
            // With the index keys that it has, which need not be those of the copy.
            let stored = read_entry(draft.state(), name)?.ok_or(ShardError::Index)?;
            draft.remove(name, stored, removal)?;
            return Ok(false);
        }
        (EntryState::Stands, None) if rules >= Rules::Level5 && suppression.verified_ms > suppression.added_ms => {
            let stored = read_entry(draft.state(), name)?.ok_or(ShardError::Index)?;
            if stored.verified_ms < suppression.verified_ms {
                draft.verify(name, stored, suppression.verified_ms)?;
            }
            return Ok(false);
        }
        (EntryState::Stands, None) | (EntryState::Removed, _) => return Ok(false),
    }
    Ok(true)
}

fn restore_exemption(
    loaded: &Loaded,
    draft: &mut Draft<'_, '_>,
    number: PhoneNumber,
    exemption: Exemption,
    removal: Option<Removal>,
) -> Result<bool, Stop> {
    let name = ExemptionName { number, tenant: exemption.tenant, id: exemption.id };
    match (fate_of_exemption(loaded, name)?, removal) {
        (EntryState::Unknown, None) => draft.grant(name, exemption),
        (EntryState::Unknown, Some(removal)) => draft.ended(name, exemption, removal),
        (EntryState::Stands, Some(removal)) => {
            let (stored, _): Kept = read(draft.state(), &name.whole())?.ok_or(ShardError::Index)?;
            draft.end(name, stored, removal);
            return Ok(false);
        }
        (EntryState::Stands, None) | (EntryState::Removed, _) => return Ok(false),
    }
    Ok(true)
}
