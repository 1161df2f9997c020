//! Where acts are performed: the cluster, and the world around it.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Error, Result, bail, ensure};
use dnc_tests::cluster::{ARCHIVE, Audited, BackedUp, Cluster, ClusterName, READY_LIMIT, Size, Victim};
use dnc_tests::history::Moment;
use dnc_tests::http;
use dnc_tests::process::{Process, Role};
use dnc_tests::wait::until;
use dnc_tests::workload::Workload;
use tokio::time::timeout;

use crate::disaster::{self, ZonedVoters};
use crate::disk::{Disks, Told, damage};
use crate::moves::Moves;
use crate::plan::{Act, Group, Targets};
use crate::run::RunOptions;
use crate::say;
use crate::workloads::{Findings, Workloads};
use crate::world::World;

/// How long the cluster may take until it is whole once its faults are gone.
pub const HEAL_LIMIT: Duration = Duration::from_secs(90);

/// How long a process may take to end when it is asked to.
const END_LIMIT: Duration = Duration::from_secs(30);

/// How long it may take until every shard, and the meta group, has a leader.
const LEADERS_LIMIT: Duration = Duration::from_secs(30);

/// How long it may take until a node whose disk is not well leads nothing: it is seen after two seconds, and an election
/// takes two more.
const LEFT_LIMIT: Duration = Duration::from_secs(20);

/// What a node logs once it has given its data up.
const GIVEN_UP: &str = "moved the corrupt data aside";

/// What a node logs whose disk is full.
const FULL: &str = "its disk is full";

/// What a router logs that cannot reach the archive, and where that is meanwhile.
const NOT_ARCHIVED: &str = "failed to archive audit records";
const AWAY: &str = "archive-away";

/// An I/O error, as the kernel numbers it.
const EIO: i64 = 5;

/// The cluster in its world.
pub struct Nemesis {
    // Goes first: its processes live in the world.
    cluster: Cluster,
    world: World,
    disks: Disks,
    workloads: Workloads,
    moves: Option<Moves>,
    name: ClusterName,
    /// When data was last deleted.
    wiped: Moment,
}

/// Why a round did not come to its end.
#[derive(Debug)]
pub enum RoundError {
    /// A fault could not be done. Nothing was shown.
    NotTried(Error),
    /// The cluster did not become whole again in time.
    NotHealed(Error),
}

// === impl Nemesis ===

impl Nemesis {
    /// Starts a cluster in a world of its own, as the run needs it.
    pub async fn build(size: Size, options: &RunOptions) -> Result<Nemesis> {
        let RunOptions { scenario, bug, secured, audited, .. } = *options;
        ensure!(audited || !scenario.needs_audit, "it needs an audit log");
        let disks = Disks::new(scenario.small_disk, scenario.router_settings, bug)?;
        let mut world = World::new(Box::new(disks.clone()), secured)?;
        let mut places = ZonedVoters(&mut world, scenario.meta_settings);
        let mut cluster = match audited {
            true if scenario.loses_cluster => Cluster::start_in(size, &mut BackedUp(Audited(places, 1))).await?,
            true => Cluster::start_in(size, &mut Audited(places, 1)).await?,
            false => Cluster::start_in(size, &mut places).await?,
        };
        // The first key outlasts the catalog, so that the empty cluster is asked too.
        if secured && !scenario.loses_cluster {
            cluster.use_catalog_key().await?;
        }
        let name = cluster.name().await?;
        Ok(Nemesis {
            cluster,
            world,
            disks,
            workloads: Workloads::default(),
            moves: None,
            name,
            wiped: Moment::default(),
        })
    }

    /// The cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Ends what was done beside the load; what was found, if there was anything.
    pub async fn end_workloads(&mut self) -> Result<Option<Findings>> {
        std::mem::take(&mut self.workloads).end().await
    }

    /// Who is who now.
    pub async fn targets(&self) -> Result<Targets> {
        until(LEADERS_LIMIT, "every shard and the meta group to have a leader", || async {
            let led = self.cluster.led(&self.name).await;
            let most = led.iter().max_by_key(|(_, led)| **led).context("no node answers")?;
            let least = led.iter().filter(|(node, _)| *node != most.0).min_by_key(|(_, led)| **led);
            let (follower, _) = least.context("only one node answers")?;
            let Some(meta_leader) = self.cluster.meta_leader().await else { bail!("no meta voter leads") };
            Ok(Some(Targets { leader: *most.0, follower: *follower, meta_leader, size: self.cluster.size() }))
        })
        .await
    }

