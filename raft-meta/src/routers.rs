//! Tracks the routers that watch the catalog on this voter, and their releases (software versions, `runs` in the
//! protobuf messages). Routers are not in the catalog, but the cluster's feature level must wait for their upgrade.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::release::Release;
use dnc_meta_client::release_to_proto;
use dnc_proto::internal as wire;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A router is forgotten after this long without an open watch.
const ROUTER_TTL: Duration = Duration::from_secs(300);
/// The same for a router that did not announce its shutdown, so that operators learn of it.
const SILENT_ROUTER_TTL: Duration = Duration::from_secs(24 * 3_600);
/// A voter that missed a router's announcement notices the end of its watch up to this much later.
const ANNOUNCEMENT_LEAD_MS: u32 = 30_000;
const MAX_ROUTERS: usize = 4_096;
const MAX_ADDRESS_LEN: usize = 300;

/// The routers that watch this voter, or did so recently.
#[derive(Default)]
pub(crate) struct RouterTracker {
    /// Keyed by the router's gRPC address.
    entries: Mutex<BTreeMap<String, RouterEntry>>,
}

struct RouterEntry {
    /// The release reported by each open watch, by watch ID.
    watches: BTreeMap<u64, Release>,
    /// The number of watches opened so far, which is also the latest watch ID.
    watch_count: u64,
    /// The release reported by the most recently closed watch.
    last_release: Release,
    /// The router's clock offset when it opened its latest watch.
    clock_offset_ms: i64,
    /// The router's certificate expiry when it opened its latest watch, in Unix milliseconds.
    certificate_expires_ms: u64,
    /// When the router was last connected.
    last_seen: Instant,
    is_expected: bool,
}

/// Keeps a router registered as connected until dropped.
pub(crate) struct RouterGuard {
    routers: Arc<RouterTracker>,
    address: String,
    watch_id: u64,
}

// === impl RouterTracker ===

impl RouterTracker {
    /// Registers a router's new watch. `peer` is the connection's remote address. Returns `None` if the address is too
    /// long or the table is full.
    pub(crate) fn register(self: &Arc<Self>, router: wire::Router, peer: Option<SocketAddr>) -> Option<RouterGuard> {
        let address = effective_address(&router.address, peer.map(|peer| peer.ip()));
        let mut entries = self.entries.lock();
        let is_full = entries.len() >= MAX_ROUTERS;
        entries.retain(|_, entry| !(entry.is_expired() || (is_full && entry.is_gone_for(ROUTER_TTL))));
        if address.len() > MAX_ADDRESS_LEN || entries.len() >= MAX_ROUTERS && !entries.contains_key(&address) {
            return None;
        }
        let release = release_from_proto(router.runs);
        let now = Instant::now();
        let new = || RouterEntry {
            watches: BTreeMap::new(),
            watch_count: 0,
            last_release: release.clone(),
            clock_offset_ms: 0,
            certificate_expires_ms: 0,
            last_seen: now,
            is_expected: false,
        };
        let entry = entries.entry(address.clone()).or_insert_with(new);
        entry.watch_count += 1;
        entry.is_expected = router.is_expected;
        entry.clock_offset_ms = router.clock_off_ms;
        entry.certificate_expires_ms = router.certificate_ends_ms;
        let watch_id = entry.watch_count;
        entry.watches.insert(watch_id, release);
        Some(RouterGuard { routers: Arc::clone(self), address, watch_id })
    }

    /// Lists all routers that have not expired.
    pub(crate) fn to_proto(&self) -> Vec<wire::Router> {
        let mut entries = self.entries.lock();
        entries.retain(|_, entry| !entry.is_expired());
        let router = |(address, entry): (&String, &RouterEntry)| wire::Router {
            address: address.clone(),
            runs: Some(release_to_proto(entry.release())),
            ago_ms: if entry.watches.is_empty() {
                u32::try_from(entry.last_seen.elapsed().as_millis()).unwrap_or(u32::MAX)
            } else {
                0
            },
            clock_off_ms: entry.clock_offset_ms,
            certificate_ends_ms: entry.certificate_expires_ms,
            is_expected: entry.is_expected,
        };
        entries.iter().map(router).collect()
    }
}

impl RouterEntry {
    fn is_expired(&self) -> bool {
        self.is_gone_for(if self.is_expected { SILENT_ROUTER_TTL } else { ROUTER_TTL })
    }

    fn is_gone_for(&self, time: Duration) -> bool {
        self.watches.is_empty() && self.last_seen.elapsed() > time
    }

    /// If several routers claim one address, returns the oldest release.
    fn release(&self) -> &Release {
        self.watches.values().min_by_key(|release| release.level).unwrap_or(&self.last_release)
    }
}

// === impl RouterGuard ===

impl Drop for RouterGuard {
    fn drop(&mut self) {
        if let Some(entry) = self.routers.entries.lock().get_mut(&self.address) {
            if let Some(release) = entry.watches.remove(&self.watch_id) {
                entry.last_release = release;
            }
            entry.last_seen = Instant::now();
        }
    }
}

