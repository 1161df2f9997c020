//! The fault injector ("nemesis", as in Jepsen): performs a scenario's actions on the cluster, its network and its
//! disks.
//!
//! *Findings* are the results of validating a workload's responses, including any violations.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Error, Result, bail, ensure};
use dnc_tests::cluster::{
    ARCHIVE_DIR, Cluster, ClusterId, ClusterSize, ProcessRef, READY_TIMEOUT, WithAuditLog, WithBackup,
};
use dnc_tests::history::Moment;
use dnc_tests::http;
use dnc_tests::process::{Process, Role};
use dnc_tests::wait::until;
use dnc_tests::workload::Workload;
use tokio::time::timeout;

use crate::disaster::{self, ZonedVoters};
use crate::disk::{ControlField, DiskFaults, corrupt};
use crate::moves::Rebalance;
use crate::plan::{Action, TargetResolver, TargetSet};
use crate::print_line;
use crate::run::RunOptions;
use crate::workloads::{Validation, Workloads};
use crate::world::FaultyNetwork;

/// How long the cluster may take to recover after its faults are removed.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// How long a process may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait until every shard and the meta group have a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a node with a faulty disk may keep its leaderships. Detection takes 2 seconds, and an election 2 more.
const STEP_DOWN_TIMEOUT: Duration = Duration::from_secs(20);

/// Logged by a node after it has discarded its corrupt data.
const DATA_DISCARDED_LOG: &str = "moved the corrupt data aside";

const DISK_FULL_LOG: &str = "its disk is full";

/// Logged by a router that cannot reach the archive, while that is renamed to `HIDDEN_ARCHIVE_DIR`.
const ARCHIVE_FAILED_LOG: &str = "failed to archive audit records";
const HIDDEN_ARCHIVE_DIR: &str = "archive-away";

/// The Linux errno for an I/O error.
const EIO: i64 = 5;

/// Owns the cluster under test and the means to inject faults into it.
pub struct Nemesis {
    // Must be dropped first, because its processes run in the network's namespaces.
    cluster: Cluster,
    network: FaultyNetwork,
    disks: DiskFaults,
    workloads: Workloads,
    rebalance: Option<Rebalance>,
    cluster_id: ClusterId,
    /// When data was last deleted or taken away.
    wiped_at: Moment,
}

/// Why a round was aborted.
#[derive(Debug)]
pub enum RoundError {
    /// A fault could not be injected, so the run proves nothing.
    InjectionFailed(Error),
    /// The cluster did not recover in time.
    NotRecovered(Error),
}

// === impl Nemesis ===

impl Nemesis {
    /// Starts a cluster on its own isolated network, configured for the run. An audit log is archived every second.
    pub async fn build(size: ClusterSize, options: &RunOptions) -> Result<Nemesis> {
        let RunOptions { scenario, bug, secured, audited, .. } = *options;
        ensure!(audited || !scenario.needs_audit, "this scenario needs an audit log");
        let disks = DiskFaults::new(scenario.small_disk, scenario.router_settings, bug)?;
        let mut network = FaultyNetwork::new(Box::new(disks.clone()), secured)?;
        let mut env = ZonedVoters(&mut network, scenario.meta_settings);
        let mut cluster = match (scenario.uses_backup, options.has_audit_log()) {
            (true, true) => Cluster::start_in(size, &mut WithBackup(WithAuditLog(env, 1))).await?,
            (true, false) => Cluster::start_in(size, &mut WithBackup(env)).await?,
            (false, true) => Cluster::start_in(size, &mut WithAuditLog(env, 1)).await?,
            (false, false) => Cluster::start_in(size, &mut env).await?,
        };
        // If the cluster will be lost, keep the initial admin key. It is in a file, not in the catalog, so clients can
        // also query the empty cluster.
        if secured && !scenario.uses_backup {
            cluster.use_catalog_key().await?;
        }
        let cluster_id = cluster.id().await?;
        Ok(Nemesis {
            cluster,
            network,
            disks,
            workloads: Workloads::default(),
            rebalance: None,
            cluster_id,
            wiped_at: Moment::default(),
        })
    }

