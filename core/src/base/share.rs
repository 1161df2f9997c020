//! Each tenant's share of a limit that all tenants have in common.
//!
//! A tenant's usage may not exceed the capacity that is still free. One busy tenant therefore gets half of a limit, `n`
//! busy tenants get `1/(n+1)` each, and the next one still finds capacity. In addition, 1/16 is reserved for the
//! cluster's administrators.

/// The current use of a limit.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// The total capacity, in the same unit as `total` and `own`.
    pub limit: usize,
    /// The amount in use by all requesters.
    pub total: usize,
    /// The amount in use by the requester.
    pub own: usize,
}

/// The kind of client that requests capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requester {
    /// The cluster's only tenant. It may use all of the limit.
    OnlyTenant,
    /// One of several tenants.
    Tenant,
    /// A client with a cluster-wide API key. It may use the reserve.
    Cluster,
}

/// Why a request does not fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// The limit is reached.
    Limit,
    /// The requester would exceed its fair share.
    Share,
}

impl Usage {
    /// Whether the requester may use `amount` more.
    pub fn check(self, requester: Requester, amount: usize) -> Result<(), Shortage> {
        let free = self.limit.saturating_sub(self.total);
        let available = match requester {
            Requester::OnlyTenant => free,
            Requester::Cluster => free.saturating_sub(self.own),
            Requester::Tenant => free.saturating_sub(self.limit / 16).saturating_sub(self.own),
        };
        match amount {
            _ if amount <= available => Ok(()),
            _ if amount > free => Err(Shortage::Limit),
            _ => Err(Shortage::Share),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes all that the requester can get, and returns how much that was.
    fn exhaust(total: &mut usize, requester: Requester) -> usize {
        let mut own = 0;
        while (Usage { limit: 1_600, total: *total, own }).check(requester, 1).is_ok() {
            (own, *total) = (own + 1, *total + 1);
        }
        own
    }

    #[test]
    fn each_greedy_tenant_leaves_half_of_the_rest_and_none_takes_the_reserve() {
        let mut total = 0;
        let taken: Vec<usize> = (0..20).map(|_| exhaust(&mut total, Requester::Tenant)).collect();
        assert_eq!((&taken[..3], total), (&[750, 375, 188][..], 1_500));
        assert_eq!(exhaust(&mut total, Requester::Cluster), 50);
    }

    #[test]
    fn the_only_tenant_may_use_everything() {
        assert_eq!(exhaust(&mut 0, Requester::OnlyTenant), 1_600);
    }
}
