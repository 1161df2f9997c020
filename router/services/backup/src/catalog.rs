//! The part of the catalog (cluster metadata) that a backup stores.
//!
//! A restore brings back tenants, registries with their active version, rules and API keys. Nodes, the shard map and
//! rebalance plans are specific to a cluster and are left out. The metadata of inactive versions is stored only as
//! evidence.

use std::collections::BTreeMap;

use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::access::KeyRecord;
use dnc_core::catalog::access::users::{TokenRecord, User};
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::{Catalog, LastIds, RestorePart};
use dnc_core::registry::rule::Rule;
use dnc_core::registry::{Registry, SyncState};
use serde::{Deserialize, Serialize};

use super::lines::NameMap;

/// The name of the catalog file in a backup.
pub const CATALOG_FILE: &str = "catalog.json";

/// The catalog data that is stored in a backup or in the change log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CatalogBackup {
    pub tenants: Vec<Tenant>,
    /// All registries, with the metadata of their versions. List provider credentials are encrypted.
    pub registries: Vec<Registry>,
    pub rules: Vec<Rule>,
    /// The ID counters: the most recently assigned IDs.
    #[serde(rename = "next")]
    pub last_ids: LastIds,
    /// Whether shards were recovered, and the change log had not been replayed on them yet.
    #[serde(default, skip_serializing_if = "dnc_core::codec::is_default")]
    pub awaits_replay: bool,
    /// The API keys. `None` below feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<ApiKeyBackup>,
    /// If the cluster had an unconfirmed restore or recovery: the time after which it may lack changes, in
    /// milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete_after_ms: Option<u64>,
    /// The ID of each cluster that this one replaces, and how many of its logged changes this one has.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub merged_changes: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<dnc_core::registry::SealedKey>,
}

/// The hashes of API keys, never the keys themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiKeyBackup {
    /// The HMAC secrets that the API keys were hashed with, newest first.
    pub hmac_keys: Vec<[u8; 32]>,
    /// The hash and metadata of each API key.
    pub records: Vec<KeyRecord>,
    /// Without their sessions and links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<User>,
}

impl ApiKeyBackup {
    /// Applies the revocations and rotations recorded in `later`. Keys that exist only in `later` are not added.
    pub fn apply_revocations(&mut self, later: &ApiKeyBackup) {
        // A user who has since moved to another tenant is dropped, because that tenant may not exist yet.
        let later_users: BTreeMap<_, _> = later.users.iter().map(|user| ((&user.name, user.tenant), user)).collect();
        self.users = self
            .users
            .iter()
            .filter_map(|user| later_users.get(&(&user.name, user.tenant)).copied().cloned())
            .collect();
        let later: BTreeMap<_, _> = later.records.iter().map(|key| (key.id, key)).collect();
        // Only expired or revoked keys are ever deleted, so drop a key that `later` lacks.
        self.records = self.records.iter().filter_map(|key| later.get(&key.id).copied().cloned()).collect();
    }
}

// === impl CatalogBackup ===

impl CatalogBackup {
    /// Copies the backed-up data from `catalog`.
    pub fn from_catalog(catalog: &Catalog) -> Self {
        let keys = || ApiKeyBackup {
            hmac_keys: hmac_keys(catalog),
            users: catalog.keys.users.values().map(|user| without_tokens(user)).collect(),
            records: catalog.keys.all.values().map(|key| key.as_ref().clone()).collect(),
        };
        let unconfirmed = catalog.restored.as_ref().filter(|restored| restored.unconfirmed);
        let restored_through_ms = unconfirmed.and_then(|restored| Some(restored.details.as_ref()?.complete_through_ms));
        let recovered_through_ms =
            catalog.recoveries.unconfirmed.as_ref().and_then(|recovery| recovery.complete_through_ms);
        let merged = |id: u128| Some((format!("{id:032x}"), *catalog.predecessors.merged_changes.get(&id)?));
        Self {
            merged_changes: catalog.watched_predecessors().into_iter().filter_map(merged).collect(),
            keys: (catalog.level >= LEVEL_5).then(keys),
            awaits_replay: catalog.recoveries.awaiting_replay().is_some(),
            incomplete_after_ms: restored_through_ms.into_iter().chain(recovered_through_ms).min(),
            tenants: catalog.tenants.values().map(|tenant| tenant.as_ref().clone()).collect(),
            registries: catalog.registries.values().cloned().collect(),
            rules: catalog.rules.values().map(|rule| rule.as_ref().clone()).collect(),
            last_ids: catalog.last_ids,
            alerts: catalog.alerts.clone(),
        }
    }

