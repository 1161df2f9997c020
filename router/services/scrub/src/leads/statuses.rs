//! Which numbers of a tenant's lead lists may no longer be called, and which of those the dialer knows of.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::RequestId;
use dnc_scrub::RecheckVerdict;
use serde::{Deserialize, Serialize};

use super::index::{Download, Index};

#[derive(Default, Serialize, Deserialize)]
pub struct Statuses {
    pub lists: BTreeMap<RequestId, ListStatus>,
}

/// A number that is in none of the first three is CLEAR.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct ListStatus {
    /// The LISTED numbers that are in no confirmed download, each with the index's `last_block_ms` when it was found.
    blocked: BTreeMap<u64, u64>,
    confirmed: BTreeSet<u64>,
    unknown: BTreeSet<u64>,
    /// The blocked numbers that are forgotten once they are confirmed.
    erased: BTreeSet<u64>,
}

/// What applying verdicts changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StatusChanges {
    pub blocked: u64,
    pub unknown: u64,
    pub cleared: u64,
}

impl ListStatus {
    pub fn verdict(&self, number: u64) -> RecheckVerdict {
        if self.is_newly_blocked(number) || self.confirmed.contains(&number) {
            RecheckVerdict::Listed
        } else if self.unknown.contains(&number) {
            RecheckVerdict::Unknown
        } else {
            RecheckVerdict::Clear
        }
    }

    pub fn is_newly_blocked(&self, number: u64) -> bool {
        self.blocked.contains_key(&number)
    }

    /// A number that is no longer LISTED leaves the file, so that an undone mistake does not reach the dialer's
    /// permanent list.
    pub fn apply(&mut self, verdicts: impl Iterator<Item = (u64, RecheckVerdict)>, block_ms: u64) -> StatusChanges {
        let mut changes = StatusChanges::default();
        for (number, verdict) in verdicts {
            if verdict == RecheckVerdict::Unavailable || verdict == self.verdict(number) {
                continue;
            }
            self.forget(number);
            match verdict {
                RecheckVerdict::Listed => {
                    self.blocked.insert(number, block_ms);
                    changes.blocked += 1;
                }
                RecheckVerdict::Clear => changes.cleared += 1,
                _ => {
                    self.unknown.insert(number);
                    changes.unknown += 1;
                }
            }
        }
        changes
    }

    /// A newly blocked number stays until the dialer has it.
    pub fn erase(&mut self, number: u64) {
        if self.is_newly_blocked(number) {
            self.erased.insert(number);
        } else {
            self.forget(number);
        }
    }

    fn forget(&mut self, number: u64) {
        self.blocked.remove(&number);
        self.confirmed.remove(&number);
        self.unknown.remove(&number);
    }
}

impl Statuses {
    /// The distinct newly blocked numbers of one list or of all.
    pub fn blocked(&self, list: Option<RequestId>) -> BTreeSet<u64> {
        self.selected(list).flat_map(|status| status.blocked.keys().copied()).collect()
    }

    pub fn unknown(&self, list: Option<RequestId>) -> BTreeSet<u64> {
        self.selected(list).flat_map(|status| status.unknown.iter().copied()).collect()
    }

    /// Takes exactly the numbers of a download out of later ones.
    pub fn confirm(&mut self, download: &Download) {
        for (_, status) in self.lists.iter_mut().filter(|(id, _)| download.list.is_none_or(|list| list == **id)) {
            for (number, _) in status.blocked.extract_if(.., |_, block_ms| *block_ms <= download.through_ms) {
                if !status.erased.remove(&number) {
                    status.confirmed.insert(number);
                }
            }
        }
    }

    pub fn update_counts(&self, index: &mut Index) {
        for list in &mut index.lists {
            let lengths = |it: &ListStatus| [it.blocked.len(), it.confirmed.len(), it.unknown.len()].map(|n| n as u64);
            let counts = &mut list.counts;
            [counts.newly_blocked, counts.confirmed, counts.unknown] = self.lists.get(&list.id).map_or([0; 3], lengths);
        }
        index.newly_blocked = self.blocked(None).len() as u64;
        index.unknown = self.unknown(None).len() as u64;
        index.first_unconfirmed_ms = self.lists.values().flat_map(|status| status.blocked.values()).min().copied();
    }

    fn selected(&self, list: Option<RequestId>) -> impl Iterator<Item = &ListStatus> {
        self.lists.iter().filter(move |(id, _)| list.is_none_or(|list| list == **id)).map(|(_, status)| status)
    }
}

#[cfg(test)]
mod tests {
    use RecheckVerdict::{Clear, Listed, Unavailable, Unknown};

    use super::*;

    const A: RequestId = RequestId(1);
    const B: RequestId = RequestId(2);

    #[derive(Default)]
    struct Tenant(Index, Statuses);

    impl Tenant {
        fn check(&mut self, list: RequestId, number: u64, verdict: RecheckVerdict) {
            self.0.last_block_ms += 1;
            self.1.lists.entry(list).or_default().apply([(number, verdict)].into_iter(), self.0.last_block_ms);
        }

        fn download(&mut self, list: Option<RequestId>) -> u64 {
            self.0.add_download(list, self.1.blocked(list).len() as u64, 0)
        }

        fn confirm(&mut self, download: u64) -> Vec<u64> {
            self.1.confirm(&self.0.confirm_download(download).unwrap());
            Vec::from_iter(self.1.blocked(None))
        }
    }

    #[test]
    fn a_confirmation_takes_out_only_the_numbers_of_its_download() {
        let mut tenant = Tenant::default();
        tenant.check(A, 1, Listed);
        tenant.check(B, 2, Listed);
        let (all, only_a) = (tenant.download(None), tenant.download(Some(A)));
        assert_eq!(tenant.download(None), all);
        tenant.check(A, 3, Listed);
        assert_eq!(tenant.confirm(only_a), [2, 3]);
        assert_eq!(tenant.confirm(all), [3]);
        assert_eq!(tenant.confirm(all), [3]);
    }

    #[test]
    fn a_confirmed_number_returns_only_if_it_is_blocked_again() {
        let mut tenant = Tenant::default();
        tenant.check(A, 1, Listed);
        let download = tenant.download(None);
        tenant.confirm(download);
        tenant.check(A, 1, Listed);
        assert!(tenant.1.blocked(None).is_empty());
        tenant.check(A, 1, Clear);
        tenant.check(A, 1, Listed);
        assert_eq!(tenant.confirm(download), [1]);
    }

    #[test]
    fn an_outage_unblocks_nothing_and_an_unknown_number_is_not_blocked() {
        let mut tenant = Tenant::default();
        for (number, verdict) in [(1, Listed), (1, Unavailable), (2, Unknown)] {
            tenant.check(A, number, verdict);
        }
        assert_eq!((tenant.1.blocked(None), tenant.1.unknown(None)), ([1].into(), [2].into()));
    }

    #[test]
    fn an_erased_number_is_forgotten_once_the_dialer_has_it() {
        let mut tenant = Tenant::default();
        tenant.check(A, 1, Listed);
        tenant.1.lists.get_mut(&A).unwrap().erase(1);
        assert_eq!(tenant.1.blocked(None), [1].into());
        let download = tenant.download(None);
        tenant.confirm(download);
        let status = &tenant.1.lists[&A];
        assert!(status.verdict(1) == Clear && status.erased.is_empty());
    }
}
