//! Turns the replicas' lookup results into evaluations: verdicts with their reasons and evidence. Numbers
//! with the same inputs share one class of evaluation.
//!
//! For a given tenant, day and view (the active lists, tenants and rules at one catalog revision), a number's class
//! depends only on its area code, the lists that contain it, and the terms of its opt-out or exemption. It is computed once
//! and kept in an [`EvaluationCache`] until the view or the day changes, so a bulk check costs one table lookup per
//! number. A number with several entries or a matching rule is evaluated individually.

mod cache;
mod entries;

use std::hash::BuildHasher;
use std::sync::Arc;

use dnc_core::base::bits::{CHUNK_LEN, ones};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::hits::EntryHit;
use dnc_core::verdict::{CallScope, CheckTime, Evaluation, Matches, OwnValues, evaluate};

pub use self::cache::EvaluationCache;
use self::cache::{CacheEntries, CacheKey, CacheReader, EntryClasses, EntryKey};
use self::entries::{EntryReader, NumberEntries};
use super::evaluations::{Evaluations, NO_ENTRY, append};
use super::node_response::ReadBitmap;
use super::shard_read::{ShardMatches, ShardRead};
use crate::evaluation::offload_if_many;

/// A cache key has one bit for each of the view's first 64 registries.
const MAX_LISTS: usize = 64;

/// A completed shard read with its results.
type CompletedRead<'a> = (&'a ShardRead<'a>, ShardMatches<'a>);

/// A number whose evaluation is not cacheable, or is not cached yet.
struct CacheMiss<'a> {
    /// The index of the number's shard read among the completed ones. `offset` is its index within that read.
    read_index: usize,
    offset: usize,
    number: PhoneNumber,
    position: usize,
    hits: &'a [EntryHit],
    key: MissKey,
}

/// Where the evaluation of a [`CacheMiss`] is cached.
#[derive(Clone, Copy)]
enum MissKey {
    Plain(CacheKey),
    Entry(EntryKey),
    /// The number's consent ends at this time, and the key is that of a consent without an end.
    EndlessConsent(EntryKey, u64),
    Uncacheable,
}

/// Collects the evaluations of one check.
#[derive(Default)]
struct EvaluationsBuilder {
    result: Evaluations,
    /// Maps a cache index to an index in `distinct`, or to [`NO_ENTRY`].
    by_cache_index: Vec<u32>,
    /// Maps the hash of an uncached class to its index in `distinct`.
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
    let mut builder = EvaluationsBuilder::default();
    builder.result.indices = vec![NO_ENTRY; count];
    let mut completed: Vec<CompletedRead<'_>> = reads.iter().filter_map(|read| Some((read, read.matches()?))).collect();
    let misses = builder.fill_from_cache(&completed, scope, cache, now);
    let evaluate_miss = |miss: &CacheMiss<'_>| {
        let shard_matches = &mut completed[miss.read_index].1;
        let mut matches = shard_matches.per_number.remove(&miss.offset).unwrap_or_default();
        matches.lists = shard_matches.registries_listing(miss.offset);
        if let Some(entries) = shard_matches.entries {
            miss.hits.iter().for_each(|hit| entries.tables.terms[hit.terms as usize].add_to(hit, &mut matches));
        }
        let class_of = |matches: &Matches| evaluate(miss.number, matches, cache.view(), scope, now).into_class();
        if let MissKey::EndlessConsent(key, end_ms) = miss.key {
            // This only fills the cache for later checks. An expired exemption has another end, and stays expired.
            let mut endless = matches.clone();
            endless
                .exemptions
                .iter_mut()
                .for_each(|entry| entry.expires_ms = entry.expires_ms.filter(|ms| *ms != end_ms));
            let (class, own) = class_of(&endless);
            let _ = cache.insert_for_entry(scope.tenant, key, class, own);
        }
        let (class, own) = class_of(&matches);
        if class.sole_id().is_some() || own != OwnValues::NONE {
            builder.set_own(miss.position, own);
        }
        let inserted = match miss.key {
            MissKey::Plain(key) => cache.insert(key, miss.number.area(), class),
            MissKey::Entry(key) => cache.insert_for_entry(scope.tenant, key, class, own),
            MissKey::EndlessConsent(..) | MissKey::Uncacheable => Err(class),
        };
        builder.result.indices[miss.position] = match inserted {
            Ok(index) => builder.index_for(&cache.entries.read(), index),
            Err(class) => builder.push(class),
        };
    };
    offload_if_many(misses.len(), || misses.iter().for_each(evaluate_miss));
    if builder.result.indices.contains(&NO_ENTRY) {
        let unavailable = builder.push(Evaluation::unavailable());
        builder.result.indices.iter_mut().filter(|index| **index == NO_ENTRY).for_each(|index| *index = unavailable);
    }
    for (read, shard_matches) in &completed {
        if let Some(bitmap) = shard_matches.entries.and_then(|entries| entries.without_attempts()) {
            let all = &mut builder.result.without_attempts;
            all.resize(count, false);
            read.numbers_from(0).enumerate().for_each(|(offset, (_, position))| all[position] = bitmap.get(offset));
        }
    }
    builder.result
}

// === impl EvaluationsBuilder ===

