//! Live entries and exemptions of the fake: the commands and the indexes of all shards, as plain lists.

use std::collections::{BTreeMap, HashMap};

use dnc_core::command::{Addition, MAX_BATCH, ShardCommand, ShardRefusal, ShardReply};
use dnc_core::erasure::Erased;
use dnc_core::exemption::Exemption;
use dnc_core::ids::{RegistryId, RequestId, ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::past::NumberPast;
use dnc_core::query::{By, Entry, ExemptionSearch, FoundExemption, Search, ShardAnswer, ShardQuery};
use dnc_core::suppression::Removal;
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use super::SHARDS;

/// Most entries of one number in one registry.
pub const MAX_ENTRIES: usize = 64;

/// What the shards hold besides versions.
#[derive(Default)]
pub struct Live {
    standing: Vec<Entry>,
    removed: Vec<Entry>,
    exemptions: HashMap<PhoneNumber, Vec<(Exemption, Option<Removal>)>>,
}

fn shard_of(number: PhoneNumber) -> ShardId {
    ShardId(number.block().shard(SHARDS))
}

/// Where an entry stands in an index.
fn place(by: &By, entry: &Entry) -> Vec<u8> {
    let time = match by {
        By::Number { .. } => 0,
        By::Added { .. } | By::Reason { .. } | By::AddedBy { .. } => entry.suppression.added_ms,
        By::NotVerifiedSince { .. } => entry.suppression.verified_ms,
        By::Removed { .. } => entry.removal.as_ref().map_or(0, |removal| removal.removed_ms),
    };
    let mut place = time.to_be_bytes().to_vec();
    place.extend(entry.number.to_u64().to_be_bytes());
    place.extend(entry.registry.0.to_be_bytes());
    place.extend(entry.suppression.id.0.to_be_bytes());
    place
}

/// What people said of an entry.
fn said(entry: &Entry) -> SuppressionDetails {
    SuppressionDetails::decode(entry.suppression.details.as_slice()).expect("details")
}

/// Whether an entry is in the asked part of an index.
fn is_asked(by: &By, entry: &Entry) -> bool {
    let suppression = &entry.suppression;
    let is_in = |from: &u64, until: &u64, at: u64| (*from..=*until).contains(&at);
    match by {
        By::Number { first, last } => is_in(first, last, entry.number.to_u64()),
        By::Added { from_ms, until_ms } => is_in(from_ms, until_ms, suppression.added_ms),
        By::Reason { reason, from_ms, until_ms } => {
            said(entry).reason == *reason && is_in(from_ms, until_ms, suppression.added_ms)
        }
        By::AddedBy { added_by, from_ms, until_ms } => {
            said(entry).added_by == *added_by && is_in(from_ms, until_ms, suppression.added_ms)
        }
        By::NotVerifiedSince { since_ms } => suppression.verified_ms < *since_ms,
        By::Removed { from_ms, until_ms } => {
            entry.removal.as_ref().is_some_and(|removal| is_in(from_ms, until_ms, removal.removed_ms))
        }
    }
}

// === impl Live ===

impl Live {
    /// How many entries of each tenant each registry has in a shard.
    pub fn counts(&self, shard: ShardId) -> Vec<(RegistryId, TenantId, u64)> {
        let mut counts = BTreeMap::new();
        for entry in self.standing.iter().filter(|entry| shard_of(entry.number) == shard) {
            *counts.entry((entry.registry, entry.suppression.tenant)).or_insert(0) += 1;
        }
        counts.into_iter().map(|((registry, tenant), count)| (registry, tenant, count)).collect()
    }

    /// Does a command; none if it is about something else.
    pub fn apply(&mut self, shard: ShardId, command: &ShardCommand) -> Option<ShardReply> {
        Some(match command {
            ShardCommand::Suppress(addition) => match self.add(shard, std::slice::from_ref(addition)) {
                Ok((_, ended)) => ShardReply::Suppressed {
                    id: addition.suppression.id,
                    exemptions_ended: ended.iter().map(|(_, ended)| ended).sum(),
                },
                Err(why) => ShardReply::Refused(why),
            },
            ShardCommand::SuppressMany { additions, .. } => match self.add(shard, additions) {
                Ok((added, exemptions_ended)) => ShardReply::SuppressedMany { added, exemptions_ended },
                Err(why) => ShardReply::Refused(why),
            },
            ShardCommand::Release { number, registry, tenant, entries, removal, .. } => {
                let is_named = |entry: &mut Entry| {
                    (entry.number, entry.registry, entry.suppression.tenant) == (*number, *registry, *tenant)
                        && entries.contains(&entry.suppression.id)
                };
                let named: Vec<Entry> = self.standing.extract_if(.., is_named).collect();
                let removed = named.len() as u64;
                self.removed.extend(named.into_iter().map(|entry| Entry { removal: Some(removal.clone()), ..entry }));
                ShardReply::Released { removed }
            }
            ShardCommand::Verify { number, registry, tenant, verified_ms, .. } => {
                let mut entries = 0;
                for entry in &mut self.standing {
                    if (entry.number, entry.registry, entry.suppression.tenant) == (*number, *registry, *tenant) {
                        entry.suppression.verified_ms = *verified_ms;
                        entries += 1;
                    }
                }
                ShardReply::Verified { entries }
            }
            ShardCommand::Grant { number, exemption, force: _ } => {
                let exemptions = self.exemptions.entry(*number).or_default();
                if exemptions.iter().all(|(known, _)| known.id != exemption.id) {
                    exemptions.push((exemption.clone(), None));
                }
                ShardReply::Granted { id: exemption.id }
            }
            ShardCommand::Revoke { number, tenant, exemptions: named, removal, .. } => {
                let mut removed = 0;
                for (exemption, ended) in self.exemptions.entry(*number).or_default() {
                    let is_meant = named.is_empty() || named.contains(&exemption.id);
                    if exemption.tenant == *tenant && is_meant && ended.is_none() {
                        *ended = Some(removal.clone());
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
                    let known = self.exemptions.entry(*number).or_default().iter_mut();
                    for (_, ended) in known.filter(|(e, ended)| (e.tenant, e.id) == (*tenant, *id) && ended.is_none()) {
                        *ended = Some(removal.clone());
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

    fn erase(&mut self, number: PhoneNumber, tenant: TenantId, dry_run: bool) -> Erased {
        let is_own = |entry: &Entry| (entry.number, entry.suppression.tenant) == (number, tenant);
        let exemptions = self.exemptions.entry(number).or_default();
        let has_ended =
            |(exemption, removal): &(Exemption, Option<Removal>)| exemption.tenant == tenant && removal.is_some();
        let has_words = |entry: &&Entry| is_own(entry) && !entry.suppression.details.is_empty();
        let erased = Erased {
            opt_outs: self.standing.iter().filter(has_words).count() as u64,
            removed_opt_outs: self.removed.iter().filter(|entry| is_own(entry)).count() as u64,
            ended_exemptions: exemptions.iter().filter(|known| has_ended(known)).count() as u64,
            standing_opt_outs: self.standing.iter().filter(|entry| is_own(entry)).count() as u64,
            standing_exemptions: exemptions.iter().filter(|(e, ended)| e.tenant == tenant && ended.is_none()).count()
                as u64,
            past: 0,
        };
        if !dry_run {
            self.standing.iter_mut().filter(|e| is_own(e)).for_each(|e| e.suppression.details.clear());
            self.removed.retain(|entry| !is_own(entry));
            exemptions.retain(|known| !has_ended(known));
        }
        erased
    }

    /// Grants one of many, unless one for the same ground and day stands; refuses what an opt-out has ended.
    fn grant(&mut self, number: PhoneNumber, exemption: &Exemption) -> Result<RequestId, ShardRefusal> {
        let known = self.exemptions.entry(number).or_default();
        let says = |e: &Exemption| (e.tenant, e.ground, e.since);
        match known.iter().find(|(e, _)| says(e) == says(exemption)) {
            Some((e, None)) => Ok(e.id),
            Some((e, Some(removal))) if removal.request.is_some() => Err(ShardRefusal::Revoked(e.since)),
            _ => {
                known.push((exemption.clone(), None));
                Ok(exemption.id)
            }
        }
    }

    /// Adds all or none; how many were new, and which of them ended exemptions.
    fn add(&mut self, shard: ShardId, additions: &[Addition]) -> Result<(u64, Vec<(RequestId, u64)>), ShardRefusal> {
        if additions.is_empty() || additions.len() > MAX_BATCH {
            return Err(ShardRefusal::BadBatch(MAX_BATCH as u32));
        }
        if additions.iter().any(|addition| shard_of(addition.number) != shard) {
            return Err(ShardRefusal::WrongShard);
        }
        let (before, mut ended) = (self.standing.len(), Vec::new());
        for Addition { number, registry, suppression } in additions {
            let of_number = |entry: &&Entry| (entry.number, entry.registry) == (*number, *registry);
            let same = |entry: &Entry| {
                (entry.suppression.id, entry.suppression.tenant) == (suppression.id, suppression.tenant)
            };
            if self.standing.iter().filter(of_number).any(same) {
                continue;
            }
            if self.standing.iter().filter(of_number).count() >= MAX_ENTRIES {
                self.standing.truncate(before);
                return Err(ShardRefusal::TooManyEntries(MAX_ENTRIES as u32));
            }
            if suppression.origin.ends_exemptions() {
                let removal = Removal {
                    request: Some(suppression.id),
                    reason: "an opt-out".into(),
                    removed_by: String::new(),
                    removed_ms: suppression.added_ms,
                };
                let own = self.exemptions.entry(*number).or_default().iter_mut();
                let own = own.filter(|(e, ended)| e.tenant == suppression.tenant && ended.is_none());
                let count = own.map(|(_, ended)| *ended = Some(removal.clone())).count() as u64;
                ended.extend(Some((suppression.id, count)).filter(|(_, count)| *count > 0));
            }
            let suppression = suppression.clone();
            let entry = Entry { place: Vec::new(), number: *number, registry: *registry, suppression, removal: None };
            self.standing.push(entry);
        }
        Ok(((self.standing.len() - before) as u64, ended))
    }

    /// All opt-outs and exemptions that a number has had.
    pub fn past(&self, tenant: TenantId, number: PhoneNumber) -> NumberPast {
        let entries = self.standing.iter().chain(&self.removed);
        let entries = entries.filter(|it| (it.number, it.suppression.tenant) == (number, tenant)).cloned();
        let exemptions = self.exemptions.get(&number).into_iter().flatten().filter(|(it, _)| it.tenant == tenant);
        NumberPast {
            listed: Vec::new(),
            opt_outs: entries.map(|it| (it.registry, it.suppression, it.removal)).collect(),
            exemptions: exemptions.cloned().collect(),
        }
    }

    /// Answers a question; none if it is about something else.
    pub fn answer(&self, shard: ShardId, query: &ShardQuery) -> Option<ShardAnswer> {
        match query {
            ShardQuery::Search(search) => Some(self.search(shard, search)),
            ShardQuery::Exemptions { tenant, number } => {
                let found = self.exemptions.get(number).into_iter().flatten();
                Some(ShardAnswer::Exemptions(found.filter(|(e, _)| e.tenant == *tenant).cloned().collect()))
            }
            ShardQuery::ExemptTenants(number) => {
                let live = self.exemptions.get(number).into_iter().flatten().filter(|(_, ended)| ended.is_none());
                Some(ShardAnswer::Tenants(live.map(|(exemption, _)| exemption.tenant).collect()))
            }
            ShardQuery::SearchExemptions(search) => Some(self.search_exemptions(shard, search)),
            _ => None,
        }
    }

    fn search_exemptions(&self, shard: ShardId, search: &ExemptionSearch) -> ShardAnswer {
        let of_shard = self.exemptions.iter().filter(|(number, _)| shard_of(**number) == shard);
        let all = of_shard.flat_map(|(number, known)| known.iter().map(move |(e, removal)| (*number, e, removal)));
        let source = |e: &Exemption| ExemptionDetails::decode(e.details.as_slice()).expect("details").source;
        let mut found: Vec<FoundExemption> = all
            .filter(|(number, e, removal)| {
                (search.first..=search.last).contains(&number.to_u64())
                    && (e.tenant, removal.is_some()) == (search.tenant, search.ended)
                    && search.ground.is_none_or(|ground| ground == e.ground)
                    && search.source.as_ref().is_none_or(|asked| *asked == source(e))
            })
            .map(|(number, e, removal)| {
                let place = [&number.to_u64().to_be_bytes()[..], &e.id.0.to_be_bytes()].concat();
                FoundExemption { place, number, exemption: e.clone(), removal: removal.clone() }
            })
            .filter(|found| search.after.as_ref().is_none_or(|after| *after < found.place))
            .collect();
        found.sort_by(|one, other| one.place.cmp(&other.place));
        let more = found.len() > search.limit as usize;
        found.truncate(search.limit as usize);
        ShardAnswer::FoundExemptions { found, more }
    }

    fn search(&self, shard: ShardId, search: &Search) -> ShardAnswer {
        let from = if matches!(search.by, By::Removed { .. }) { &self.removed } else { &self.standing };
        let only = |registry: RegistryId| search.registry.is_none_or(|only| only == registry);
        let mut found: Vec<Entry> = from
            .iter()
            .filter(|entry| shard_of(entry.number) == shard && entry.suppression.tenant == search.tenant)
            .filter(|entry| only(entry.registry) && is_asked(&search.by, entry))
            .map(|entry| Entry { place: place(&search.by, entry), ..entry.clone() })
            .filter(|entry| search.after.as_ref().is_none_or(|after| *after < entry.place))
            .collect();
        found.sort_by(|one, other| one.place.cmp(&other.place));
        let more = found.len() > search.limit as usize;
        found.truncate(search.limit as usize);
        ShardAnswer::Entries { entries: found, more }
    }
}
