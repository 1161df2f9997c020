//! Turns the replicas' lookup results into evaluations: verdicts with their reasons and evidence. Numbers
//! with the same inputs share one evaluation.
//!
//! A number with an opt-out, an exemption or a matching rule is evaluated individually. For a given tenant, day and
//! view (the active lists, tenants and rules at one catalog revision), the evaluation of any other number depends only
//! on its area code and on the lists that contain it. It is computed once and kept in an [`EvaluationCache`] until the
//! view or the day changes, so a bulk check costs one table lookup per number.

mod cache;

use std::hash::{BuildHasher, Hash};
use std::ops::Range;
use std::sync::Arc;

use dnc_core::base::bits::{CHUNK_LEN, ones};
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, CheckTime, Evaluation, Matches, Verdict, evaluate};

pub use self::cache::EvaluationCache;
use self::cache::{CacheEntries, CacheKey, CacheReader, NO_ENTRY};
use super::node_response::RegistryBitmap;
use super::shard_read::{ShardMatches, ShardRead};
use crate::evaluation::{SharedEvaluation, is_unique, offload_if_many};
use crate::policy::{PolicyColumns, PolicyKind, PolicyResults};

/// A cache key has one bit for each of the view's first 64 registries.
const MAX_LISTS: usize = 64;

/// The evaluations of a sequence of numbers. A shared evaluation is stored once.
#[derive(Clone, Debug, Default)]
pub struct Evaluations {
    distinct: Vec<Arc<SharedEvaluation>>,
    /// For each number, its index in `distinct`.
    indices: Vec<u32>,
    policies: PolicyColumns,
}

/// A number whose evaluation is not cacheable, or is not cached yet.
struct CacheMiss {
    /// The index of the number's shard read among the completed ones. `offset` is its index within that read.
    read_index: usize,
    offset: usize,
    number: PhoneNumber,
    position: usize,
    /// `None` if the number must be evaluated individually.
    key: Option<CacheKey>,
}

/// Collects the distinct evaluations of one check.
#[derive(Default)]
struct EvaluationsBuilder {
    distinct: Vec<Arc<SharedEvaluation>>,
    /// Maps a cache index to an index in `distinct`, or to [`NO_ENTRY`].
    by_cache_index: Vec<u32>,
    /// Maps the hash of an uncached evaluation to its index in `distinct`.
    by_hash: foldhash::HashMap<u64, u32>,
}

