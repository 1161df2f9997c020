//! Per-connection state about the client at the other end.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dnc_cluster::shares::Account;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Session;
use crate::Overloaded;
use crate::admission::count_rejection;

/// The most gRPC health watches that a connection may have open before it authenticates.
const MAX_HEALTH_WATCHES: usize = 16;

/// The address and authentication state of one connection's client.
pub struct PeerState {
    address: Option<SocketAddr>,
    /// The last credential and its session, so that the next request with it needs no lookup.
    pub(super) last_session: Mutex<Option<(Box<[u8]>, Session)>>,
    /// The owner of the first valid credential.
    pub(super) owner: OnceLock<Account>,
    health_watches: Arc<Semaphore>,
}

impl PeerState {
    pub fn new(address: Option<SocketAddr>) -> Self {
        Self {
            address,
            last_session: Mutex::default(),
            owner: OnceLock::new(),
            health_watches: Arc::new(Semaphore::new(MAX_HEALTH_WATCHES)),
        }
    }

    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    pub(crate) fn owner(&self) -> Option<Account> {
        self.owner.get().copied()
    }

    pub(crate) fn reserve_health_watch(&self) -> Result<OwnedSemaphorePermit, Overloaded> {
        let permit = Arc::clone(&self.health_watches).try_acquire_owned();
        permit.inspect_err(|_| count_rejection("anonymous")).map_err(|_| Overloaded::Anonymous(Duration::from_secs(1)))
    }
}

impl Default for PeerState {
    fn default() -> Self {
        Self::new(None)
    }
}