/// Whether a router may still be running, so that the feature level must wait for it.
pub(crate) fn is_recent(router: &wire::Router) -> bool {
    Duration::from_millis(router.ago_ms.into()) <= ROUTER_TTL
}

/// Merges several voters' router lists. Routers switch voters, so the most recent report of each router wins.
pub(crate) fn merge(reports: impl IntoIterator<Item = wire::Router>) -> Vec<wire::Router> {
    let mut merged: BTreeMap<String, wire::Router> = BTreeMap::new();
    let key = |router: &wire::Router| {
        let is_silent = router.is_expected && router.ago_ms > 0;
        let ago_ms = router.ago_ms.saturating_add(if is_silent { ANNOUNCEMENT_LEAD_MS } else { 0 });
        (ago_ms, router.runs.as_ref().map_or(0, |release| release.level))
    };
    for router in reports {
        match merged.get(&router.address) {
            Some(entry) if key(entry) <= key(&router) => {}
            _ => {
                merged.insert(router.address.clone(), router);
            }
        }
    }
    merged.into_values().collect()
}

/// Converts a protobuf release. A peer that reports none runs release 0.1.
pub(crate) fn release_from_proto(proto: Option<wire::Release>) -> Release {
    proto.map_or_else(Release::default, |proto| Release { version: proto.version, level: proto.level })
}

/// Replaces a wildcard or loopback listen IP with the IP that the router connects from.
fn effective_address(address: &str, peer: Option<IpAddr>) -> String {
    match (address.parse::<SocketAddr>(), peer) {
        (Ok(listen_address), Some(peer))
            if listen_address.ip().is_unspecified() || listen_address.ip().is_loopback() =>
        {
            SocketAddr::new(peer, listen_address.port()).to_string()
        }
        _ => address.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn router(address: &str, level: u32, ago_ms: u32) -> wire::Router {
        let release = Some(wire::Release { version: String::new(), level });
        wire::Router { address: address.into(), runs: release, ago_ms, ..wire::Router::default() }
    }

    fn levels(routers: &[wire::Router]) -> Vec<(&str, u32)> {
        routers.iter().map(|router| (router.address.as_str(), router.runs.as_ref().expect("a release").level)).collect()
    }

    #[test]
    fn router_is_kept_until_ttl_and_updated_on_reconnect() {
        let routers = Arc::new(RouterTracker::default());
        let peer = Some("10.0.0.9:4711".parse().expect("an address"));
        let before = routers.register(router("0.0.0.0:7400", 0, 0), peer).expect("the router should register");
        assert_eq!(levels(&routers.to_proto()), [("10.0.0.9:7400", 0)]);
        drop(before);
        let advance_time = |time| routers.entries.lock().values_mut().for_each(|entry| entry.last_seen -= time);
        advance_time(ROUTER_TTL / 2);
        assert!((150_000..160_000).contains(&routers.to_proto()[0].ago_ms));
        let after = routers.register(router("0.0.0.0:7400", 1, 0), peer).expect("the router should register");
        assert_eq!(levels(&routers.to_proto()), [("10.0.0.9:7400", 1)]);
        drop(after);
        advance_time(ROUTER_TTL * 2);
        assert!(routers.to_proto().is_empty());
    }

    #[test]
    fn oldest_connected_release_wins_at_shared_address() {
        let routers = Arc::new(RouterTracker::default());
        let old = routers.register(router("a:1", 0, 0), None).expect("the router should register");
        let _new = routers.register(router("a:1", 1, 0), None).expect("the router should register");
        assert_eq!(levels(&routers.to_proto()), [("a:1", 0)]);
        drop(old);
        assert_eq!(levels(&routers.to_proto()), [("a:1", 1)]);
    }

    #[test]
    fn router_that_did_not_announce_its_shutdown_is_remembered() {
        let routers = Arc::new(RouterTracker::default());
        let running = |address| wire::Router { is_expected: true, ..router(address, 1, 0) };
        for report in [running("killed:1"), running("stopped:1"), router("stopped:1", 1, 0)] {
            drop(routers.register(report, None));
        }
        routers.entries.lock().values_mut().for_each(|entry| entry.last_seen -= ROUTER_TTL + Duration::from_secs(1));
        let remembered = routers.to_proto();
        assert_eq!(levels(&remembered), [("killed:1", 1)]);
        assert!(!is_recent(&remembered[0]));
    }

    #[test]
    fn loopback_routers_are_distinguished_by_peer_ip() {
        let routers = Arc::new(RouterTracker::default());
        let _open = ["10.0.0.8:1", "10.0.0.9:1"].map(|peer| {
            let peer = Some(peer.parse().expect("an address"));
            routers.register(router("127.0.0.1:7400", 1, 0), peer).expect("the router should register")
        });
        assert_eq!(levels(&routers.to_proto()), [("10.0.0.8:7400", 1), ("10.0.0.9:7400", 1)]);
    }

    #[test]
    fn merge_prefers_most_recent_report() {
        let reported = [router("a:1", 0, 900), router("a:1", 1, 0), router("b:1", 1, 0), router("b:1", 0, 0)];
        assert_eq!(levels(&merge(reported)), [("a:1", 1), ("b:1", 0)], "the older release should win a tie");
    }
}
