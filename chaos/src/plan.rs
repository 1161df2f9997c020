//! The actions of a chaos round. A scenario and a seed determine them before the round starts.
//!
//! An [`Action`] is plain data. Leaders are not known in advance, so an action identifies processes by role
//! ([`Target`]), and a [`TargetResolver`] maps the roles to processes at the start of each round.

use std::fmt;
use std::time::Duration;

use dnc_tests::cluster::{ClusterSize, ProcessRef};
use dnc_tests::process::Role;

use crate::disk::corrupt::FileKind;
use crate::world::LinkFault;

/// A process, identified by its role at the start of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The node that leads the most shards.
    Leader,
    /// The node that leads the fewest shards.
    Follower,
    /// The node that is neither `Leader` nor `Follower`.
    ThirdNode,
    /// The leader of the meta group.
    MetaLeader,
    /// A follower in the meta group.
    MetaFollower,
    /// A router, by zero-based index.
    Router(usize),
    /// A specific process.
    Process(ProcessRef),
}

/// The processes that an action affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetSet {
    /// The listed processes.
    Only(Vec<Target>),
    /// Every process except the listed ones.
    AllBut(Vec<Target>),
    /// Every process with this role.
    All(Role),
}

/// A flood of concurrent clients of one tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FloodConfig {
    /// The number of clients, as a multiple of the routers' in-flight request limit.
    pub load_factor: usize,
    /// The tenant that sends the requests.
    pub tenant: &'static str,
    /// Whether throttled clients wait for the router's retry delay, instead of retrying much sooner.
    pub backs_off: bool,
}

/// One step of a round: injecting or removing a fault, driving a workload, or waiting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Sends SIGKILL.
    Kill(TargetSet),
    /// Restarts stopped processes.
    Start(TargetSet),
    /// Sends SIGSTOP.
    Pause(TargetSet),
    /// Sends SIGCONT.
    Resume(TargetSet),
    /// Gracefully restarts one process at a time, waiting for each to recover.
    RollingRestart(TargetSet),
    /// Sends SIGTERM without waiting for the exit.
    Terminate(TargetSet),
    /// Waits for a clean exit after `Terminate`.
    WaitExited(TargetSet),
    /// Drops some or all packets between two sets of processes.
    DropPackets {
        /// The processes whose outgoing packets are dropped.
        from: TargetSet,
        /// Only packets addressed to these processes are dropped.
        to: TargetSet,
        /// How many packets are dropped.
        fault: LinkFault,
        /// Whether the fault also applies in the opposite direction.
        both_ways: bool,
    },
    /// Delays all incoming and outgoing packets by the first duration, plus jitter of up to the second.
    Delay(TargetSet, Duration, Duration),
    /// Removes all network faults. Fails if they affected no packets.
    HealNetwork,
    /// Stops the processes simultaneously and discards their unsynced data.
    PowerCut(TargetSet),
    /// Makes every fsync block.
    StallSync(TargetSet),
    /// Lets the given number of fsyncs succeed, then makes the rest block.
    StallSyncAfter(TargetSet, i64),
    /// Makes every fsync fail with an I/O error.
    FailSync(TargetSet),
    /// Shifts the wall clock by the given number of seconds, which may be negative.
    SkewClock(TargetSet, i64),
    /// Removes fsync and clock faults. Fails if they had no effect.
    HealDiskAndClock(TargetSet),
    /// Empties the data directories. The processes must be stopped.
    Wipe(TargetSet),
    /// Exchanges the data of all voters and nodes with a second set, which starts empty. The processes must be stopped.
    /// This lets two clusters take turns at the same addresses.
    SwapDisks,
    /// Fills the scenario's small disk completely.
    FillDisk,
    /// Frees the space that `FillDisk` used.
    FreeDisk,
    /// Flips one bit in each file of a kind, at an offset given in thousandths of its length. The processes must be
    /// stopped.
    FlipBits(TargetSet, FileKind, u64),
    /// Appends a partial record of the given size in bytes to the write-ahead log. The processes must be stopped.
    AppendPartialRecord(TargetSet, u64),
    /// Waits until each node has detected its corruption, discarded its data, and been rebuilt automatically.
    WaitRepaired(TargetSet),
    /// Waits until these nodes, whose disks are faulty, lead no shard. They must stay ready and report the fault.
    WaitSteppedDown(TargetSet),
    /// Moves the audit archive's directory away, as if it were unmounted.
    HideArchive,
    /// Moves the archive back. Fails unless a router noticed its absence.
    UnhideArchive,
    /// Starts importing the next version of a list in the background.
    StartImport,
    /// Waits until the imported version is active.
    WaitImported,
    /// Starts adding a rule in the background, retrying until it is acknowledged.
    AddRule {
        /// The index of the router to use.
        router: usize,
    },
    /// Waits until the rule is acknowledged.
    WaitRuleAdded,
    /// Starts many concurrent opt-out writers. Each stops at its first failure.
    StartWriteBurst,
    /// Suppresses enough numbers in one shard to make its Bloom filter grow.
    GrowFilter,
    /// Starts granting and revoking exemptions in the background.
    StartExemptions,
    /// Starts clients that race for limited attempts.
    StartAttempts,
    /// Suppresses numbers, removes the suppressions, and suppresses the numbers again.
    SuppressAgain,
    /// Resends the removal requests of `SuppressAgain`.
    RetryRemovals,
    /// Adds a node without replicas.
    AddNode,
    /// Starts moving all replicas off a node.
    DrainNode {
        node: Target,
        /// The index of the router to use.
        router: usize,
    },
    /// Starts rebuilding the replicas of a node that lost its data and rejoined with a new ID.
    ReplaceNode {
        /// The node that lost its data.
        node: Target,
        /// The index of the router to use.
        router: usize,
    },
    /// Waits until the drain or replacement has moved the given number of replicas.
    WaitMoves(u32),
    /// Waits until all replicas have moved. A drained node must be empty, and a lost node's old ID is retired.
    WaitRebalanced,
    /// Waits until the cluster has canceled the replacement and rebuilt the rest of the lost node's replicas without
    /// an operator. Then retires the lost node's old ID.
    WaitReplanned,
    /// Starts a flood of check requests.
    StartFlood(FloodConfig),
    /// Stops the flood's clients.
    StopFlood,
    /// Adds a node in the zone of the node with this index.
    AddNodeInZone(usize),
    /// Waits until a lost zone's replicas are rebuilt in another zone.
    WaitZoneRebuilt,
    /// Waits until the cluster can survive the loss of any zone.
    WaitZoneTolerant,
    /// Waits until the backup contains all writes so far.
    WaitBackedUp,
    /// Creates a full backup.
    CreateBackup,
    /// Recovers the shards that lost their quorum, resends the writes that may be missing, and confirms the recovery.
    RecoverShards,
    /// Imports the standard lists, if the cluster accepts them.
    RunListJob,
    /// Restores the cluster, resends the writes that may be missing, and confirms the restore.
    Restore,
    /// Leaves the current faults in place for this long.
    Sleep(Duration),
    /// Waits until every process is ready and every replica has caught up.
    WaitHealthy {
        /// The expected number of replicas per shard.
        replicas: usize,
    },
}

