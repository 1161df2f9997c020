//! A cluster: meta voters, nodes and a router, each its own process.

mod entries;
mod frames;
mod guard;
mod life;
mod rest;

pub use self::entries::{Bulk, By, Entries, Kind, timed};
pub use self::frames::Rpc;
pub use self::life::Taken;

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_load::{Caller, Client, Way};
use dnc_proto::v1;
use dnc_tests::cluster::{Audited, Cluster, Guarded, LOG_FILTER, Loopback, Place, Places, READY_LIMIT, Size, Victim};
use dnc_tests::process::{Launch, Process, Role};
use futures::future::join_all;

use crate::drawn::Drawn;
use crate::measure::{self, Rate};
use crate::setup::{Setup, Transport};
use crate::wrk::{self, Endpoint};

/// Replicas of each number, where there are as many nodes.
const REPLICAS: usize = 3;
/// Connections to a router, of all works but streams and the idle one.
const CONNECTIONS: usize = 4;
/// Streams, each on a connection of its own: some four thousand numbers are on their way, as with Redis' fifty clients, a hundred deep.
const STREAMS: usize = 16;
/// Bulks on their way on each connection.
const BULKS: usize = 2;
/// How long an answer may take: longer than any does that is worth a figure.
const DEADLINE: Duration = Duration::from_secs(10);
/// Seconds between archiver rounds: short, so that archiving competes with the load.
const ARCHIVE_INTERVAL_S: u32 = 1;

/// How numbers are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum How {
    /// `PackedCheck`, of so many numbers.
    Packed(usize),
    /// `CheckStream`, so many numbers on their way on each stream.
    Stream(usize),
    /// `Check`, so many at a time on each connection.
    Unary(usize),
    /// Single calls by a minimal HTTP/2 client, this many in flight on each connection.
    Frames(Rpc, usize),
    /// `Check`, one after the other.
    Idle,
    /// REST, of so many numbers.
    Json(usize),
    /// Single REST requests by `wrk`, to the first router.
    Wrk(Endpoint),
}

/// A running cluster with the numbers in it.
pub struct Ours {
    cluster: Cluster,
    /// Who loads lists and has nodes replaced.
    admin: Caller,
    /// Who checks.
    dialer: Caller,
}

/// How the meta voter founds a cluster of so many nodes.
struct Small<'p> {
    nodes: usize,
    /// The program, unless it is the usual one.
    binary: Option<PathBuf>,
    /// Where its processes live.
    places: &'p mut dyn Places,
}

// === impl Places for Small ===

impl Places for Small<'_> {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.places.place(process, data)?;
        if process.role == Role::Meta {
            place.around.variables.push(("DNC_INITIAL_NODES".into(), self.nodes.to_string()));
            place.around.variables.push(("DNC_REPLICATION".into(), self.nodes.min(REPLICAS).to_string()));
        }
        Ok(place)
    }

    fn binary(&self) -> Result<PathBuf> {
        self.binary.clone().map_or_else(dnc_tests::binary::dnc, Ok)
    }
}

// === impl Ours ===

impl Ours {
    /// Starts one of a meta voter, so many nodes, and a router.
    pub async fn start(nodes: usize) -> Result<Self> {
        Self::of(Size { meta: 1, nodes, routers: 1 }).await
    }

    /// Starts one of this size; each number is on all nodes up to three.
    pub async fn of(size: Size) -> Result<Self> {
        let mut places = Small { nodes: size.nodes, binary: None, places: &mut Loopback };
        let cluster = Cluster::start_in(size, &mut places).await?;
        Ok(Self { cluster, admin: Caller::default(), dialer: Caller::default() })
    }

    /// Starts a meta voter, a node and a router in these places.
    pub async fn start_in(places: &mut dyn Places) -> Result<Self> {
        let mut places = Small { nodes: 1, binary: None, places };
        let cluster = Cluster::start_in(Size { meta: 1, nodes: 1, routers: 1 }, &mut places).await?;
        Ok(Self { cluster, admin: Caller::default(), dialer: Caller::default() })
    }

    /// Starts a setup while another cluster runs. `binary` replaces the binary under test.
    pub async fn beside(setup: Setup, binary: Option<&Path>) -> Result<Self> {
        if setup.is_dev {
            return Self::dev(binary).await;
        }
        let mut places: Box<dyn Places> = match (setup.transport, setup.has_audit_log) {
            (Transport::Plaintext, false) => Box::new(Loopback),
            (Transport::Plaintext, true) => Box::new(Audited(Loopback, ARCHIVE_INTERVAL_S)),
            (Transport::Tls, false) => Box::new(Guarded::new()?),
            (Transport::Tls, true) => Box::new(Audited(Guarded::new()?, ARCHIVE_INTERVAL_S)),
        };
        let mut ours = Self::placed(Size { meta: 1, nodes: setup.nodes, routers: 1 }, &mut *places, binary).await?;
        if setup.transport == Transport::Tls {
            ours.admin = guard::admin(&ours.cluster)?;
            ours.dialer = guard::dialer(&ours.admin, &ours.client()?).await.context("make a key")?;
        }
        Ok(ours)
    }

