//! The rounds: which works there are, and on which systems each is measured.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use dnc_core::generate::NationalList;
use dnc_tests::cluster::{Audited, Loopback, Size};

use crate::args::Args;
use crate::drawn::Drawn;
use crate::lists;
use crate::measure::Rate;
use crate::ours::{self, Bulk, Kind, Ours};
use crate::pin;
use crate::postgres::{self, Postgres};
use crate::redis::{self, Redis};
use crate::report::{self, Measured, Memory};
use crate::wire::Wire;

/// Numbers of a bulk.
const BULK: usize = 1_000;
/// Commands on their way at a time on each connection to Redis.
const DEEP: usize = 100;

/// One way to use a cluster, and what else could be used.
pub struct Work {
    /// Its name in the figures.
    pub name: &'static str,
    /// What it is, for people.
    pub what: &'static str,
    /// How the cluster is asked.
    pub ours: ours::How,
    /// What it is compared with.
    peers: &'static [Peer],
}

/// What a work is compared with.
#[derive(Clone, Copy)]
pub struct Peer {
    /// Its name in the figures.
    pub name: &'static str,
    how: PeerHow,
}

#[derive(Clone, Copy)]
enum PeerHow {
    Redis(redis::How),
    Postgres(postgres::How),
    /// A cluster of another build, in the same way.
    Build,
    /// Another cluster of this build, in the same way: which of those [`VARIANTS`] that are asked for.
    Variant(usize),
}

/// All of them.
pub static WORKS: [Work; 6] = [
    Work {
        name: "packed_bulk",
        what: "PackedCheck of 1,000",
        ours: ours::How::Packed(BULK),
        peers: &[Peer { name: "Redis SMISMEMBER of 1,000", how: PeerHow::Redis(redis::How::Many(BULK)) }],
    },
    Work {
        name: "stream",
        what: "CheckStream, window 256",
        ours: ours::How::Stream(256),
        peers: &[
            Peer { name: "Redis SISMEMBER, 100 deep", how: PeerHow::Redis(redis::How::Each(DEEP)) },
            Peer { name: "Redis SISMEMBER in small sets, 100 deep", how: PeerHow::Redis(redis::How::Packed(DEEP)) },
        ],
    },
    Work {
        name: "unary",
        what: "Check, 64 at a time",
        ours: ours::How::Unary(16),
        peers: &[
            Peer { name: "Redis SISMEMBER, one by one", how: PeerHow::Redis(redis::How::Each(1)) },
            Peer { name: "PostgreSQL by primary key", how: PeerHow::Postgres(postgres::How::One) },
        ],
    },
    Work {
        name: "unary_frames",
        what: "Check, 64 at a time, client by hand",
        ours: ours::How::Frames(16),
        peers: &[Peer { name: "Redis SISMEMBER, one by one", how: PeerHow::Redis(redis::How::Each(1)) }],
    },
    Work {
        name: "json_bulk",
        what: "REST bulk of 1,000",
        ours: ours::How::Json(BULK),
        peers: &[Peer { name: "PostgreSQL = ANY of 1,000", how: PeerHow::Postgres(postgres::How::Any(BULK)) }],
    },
    Work { name: "idle", what: "Check, one after the other", ours: ours::How::Idle, peers: &[] },
];

/// What every work is compared with where there is another build.
static BUILDS: [Peer; 1] = [Peer { name: "the other build", how: PeerHow::Build }];

/// A cluster that differs in one thing.
struct Variant {
    name: &'static str,
    nodes: Option<usize>,
    /// Of numbers that are not asked.
    opt_outs: usize,
    is_audited: bool,
}

/// What every work is compared with besides, if that is asked for.
static VARIANTS: [Variant; 3] = [
    Variant { name: "the same with 1,000,000 opt-outs", nodes: None, opt_outs: 1_000_000, is_audited: false },
    Variant { name: "the same with three nodes", nodes: Some(3), opt_outs: 0, is_audited: false },
    Variant { name: "the same with an audit log", nodes: None, opt_outs: 0, is_audited: true },
];

/// The systems, as far as they are measured.
struct Systems {
    ours: Clusters,
    others: Others,
    variants: Vec<Clusters>,
}

/// What a cluster is compared with.
enum Others {
    None,
    Peers(Redis, Postgres),
    Build(Box<Clusters>),
}