/// Maps each [`Target`] to a process for one round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetResolver {
    /// The index of the node that leads the most shards.
    pub leader: usize,
    /// The index of the node that leads the fewest shards.
    pub follower: usize,
    /// The index of the meta leader.
    pub meta_leader: usize,
    /// The number of processes in each role.
    pub size: ClusterSize,
}

// === impl Target ===

impl Target {
    fn role(self) -> Role {
        match self {
            Target::Leader | Target::Follower | Target::ThirdNode => Role::Node,
            Target::MetaLeader | Target::MetaFollower => Role::Meta,
            Target::Router(_) => Role::Router,
            Target::Process(victim) => victim.role,
        }
    }
}

// === impl TargetSet ===

impl TargetSet {
    /// A set with a single process.
    pub fn one(target: Target) -> TargetSet {
        TargetSet::Only(vec![target])
    }

    /// The set of all processes in the cluster.
    pub fn whole_cluster() -> TargetSet {
        TargetSet::AllBut(Vec::new())
    }
}

// === impl Action ===

impl Action {
    /// Returns whether the action can make a storage node unresponsive to any peer.
    pub fn disrupts_nodes(&self) -> bool {
        let includes_node = |set: &TargetSet| match set {
            TargetSet::Only(listed) => listed.iter().any(|target| target.role() == Role::Node),
            TargetSet::AllBut(_) => true,
            TargetSet::All(role) => *role == Role::Node,
        };
        match self {
            Action::Kill(set)
            | Action::Pause(set)
            | Action::RollingRestart(set)
            | Action::Terminate(set)
            | Action::PowerCut(set)
            | Action::StallSync(set)
            | Action::StallSyncAfter(set, _)
            | Action::FailSync(set)
            | Action::Delay(set, ..) => includes_node(set),
            Action::DropPackets { from, to, .. } => includes_node(from) || includes_node(to),
            _ => false,
        }
    }