    /// Starts `dnc dev` as the only process of a cluster, in the role of its router.
    async fn dev(binary: Option<&Path>) -> Result<Self> {
        let mut ours = Self::placed(Size { meta: 0, nodes: 0, routers: 0 }, &mut Loopback, binary).await?;
        let (data, role) = (ours.cluster.folder().join("dev"), Role::Router);
        let Place { grpc, http, around, .. } = Loopback.place(Victim { role, index: 0 }, &data)?;
        let arguments = vec![
            "dev".into(),
            format!("--data-dir={}", data.display()),
            format!("--grpc-listen={grpc}"),
            format!("--http-listen={http}"),
        ];
        let (binary, log, log_filter) = (ours.cluster.binary().into(), data.with_extension("log"), LOG_FILTER.into());
        let launch = Launch { role, index: 0, binary, arguments, grpc, http, data, log, log_filter, around };
        ours.cluster.routers.push(Process::start(launch)?);
        ours.cluster.wait_ready(READY_LIMIT).await?;
        ours.cluster.wait_healthy().await?;
        Ok(ours)
    }

    /// Starts a cluster of any size in these places, while another cluster runs.
    pub async fn placed(size: Size, places: &mut dyn Places, binary: Option<&Path>) -> Result<Self> {
        let mut places = Small { nodes: size.nodes, binary: binary.map(Path::to_path_buf), places };
        let cluster = Cluster::start_in_beside(size, &mut places).await?;
        Ok(Self { cluster, admin: Caller::default(), dialer: Caller::default() })
    }

    /// A router, as its callers name it.
    fn router(&self, index: usize) -> String {
        let scheme = if self.admin.ca.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.cluster.routers[index].grpc)
    }

    /// Imports a list file that is all there is; how long it took until it was acknowledged.
    pub async fn load(&self, file: &Path) -> Result<Duration> {
        // Made-up lists have no number in some area codes.
        self.import(v1::ImportHeader { covers_everywhere: true, force: true, ..v1::ImportHeader::default() }, file)
            .await
    }

    /// Resident memory of all processes, bytes.
    pub fn memory(&self) -> Result<u64> {
        let all = self.cluster.meta.iter().chain(&self.cluster.nodes).chain(&self.cluster.routers);
        all.map(|process| Ok(process.memory()?.0)).sum()
    }

    /// Asks each router as fast as answers come.
    pub async fn ask(&self, how: How, drawn: &mut Drawn, window: Duration) -> Result<Rate> {
        let routers: Vec<_> = self.cluster.routers.iter().map(|router| router.http).collect();
        let (connections, at_once, way) = match how {
            How::Packed(size) => (CONNECTIONS, BULKS, Way::Packed(size)),
            How::Stream(in_flight) => (STREAMS, 1, Way::Stream(in_flight)),
            How::Unary(at_once) => (CONNECTIONS, at_once, Way::Unary),
            How::Frames(rpc, at_once) => {
                let routers: Vec<_> = self.cluster.routers.iter().map(|router| router.grpc).collect();
                return frames::ask(&routers, &self.dialer, rpc, at_once, drawn, window).await;
            }
            How::Idle => (1, 1, Way::Unary),
            How::Json(size) => return rest::ask(&routers, &self.dialer, size, drawn, window).await,
            How::Wrk(endpoint) => {
                let transport = if self.dialer.ca.is_some() { Transport::Tls } else { Transport::Plaintext };
                return wrk::run(routers[0], transport, endpoint, self.dialer.key.as_deref(), drawn, window);
            }
        };
        let mut clients = Vec::new();
        for at in 0..connections * routers.len() {
            let client = Client::connect(&self.router(at % routers.len()), &self.dialer, way, DEADLINE).await?;
            clients.extend(vec![client; at_once]);
        }
        let (drawn, window) = (RefCell::new(drawn), measure::window(window));
        let each = clients.into_iter().map(|client| client.ask(|| drawn.borrow_mut().one(), window));
        Rate::of(window, join_all(each).await)
    }

    /// Stops all processes where they are.
    pub fn pause(&mut self) -> Result<()> {
        self.cluster.processes().try_for_each(|process| process.pause())
    }

    /// Lets them go on, and waits until the cluster is ready.
    pub async fn resume(&mut self) -> Result<()> {
        self.cluster.processes().try_for_each(|process| process.resume())?;
        self.cluster.wait_ready(Duration::from_secs(30)).await
    }

    /// Ends it and deletes what it kept.
    pub fn end(self) -> Result<()> {
        self.cluster.passed()
    }
}
