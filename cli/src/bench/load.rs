//! Runs a load test: opens the connections, spawns the workers, warms up and measures.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use dnc_client::CaFile;
use dnc_commands::connection::Connection;
use dnc_core::generate::Random;
use dnc_load::{CheckMethod, Client, Credentials, Query, Tally, Window};
use tokio::task::JoinSet;

use super::population::Population;
use super::report::Report;
use super::{LoadArgs, Mode};

/// Picks random numbers for one worker.
struct QuerySource {
    population: Arc<Population>,
    random: Random,
    hit_ratio: f64,
}

/// Runs the load test to completion.
pub async fn run(load: &LoadArgs) -> Result<Report> {
    let population = Arc::new(load.population.population()?);
    // One worker keeps a stream's window full. The other modes need one worker per in-flight request.
    let (request_mode, workers_per_connection) = match load.mode {
        Mode::Unary => (CheckMethod::Unary, load.in_flight),
        Mode::Bulk => (CheckMethod::Bulk(load.bulk_size), load.in_flight),
        Mode::Packed => (CheckMethod::Packed(load.bulk_size), load.in_flight),
        Mode::Stream => (CheckMethod::Stream(load.in_flight), 1),
    };
    let connection = Connection::from_args(&load.caller)?;
    let client_config = Credentials {
        ca: connection.ca.as_ref().map(CaFile::new),
        key: connection.api_key()?.map(|key| key.expose().to_owned()),
        tenant: connection.tenant.clone(),
    };
    let mut clients = Vec::with_capacity(load.connections);
    for router in connection.routers.iter().cycle().take(load.connections) {
        let client =
            Client::connect(router, &client_config, request_mode, Duration::from_millis(load.deadline_ms)).await;
        let client =
            client.map_err(|status| anyhow!("failed to connect to the router at {router}: {}", status.message()))?;
        clients.push(client);
    }
    let window = Window::after(Duration::from_secs(load.warmup_seconds), Duration::from_secs(load.seconds));
    let mut workers = JoinSet::new();
    for client in clients {
        for _ in 0..workers_per_connection {
            let random = Random::for_worker(load.population.seed, workers.len() as u64);
            let mut source = QuerySource { population: Arc::clone(&population), random, hit_ratio: load.hit_ratio };
            workers.spawn(client.clone().run(move || source.next_query(), window));
        }
    }
    let mut total = Tally::new(window);
    while let Some(tally) = workers.join_next().await {
        total.merge(tally.context("a benchmark worker stopped unexpectedly")?);
    }
    Ok(Report::new(load, connection.routers, total))
}

// === impl QuerySource ===

impl QuerySource {
    /// Picks the next number to check. It is listed with probability `hit_ratio`.
    fn next_query(&mut self) -> Query {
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
    fn queries_match_hit_ratio() {
        let population = Arc::new(Population::new(1, vec![201], 1_000).unwrap());
        let mut source = QuerySource { population, random: Random::new(1), hit_ratio: 0.5 };
        let hits = (0..10_000).filter(|_| source.next_query().listed).count();
        assert!((4_800..5_200).contains(&hits), "{hits}");
    }
}
