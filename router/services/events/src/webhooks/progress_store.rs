//! Saves the progress of outbound webhooks in [pages](super::pages), for the router that holds the delivery lease.
//!
//! Every event of any tenant moves the cursors of all webhooks. A cursor that has only passed other tenants' events loses
//! nothing if it is outdated, so a round saves only a few of those.

use std::collections::{BTreeMap, BTreeSet};

use dnc_cluster::{SharedCluster, shared_values};
use dnc_core::base::ids::RequestId;
use dnc_core::shard::shared_value::SharedValueName;
use futures::StreamExt;
use parking_lot::Mutex;

use super::dispatch::{Deliveries, DeliveryProgress};
use super::pages::{self, MAX_CONCURRENT_REQUESTS, Page, page_of};

/// The pages that a round saves although only their cursors have changed.
const MAX_CURSOR_PAGES: usize = 8;

/// What is stored, with each page's version.
#[derive(Default)]
pub struct ProgressStore {
    pages: BTreeMap<u32, (u64, Page<DeliveryProgress>)>,
    /// The last page that was saved for its cursors.
    last_cursor_page: u32,
}

impl ProgressStore {
    /// Reads the pages of these webhooks, unless they were read before, and adds their content to `deliveries`. No
    /// delivery may start before that.
    pub async fn load(
        &mut self,
        cluster: &SharedCluster,
        webhooks: impl Iterator<Item = RequestId>,
        deliveries: &Mutex<Deliveries>,
    ) -> Option<()> {
        let missing = pages::pages_of(webhooks.filter(|id| !self.pages.contains_key(&page_of(*id))));
        let read = pages::read::<DeliveryProgress>(cluster, SharedValueName::DeliveryPage, missing).await.ok()?;
        deliveries.lock().progress.extend(read.values().flat_map(|(_, page)| page.clone()));
        self.pages.extend(read);
        Some(())
    }

    /// Fails if a page was not saved, or another router has changed it.
    pub async fn save(&mut self, cluster: &SharedCluster, deliveries: &Mutex<Deliveries>) -> Option<()> {
        let due = self.due_pages(&deliveries.lock().progress);
        let write = |(number, (version, page)): (u32, (u64, Page<DeliveryProgress>))| async move {
            let result =
                shared_values::compare_and_swap(cluster, SharedValueName::DeliveryPage(number), version, &page).await;
            (result == Ok(true)).then(|| (number, (version + 1, page)))
        };
        let mut writes = futures::stream::iter(due).map(write).buffer_unordered(MAX_CONCURRENT_REQUESTS);
        while let Some(written) = writes.next().await {
            self.pages.extend([written?]);
        }
        Some(())
    }

    /// The pages to write, with their stored versions.
    fn due_pages(&mut self, progress: &Page<DeliveryProgress>) -> BTreeMap<u32, (u64, Page<DeliveryProgress>)> {
        let (mut due, mut moved) = (BTreeSet::new(), BTreeSet::new());
        for (id, new) in progress {
            let Some((_, page)) = self.pages.get(&page_of(*id)) else { continue };
            match page.get(id) {
                Some(old) if old == new => false,
                Some(old) if DeliveryProgress { cursor: old.cursor.clone(), ..new.clone() } == *old => {
                    moved.insert(page_of(*id))
                }
                _ => due.insert(page_of(*id)),
            };
        }
        let last = self.last_cursor_page;
        for page in moved.range(last + 1..).chain(moved.range(..=last)).take(MAX_CURSOR_PAGES) {
            due.insert(*page);
            self.last_cursor_page = *page;
        }
        let mut pages = BTreeMap::from_iter(due.into_iter().map(|page| (page, (self.pages[&page].0, Page::new()))));
        for (id, new) in progress {
            pages.entry(page_of(*id)).and_modify(|(_, page)| _ = page.insert(*id, new.clone()));
        }
        pages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deliveries_are_saved_immediately_and_idle_cursors_a_few_at_a_time() {
        let mut progress = Page::from_iter((0..20).map(|id| (RequestId(id), DeliveryProgress::default())));
        let pages = progress.iter().map(|(id, saved)| (page_of(*id), (1, Page::from([(*id, saved.clone())]))));
        let mut store = ProgressStore { pages: pages.collect(), last_cursor_page: 0 };
        let mut round = |progress: &Page<_>| {
            let due = store.due_pages(progress);
            store.pages.extend(due.clone());
            Vec::from_iter(due.into_keys())
        };
        assert!(round(&progress).is_empty());
        progress.values_mut().for_each(|progress| progress.cursor = "later".into());
        progress.entry(RequestId(19)).or_default().delivered = 1;
        assert_eq!(round(&progress), [1, 2, 3, 4, 5, 6, 7, 8, 19]);
        assert_eq!([(); 3].map(|()| round(&progress).len()), [8, 3, 0]);
    }
}