/// Clusters of one build with the same numbers.
struct Clusters {
    clear: Ours,
    secured: Option<Ours>,
    is_audited: bool,
}

/// Starts everything, measures, reports.
pub async fn run(args: &Args) -> Result<()> {
    let works: Vec<&Work> = WORKS.iter().filter(|work| args.wants(work.name)).collect();
    ensure!(!works.is_empty(), "--only names no work; there are {}", names());
    pin::to(args.load_core)?;
    let list = NationalList::new(args.seed, args.numbers).context("read --numbers")?;
    let mut drawn = Drawn::new(&list, args.seed);
    let (mut systems, memory) = start(args, &list, &drawn).await?;
    let mut measured: Vec<Measured> =
        works.iter().map(|work| Measured::new(work.name, work.what, &peers(args, work))).collect();
    for round in 0..args.rounds {
        for (work, measured) in works.iter().zip(&mut measured) {
            let peers = peers(args, work);
            let each = std::iter::once(None).chain((0..peers.len()).map(Some));
            let wires = Wire::turns(args.secured).iter().copied();
            let mut turns: Vec<(Option<usize>, Wire)> =
                each.flat_map(|system| wires.clone().map(move |wire| (system, wire))).collect();
            // The order turns round by round, so that none always comes first.
            if round % 2 == 1 {
                turns.reverse();
            }
            for (system, wire) in turns {
                let peer = system.map(|at| &peers[at]);
                if let Some(rate) = systems.ask(work, peer, wire, &mut drawn, args.window()).await? {
                    measured.add(system, wire, rate);
                }
            }
            report::say(format_args!("round {}: {}", round + 1, measured.last()));
        }
    }
    systems.end().await?;
    report::write(args, &measured, &memory)
}

/// What a work is compared with in this run.
fn peers(args: &Args, work: &Work) -> Vec<Peer> {
    let others = if args.against.is_some() { &BUILDS } else { work.peers };
    let variants =
        variants(args).enumerate().map(|(at, variant)| Peer { name: variant.name, how: PeerHow::Variant(at) });
    others.iter().copied().chain(variants).collect()
}

fn variants(args: &Args) -> impl Iterator<Item = &'static Variant> {
    VARIANTS.iter().filter(|variant| if variant.is_audited { args.audited } else { args.variants })
}

fn names() -> String {
    WORKS.iter().map(|work| work.name).collect::<Vec<_>>().join(", ")
}

async fn start(args: &Args, list: &NationalList, drawn: &Drawn) -> Result<(Systems, Memory)> {
    let folder = tempfile::Builder::new().prefix("dnc-bench-").tempdir()?;
    let file = folder.path().join("list.txt");
    lists::whole(list, &file)?;
    let (ours, bytes) = Clusters::start(args, None, &file).await.context("start the cluster")?;
    let mut memory = Memory { ours: bytes, ..Memory::default() };
    report::say("the cluster is loaded");
    let (wanted, mut variants) = (variants(args), Vec::new());
    for variant in wanted {
        let nodes = variant.nodes.unwrap_or(args.nodes as usize);
        let started = async {
            match variant.is_audited {
                // Every second, so that each turn meets with rounds.
                true => Ours::placed(Size { meta: 1, nodes, routers: 1 }, &mut Audited(Loopback, 1), None).await,
                false => Ours::beside(nodes, Wire::Clear, None).await,
            }
        };
        let (mut clear, _) = loaded(args, &file, started).await.context(variant.name)?;
        clear.resume().await?;
        let opt_outs = Bulk::of(Kind::OptOuts, drawn.others(variant.opt_outs, args.seed)?);
        clear.add_bulk(opt_outs).await.context(variant.name)?;
        clear.pause()?;
        variants.push(Clusters { clear, secured: None, is_audited: variant.is_audited });
    }
    if let Some(binary) = &args.against {
        let (other, _) = Clusters::start(args, Some(binary), &file).await.context("start the other build")?;
        return Ok((Systems { ours, variants, others: Others::Build(Box::new(other)) }, memory));
    }
    if args.alone {
        return Ok((Systems { ours, variants, others: Others::None }, memory));
    }
    let redis = pin::during(args.server_core, args.load_core, Redis::start(args.secured)).await?;
    (memory.redis, memory.redis_small_sets) = redis.load(list).await.context("load Redis")?;
    report::say("Redis is loaded");
    let postgres = pin::during(args.server_core, args.load_core, Postgres::start()).await?;
    memory.postgres = postgres.load(list).await.context("load PostgreSQL")?;
    report::say("PostgreSQL is loaded");
    Ok((Systems { ours, variants, others: Others::Peers(redis, postgres) }, memory))
}

