//! The limit on open connections.
//!
//! A connection's owner is unknown until its first request. So where keys are required, a router at its connection
//! limit makes room for a new one: it closes the oldest one that never authenticated, or else the oldest one of a
//! tenant that has more than half of the connections.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::Arc;

use dnc_cluster::shares::Account;
use dnc_core::catalog::Catalog;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::count_rejection;
use crate::PeerState;

/// The open connections of all listeners.
pub struct Connections {
    limit: usize,
    requires_auth: bool,
    open: Mutex<OpenConnections>,
}

#[derive(Default)]
struct OpenConnections {
    last_id: u64,
    by_age: BTreeMap<u64, (Arc<PeerState>, CancellationToken)>,
}

/// An open connection's slot. Dropping it frees the slot.
pub struct ConnectionSlot {
    connections: Arc<Connections>,
    id: u64,
    /// The client's state, shared by the requests on this connection.
    pub peer: Arc<PeerState>,
    /// Canceled when the connection must be closed to make room.
    pub evicted: CancellationToken,
}

impl Connections {
    pub fn new(limit: usize, requires_auth: bool) -> Arc<Self> {
        Arc::new(Self { limit, requires_auth, open: Mutex::default() })
    }

    pub fn is_anonymous(&self, peer: &PeerState) -> bool {
        self.requires_auth && peer.owner().is_none()
    }

    pub fn admit(self: &Arc<Self>, address: Option<SocketAddr>, catalog: &Catalog) -> Option<ConnectionSlot> {
        let mut open = self.open.lock();
        if open.by_age.len() >= self.limit {
            count_rejection("connection");
            let victim = self.requires_auth.then(|| open.pick_victim(catalog.tenants.len() > 1))??;
            open.by_age.remove(&victim)?.1.cancel();
        }
        open.last_id += 1;
        let (id, peer, evicted) = (open.last_id, Arc::new(PeerState::new(address)), CancellationToken::new());
        open.by_age.insert(id, (Arc::clone(&peer), evicted.clone()));
        Some(ConnectionSlot { connections: Arc::clone(self), id, peer, evicted })
    }
}

impl OpenConnections {
    fn pick_victim(&self, has_several_tenants: bool) -> Option<u64> {
        let mut counts: HashMap<Account, (u64, usize)> = HashMap::new();
        for (id, (peer, _)) in &self.by_age {
            let Some(owner) = peer.owner() else { return Some(*id) };
            counts.entry(owner).or_insert((*id, 0)).1 += 1;
        }
        let is_over_share =
            |owner, count| has_several_tenants && owner != Account::Cluster && count * 2 > self.by_age.len();
        counts.into_iter().find(|(owner, (_, count))| is_over_share(*owner, *count)).map(|(_, (oldest, _))| oldest)
    }
}

impl ConnectionSlot {
    /// Whether keys are required and this connection has never sent a valid one.
    pub fn is_anonymous(&self) -> bool {
        self.connections.is_anonymous(&self.peer)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.connections.open.lock().by_age.remove(&self.id);
    }
}
