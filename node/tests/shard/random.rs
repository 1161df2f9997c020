//! A model-based test. After any sequence of random operations and reloads, a replica's lookups, searches, counts and
//! list versions must match the model's.
//!
//! A list version is *staged* in blocks of 10,000 numbers, and then *sealed* (completed).

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RegistryId, RequestId, TenantId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockBuilder, BlockId};
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
use dnc_core::shard::command::{Addition, BlockEdit, ShardCommand, ShardReply};
use dnc_core::shard::counts::Counts;
use dnc_node::testing::TestReplica;
use jiff::civil::date;
use proptest::prelude::*;

use crate::fixtures::{FEDERAL, INTERNAL, block_run, details, exemption, number, prune, removal, seal};
use crate::model::{Model, ModelVersion, VersionState};
use crate::{pruning, restoring, searches};

#[derive(Clone, Debug)]
enum Op {
    Suppress(SuppressionSpec),
    SuppressMany(Vec<SuppressionSpec>),
    /// Removes the active suppressions of a number, registry and tenant: all if the flag is set, otherwise all but the
    /// newest.
    Remove(u64, u32, u32, bool),
    Verify(u64, u32, u32, u64),
    /// The number, tenant, expiry, whether it is dated on the day of the opt-outs instead of later, and whether it is
    /// forced.
    Grant(u64, u32, Option<u64>, bool, bool),
    Revoke(u64, u32),
    Sweep(u64, u32),
    AddCounts(u32, i8, u64),
    /// Resends the Nth most recent command with a new timestamp.
    Retry(usize),
    /// Derives a list version from the active one, by staging full ranges or, if the flag is set, edits.
    Import(Vec<BTreeSet<u64>>, bool, ImportOutcome),
    /// Makes an older version active.
    Rollback(usize),
    Drop(usize),
    /// Prunes all but the active version and the newest N. The fields are N and the page size.
    Prune(usize, u32),
    Reload,
}

#[derive(Clone, Debug)]
struct SuppressionSpec {
    number: u64,
    registry: u32,
    tenant: u32,
    reason: usize,
    author: usize,
    added_ms: u64,
    expires_ms: Option<u64>,
    brand: bool,
    company: bool,
}

#[derive(Clone, Copy, Debug)]
enum ImportOutcome {
    Staging,
    Dropped,
    Active,
}

const TEXTS: [&str; 3] = ["", "asked", "moved"];

fn suppression_spec() -> impl Strategy<Value = SuppressionSpec> {
    let target = (0u64..10, 0u32..2, 0u32..2);
    let times = (0u64..20, proptest::option::weighted(0.3, 0u64..40));
    (target, 0usize..3, 0usize..3, times, any::<bool>(), any::<bool>()).prop_map(
        |((number, registry, tenant), reason, author, (added_ms, expires_ms), brand, company)| SuppressionSpec {
            number,
            registry,
            tenant,
            reason,
            author,
            added_ms,
            expires_ms,
            brand,
            company,
        },
    )
}

/// Makes the entries resemble rows of one file, with the same tenant, time, reason and author. Every other entry
/// differs only in its number and registry.
fn make_similar(mut specs: Vec<SuppressionSpec>) -> Vec<SuppressionSpec> {
    let first = specs[0].clone();
    let SuppressionSpec { tenant, reason, author, added_ms, .. } = first;
    for (index, spec) in specs.iter_mut().enumerate() {
        *spec = match index % 2 {
            0 => SuppressionSpec { number: spec.number, registry: spec.registry, ..first.clone() },
            _ => SuppressionSpec { tenant, reason, author, added_ms, ..spec.clone() },
        };
    }
    specs
}

