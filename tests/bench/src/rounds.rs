//! Runs a comparison: starts the servers that the plan needs, then measures every load once in each round.

use std::collections::HashMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use dnc_core::generate::NationalList;

use crate::args::Args;
use crate::drawn::Drawn;
use crate::measure::Rate;
use crate::nginx::Nginx;
use crate::ours::{Bulk, How, Kind, Ours};
use crate::plan::{self, Build, Load};
use crate::postgres::Postgres;
use crate::redis::{Flavor, Redis};
use crate::report::{self, Samples, thousands};
use crate::setup::{Setup, Transport};
use crate::{lists, pin};

/// The longest election timeout. After a pause, replicated shards renew their leases and some elect a new leader.
const SETTLE: Duration = Duration::from_secs(1);

/// The running servers. A cluster is paused except while it is measured, because it uses CPU time even when idle.
#[derive(Default)]
struct Servers {
    clusters: HashMap<(Setup, Build), Ours>,
    redis: HashMap<Flavor, Redis>,
    postgres: Option<Postgres>,
    nginx: Option<Nginx>,
    /// Bytes that the list takes in each server, by name.
    memory: Vec<(String, u64)>,
    versions: Vec<String>,
}

/// Starts the servers, measures, and writes the reports.
pub async fn run(args: &Args) -> Result<()> {
    let cells = plan::cells(args)?;
    let mut loads = plan::loads(&cells);
    pin::to(args.load_core)?;
    let list = NationalList::new(args.seed, args.numbers).context("read --numbers")?;
    let mut drawn = Drawn::new(&list, args.seed);
    let (mut servers, started) = (Servers::default(), Instant::now());
    servers.start_clusters(args, &loads, &list, &drawn).await?;
    report::say(format_args!("the cluster is loaded after {:.0?}", started.elapsed()));
    servers.start_peers(args, &loads, &list).await?;
    report::say(format_args!("all servers are loaded after {:.0?}", started.elapsed()));
    let mut samples = Samples::new();
    for round in 1..=args.rounds {
        for load in &loads {
            let rate = servers.measure(*load, &mut drawn, args.window()).await;
            samples.entry(*load).or_default().push(rate.with_context(|| format!("measure {load:?}"))?);
        }
        // No load always runs first.
        loads.reverse();
        report::say(format_args!("round {round} is done after {:.0?}", started.elapsed()));
        for cell in &cells {
            let last = |load| samples[load].last().map_or_else(String::new, |rate| thousands(rate.per_second));
            let others: String =
                cell.references.iter().map(|(name, load)| format!("; {name} {}", last(load))).collect();
            report::say(format_args!("  {}, {}: {}{others}", cell.workload.name, cell.setup.name, last(&cell.load)));
        }
    }
    report::write(args, &cells, &samples, &servers.memory, &servers.versions)?;
    servers.stop().await
}

// === impl Servers ===

impl Servers {
    async fn start_clusters(&mut self, args: &Args, loads: &[Load], list: &NationalList, drawn: &Drawn) -> Result<()> {
        let directory = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
        let file = directory.path().join("list.txt");
        lists::whole(list, &file)?;
        for load in loads {
            if let Load::Cluster(setup, build, _) = *load
                && !self.clusters.contains_key(&(setup, build))
            {
                let started = self.start_cluster(args, setup, build, &file, drawn).await;
                started.with_context(|| format!("start the setup {:?} ({build:?} build)", setup.name))?;
            }
        }
        Ok(())
    }

    async fn start_cluster(
        &mut self,
        args: &Args,
        setup: Setup,
        build: Build,
        list: &Path,
        drawn: &Drawn,
    ) -> Result<()> {
        let binary = args.against.as_deref().filter(|_| build == Build::Other);
        let starting = async {
            // The first cluster is the baseline. It takes the lock that keeps test clusters off this machine.
            if self.clusters.is_empty() { Ours::start(setup.nodes).await } else { Ours::beside(setup, binary).await }
        };
        let mut cluster = pin::during(args.server_core, args.load_core, starting).await?;
        cluster.load(list).await?;
        cluster.add_bulk(Bulk::of(Kind::OptOuts, drawn.others(setup.opt_outs, args.seed)?)).await?;
        if setup.has_audit_log {
            cluster.archive().await?;
        }
        if build == Build::Tested {
            self.memory.push((setup.name.into(), cluster.memory()?));
        }
        cluster.pause()?;
        self.clusters.insert((setup, build), cluster);
        Ok(())
    }

