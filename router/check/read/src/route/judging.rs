//! Judging what was found. Numbers that share all that judges them share one judgement.
//!
//! A number with something of its own (a live entry, an exemption, a rule that matches it) is judged for itself. Of any other the
//! judgement depends on its area and on the lists that list it alone, for one tenant, by one view and on one day. It is made once
//! and kept in a [`JudgementCache`] as long as view and day last, so that a bulk costs a look into a table for each number.

mod cache;

use std::ops::Range;
use std::sync::Arc;

use dnc_core::bits::{CHUNK, ones};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Judgement, Now, Verdict, judge};

pub use self::cache::JudgementCache;
use self::cache::{CacheEntries, CacheKey, CacheReader, NO_ENTRY};
use super::listed::Held;
use super::shard_read::{Found, ShardRead};
use crate::judgement::SharedJudgement;
use crate::policy::{PolicyColumns, PolicyKind, PolicyResults};

/// Lists that a key tells apart: those that come first in the view.
const MAX_LISTS: usize = 64;

/// A judgement for each of some numbers; one that many share is held once.
#[derive(Clone, Debug, Default)]
pub struct Judgements {
    distinct: Vec<Arc<SharedJudgement>>,
    /// For each number its place among these.
    of: Vec<u32>,
    policies: PolicyColumns,
}

/// A number that the cache cannot judge, or cannot yet.
struct CacheMiss {
    /// Which of what was found, and its place there.
    found: usize,
    at: usize,
    number: PhoneNumber,
    position: usize,
    /// Under which key it belongs, if it has nothing of its own.
    key: Option<CacheKey>,
}

/// The judgements of one check.
#[derive(Default)]
struct Judging {
    distinct: Vec<Arc<SharedJudgement>>,
    /// Where each judgement of the cache is among them, or [`NO_ENTRY`].
    places: Vec<u32>,
}

