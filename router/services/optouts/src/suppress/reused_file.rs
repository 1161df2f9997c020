//! Recognizes an undated removal file that repeats earlier removals, such as a growing sheet of opt-ins. Its old rows must
//! not remove the opt-outs that people have requested since.

use std::collections::{BTreeMap, BTreeSet};

use dnc_cluster::number_history;
use dnc_core::base::ids::{RegistryId, RequestId, ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
use dnc_core::shard::number_history::HistoryQuery;
use tokio::time::Instant;

use super::bulk::RemovalItem;
use super::target::shard_for;
use super::{BulkRemoval, Error, Suppressions};

/// A number's opt-outs in one registry.
#[derive(Default)]
pub(super) struct OptOutHistory {
    pub active: Vec<Suppression>,
    /// The time of the first removal that a client requested.
    first_removal_ms: Option<u64>,
    pub ended: BTreeSet<RequestId>,
    /// The latest opt-in that the removal of a consumer's opt-out from all calls stated.
    pub last_opt_in_ms: Option<u64>,
}

pub(super) fn is_undated_file(request: &BulkRemoval) -> bool {
    !request.file_sha256.is_empty() && request.opted_in_at.is_empty()
}

/// If an earlier removal already cleared one of the numbers, dates each opt-in at its number's first removal.
pub(super) fn date_old_rows(items: &mut [RemovalItem], histories: &BTreeMap<PhoneNumber, OptOutHistory>) {
    if histories.values().any(|history| history.active.is_empty() && history.first_removal_ms.is_some()) {
        for (number, opted_in_ms) in items.iter_mut().flatten() {
            *opted_in_ms = histories.get(number).and_then(|history| history.first_removal_ms);
        }
    }
}

pub(super) fn valid_numbers(items: &[RemovalItem]) -> Vec<PhoneNumber> {
    items.iter().flatten().map(|(number, _)| *number).collect()
}

impl Suppressions {
    /// Needs feature level 5.
    pub(super) async fn opt_out_histories(
        &self,
        (tenant, registry): (TenantId, RegistryId),
        numbers: Vec<PhoneNumber>,
        deadline: Instant,
    ) -> Result<BTreeMap<PhoneNumber, OptOutHistory>, Error> {
        let (snapshot, mut by_shard) = (self.cluster.snapshot(), BTreeMap::<ShardId, BTreeSet<_>>::new());
        for number in numbers {
            by_shard.entry(shard_for(&snapshot, number)).or_default().insert(number);
        }
        let mut histories = BTreeMap::<_, OptOutHistory>::new();
        for (shard, numbers) in by_shard {
            let query = HistoryQuery { tenant, numbers: Vec::from_iter(numbers), versions: Vec::new() };
            let page =
                number_history::read(&self.cluster, shard, &query, deadline).await.map_err(|(_, error)| error)?;
            for (number, stored) in query.numbers.into_iter().zip(page.numbers) {
                let history = histories.entry(number).or_default();
                for (_, opt_out, removal) in stored.opt_outs.into_iter().filter(|(id, ..)| *id == registry) {
                    history.ended.extend(removal.is_some().then_some(opt_out.id));
                    let is_general = opt_out.origin == Origin::Consumer && opt_out.scope == Scope::Tenant;
                    let opted_in_ms = removal.as_ref().and_then(|removal| removal.opted_in_ms).filter(|_| is_general);
                    history.last_opt_in_ms = history.last_opt_in_ms.max(opted_in_ms);
                    history.active.extend(removal.is_none().then_some(opt_out));
                    let requested = removal.filter(|removal| removal.request.is_some() && !removal.is_undone());
                    let times = requested.map(|removal| removal.removed_ms).into_iter();
                    history.first_removal_ms = times.chain(history.first_removal_ms).min();
                }
            }
        }
        Ok(histories)
    }
}
