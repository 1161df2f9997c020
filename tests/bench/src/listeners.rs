//! Compares dnc's Redis and SIP listeners with Valkey and Kamailio (the "peers" in the table) under the same clients.
//! Also times the scrub URL, where VICIdial checks a list of leads.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use dnc_core::number::generate::NationalList;
use dnc_load::Query;
use dnc_tests::cluster::{ClusterEnv, Loopback, Placement, ProcessRef};
use dnc_tests::ports;
use dnc_tests::process::Role;

use crate::args::ListenersArgs;
use crate::cluster::BenchCluster;
use crate::measure::median;
use crate::queries::QueryPool;
use crate::redis::{self, Flavor, LookupMode, Redis};
use crate::report::{self, thousands};
use crate::sip::{self, Kamailio};
use crate::{lists, pin};

const SEED: u64 = 1;
const NUMBERS_PER_SCRUB: usize = 50_000;
/// Each row's title and load.
const ROWS: [(&str, Load); 4] = [
    ("`SISMEMBER`, 64 connections", Load::Redis(64, LookupMode::Pipelined(1))),
    ("`SISMEMBER`, pipelined 100 deep", Load::Redis(64, LookupMode::Pipelined(100))),
    ("`SMISMEMBER` of 1,000", Load::Redis(8, LookupMode::Batch(1_000))),
    ("SIP redirect, SIPp", Load::Sip),
];

#[derive(Clone, Copy)]
enum Load {
    /// The number of connections, and the kind of lookup that each one sends.
    Redis(usize, LookupMode),
    Sip,
}

/// The addresses of a router's listeners.
struct Listeners {
    http: SocketAddr,
    resp: SocketAddr,
    sip: SocketAddr,
}

struct Servers {
    cluster: BenchCluster,
    listeners: Listeners,
    valkey: Redis,
    kamailio: Kamailio,
}

/// One measurement of one server.
struct Sample {
    per_second: f64,
    /// The fraction of the time that the servers' core was busy.
    busy: f64,
}

/// The samples of a row, one for each round.
#[derive(Default)]
struct Samples {
    dnc: Vec<Sample>,
    peer: Vec<Sample>,
}

/// Starts the servers, measures, and writes the table.
pub async fn run(args: &ListenersArgs) -> Result<()> {
    pin::to_core(args.load_core)?;
    let list = NationalList::new(SEED, args.numbers).context("invalid --numbers")?;
    let (mut pool, started) = (QueryPool::new(&list, SEED), Instant::now());
    let mut servers = Servers::start(args, &list).await?;
    let (mut samples, mut scrub_times_ms) = (ROWS.map(|_| Samples::default()), Vec::new());
    for round in 1..=args.rounds {
        for ((title, load), samples) in ROWS.iter().zip(&mut samples) {
            // Neither server always runs first.
            for is_dnc in [round % 2 == 1, round % 2 == 0] {
                let (name, server_samples) =
                    if is_dnc { ("dnc", &mut samples.dnc) } else { ("its peer", &mut samples.peer) };
                let sample = servers.measure(args, *load, is_dnc, &mut pool).await;
                server_samples.push(sample.with_context(|| format!("measure {title} on {name}"))?);
            }
        }
        servers.cluster.resume().await?;
        scrub_times_ms.push(
            scrub(servers.listeners.http, pool.next_batch(NUMBERS_PER_SCRUB)).await.context("measure the scrub URL")?,
        );
        report::log(format_args!("round {round} is done after {:.0?}", started.elapsed()));
    }
    let section = section(args, &servers, &samples, &scrub_times_ms);
    report::print(&section);
    servers.cluster.finish()?;
    args.markdown.as_ref().map_or(Ok(()), |path| report::replace_section(path, "listeners", &section))
}

// === impl Listeners ===

impl ClusterEnv for Listeners {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if process.role == Role::Router {
            for (name, address) in [("INTEGRATIONS", self.http), ("RESP", self.resp), ("SIP", self.sip)] {
                placement.options.env_vars.push((format!("DNC_{name}_LISTEN"), address.to_string()));
            }
            // The listeners report a number as listed if its check times out. A stall of the machine should lower the
            // rate, not fail the run.
            for name in ["DNC_DEADLINE_MS", "DNC_INTEGRATIONS__TIMEOUT_MS"] {
                placement.options.env_vars.push((name.into(), "10000".into()));
            }
        }
        Ok(placement)
    }
}

// === impl Servers ===

impl Servers {
    async fn start(args: &ListenersArgs, list: &NationalList) -> Result<Self> {
        let (server_core, load_core) = (args.server_core, args.load_core);
        let mut listeners = Listeners { http: ports::free()?, resp: ports::free()?, sip: ports::free()? };
        let cluster = pin::on_core(server_core, load_core, BenchCluster::start_in(&mut listeners)).await?;
        let file = tempfile::NamedTempFile::new()?;
        lists::write_full(list, file.path())?;
        cluster.import_full_list(file.path()).await?;
        let valkey = pin::on_core(server_core, load_core, Redis::start(Flavor::Valkey, /* tls */ false)).await?;
        valkey.load(list).await.context("load Valkey")?;
        let kamailio = pin::on_core(server_core, load_core, Kamailio::start()).await?;
        Ok(Self { cluster, listeners, valkey, kamailio })
    }