/// Judges each of so many numbers by what its shard's replicas found; without a settled answer it is unavailable.
pub fn judge_all(
    numbers: usize,
    asker: &CallScope,
    cache: &JudgementCache,
    reads: &[ShardRead<'_>],
    now: Now,
) -> Judgements {
    let (mut judging, mut of) = (Judging::default(), vec![NO_ENTRY; numbers]);
    let found: Vec<(&ShardRead<'_>, Found<'_>)> = reads.iter().filter_map(|read| Some((read, read.found()?))).collect();
    for left in judging.look_up(&found, asker.tenant, cache, &mut of) {
        let found = &found[left.found].1;
        let mut findings = found.own.get(&left.at).cloned().unwrap_or_default();
        findings.bulk = found.lists_of(left.at);
        let made = judge(left.number, &findings, cache.view(), asker, now);
        let kept = match left.key {
            Some(key) => cache.keep(key, left.number.area(), made),
            None => Err(made),
        };
        of[left.position] = match kept {
            Ok(place) => judging.known(&cache.kept.read(), place),
            Err(made) => judging.place(made),
        };
    }
    if of.contains(&NO_ENTRY) {
        let unavailable = judging.place(Judgement::unavailable());
        of.iter_mut().filter(|place| **place == NO_ENTRY).for_each(|place| *place = unavailable);
    }
    Judgements { distinct: judging.distinct, of, ..Judgements::default() }
}

// === impl Judgements ===

impl Judgements {
    /// One judgement for so many numbers.
    pub fn all(judgement: Judgement, numbers: usize) -> Judgements {
        Judgements { distinct: vec![Arc::new(judgement.into())], of: vec![0; numbers], ..Judgements::default() }
    }

    /// How many numbers were judged.
    pub fn len(&self) -> usize {
        self.of.len()
    }

    /// No number was judged.
    pub fn is_empty(&self) -> bool {
        self.of.is_empty()
    }

    /// The judgement of a number.
    pub fn get(&self, at: usize) -> Option<&Arc<SharedJudgement>> {
        self.distinct.get(self.place(at)?)
    }

    /// Where the judgement of a number is among [`Judgements::distinct`].
    #[inline]
    pub fn place(&self, at: usize) -> Option<usize> {
        self.of.get(at).map(|place| *place as usize)
    }

    /// The same of each number, in their order.
    pub fn places(&self) -> impl Iterator<Item = usize> + '_ {
        self.of.iter().map(|place| *place as usize)
    }

    /// The judgements, each held once if many numbers share it.
    pub fn distinct(&self) -> &[Arc<SharedJudgement>] {
        &self.distinct
    }

    /// The judgements of some numbers, without those of any other number and without policy results.
    pub fn part(&self, numbers: Range<usize>) -> Judgements {
        let (mut distinct, mut places) = (Vec::new(), vec![NO_ENTRY; self.distinct.len()]);
        let new_place = |place: &u32| {
            let (judgement, new_place) = (&self.distinct[*place as usize], &mut places[*place as usize]);
            if *new_place == NO_ENTRY {
                *new_place = append(&mut distinct, Arc::clone(judgement));
            }
            *new_place
        };
        let of = self.of[numbers].iter().map(new_place).collect();
        Judgements { distinct, of, ..Judgements::default() }
    }

    /// Gives each position the judgement that is now at its index.
    pub(super) fn rearrange(&mut self, indices: &[usize]) {
        self.of = indices.iter().map(|index| self.of[*index]).collect();
    }

    /// The calling hours of each number, and the consent result of each of [`Judgements::distinct`].
    pub fn policies(&self) -> &PolicyColumns {
        &self.policies
    }

    /// The calling hours and consent of a number.
    #[inline]
    pub fn policy(&self, at: usize) -> PolicyResults {
        let consent = self.place(at).and_then(|place| self.policies.consent(place));
        PolicyResults { hours: self.policies.hours(at).cloned(), consent: consent.cloned() }
    }

    /// Attaches policy results, and turns CLEAR into UNKNOWN where an enforced one forbids the call. No other verdict changes.
    pub fn apply(&mut self, mut policies: PolicyColumns) {
        for (judged, consent) in self.distinct.iter_mut().zip(&policies.consents) {
            if judged.verdict() == Verdict::Clear && consent.as_ref().is_some_and(|consent| consent.blocks()) {
                *judged = Arc::clone(judged.withheld(PolicyKind::Consent));
            }
        }
        let blocks: Vec<bool> = policies.hours.iter().map(|hours| hours.blocks()).collect();
        if blocks.contains(&true) {
            // For each judgement: its place, and its place outside the hours.
            let mut places: Vec<[u32; 2]> = (0..).take(self.distinct.len()).map(|place| [place, NO_ENTRY]).collect();
            for (place, hours) in self.of.iter_mut().zip(&policies.hours_index) {
                let before = *place as usize;
                let after = &mut places[before][usize::from(blocks[*hours as usize])];
                if *after == NO_ENTRY && self.distinct[before].verdict() == Verdict::Clear {
                    let unknown = Arc::clone(self.distinct[before].withheld(PolicyKind::Hours));
                    policies.consents.extend(policies.consents.get(before).cloned());
                    *after = append(&mut self.distinct, unknown);
                } else if *after == NO_ENTRY {
                    *after = *place;
                }
                *place = *after;
            }
        }
        self.policies = policies;
    }
}

impl FromIterator<Judgement> for Judgements {
    fn from_iter<I: IntoIterator<Item = Judgement>>(judgements: I) -> Judgements {
        let distinct: Vec<_> =
            judgements.into_iter().map(|judgement| Arc::new(SharedJudgement::from(judgement))).collect();
        let of = (0..).take(distinct.len()).collect();
        Judgements { distinct, of, ..Judgements::default() }
    }
}

// === impl Judging ===

