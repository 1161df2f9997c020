//! A thousand numbers go through every door, well written and not, while a node dies; none of them is in anything that processes put out
//! for others than their callers: logs, metrics, traces, names of files, errors about other numbers.

mod doors;
mod many;
mod marked;
mod origin;
mod rare;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{Audited, Cluster, Loopback, Place, Places, READY_LIMIT, Size, Victim};
use dnc_tests::traces::Traces;
use dnc_tests::wait::until;
use tokio::task::JoinSet;

use self::doors::{Door, Told};
use self::marked::Marked;

/// Callers at a time.
const CALLERS: usize = 8;
/// How long the calls may take, on a machine that is busy.
const CALLS: Duration = Duration::from_secs(300);
/// How long processes may take to end, their last traces sent.
const END: Duration = Duration::from_secs(30);

/// Processes that say all that the product itself can say.
struct Talkative((String, String));

// === impl Places for Talkative ===

impl Places for Talkative {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = Loopback.place(process, data)?;
        place.around.variables.extend([self.0.clone(), ("DNC_LOG".into(), "info,dnc=debug".into())]);
        Ok(place)
    }
}

/// The names of all that is in a folder.
fn names(folder: &Path, into: &mut String) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| format!("look into {}", folder.display()))? {
        let entry = entry?;
        into.push_str(&entry.file_name().to_string_lossy());
        into.push('\n');
        if entry.file_type()?.is_dir() {
            names(&entry.path(), into)?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_number_leaves_a_process_but_to_who_asked_about_it() -> Result<()> {
    let (marked, traces) = (Marked::new()?, Traces::start().await?);
    let mut cluster = Cluster::start_in(Size::default(), &mut Audited(Talkative(traces.variable()), 1)).await?;
    cluster.wait_settled().await?;
    let door = |index: usize| -> Door { Door { grpc: cluster.routers[index].grpc, rest: cluster.routers[index].http } };
    let mut told = many::lists(&door(0), &marked).await?;
    origin::start(&cluster.router(0).await?).await?;

    let done = Arc::new(AtomicUsize::new(0));
    let mut callers = JoinSet::new();
    for (at, some) in marked.numbers.chunks(marked.numbers.len().div_ceil(CALLERS)).enumerate() {
        callers.spawn(doors::one_by_one(door(at % 2), some.to_vec(), Arc::clone(&done)));
    }
    let half = marked.numbers.len() / 2;
    until(CALLS, "half of the calls", || async { Ok((done.load(Ordering::Relaxed) >= half).then_some(())) }).await?;
    cluster.nodes[0].kill9()?;
    let ended = tokio::time::timeout(CALLS, callers.join_all()).await.context("the calls take too long")?;
    for of_one in ended {
        told.add(of_one?);
    }
    let doors = [0, 1].map(|index| Door { grpc: cluster.routers[index].grpc, rest: cluster.routers[index].http });
    told.add(many::at_once(&doors[0], &marked).await?);
    cluster.nodes[0].run()?;
    cluster.wait_ready(READY_LIMIT).await?;
    told.add(many::at_once(&doors[1], &marked).await?);
    judge(&told, &marked)?;

    for process in cluster.processes() {
        let metrics = process.get("/metrics").await?;
        ensure!(metrics.status == 200, "{} shows no metrics", process.name());
        is_clean(&marked, &format!("a metric of {}", process.name()), &metrics.body)?;
    }
    // Restarts log too, of what they find.
    cluster.kill_all()?;
    cluster.run_all().await?;
    let mut found = String::new();
    names(cluster.folder(), &mut found)?;
    is_clean(&marked, "the name of a file", found.as_bytes())?;
    cluster.terminate_all(END).await?;
    let mut says_all = false;
    for process in cluster.processes() {
        let log = std::fs::read(&process.log)?;
        says_all |= log.windows(5).any(|word| word == b"DEBUG");
        is_clean(&marked, &format!("the log of {}", process.name()), &log)?;
    }
    ensure!(says_all, "nothing is logged at debug");
    let traced = traces.taken();
    ensure!(traced.windows(15).any(|name| name == b"add_suppression"), "there are no traces of calls");
    is_clean(&marked, "a trace", &traced)?;
    cluster.passed()
}

fn is_clean(marked: &Marked, what: &str, text: &[u8]) -> Result<()> {
    let found = marked.found(text);
    let some: Vec<&str> = found.iter().take(5).map(|(_, near)| near.as_str()).collect();
    ensure!(found.is_empty(), "{} numbers are in {what}:\n{}", found.len(), some.join("\n\n"));
    Ok(())
}

/// No error names a number that was not asked about, and each door was open.
fn judge(told: &Told, marked: &Marked) -> Result<()> {
    let closed: Vec<_> = told.well.iter().filter(|(_, well)| **well == 0).map(|(door, _)| *door).collect();
    let first = |door: &&'static str| told.errors.iter().find(|error| error.door == *door).map(|error| &error.text);
    ensure!(
        closed.is_empty(),
        "these never did what they are for: {closed:?}: {:?}",
        closed.iter().map(first).collect::<Vec<_>>()
    );
    ensure!(told.errors.len() > marked.numbers.len(), "hardly anything was refused");
    for error in &told.errors {
        let strangers = marked.strangers(&error.text, error.about);
        ensure!(strangers.is_empty(), "{} says of {}: {}", error.door, error.about, error.text);
    }
    Ok(())
}