impl EvaluationsBuilder {
    /// Fills in the numbers whose class is cached, and returns the others.
    fn fill_from_cache<'a>(
        &mut self,
        completed: &[CompletedRead<'a>],
        scope: &CallScope,
        cache: &EvaluationCache,
        now: CheckTime,
    ) -> Vec<CacheMiss<'a>> {
        let (view, tenant) = (cache.view(), scope.tenant);
        // Match rules before taking the lock that all tenants share, because regular expressions can be slow.
        let mut has_rule = vec![false; if view.rules.is_empty() { 0 } else { self.result.len() }];
        for (read, _) in completed.iter().filter(|_| !view.rules.is_empty()) {
            for (number, position) in read.numbers_from(0) {
                has_rule[position] = !view.rules.matching(number, tenant).is_empty();
            }
        }
        let mut entry_reader = EntryReader::new(scope, cache, now);
        let entries = cache.entries.read();
        let (mut reader, classes) = (CacheReader::new(&entries, tenant), entries.entry_classes.get(&tenant));
        // Lists with and without a bit in the cache key. A number on an unkeyed list is evaluated individually.
        let (mut keyed, mut unkeyed) = (Vec::new(), Vec::new());
        let mut misses = Vec::new();
        for (read_index, (read, shard_matches)) in completed.iter().enumerate() {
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
            let all_cacheable = unkeyed.is_empty() && view.rules.is_empty() && !is_unconfirmed;
            let is_uncacheable = |offset, position: usize| {
                is_unconfirmed
                    || unkeyed.iter().any(|bitmap| bitmap.get(offset))
                    || has_rule.get(position) == Some(&true)
            };
            let all_plain = entry_reader.start_shard(shard_matches.entries) == 0
                && shard_matches.per_number.is_empty()
                && all_cacheable;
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
                for (offset, ((&index, &list_mask), (number, position))) in
                    (first..).zip(cache_indices.iter().zip(&lists).zip(read.numbers_from(first)))
                {
                    if all_plain && index != NO_ENTRY {
                        self.result.indices[position] = self.index_for(&entries, index);
                        continue;
                    }
                    let hits = entry_reader.take_hits(offset);
                    let found = match shard_matches.per_number.get(&offset) {
                        Some(matches) => entry_reader.classify_matches(matches, number.area(), list_mask),
                        None => entry_reader.classify_hits(hits, number.area(), list_mask),
                    };
                    let key = match with_end_if_needed(found, classes, &entries) {
                        _ if !all_cacheable && is_uncacheable(offset, position) => MissKey::Uncacheable,
                        NumberEntries::Unusual => MissKey::Uncacheable,
                        NumberEntries::None if index == NO_ENTRY => MissKey::Plain(CacheKey { tenant, list_mask }),
                        NumberEntries::None => {
                            self.result.indices[position] = self.index_for(&entries, index);
                            continue;
                        }
                        NumberEntries::ExpiringConsent(key, _, end_ms) => MissKey::EndlessConsent(key, end_ms),
                        NumberEntries::One(key, id) => match classes.and_then(|classes| classes.get(&key)) {
                            Some(&(index, own)) => {
                                self.result.indices[position] = self.index_for(&entries, index);
                                self.set_own(position, own.with_id(id));
                                continue;
                            }
                            None => MissKey::Entry(key),
                        },
                    };
                    misses.push(CacheMiss { read_index, offset, number, position, hits, key });
                }
            }
        }
        misses
    }

    #[inline]
    fn set_own(&mut self, position: usize, own: OwnValues) {
        self.result.own.resize(self.result.indices.len(), OwnValues::NONE);
        self.result.own[position] = own;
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
        let index = append(&mut self.result.distinct, Arc::clone(&entries.evaluations[cache_index]));
        self.by_cache_index[cache_index] = index;
        index
    }

    /// Adds an uncached class, unless an equal one exists, and returns its index. It is then encoded and recorded once.
    fn push(&mut self, class: Evaluation) -> u32 {
        let hash = self.by_hash.hasher().hash_one(&class);
        if let Some(&index) = self.by_hash.get(&hash)
            && *self.result.distinct[index as usize].evaluation() == class
        {
            return index;
        }
        let index = append(&mut self.result.distinct, Arc::new(class.into()));
        self.by_hash.insert(hash, index);
        index
    }
}

/// Chooses the key of an expiring consent, once the class of a consent without an end is cached.
#[inline]
fn with_end_if_needed(found: NumberEntries, classes: Option<&EntryClasses>, entries: &CacheEntries) -> NumberEntries {
    let NumberEntries::ExpiringConsent(key, id, end_ms) = found else { return found };
    let Some(&(index, _)) = classes.and_then(|classes| classes.get(&key)) else { return found };
    let is_needed = !entries.evaluations[index as usize].evaluation().is_unaffected_by_end(end_ms);
    NumberEntries::One(EntryKey { expires_ms: is_needed.then_some(end_ms), ..key }, id)
}

/// Returns a mask of the lists that contain each of the [`CHUNK_LEN`] numbers from offset `first`. A list's bit is its
/// index in the view.
fn list_masks(lists: &[(usize, ReadBitmap<'_>)], first: usize) -> [u64; CHUNK_LEN] {
    let mut masks = [0; CHUNK_LEN];
    for (bit, bitmap) in lists {
        ones(bitmap.word(first)).for_each(|offset| masks[offset] |= 1 << bit);
    }
    masks
}

#[cfg(test)]
mod tests;