fn op() -> impl Strategy<Value = Op> {
    let list = proptest::collection::vec(proptest::collection::btree_set(0u64..16, 0..8), 1..4);
    let outcome = prop_oneof![1 => Just(ImportOutcome::Staging), 1 => Just(ImportOutcome::Dropped), 4 => Just(ImportOutcome::Active)];
    prop_oneof![
        6 => suppression_spec().prop_map(Op::Suppress),
        2 => proptest::collection::vec(suppression_spec(), 0..6).prop_map(Op::SuppressMany),
        3 => proptest::collection::vec(suppression_spec(), 2..6).prop_map(|specs| Op::SuppressMany(make_similar(specs))),
        4 => (0u64..10, 0u32..2, 0u32..2, any::<bool>()).prop_map(|(number_index, registry, tenant, all)| Op::Remove(number_index, registry, tenant, all)),
        2 => (0u64..10, 0u32..2, 0u32..2, 0u64..40).prop_map(|(number_index, registry, tenant, ms)| Op::Verify(number_index, registry, tenant, ms)),
        3 => (0u64..10, 0u32..2, proptest::option::of(0u64..40), any::<bool>(), any::<bool>())
            .prop_map(|(number_index, tenant, outcome, backdated, force)| Op::Grant(number_index, tenant, outcome, backdated, force)),
        2 => (0u64..10, 0u32..2).prop_map(|(number_index, tenant)| Op::Revoke(number_index, tenant)),
        2 => (0u64..40, 1u32..6).prop_map(|(now, limit)| Op::Sweep(now, limit)),
        2 => (0u32..2, 1i8..4, 1u64..9).prop_map(|(tenant, day, checks)| Op::AddCounts(tenant, day, checks)),
        4 => (1usize..12).prop_map(Op::Retry),
        4 => (list, any::<bool>(), outcome).prop_map(|(list, edits, outcome)| Op::Import(list, edits, outcome)),
        1 => (0usize..5).prop_map(Op::Rollback),
        1 => (0usize..5).prop_map(Op::Drop),
        2 => (0usize..4, 1u32..4).prop_map(|(keep, limit)| Op::Prune(keep, limit)),
        2 => Just(Op::Reload),
    ]
}

/// A replica, its model, and the commands sent so far.
struct Harness {
    replica: TestReplica,
    model: Model,
    sent: Vec<ShardCommand>,
    active: Option<VersionId>,
    next_id: u128,
    next_version: u64,
}

fn block(lines: &BTreeSet<u16>) -> Block {
    let mut builder = BlockBuilder::new();
    lines.iter().for_each(|line| builder.insert(*line).expect("the last four digits of a number"));
    builder.build()
}

// === impl Harness ===

impl Harness {
    async fn start(dir: &std::path::Path) -> Harness {
        let replica = TestReplica::start(dir).await;
        Harness { replica, model: Model::default(), sent: Vec::new(), active: None, next_id: 0, next_version: 0 }
    }

    /// Applies a command to both the replica and the model, and compares the replies.
    async fn send(&mut self, command: ShardCommand) -> ShardReply {
        let expected = self.model.apply(&command);
        let reply = self.replica.write(command.clone()).await;
        assert_eq!(reply, expected, "{command:?}");
        self.sent.push(command);
        reply
    }

    fn new_id(&mut self) -> RequestId {
        self.next_id += 1;
        RequestId(self.next_id)
    }

    fn addition(&mut self, spec: &SuppressionSpec) -> Addition {
        let id = self.new_id();
        let origin = if spec.company { Origin::Company } else { Origin::Consumer };
        let scope = if spec.brand { Scope::Brand("acme".into()) } else { Scope::Tenant };
        Addition {
            number: number(spec.number),
            registry: RegistryId(INTERNAL.0 + spec.registry),
            suppression: Suppression {
                scope,
                expires_ms: spec.expires_ms,
                details: details(TEXTS[spec.reason], TEXTS[spec.author]),
                ..Suppression::new(id, TenantId(1 + spec.tenant), origin, spec.added_ms)
            },
        }
    }