    /// Like [`Self::from_catalog`], but with only the registry state that a restore needs.
    pub fn restorable(catalog: &Catalog) -> Self {
        let saved = Self::from_catalog(catalog);
        Self { registries: saved.registries.iter().map(with_active_version_only).collect(), ..saved }
    }

    /// Returns the mapping between the IDs and names of the tenants and registries.
    pub fn names(&self) -> NameMap {
        NameMap::new(
            self.tenants.iter().map(|tenant| (tenant.id, tenant.name.clone())).collect(),
            self.registries.iter().map(|registry| (registry.id, registry.name.clone())).collect(),
        )
    }

    /// Splits the data into the parts that a restore stages in the new catalog, in order.
    pub fn restore_parts(&self) -> impl Iterator<Item = RestorePart> + '_ {
        let tenants = self.tenants.iter().cloned().map(RestorePart::Tenant);
        let (internal, lists): (Vec<_>, Vec<_>) =
            self.registries.iter().partition(|registry| registry.kind.is_internal());
        // Internal registries go first, because opt-outs are accepted again as soon as their registry is staged.
        let registries = internal
            .into_iter()
            .chain(lists)
            .map(|registry| RestorePart::Registry(Box::new(with_active_version_only(registry))));
        let rules = self.rules.iter().cloned().map(RestorePart::Rule);
        registries.chain(tenants).chain(rules)
    }
}

/// The secrets of a catalog's API keys. Without keys there is no reason to store them.
pub fn hmac_keys(catalog: &Catalog) -> Vec<[u8; 32]> {
    let all = catalog.hmac_key().into_iter().chain(catalog.keys.inherited_secrets.iter().copied());
    all.filter(|_| !catalog.keys.all.is_empty()).collect()
}

/// Removes a registry's list, and makes any scheduled sync due now. The numbers that the list covered are UNKNOWN until
/// it is imported again.
pub fn remove_list(registry: &mut Registry) {
    *registry = Registry { active: None, versions: BTreeMap::new(), ..with_active_version_only(registry) };
    registry.sync.next_ms = registry.sync.next_ms.map(|_| 0);
}

/// Returns a copy of `registry` with only its active version, which no longer depends on any ancestor version.
fn with_active_version_only(registry: &Registry) -> Registry {
    let mut registry = registry.clone();
    // The registry must still cover the area codes that only the dropped versions covered.
    registry.discarded_coverage = registry.ever_covered();
    registry.versions.retain(|id, _| Some(*id) == registry.active);
    registry.versions.values_mut().for_each(|version| version.ancestry.clear());
    let sync =
        SyncState { lease: None, revisions: Default::default(), expiry: None, ..std::mem::take(&mut registry.sync) };
    Registry { previous: None, preloading: None, sync, ..registry }
}

