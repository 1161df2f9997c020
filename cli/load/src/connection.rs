//! gRPC calls of one method on one HTTP/2 connection.

use std::future::poll_fn;
use std::io;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use dnc_tls::{CaFile, Protocol};
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, Request, Uri};
use prost::Message;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tonic::Status;

use crate::caller::{Caller, dial};

/// How long opening a connection may take.
const CONNECT_LIMIT: Duration = Duration::from_secs(3);
/// What may come on a stream, and on a connection, before it is read.
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 16 << 20;
/// Bytes before a message: whether it is compressed, and its length.
const PREFIX: usize = 5;

/// A connection, which is opened again once it has broken. Clones share it.
#[derive(Clone)]
pub struct Connection {
    /// What each call begins with.
    head: Request<()>,
    /// Where the router is secured.
    ca: Option<CaFile>,
    newest: Arc<Mutex<Open>>,
    own: Open,
}

#[derive(Clone)]
struct Open {
    calls: SendRequest<Bytes>,
    /// How many there were before.
    number: u64,
}

/// A call that is under way.
pub struct Call {
    requests: SendStream<Bytes>,
    /// Asked, and not sent yet.
    asked: Vec<u8>,
    answer: ResponseFuture,
    /// Once the answer has begun: its headers and what follows.
    begun: Option<(HeaderMap, RecvStream)>,
    /// Came, and was not read yet.
    came: BytesMut,
}

// === impl Connection ===

impl Connection {
    /// Connects to `http://host:port` or `https://host:port`, for calls of this method.
    pub async fn open(router: &str, caller: &Caller, method: &str) -> Result<Self, Status> {
        let bad = |_| Status::invalid_argument("invalid router address; expected a URL such as http://127.0.0.1:7400");
        let (authority, ca) = caller.place(router)?;
        let uri = Uri::builder().scheme("http").authority(authority).path_and_query(method).build();
        let head = uri.and_then(|uri| {
            Request::post(uri).header("te", "trailers").header("content-type", "application/grpc").body(())
        });
        let mut head = head.map_err(bad)?;
        caller.sign(head.headers_mut())?;
        let own = Open { calls: connect(head.uri(), ca.as_ref()).await?, number: 0 };
        Ok(Self { head, ca, newest: Arc::new(Mutex::new(own.clone())), own })
    }

    /// Begins a call, once the router takes another one.
    pub async fn call(&mut self) -> Result<Call, Status> {
        if poll_fn(|context| self.own.calls.poll_ready(context)).await.is_err() {
            let mut newest = self.newest.lock().await;
            if newest.number == self.own.number {
                *newest = Open { calls: connect(self.head.uri(), self.ca.as_ref()).await?, number: newest.number + 1 };
            }
            self.own = newest.clone();
        }
        let (answer, requests) = self.own.calls.send_request(self.head.clone(), false).map_err(broken)?;
        Ok(Call { requests, asked: Vec::new(), answer, begun: None, came: BytesMut::new() })
    }
}

async fn connect(router: &Uri, ca: Option<&CaFile>) -> Result<SendRequest<Bytes>, Status> {
    let address = format!("{}:{}", router.host().unwrap_or_default(), router.port_u16().unwrap_or(80));
    let opened = async {
        let socket = dial(&address, ca, Protocol::Grpc).await?;
        let mut builder = Builder::new();
        builder.initial_window_size(STREAM_WINDOW).initial_connection_window_size(CONNECTION_WINDOW);
        builder.handshake(socket).await.map_err(io::Error::other)
    };
    let opened = timeout(CONNECT_LIMIT, opened).await.unwrap_or_else(|late| Err(late.into()));
    let (calls, connection) = opened.map_err(|why| Status::unavailable(why.to_string()))?;
    // Each call is told how it ended.
    tokio::spawn(connection);
    Ok(calls)
}

// === impl Call ===

impl Call {
    /// Asks, once it is sent.
    pub fn ask(&mut self, request: &impl Message) {
        let length = u32::try_from(request.encoded_len()).expect("some thousand numbers at most");
        self.asked.reserve(PREFIX + length as usize);
        self.asked.push(0);
        self.asked.extend_from_slice(&length.to_be_bytes());
        request.encode_raw(&mut self.asked);
    }

    /// Sends what was asked since the last time.
    pub fn send(&mut self, is_last: bool) {
        if !self.asked.is_empty() {
            // A router that has ended the call takes no more of it. Its answer says why.
            let _ = self.requests.send_data(mem::take(&mut self.asked).into(), is_last);
        }
    }

    /// The next answer, if it has come.
    pub fn next<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        let Some([_, length @ ..]) = self.came.first_chunk::<PREFIX>() else { return Ok(None) };
        let end = PREFIX + u32::from_be_bytes(*length) as usize;
        let Some(message) = self.came.get(PREFIX..end) else { return Ok(None) };
        let message = M::decode(message).map_err(|why| Status::internal(why.to_string()))?;
        self.came.advance(end);
        Ok(Some(message))
    }

    /// Waits until more has come; false if the router has ended the call, and all was well.
    pub async fn more(&mut self) -> Result<bool, Status> {
        let (headers, body) = match &mut self.begun {
            Some(begun) => begun,
            None => {
                let (head, body) = (&mut self.answer).await.map_err(broken)?.into_parts();
                self.begun.insert((head.headers, body))
            }
        };
        if let Some(piece) = body.data().await {
            let piece = piece.map_err(broken)?;
            body.flow_control().release_capacity(piece.len()).map_err(broken)?;
            self.came.extend_from_slice(&piece);
            return Ok(true);
        }
        // A refusal may have nothing but headers.
        let trailers = body.trailers().await.map_err(broken)?;
        let last = trailers.as_ref().unwrap_or(headers);
        if last.get("grpc-status").is_some_and(|code| code == "0") {
            return Ok(false);
        }
        let status = Status::from_header_map(last);
        Err(status.unwrap_or_else(|| {
            Status::unavailable("the response has no gRPC status; check that the address is a router's gRPC port")
        }))
    }
}

/// A connection that is gone says nothing of the call.
fn broken(why: h2::Error) -> Status {
    if why.is_io() || why.is_go_away() { Status::unavailable(why.to_string()) } else { Status::from_error(why.into()) }
}