    async fn step(&mut self, op: Op) {
        match op {
            Op::Suppress(spec) => {
                let addition = self.addition(&spec);
                self.send(ShardCommand::Suppress(addition)).await;
            }
            Op::SuppressMany(specs) => {
                let request = self.new_id();
                let additions: Vec<_> = specs.iter().map(|spec| self.addition(spec)).collect();
                self.send(ShardCommand::SuppressMany { request, additions }).await;
            }
            Op::Remove(number_index, registry, tenant, all) => {
                let (number, registry) = (number(number_index), RegistryId(INTERNAL.0 + registry));
                let tenant = TenantId(1 + tenant);
                let is_target =
                    |key: &&crate::model::SuppressionKey| (key.0, key.1, key.2) == (number, registry, tenant);
                let mut entries: Vec<RequestId> = self.model.active.keys().filter(is_target).map(|key| key.3).collect();
                if !all {
                    entries.pop();
                }
                let request = self.new_id();
                let removal = removal(request.0, number_index + 10);
                self.send(ShardCommand::Unsuppress { request, number, registry, tenant, entries, removal }).await;
            }
            Op::Verify(number_index, registry, tenant, verified_ms) => {
                let (registry, tenant) = (RegistryId(INTERNAL.0 + registry), TenantId(1 + tenant));
                let request = self.new_id();
                self.send(ShardCommand::Verify {
                    request,
                    number: number(number_index),
                    registry,
                    tenant,
                    verified_ms,
                })
                .await;
            }
            Op::Grant(number_index, tenant, expires_ms, backdated, force) => {
                let granted = exemption(self.new_id().0);
                let since = if backdated { date(1970, 1, 1) } else { granted.since };
                let exemption = Exemption { tenant: TenantId(1 + tenant), since, expires_ms, ..granted };
                self.send(ShardCommand::Grant { number: number(number_index), exemption, force }).await;
            }
            Op::Revoke(number_index, tenant) => {
                let (number, tenant) = (number(number_index), TenantId(1 + tenant));
                let keys = self.model.exemptions.keys().filter(|key| (key.0, key.1) == (number, tenant));
                let exemptions: Vec<RequestId> = keys.map(|key| key.2).collect();
                let request = self.new_id();
                let removal = removal(request.0, number_index + 20);
                self.send(ShardCommand::Revoke { request, number, tenant, exemptions, removal }).await;
            }
            Op::Sweep(now_ms, limit) => drop(self.send(ShardCommand::Sweep { now_ms, limit }).await),
            Op::AddCounts(tenant, day, checks) => {
                let reasons = BTreeMap::from([(TEXTS[1].to_owned(), checks)]);
                let counts = Box::new(Counts { checks, reasons, ..Counts::default() });
                let (request, tenant, day) = (self.new_id(), TenantId(1 + tenant), date(2026, 11, day));
                self.send(ShardCommand::AddCounts { request, tenant, day, counts }).await;
            }
            Op::Retry(age) => {
                let Some(index) = self.sent.len().checked_sub(age) else { return };
                let retry = as_retry(self.sent[index].clone());
                // Never drop the active version.
                if !matches!(retry, ShardCommand::Drop { version, .. } if Some(version) == self.active) {
                    self.send(retry).await;
                }
            }
            Op::Import(list, edits, outcome) => self.import(list, edits, outcome).await,
            Op::Rollback(index) => {
                self.active = self.model.sealed_versions().into_iter().rev().nth(index).or(self.active)
            }
            Op::Drop(index) => {
                let versions: Vec<VersionId> = self.model.versions.keys().copied().collect();
                if let Some(version) =
                    versions.into_iter().rev().nth(index).filter(|version| Some(*version) != self.active)
                {
                    self.send(ShardCommand::Drop { registry: FEDERAL, version }).await;
                }
            }
            Op::Prune(newest, limit) => {
                let sealed = self.model.sealed_versions();
                let keep = sealed.into_iter().rev().take(newest).chain(self.active).collect();
                pruning::prune_to(&self.replica, &mut self.model, &keep, limit, &mut self.sent).await;
            }
            Op::Reload => self.replica.reload(),
        }
    }

    /// Derives a new version from the active one.
    async fn import(&mut self, list: Vec<BTreeSet<u64>>, edits: bool, outcome: ImportOutcome) {
        self.next_version += 1;
        let version = VersionId(self.next_version);
        let ancestry: Vec<VersionId> = self
            .active
            .iter()
            .flat_map(|active| [*active].into_iter().chain(self.model.versions[active].ancestry.iter().copied()))
            .collect();
        let numbers =
            |indexes: &BTreeSet<u64>| -> BTreeSet<PhoneNumber> { indexes.iter().map(|i| number(*i)).collect() };
        for (step, indexes) in list.iter().enumerate() {
            let command = if edits && step > 0 {
                let edits = edits_between(&numbers(&list[step - 1]), &numbers(indexes));
                ShardCommand::Amend { registry: FEDERAL, version, ancestry: ancestry.clone(), edits }
            } else {
                ShardCommand::Stage {
                    registry: FEDERAL,
                    version,
                    ancestry: ancestry.clone(),
                    run: block_run(&numbers(indexes)),
                }
            };
            self.send(command).await;
        }
        match outcome {
            ImportOutcome::Staging => {}
            ImportOutcome::Dropped => drop(self.send(ShardCommand::Drop { registry: FEDERAL, version }).await),
            ImportOutcome::Active => {
                let ids: Vec<u64> = ancestry.iter().map(|version| version.0).collect();
                let command = seal(version.0, &ids);
                let reply = self.replica.write(command.clone()).await;
                let ShardReply::Sealed(sealed) = reply else { panic!("{reply:?}") };
                let ModelVersion { content, state, .. } = self.model.versions.get_mut(&version).expect("staged");
                assert_eq!(sealed.numbers, content.len() as u64);
                *state = VersionState::Sealed;
                assert_eq!(self.replica.write(command.clone()).await, ShardReply::Sealed(sealed));
                self.sent.extend([command.clone(), command]);
                self.active = Some(version);
            }
        }
    }
}