    /// Does one thing.
    pub async fn perform(&mut self, act: &Act, targets: &Targets, workload: &Workload) -> Result<(), RoundError> {
        let routers = self.cluster.contacts();
        if matches!(act, Act::Wipe(_)) {
            self.wiped = workload.now();
        }
        match act {
            Act::JoinZone(zone) => self.join_zone(*zone).await.map_err(RoundError::NotTried),
            Act::Rebuilt => disaster::rebuilt(&self.cluster).await.map_err(RoundError::NotHealed),
            Act::Spread => disaster::spread(&self.cluster).await.map_err(RoundError::NotHealed),
            Act::BackedUp => self.cluster.wait_backed_up().await.map(drop).map_err(RoundError::NotHealed),
            Act::ListJob => disaster::list_job(&mut self.cluster).await.map_err(RoundError::NotHealed),
            Act::Restore => {
                self.name = self.cluster.name().await.map_err(RoundError::NotHealed)?;
                disaster::restore(&self.cluster, workload, self.wiped).await.map_err(RoundError::NotHealed)
            }
            Act::Whole { replicas } => self.heal(*replicas).await.map_err(RoundError::NotHealed),
            Act::Roll(group) => self.roll(&targets.all(group)).await.map_err(RoundError::NotHealed),
            Act::Ended(group) => self.ended(&targets.all(group)).await.map_err(RoundError::NotHealed),
            Act::Replaced(group) => self.replaced(&targets.all(group)).await.map_err(RoundError::NotHealed),
            Act::LedByOthers(group) => self.led_by_others(&targets.all(group)).await.map_err(RoundError::NotHealed),
            Act::Load => self.workloads.load(&routers).await.map_err(RoundError::NotTried),
            Act::Loaded => self.workloads.loaded().await.map_err(RoundError::NotHealed),
            Act::AddRule { router } => self.workloads.add_rule(*router, &routers).map_err(RoundError::NotTried),
            Act::RuleAdded => self.workloads.rule_added().await.map_err(RoundError::NotHealed),
            Act::Burst => self.workloads.burst(&routers).await.map_err(RoundError::NotTried),
            Act::Crowd => self.crowd().await.map_err(RoundError::NotHealed),
            Act::Exempt => self.workloads.exempt(&routers).await.map_err(RoundError::NotTried),
            Act::SuppressAgain => self.workloads.suppress_again(&routers).await.map_err(RoundError::NotTried),
            Act::RepeatReleases => self.workloads.repeat_releases().await.map_err(RoundError::NotHealed),
            Act::Join => self.cluster.add_node_in(&mut self.world).await.map(drop).map_err(RoundError::NotTried),
            Act::Depart { who, router } => {
                let node = targets.of(*who).index;
                self.moves = Some(Moves::drain(&self.cluster, node, *router).await.map_err(RoundError::NotTried)?);
                Ok(())
            }
            Act::Replace { who, router } => {
                let node = targets.of(*who).index;
                self.moves = Some(Moves::replace(&self.cluster, node, *router).await.map_err(RoundError::NotHealed)?);
                Ok(())
            }
            Act::Moved(moves) => self.moves()?.moved(*moves).await.map_err(RoundError::NotHealed),
            Act::Departed => self.moves()?.ended(&self.cluster, &self.name).await.map_err(RoundError::NotHealed),
            Act::Flood(callers) => self.workloads.flood(*callers, &routers).await.map_err(RoundError::NotTried),
            Act::Ebb => {
                let seen = self.workloads.ebb().await.map_err(RoundError::NotTried)?;
                say(&format!("    {seen}"));
                Ok(())
            }
            Act::Hold(time) => {
                // The fault's own length, not a wait for anything.
                tokio::time::sleep(*time).await;
                Ok(())
            }
            other => self.hurt(other, targets).with_context(|| other.to_string()).map_err(RoundError::NotTried),
        }
    }

    fn moves(&self) -> Result<&Moves, RoundError> {
        self.moves.as_ref().context("no replicas are to move").map_err(RoundError::NotTried)
    }

    async fn join_zone(&mut self, zone: usize) -> Result<()> {
        let node = self.cluster.add_node_in(&mut self.world).await?;
        self.cluster.nodes[node].set_flag("--zone", &format!("zone-{zone}"))?;
        self.cluster.nodes[node].restart(READY_LIMIT).await?;
        disaster::spread(&self.cluster).await
    }

    async fn crowd(&mut self) -> Result<()> {
        let shards = self.cluster.catalog().await?.shard_map.shards();
        self.workloads.crowd(&self.cluster.contacts(), shards).await
    }

