//! Deliberate ("planted") bugs that verify that the chaos suite can detect real ones.
//!
//! Each [`Bug`] breaks one guarantee in the product, guarded by calls to [`is_bug_enabled`]. Releases are always built
//! without the `on` feature: [`is_bug_enabled`] is then a constant `false`, the environment is not read, and the bugs
//! are compiled out. With the feature, the environment variable [`ENV_VAR`] selects at most one bug per process.
//! `chaos/src/mutants.rs` maps each bug to the scenarios that find it.

/// The environment variable that selects a bug in builds with the `on` feature.
pub const ENV_VAR: &str = "DNC_PLANTED_BUG";

/// A deliberate defect that can be enabled in the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A log entry is acknowledged before it is fsynced.
    AcknowledgeBeforeSync,
    /// Reads ignore log entries that are not applied yet.
    IgnoreLogTail,
    /// After a restart, unapplied log entries are not made visible to reads.
    TailNotRebuilt,
    /// A read accepts a single replica's response instead of a quorum.
    ReadFromOneReplica,
    /// A quorum read uses the replica with the oldest log instead of the newest.
    OldestLogWins,
    /// A quorum read takes the voter set from the oldest membership in the responses.
    StaleMembership,
    /// A router evaluates a check with its cached catalog although a replica reports a newer one.
    EvaluateWithOldCatalog,
    /// An exemption overrides a listing if any replica returns it, even if others know that it was revoked.
    AnyExemptionOverrides,
    /// A rule is acknowledged before every shard has applied its barrier, the log entry that announces the change.
    RuleBeforeBarrier,
    /// A list version becomes active before every shard has sealed it (marked it complete).
    ActivateUnsealed,
    /// A replica treats list versions that it does not have as empty.
    ServeMissingVersion,
    /// A retried request is applied again.
    ForgetRequests,
    /// The IDs of applied requests are lost on restart, so retries are not deduplicated.
    RequestsNotReloaded,
    /// When the Bloom filter grows, the new filter misses numbers that are added while it is being filled.
    FilterMissesAdds,
    /// The Bloom filter is empty after a restart.
    FilterNotFilled,
    /// A node that lost its data rejoins with its old ID.
    ReuseNodeId,
    /// A replica keeps running after it has been moved to another node.
    RemovedReplicaStays,
    /// A leader serves lease reads after its lease has expired.
    LeaseNeverExpires,
    /// A leader serves lease reads during a leadership transfer.
    LeaseDuringTransfer,
    /// A restarted replica votes without waiting out the lease that it may have granted before the restart.
    VotesTooSoon,
    /// A tenant with strict auditing gets its response before the audit record is replicated.
    RespondBeforeRecord,
    /// The audit log reports no gap for a router that has stopped sending records.
    GapNotReported,
    /// Audit journals (the shards' queues of records) are trimmed before their records are archived.
    TrimBeforeArchive,
    /// Records that are archived but still in a journal are archived again.
    ArchiveTwice,
    /// A new cluster that finds another cluster's archive serves checks as if it had no predecessor.
    PredecessorIgnored,
    /// The change log skips the last change of each page.
    ChangeLogSkips,
    /// Replicas are not spread over the zones again when a zone returns.
    ZonesNotRespread,
    /// The reservations of one log entry do not count each other.
    ReservationsRace,
}

// === impl Bug ===

impl Bug {
    /// Every bug, in declaration order.
    pub const ALL: [Bug; 28] = [
        Bug::AcknowledgeBeforeSync,
        Bug::IgnoreLogTail,
        Bug::TailNotRebuilt,
        Bug::ReadFromOneReplica,
        Bug::OldestLogWins,
        Bug::StaleMembership,
        Bug::EvaluateWithOldCatalog,
        Bug::AnyExemptionOverrides,
        Bug::RuleBeforeBarrier,
        Bug::ActivateUnsealed,
        Bug::ServeMissingVersion,
        Bug::ForgetRequests,
        Bug::RequestsNotReloaded,
        Bug::FilterMissesAdds,
        Bug::FilterNotFilled,
        Bug::ReuseNodeId,
        Bug::RemovedReplicaStays,
        Bug::LeaseNeverExpires,
        Bug::LeaseDuringTransfer,
        Bug::VotesTooSoon,
        Bug::RespondBeforeRecord,
        Bug::GapNotReported,
        Bug::TrimBeforeArchive,
        Bug::ArchiveTwice,
        Bug::PredecessorIgnored,
        Bug::ChangeLogSkips,
        Bug::ZonesNotRespread,
        Bug::ReservationsRace,
    ];