/// Returns edits that add all of `new` and drop the rest of `old`.
fn edits_between(backdated: &BTreeSet<PhoneNumber>, new: &BTreeSet<PhoneNumber>) -> Vec<BlockEdit> {
    let lines = |numbers: &BTreeSet<PhoneNumber>, id: BlockId| -> BTreeSet<u16> {
        numbers.iter().filter(|number| number.block() == id).map(|number| number.line()).collect()
    };
    let blocks: BTreeSet<BlockId> = backdated.union(new).map(|number| number.block()).collect();
    let edit = |id| {
        let (backdated, new) = (lines(backdated, id), lines(new, id));
        BlockEdit { block: id, add: block(&new), drop: block(&(&backdated - &new)) }
    };
    blocks.into_iter().map(edit).collect()
}

/// The command as a client would retry it, with a later timestamp.
fn as_retry(command: ShardCommand) -> ShardCommand {
    match command {
        ShardCommand::Suppress(mut addition) => {
            addition.suppression.added_ms += 1;
            ShardCommand::Suppress(addition)
        }
        ShardCommand::Unsuppress { request, number, registry, tenant, entries: _, mut removal } => {
            removal.removed_ms += 1;
            ShardCommand::Unsuppress { request, number, registry, tenant, entries: vec![], removal }
        }
        // The model has no blocks, so it cannot seal or prune. Drop a nonexistent version instead.
        ShardCommand::Seal { .. } | ShardCommand::Prune { .. } => {
            ShardCommand::Drop { registry: FEDERAL, version: VersionId(1 << 40) }
        }
        other => other,
    }
}

/// Asserts that a replica that applies the same commands without reloads reaches the same state.
async fn replay(sent: &[ShardCommand], checksum: u64) {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    for command in sent {
        replica.write(command.clone()).await;
    }
    assert_eq!(replica.shard.checksum().expect("checksum"), checksum, "the stored state depends on reloads");
    replica.stop().await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 60, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn replica_matches_model(
        ops in proptest::collection::vec(op(), 20..120),
        params in searches::search_params(),
    ) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("runtime");
        runtime.block_on(async {
            let dir = tempfile::tempdir().expect("temp dir");
            let mut harness = Harness::start(dir.path()).await;
            for (step, op) in ops.into_iter().enumerate() {
                harness.step(op).await;
                if step % 8 == 0 {
                    searches::assert_matches_model(&harness.replica, &harness.model, step as u64, &params);
                }
            }
            searches::assert_matches_model(&harness.replica, &harness.model, 40, &params);
            let checksum = harness.replica.shard.checksum().expect("checksum");
            harness.replica.reload();
            searches::assert_matches_model(&harness.replica, &harness.model, 20, &params);
            prop_assert_eq!(harness.replica.shard.checksum().expect("checksum"), checksum);
            let dir = tempfile::tempdir().expect("temp dir");
            let copy = restoring::restore_copy(&harness.replica, &harness.model.sealed_versions(), dir.path()).await;
            searches::assert_content_matches_model(&copy, &harness.model, 20, &params);
            copy.stop().await;
            harness.replica.stop().await;
            replay(&harness.sent, checksum).await;
            Ok(())
        })?;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_empty_registry_changes_nothing() {
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = TestReplica::start(dir.path()).await;
    let before = replica.shard.checksum().expect("checksum");
    let reply = replica.write(prune(&[])).await;
    assert_eq!(reply, ShardReply::Pruned { deleted: 0, next: None, still_stored: vec![] });
    assert_eq!(replica.shard.checksum().expect("checksum"), before);
    replica.stop().await;
}