    async fn start_peers(&mut self, args: &Args, loads: &[Load], list: &NationalList) -> Result<()> {
        let (server_core, load_core) = (args.server_core, args.load_core);
        for load in loads {
            match *load {
                Load::Redis(flavor, ..) if !self.redis.contains_key(&flavor) => {
                    let with_tls = loads.iter().any(|load| matches!(load, Load::Redis(.., Transport::Tls)));
                    let redis = pin::during(server_core, load_core, Redis::start(flavor, with_tls)).await?;
                    let (one_set, small_sets) = redis.load(list).await.with_context(|| format!("load {flavor:?}"))?;
                    self.memory.push((format!("{flavor:?} in one set"), one_set));
                    self.memory.push((format!("{flavor:?} in small sets"), small_sets));
                    self.versions.push(redis.server.version.clone());
                    self.redis.insert(flavor, redis);
                }
                Load::Postgres(_) if self.postgres.is_none() => {
                    let postgres = pin::during(server_core, load_core, Postgres::start()).await?;
                    let bytes = postgres.load(list).await.context("load PostgreSQL")?;
                    self.memory.push(("PostgreSQL table and index".into(), bytes));
                    self.versions.push(postgres.server.version.clone());
                    self.postgres = Some(postgres);
                }
                Load::Nginx(_) if self.nginx.is_none() => {
                    let nginx = pin::during(server_core, load_core, Nginx::start()).await?;
                    self.versions.push(nginx.server.version.clone());
                    self.nginx = Some(nginx);
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn measure(&mut self, load: Load, drawn: &mut Drawn, window: Duration) -> Result<Rate> {
        const STARTED: &str = "the servers of all loads were started";
        match load {
            Load::Cluster(setup, build, how) => {
                measure_cluster(self.clusters.get_mut(&(setup, build)).expect(STARTED), setup, how, drawn, window).await
            }
            Load::Redis(flavor, how, transport) => {
                pin::awake(self.redis[&flavor].ask(how, transport, drawn, window)).await
            }
            Load::Postgres(how) => pin::awake(self.postgres.as_ref().expect(STARTED).ask(how, drawn, window)).await,
            Load::Nginx(transport) => self.nginx.as_ref().expect(STARTED).measure(transport, drawn, window),
        }
    }

    async fn stop(self) -> Result<()> {
        for mut cluster in self.clusters.into_values() {
            cluster.resume().await?;
            cluster.terminate().await?;
            cluster.end()?;
        }
        Ok(())
    }
}

async fn measure_cluster(
    cluster: &mut Ours,
    setup: Setup,
    how: How,
    drawn: &mut Drawn,
    window: Duration,
) -> Result<Rate> {
    cluster.resume().await?;
    if setup.nodes > 1 {
        tokio::time::sleep(SETTLE).await;
    }
    let started = Instant::now();
    let load = cluster.ask(how, drawn, window);
    // A sequential client sleeps between responses, as the clients of an idle cluster do. `wrk` needs the load's core for itself.
    let mut rate = if matches!(how, How::Idle | How::Wrk(_)) { load.await } else { pin::awake(load).await }?;
    if setup.has_audit_log {
        // Archiving the records that are left over is part of this load's cost, not of the next one's.
        let elapsed = started.elapsed();
        rate.per_second *= elapsed.div_duration_f64(elapsed + cluster.archive().await?);
        cluster.ensure_no_record_was_dropped().await?;
    }
    cluster.pause()?;
    Ok(rate)
}
