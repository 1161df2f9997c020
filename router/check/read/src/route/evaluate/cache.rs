//! Caches evaluations for one day and one view (the active lists, tenants and rules at one catalog revision). For each
//! tenant, the numbers of an area code that are on the same lists share an entry.

use std::collections::HashMap;
use std::sync::Arc;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::view::View;
use dnc_core::number::area::Area;
use dnc_core::verdict::Evaluation;
use foldhash::fast::FixedState;
use jiff::civil::Date;
use parking_lot::RwLock;

use crate::evaluation::SharedEvaluation;

/// The most pages in a cache, at 8 KB each: enough for a listed and an unlisted page for about 2,000 tenants.
const MAX_PAGES: usize = 4_096;
const MAX_ENTRIES: usize = 1 << 17;
/// A [`CacheReader`] has a direct slot for each combination of the view's first 3 lists.
const DIRECT_LISTS: usize = 3;
/// The index that means "not evaluated yet".
pub(super) const NO_ENTRY: u32 = u32::MAX;

/// Evaluations, for one view and day, of numbers without an opt-out, exemption or matching rule.
pub struct EvaluationCache {
    view: Arc<View>,
    today: Date,
    pub(super) entries: RwLock<CacheEntries>,
}

/// The contents of the cache. Entries are never removed.
#[derive(Default)]
pub(super) struct CacheEntries {
    pub(super) evaluations: Vec<Arc<SharedEvaluation>>,
    /// Indices into `evaluations`. Area codes that one list file covers share an evaluation.
    pages: HashMap<CacheKey, CachePage, FixedState>,
    by_evaluation: HashMap<Evaluation, u32, FixedState>,
}

/// The inputs of a cacheable evaluation, other than the area code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct CacheKey {
    pub(super) tenant: TenantId,
    /// A mask of the registries that list the number. Bit 0 is the view's first registry.
    pub(super) list_mask: u64,
}

/// For each area code, the index of its cached evaluation, or [`NO_ENTRY`].
type AreaTable = [u32; Area::END as usize];

/// The entries for one [`CacheKey`].
struct CachePage(Box<AreaTable>);

static EMPTY_PAGE: AreaTable = [NO_ENTRY; Area::END as usize];

/// Remembers the pages that one check uses, by list mask.
pub(super) struct CacheReader<'a> {
    entries: &'a CacheEntries,
    tenant: TenantId,
    /// Indexed by the list mask, for numbers that only the view's first registries list. The mask changes from number
    /// to number, so a search would mispredict half of its branches. A slot is [`EMPTY_PAGE`] until its first use.
    direct: [&'a AreaTable; 1 << DIRECT_LISTS],
    /// The pages of all other masks. There are few, so they are searched linearly.
    others: Vec<(u64, &'a AreaTable)>,
}

// === impl EvaluationCache ===

impl EvaluationCache {
    pub fn new(view: Arc<View>, today: Date) -> EvaluationCache {
        EvaluationCache { view, today, entries: RwLock::default() }
    }

    /// Whether the cache is for this view and day.
    pub fn is_for(&self, view: &Arc<View>, today: Date) -> bool {
        Arc::ptr_eq(&self.view, view) && self.today == today
    }

    /// The view that the entries were evaluated against.
    pub fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// Caches an evaluation for a key and area code, and returns its index. Returns the evaluation as the error if the
    /// cache is full.
    #[expect(clippy::result_large_err, reason = "it returns its argument")]
    pub(super) fn insert(&self, key: CacheKey, area: Area, evaluation: Evaluation) -> Result<u32, Evaluation> {
        let mut entries = self.entries.write();
        let entries = &mut *entries;
        let index = match entries.by_evaluation.get(&evaluation) {
            Some(index) => *index,
            None if entries.evaluations.len() < MAX_ENTRIES => {
                let index = u32::try_from(entries.evaluations.len()).expect("bounded by MAX_ENTRIES");
                entries.evaluations.push(Arc::new(SharedEvaluation::from(evaluation.clone())));
                entries.by_evaluation.insert(evaluation, index);
                index
            }
            None => return Err(evaluation),
        };
        if entries.pages.len() < MAX_PAGES || entries.pages.contains_key(&key) {
            entries.pages.entry(key).or_default().0[usize::from(area.to_u16())] = index;
        }
        Ok(index)
    }
}

// === impl CachePage ===

impl Default for CachePage {
    fn default() -> CachePage {
        CachePage(Box::new(EMPTY_PAGE))
    }
}

// === impl CacheReader ===

impl<'a> CacheReader<'a> {
    pub(super) fn new(entries: &'a CacheEntries, tenant: TenantId) -> Self {
        CacheReader { entries, tenant, direct: [&EMPTY_PAGE; 1 << DIRECT_LISTS], others: Vec::new() }
    }

    /// Returns the cache index for this list mask and area code, or [`NO_ENTRY`].
    #[inline]
    pub(super) fn index_of(&mut self, list_mask: u64, area: Area) -> u32 {
        let area = usize::from(area.to_u16());
        match self.direct.get(list_mask as usize).map_or(NO_ENTRY, |page| page[area]) {
            NO_ENTRY => self.find_page(list_mask).map_or(NO_ENTRY, |page| page[area]),
            index => index,
        }
    }

    /// Finds the page for a list mask, and remembers it for later lookups.
    fn find_page(&mut self, list_mask: u64) -> Option<&'a AreaTable> {
        if let Some((_, page)) = self.others.iter().find(|(mask, _)| *mask == list_mask) {
            return Some(page);
        }
        let page = &*self.entries.pages.get(&CacheKey { tenant: self.tenant, list_mask })?.0;
        match self.direct.get_mut(list_mask as usize) {
            Some(slot) => *slot = page,
            None => self.others.push((list_mask, page)),
        }
        Some(page)
    }
}