/// Evaluates the `count` numbers of a check. A number whose shard read has too few responses is unavailable.
pub fn evaluate_all(
    count: usize,
    scope: &CallScope,
    cache: &EvaluationCache,
    reads: &[ShardRead<'_>],
    now: CheckTime,
) -> Evaluations {
    let (mut builder, mut indices) = (EvaluationsBuilder::default(), vec![NO_ENTRY; count]);
    let mut shard_matches: Vec<(&ShardRead<'_>, ShardMatches<'_>)> =
        reads.iter().filter_map(|read| Some((read, read.matches()?))).collect();
    let misses = builder.fill_from_cache(&shard_matches, scope.tenant, cache, &mut indices);
    let evaluate_miss = |miss: &CacheMiss| {
        let shard_matches = &mut shard_matches[miss.read_index].1;
        let mut matches = shard_matches.per_number.remove(&miss.offset).unwrap_or_default();
        matches.lists = shard_matches.registries_listing(miss.offset);
        let evaluation = evaluate(miss.number, &matches, cache.view(), scope, now);
        let inserted = match miss.key {
            Some(key) => cache.insert(key, miss.number.area(), evaluation),
            None => Err(evaluation),
        };
        indices[miss.position] = match inserted {
            Ok(index) => builder.index_for(&cache.entries.read(), index),
            Err(evaluation) => builder.push(evaluation),
        };
    };
    offload_if_many(misses.len(), || misses.iter().for_each(evaluate_miss));
    if indices.contains(&NO_ENTRY) {
        let unavailable = builder.push(Evaluation::unavailable());
        indices.iter_mut().filter(|index| **index == NO_ENTRY).for_each(|index| *index = unavailable);
    }
    Evaluations { distinct: builder.distinct, indices, ..Evaluations::default() }
}

// === impl Evaluations ===

impl Evaluations {
    /// Gives `count` numbers the same evaluation.
    pub fn uniform(evaluation: Evaluation, count: usize) -> Evaluations {
        Evaluations { distinct: vec![Arc::new(evaluation.into())], indices: vec![0; count], ..Evaluations::default() }
    }

    /// The count of evaluated numbers.
    pub fn len(&self) -> usize {
        self.indices.len()
    }

    /// Whether no number was evaluated.
    pub fn is_empty(&self) -> bool {
        self.indices.is_empty()
    }

    /// The evaluation of the number at `position`.
    pub fn get(&self, position: usize) -> Option<&Arc<SharedEvaluation>> {
        self.distinct.get(self.index_of(position)?)
    }

    /// The index in [`Evaluations::distinct`] for the number at `position`.
    #[inline]
    pub fn index_of(&self, position: usize) -> Option<usize> {
        self.indices.get(position).map(|index| *index as usize)
    }

    /// Each number's index in [`Evaluations::distinct`], in request order.
    pub fn indices(&self) -> impl Iterator<Item = usize> + '_ {
        self.indices.iter().map(|index| *index as usize)
    }

    /// The stored evaluations. One that many numbers share appears once.
    pub fn distinct(&self) -> &[Arc<SharedEvaluation>] {
        &self.distinct
    }

    /// Extracts the evaluations of a range of numbers, without those of other numbers and without policy results.
    pub fn slice(&self, range: Range<usize>) -> Evaluations {
        let (mut distinct, mut remap) = (Vec::new(), vec![NO_ENTRY; self.distinct.len()]);
        let new_index = |index: &u32| {
            let (evaluation, new_index) = (&self.distinct[*index as usize], &mut remap[*index as usize]);
            if *new_index == NO_ENTRY {
                *new_index = append(&mut distinct, Arc::clone(evaluation));
            }
            *new_index
        };
        let indices = self.indices[range].iter().map(new_index).collect();
        Evaluations { distinct, indices, ..Evaluations::default() }
    }

    /// Gives each position `i` the evaluation that is now at position `indices[i]`.
    pub(super) fn rearrange(&mut self, indices: &[usize]) {
        self.indices = indices.iter().map(|index| self.indices[*index]).collect();
    }

    /// The calling hours of each number, and the consent result of each of [`Evaluations::distinct`].
    pub fn policies(&self) -> &PolicyColumns {
        &self.policies
    }

    /// The calling hours and consent of a number.
    #[inline]
    pub fn policy(&self, position: usize) -> PolicyResults {
        let consent = self.index_of(position).and_then(|index| self.policies.consent(index));
        PolicyResults { hours: self.policies.hours(position).cloned(), consent: consent.cloned() }
    }

    /// Gives each number the evaluation that `change` returns for its key, if any. `change` runs once for each distinct pair.
    pub fn refine<K: Copy + Eq + Hash>(
        &mut self,
        keys: impl Iterator<Item = K>,
        change: impl Fn(&Evaluation, K) -> Option<Evaluation>,
    ) {
        let (old, mut known) = (std::mem::take(&mut self.distinct), foldhash::HashMap::default());
        let consents = std::mem::take(&mut self.policies.consents);
        let keys = keys.map(Some).chain(std::iter::repeat(None));
        for (index, key) in self.indices.iter_mut().zip(keys) {
            let shared = &old[*index as usize];
            *index = *known.entry((*index, key)).or_insert_with(|| {
                self.policies.consents.extend(consents.get(*index as usize).cloned());
                let changed = key.and_then(|key| change(shared.evaluation(), key));
                append(
                    &mut self.distinct,
                    changed.map_or_else(|| Arc::clone(shared), |changed| Arc::new(changed.into())),
                )
            });
        }
    }

    /// Attaches policy results, and turns CLEAR into UNKNOWN where an enforced policy forbids the call. No other
    /// verdict changes.
    pub fn apply_policies(&mut self, mut policies: PolicyColumns) {
        for evaluation in self.distinct.iter_mut().filter(|evaluation| evaluation.verdict() == Verdict::Clear) {
            if evaluation.evaluation().state_rules.as_ref().is_some_and(|result| result.forbids_call()) {
                *evaluation = Arc::clone(evaluation.blocked_by(PolicyKind::StateRules));
            }
        }
        for (evaluation, consent) in self.distinct.iter_mut().zip(&policies.consents) {
            if evaluation.verdict() == Verdict::Clear && consent.as_ref().is_some_and(|consent| consent.forbids_call())
            {
                *evaluation = Arc::clone(evaluation.blocked_by(PolicyKind::Consent));
            }
        }
        let is_forbidden: Vec<bool> = policies.hours.iter().map(|hours| hours.forbids_call()).collect();
        if is_forbidden.contains(&true) {
            // For each evaluation: its index within calling hours, and its index outside them.
            let mut remap: Vec<[u32; 2]> = (0..).take(self.distinct.len()).map(|index| [index, NO_ENTRY]).collect();
            for (index, hours) in self.indices.iter_mut().zip(&policies.hours_index) {
                let old_index = *index as usize;
                let new_index = &mut remap[old_index][usize::from(is_forbidden[*hours as usize])];
                if *new_index == NO_ENTRY && self.distinct[old_index].verdict() == Verdict::Clear {
                    let unknown = Arc::clone(self.distinct[old_index].blocked_by(PolicyKind::Hours));
                    policies.consents.extend(policies.consents.get(old_index).cloned());
                    *new_index = append(&mut self.distinct, unknown);
                } else if *new_index == NO_ENTRY {
                    *new_index = *index;
                }
                *index = *new_index;
            }
        }
        self.policies = policies;
    }
}

