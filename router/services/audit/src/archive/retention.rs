//! Determines how long the audit records of a tenant, or of the cluster, are kept.

use dnc_core::catalog::Catalog;
use dnc_core::catalog::audit::TenantAuditPolicy;
use dnc_proof::entry::{CLUSTER, Partition, RecordKind};
use jiff::civil::Date;

/// The retention policy of one archive directory, evaluated on a given day.
#[derive(Clone, Debug)]
pub struct Retention {
    policy: TenantAuditPolicy,
    today: Date,
}

// === impl Retention ===

impl Retention {
    /// Returns the policy for the directory of a tenant or of the cluster.
    ///
    /// The cluster's records show which lists every tenant's checks used, so they get the longest retention of any
    /// tenant, and any tenant's legal hold. The directory of an unknown tenant, left by another cluster, is treated as
    /// under a hold.
    pub fn for_dir(catalog: &Catalog, dir: &str, today: Date) -> Retention {
        let policy = if dir == CLUSTER {
            let policies = || catalog.tenants.values().map(|tenant| &tenant.audit);
            let longest =
                policies().map(|policy| policy.keep_checks.max(policy.keep_changes).max(policy.keep_calls)).max();
            let hold = policies().find_map(|policy| policy.hold.clone());
            TenantAuditPolicy { keep_changes: longest.unwrap_or(u16::MAX), hold, ..TenantAuditPolicy::default() }
        } else {
            let unknown =
                || TenantAuditPolicy { hold: Some("there is no such tenant".into()), ..TenantAuditPolicy::default() };
            catalog.tenant_named(dir).map_or_else(unknown, |tenant| tenant.audit.clone())
        };
        Retention { policy, today }
    }

    /// Whether a legal hold forbids expiry and erasure.
    pub fn has_legal_hold(&self) -> bool {
        self.policy.hold.is_some()
    }

    /// Whether a partition (the records of one tenant, day and kind) is past its retention period, regardless of any
    /// legal hold.
    pub fn is_expired(&self, partition: &Partition) -> bool {
        let days = match partition.kind {
            RecordKind::Checks => self.policy.keep_checks,
            RecordKind::Changes => self.policy.keep_changes,
            RecordKind::Calls => self.policy.keep_calls,
        };
        (self.today - partition.day).get_days() > days.into()
    }
}