    /// Describes the action, including the processes that its targets resolve to.
    pub fn describe(&self, targets: &TargetResolver) -> String {
        let roles = [Target::Leader, Target::Follower, Target::ThirdNode, Target::MetaLeader, Target::MetaFollower];
        let text = self.to_string();
        let mentioned = roles.iter().filter(|target| text.contains(&target.to_string()));
        let names: Vec<String> = mentioned.map(|target| format!("{target} is {}", targets.resolve(*target))).collect();
        if names.is_empty() { text } else { format!("{text} ({})", names.join(", ")) }
    }
}

// === impl TargetResolver ===

impl TargetResolver {
    /// Returns the process that `target` refers to in this round.
    pub fn resolve(&self, target: Target) -> ProcessRef {
        let (role, index) = match target {
            Target::Leader => (Role::Node, self.leader),
            Target::Follower => (Role::Node, self.follower),
            Target::ThirdNode => {
                let is_third = |node: &usize| ![self.leader, self.follower].contains(node);
                (Role::Node, (0..self.size.nodes).find(is_third).unwrap_or(self.follower))
            }
            Target::MetaLeader => (Role::Meta, self.meta_leader),
            Target::MetaFollower => (Role::Meta, (self.meta_leader + 1) % self.size.meta),
            Target::Router(index) => (Role::Router, index),
            Target::Process(victim) => (victim.role, victim.index),
        };
        ProcessRef { role, index }
    }

    pub fn resolve_all(&self, set: &TargetSet) -> Vec<ProcessRef> {
        let resolve_each =
            |targets: &[Target]| -> Vec<ProcessRef> { targets.iter().map(|target| self.resolve(*target)).collect() };
        match set {
            TargetSet::Only(listed) => resolve_each(listed),
            TargetSet::AllBut(listed) => {
                let listed = resolve_each(listed);
                self.size.process_refs().into_iter().filter(|process| !listed.contains(process)).collect()
            }
            TargetSet::All(role) => {
                self.size.process_refs().into_iter().filter(|process| process.role == *role).collect()
            }
        }
    }
}

// === impl Target ===

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Leader => f.write_str("the leader"),
            Target::Follower => f.write_str("a follower"),
            Target::ThirdNode => f.write_str("the third node"),
            Target::MetaLeader => f.write_str("the meta leader"),
            Target::MetaFollower => f.write_str("a meta follower"),
            Target::Router(index) => write!(f, "router {index}"),
            Target::Process(victim) => write!(f, "{victim}"),
        }
    }
}