    /// The cluster under test.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The scenario-specific workloads that have started so far.
    pub fn workloads(&self) -> &Workloads {
        &self.workloads
    }

    /// Stops the scenario-specific workloads. Returns their findings, or `None` if there were no such workloads.
    pub async fn finish_workloads(&mut self) -> Result<Option<Validation>> {
        std::mem::take(&mut self.workloads).finish().await
    }

    /// Determines the current leaders and followers.
    pub async fn targets(&self) -> Result<TargetResolver> {
        until(ELECTION_TIMEOUT, "every shard and the meta group to have a leader", || async {
            let shards_led = self.cluster.leader_counts(&self.cluster_id).await;
            let most = shards_led.iter().max_by_key(|(_, shards_led)| **shards_led).context("no node responds")?;
            let least =
                shards_led.iter().filter(|(node, _)| *node != most.0).min_by_key(|(_, shards_led)| **shards_led);
            let (follower, _) = least.context("only one node responds")?;
            let Some(meta_leader) = self.cluster.meta_leader().await else { bail!("no meta voter leads") };
            Ok(Some(TargetResolver { leader: *most.0, follower: *follower, meta_leader, size: self.cluster.size() }))
        })
        .await
    }

    /// Performs one action of a scenario.
    pub async fn perform(
        &mut self,
        action: &Action,
        targets: &TargetResolver,
        workload: &Workload,
    ) -> Result<(), RoundError> {
        let routers = self.cluster.router_endpoints();
        if matches!(action, Action::Wipe(_) | Action::SwapDisks) {
            self.wiped_at = workload.now();
        }
        match action {
            Action::AddNodeInZone(zone) => self.join_zone(*zone).await.map_err(RoundError::InjectionFailed),
            Action::WaitZoneRebuilt => {
                disaster::wait_zone_rebuilt(&self.cluster).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitZoneTolerant => {
                disaster::wait_zone_tolerant(&self.cluster).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitBackedUp => self.cluster.wait_backed_up().await.map(drop).map_err(RoundError::NotRecovered),
            Action::CreateBackup => disaster::create_backup(&self.cluster).await.map_err(RoundError::NotRecovered),
            Action::RecoverShards => self.recover_shards(workload).await.map_err(RoundError::NotRecovered),
            Action::RunListJob => disaster::run_list_job(&mut self.cluster).await.map_err(RoundError::NotRecovered),
            Action::Restore => {
                self.cluster_id = self.cluster.id().await.map_err(RoundError::NotRecovered)?;
                disaster::restore(&self.cluster, workload, self.wiped_at).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitHealthy { replicas } => self.wait_healthy(*replicas).await.map_err(RoundError::NotRecovered),
            Action::RollingRestart(target_set) => {
                self.rolling_restart(&targets.resolve_all(target_set)).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitExited(target_set) => {
                self.wait_exited(&targets.resolve_all(target_set)).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitRepaired(target_set) => {
                self.wait_repaired(&targets.resolve_all(target_set)).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitSteppedDown(target_set) => {
                self.wait_stepped_down(&targets.resolve_all(target_set)).await.map_err(RoundError::NotRecovered)
            }
            Action::StartImport => self.workloads.start_import(&routers).await.map_err(RoundError::InjectionFailed),
            Action::WaitImported => self.workloads.wait_imported().await.map_err(RoundError::NotRecovered),
            Action::AddRule { router } => {
                self.workloads.add_rule(*router, &routers).map_err(RoundError::InjectionFailed)
            }
            Action::WaitRuleAdded => self.workloads.wait_rule_added().await.map_err(RoundError::NotRecovered),
            Action::StartWriteBurst => {
                self.workloads.start_write_burst(&routers).await.map_err(RoundError::InjectionFailed)
            }
            Action::GrowFilter => self.grow_filter().await.map_err(RoundError::NotRecovered),
            Action::StartExemptions => {
                self.workloads.start_exemptions(&routers).await.map_err(RoundError::InjectionFailed)
            }
            Action::StartAttempts => self.workloads.start_attempts(&routers).await.map_err(RoundError::InjectionFailed),
            Action::SuppressAgain => self.workloads.suppress_again(&routers).await.map_err(RoundError::InjectionFailed),
            Action::RetryRemovals => self.workloads.retry_removals().await.map_err(RoundError::NotRecovered),
            Action::AddNode => {
                self.cluster.add_node_in(&mut self.network).await.map(drop).map_err(RoundError::InjectionFailed)
            }
            Action::DrainNode { node, router } => {
                let node = targets.resolve(*node).index;
                self.rebalance =
                    Some(Rebalance::drain(&self.cluster, node, *router).await.map_err(RoundError::InjectionFailed)?);
                Ok(())
            }
            Action::ReplaceNode { node, router } => {
                let node = targets.resolve(*node).index;
                self.rebalance =
                    Some(Rebalance::replace(&self.cluster, node, *router).await.map_err(RoundError::NotRecovered)?);
                Ok(())
            }
            Action::WaitMoves(moves) => {
                self.rebalance()?.wait_for_moves(*moves).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitRebalanced => {
                self.rebalance()?.finish(&self.cluster, &self.cluster_id).await.map_err(RoundError::NotRecovered)
            }
            Action::WaitReplanned => self.rebalance()?.finish_after_replanning().await,
            Action::StartFlood(config) => {
                self.workloads.start_flood(*config, &routers).await.map_err(RoundError::InjectionFailed)
            }
            Action::StopFlood => {
                let summary = self.workloads.stop_flood().await.map_err(RoundError::InjectionFailed)?;
                print_line(&format!("    {summary}"));
                Ok(())
            }
            Action::Sleep(time) => {
                // This sleep is the fault's duration, not a wait for a condition.
                tokio::time::sleep(*time).await;
                Ok(())
            }
            other => self
                .perform_immediate(other, targets)
                .with_context(|| other.to_string())
                .map_err(RoundError::InjectionFailed),
        }
    }

    fn rebalance(&self) -> Result<&Rebalance, RoundError> {
        self.rebalance.as_ref().context("no rebalance was started").map_err(RoundError::InjectionFailed)
    }

    async fn join_zone(&mut self, zone: usize) -> Result<()> {
        let node = self.cluster.add_node_in(&mut self.network).await?;
        self.cluster.nodes[node].set_flag("--zone", &format!("zone-{zone}"))?;
        self.cluster.nodes[node].restart(READY_TIMEOUT).await?;
        disaster::wait_zone_tolerant(&self.cluster).await
    }

    /// Restarts the first router with the operator's certificate that a recovery requires, and recovers through it.
    async fn recover_shards(&mut self, workload: &Workload) -> Result<()> {
        if let Some(auth) = self.network.auth() {
            auth.issue_operator_certificate(&self.cluster, 0)?;
            self.cluster.routers[0].kill9()?;
            self.cluster.routers[0].spawn()?;
        }
        disaster::recover_shards(&self.cluster, workload, self.wiped_at).await
    }

    async fn grow_filter(&mut self) -> Result<()> {
        let shards = self.cluster.catalog().await?.shard_map.shards();
        self.workloads.grow_filter(&self.cluster.router_endpoints(), shards).await
    }

    fn perform_immediate(&mut self, action: &Action, targets: &TargetResolver) -> Result<()> {
        match action {
            Action::Kill(target_set) => self.for_each_process(targets, target_set, Process::kill9),
            Action::Start(target_set) => self.for_each_process(targets, target_set, Process::spawn),
            Action::Terminate(target_set) => {
                self.for_each_process(targets, target_set, |process| process.send_sigterm())
            }
            Action::Pause(target_set) => self.for_each_process(targets, target_set, |process| process.pause()),
            Action::Resume(target_set) => self.for_each_process(targets, target_set, |process| process.resume()),
            Action::DropPackets { from, to, fault, both_ways } => {
                let (from, to) = (targets.resolve_all(from), targets.resolve_all(to));
                let mut links = self.network.link_faults().clone();
                links.insert(&from, &to, *fault);
                if *both_ways {
                    links.insert(&to, &from, *fault);
                }
                self.network.set_link_faults(links)
            }
            Action::Delay(target_set, delay, jitter) => targets
                .resolve_all(target_set)
                .into_iter()
                .try_for_each(|victim| self.network.delay(victim, *delay, *jitter)),
            Action::HealNetwork => {
                let affected = self.network.heal()?;
                ensure!(affected > 0, "the network fault affected no packets");
                Ok(())
            }
            Action::PowerCut(target_set) => self.power_cut(&targets.resolve_all(target_set)),
            Action::FillDisk => self.disks.fill(),
            Action::FreeDisk => self.free_disk(),
            Action::FlipBits(target_set, kind, permille) => self.for_each_process(targets, target_set, |process| {
                ensure!(!process.is_running(), "{} is still running", process.name());
                corrupt::flip_bits(&process.data_dir, *kind, *permille)
            }),
            Action::AppendPartialRecord(target_set, bytes) => self.for_each_process(targets, target_set, |process| {
                ensure!(!process.is_running(), "{} is still running", process.name());
                corrupt::append_torn_record(&process.data_dir, *bytes)
            }),
            Action::StallSync(target_set) => {
                self.set_shim_fault(&targets.resolve_all(target_set), ControlField::Stall, 1)
            }
            Action::StallSyncAfter(target_set, syncs) => {
                self.set_shim_fault(&targets.resolve_all(target_set), ControlField::Stall, 1 + syncs)
            }
            Action::FailSync(target_set) => {
                self.set_shim_fault(&targets.resolve_all(target_set), ControlField::Fail, EIO)
            }
            Action::SkewClock(target_set, ahead_s) => {
                self.set_shim_fault(&targets.resolve_all(target_set), ControlField::ClockOffset, *ahead_s)
            }
            Action::HealDiskAndClock(target_set) => self.clear_shim_faults(&targets.resolve_all(target_set)),
            Action::Wipe(target_set) => self.for_each_process(targets, target_set, wipe),
            Action::SwapDisks => self.cluster.meta.iter_mut().chain(&mut self.cluster.nodes).try_for_each(swap_disk),
            Action::HideArchive => self.rename(ARCHIVE_DIR, HIDDEN_ARCHIVE_DIR),
            Action::UnhideArchive => self.unhide_archive(),
            Action::Sleep(_)
            | Action::WaitHealthy { .. }
            | Action::RollingRestart(_)
            | Action::WaitExited(_)
            | Action::WaitRepaired(_)
            | Action::WaitSteppedDown(_)
            | Action::StartImport
            | Action::WaitImported
            | Action::AddRule { .. }
            | Action::WaitRuleAdded
            | Action::StartWriteBurst
            | Action::GrowFilter
            | Action::StartExemptions
            | Action::StartAttempts
            | Action::SuppressAgain
            | Action::RetryRemovals
            | Action::AddNode
            | Action::AddNodeInZone(_)
            | Action::WaitZoneRebuilt
            | Action::WaitZoneTolerant
            | Action::WaitBackedUp
            | Action::CreateBackup
            | Action::RecoverShards
            | Action::RunListJob
            | Action::Restore
            | Action::DrainNode { .. }
            | Action::ReplaceNode { .. }
            | Action::WaitMoves(_)
            | Action::WaitRebalanced
            | Action::WaitReplanned
            | Action::StartFlood(..)
            | Action::StopFlood => bail!("{action} is not an immediate action"),
        }
    }

    fn for_each_process(
        &mut self,
        targets: &TargetResolver,
        target_set: &TargetSet,
        mut action: impl FnMut(&mut Process) -> Result<()>,
    ) -> Result<()> {
        targets.resolve_all(target_set).into_iter().try_for_each(|victim| action(self.cluster.process(victim)))
    }

    /// Pauses all victims before killing any, so that none can react to another's death.
    fn power_cut(&mut self, victims: &[ProcessRef]) -> Result<()> {
        victims.iter().try_for_each(|victim| self.cluster.process(*victim).pause())?;
        victims.iter().try_for_each(|victim| self.cluster.process(*victim).kill9())?;
        for victim in victims {
            let data_dir = self.cluster.process(*victim).data_dir.clone();
            self.disks.lose_unsynced(&[*victim], &data_dir)?;
        }
        // The routers share the archive's disk.
        let routers: Vec<ProcessRef> = victims.iter().copied().filter(|victim| victim.role == Role::Router).collect();
        let archive = self.cluster.dir().join(ARCHIVE_DIR);
        if routers.len() == self.cluster.routers.len() && archive.exists() {
            self.disks.lose_unsynced(&routers, &archive)?;
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        let dir = self.cluster.dir();
        Ok(fs::rename(dir.join(from), dir.join(to))?)
    }

    fn unhide_archive(&self) -> Result<()> {
        self.rename(HIDDEN_ARCHIVE_DIR, ARCHIVE_DIR)?;
        let logs = self.cluster.routers.iter().map(Process::log_text).collect::<Result<String>>()?;
        ensure!(logs.contains(ARCHIVE_FAILED_LOG), "no router noticed that the archive was missing");
        Ok(())
    }

    fn set_shim_fault(&self, victims: &[ProcessRef], field: ControlField, value: i64) -> Result<()> {
        for victim in victims {
            self.disks.set(*victim, ControlField::AffectedCalls, 0)?;
            self.disks.set(*victim, field, value)?;
        }
        Ok(())
    }

    fn clear_shim_faults(&self, victims: &[ProcessRef]) -> Result<()> {
        for victim in victims {
            let affected = self.disks.affected_calls(*victim)?;
            for field in [ControlField::Stall, ControlField::Fail, ControlField::ClockOffset] {
                self.disks.set(*victim, field, 0)?;
            }
            ensure!(affected > 0, "{victim} was never affected by the fault");
        }
        Ok(())
    }

    /// Fails unless the node noticed that its disk was full.
    fn free_disk(&mut self) -> Result<()> {
        let process = self.disks.free_space()?;
        let log = self.cluster.process(process).log_text()?;
        ensure!(log.contains(DISK_FULL_LOG), "{process} never noticed the full disk");
        Ok(())
    }

    async fn rolling_restart(&mut self, victims: &[ProcessRef]) -> Result<()> {
        for victim in victims {
            self.cluster.process(*victim).send_sigterm()?;
            self.wait_exited(&[*victim]).await?;
            let process = self.cluster.process(*victim);
            process.spawn()?;
            process.wait_ready(READY_TIMEOUT).await?;
            if victim.role == Role::Node {
                // Wait for all shards, not only this node's, because its replicas may be moving away.
                self.cluster.wait_all_caught_up(&self.cluster_id, self.cluster.nodes.len().min(3)).await?;
            }
        }
        Ok(())
    }

    async fn wait_exited(&mut self, victims: &[ProcessRef]) -> Result<()> {
        for victim in victims {
            let status = self.cluster.process(*victim).wait_exit(EXIT_TIMEOUT).await?;
            ensure!(status.success(), "{victim} exited with {status} after SIGTERM");
        }
        Ok(())
    }

    /// Waits until each victim has detected its corruption and moved its data aside, and the meta group has rebuilt its
    /// replicas.
    async fn wait_repaired(&mut self, victims: &[ProcessRef]) -> Result<()> {
        for victim in victims {
            let (cluster, log) = (&self.cluster, self.cluster.nodes[victim.index].log.clone());
            until(RECOVERY_TIMEOUT, &format!("{victim} to be repaired automatically"), || async {
                let log = fs::read(&log).context("read its log")?;
                ensure!(
                    String::from_utf8_lossy(&log).contains(DATA_DISCARDED_LOG),
                    "the node has not discarded its data"
                );
                let repairs = cluster.catalog().await?.rebalance.repairs;
                ensure!(repairs.is_empty(), "repairs are still in progress: {repairs:?}");
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// Waits until other nodes lead every shard. Counts only their reports, because a node with a stalled disk may not
    /// know yet that it has been deposed.
    async fn wait_stepped_down(&self, victims: &[ProcessRef]) -> Result<()> {
        let shards = self.cluster.catalog().await?.shard_map.replicas.len();
        until(STEP_DOWN_TIMEOUT, "others to lead every shard", || async {
            let shards_led = self.cluster.leader_counts(&self.cluster_id).await;
            let is_victim = |node: &usize| victims.contains(&ProcessRef { role: Role::Node, index: *node });
            let others: usize =
                shards_led.iter().filter(|(node, _)| !is_victim(node)).map(|(_, shards_led)| shards_led).sum();
            ensure!(others >= shards, "others lead {others} of {shards} shards");
            Ok(Some(()))
        })
        .await?;
        for victim in victims {
            let http = self.cluster.nodes[victim.index].http;
            until(
                STEP_DOWN_TIMEOUT,
                &format!("{victim} to stay ready and report that it accepts no writes"),
                || async {
                    let response = http::get(http, "/readyz").await?;
                    let text = response.text();
                    ensure!(
                        response.status == 200 && text.contains("it accepts no writes"),
                        "/readyz returned {}: {text}",
                        response.status
                    );
                    Ok(Some(()))
                },
            )
            .await?;
        }
        Ok(())
    }

    async fn wait_healthy(&mut self, replicas: usize) -> Result<()> {
        let recovery = async {
            self.cluster.wait_ready(RECOVERY_TIMEOUT).await?;
            self.cluster.wait_all_caught_up(&self.cluster_id, replicas).await
        };
        timeout(RECOVERY_TIMEOUT, recovery)
            .await
            .with_context(|| format!("not recovered after {RECOVERY_TIMEOUT:?}"))?
    }

    /// Verifies that each shard's replicas are identical, and returns the number of active entries.
    pub async fn compare_replicas(&self, replicas: usize) -> Result<u64> {
        self.cluster.compare_replicas_with(&self.cluster_id, replicas).await
    }

    /// Shuts the cluster down and deletes its data and logs.
    pub fn clean_up(self) -> Result<()> {
        let Nemesis { mut cluster, network, disks, .. } = self;
        cluster.kill_all()?;
        disks.unmount();
        cluster.passed()?;
        drop((network, disks));
        Ok(())
    }
}

/// Empties a stopped process's data directory.
fn wipe(process: &mut Process) -> Result<()> {
    ensure!(!process.is_running(), "{} is still running", process.name());
    fs::remove_dir_all(&process.data_dir).context("delete the data directory")?;
    fs::create_dir(&process.data_dir).context("re-create the data directory")
}

/// Exchanges a stopped process's data directory with a spare one, which is empty the first time.
fn swap_disk(process: &mut Process) -> Result<()> {
    ensure!(!process.is_running(), "{} is still running", process.name());
    let [spare, removed] = ["spare", "removed"].map(|extension| process.data_dir.with_extension(extension));
    fs::create_dir_all(&spare)?;
    fs::rename(&process.data_dir, &removed)?;
    fs::rename(&spare, &process.data_dir)?;
    Ok(fs::rename(&removed, &spare)?)
}
