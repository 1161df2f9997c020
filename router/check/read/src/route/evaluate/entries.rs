//! Reduces a number's opt-outs and exemptions to the key of its class.

use std::sync::Arc;

use dnc_core::base::ids::RequestId;
use dnc_core::number::area::Area;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::verdict::hits::{EntryHit, EntryTerms};
use dnc_core::verdict::{CallScope, CheckTime, Matches, OptOutMatch};
use jiff::civil::Date;

use super::cache::{EntryKey, EvaluationCache, TermsId};
use crate::route::node_response::{EntrySlice, EntryTables};

/// The entries of a number that can affect one call.
pub(super) enum NumberEntries {
    None,
    One(EntryKey, RequestId),
    /// One consent, with its expiration time. That seldom affects the result, so the key has none.
    ExpiringConsent(EntryKey, RequestId, u64),
    /// The number must be evaluated individually.
    Unusual,
}

/// What one [`EntryTerms`] mean for a call.
#[derive(Clone, Copy)]
enum Relevance {
    /// It belongs to another tenant, or is an exemption for another brand.
    None,
    /// The basis is that of an exemption.
    Cached(TermsId, Option<Basis>),
    Uncacheable,
}

/// Reads the hits of one shard after another, in order.
pub(super) struct EntryReader<'a, 'c> {
    scope: &'c CallScope,
    cache: &'c EvaluationCache,
    now: CheckTime,
    /// The relevance of each of a response's terms. `current` is the index of the shard's response.
    responses: Vec<(&'a Arc<EntryTables>, Vec<Relevance>)>,
    current: usize,
    /// The shard's remaining hits, and the position of its first number.
    hits: &'a [EntryHit],
    offset: usize,
}

impl<'a, 'c> EntryReader<'a, 'c> {
    pub fn new(scope: &'c CallScope, cache: &'c EvaluationCache, now: CheckTime) -> Self {
        Self { scope, cache, now, responses: Vec::new(), current: 0, hits: &[], offset: 0 }
    }

    /// Returns the count of the shard's hits.
    pub fn start_shard(&mut self, entries: Option<&'a EntrySlice>) -> usize {
        self.hits = entries.map_or(&[], EntrySlice::hits);
        if let Some(EntrySlice { tables, offset, .. }) = entries.filter(|_| !self.hits.is_empty()) {
            let known = self.responses.iter().position(|(known, _)| Arc::ptr_eq(known, tables));
            (self.offset, self.current) = (*offset, known.unwrap_or(self.responses.len()));
            if known.is_none() {
                self.responses.push((tables, tables.terms.iter().map(|terms| self.relevance(terms)).collect()));
            }
        }
        self.hits.len()
    }

    /// Removes the hits of the number at `index` of the shard read. Call it for every number, in order.
    #[inline]
    pub fn take_hits(&mut self, index: usize) -> &'a [EntryHit] {
        let count = self.hits.iter().take_while(|hit| hit.position as usize == self.offset + index).count();
        self.hits.split_off(..count).unwrap_or_default()
    }

    #[inline]
    pub fn classify_hits(&self, hits: &[EntryHit], area: Area, list_mask: u64) -> NumberEntries {
        let with_relevance = |hit: &EntryHit| (self.responses[self.current].1[hit.terms as usize], *hit);
        self.classify(hits.iter().map(with_relevance), area, list_mask)
    }

    /// For a number from a quorum read. A slow leader causes those, so they must not cost much more than other reads.
    pub fn classify_matches(&self, matches: &Matches, area: Area, list_mask: u64) -> NumberEntries {
        self.classify(split_entries(matches).map(|(terms, hit)| (self.relevance(&terms), hit)), area, list_mask)
    }

    #[inline]
    fn classify(&self, hits: impl Iterator<Item = (Relevance, EntryHit)>, area: Area, list_mask: u64) -> NumberEntries {
        let mut entries = NumberEntries::None;
        for (relevance, EntryHit { id, since, expires_ms, .. }) in hits {
            match (relevance, &entries) {
                (Relevance::None, _) => {}
                // A class is cached for a whole day, within which only this can change.
                (Relevance::Cached(_, Some(_)), _) if expires_ms.is_some_and(|end| end <= self.now.ms) => {}
                (Relevance::Cached(terms, basis), NumberEntries::None) => {
                    // The date of a consent matters only if it makes the consent invalid.
                    let is_valid =
                        |basis: Basis| basis.is_consent() && since <= self.now.today && !basis.is_placeholder(since);
                    let since = if basis.is_some_and(is_valid) { self.now.today } else { since };
                    let key = EntryKey { terms, area, list_mask, since, expires_ms };
                    entries = match expires_ms.filter(|_| basis.is_some_and(|basis| basis.is_consent())) {
                        Some(end_ms) => {
                            NumberEntries::ExpiringConsent(EntryKey { expires_ms: None, ..key }, id, end_ms)
                        }
                        None => NumberEntries::One(key, id),
                    };
                }
                _ => return NumberEntries::Unusual,
            }
        }
        entries
    }

    fn relevance(&self, terms: &EntryTerms) -> Relevance {
        let (brand, campaign) = (self.scope.brand.as_deref(), self.scope.campaign.as_deref());
        let (applies, basis) = match (terms, self.cache.view().tenant(self.scope.tenant)) {
            _ if terms.tenant() != self.scope.tenant => return Relevance::None,
            (_, None) => return Relevance::Uncacheable,
            (EntryTerms::Exemption(exemption), _) if !exemption.applies_to_brand(brand) => return Relevance::None,
            (EntryTerms::Exemption(exemption), _) => (true, Some(exemption.basis)),
            // An opt-out that does not apply can still add a note.
            (EntryTerms::OptOut(entry), Some(tenant)) => {
                (tenant.options.opt_out_applies(&entry.scope, entry.origin, brand, campaign), None)
            }
        };
        self.cache.terms_id(terms, applies).map_or(Relevance::Uncacheable, |id| Relevance::Cached(id, basis))
    }
}

/// The inverse of [`EntryTerms::add_to`]. The hits have no position and no index of their terms.
pub(super) fn split_entries(matches: &Matches) -> impl Iterator<Item = (EntryTerms, EntryHit)> {
    let Matches { lists: _, opt_outs, exemptions } = matches;
    let hit = |id, since, expires_ms| EntryHit { position: 0, terms: 0, id, since, expires_ms };
    let opt_outs = opt_outs.iter().map(move |entry| {
        (EntryTerms::OptOut(OptOutMatch { id: RequestId(0), ..entry.clone() }), hit(entry.id, Date::ZERO, None))
    });
    opt_outs.chain(exemptions.iter().map(move |entry| {
        let terms = Exemption { id: RequestId(0), since: Date::ZERO, expires_ms: None, ..entry.clone() };
        (EntryTerms::Exemption(terms), hit(entry.id, entry.since, entry.expires_ms))
    }))
}
