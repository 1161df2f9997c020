//! Revalidates open connections against the current CAs. A peer that is no longer trusted is disconnected on the first
//! read after the next poll of the TLS files, instead of at its next handshake.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;

use crate::Shared;
use crate::certificate::AuthenticatedPeer;
use crate::material::TlsMaterial;
use crate::rejection;

/// The state for revalidating the peer of a mutual TLS connection.
pub(crate) struct PeerTrust {
    shared: Arc<Shared>,
    /// The TLS file poll count at the last revalidation.
    poll_count: u64,
    /// This process's certificate and CAs at the time of the handshake.
    handshake_material: Arc<TlsMaterial>,
    /// The CAs that the peer was last verified against.
    verified_with: Arc<TlsMaterial>,
    chain: Vec<CertificateDer<'static>>,
    peer: Arc<AuthenticatedPeer>,
    /// The address of an outgoing connection, until its first read. A server that rejects our certificate reports that
    /// only after the handshake.
    unconfirmed_address: Option<String>,
}

// === impl PeerTrust ===

impl PeerTrust {
    /// Call after a handshake that used `material`. `server_address` is set only for outgoing connections.
    pub(crate) fn new(
        shared: &Arc<Shared>,
        material: Arc<TlsMaterial>,
        chain: Option<&[CertificateDer<'static>]>,
        peer: Arc<AuthenticatedPeer>,
        server_address: Option<&str>,
    ) -> Box<PeerTrust> {
        Box::new(PeerTrust {
            shared: Arc::clone(shared),
            poll_count: shared.poll_count.load(Ordering::Relaxed),
            handshake_material: Arc::clone(&material),
            verified_with: material,
            chain: chain.unwrap_or_default().to_vec(),
            peer,
            unconfirmed_address: server_address.map(str::to_owned),
        })
    }

    pub(crate) fn peer(&self) -> &Arc<AuthenticatedPeer> {
        &self.peer
    }

    /// Whether this process's certificate or CAs have changed since the handshake.
    pub(crate) fn is_outdated(&self) -> bool {
        !Arc::ptr_eq(&self.handshake_material, &self.shared.current.load())
    }

    /// Fails if the peer is no longer trusted. Called on every read, but only does real work once per poll of the TLS
    /// files.
    pub(crate) fn revalidate(&mut self) -> io::Result<()> {
        let poll_count = self.shared.poll_count.load(Ordering::Relaxed);
        if poll_count == self.poll_count {
            return Ok(());
        }
        self.poll_count = poll_count;
        let current = self.shared.current.load_full();
        let result = if SystemTime::now() > self.peer.expires_at() {
            Err("the peer's certificate has expired".to_owned())
        } else if Arc::ptr_eq(&current, &self.verified_with) {
            Ok(())
        } else {
            current.verify_chain(&self.chain).map_err(|reason| rejection::describe(&io::Error::other(reason)))
        };
        self.verified_with = current;
        result.map_err(|reason| {
            self.shared.rejection_log.warn(&format!("closing a connection with {}: {reason}", self.peer.identity));
            io::Error::new(io::ErrorKind::PermissionDenied, reason)
        })
    }

    /// Logs the reason if the first read shows that the server rejected this process's certificate.
    pub(crate) fn on_read(&mut self, read: Result<(), &io::Error>) {
        if let Some(server_address) = self.unconfirmed_address.take()
            && let Err(error) = read
            && let Some(reason) = rejection::peer_rejection_reason(error)
        {
            self.shared.rejection_log.warn(&format!("{server_address} rejected this process's certificate: {reason}"));
        }
    }
}