impl FromIterator<Evaluation> for Evaluations {
    fn from_iter<I: IntoIterator<Item = Evaluation>>(evaluations: I) -> Evaluations {
        let distinct: Vec<_> =
            evaluations.into_iter().map(|evaluation| Arc::new(SharedEvaluation::from(evaluation))).collect();
        let indices = (0..).take(distinct.len()).collect();
        Evaluations { distinct, indices, ..Evaluations::default() }
    }
}

// === impl EvaluationsBuilder ===

impl EvaluationsBuilder {
    /// Fills in `indices` for the numbers whose evaluation is cached, and returns the others.
    fn fill_from_cache(
        &mut self,
        shard_matches: &[(&ShardRead<'_>, ShardMatches<'_>)],
        tenant: TenantId,
        cache: &EvaluationCache,
        indices: &mut [u32],
    ) -> Vec<CacheMiss> {
        let view = cache.view();
        // Match rules before taking the lock that all tenants share, because regular expressions can be slow.
        let mut has_rule = vec![false; if view.rules.is_empty() { 0 } else { indices.len() }];
        for (read, _) in shard_matches.iter().filter(|_| !view.rules.is_empty()) {
            for (number, position) in read.numbers_from(0) {
                has_rule[position] = !view.rules.matching(number, tenant).is_empty();
            }
        }
        let entries = cache.entries.read();
        let mut reader = CacheReader::new(&entries, tenant);
        // Lists with and without a bit in the cache key. A number on an unkeyed list is evaluated individually.
        let (mut keyed, mut unkeyed) = (Vec::new(), Vec::new());
        let mut misses = Vec::new();
        for (read_index, (read, shard_matches)) in shard_matches.iter().enumerate() {
            keyed.clear();
            unkeyed.clear();
            for (registry, bitmap) in shard_matches.lists() {
                match view.registries.binary_search_by_key(&registry, |entry| entry.id) {
                    Ok(index) if index < MAX_LISTS => keyed.push((index, bitmap)),
                    _ => unkeyed.push(bitmap),
                }
            }
            // The cache key has no shard, so the numbers of an unconfirmed shard must not share an evaluation.
            let is_unconfirmed = !view.unconfirmed_shards.is_empty()
                && read.numbers_from(0).next().is_some_and(|(number, _)| view.is_shard_unconfirmed(number));
            // For most shards, this one test covers all numbers.
            let all_cacheable =
                shard_matches.per_number.is_empty() && unkeyed.is_empty() && view.rules.is_empty() && !is_unconfirmed;
            let is_uncacheable = |offset, position: usize| {
                is_unconfirmed
                    || shard_matches.per_number.get(&offset).is_some_and(|matches| has_entry_of(tenant, matches))
                    || unkeyed.iter().any(|bitmap| bitmap.get(offset))
                    || has_rule.get(position) == Some(&true)
            };
            for first in (0..read.size()).step_by(CHUNK_LEN) {
                let lists = list_masks(&keyed, first);
                // Look up all cache indices first, in a short loop that the CPU can pipeline. The list mask selects the
                // page directly, because a search would mispredict a branch for every other number. This made packed
                // checks about 17% faster.
                let mut cache_indices = [NO_ENTRY; CHUNK_LEN];
                for ((index, lists), (number, _)) in cache_indices.iter_mut().zip(&lists).zip(read.numbers_from(first))
                {
                    *index = reader.index_of(*lists, number.area());
                }
                for (offset, ((index, lists), (number, position))) in
                    (first..).zip(cache_indices.iter().zip(&lists).zip(read.numbers_from(first)))
                {
                    let is_cacheable = all_cacheable || !is_uncacheable(offset, position);
                    if is_cacheable && *index != NO_ENTRY {
                        indices[position] = self.index_for(&entries, *index);
                    } else {
                        let key = is_cacheable.then_some(CacheKey { tenant, list_mask: *lists });
                        misses.push(CacheMiss { read_index, offset, number, position, key });
                    }
                }
            }
        }
        misses
    }

