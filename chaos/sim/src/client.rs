//! Simulated clients. Each one adds and removes opt-outs for its own subset of the numbers, and checks all numbers.

use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::{RegistryId, RequestId};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::{Origin, Removal, Suppression};
use dnc_core::shard::command::{Addition, ShardCommand, ShardRejection, ShardReply};
use openraft_rt::AsyncRuntime;
use rand::Rng;
use rand::seq::{IndexedRandom, IteratorRandom};
use tokio::time::sleep;

use crate::attempts;
use crate::config::ROUTERS;
use crate::net::{CallError, Endpoint, Handler};
use crate::note;
use crate::raft::SimRuntime;
use crate::router::{self, CHECK_PATH, CHECK_TIMEOUT, SimCheckResult, WRITE_PATH, WRITE_TIMEOUT};
use crate::world::{SimRng, World, now_ms};

/// The opt-out registry, which is the second registry of every cluster.
const INTERNAL_REGISTRY: RegistryId = RegistryId(2);
/// How much longer a client waits than the router's own deadline.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(200);

/// Sends requests to the routers from a client host.
pub struct RouterClient {
    endpoint: Endpoint,
    rng: SimRng,
}

/// Issues random checks and writes, and reports them to the model.
pub struct WorkloadClient {
    world: World,
    routers: RouterClient,
    name: String,
    numbers: Vec<PhoneNumber>,
    own_numbers: Vec<PhoneNumber>,
}

// === impl RouterClient ===

impl RouterClient {
    /// Opens a client on the current host, whose name is `name`.
    pub async fn open(world: &World, name: &str) -> anyhow::Result<RouterClient> {
        let boot = world.record_boot(name);
        let endpoint = Endpoint::open(name, boot, world.trace().clone()).await?;
        let listener = endpoint.clone();
        let reject_all: Handler = Arc::new(|_, _| Box::pin(async { Err("a client serves no requests".to_owned()) }));
        drop(SimRuntime::spawn(async move { listener.serve(reject_all).await }));
        Ok(RouterClient { endpoint, rng: world.rng(name, boot) })
    }

    /// The client's seeded random number generator.
    pub fn rng(&self) -> &SimRng {
        &self.rng
    }

    /// The client's network endpoint.
    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Sends a request to a random router.
    pub async fn call(&self, path: &str, body: Vec<u8>, timeout: Duration) -> Result<Vec<u8>, CallError> {
        let router = self.rng.draw(|rng| rng.random_range(1..=ROUTERS));
        self.endpoint.call(&router::host_name(router), path, body, timeout).await
    }

    /// Checks `numbers` without retrying. Returns `None` if the request fails.
    pub async fn check(&self, numbers: &[PhoneNumber]) -> Option<Vec<SimCheckResult>> {
        let response = self.call(CHECK_PATH, codec::encode(&numbers), CHECK_TIMEOUT + TIMEOUT_MARGIN).await.ok()?;
        codec::decode(&response).ok()
    }
}

// === impl WorkloadClient ===

impl WorkloadClient {
    /// Issues requests until all faults have healed, then finishes the request in flight.
    pub async fn run(world: World, ordinal: u32) -> anyhow::Result<()> {
        let _guard = world.register_client();
        let name = format!("c{ordinal}");
        let routers = RouterClient::open(&world, &name).await?;
        let numbers = world.model().numbers(world.config());
        let clients = world.config().clients;
        let own_numbers = numbers.iter().zip(0u32..).filter(|(_, i)| i % clients == ordinal % clients).map(|(n, _)| *n);
        let client =
            WorkloadClient { own_numbers: own_numbers.collect(), world: world.clone(), routers, name, numbers };
        while !world.is_healed() {
            match client.routers.rng.draw(|rng| rng.random_range(0..106)) {
                0..55 => client.check().await,
                55..80 => client.suppress().await,
                100.. => tokio::join!(client.reserve(), client.reserve()).0,
                _ => client.remove_suppression().await,
            }
            sleep(client.routers.rng.duration(Duration::from_millis(1), world.config().max_client_pause)).await;
        }
        Ok(())
    }