    fn hurt(&mut self, act: &Act, targets: &Targets) -> Result<()> {
        match act {
            Act::Kill(group) => self.each(targets, group, Process::kill9),
            Act::Start(group) => self.each(targets, group, Process::run),
            Act::AskToEnd(group) => self.each(targets, group, |process| process.ask_to_end()),
            Act::Pause(group) => self.each(targets, group, |process| process.pause()),
            Act::Resume(group) => self.each(targets, group, |process| process.resume()),
            Act::Harm { from, to, harm, both_ways } => {
                let (from, to) = (targets.all(from), targets.all(to));
                let mut links = self.world.links().clone();
                links.harm(&from, &to, *harm);
                if *both_ways {
                    links.harm(&to, &from, *harm);
                }
                self.world.set(links)
            }
            Act::Delay(group, delay, jitter) => {
                targets.all(group).into_iter().try_for_each(|victim| self.world.delay(victim, *delay, *jitter))
            }
            Act::Mend => {
                let harmed = self.world.mend()?;
                ensure!(harmed > 0, "not one packet was harmed");
                Ok(())
            }
            Act::PowerCut(group) => self.power_cut(&targets.all(group)),
            Act::Fill => self.disks.fill(),
            Act::Drain => self.make_room(),
            Act::Flip(group, which, permille) => self.each(targets, group, |process| {
                ensure!(!process.is_running(), "{} runs", process.name());
                damage::flip(&process.data, *which, *permille)
            }),
            Act::Tear(group, bytes) => self.each(targets, group, |process| {
                ensure!(!process.is_running(), "{} runs", process.name());
                damage::tear(&process.data, *bytes)
            }),
            Act::Stall(group) => self.tell(&targets.all(group), Told::Stall, 1),
            Act::StallAfter(group, syncs) => self.tell(&targets.all(group), Told::Stall, 1 + syncs),
            Act::FailSync(group) => self.tell(&targets.all(group), Told::Fail, EIO),
            Act::Clock(group, ahead_s) => self.tell(&targets.all(group), Told::ClockS, *ahead_s),
            Act::Soothe(group) => self.soothe(&targets.all(group)),
            Act::Wipe(group) => self.each(targets, group, wipe),
            Act::TakeArchive => self.rename(ARCHIVE, AWAY),
            Act::ReturnArchive => self.return_archive(),
            Act::Hold(_)
            | Act::Whole { .. }
            | Act::Roll(_)
            | Act::Ended(_)
            | Act::Replaced(_)
            | Act::LedByOthers(_)
            | Act::Load
            | Act::Loaded
            | Act::AddRule { .. }
            | Act::RuleAdded
            | Act::Burst
            | Act::Crowd
            | Act::Exempt
            | Act::SuppressAgain
            | Act::RepeatReleases
            | Act::Join
            | Act::JoinZone(_)
            | Act::Rebuilt
            | Act::Spread
            | Act::BackedUp
            | Act::ListJob
            | Act::Restore
            | Act::Depart { .. }
            | Act::Replace { .. }
            | Act::Moved(_)
            | Act::Departed
            | Act::Flood(..)
            | Act::Ebb => bail!("{act} takes time"),
        }
    }

    fn each(
        &mut self,
        targets: &Targets,
        group: &Group,
        mut what: impl FnMut(&mut Process) -> Result<()>,
    ) -> Result<()> {
        targets.all(group).into_iter().try_for_each(|victim| what(self.cluster.process(victim)))
    }

