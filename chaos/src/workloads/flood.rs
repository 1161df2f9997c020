//! More callers than routers take in: what is refused must be refused early, what is taken in must be answered as fast as ever.
//!
//! Patient callers that are refused come back when they were told to, as the client's retry policy has it. How much is
//! answered is compared between floods that take turns, many times: what else the machine does for a while hits both alike.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_client::pushback;
use dnc_tests::cluster::Contact;
use dnc_tests::grpc::Router;
use dnc_tests::numbers::Numbers;
use dnc_tests::wait::until;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{Findings, Shared};
use crate::plan::Callers;
use crate::say;

/// Requests that a router takes in at once in a scenario that floods it: so few that a few hundred callers are too many.
pub const IN_FLIGHT: usize = 32;

/// Callers that share a connection.
const SHARING: usize = 64;

/// Numbers in each bulk: enough work that callers meet.
const BULK: usize = 100;

/// How long making the tenant may take.
const MADE: Duration = Duration::from_secs(10);

/// An impatient caller comes back after this time: sooner than it is asked to.
const RUDE: Duration = Duration::from_millis(100);

/// How much must be answered while more call than are taken in, as a part of what is answered while as many do.
const GOODPUT_MIN: f64 = 0.9;

/// The workload.
#[derive(Default)]
pub struct Flood {
    callers: JoinSet<()>,
    counts: Arc<Counts>,
    /// The flood that there is, and when it began.
    now: Option<(Instant, Callers)>,
    goodput: Goodput,
    found: Shared,
}

/// How much is answered while more call than are taken in.
#[derive(Debug, Default)]
struct Goodput {
    /// Answers a second of the last flood of as many as are taken in.
    usual: Option<f64>,
    /// Of each flood of more, which part of the usual just before it.
    kept: Vec<f64>,
}

#[derive(Debug, Default)]
struct Counts {
    answered: AtomicUsize,
    refused: AtomicUsize,
    failed: AtomicUsize,
}

// === impl Goodput ===

impl Goodput {
    fn see(&mut self, times: usize, answered: f64) {
        match self.usual {
            _ if times == 1 => self.usual = Some(answered),
            Some(usual) => self.kept.push(answered / usual),
            None => {}
        }
    }

    /// The middle one of all parts, the lower of two; nothing if there was nothing to compare.
    fn middle(&self) -> Option<f64> {
        let mut sorted = self.kept.clone();
        sorted.sort_by(f64::total_cmp);
        sorted.get(sorted.len().checked_sub(1)? / 2).copied()
    }
}

// === impl Flood ===

impl Flood {
    /// They begin to ask, so many of them at each router.
    pub async fn rise(&mut self, routers: &[Contact], callers: Callers) -> Result<()> {
        let Callers { times, tenant, patient } = callers;
        ensure!(self.now.is_none(), "there is a flood");
        let numbers = Numbers::for_clients(1);
        let bulk: Arc<[String]> = numbers.clear.iter().take(BULK).map(ToString::to_string).collect();
        let first = routers.first().context("there is a router")?;
        // The router may be full of what ran before: it is asked until it takes this in.
        until(MADE, "the tenant to be made", || async {
            Ok(Some(first.connect().await?.create_tenant(tenant).await?))
        })
        .await?;
        for router in routers {
            for _ in 0..(IN_FLIGHT * times).div_ceil(SHARING) {
                let router = router.connect().await?;
                for _ in 0..SHARING.min(IN_FLIGHT * times) {
                    let (router, bulk, counts) = (router.clone(), Arc::clone(&bulk), Arc::clone(&self.counts));
                    self.callers.spawn(call_on(router, tenant, patient, bulk, counts));
                }
            }
        }
        self.now = Some((Instant::now(), callers));
        Ok(())
    }

    /// They end; what they saw in words.
    pub async fn ebb(&mut self) -> Result<String> {
        let (began, Callers { times, .. }) = self.now.take().context("there is no flood")?;
        let take = |count: &AtomicUsize| u32::try_from(count.swap(0, Ordering::Relaxed)).unwrap_or(u32::MAX);
        let answered = f64::from(take(&self.counts.answered)) / began.elapsed().as_secs_f64();
        let (refused, failed) = (take(&self.counts.refused), take(&self.counts.failed));
        self.callers.shutdown().await;
        let told =
            format!("{answered:.0} bulks of {BULK} answered a second, {refused} refused, {failed} failed otherwise");
        ensure!(times == 1 || refused > 0, "nobody was refused: {told}");
        self.goodput.see(times, answered);
        self.found.add(1, if failed == 0 { Ok(()) } else { Err(anyhow!("{times} times as many callers: {told}")) });
        Ok(told)
    }

    /// What was seen.
    pub fn end(self) -> Findings {
        if let Some(middle) = self.goodput.middle() {
            let told = format!("{:.0} % of the usual was answered while more called than are taken in", middle * 100.0);
            say(&format!("  {told}"));
            let less = || anyhow!("{told}; of each flood: {:.2?}", self.goodput.kept);
            self.found.add(1, if middle >= GOODPUT_MIN { Ok(()) } else { Err(less()) });
        }
        self.found.read()
    }
}

async fn call_on(router: Router, tenant: &str, patient: bool, bulk: Arc<[String]>, counts: Arc<Counts>) {
    loop {
        let answer = router.bulk_for(tenant, &bulk).await;
        let (count, pause) = match answer.as_ref().map_err(pushback) {
            Ok(_) => (&counts.answered, None),
            Err(Some(asked)) if patient => (&counts.refused, Some(asked.mul_f64(rand::random_range(1.0..1.5)))),
            Err(Some(_)) => (&counts.refused, Some(RUDE)),
            // A refusal that names no time is a failure like any other.
            Err(None) => (&counts.failed, Some(RUDE)),
        };
        count.fetch_add(1, Ordering::Relaxed);
        if let Some(pause) = pause {
            sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_flood_is_held_against_the_usual_just_before_it_and_the_middle_one_counts() {
        let mut goodput = Goodput::default();
        goodput.see(5, 10.0);
        assert_eq!(goodput.middle(), None, "there was nothing to hold it against");
        // Something else keeps the machine busy from the fourth flood on.
        for (times, answered) in [(1, 100.0), (5, 95.0), (1, 100.0), (5, 40.0), (1, 50.0), (5, 50.0)] {
            goodput.see(times, answered);
        }
        assert_eq!(goodput.middle(), Some(0.95));
        goodput.see(5, 25.0);
        assert_eq!(goodput.middle(), Some(0.5), "the lower of two");
    }
}
