//! How long the blocks of a folder are kept.

use dnc_core::audit::Policy;
use dnc_core::catalog::Catalog;
use dnc_proof::entry::{CLUSTER, Kind, Shelf};
use jiff::civil::Date;

/// The policy of a folder, on one day.
#[derive(Clone, Debug)]
pub struct Retention {
    policy: Policy,
    today: Date,
}

// === impl Retention ===

impl Retention {
    /// Of a tenant's folder. The cluster's records say which lists any tenant was answered from, so they are kept as long as anybody's,
    /// and held if anybody's are. A folder of no tenant, which another cluster has left, is held.
    pub fn of(catalog: &Catalog, folder: &str, today: Date) -> Retention {
        let policy = if folder == CLUSTER {
            let policies = || catalog.tenants.values().map(|tenant| &tenant.audit);
            let longest = policies().map(|all| all.keep_checks.max(all.keep_changes).max(all.keep_calls)).max();
            let hold = policies().find_map(|policy| policy.hold.clone());
            Policy { keep_changes: longest.unwrap_or(u16::MAX), hold, ..Policy::default() }
        } else {
            let unknown = || Policy { hold: Some("there is no such tenant".into()), ..Policy::default() };
            catalog.tenant_named(folder).map_or_else(unknown, |tenant| tenant.audit.clone())
        };
        Retention { policy, today }
    }

    /// Whether there is a legal hold.
    pub fn is_held(&self) -> bool {
        self.policy.hold.is_some()
    }

    /// Whether the time of these blocks is over, hold or not.
    pub fn is_over(&self, shelf: &Shelf) -> bool {
        let days = match shelf.kind {
            Kind::Checks => self.policy.keep_checks,
            Kind::Changes => self.policy.keep_changes,
            Kind::Calls => self.policy.keep_calls,
        };
        (self.today - shelf.day).get_days() > days.into()
    }
}
