//! Values of the types that feature level 6 added.

use dnc_core::base::ids::{RegistryId, RequestId, ShardId};
use dnc_core::catalog::{
    Catalog, Change, PredecessorEvidence, Predecessors, Replacement, ReplacementState, RestoreKind, UnconfirmedRecovery,
};

const REPLACES: RestoreKind = RestoreKind::Replaces { at_ms: 7, is_inferred: true };

fn replacement(state: ReplacementState) -> Replacement {
    Replacement { at_ms: 8, state }
}

pub fn catalog_6() -> Catalog {
    let states = [ReplacementState::Contested, ReplacementState::Stopped, ReplacementState::Lifted];
    let mut catalog = Catalog {
        level: 6,
        predecessors: Predecessors {
            awaited: [(1, PredecessorEvidence::BackupLocation)].into(),
            kinds: [(2, RestoreKind::Copy), (3, REPLACES)].into(),
            unrelated: [4].into(),
            merged_changes: [(3, 5)].into(),
            takes_over: true,
            ..Predecessors::default()
        },
        successors: (1 << 70..).zip(states.map(replacement)).collect(),
        backup_key: Some("0a0b0c0d".into()),
        ..super::values::catalog_4()
    };
    catalog.audit.awaited_archive = Some(3);
    catalog.recoveries.unconfirmed = Some(UnconfirmedRecovery {
        recovery: RequestId(9),
        shards: [ShardId(1)].into(),
        is_replayed: true,
        complete_through_ms: Some(6),
    });
    catalog
}

pub fn changes() -> Vec<Change> {
    vec![
        Change::SetRestoreKind { cluster: 3, kind: REPLACES },
        Change::ExtendRestore { complete_through_ms: Some(6), merged_changes: [(3, 5)].into() },
        Change::BeginRootVersion { registry: RegistryId(1), import_id: 2, now_ms: 3 },
        Change::TakeOver,
        Change::AwaitArchive { owner: 3 },
        Change::SetSuccessor { cluster: 1 << 70, replacement: replacement(ReplacementState::Stopped) },
        Change::SetBackupKey { key: "0a0b0c0d".into() },
        Change::RecordReplay { recovery: RequestId(9), complete_through_ms: 6 },
        Change::ConfirmRecovery { recovery: RequestId(9) },
        Change::SetLayout { tenant: dnc_core::base::ids::TenantId(1), name: "crm".into(), layout: Some("{}".into()) },
    ]
}