    /// All stand still before the first is gone, so that none does anything that another's end allows.
    fn power_cut(&mut self, victims: &[Victim]) -> Result<()> {
        victims.iter().try_for_each(|victim| self.cluster.process(*victim).pause())?;
        victims.iter().try_for_each(|victim| self.cluster.process(*victim).kill9())?;
        for victim in victims {
            let data = self.cluster.process(*victim).data.clone();
            self.disks.lose_unsynced(&[*victim], &data)?;
        }
        // The routers share the archive's disk.
        let routers: Vec<Victim> = victims.iter().copied().filter(|victim| victim.role == Role::Router).collect();
        let archive = self.cluster.folder().join(ARCHIVE);
        if routers.len() == self.cluster.routers.len() && archive.exists() {
            self.disks.lose_unsynced(&routers, &archive)?;
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        let folder = self.cluster.folder();
        Ok(fs::rename(folder.join(from), folder.join(to))?)
    }

    fn return_archive(&self) -> Result<()> {
        self.rename(AWAY, ARCHIVE)?;
        let logs = self.cluster.routers.iter().map(Process::log_text).collect::<Result<String>>()?;
        ensure!(logs.contains(NOT_ARCHIVED), "no router has missed it");
        Ok(())
    }

    fn tell(&self, victims: &[Victim], what: Told, value: i64) -> Result<()> {
        for victim in victims {
            self.disks.tell(*victim, Told::Harmed, 0)?;
            self.disks.tell(*victim, what, value)?;
        }
        Ok(())
    }

    fn soothe(&self, victims: &[Victim]) -> Result<()> {
        for victim in victims {
            let harmed = self.disks.harmed(*victim)?;
            for what in [Told::Stall, Told::Fail, Told::ClockS] {
                self.disks.tell(*victim, what, 0)?;
            }
            ensure!(harmed > 0, "{victim} never met with what was wrong");
        }
        Ok(())
    }

    /// The node must have seen that there was no room.
    fn make_room(&mut self) -> Result<()> {
        let process = self.disks.drain()?;
        let log = self.cluster.process(process).log_text()?;
        ensure!(log.contains(FULL), "{process} never met with the full disk");
        Ok(())
    }

    async fn roll(&mut self, victims: &[Victim]) -> Result<()> {
        for victim in victims {
            self.cluster.process(*victim).ask_to_end()?;
            self.ended(&[*victim]).await?;
            let process = self.cluster.process(*victim);
            process.run()?;
            process.wait_ready(READY_LIMIT).await?;
            if victim.role == Role::Node {
                // Of all shards, not of this node's: what it held may be moving away.
                self.cluster.wait_all_caught_up(&self.name, self.cluster.nodes.len().min(3)).await?;
            }
        }
        Ok(())
    }

    async fn ended(&mut self, victims: &[Victim]) -> Result<()> {
        for victim in victims {
            let status = self.cluster.process(*victim).ended(END_LIMIT).await?;
            ensure!(status.success(), "{victim} ended with {status} when it was asked to end");
        }
        Ok(())
    }

    /// Damage that is found makes a node move its data aside; then the meta group has its replicas made anew.
    async fn replaced(&mut self, victims: &[Victim]) -> Result<()> {
        for victim in victims {
            let (cluster, log) = (&self.cluster, self.cluster.nodes[victim.index].log.clone());
            until(HEAL_LIMIT, &format!("{victim} to be replaced by itself"), || async {
                let log = fs::read(&log).context("read its log")?;
                ensure!(String::from_utf8_lossy(&log).contains(GIVEN_UP), "it has not given its data up");
                let repairs = cluster.catalog().await?.moves.repairs;
                ensure!(repairs.is_empty(), "not all is made anew yet: {repairs:?}");
                Ok(Some(()))
            })
            .await?;
        }
        Ok(())
    }

    /// By the word of those that lead: one whose disk stands still may not know yet that it leads no more.
    async fn led_by_others(&self, victims: &[Victim]) -> Result<()> {
        let shards = self.cluster.catalog().await?.shard_map.replicas.len();
        until(LEFT_LIMIT, "others to lead every shard", || async {
            let led = self.cluster.led(&self.name).await;
            let among = |node: &usize| victims.contains(&Victim { role: Role::Node, index: *node });
            let others: usize = led.iter().filter(|(node, _)| !among(node)).map(|(_, led)| led).sum();
            ensure!(others >= shards, "others lead {others} of {shards} shards");
            Ok(Some(()))
        })
        .await?;
        for victim in victims {
            let http = self.cluster.nodes[victim.index].http;
            until(
                LEFT_LIMIT,
                &format!("{victim} to be ready all the same, and to say why it leads nothing"),
                || async {
                    let answer = http::get(http, "/readyz").await?;
                    let text = answer.text();
                    ensure!(
                        answer.status == 200 && text.contains("it accepts no writes"),
                        "it says {}: {text}",
                        answer.status
                    );
                    Ok(Some(()))
                },
            )
            .await?;
        }
        Ok(())
    }

    async fn heal(&mut self, replicas: usize) -> Result<()> {
        let whole = async {
            self.cluster.wait_ready(HEAL_LIMIT).await?;
            self.cluster.wait_all_caught_up(&self.name, replicas).await
        };
        timeout(HEAL_LIMIT, whole).await.with_context(|| format!("not whole after {HEAL_LIMIT:?}"))?
    }

    /// Makes sure that the replicas of each shard hold the same; how many live entries there are.
    pub async fn compare(&self, replicas: usize) -> Result<u64> {
        self.cluster.compare_replicas_of(&self.name, replicas).await
    }

    /// All went well: nothing is kept.
    pub fn passed(self) -> Result<()> {
        let Nemesis { mut cluster, world, disks, .. } = self;
        cluster.kill_all()?;
        disks.unmount();
        cluster.passed()?;
        drop((world, disks));
        Ok(())
    }
}

/// Deletes all that a process holds.
fn wipe(process: &mut Process) -> Result<()> {
    ensure!(!process.is_running(), "{} runs", process.name());
    fs::remove_dir_all(&process.data).context("delete its data folder")?;
    fs::create_dir(&process.data).context("make its data folder")
}
