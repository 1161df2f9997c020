//! RPC over simulated datagrams. Each message can be delayed or dropped independently, and nothing is retransmitted.
//!
//! This is harsher than the TCP connections used in production: a single response can be lost, and requests can be
//! reordered. Every call has a timeout.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use dnc_core::codec;
use openraft_rt::AsyncRuntime;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::timeout;
use turmoil::net::UdpSocket;

use crate::raft::SimRuntime;
use crate::trace::Trace;

/// The UDP port that every host listens on.
const PORT: u16 = 9_000;
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// A shared handle to a host's network endpoint.
#[derive(Clone)]
pub struct Endpoint {
    inner: Arc<Inner>,
}

struct Inner {
    name: String,
    /// A task on the host owns the socket, so a crash closes it even if clones of the endpoint survive.
    socket: Weak<UdpSocket>,
    trace: Trace,
    next_call_id: AtomicU64,
    pending: Mutex<BTreeMap<u64, oneshot::Sender<CallResult>>>,
}

type CallResult = Result<Vec<u8>, String>;

/// Handles an incoming request, given its path and body.
pub type Handler = Arc<dyn Fn(String, Vec<u8>) -> Pin<Box<dyn Future<Output = CallResult> + Send>> + Send + Sync>;

#[derive(Serialize, Deserialize)]
enum Frame {
    #[serde(rename = "Call")]
    Request { id: u64, path: String, body: Vec<u8> },
    #[serde(rename = "Answer")]
    Response { id: u64, body: CallResult },
}

/// A failed RPC.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// No response arrived in time. The request may have been executed.
    #[error("the request timed out")]
    TimedOut,
    /// The peer's handler returned an error.
    #[error("{0}")]
    Rejected(String),
}

// === impl Endpoint ===

impl Endpoint {
    /// Opens the current host's endpoint. The boot count `boot` is part of every call ID, so that a response to a
    /// request from before a restart is never matched to a new request.
    pub async fn open(name: &str, boot: u64, trace: Trace) -> io::Result<Endpoint> {
        let socket = Arc::new(UdpSocket::bind(("0.0.0.0", PORT)).await?);
        let inner = Inner {
            name: name.to_owned(),
            socket: Arc::downgrade(&socket),
            trace,
            next_call_id: AtomicU64::new(boot << 32),
            pending: Mutex::default(),
        };
        drop(SimRuntime::spawn(async move {
            let _socket = socket;
            std::future::pending::<()>().await;
        }));
        Ok(Endpoint { inner: Arc::new(inner) })
    }

    pub fn name(&self) -> &str {
        &self.inner.name
    }

    /// Sends a request to the host named `to`, and waits up to `max_wait` for the response.
    pub async fn call(&self, to: &str, path: &str, body: Vec<u8>, max_wait: Duration) -> Result<Vec<u8>, CallError> {
        let id = self.inner.next_call_id.fetch_add(1, Ordering::Relaxed);
        let (tx, rx) = oneshot::channel();
        self.inner.pending.lock().insert(id, tx);
        let _guard = PendingCallGuard { endpoint: self, id };
        let to = SocketAddr::new(turmoil::lookup(to), PORT);
        self.send(to, &Frame::Request { id, path: path.to_owned(), body }).await;
        match timeout(max_wait, rx).await {
            Ok(Ok(result)) => result.map_err(CallError::Rejected),
            Ok(Err(_)) | Err(_) => Err(CallError::TimedOut),
        }
    }

    /// Receives messages forever, passing requests to `handler` and responses to their pending calls.
    pub async fn serve(&self, handler: Handler) -> io::Result<()> {
        let mut buffer = vec![0; MAX_MESSAGE_BYTES];
        let socket = self.inner.socket.upgrade().ok_or(io::ErrorKind::NotConnected)?;
        loop {
            let (length, from) = socket.recv_from(&mut buffer).await?;
            let bytes = &buffer[..length];
            self.inner.trace.hash_bytes(bytes);
            match codec::decode(bytes).map_err(io::Error::other)? {
                Frame::Response { id, body } => {
                    // The call may have timed out or been canceled.
                    if let Some(sender) = self.inner.pending.lock().remove(&id) {
                        let _ = sender.send(body);
                    }
                }
                Frame::Request { id, path, body } => {
                    let response = handler(path, body);
                    let endpoint = self.clone();
                    drop(SimRuntime::spawn(async move {
                        let body = response.await;
                        // Hosts send from their listening port, so `from` is the reply address.
                        endpoint.send(from, &Frame::Response { id, body }).await;
                    }));
                }
            }
        }
    }

    /// Treats a send error as message loss.
    async fn send(&self, to: SocketAddr, frame: &Frame) {
        if let Some(socket) = self.inner.socket.upgrade() {
            let _ = socket.send_to(&codec::encode(frame), to).await;
        }
    }
}

/// Removes a call from the pending map when it completes or is canceled.
struct PendingCallGuard<'a> {
    endpoint: &'a Endpoint,
    id: u64,
}

impl Drop for PendingCallGuard<'_> {
    fn drop(&mut self) {
        self.endpoint.inner.pending.lock().remove(&self.id);
    }
}
