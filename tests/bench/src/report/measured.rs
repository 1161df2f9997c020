//! From rounds to figures: medians, and what is compared with what.

use std::fmt::Write;

use serde::Serialize;

use super::thousands;
use crate::measure::{Rate, median};
use crate::rounds::Peer;
use crate::wire::Wire;

/// The rounds of one work.
pub struct Measured {
    work: &'static str,
    what: &'static str,
    ours: Series,
    /// Each that the cluster is compared with, by name.
    peers: Vec<(&'static str, Series)>,
}

/// The rounds of one system in one work.
#[derive(Default)]
struct Series {
    clear: Vec<Rate>,
    secured: Vec<Rate>,
}

/// One work against one other system; without one, of the cluster alone.
#[derive(Serialize)]
pub struct Row {
    pub work: &'static str,
    #[serde(skip)]
    pub what: &'static str,
    pub peer_name: Option<&'static str>,
    pub unit: &'static str,
    #[serde(flatten)]
    pub clear: Compared,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secured: Option<Compared>,
    /// What is left of the numbers a second once connections are secured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ours_secured_of_clear: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_secured_of_clear: Option<f64>,
}

/// Medians of the cluster, and of what it is compared with.
#[derive(Serialize)]
pub struct Compared {
    pub ours: f64,
    pub peer: Option<f64>,
    pub ratio: Option<f64>,
    pub ours_p50_us: f64,
    pub ours_p99_us: f64,
    pub peer_p50_us: Option<f64>,
    pub peer_p99_us: Option<f64>,
}

/// The median of the rounds' own ratios: within a round both were measured one after the other, on a machine as fast.
fn ratio(these: &[Rate], those: &[Rate]) -> f64 {
    median(these.iter().zip(those).map(|(this, that)| this.per_second / that.per_second))
}

// === impl Series ===

impl Series {
    fn of(&mut self, wire: Wire) -> &mut Vec<Rate> {
        match wire {
            Wire::Clear => &mut self.clear,
            Wire::Secured => &mut self.secured,
        }
    }

    fn secured_of_clear(&self) -> Option<f64> {
        (!self.secured.is_empty()).then(|| ratio(&self.secured, &self.clear))
    }

    fn last(&self) -> String {
        let shown = |rates: &[Rate]| rates.last().map(|rate| thousands(rate.per_second));
        let clear = shown(&self.clear).unwrap_or_else(|| "-".into());
        shown(&self.secured).map_or_else(|| clear.clone(), |secured| format!("{clear} (secured {secured})"))
    }
}

// === impl Measured ===

impl Measured {
    /// Nothing measured yet.
    pub fn new(work: &'static str, what: &'static str, peers: &[Peer]) -> Self {
        let peers = peers.iter().map(|peer| (peer.name, Series::default())).collect();
        Self { work, what, ours: Series::default(), peers }
    }

    /// Adds a round of the cluster, or else of one that it is compared with.
    pub fn add(&mut self, peer: Option<usize>, wire: Wire, rate: Rate) {
        let series = peer.map_or(&mut self.ours, |at| &mut self.peers[at].1);
        series.of(wire).push(rate);
    }

    /// The last round, in a line.
    pub fn last(&self) -> String {
        let mut text = format!("{} {}", self.work, self.ours.last());
        for (name, series) in &self.peers {
            write!(text, ", {name} {}", series.last()).expect("a string takes all");
        }
        text
    }

    /// Its figures.
    pub fn rows(&self) -> Vec<Row> {
        let row = |peer: Option<&(&'static str, Series)>| {
            let (peer_name, peer) = (peer.map(|(name, _)| *name), peer.map(|(_, series)| series));
            let secured = || Compared::of(&self.ours.secured, peer.map(|peer| &*peer.secured));
            Row {
                work: self.work,
                what: self.what,
                peer_name,
                unit: "numbers/s",
                clear: Compared::of(&self.ours.clear, peer.map(|peer| &*peer.clear)),
                secured: (!self.ours.secured.is_empty()).then(secured),
                ours_secured_of_clear: self.ours.secured_of_clear(),
                peer_secured_of_clear: peer.and_then(Series::secured_of_clear),
            }
        };
        let rows: Vec<Row> =
            self.peers.iter().filter(|(_, peer)| !peer.clear.is_empty()).map(|peer| row(Some(peer))).collect();
        if rows.is_empty() { vec![row(None)] } else { rows }
    }
}

// === impl Compared ===

impl Compared {
    fn of(ours: &[Rate], peer: Option<&[Rate]>) -> Self {
        let of = |rates: &[Rate], what: fn(&Rate) -> f64| median(rates.iter().map(what));
        let peer = peer.filter(|rates| !rates.is_empty());
        let all = of(ours, |rate| rate.per_second);
        let others = peer.map(|rates| of(rates, |rate| rate.per_second));
        Self {
            ours: all,
            peer: others,
            ratio: peer.map(|rates| ratio(ours, rates)),
            ours_p50_us: of(ours, |rate| rate.p50_us),
            ours_p99_us: of(ours, |rate| rate.p99_us),
            peer_p50_us: peer.map(|rates| of(rates, |rate| rate.p50_us)),
            peer_p99_us: peer.map(|rates| of(rates, |rate| rate.p99_us)),
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// A work that was measured against another system in three rounds, of which these are the numbers a second.
    pub fn measured(ours: [&[f64]; 2], other: [&[f64]; 2]) -> Measured {
        let mut measured = Measured { work: "w", what: "what", ours: Series::default(), peers: Vec::new() };
        measured.peers.push(("other", Series::default()));
        for (peer, rounds) in [(None, ours), (Some(0), other)] {
            for (wire, rates) in [Wire::Clear, Wire::Secured].into_iter().zip(rounds) {
                let rates = rates.iter().map(|rate| Rate { per_second: *rate, all: 0, p50_us: 1.0, p99_us: 2.0 });
                rates.for_each(|rate| measured.add(peer, wire, rate));
            }
        }
        measured
    }

    #[test]
    fn figures_are_medians_and_ratios_go_by_rounds() {
        let rows = measured([&[30.0, 10.0, 20.0], &[]], [&[10.0, 2.0, 15.0], &[]]).rows();
        let clear = &rows[0].clear;
        assert_eq!((clear.ours, clear.peer, clear.ratio), (20.0, Some(10.0), Some(3.0)));
        assert!(rows[0].secured.is_none() && rows[0].ours_secured_of_clear.is_none());
        assert_eq!(measured([&[30.0], &[]], [&[], &[]]).rows()[0].clear.ratio, None);
    }

    #[test]
    fn what_securing_costs_is_told_by_rounds_since_the_machine_changes_between_them() {
        // Twice as fast in the second round, and half as fast in the third.
        let rows = measured([&[10.0, 20.0, 5.0], &[8.0, 16.0, 4.0]], [&[10.0, 20.0, 5.0], &[5.0, 10.0, 2.5]]).rows();
        assert_eq!((rows[0].ours_secured_of_clear, rows[0].peer_secured_of_clear), (Some(0.8), Some(0.5)));
        assert_eq!(rows[0].secured.as_ref().and_then(|secured| secured.ratio), Some(1.6));
    }
}