    async fn measure(
        &mut self,
        args: &ListenersArgs,
        load: Load,
        is_dnc: bool,
        pool: &mut QueryPool,
    ) -> Result<Sample> {
        // An idle cluster would take CPU time from the peer.
        if is_dnc { self.cluster.resume().await } else { self.cluster.pause() }?;
        let (idle, total) = cpu_ticks(args.server_core)?;
        let per_second = match load {
            Load::Redis(clients, mode) => {
                let port = if is_dnc { self.listeners.resp.port() } else { self.valkey.port };
                let window = Duration::from_millis(args.milliseconds);
                pin::keep_awake(redis::measure_port(port, clients, mode, pool, window)).await?.per_second
            }
            Load::Sip => {
                // Kamailio has no list.
                let expected = |query: &Query| Query { listed: query.listed && is_dnc, ..*query };
                let queries: Vec<_> = pool.next_batch(args.calls as usize).iter().map(expected).collect();
                sip::call(if is_dnc { self.listeners.sip } else { self.kamailio.address }, &queries)?
            }
        };
        let (idle_after, total_after) = cpu_ticks(args.server_core)?;
        Ok(Sample { per_second, busy: 1.0 - (idle_after - idle) / (total_after - total) })
    }
}

/// Returns the idle and total clock ticks of a core.
fn cpu_ticks(core: usize) -> Result<(f64, f64)> {
    let (stat, name) = (std::fs::read_to_string("/proc/stat")?, format!("cpu{core} "));
    let line = stat.lines().find_map(|line| line.strip_prefix(&name)).context("/proc/stat lacks the core")?;
    // user, nice, system, idle, iowait, irq, softirq, steal
    let ticks = line.split_whitespace().take(8).map(str::parse).collect::<Result<Vec<f64>, _>>()?;
    Ok((ticks.iter().skip(3).take(2).sum(), ticks.iter().sum()))
}

/// Scrubs the numbers as VICIdial does, verifies every row (`D` for do not call, `C` for clear), and returns the
/// milliseconds that the request took.
async fn scrub(router: SocketAddr, queries: &[Query]) -> Result<f64> {
    let numbers: Vec<_> = queries.iter().map(|query| (query.digits % 10_000_000_000).to_string()).collect();
    let part = "Content-Disposition: form-data; name=\"phoneList\"";
    let body = format!("--bench\r\n{part}\r\n\r\n{}\r\n--bench--\r\n", numbers.join(","));
    let headers = [("content-type", "multipart/form-data; boundary=bench")];
    let started = Instant::now();
    let response = dnc_tests::http::send(router, "POST", "/app/main/rpc/scrub", &headers, body).await?;
    let elapsed = started.elapsed();
    let rows = response.text();
    ensure!(
        response.status == 200 && rows.lines().count() == queries.len(),
        "status {}, or rows are missing",
        response.status
    );
    for ((row, number), query) in rows.lines().zip(&numbers).zip(queries) {
        ensure!(row.starts_with(&format!("{number},{},", if query.listed { 'D' } else { 'C' })), "wrong row: {row}");
    }
    Ok(elapsed.as_secs_f64() * 1e3)
}

fn section(args: &ListenersArgs, servers: &Servers, samples: &[Samples], scrub_times_ms: &[f64]) -> String {
    let mut text = format!(
        "{} listed numbers; medians of {} rounds of {} ms or {} calls. {} {}, {}.\n\n\
         | workload | `dnc` | peer | ratio (range) | server core busy: `dnc`, peer |\n| --- | --- | --- | --- | --- |\n",
        thousands(args.numbers as f64),
        args.rounds,
        args.milliseconds,
        thousands(args.calls.into()),
        report::describe_run(),
        servers.valkey.server.version,
        servers.kamailio.server.version,
    );
    let rate = |samples: &[Sample]| thousands(median(samples.iter().map(|sample| sample.per_second)));
    let busy = |samples: &[Sample]| 100.0 * median(samples.iter().map(|sample| sample.busy));
    for ((title, load), Samples { dnc, peer }) in ROWS.iter().zip(samples) {
        let ratios = || dnc.iter().zip(peer).map(|(dnc, peer)| dnc.per_second / peer.per_second);
        let (ratio, low, high) =
            (median(ratios()), ratios().fold(f64::INFINITY, f64::min), ratios().fold(0.0, f64::max));
        text += &format!(
            "| {title} | {}/s | {} {}/s | **{ratio:.2}** ({low:.2} to {high:.2}) | {:.0}%, {:.0}% |\n",
            rate(dnc),
            if matches!(load, Load::Sip) { "Kamailio" } else { "Valkey" },
            rate(peer),
            busy(dnc),
            busy(peer),
        );
    }
    let (ms, numbers) = (median(scrub_times_ms.iter().copied()), thousands(NUMBERS_PER_SCRUB as f64));
    text + &format!("| scrub URL, {numbers} numbers | {ms:.0} ms | | | |\n")
}
