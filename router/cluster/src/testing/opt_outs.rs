//! The fake cluster's opt-outs and exemptions. Implements the commands and index queries of all shards with plain
//! lists.
//!
//! Here "opt-out" means any suppression (an entry on a tenant's internal DNC list), although only some origins revoke
//! exemptions. `Verify` records when an entry was last reconfirmed. Unlike a real shard, the fake keeps no inactive
//! entries after an erasure.

use std::collections::{BTreeMap, HashMap};

use dnc_core::base::ids::{RegistryId, RequestId, ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::erasure::ErasureCounts;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::Removal;
use dnc_core::shard::command::{Addition, MAX_BATCH, ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::number_history::NumberHistory;
use dnc_core::shard::query::{
    ExemptionEntry, ExemptionSearch, QueryResponse, SearchIndex, ShardQuery, SuppressionEntry, SuppressionSearch,
};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use super::SHARDS;

/// The most opt-outs for one number in one registry.
pub const MAX_ENTRIES: usize = 64;

/// The opt-outs and exemptions of all shards.
#[derive(Default)]
pub struct OptOutStore {
    active: Vec<SuppressionEntry>,
    removed: Vec<SuppressionEntry>,
    exemptions: HashMap<PhoneNumber, Vec<(Exemption, Option<Removal>)>>,
}

fn shard_of(number: PhoneNumber) -> ShardId {
    ShardId(number.block().shard(SHARDS))
}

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

// === impl OptOutStore ===

impl OptOutStore {
    /// Counts a shard's active opt-outs by registry and tenant.
    pub fn counts(&self, shard: ShardId) -> Vec<(RegistryId, TenantId, u64)> {
        let mut counts = BTreeMap::new();
        for entry in self.active.iter().filter(|entry| shard_of(entry.number) == shard) {
            *counts.entry((entry.registry, entry.suppression.tenant)).or_insert(0) += 1;
        }
        counts.into_iter().map(|((registry, tenant), count)| (registry, tenant, count)).collect()
    }

    /// Applies a command. Returns `None` if it does not concern opt-outs or exemptions.
    pub fn apply(&mut self, shard: ShardId, command: &ShardCommand) -> Option<ShardReply> {
        Some(match command {
            ShardCommand::Suppress(addition) => match self.add(shard, std::slice::from_ref(addition)) {
                Ok((_, revoked)) => ShardReply::Suppressed {
                    id: addition.suppression.id,
                    exemptions_ended: revoked.iter().map(|(_, revoked)| revoked).sum(),
                },
                Err(rejection) => ShardReply::Rejected(rejection),
            },
            ShardCommand::SuppressMany { additions, .. } => match self.add(shard, additions) {
                Ok((added, exemptions_ended)) => ShardReply::SuppressedMany { added, exemptions_ended },
                Err(rejection) => ShardReply::Rejected(rejection),
            },
            ShardCommand::Unsuppress { number, registry, tenant, entries, removal, .. } => {
                let is_selected = |entry: &mut SuppressionEntry| {
                    (entry.number, entry.registry, entry.suppression.tenant) == (*number, *registry, *tenant)
                        && entries.contains(&entry.suppression.id)
                };
                let selected: Vec<SuppressionEntry> = self.active.extract_if(.., is_selected).collect();
                let removed = selected.len() as u64;
                self.removed.extend(
                    selected.into_iter().map(|entry| SuppressionEntry { removal: Some(removal.clone()), ..entry }),
                );
                ShardReply::Unsuppressed { removed }
            }
            ShardCommand::Verify { number, registry, tenant, verified_ms, .. } => {
                let mut entries = 0;
                for entry in &mut self.active {
                    if (entry.number, entry.registry, entry.suppression.tenant) == (*number, *registry, *tenant) {
                        entry.suppression.verified_ms = *verified_ms;
                        entries += 1;
                    }
                }
                ShardReply::Verified { entries }
            }
            ShardCommand::Grant { number, exemption, force: _ } => {
                let exemptions = self.exemptions.entry(*number).or_default();
                if exemptions.iter().all(|(existing, _)| existing.id != exemption.id) {
                    exemptions.push((exemption.clone(), None));
                }
                ShardReply::Granted { id: exemption.id }
            }
            ShardCommand::Revoke { number, tenant, exemptions: selected, removal, .. } => {
                let mut removed = 0;
                for (exemption, revoked) in self.exemptions.entry(*number).or_default() {
                    let is_selected = selected.is_empty() || selected.contains(&exemption.id);
                    if exemption.tenant == *tenant && is_selected && revoked.is_none() {
                        *revoked = Some(removal.clone());
                        removed += 1;
                    }
                }
                ShardReply::Revoked { removed }
            }
            ShardCommand::GrantMany { grants, .. } => ShardReply::GrantedMany(
                grants.iter().map(|(number, exemption)| self.grant(*number, exemption)).collect(),
            ),
            ShardCommand::RevokeMany { tenant, exemptions, removal } => {
                let mut removed = 0;
                for (number, id) in exemptions {
                    let existing = self.exemptions.entry(*number).or_default().iter_mut();
                    for (_, revoked) in existing
                        .filter(|(entry, revoked)| (entry.tenant, entry.id) == (*tenant, *id) && revoked.is_none())
                    {
                        *revoked = Some(removal.clone());
                        removed += 1;
                    }
                }
                ShardReply::Revoked { removed }
            }
            ShardCommand::Erase { number, tenant, dry_run, .. } => {
                ShardReply::Erased(self.erase(*number, *tenant, *dry_run))
            }
            _ => return None,
        })
    }

    fn erase(&mut self, number: PhoneNumber, tenant: TenantId, dry_run: bool) -> ErasureCounts {
        let is_target = |entry: &SuppressionEntry| (entry.number, entry.suppression.tenant) == (number, tenant);
        let exemptions = self.exemptions.entry(number).or_default();
        let is_revoked =
            |(exemption, removal): &(Exemption, Option<Removal>)| exemption.tenant == tenant && removal.is_some();
        let has_details = |entry: &&SuppressionEntry| is_target(entry) && !entry.suppression.details.is_empty();
        let erased = ErasureCounts {
            opt_outs: self.active.iter().filter(has_details).count() as u64,
            removed_opt_outs: self.removed.iter().filter(|entry| is_target(entry)).count() as u64,
            ended_exemptions: exemptions.iter().filter(|existing| is_revoked(existing)).count() as u64,
            active_opt_outs: self.active.iter().filter(|entry| is_target(entry)).count() as u64,
            active_exemptions: exemptions
                .iter()
                .filter(|(entry, revoked)| entry.tenant == tenant && revoked.is_none())
                .count() as u64,
            inactive_entries: 0,
        };
        if !dry_run {
            self.active.iter_mut().filter(|entry| is_target(entry)).for_each(|entry| entry.suppression.details.clear());
            self.removed.retain(|entry| !is_target(entry));
            exemptions.retain(|existing| !is_revoked(existing));
        }
        erased
    }

    /// Grants one exemption of a batch, unless one with the same tenant, basis and date is active. Rejects it if a
    /// request (an opt-out or a manual revocation) has revoked that one.
    fn grant(&mut self, number: PhoneNumber, exemption: &Exemption) -> Result<RequestId, ShardRejection> {
        let existing = self.exemptions.entry(number).or_default();
        let identity = |entry: &Exemption| (entry.tenant, entry.basis, entry.since);
        match existing.iter().find(|(entry, _)| identity(entry) == identity(exemption)) {
            Some((entry, None)) => Ok(entry.id),
            Some((entry, Some(removal))) if removal.request.is_some() => Err(ShardRejection::Revoked(entry.since)),
            _ => {
                existing.push((exemption.clone(), None));
                Ok(exemption.id)
            }
        }
    }

    /// Adds all opt-outs or none; exemptions that were revoked before a rejection stay revoked. Returns how many
    /// opt-outs were new, and how many exemptions each one revoked, if any.
    fn add(&mut self, shard: ShardId, additions: &[Addition]) -> Result<(u64, Vec<(RequestId, u64)>), ShardRejection> {
        if additions.is_empty() || additions.len() > MAX_BATCH {
            return Err(ShardRejection::InvalidBatchSize(MAX_BATCH as u32));
        }
        if additions.iter().any(|addition| shard_of(addition.number) != shard) {
            return Err(ShardRejection::WrongShard);
        }
        let (original_len, mut revoked) = (self.active.len(), Vec::new());
        for Addition { number, registry, suppression } in additions {
            let same_number = |entry: &&SuppressionEntry| (entry.number, entry.registry) == (*number, *registry);
            let is_duplicate = |entry: &SuppressionEntry| {
                (entry.suppression.id, entry.suppression.tenant) == (suppression.id, suppression.tenant)
            };
            if self.active.iter().filter(same_number).any(is_duplicate) {
                continue;
            }
            if self.active.iter().filter(same_number).count() >= MAX_ENTRIES {
                self.active.truncate(original_len);
                return Err(ShardRejection::TooManyEntries(MAX_ENTRIES as u32));
            }
            if suppression.origin.revokes_exemptions() {
                let removal = Removal {
                    request: Some(suppression.id),
                    reason: "an opt-out".into(),
                    removed_by: String::new(),
                    removed_ms: suppression.added_ms,
                    undo: Default::default(),
                };
                let to_revoke = self.exemptions.entry(*number).or_default().iter_mut();
                let to_revoke =
                    to_revoke.filter(|(entry, revoked)| entry.tenant == suppression.tenant && revoked.is_none());
                let count = to_revoke.map(|(_, revoked)| *revoked = Some(removal.clone())).count() as u64;
                revoked.extend(Some((suppression.id, count)).filter(|(_, count)| *count > 0));
            }
            let suppression = suppression.clone();
            let entry = SuppressionEntry {
                sort_key: Vec::new(),
                number: *number,
                registry: *registry,
                suppression,
                removal: None,
            };
            self.active.push(entry);
        }
        Ok(((self.active.len() - original_len) as u64, revoked))
    }

    /// All opt-outs and exemptions that a number has had.
    pub fn history(&self, tenant: TenantId, number: PhoneNumber) -> NumberHistory {
        let entries = self.active.iter().chain(&self.removed);
        let entries = entries.filter(|entry| (entry.number, entry.suppression.tenant) == (number, tenant)).cloned();
        let exemptions = self.exemptions.get(&number).into_iter().flatten().filter(|(entry, _)| entry.tenant == tenant);
        NumberHistory {
            listed: Vec::new(),
            opt_outs: entries.map(|entry| (entry.registry, entry.suppression, entry.removal)).collect(),
            exemptions: exemptions.cloned().collect(),
            answers: Default::default(),
        }
    }

    /// Runs a query. Returns `None` if it does not concern opt-outs or exemptions.
    pub fn query(&self, shard: ShardId, query: &ShardQuery) -> Option<QueryResponse> {
        match query {
            ShardQuery::Search(search) => Some(self.search(shard, search)),
            ShardQuery::Exemptions { tenant, number } => {
                let found = self.exemptions.get(number).into_iter().flatten();
                Some(QueryResponse::Exemptions(found.filter(|(entry, _)| entry.tenant == *tenant).cloned().collect()))
            }
            ShardQuery::ExemptTenants(number) => {
                let active = self.exemptions.get(number).into_iter().flatten().filter(|(_, revoked)| revoked.is_none());
                Some(QueryResponse::Tenants(active.map(|(exemption, _)| exemption.tenant).collect()))
            }
            ShardQuery::SearchExemptions(search) => Some(self.search_exemptions(shard, search)),
            _ => None,
        }
    }

    fn search_exemptions(&self, shard: ShardId, search: &ExemptionSearch) -> QueryResponse {
        let in_shard = self.exemptions.iter().filter(|(number, _)| shard_of(**number) == shard);
        let all = in_shard
            .flat_map(|(number, existing)| existing.iter().map(move |(entry, removal)| (*number, entry, removal)));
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
        let entries = if matches!(search.index, SearchIndex::Removed { .. }) { &self.removed } else { &self.active };
        let matches_registry = |registry: RegistryId| search.registry.is_none_or(|wanted| wanted == registry);
        let mut found: Vec<SuppressionEntry> = entries
            .iter()
            .filter(|entry| shard_of(entry.number) == shard && entry.suppression.tenant == search.tenant)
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