    /// The name used in the environment variable and in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Bug::AcknowledgeBeforeSync => "acknowledge-before-sync",
            Bug::IgnoreLogTail => "ignore-log-tail",
            Bug::TailNotRebuilt => "tail-not-rebuilt",
            Bug::ReadFromOneReplica => "answer-from-one",
            Bug::OldestLogWins => "oldest-log-counts",
            Bug::StaleMembership => "stale-membership",
            Bug::EvaluateWithOldCatalog => "judge-by-old-catalog",
            Bug::AnyExemptionOverrides => "any-exemption-lifts",
            Bug::RuleBeforeBarrier => "rule-before-barrier",
            Bug::ActivateUnsealed => "activate-unsealed",
            Bug::ServeMissingVersion => "answer-without-version",
            Bug::ForgetRequests => "forget-requests",
            Bug::RequestsNotReloaded => "requests-not-reloaded",
            Bug::FilterMissesAdds => "filter-misses-adds",
            Bug::FilterNotFilled => "filter-not-filled",
            Bug::ReuseNodeId => "reuse-node-id",
            Bug::RemovedReplicaStays => "removed-replica-stays",
            Bug::LeaseNeverExpires => "lease-never-ends",
            Bug::LeaseDuringTransfer => "lease-across-handover",
            Bug::VotesTooSoon => "votes-too-soon",
            Bug::RespondBeforeRecord => "answer-before-record",
            Bug::GapNotReported => "gap-not-named",
            Bug::TrimBeforeArchive => "trim-before-archive",
            Bug::ArchiveTwice => "archive-twice",
            Bug::PredecessorIgnored => "predecessor-ignored",
            Bug::ChangeLogSkips => "change-log-skips",
            Bug::ZonesNotRespread => "zones-not-respread",
            Bug::ReservationsRace => "reservations-race",
        }
    }

    /// The inverse of [`Bug::name`].
    pub fn from_name(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| bug.name() == name)
    }
}

/// Returns whether the bug is enabled in this process, which it never is without the `on` feature.
#[cfg(not(feature = "on"))]
#[inline(always)]
pub const fn is_bug_enabled(_: Bug) -> bool {
    false
}

/// Returns whether `bug` is enabled in this process.
#[cfg(feature = "on")]
#[inline]
pub fn is_bug_enabled(bug: Bug) -> bool {
    chosen() == Some(bug)
}

/// Returns the bug that is enabled in this process. Panics on an unknown name, because such a run would prove nothing.
#[cfg(feature = "on")]
pub fn chosen() -> Option<Bug> {
    static CHOSEN: std::sync::OnceLock<Option<Bug>> = std::sync::OnceLock::new();
    *CHOSEN.get_or_init(|| {
        let name = std::env::var(ENV_VAR).ok()?;
        Some(Bug::from_name(&name).unwrap_or_else(|| panic!("there is no bug {name} to plant")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bug_names_are_unique() {
        for bug in Bug::ALL {
            assert_eq!(Bug::from_name(bug.name()), Some(bug));
        }
    }

    #[cfg(not(feature = "on"))]
    #[test]
    fn no_bug_can_be_enabled_without_the_feature() {
        const NONE: [bool; 2] = [is_bug_enabled(Bug::AcknowledgeBeforeSync), is_bug_enabled(Bug::RemovedReplicaStays)];
        assert_eq!(NONE, [false; 2]);
    }
}
