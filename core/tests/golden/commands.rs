//! Golden test values: one of each shard command variant, and the types that only shards store. The values are
//! arbitrary, but they and their order must match the golden files.

use std::collections::BTreeMap;

use dnc_core::base::ids::{Position, RequestId, VersionId};
use dnc_core::number::block::{Block, BlockBuilder, BlockId};
use dnc_core::optouts::suppression::Removal;
use dnc_core::shard::command::{Addition, Attribution, BlockEdit, BlockRun, ShardCommand};
use dnc_core::shard::counts::Counts;
use dnc_core::shard::record::Record;
use dnc_core::shard::shared_value::{SharedValue, SharedValueName};
use jiff::civil::date;

use crate::entries::{exemption, suppression};
use crate::values::{REGISTRY, TENANT, actor, feed_entry, number};

pub fn removal() -> Removal {
    Removal {
        request: Some(RequestId(1 << 99)),
        reason: "asked".into(),
        removed_by: "agent".into(),
        removed_ms: 6,
        undo: Default::default(),
        opted_in_ms: None,
    }
}

pub fn counts() -> Counts {
    Counts {
        checks: 1,
        clear: 2,
        listed: 3,
        unknown: BTreeMap::from([("stale".into(), 4)]),
        reasons: BTreeMap::from([("consumer_opt_out".into(), 5)]),
        exempted: 6,
        errors: 7,
        micros: 8,
        requests: 9,
        suppressions_added: 10,
        suppressions_removed: 11,
        gate: BTreeMap::new(),
        hours: BTreeMap::new(),
    }
}

fn block(lines: u16) -> Block {
    let mut builder = BlockBuilder::new();
    for line in 0..lines {
        builder.insert(line * 3).expect("the line should be below 10,000");
    }
    builder.build()
}

pub fn commands() -> Vec<ShardCommand> {
    let (request, registry, tenant, version) = (RequestId(1 << 98), REGISTRY, TENANT, VersionId(9));
    let number = number();
    let addition = || Addition { number, registry, suppression: suppression() };
    let ancestry = || vec![VersionId(8), VersionId(3)];
    let day = date(2026, 11, 9);
    vec![
        ShardCommand::Suppress(addition()),
        ShardCommand::SuppressMany { request, additions: vec![addition()] },
        ShardCommand::Unsuppress { request, number, registry, tenant, entries: vec![RequestId(5)], removal: removal() },
        ShardCommand::Verify { request, number, registry, tenant, verified_ms: 9 },
        ShardCommand::Grant { number, exemption: exemption(), force: false },
        ShardCommand::Revoke { request, number, tenant, exemptions: vec![RequestId(5)], removal: removal() },
        ShardCommand::Sweep { now_ms: 9, limit: 500 },
        ShardCommand::AddCounts { request, tenant, day, counts: Box::new(counts()) },
        ShardCommand::Stage {
            registry,
            version,
            ancestry: ancestry(),
            run: BlockRun {
                first: BlockId(1_201_000),
                last: BlockId(1_201_999),
                blocks: vec![(BlockId(1_201_555), block(3)), (BlockId(1_201_556), block(700))],
            },
        },
        ShardCommand::Amend {
            registry,
            version,
            ancestry: ancestry(),
            edits: vec![BlockEdit { block: BlockId(1_201_555), add: block(2), drop: Block::default() }],
        },
        ShardCommand::Seal { registry, version, ancestry: ancestry() },
        ShardCommand::Drop { registry, version },
        ShardCommand::Prune { registry, keep: ancestry(), from: BlockId(1_201_000), limit: 500 },
        ShardCommand::Barrier { revision: 41 },
        ShardCommand::Restore {
            records: vec![
                Record::Suppression { number, registry, suppression: suppression(), removal: Some(removal()) },
                Record::Exemption { number, exemption: exemption(), removal: None },
                Record::Counts { tenant, day, counts: Box::new(counts()) },
            ],
        },
        ShardCommand::ClaimRequest { request, content: 1 << 97 },
        ShardCommand::UnclaimRequest { request },
        ShardCommand::GrantMany { grants: vec![(number, exemption())], restore_withdrawn: false },
        ShardCommand::RevokeMany { tenant, exemptions: vec![(number, RequestId(5))], removal: removal() },
        ShardCommand::Erase { number, tenant, dry_run: false },
        ShardCommand::Attributed {
            attribution: Attribution { actor: actor(), is_audited: true },
            command: Box::new(ShardCommand::Suppress(addition())),
        },
        ShardCommand::AppendAudit { batch: vec![1, 2], capacity: 9 },
        ShardCommand::TrimJournal { through: Position { term: 2, index: 9 } },
        ShardCommand::SetSharedValue(SharedValueName::AuditHead, SharedValue { version: 3, bytes: vec![1, 2] }),
        ShardCommand::Publish(feed_entry(number)),
        ShardCommand::Level5(Box::new(ShardCommand::GrantMany {
            grants: vec![(number, exemption())],
            restore_withdrawn: true,
        })),
    ]
}
