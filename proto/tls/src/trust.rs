//! Holds a connection that is open against what is trusted now: whoever is not any more is cut off within seconds, not with the next
//! handshake.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;

use crate::Shared;
use crate::certificate::Peer;
use crate::material::Material;
use crate::refusal;

/// Why a connection with another process of the cluster may go on.
pub(crate) struct Trust {
    shared: Arc<Shared>,
    /// The look at the files after which it was asked last.
    look: u64,
    /// What this process had when the connection began.
    began_with: Arc<Material>,
    /// By what the other side was judged last.
    judged_by: Arc<Material>,
    chain: Vec<CertificateDer<'static>>,
    peer: Arc<Peer>,
    /// Where it leads, until something was heard from there: whoever refuses our certificate says so only after the handshake.
    unheard: Option<String>,
}

// === impl Trust ===

impl Trust {
    /// After a handshake by this material.
    pub(crate) fn new(
        shared: &Arc<Shared>,
        material: Arc<Material>,
        chain: Option<&[CertificateDer<'static>]>,
        peer: Arc<Peer>,
        to: Option<&str>,
    ) -> Box<Trust> {
        Box::new(Trust {
            shared: Arc::clone(shared),
            look: shared.looks.load(Ordering::Relaxed),
            began_with: Arc::clone(&material),
            judged_by: material,
            chain: chain.unwrap_or_default().to_vec(),
            peer,
            unheard: to.map(str::to_owned),
        })
    }

    pub(crate) fn peer(&self) -> &Arc<Peer> {
        &self.peer
    }

    /// Whether this process has another certificate or other CAs since.
    pub(crate) fn is_outdated(&self) -> bool {
        !Arc::ptr_eq(&self.began_with, &self.shared.current.load())
    }

    /// An error once the other side is not trusted any more. Asked at each read, it does next to nothing but after each look at the files.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        let look = self.shared.looks.load(Ordering::Relaxed);
        if look == self.look {
            return Ok(());
        }
        self.look = look;
        let current = self.shared.current.load_full();
        let checked = if SystemTime::now() > self.peer.ends() {
            Err("the peer's certificate has expired".to_owned())
        } else if Arc::ptr_eq(&current, &self.judged_by) {
            Ok(())
        } else {
            current.check_signed(&self.chain).map_err(|why| refusal::why(&io::Error::other(why)))
        };
        self.judged_by = current;
        checked.map_err(|why| {
            self.shared.complaints.say(&format!("closing a connection with {}: {why}", self.peer.identity));
            io::Error::new(io::ErrorKind::PermissionDenied, why)
        })
    }

    /// Says why the other side refuses this process, if that is the first that is heard from there.
    pub(crate) fn hear(&mut self, read: Result<(), &io::Error>) {
        if let Some(to) = self.unheard.take()
            && let Err(error) = read
            && let Some(why) = refusal::by_the_other(error)
        {
            self.shared.complaints.say(&format!("{to} rejected this process's certificate: {why}"));
        }
    }
}
