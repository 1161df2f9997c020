//! Runs a load test: opens the connections, spawns the workers, warms up and measures.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use dnc_client::CaFile;
use dnc_commands::connection::ConnectionSettings;
use dnc_core::number::generate::Random;
use dnc_load::{CheckMethod, Client, Credentials, Query, Tally, Window};
use tokio::task::JoinSet;

use super::population::Population;
use super::report::Report;
use super::{LoadArgs, RequestMode};

/// Picks random numbers for one worker.
struct QuerySource {
    population: Arc<Population>,
    rng: Random,
    hit_ratio: f64,
}

/// Runs the load test to completion.
pub async fn run(args: &LoadArgs) -> Result<Report> {
    let population = Arc::new(args.population.population()?);
    // One worker keeps a stream's window full. The other modes need one worker per in-flight request.
    let (check_method, workers_per_connection) = match args.mode {
        RequestMode::Unary => (CheckMethod::Unary, args.in_flight),
        RequestMode::Bulk => (CheckMethod::Bulk(args.bulk_size), args.in_flight),
        RequestMode::Packed => (CheckMethod::Packed(args.bulk_size), args.in_flight),
        RequestMode::Stream => (CheckMethod::Stream(args.in_flight), 1),
    };
    let connection = ConnectionSettings::from_args(&args.client)?;
    let credentials = Credentials {
        ca: connection.ca.as_ref().map(CaFile::new),
        key: connection.api_key()?.map(|key| key.expose().to_owned()),
        tenant: connection.tenant.clone(),
    };
    let mut clients = Vec::with_capacity(args.connections);
    for router in connection.routers.iter().cycle().take(args.connections) {
        let client = Client::connect(router, &credentials, check_method, Duration::from_millis(args.deadline_ms)).await;
        let client =
            client.map_err(|status| anyhow!("failed to connect to the router at {router}: {}", status.message()))?;
        clients.push(client);
    }
    let window = Window::after(Duration::from_secs(args.warmup_seconds), Duration::from_secs(args.seconds));
    let mut workers = JoinSet::new();
    for client in clients {
        for _ in 0..workers_per_connection {
            let rng = Random::for_worker(args.population.seed, workers.len() as u64);
            let mut source = QuerySource { population: Arc::clone(&population), rng, hit_ratio: args.hit_ratio };
            workers.spawn(client.clone().run(move || source.next_query(), window));
        }
    }
    let mut total = Tally::new(window);
    while let Some(tally) = workers.join_next().await {
        total.merge(tally.context("a benchmark worker stopped unexpectedly")?);
    }
    Ok(Report::new(args, connection.routers, total))
}

// === impl QuerySource ===

impl QuerySource {
    /// Picks the next number to check. It is listed with probability `hit_ratio`.
    fn next_query(&mut self) -> Query {
        match self.rng.chance(self.hit_ratio) {
            true => self.population.random_listed(&mut self.rng),
            false => self.population.random_unlisted(&mut self.rng),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_match_hit_ratio() {
        let population = Arc::new(Population::new(1, vec![201], 1_000).unwrap());
        let mut source = QuerySource { population, rng: Random::new(1), hit_ratio: 0.5 };
        let hits = (0..10_000).filter(|_| source.next_query().listed).count();
        assert!((4_800..5_200).contains(&hits), "{hits}");
    }
}
