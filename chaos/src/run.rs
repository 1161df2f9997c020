//! One run: a cluster under load, a scenario done to it round after round, and the verdict.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use dnc_planted::Bug;
use dnc_tests::cluster::Size;
use dnc_tests::history::{self, Event, Moment};
use dnc_tests::numbers::Numbers;
use dnc_tests::workload::{CHECK_DEADLINE, Load, Routers, Workload};
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::audit::{Audit, AuditFindings};
use crate::figures::{self, Window};
use crate::meanwhile::Meanwhile;
use crate::nemesis::{Nemesis, RoundError};
use crate::plan::Act;
use crate::results::{Results, Step, commit};
use crate::say;
use crate::scenarios::Scenario;
use crate::verdict::{Evidence, Figures, Outcome, Verdict};
use crate::workloads::Findings;

/// Nothing is done before and after the rounds, to have something to compare with.
pub const CALM: Duration = Duration::from_secs(8);

/// Nothing is done between two rounds.
const PAUSE: Duration = Duration::from_secs(3);

/// What is asked of a run.
pub struct RunOptions {
    /// What is done.
    pub scenario: &'static Scenario,
    /// What goes on around it.
    pub meanwhile: Meanwhile,
    /// Decides what is left to chance.
    pub seed: u64,
    /// How long, about; one round at least.
    pub length: Duration,
    /// Where verdict, history and report go.
    pub folder: PathBuf,
    /// A bug that is planted in every process.
    pub bug: Option<Bug>,
    /// How long nothing is done before and after the rounds.
    pub calm: Duration,
    /// Whether the cluster's own data and logs are kept whatever happens.
    pub keep: bool,
    /// Whether all connections are TLS, and callers need a key.
    pub secured: bool,
    /// Whether the routers have an archive, and its records are judged too.
    pub audited: bool,
}

/// What was done so far.
#[derive(Default)]
struct Done {
    steps: Vec<Step>,
    windows: Vec<Window>,
    healed: Vec<Duration>,
    /// Whether checks may fail because of what went on around the faults.
    may_fail: bool,
    not_tried: Option<String>,
    not_healed: Option<String>,
}

/// Does a scenario and judges. Whatever happens ends in a verdict; an error means that none could be written.
pub async fn run(options: &RunOptions) -> Result<Results> {
    let RunOptions { scenario, seed, .. } = options;
    say(&format!("{}, seed {seed}: {}", options.meanwhile.of(scenario.name), scenario.proves));
    let mut done = Done::default();
    let results = match Nemesis::build(Size::default(), options).await {
        Ok(nemesis) => on(options, nemesis, &mut done).await?,
        Err(error) => {
            done.not_tried = Some(format!("{error:#}"));
            judge(options, done, &Seen::default())
        }
    };
    results.write(&options.folder)?;
    say(&results.to_string());
    say(&format!("  {}", options.folder.join("report.html").display()));
    Ok(results)
}

/// What was seen of the cluster at the end.
#[derive(Default)]
struct Seen {
    events: Vec<Event>,
    sweep: Vec<Event>,
    numbers: Option<Numbers>,
    equal: Option<bool>,
    live_entries: Option<u64>,
    workloads: Option<Findings>,
    audited: Option<AuditFindings>,
}

async fn on(options: &RunOptions, mut nemesis: Nemesis, done: &mut Done) -> Result<Results> {
    let load = Load { seed: options.seed, ..Load::default() };
    let numbers = Numbers::for_clients(load.clients as usize);
    nemesis.cluster().import(&numbers.list_files()).await?;
    let contacts = nemesis.cluster().contacts();
    let audit = match options.audited && !options.scenario.loses_cluster {
        true => Some(Audit::begin(&contacts, &numbers).await.context("begin checks with call ids")?),
        false => None,
    };
    let workload = Workload::start(Routers::for_clients(&contacts, load.clients)?, numbers.clone(), load);
    rounds(options, &mut nemesis, &workload, done).await;
    let history = workload.stop().await?;
    let told = match audit {
        Some(audit) => Some(audit.stop().await?),
        None => None,
    };
    let workloads = nemesis.end_workloads().await;
    let mut seen = Seen { events: history.events(), numbers: Some(numbers), ..Seen::default() };
    if done.not_healed.is_none() && done.not_tried.is_none() {
        match nemesis.compare(replicas_at_the_end(&options.scenario.acts(options.seed))).await {
            Ok(entries) => (seen.equal, seen.live_entries) = (Some(true), Some(entries)),
            Err(error) => {
                say(&format!("  {error:#}"));
                seen.equal = Some(false);
            }
        }
        seen.sweep = history.sweep(&Routers::new(&contacts)?).await;
        if let Some(told) = told {
            match told.judge(&seen.events).await {
                Ok(audited) => seen.audited = Some(audited),
                Err(error) => done.not_healed = Some(format!("{error:#}")),
            }
        }
    }
    match workloads {
        Ok(found) => seen.workloads = found,
        // Where all else is broken it cannot end well: that must not hide what the clients saw.
        Err(error) => {
            done.not_tried.get_or_insert_with(|| format!("end what was done beside the load: {error:#}"));
        }
    }
    let results = judge(options, std::mem::take(done), &seen);
    // What a planted bug left behind is of no use to anybody.
    if (results.verdict.outcome == Outcome::Held || options.bug.is_some()) && !options.keep {
        nemesis.passed()?;
    }
    Ok(results)
}