    async fn check(&self) {
        let numbers: Vec<PhoneNumber> = self.routers.rng.draw(|rng| {
            let count = rng.random_range(1..=self.numbers.len().min(8));
            self.numbers.iter().copied().choose_multiple(rng, count)
        });
        let start = self.world.model().check_started();
        let response = self.routers.check(&numbers).await;
        self.world.model().check_finished(&self.name, start, &numbers, response.as_deref());
    }

    async fn reserve(&self) {
        let request = attempts::request(self.routers.rng.draw(|rng| rng.random()), self.numbers[0], now_ms());
        let response =
            self.routers.call(attempts::RESERVE_PATH, codec::encode(&request), WRITE_TIMEOUT + TIMEOUT_MARGIN).await;
        if response.is_ok_and(|is_allowed| is_allowed == [1]) {
            self.world.invariants().observe_reservation(request.tenant);
        }
    }

    async fn suppress(&self) {
        let Some(number) = self.routers.rng.draw(|rng| self.own_numbers.choose(rng).copied()) else { return };
        let id = RequestId(self.routers.rng.draw(|rng| rng.random::<u128>()));
        let suppression = Suppression::new(id, DEFAULT_TENANT_ID, Origin::Consumer, now_ms());
        let command = ShardCommand::Suppress(Addition { number, registry: INTERNAL_REGISTRY, suppression });
        self.world.model().suppress_started(number, id);
        if let ShardReply::Suppressed { .. } = self.write(number, &command).await {
            self.world.model().suppress_acknowledged(&self.name, number, id);
        }
    }

    async fn remove_suppression(&self) {
        let suppressed = self.own_numbers.iter().filter(|number| self.world.model().active_entries(**number).is_some());
        let Some(number) = self.routers.rng.draw(|rng| suppressed.choose(rng).copied()) else { return };
        let entries: Vec<RequestId> = self.world.model().active_entries(number).into_iter().flatten().collect();
        let request = RequestId(self.routers.rng.draw(|rng| rng.random::<u128>()));
        let removal = Removal {
            request: Some(request),
            reason: String::new(),
            removed_by: self.name.clone(),
            removed_ms: now_ms(),
            undo: Default::default(),
            opted_in_ms: None,
        };
        let tenant = DEFAULT_TENANT_ID;
        let command = ShardCommand::Unsuppress {
            request,
            number,
            registry: INTERNAL_REGISTRY,
            tenant,
            entries: entries.clone(),
            removal,
        };
        self.world.model().removal_started(number, &entries);
        if let ShardReply::Unsuppressed { .. } = self.write(number, &command).await {
            self.world.model().removal_acknowledged(&self.name, number);
        }
    }

    /// Retries until the shard replies. Retries reuse the request ID, because an earlier attempt may have been applied.
    async fn write(&self, number: PhoneNumber, command: &ShardCommand) -> ShardReply {
        // Encoded separately, to reuse the codec that other crates have compiled for a command.
        let body = codec::encode(&(number, codec::encode(command)));
        loop {
            let response = self.routers.call(WRITE_PATH, body.clone(), WRITE_TIMEOUT + TIMEOUT_MARGIN).await;
            match response.map(|response| codec::decode::<ShardReply>(&response)) {
                Ok(Ok(ShardReply::Rejected(
                    rejection @ (ShardRejection::RequestReused | ShardRejection::EntryRemoved),
                ))) => {
                    self.world
                        .invariants()
                        .report_violation(format!("{}: a valid write was rejected: {rejection}", self.name));
                    return ShardReply::Done;
                }
                Ok(Ok(ShardReply::Rejected(rejection))) => {
                    note!(self.world.trace(), self.name, "a write was rejected: {rejection}");
                    return ShardReply::Done;
                }
                Ok(Ok(reply)) => return reply,
                Ok(Err(_)) | Err(_) => {}
            }
            sleep(self.routers.rng.duration(Duration::from_millis(10), Duration::from_millis(200))).await;
        }
    }
}