/// A link or session may end after the backup. An invited user keeps an expired link, and so does not look disabled.
fn without_tokens(user: &User) -> User {
    let link = user.link.filter(|_| user.password.is_none()).map(|_| TokenRecord::new("", 0));
    User { link, sessions: Vec::new(), ..user.clone() }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
    use dnc_core::catalog::tenant::{ListTerms, RequiredCoverage, Subscriptions};
    use dnc_core::catalog::testing::{CatalogBuilder, SINGLE_NODE_CONFIG, apply_ok, bootstrapped};
    use dnc_core::catalog::{BootstrapConfig, Change, Decision, NewRegistry, RestoreRecord};
    use dnc_core::number::area::{Area, AreaSet};
    use dnc_core::registry::rule::Pattern;
    use dnc_core::registry::{
        ContentSummary, Coverage, FetchSettings, ImportReport, RegistryKind, Schedule, SealedKey, Settings, SourceFile,
        SyncLease, SyncOutcome, SyncRecord, SyncTrigger,
    };
    use jiff::civil::date;

    use super::*;

    /// Builds a catalog with every kind of content.
    fn populated_catalog() -> Catalog {
        let mut catalog = bootstrapped();
        let key = SealedKey { nonce: [9; 12], ciphertext: vec![1, 2, 255] };
        let fetch = FetchSettings { url: "s3://lists/x".into(), lookup_url: String::new(), key: Some(key) };
        let schedule = Some(Schedule { cron: "0 3 * * *".into(), time_zone: "UTC".into() });
        let settings = Settings { fetch: Some(fetch), schedule, ..Settings::default() };
        let new = NewRegistry { settings, ..NewRegistry::named("federal", RegistryKind::Federal) };
        apply_ok(&mut catalog, Change::CreateRegistry(new));
        let registry = catalog.registry_named("federal").expect("registry should exist").id;
        let area: Area = "201".parse().expect("an area");
        for import_id in [u128::MAX, 7] {
            let from = catalog.active(registry);
            let decision = apply_ok(&mut catalog, Change::BeginVersion { registry, import_id, now_ms: 5 });
            let Decision::Version { id: version, .. } = decision else { panic!("{decision:?}") };
            let source = SourceFile {
                list_date: date(2026, 11, 9),
                file: "a.txt".into(),
                sha256: [255; 32],
                numbers: 5,
                last_change: None,
            };
            let content = ContentSummary {
                coverage: Coverage::Areas(BTreeMap::from([(area, source)])),
                numbers: 5,
                by_area: BTreeMap::from([(area, 5)]),
                checksum: u64::MAX,
                additions: Default::default(),
                unconfirmed: BTreeSet::new(),
                report: ImportReport::default(),
            };
            apply_ok(&mut catalog, Change::SealVersion { registry, version, content });
            apply_ok(&mut catalog, Change::Activate { registry, version, from, now_ms: 6 });
        }
        let record = SyncRecord {
            sync: u128::MAX - 1,
            trigger: SyncTrigger::Import,
            started_ms: 1,
            completed_ms: 2,
            outcome: SyncOutcome::Done,
            version: catalog.active(registry),
            added: 5,
            removed: 0,
            unchanged: 0,
            message: String::new(),
        };
        apply_ok(&mut catalog, Change::EndSync { registry, record, next_ms: Some(9) });
        let lease = SyncLease { sync: 3, router: "r".into(), started_ms: 1, expires_ms: 5 };
        apply_ok(&mut catalog, Change::LeaseSync { registry, lease });
        let areas = BTreeMap::from([(registry, AreaSet::Only(BTreeSet::from([area])))]);
        let terms = ListTerms { subscriptions: Subscriptions::Only(areas), requires: RequiredCoverage::default() };
        apply_ok(&mut catalog, Change::CreateTenant { name: "acme".into(), terms });
        for (id, (kind, text)) in (1u128..).zip([("area_code", "201"), ("prefix", "201555"), ("regex", r"^\+1201")]) {
            let rule = Rule {
                id: RequestId(u128::MAX - id),
                tenant: (id > 1).then_some(TenantId(2)),
                pattern: Pattern::parse(kind, text).expect("a pattern"),
                description: "d".into(),
                author: "a".into(),
                created_ms: 3,
            };
            apply_ok(&mut catalog, Change::AddRule(rule));
        }
        catalog
    }

    #[test]
    fn catalog_round_trips_through_json() {
        let saved = CatalogBackup::from_catalog(&populated_catalog());
        let text = serde_json::to_vec(&saved).expect("JSON");
        assert_eq!(serde_json::from_slice::<CatalogBackup>(&text).expect("valid JSON"), saved);
    }

    #[test]
    fn new_cluster_restores_only_the_active_version() {
        let old = populated_catalog();
        let saved = CatalogBackup::from_catalog(&old);
        let mut new = CatalogBuilder::new(BootstrapConfig { cluster: 2, shards: 5, ..SINGLE_NODE_CONFIG }).build();
        let backup = RequestId(5);
        apply_ok(&mut new, Change::BeginRestore { backup });
        for part in saved.restore_parts() {
            apply_ok(&mut new, Change::RestorePart { backup, part });
        }
        let restored = RestoreRecord {
            backup,
            cluster: 1,
            revision: old.revision,
            last_ids: saved.last_ids,
            at_ms: 7,
            unconfirmed: false,
            details: None,
        };
        apply_ok(&mut new, Change::FinishRestore(restored));
        assert_eq!((&new.tenants, &new.rules), (&old.tenants, &old.rules));
        let (before, after) = (&old.registries[&RegistryId(1)], &new.registries[&RegistryId(1)]);
        assert_eq!(after.active_version(), before.active_version());
        assert_eq!((&after.settings, &after.sync.history), (&before.settings, &before.sync.history));
        assert_eq!((after.versions.len(), after.sync.lease.is_none()), (1, true));
    }
}
