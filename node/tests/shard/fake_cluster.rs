//! Sends the same seeded commands to a real shard and to the in-memory cluster of the routers' tests, and compares the
//! replies.
//!
//! The commands stay within what the fake implements: its modules name the rules that it lacks.

use std::collections::BTreeSet;

use dnc_cluster::testing::{FakeCluster, SHARDS};
use dnc_core::base::ids::{RegistryId, RequestId, ShardId, TenantId, VersionId};
use dnc_core::base::time::{DAY_MS, HOUR_MS};
use dnc_core::number::PhoneNumber;
use dnc_core::number::block::{Block, BlockBuilder, BlockId};
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::suppression::{Origin, Removal, Suppression, latest_day};
use dnc_core::shard::command::{Addition, BlockEdit, BlockRun, ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::counts::Counts;
use dnc_core::shard::shared_value::{SharedValue, SharedValueName};
use dnc_node::shard::Shard;
use dnc_node::testing::{TIMEOUT, TestReplica};
use dnc_proto::internal::ExemptionDetails;
use jiff::civil::date;
use prost::Message;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use tokio::time::Instant;

use crate::fixtures::{FEDERAL, INTERNAL, TENANT, details, exemption, removal};

const SHARD: ShardId = ShardId(0);
const SEEDS: u64 = 2;
const STEPS: usize = 600;

/// Generates commands for few numbers, so that they often meet each other's entries.
struct Workload {
    rng: StdRng,
    /// Three blocks of [`SHARD`].
    blocks: Vec<BlockId>,
    /// A number of another shard.
    foreign: PhoneNumber,
    now_ms: u64,
    last_id: u128,
    /// The IDs of requests and entries, for reuse by other requests.
    used_ids: Vec<RequestId>,
    opt_outs: Vec<Addition>,
    exemptions: Vec<(PhoneNumber, Exemption)>,
    last_version: u64,
    /// The sealed list versions, newest first.
    ancestry: Vec<VersionId>,
    commands: Vec<ShardCommand>,
}

impl Workload {
    fn generate(seed: u64) -> Vec<ShardCommand> {
        let (own, foreign): (Vec<BlockId>, Vec<BlockId>) =
            (1_201_500..1_201_900).map(BlockId).partition(|block| block.shard(SHARDS) == SHARD.0);
        let mut workload = Workload {
            rng: StdRng::seed_from_u64(seed),
            blocks: own[..3].to_vec(),
            foreign: foreign[0].number(0).expect("a number"),
            now_ms: 20_000 * DAY_MS,
            last_id: 0,
            used_ids: Vec::new(),
            opt_outs: Vec::new(),
            exemptions: Vec::new(),
            last_version: 0,
            ancestry: Vec::new(),
            commands: Vec::new(),
        };
        (0..STEPS).for_each(|_| workload.step());
        workload.commands
    }

    fn step(&mut self) {
        self.now_ms += HOUR_MS;
        let command = match self.rng.random_range(0..40) {
            0..3 => ShardCommand::Suppress(self.addition()),
            3..5 => ShardCommand::SuppressMany { request: self.id(), additions: self.batch(Self::addition) },
            5..8 => self.unsuppress(),
            8 => self.verify(),
            9..13 => {
                let (number, exemption) = self.grant();
                ShardCommand::Grant { number, exemption, force: self.rng.random_bool(0.2) }
            }
            13..21 => {
                let restore_withdrawn = self.rng.random_bool(0.2);
                ShardCommand::GrantMany { grants: self.batch(Self::grant), restore_withdrawn }
            }
            21..23 => self.revoke(),
            23..26 => self.revoke_many(),
            26..28 => {
                ShardCommand::Erase { number: self.number(), tenant: self.tenant(), dry_run: self.rng.random_bool(0.3) }
            }
            28 => ShardCommand::ClaimRequest { request: self.id(), content: self.rng.random_range(0..2) },
            29 => ShardCommand::UnclaimRequest { request: self.used_id() },
            30 => {
                let counts = Box::new(Counts { checks: self.rng.random_range(1..3), ..Counts::default() });
                ShardCommand::AddCounts { request: self.id(), tenant: self.tenant(), day: date(2026, 1, 1), counts }
            }
            31 => {
                let bytes = vec![self.rng.random_range(0..2)];
                ShardCommand::SetSharedValue(
                    SharedValueName::Alerts,
                    SharedValue { version: self.rng.random_range(1..4), bytes },
                )
            }
            32 => self.import(),
            _ => match self.commands.choose(&mut self.rng) {
                Some(retry) => retry.clone(),
                None => return,
            },
        };
        self.commands.push(command);
    }

    /// Up to 3 items, or none.
    fn batch<T>(&mut self, item: fn(&mut Self) -> T) -> Vec<T> {
        (0..self.rng.random_range(0..4)).map(|_| item(self)).collect()
    }

    fn new_id(&mut self) -> RequestId {
        self.last_id += 1;
        RequestId(self.last_id)
    }

    fn used_id(&mut self) -> RequestId {
        self.used_ids.choose(&mut self.rng).copied().unwrap_or(RequestId(0))
    }

    /// An ID that is usually new.
    fn id(&mut self) -> RequestId {
        let id = if self.rng.random_bool(0.1) { self.used_id() } else { self.new_id() };
        self.used_ids.push(id);
        id
    }

    fn tenant(&mut self) -> TenantId {
        if self.rng.random_bool(0.8) { TENANT } else { TenantId(2) }
    }

    fn number(&mut self) -> PhoneNumber {
        if self.rng.random_bool(0.02) {
            return self.foreign;
        }
        self.blocks[0].number(self.rng.random_range(0..8)).expect("a number")
    }

    fn registry(&mut self) -> RegistryId {
        if self.rng.random_bool(0.8) { INTERNAL } else { RegistryId(3) }
    }

    fn recent_ms(&mut self) -> u64 {
        self.now_ms - self.rng.random_range(0..5) * DAY_MS
    }

    fn addition(&mut self) -> Addition {
        let origin = if self.rng.random_bool(0.6) { Origin::Consumer } else { Origin::Company };
        let suppression = Suppression {
            details: details("asked", "agent"),
            requested_ms: Some(self.recent_ms()).filter(|_| self.rng.random_bool(0.3)),
            ..Suppression::new(self.id(), self.tenant(), origin, self.now_ms)
        };
        let addition = Addition { number: self.number(), registry: self.registry(), suppression };
        self.opt_outs.push(addition.clone());
        addition
    }

    fn unsuppress(&mut self) -> ShardCommand {
        let Some(Addition { number, registry, suppression }) = self.opt_outs.choose(&mut self.rng).cloned() else {
            return self.verify();
        };
        let request = self.id();
        let entries = vec![suppression.id, self.used_id()];
        let removal = removal(request.0, self.now_ms);
        ShardCommand::Unsuppress { request, number, registry, tenant: suppression.tenant, entries, removal }
    }

    fn verify(&mut self) -> ShardCommand {
        ShardCommand::Verify {
            request: self.id(),
            number: self.number(),
            registry: self.registry(),
            tenant: self.tenant(),
            verified_ms: self.recent_ms(),
        }
    }

    /// A new exemption, or a recent one again under another ID, as in a nightly file.
    fn grant(&mut self) -> (PhoneNumber, Exemption) {
        let id = self.id();
        let grant = match self.recent_grant().filter(|_| self.rng.random_bool(0.3)) {
            Some((number, repeated)) => (number, Exemption { id, ..repeated }),
            None => (self.number(), self.new_exemption(id)),
        };
        self.exemptions.push(grant.clone());
        grant
    }

    fn new_exemption(&mut self, id: RequestId) -> Exemption {
        let source = *["crm", "crm", "CRM", ""].choose(&mut self.rng).expect("not empty");
        let details = ExemptionDetails { source: source.into(), proof: "form 7".into(), ..Default::default() };
        Exemption {
            tenant: self.tenant(),
            basis: if self.rng.random_bool(0.6) { Basis::Purchase } else { Basis::WrittenConsent },
            since: latest_day(self.recent_ms()),
            granted_ms: self.now_ms,
            details: details.encode_to_vec(),
            ..exemption(id.0)
        }
    }

    fn recent_grant(&mut self) -> Option<(PhoneNumber, Exemption)> {
        let recent = &self.exemptions[self.exemptions.len().saturating_sub(12)..];
        recent.choose(&mut self.rng).cloned()
    }

    fn revoke(&mut self) -> ShardCommand {
        let Some((number, Exemption { id, tenant, .. })) = self.recent_grant() else { return self.verify() };
        let request = self.id();
        let exemptions = if self.rng.random_bool(0.3) { Vec::new() } else { vec![id] };
        ShardCommand::Revoke { request, number, tenant, exemptions, removal: removal(request.0, self.now_ms) }
    }

    /// Usually a withdrawal by the source, which has no request ID.
    fn revoke_many(&mut self) -> ShardCommand {
        let grants = self.batch(Self::recent_grant).into_iter().flatten();
        let exemptions = grants.map(|(number, exemption)| (number, exemption.id)).collect();
        let request = Some(self.new_id()).filter(|_| self.rng.random_bool(0.2));
        ShardCommand::RevokeMany { tenant: TENANT, exemptions, removal: Removal { request, ..removal(0, self.now_ms) } }
    }

    /// Stages and amends a new list version, and returns the command that seals or drops it.
    fn import(&mut self) -> ShardCommand {
        self.last_version += 1;
        let version = VersionId(self.last_version);
        for _ in 0..3 {
            let ancestry = self.ancestry.clone();
            let command = if self.rng.random_bool(0.5) {
                ShardCommand::Stage { registry: FEDERAL, version, ancestry, run: self.run() }
            } else {
                ShardCommand::Amend { registry: FEDERAL, version, ancestry, edits: vec![self.edit()] }
            };
            self.commands.push(command);
        }
        if self.rng.random_bool(0.3) {
            return ShardCommand::Drop { registry: FEDERAL, version };
        }
        let ancestry = self.ancestry.clone();
        self.ancestry.insert(0, version);
        ShardCommand::Seal { registry: FEDERAL, version, ancestry }
    }

    fn lines(&mut self) -> BTreeSet<u16> {
        (0..8).filter(|_| self.rng.random_bool(0.3)).collect()
    }

    /// The content of the last 1 to 3 blocks.
    fn run(&mut self) -> BlockRun {
        let ids = self.blocks[self.rng.random_range(0..3)..].to_vec();
        let blocks = ids.iter().map(|id| (*id, block(&self.lines()))).filter(|(_, block)| !block.is_empty()).collect();
        BlockRun { first: ids[0], last: ids[ids.len() - 1], blocks }
    }

    fn edit(&mut self) -> BlockEdit {
        let added = self.lines();
        let dropped = &self.lines() - &added;
        let id = *self.blocks.choose(&mut self.rng).expect("not empty");
        BlockEdit { block: id, add: block(&added), drop: block(&dropped) }
    }
}

fn block(lines: &BTreeSet<u16>) -> Block {
    let mut builder = BlockBuilder::new();
    for line in lines {
        builder.insert(*line).expect("the last 4 digits of a number");
    }
    builder.build()
}

/// Asserts that both give the same reply to each command, and returns the replies. `wrap` selects the rules of the
/// fake's feature level, as a router does for a real shard.
async fn compare(
    fake: FakeCluster,
    commands: &[ShardCommand],
    wrap: fn(ShardCommand) -> ShardCommand,
) -> Vec<ShardReply> {
    let dir = tempfile::tempdir().expect("temp dir");
    let shard = Shard::new(SHARD, SHARDS);
    let replica = TestReplica::start_with(dir.path(), shard.clone(), shard).await;
    let fake = fake.shared();
    let mut replies = Vec::new();
    for (index, command) in commands.iter().enumerate() {
        let real = replica.write(wrap(command.clone())).await;
        let faked = fake.write(SHARD, command, Instant::now() + TIMEOUT).await.expect("no faults are injected");
        assert_eq!(faked, real, "the fake (left) differs at command {index}: {command:?}");
        replies.push(real);
    }
    replica.stop().await;
    replies
}

/// The rejections of whole commands and of single grants.
fn rejections(reply: ShardReply) -> Vec<ShardRejection> {
    match reply {
        ShardReply::Rejected(rejection) => vec![rejection],
        ShardReply::GrantedMany(results) => results.into_iter().filter_map(Result::err).collect(),
        _ => Vec::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fake_replies_like_a_shard_at_the_latest_feature_level() {
    let mut seen = Vec::new();
    for seed in 0..SEEDS {
        let wrap = |command| ShardCommand::Level6(Box::new(command));
        let replies = compare(FakeCluster::at_latest_level(), &Workload::generate(seed), wrap).await;
        seen.extend(replies.into_iter().flat_map(rejections).map(|rejection| std::mem::discriminant(&rejection)));
    }
    let day = date(2026, 1, 1);
    for expected in [
        ShardRejection::WrongShard,
        ShardRejection::RequestReused,
        ShardRejection::EntryRemoved,
        ShardRejection::OptedOut(day),
        ShardRejection::Revoked(day),
        ShardRejection::Withdrawn(day),
        ShardRejection::NewerExemption(day),
        ShardRejection::Sealed,
        ShardRejection::ConcurrentChange,
    ] {
        assert!(seen.contains(&std::mem::discriminant(&expected)), "no command was rejected with {expected:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fake_replies_like_a_shard_below_feature_level_5() {
    let mut commands = Workload::generate(SEEDS);
    // Routers do not backdate opt-outs at these levels.
    for command in &mut commands {
        let additions = match command {
            ShardCommand::Suppress(addition) => std::slice::from_mut(addition),
            ShardCommand::SuppressMany { additions, .. } => additions.as_mut_slice(),
            _ => continue,
        };
        additions.iter_mut().for_each(|addition| addition.suppression.requested_ms = None);
    }
    compare(FakeCluster::bootstrapped(), &commands, std::convert::identity).await;
}