impl Judging {
    /// Judges what the cache knows, each number in its position; the numbers that are left.
    fn look_up(
        &mut self,
        found: &[(&ShardRead<'_>, Found<'_>)],
        tenant: TenantId,
        cache: &JudgementCache,
        of: &mut [u32],
    ) -> Vec<CacheMiss> {
        let view = cache.view();
        // Before taking the lock that all tenants share, because regular expressions can be slow.
        let mut has_rule = vec![false; if view.rules.is_empty() { 0 } else { of.len() }];
        for (read, _) in found.iter().filter(|_| !view.rules.is_empty()) {
            for (number, position) in read.numbers_from(0) {
                has_rule[position] = !view.rules.matching(number, tenant).is_empty();
            }
        }
        let kept = cache.kept.read();
        let mut open = CacheReader::new(&kept, tenant);
        // The lists that a key can name, by their bits, and those that it cannot: whatever these list is judged for itself.
        let (mut named, mut others) = (Vec::new(), Vec::new());
        let mut left = Vec::new();
        for (which, (read, found)) in found.iter().enumerate() {
            named.clear();
            others.clear();
            for (registry, held) in found.lists() {
                match view.registries.binary_search_by_key(&registry, |known| known.id) {
                    Ok(place) if place < MAX_LISTS => named.push((place, held)),
                    _ => others.push(held),
                }
            }
            // For most shards this is known at once for all of their numbers.
            let none_for_itself = found.own.is_empty() && others.is_empty() && view.rules.is_empty();
            let for_itself = |at, position: usize| {
                found.own.contains_key(&at)
                    || others.iter().any(|held| held.get(at))
                    || has_rule.get(position) == Some(&true)
            };
            for first in (0..read.size()).step_by(CHUNK) {
                let lists = lists_of(&named, first);
                // All places in the cache first: a loop of few steps, of which the processor takes many at once. The
                // lists lead to the place without a search, in which it would guess wrong for every other number:
                // packed bulks gained a sixth.
                let mut places = [NO_ENTRY; CHUNK];
                for ((place, lists), (number, _)) in places.iter_mut().zip(&lists).zip(read.numbers_from(first)) {
                    *place = open.place(*lists, number.area());
                }
                for (at, ((place, lists), (number, position))) in
                    (first..).zip(places.iter().zip(&lists).zip(read.numbers_from(first)))
                {
                    let alike = none_for_itself || !for_itself(at, position);
                    if alike && *place != NO_ENTRY {
                        of[position] = self.known(&kept, *place);
                    } else {
                        let key = alike.then_some(CacheKey { tenant, lists: *lists });
                        left.push(CacheMiss { found: which, at, number, position, key });
                    }
                }
            }
        }
        left
    }

    /// The place in this check of a judgement that the cache has at this one.
    #[inline]
    fn known(&mut self, kept: &CacheEntries, at: u32) -> u32 {
        match self.places.get(at as usize) {
            Some(place) if *place != NO_ENTRY => *place,
            _ => self.bring(kept, at as usize),
        }
    }

    /// Its first number gives it one.
    #[cold]
    fn bring(&mut self, kept: &CacheEntries, at: usize) -> u32 {
        if self.places.len() <= at {
            self.places.resize(at + 1, NO_ENTRY);
        }
        self.places[at] = append(&mut self.distinct, Arc::clone(&kept.judgements[at]));
        self.places[at]
    }

    /// A place for a judgement that no other number has.
    fn place(&mut self, judgement: Judgement) -> u32 {
        append(&mut self.distinct, Arc::new(judgement.into()))
    }
}

/// Which lists hold each of a shard read's numbers from this place on, by the places of the lists in the view.
fn lists_of(lists: &[(usize, Held<'_>)], first: usize) -> [u64; CHUNK] {
    let mut of = [0; CHUNK];
    for (place, held) in lists {
        ones(held.word(first)).for_each(|at| of[at] |= 1 << place);
    }
    of
}

fn append(distinct: &mut Vec<Arc<SharedJudgement>>, judgement: Arc<SharedJudgement>) -> u32 {
    distinct.push(judgement);
    u32::try_from(distinct.len() - 1).expect("no more than numbers in a check")
}

#[cfg(test)]
mod tests;
