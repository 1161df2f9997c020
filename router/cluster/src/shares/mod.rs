//! A semaphore that divides one of a router's limits among accounts, so that one tenant cannot starve the others.
//! [`dnc_core::base::share`] defines each account's share.

mod retry_schedule;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_core::base::ids::TenantId;
use dnc_core::base::share::{Requester, Shortage, Usage};
use dnc_core::catalog::Catalog;
use parking_lot::Mutex;

use self::retry_schedule::RetrySchedule;

/// The party that usage is charged to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Account {
    Tenant(TenantId),
    /// The cluster's administrators.
    Cluster,
    /// An anonymous client, identified by its IP address.
    Anonymous(Option<IpAddr>),
}

/// Why a permit was not granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// Whether the whole limit or only the account's share is exhausted.
    pub shortage: Shortage,
    /// When to retry.
    pub retry_after: Duration,
}

/// A limit, and how much of it each account uses.
#[derive(Debug)]
pub struct FairSemaphore {
    limit: usize,
    started: Instant,
    ledger: Mutex<Ledger>,
}

#[derive(Debug, Default)]
struct Ledger {
    total: Load,
    /// Only the accounts that have a permit.
    by_account: HashMap<Account, Load, foldhash::fast::FixedState>,
}

#[derive(Debug, Default)]
struct Load {
    amount: usize,
    permits: usize,
    released_permits: u64,
    retries: RetrySchedule,
}

/// A part of a limit. Dropping it frees that part.
#[derive(Debug)]
pub struct Permit {
    semaphore: Arc<FairSemaphore>,
    account: Account,
    requester: Requester,
    amount: usize,
}

impl Account {
    /// The account's class, which determines how much of a limit it may use.
    pub fn requester(self, catalog: &Catalog) -> Requester {
        match self {
            Account::Tenant(_) | Account::Cluster if catalog.tenants.len() <= 1 => Requester::OnlyTenant,
            Account::Cluster => Requester::Cluster,
            Account::Tenant(_) | Account::Anonymous(_) => Requester::Tenant,
        }
    }
}

impl FairSemaphore {
    /// Creates a limit with no usage.
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, started: Instant::now(), ledger: Mutex::default() })
    }

    /// The total for all accounts.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Reserves an amount for an account.
    pub fn try_acquire(
        self: &Arc<Self>,
        account: Account,
        amount: usize,
        catalog: &Catalog,
    ) -> Result<Permit, Shortfall> {
        let requester = account.requester(catalog);
        self.add(account, requester, amount, 1)?;
        Ok(Permit { semaphore: Arc::clone(self), account, requester, amount })
    }

    fn add(&self, account: Account, requester: Requester, amount: usize, permits: usize) -> Result<(), Shortfall> {
        let Ledger { total, by_account } = &mut *self.ledger.lock();
        let account_load = by_account.get_mut(&account);
        let usage = Usage {
            limit: self.limit,
            total: total.amount,
            own: account_load.as_ref().map_or(0, |account_load| account_load.amount),
        };
        if let Err(shortage) = usage.check(requester, amount) {
            let load = account_load.filter(|_| shortage == Shortage::Share).unwrap_or(total);
            let retry_after = load.retries.next_delay(self.started.elapsed(), load.released_permits, load.permits);
            return Err(Shortfall { shortage, retry_after });
        }
        for load in [total, by_account.entry(account).or_default()] {
            load.amount += amount;
            load.permits += permits;
        }
        Ok(())
    }
}

impl Permit {
    /// Increases the permit to at least this amount.
    pub fn grow_to(&mut self, amount: usize) -> Result<(), Shortfall> {
        if amount > self.amount {
            self.semaphore.add(self.account, self.requester, amount - self.amount, 0)?;
            self.amount = amount;
        }
        Ok(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Ledger { total, by_account } = &mut *self.semaphore.ledger.lock();
        let account_load =
            by_account.get_mut(&self.account).expect("an account stays until its last permit is dropped");
        for load in [total, &mut *account_load] {
            load.amount -= self.amount;
            load.permits -= 1;
            load.released_permits += 1;
        }
        if account_load.permits == 0 {
            by_account.remove(&self.account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::FakeCluster;

    const NOISY: Account = Account::Tenant(TenantId(2));
    const QUIET: Account = Account::Tenant(TenantId(3));

    fn with_tenants(names: &[&str]) -> Catalog {
        let mut catalog = FakeCluster::bootstrapped().shared().snapshot().catalog.clone();
        for name in names {
            catalog.apply(dnc_core::catalog::Change::CreateTenant { name: (*name).into(), terms: Default::default() });
        }
        catalog
    }

    fn acquire_all(semaphore: &Arc<FairSemaphore>, account: Account, catalog: &Catalog) -> Vec<Permit> {
        std::iter::from_fn(|| semaphore.try_acquire(account, 1, catalog).ok()).collect()
    }

    #[test]
    fn a_tenant_is_limited_to_its_share_only_if_there_are_others() {
        let (semaphore, several) = (FairSemaphore::new(12), with_tenants(&["noisy", "quiet"]));
        assert_eq!(acquire_all(&semaphore, NOISY, &with_tenants(&[])).len(), 12);
        let permits = [NOISY, QUIET, Account::Cluster].map(|account| acquire_all(&semaphore, account, &several));
        assert_eq!(permits.each_ref().map(Vec::len), [6, 3, 2]);
        assert_eq!(semaphore.try_acquire(NOISY, 1, &several).expect_err("over its share").shortage, Shortage::Share);
    }

    #[test]
    fn a_permit_grows_within_the_share_and_frees_all_that_it_had() {
        let (semaphore, catalog) = (FairSemaphore::new(160), with_tenants(&["noisy"]));
        let mut permit = semaphore.try_acquire(NOISY, 10, &catalog).expect("within the limit");
        permit.grow_to(80).expect("within the share");
        permit.grow_to(20).expect("the permit is already larger");
        assert!(permit.grow_to(81).is_err());
        drop(permit);
        let ledger = semaphore.ledger.lock();
        assert_eq!((ledger.total.amount, ledger.by_account.len()), (0, 0));
    }
}
