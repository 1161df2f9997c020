//! Drives the load: connections, workers, warm-up, measurement.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use dnc_client::CaFile;
use dnc_commands::connection::Connection;
use dnc_core::generate::Random;
use dnc_load::{Caller, Client, Query, Tally, Way, Window};
use tokio::task::JoinSet;

use super::population::Population;
use super::report::Report;
use super::{Load, Mode};

/// Draws numbers for one worker.
struct Source {
    population: Arc<Population>,
    random: Random,
    hit_ratio: f64,
}

/// Runs the load to its end.
pub async fn run(load: &Load) -> Result<Report> {
    let population = Arc::new(load.population.population()?);
    // A stream keeps its window full by itself; requests need a worker for each that is under way.
    let (way, each) = match load.mode {
        Mode::Unary => (Way::Unary, load.in_flight),
        Mode::Bulk => (Way::Bulk(load.bulk_size), load.in_flight),
        Mode::Packed => (Way::Packed(load.bulk_size), load.in_flight),
        Mode::Stream => (Way::Stream(load.in_flight), 1),
    };
    let connection = Connection::of(&load.caller)?;
    let caller = Caller {
        ca: connection.ca.as_ref().map(CaFile::new),
        key: connection.api_key()?.map(|key| key.expose().to_owned()),
        tenant: connection.tenant.clone(),
    };
    let mut clients = Vec::with_capacity(load.connections);
    for router in connection.routers.iter().cycle().take(load.connections) {
        let client = Client::connect(router, &caller, way, Duration::from_millis(load.deadline_ms)).await;
        let client =
            client.map_err(|status| anyhow!("failed to connect to the router at {router}: {}", status.message()))?;
        clients.push(client);
    }
    let window = Window::after(Duration::from_secs(load.warmup_seconds), Duration::from_secs(load.seconds));
    let mut workers = JoinSet::new();
    for client in clients {
        for _ in 0..each {
            let random = Random::for_worker(load.population.seed, workers.len() as u64);
            let mut source = Source { population: Arc::clone(&population), random, hit_ratio: load.hit_ratio };
            workers.spawn(client.clone().ask(move || source.draw(), window));
        }
    }
    let mut sum = Tally::new(window);
    while let Some(tally) = workers.join_next().await {
        sum.add(tally.context("a benchmark worker stopped unexpectedly")?);
    }
    Ok(Report::new(load, connection.routers, sum))
}

// === impl Source ===

impl Source {
    /// The next number to ask about.
    fn draw(&mut self) -> Query {
        match self.random.chance(self.hit_ratio) {
            true => self.population.hit(&mut self.random),
            false => self.population.miss(&mut self.random),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_hits_is_what_was_asked_for() {
        let population = Arc::new(Population::new(1, vec![201], 1_000).unwrap());
        let mut source = Source { population, random: Random::new(1), hit_ratio: 0.5 };
        let hits = (0..10_000).filter(|_| source.draw().listed).count();
        assert!((4_800..5_200).contains(&hits), "{hits}");
    }
}