async fn rounds(options: &RunOptions, nemesis: &mut Nemesis, workload: &Workload, done: &mut Done) {
    let mut dice = StdRng::seed_from_u64(options.seed);
    let began = Instant::now();
    tokio::time::sleep(options.calm).await;
    loop {
        let faults = (options.scenario.round)(&mut dice);
        done.may_fail |= options.meanwhile.may_fail(&faults);
        let Some(acts) = options.meanwhile.around(faults) else {
            done.not_tried = Some(format!("{} does not go with this", options.scenario.name));
            return;
        };
        if let Err(trouble) = round(nemesis, workload, &acts, done).await {
            match trouble {
                RoundError::NotTried(error) => done.not_tried = Some(format!("{error:#}")),
                RoundError::NotHealed(error) => done.not_healed = Some(format!("{error:#}")),
            }
            return;
        }
        if options.scenario.once || options.meanwhile.is_once() || began.elapsed() + options.calm >= options.length {
            break;
        }
        tokio::time::sleep(PAUSE).await;
    }
    tokio::time::sleep(options.calm).await;
}

async fn round(nemesis: &mut Nemesis, workload: &Workload, acts: &[Act], done: &mut Done) -> Result<(), RoundError> {
    let targets = nemesis.targets().await.context("see who leads").map_err(RoundError::NotHealed)?;
    let round = done.windows.len();
    let from = workload.now();
    done.windows.push(Window { from, until: Moment(u64::MAX) });
    for act in acts {
        let began = workload.now();
        let result = nemesis.perform(act, &targets, workload).await;
        let ended = workload.now();
        let step = Step::new(round, act, &targets, began, ended);
        say(&format!("  {step}"));
        done.steps.push(step);
        result?;
        if matches!(act, Act::Whole { .. }) {
            done.healed.push(ended.since(began));
        }
    }
    done.windows[round].until = workload.now();
    Ok(())
}

fn judge(options: &RunOptions, done: Done, seen: &Seen) -> Results {
    let world = seen.numbers.as_ref().map(Numbers::world).unwrap_or_default();
    let report = history::check(&world, &seen.events, &seen.sweep, CHECK_DEADLINE);
    let verdict = Verdict::of(&Evidence {
        report: &report,
        swept: seen.sweep.len(),
        bulks: figures::bulks(&seen.events),
        windows: &done.windows,
        may_fail: options.scenario.may_fail || done.may_fail,
        healed: &done.healed,
        equal: seen.equal,
        workloads: seen.workloads.as_ref(),
        audited: seen.audited.as_ref(),
        not_tried: done.not_tried.as_deref(),
        not_healed: done.not_healed.as_deref(),
    });
    let (during, undisturbed) = figures::latencies(&seen.events, &done.windows);
    let counts = report.counts;
    let figures = Figures {
        checks: counts.checks,
        suppressed: counts.suppressed,
        released: counts.released,
        refused: counts.refused,
        unknown: counts.unknown,
        during,
        undisturbed,
        healed_s: done.healed.iter().map(Duration::as_secs_f64).collect(),
        longest_without_writes_s: figures::longest_without_writes(&seen.events).as_secs_f64(),
        live_entries: seen.live_entries,
    };
    Results {
        scenario: options.meanwhile.of(options.scenario.name),
        proves: options.scenario.proves,
        seed: options.seed,
        minutes: options.length.as_secs_f64() / 60.0,
        planted: options.bug.map(Bug::name),
        secured: options.secured,
        audited: options.audited,
        commit: commit(),
        verdict,
        figures,
        steps: done.steps,
        seconds: figures::seconds(&seen.events),
        events: seen.events.iter().chain(&seen.sweep).cloned().collect(),
    }
}

/// How many replicas each shard has once the last round is over: what its last act waited for.
fn replicas_at_the_end(acts: &[Act]) -> usize {
    match acts.last() {
        Some(Act::Whole { replicas }) => *replicas,
        _ => 3,
    }
}

/// Where a run's files go if nobody says.
pub fn folder(results: &Path, scenario: &str, seed: u64) -> PathBuf {
    results.join(format!("{scenario}-{seed}"))
}
