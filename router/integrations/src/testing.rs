//! Test fixture: the adapters on top of an in-memory cluster.

use std::time::Duration;

use dnc_cluster::testing::{FakeCluster, clear_evaluation, listed_evaluation, number};
use dnc_core::catalog::access::{KeyId, Principal, Role};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::shard::command::ShardCommand;
use dnc_pipeline::{AuthMode, AuthSettings, Limits};
use dnc_proto::v1;

use super::*;

pub const LISTED: &str = "2015550100";
pub const CLEAR: &str = "2015550101";
pub const UNKNOWN: &str = "2015550199";
/// Generous, so that tests pass on a busy machine.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(30);

pub struct TestRouter {
    pub fake: FakeCluster,
    pub integrations: Integrations,
    pub ready: watch::Sender<bool>,
}

impl TestRouter {
    pub fn new(mode: AuthMode) -> Self {
        Self::with(mode, |_, _| {})
    }

    pub fn with(mode: AuthMode, adjust: impl FnOnce(&mut Settings, &mut Limits)) -> Self {
        let fake = FakeCluster::at_latest_level();
        fake.set_evaluation(number(LISTED), listed_evaluation("federal"));
        fake.set_evaluation(number(CLEAR), clear_evaluation("federal"));
        let mut settings = Settings {
            options: IntegrationOptions { timeout_ms: 30_000, ..IntegrationOptions::default() },
            resp: RespOptions::default(),
            listeners: Listeners::default(),
            needs_key: mode == AuthMode::Required,
            max_packed_numbers: 1_000,
        };
        let mut limits = Limits {
            deadline: TEST_TIMEOUT,
            max_in_flight: 64,
            max_request_memory: 96 << 20,
            max_connections: 8,
            max_bulk_grpc: settings.max_packed_numbers,
            max_bulk_rest: 1,
        };
        adjust(&mut settings, &mut limits);
        let (stop, ready) = (CancellationToken::new(), watch::Sender::new(true));
        let outputs = dnc_pipeline::testing::outputs();
        let services = Services {
            pipeline: Pipeline::new(fake.shared(), limits, AuthSettings { mode, ..Default::default() }, outputs),
            suppressions: Suppressions::new(fake.shared(), TEST_TIMEOUT),
            cluster: fake.shared(),
            ready: ready.subscribe(),
            stop,
        };
        Self { integrations: Integrations::new(services, settings), fake, ready }
    }

    /// Creates a key of the default tenant.
    pub async fn create_key(&self, role: Role) -> (String, KeyId) {
        let request = v1::CreateKeyRequest { name: "dialer".into(), role: role.to_string(), ..Default::default() };
        let keys = dnc_tenants::keys::ApiKeys::new(self.fake.shared());
        let created = keys.create(&Principal::admin("test"), DEFAULT_TENANT_ID, request).await.unwrap();
        (created.key.expose().to_owned(), created.record.id)
    }

    pub async fn revoke(&self, key: KeyId) {
        let keys = dnc_tenants::keys::ApiKeys::new(self.fake.shared());
        keys.revoke(&Principal::admin("test"), &key.to_string()).await.unwrap();
    }

    /// The numbers of all opt-outs that were sent to the shards.
    pub fn opt_outs(&self) -> Vec<String> {
        let number = |(_, command)| match command {
            ShardCommand::Suppress(addition) => Some(addition.number.to_string()),
            _ => None,
        };
        self.fake.written().into_iter().filter_map(number).collect()
    }
}