    /// Returns the index in `distinct` for a cache entry.
    #[inline]
    fn index_for(&mut self, entries: &CacheEntries, cache_index: u32) -> u32 {
        match self.by_cache_index.get(cache_index as usize) {
            Some(index) if *index != NO_ENTRY => *index,
            _ => self.push_cached(entries, cache_index as usize),
        }
    }

    /// Adds a cache entry to `distinct` when the first number uses it.
    #[cold]
    fn push_cached(&mut self, entries: &CacheEntries, cache_index: usize) -> u32 {
        if self.by_cache_index.len() <= cache_index {
            self.by_cache_index.resize(cache_index + 1, NO_ENTRY);
        }
        self.by_cache_index[cache_index] = append(&mut self.distinct, Arc::clone(&entries.evaluations[cache_index]));
        self.by_cache_index[cache_index]
    }

    /// Adds an uncached evaluation, unless an equal one exists, and returns its index. Unlisted numbers with consent, and
    /// numbers that match the same rule, are then encoded and recorded once.
    fn push(&mut self, evaluation: Evaluation) -> u32 {
        let hash = (!is_unique(&evaluation)).then(|| self.by_hash.hasher().hash_one(&evaluation));
        if let Some(&index) = hash.and_then(|hash| self.by_hash.get(&hash))
            && *self.distinct[index as usize].evaluation() == evaluation
        {
            return index;
        }
        let index = append(&mut self.distinct, Arc::new(evaluation.into()));
        self.by_hash.extend(hash.map(|hash| (hash, index)));
        index
    }
}

/// The entries of other tenants have no effect on an evaluation.
fn has_entry_of(tenant: TenantId, Matches { lists: _, opt_outs, exemptions }: &Matches) -> bool {
    opt_outs.iter().any(|entry| entry.tenant == tenant) || exemptions.iter().any(|entry| entry.tenant == tenant)
}

/// Returns a mask of the lists that contain each of the [`CHUNK_LEN`] numbers from offset `first`. A list's bit is its
/// index in the view.
fn list_masks(lists: &[(usize, RegistryBitmap<'_>)], first: usize) -> [u64; CHUNK_LEN] {
    let mut masks = [0; CHUNK_LEN];
    for (bit, bitmap) in lists {
        ones(bitmap.word(first)).for_each(|offset| masks[offset] |= 1 << bit);
    }
    masks
}

fn append(distinct: &mut Vec<Arc<SharedEvaluation>>, evaluation: Arc<SharedEvaluation>) -> u32 {
    distinct.push(evaluation);
    u32::try_from(distinct.len() - 1).expect("a check has fewer than 2^32 numbers")
}

#[cfg(test)]
mod tests;
