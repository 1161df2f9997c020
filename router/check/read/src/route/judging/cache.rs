//! Judgements by one view on one day, kept for all numbers of an area that the same lists hold.

use std::collections::HashMap;
use std::sync::Arc;

use dnc_core::area::Area;
use dnc_core::ids::TenantId;
use dnc_core::verdict::Judgement;
use dnc_core::view::View;
use foldhash::fast::FixedState;
use jiff::civil::Date;
use parking_lot::RwLock;

use crate::judgement::SharedJudgement;

/// Most pages that a cache has, of 8 KB each: listed and not, for some thousand tenants.
const MAX_PAGES: usize = 4_096;
/// Most judgements that a cache keeps.
const MAX_KEPT: usize = 1 << 17;
/// Lists of which each set has its own place among the pages that a check looks into.
const FIRST_LISTS: usize = 3;
/// A number that nobody has judged yet.
pub(super) const NO_ENTRY: u32 = u32::MAX;

/// Judgements by one view, on one day, of numbers that have nothing of their own.
pub struct JudgementCache {
    view: Arc<View>,
    today: Date,
    pub(super) kept: RwLock<CacheEntries>,
}

/// What a cache holds. It only grows.
#[derive(Default)]
pub(super) struct CacheEntries {
    pub(super) judgements: Vec<Arc<SharedJudgement>>,
    /// Where they are: areas of one list share a judgement.
    pages: HashMap<CacheKey, CacheRow, FixedState>,
    by_judgement: HashMap<Judgement, u32, FixedState>,
}

/// What judges a number that has nothing of its own, but for its area.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct CacheKey {
    pub(super) tenant: TenantId,
    /// Which registries list it, by their places in the view: bit 0 is the first.
    pub(super) lists: u64,
}

/// For each area the place of its judgement in the cache, or [`NO_ENTRY`].
type Areas = [u32; Area::END as usize];

/// What stands in the cache under one key.
struct CacheRow(Box<Areas>);

/// A page on which nothing stands.
static BLANK: Areas = [NO_ENTRY; Area::END as usize];

/// The pages that a check looks into, by which registries list a number.
pub(super) struct CacheReader<'a> {
    kept: &'a CacheEntries,
    tenant: TenantId,
    /// Where only the first registries of the view list a number, each page has its place: which of them it is changes from number to
    /// number, and a search would guess wrong half of the time. Blank where nobody has looked for it yet.
    first: [&'a Areas; 1 << FIRST_LISTS],
    /// The others, each looked for in turn: they are few.
    others: Vec<(u64, &'a Areas)>,
}

// === impl JudgementCache ===

impl JudgementCache {
    /// Nothing judged yet.
    pub fn new(view: Arc<View>, today: Date) -> JudgementCache {
        JudgementCache { view, today, kept: RwLock::default() }
    }

    /// Whether it is about this view and day.
    pub fn is_of(&self, view: &Arc<View>, today: Date) -> bool {
        Arc::ptr_eq(&self.view, view) && self.today == today
    }

    /// The view that it judges by.
    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// Keeps what was made for an area under a key: where it is among all that is kept. If there is no room for it, it is
    /// given back.
    #[expect(clippy::result_large_err, reason = "it returns its argument")]
    pub(super) fn keep(&self, key: CacheKey, area: Area, made: Judgement) -> Result<u32, Judgement> {
        let mut kept = self.kept.write();
        let kept = &mut *kept;
        let place = match kept.by_judgement.get(&made) {
            Some(place) => *place,
            None if kept.judgements.len() < MAX_KEPT => {
                let place = u32::try_from(kept.judgements.len()).expect("there are not as many");
                kept.judgements.push(Arc::new(SharedJudgement::from(made.clone())));
                kept.by_judgement.insert(made, place);
                place
            }
            None => return Err(made),
        };
        if kept.pages.len() < MAX_PAGES || kept.pages.contains_key(&key) {
            kept.pages.entry(key).or_default().0[usize::from(area.to_u16())] = place;
        }
        Ok(place)
    }
}

// === impl CacheRow ===

impl Default for CacheRow {
    fn default() -> CacheRow {
        CacheRow(Box::new(BLANK))
    }
}

// === impl CacheReader ===

impl<'a> CacheReader<'a> {
    pub(super) fn new(kept: &'a CacheEntries, tenant: TenantId) -> Self {
        CacheReader { kept, tenant, first: [&BLANK; 1 << FIRST_LISTS], others: Vec::new() }
    }

    /// The place in the cache of what judges numbers of this area that these lists hold, or [`NO_ENTRY`].
    #[inline]
    pub(super) fn place(&mut self, lists: u64, area: Area) -> u32 {
        let area = usize::from(area.to_u16());
        match self.first.get(lists as usize).map_or(NO_ENTRY, |page| page[area]) {
            NO_ENTRY => self.look_for(lists).map_or(NO_ENTRY, |page| page[area]),
            place => place,
        }
    }

    /// The page of these lists, which may not be open yet.
    fn look_for(&mut self, lists: u64) -> Option<&'a Areas> {
        if let Some((_, page)) = self.others.iter().find(|(of, _)| *of == lists) {
            return Some(page);
        }
        let page = &*self.kept.pages.get(&CacheKey { tenant: self.tenant, lists })?.0;
        match self.first.get_mut(lists as usize) {
            Some(place) => *place = page,
            None => self.others.push((lists, page)),
        }
        Some(page)
    }
}
