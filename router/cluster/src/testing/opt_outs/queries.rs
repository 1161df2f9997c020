//! The fake cluster's queries for opt-outs and exemptions.

use std::collections::BTreeMap;

use dnc_core::base::ids::{RegistryId, ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::shard::number_history::NumberHistory;
use dnc_core::shard::query::{
    ExemptionEntry, ExemptionSearch, QueryResponse, SearchIndex, ShardQuery, SuppressionEntry, SuppressionSearch,
};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use super::{OptOutStore, StoredExemption, shard_of};

/// The entry's sort key in `index`.
fn index_key(index: &SearchIndex, entry: &SuppressionEntry) -> Vec<u8> {
    let time = match index {
        SearchIndex::Number { .. } => 0,
        SearchIndex::Newest { .. } => !entry.suppression.added_ms,
        SearchIndex::Added { .. } | SearchIndex::Reason { .. } | SearchIndex::AddedBy { .. } => {
            entry.suppression.added_ms
        }
        SearchIndex::NotVerifiedSince { .. } => entry.suppression.verified_ms,
        SearchIndex::Removed { .. } => entry.removal.as_ref().map_or(0, |removal| removal.removed_ms),
    };
    let mut key = time.to_be_bytes().to_vec();
    key.extend(entry.number.to_u64().to_be_bytes());
    key.extend(entry.registry.0.to_be_bytes());
    key.extend(entry.suppression.id.0.to_be_bytes());
    key
}

fn decode_details(entry: &SuppressionEntry) -> SuppressionDetails {
    SuppressionDetails::decode(entry.suppression.details.as_slice()).expect("details")
}

/// Whether an entry is in the range that `index` selects. Both ends of a range are inclusive.
fn matches_range(index: &SearchIndex, entry: &SuppressionEntry) -> bool {
    let suppression = &entry.suppression;
    let in_range = |from: &u64, until: &u64, value: u64| (*from..=*until).contains(&value);
    match index {
        SearchIndex::Number { first, last } => in_range(first, last, entry.number.to_u64()),
        SearchIndex::Added { from_ms, until_ms } | SearchIndex::Newest { from_ms, until_ms } => {
            in_range(from_ms, until_ms, suppression.added_ms)
        }
        SearchIndex::Reason { reason, from_ms, until_ms } => {
            decode_details(entry).reason == *reason && in_range(from_ms, until_ms, suppression.added_ms)
        }
        SearchIndex::AddedBy { added_by, from_ms, until_ms } => {
            decode_details(entry).added_by == *added_by && in_range(from_ms, until_ms, suppression.added_ms)
        }
        SearchIndex::NotVerifiedSince { since_ms } => suppression.verified_ms < *since_ms,
        SearchIndex::Removed { from_ms, until_ms } => {
            entry.removal.as_ref().is_some_and(|removal| in_range(from_ms, until_ms, removal.removed_ms))
        }
    }
}

impl OptOutStore {
    /// Counts a shard's active opt-outs by registry and tenant.
    pub fn counts(&self, shard: ShardId) -> Vec<(RegistryId, TenantId, u64)> {
        let mut counts = BTreeMap::new();
        for entry in self.entries_in(shard).filter(|entry| entry.removal.is_none()) {
            *counts.entry((entry.registry, entry.suppression.tenant)).or_insert(0) += 1;
        }
        counts.into_iter().map(|((registry, tenant), count)| (registry, tenant, count)).collect()
    }

    /// All opt-outs and exemptions that a number has had.
    pub fn history(&self, tenant: TenantId, number: PhoneNumber) -> NumberHistory {
        let entries = self.opt_outs.get(&number).into_iter().flatten();
        let entries = entries.filter(|entry| entry.suppression.tenant == tenant).cloned();
        NumberHistory {
            listed: Vec::new(),
            opt_outs: entries.map(|entry| (entry.registry, entry.suppression, entry.removal)).collect(),
            exemptions: self.exemptions_of(number, tenant),
            answers: Default::default(),
        }
    }

    /// Runs a query. Returns `None` if it does not concern opt-outs or exemptions.
    pub fn query(&self, shard: ShardId, query: &ShardQuery) -> Option<QueryResponse> {
        match query {
            ShardQuery::Search(search) => Some(self.search(shard, search)),
            ShardQuery::Exemptions { tenant, number } => {
                Some(QueryResponse::Exemptions(self.exemptions_of(*number, *tenant)))
            }
            ShardQuery::ExemptTenants(number) => {
                let all =
                    self.exemptions.iter().filter(|((other, _), _)| other == number).flat_map(|(_, stored)| stored);
                let active = all.filter(|(_, revoked)| revoked.is_none());
                Some(QueryResponse::Tenants(active.map(|(exemption, _)| exemption.tenant).collect()))
            }
            ShardQuery::SearchExemptions(search) => Some(self.search_exemptions(shard, search)),
            _ => None,
        }
    }

    fn entries_in(&self, shard: ShardId) -> impl Iterator<Item = &SuppressionEntry> {
        self.opt_outs.values().flatten().filter(move |entry| shard_of(entry.number) == shard)
    }

    fn exemptions_of(&self, number: PhoneNumber, tenant: TenantId) -> Vec<StoredExemption> {
        self.exemptions.get(&(number, tenant)).cloned().unwrap_or_default()
    }

    fn search_exemptions(&self, shard: ShardId, search: &ExemptionSearch) -> QueryResponse {
        let in_shard = self.exemptions.iter().filter(|((number, _), _)| shard_of(*number) == shard);
        let all = in_shard
            .flat_map(|((number, _), existing)| existing.iter().map(move |(entry, removal)| (*number, entry, removal)));
        let source = |entry: &Exemption| ExemptionDetails::decode(entry.details.as_slice()).expect("details").source;
        let mut found: Vec<ExemptionEntry> = all
            .filter(|(number, entry, removal)| {
                (search.first..=search.last).contains(&number.to_u64())
                    && (entry.tenant, removal.is_some()) == (search.tenant, search.revoked)
                    && search.basis.is_none_or(|basis| basis == entry.basis)
                    && search.source.as_ref().is_none_or(|wanted| *wanted == source(entry))
            })
            .map(|(number, entry, removal)| {
                let sort_key = [&number.to_u64().to_be_bytes()[..], &entry.id.0.to_be_bytes()].concat();
                ExemptionEntry { sort_key, number, exemption: entry.clone(), removal: removal.clone() }
            })
            .filter(|found| search.after.as_ref().is_none_or(|after| *after < found.sort_key))
            .collect();
        found.sort_by(|a, b| a.sort_key.cmp(&b.sort_key));
        let more = found.len() > search.limit as usize;
        found.truncate(search.limit as usize);
        QueryResponse::FoundExemptions { found, more }
    }

    fn search(&self, shard: ShardId, search: &SuppressionSearch) -> QueryResponse {
        let wants_removed = matches!(search.index, SearchIndex::Removed { .. });
        let matches_registry = |registry: RegistryId| search.registry.is_none_or(|wanted| wanted == registry);
        let mut found: Vec<SuppressionEntry> = self
            .entries_in(shard)
            .filter(|entry| entry.removal.is_some() == wants_removed && entry.suppression.tenant == search.tenant)
            .filter(|entry| matches_registry(entry.registry) && matches_range(&search.index, entry))
            .map(|entry| SuppressionEntry { sort_key: index_key(&search.index, entry), ..entry.clone() })
            .filter(|entry| search.after.as_ref().is_none_or(|after| *after < entry.sort_key))
            .collect();
        found.sort_by(|a, b| a.sort_key.cmp(&b.sort_key));
        let more = found.len() > search.limit as usize;
        found.truncate(search.limit as usize);
        QueryResponse::Entries { entries: found, more }
    }
}