impl fmt::Display for TargetSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let join = |targets: &[Target]| targets.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        match self {
            TargetSet::Only(listed) => f.write_str(&join(listed)),
            TargetSet::AllBut(listed) if listed.is_empty() => f.write_str("all processes"),
            TargetSet::AllBut(listed) => write!(f, "all but {}", join(listed)),
            TargetSet::All(role) => write!(f, "every {}", role.as_str()),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Kill(set) => write!(f, "kill {set}"),
            Action::Start(set) => write!(f, "start {set}"),
            Action::Pause(set) => write!(f, "pause {set}"),
            Action::Resume(set) => write!(f, "resume {set}"),
            Action::RollingRestart(set) => write!(f, "restart {set} one after the other"),
            Action::Terminate(set) => write!(f, "send SIGTERM to {set}"),
            Action::WaitExited(set) => write!(f, "wait until {set} has exited"),
            Action::DropPackets { from, to, fault, both_ways } => {
                let verb = match fault {
                    LinkFault::Cut => "cut".into(),
                    LinkFault::Loss(percent) => format!("lose {percent}% of"),
                };
                write!(f, "{verb} {from} {} {to}", if *both_ways { "to and from" } else { "to" })
            }
            Action::Delay(set, delay, jitter) => {
                write!(f, "delay packets of {set} by {} to {} ms", delay.as_millis(), (*delay + *jitter).as_millis())
            }
            Action::HealNetwork => f.write_str("heal the network"),
            Action::PowerCut(set) => write!(f, "cut the power of {set}"),
            Action::StallSync(set) => write!(f, "stall every sync of {set}"),
            Action::StallSyncAfter(set, syncs) => write!(f, "stall every sync of {set} after {syncs} more"),
            Action::FailSync(set) => write!(f, "fail every sync of {set}"),
            Action::SkewClock(set, ahead_s) => write!(f, "shift the clock of {set} by {ahead_s:+} s"),
            Action::HealDiskAndClock(set) => write!(f, "clear the disk and clock faults of {set}"),
            Action::Wipe(set) => write!(f, "delete the data of {set}"),
            Action::SwapDisks => f.write_str("exchange the disks of all voters and nodes with the second set"),
            Action::FillDisk => f.write_str("fill the small disk"),
            Action::FreeDisk => f.write_str("free space on the small disk"),
            Action::FlipBits(set, kind, permille) => {
                write!(f, "flip a bit in each .{} of {set}, at {permille} of 1000", kind.extension())
            }
            Action::AppendPartialRecord(set, bytes) => {
                write!(f, "leave {bytes} bytes of a record at the end of the log of {set}")
            }
            Action::WaitRepaired(set) => write!(f, "wait until {set} has detected the corruption and is repaired"),
            Action::WaitSteppedDown(set) => write!(f, "wait until {set} leads nothing"),
            Action::HideArchive => f.write_str("take the archive away"),
            Action::UnhideArchive => f.write_str("put the archive back"),
            Action::StartImport => f.write_str("start importing the next version of a list"),
            Action::WaitImported => f.write_str("wait until the next version is active"),
            Action::AddRule { router } => write!(f, "start adding a rule through router {router}"),
            Action::WaitRuleAdded => f.write_str("wait until the rule is acknowledged"),
            Action::StartWriteBurst => f.write_str("start a burst of concurrent opt-outs"),
            Action::GrowFilter => f.write_str("add opt-outs to one shard until its Bloom filter grows"),
            Action::StartExemptions => f.write_str("start granting and revoking exemptions"),
            Action::StartAttempts => f.write_str("start racing for limited attempts"),
            Action::SuppressAgain => f.write_str("add, remove and re-add opt-outs"),
            Action::RetryRemovals => f.write_str("retry those removals"),
            Action::AddNode => f.write_str("add a node"),
            Action::DrainNode { node, router } => write!(f, "start draining {node} through router {router}"),
            Action::ReplaceNode { node, router } => {
                write!(f, "start rebuilding the replicas of {node} through router {router}")
            }
            Action::WaitMoves(moves) => write!(f, "wait until {moves} replicas have moved"),
            Action::WaitRebalanced => f.write_str("wait until all replicas have left their old node"),
            Action::WaitReplanned => f.write_str("wait until the plan is canceled and another has finished the repair"),
            Action::StartFlood(FloodConfig { load_factor, tenant, backs_off }) => {
                let prefix = if *backs_off { "" } else { "im" };
                write!(
                    f,
                    "flood the routers at {load_factor}x capacity with {prefix}patient clients of tenant {tenant}"
                )
            }
            Action::StopFlood => f.write_str("stop the flood"),
            Action::AddNodeInZone(zone) => write!(f, "add a node in zone {zone}"),
            Action::WaitZoneRebuilt => f.write_str("wait until the zone's replicas are rebuilt in another"),
            Action::WaitZoneTolerant => f.write_str("wait until any zone may be lost"),
            Action::WaitBackedUp => f.write_str("wait until the change log has caught up"),
            Action::CreateBackup => f.write_str("create a full backup"),
            Action::RecoverShards => f.write_str("recover, resend the writes that may be missing, and confirm"),
            Action::RunListJob => f.write_str("run the usual list job"),
            Action::Restore => f.write_str("restore, resend the writes that may be missing, and confirm"),
            Action::Sleep(time) => write!(f, "hold for {:.1} s", time.as_secs_f64()),
            Action::WaitHealthy { replicas } => write!(f, "wait until healthy, with {replicas} replicas per shard"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_and_its_complement_cover_each_process_once() {
        let targets = TargetResolver { leader: 2, follower: 0, meta_leader: 2, size: ClusterSize::default() };
        let minority = vec![Target::Leader, Target::MetaLeader, Target::Router(0)];
        let mut both = targets.resolve_all(&TargetSet::Only(minority.clone()));
        assert_eq!(both.len(), 3);
        assert_eq!(both[0], ProcessRef { role: Role::Node, index: 2 });
        both.extend(targets.resolve_all(&TargetSet::AllBut(minority)));
        both.sort();
        assert_eq!(both, targets.resolve_all(&TargetSet::whole_cluster()));
        assert_eq!(targets.resolve(Target::MetaFollower).index, 0);
        assert_eq!(targets.resolve(Target::ThirdNode).index, 1);
    }
}