// === impl Systems ===

impl Systems {
    /// Measures the cluster, or else what it is compared with; none if that is not there, or not to be secured.
    async fn ask(
        &mut self,
        work: &Work,
        peer: Option<&Peer>,
        wire: Wire,
        drawn: &mut Drawn,
        window: Duration,
    ) -> Result<Option<Rate>> {
        let Some(peer) = peer else { return self.ours.ask(work, wire, drawn, window).await };
        let rate = match (&mut self.others, peer.how) {
            (Others::Peers(redis, _), PeerHow::Redis(how)) => {
                pin::awake(redis.ask(how, wire, drawn, window)).await.map(Some)
            }
            (Others::Peers(_, postgres), PeerHow::Postgres(how)) if wire == Wire::Clear => {
                pin::awake(postgres.ask(how, drawn, window)).await.map(Some)
            }
            (Others::Build(other), PeerHow::Build) => other.ask(work, wire, drawn, window).await,
            (_, PeerHow::Variant(at)) => self.variants[at].ask(work, wire, drawn, window).await,
            _ => Ok(None),
        };
        rate.with_context(|| format!("measure {}", peer.name))
    }

    async fn end(self) -> Result<()> {
        if let Others::Build(other) = self.others {
            other.end().await?;
        }
        for variant in self.variants {
            variant.end().await?;
        }
        self.ours.end().await
    }
}

// === impl Clusters ===

impl Clusters {
    /// Starts and loads them, and stops them where they are; and the memory of the clear one.
    async fn start(args: &Args, binary: Option<&Path>, list: &Path) -> Result<(Self, u64)> {
        let nodes = args.nodes as usize;
        let (clear, memory) = match binary {
            None => loaded(args, list, Ours::start(nodes)).await?,
            Some(_) => loaded(args, list, Ours::beside(nodes, Wire::Clear, binary)).await?,
        };
        let secured = match args.secured {
            true => Some(loaded(args, list, Ours::beside(nodes, Wire::Secured, binary)).await.context("secure it")?.0),
            false => None,
        };
        Ok((Self { clear, secured, is_audited: false }, memory))
    }

    /// Measures one of them, which runs only as long as that takes.
    async fn ask(&mut self, work: &Work, wire: Wire, drawn: &mut Drawn, window: Duration) -> Result<Option<Rate>> {
        let cluster = match wire {
            Wire::Clear => Some(&mut self.clear),
            Wire::Secured => self.secured.as_mut(),
        };
        let Some(cluster) = cluster else { return Ok(None) };
        cluster.resume().await?;
        let began = Instant::now();
        let asked = cluster.ask(work.ours, drawn, window);
        // Who asks one after the other sleeps between answers, as callers of an idle cluster do.
        let rate = if matches!(work.ours, ours::How::Idle) { asked.await } else { pin::awake(asked).await };
        let (mut rate, asking) = (rate.with_context(|| format!("measure {}", work.name))?, began.elapsed());
        if self.is_audited {
            // What a turn leaves unarchived belongs to its cost, and not to that of the next work.
            rate.per_second *= asking.div_duration_f64(asking + cluster.archive().await?);
        }
        cluster.pause()?;
        Ok(Some(rate))
    }

    async fn end(self) -> Result<()> {
        for mut cluster in std::iter::once(self.clear).chain(self.secured) {
            cluster.resume().await?;
            cluster.terminate().await?;
            cluster.end()?;
        }
        Ok(())
    }
}

/// Starts a cluster and loads it, and stops it where it is; and its memory.
async fn loaded(args: &Args, list: &Path, started: impl Future<Output = Result<Ours>>) -> Result<(Ours, u64)> {
    let mut cluster = pin::during(args.server_core, args.load_core, started).await?;
    cluster.load(list).await?;
    let memory = cluster.memory()?;
    cluster.pause()?;
    Ok((cluster, memory))
}
