//! A minimal gRPC client that calls one method over one HTTP/2 connection.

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

use crate::credentials::{Credentials, dial};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The HTTP/2 receive windows of a stream and of a connection, in bytes.
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 16 << 20;
/// The size of a gRPC message's prefix: the compression flag and the length.
const PREFIX_LEN: usize = 5;

/// A connection that reconnects after a failure. Clones share it.
#[derive(Clone)]
pub struct Connection {
    /// The URI and headers of every call.
    request_template: Request<()>,
    /// `None` for a plaintext connection.
    ca: Option<CaFile>,
    latest_session: Arc<Mutex<Session>>,
    session: Session,
}

#[derive(Clone)]
struct Session {
    sender: SendRequest<Bytes>,
    /// The number of reconnects before this session.
    generation: u64,
}

/// A gRPC call in progress.
pub struct Call {
    requests: SendStream<Bytes>,
    /// Encoded requests that are not sent yet.
    send_buffer: Vec<u8>,
    response: ResponseFuture,
    /// The response's headers and body, once the headers have arrived.
    response_parts: Option<(HeaderMap, RecvStream)>,
    /// Received bytes that are not decoded yet.
    recv_buffer: BytesMut,
}

// === impl Connection ===

impl Connection {
    /// Connects to `http://host:port` or `https://host:port`, to call the gRPC path `method`.
    pub async fn open(router: &str, credentials: &Credentials, method: &str) -> Result<Self, Status> {
        let invalid_address =
            |_| Status::invalid_argument("invalid router address; expected a URL such as http://127.0.0.1:7400");
        let (authority, ca) = credentials.parse_url(router)?;
        let uri = Uri::builder().scheme("http").authority(authority).path_and_query(method).build();
        let request_template = uri.and_then(|uri| {
            Request::post(uri).header("te", "trailers").header("content-type", "application/grpc").body(())
        });
        let mut request_template = request_template.map_err(invalid_address)?;
        credentials.add_headers(request_template.headers_mut())?;
        let session = Session { sender: connect(request_template.uri(), ca.as_ref()).await?, generation: 0 };
        Ok(Self { request_template, ca, latest_session: Arc::new(Mutex::new(session.clone())), session })
    }

    /// Starts a call as soon as the router accepts another stream. Reconnects if the connection has failed.
    pub async fn start_call(&mut self) -> Result<Call, Status> {
        if poll_fn(|context| self.session.sender.poll_ready(context)).await.is_err() {
            let mut latest = self.latest_session.lock().await;
            if latest.generation == self.session.generation {
                *latest = Session {
                    sender: connect(self.request_template.uri(), self.ca.as_ref()).await?,
                    generation: latest.generation + 1,
                };
            }
            self.session = latest.clone();
        }
        let (response, requests) = self
            .session
            .sender
            .send_request(self.request_template.clone(), /* end_of_stream */ false)
            .map_err(h2_status)?;
        Ok(Call { requests, send_buffer: Vec::new(), response, response_parts: None, recv_buffer: BytesMut::new() })
    }
}

async fn connect(router: &Uri, ca: Option<&CaFile>) -> Result<SendRequest<Bytes>, Status> {
    let address = format!("{}:{}", router.host().unwrap_or_default(), router.port_u16().unwrap_or(80));
    let handshake = async {
        let socket = dial(&address, ca, Protocol::Grpc).await?;
        let mut builder = Builder::new();
        builder.initial_window_size(STREAM_WINDOW).initial_connection_window_size(CONNECTION_WINDOW);
        builder.handshake(socket).await.map_err(io::Error::other)
    };
    let handshake = timeout(CONNECT_TIMEOUT, handshake).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let (sender, connection) = handshake.map_err(|error| Status::unavailable(error.to_string()))?;
    // The task's result can be ignored, because each call receives the connection's error.
    tokio::spawn(connection);
    Ok(sender)
}

// === impl Call ===

impl Call {
    /// Buffers a request until the next [`Self::flush`].
    pub fn enqueue(&mut self, request: &impl Message) {
        let length = u32::try_from(request.encoded_len()).expect("a request has at most a few thousand numbers");
        self.send_buffer.reserve(PREFIX_LEN + length as usize);
        self.send_buffer.push(0);
        self.send_buffer.extend_from_slice(&length.to_be_bytes());
        request.encode_raw(&mut self.send_buffer);
    }

    /// Sends the buffered requests, if any. With `is_last`, they end the request stream.
    pub fn flush(&mut self, is_last: bool) {
        if !self.send_buffer.is_empty() {
            // This fails if the router has closed the call. Its response then has the reason.
            let _ = self.requests.send_data(mem::take(&mut self.send_buffer).into(), is_last);
        }
    }

    /// Decodes the next response, or returns `None` if it has not fully arrived.
    pub fn try_decode<M: Message + Default>(&mut self) -> Result<Option<M>, Status> {
        let Some([_, length @ ..]) = self.recv_buffer.first_chunk::<PREFIX_LEN>() else { return Ok(None) };
        let end = PREFIX_LEN + u32::from_be_bytes(*length) as usize;
        let Some(message) = self.recv_buffer.get(PREFIX_LEN..end) else { return Ok(None) };
        let message = M::decode(message).map_err(|error| Status::internal(error.to_string()))?;
        self.recv_buffer.advance(end);
        Ok(Some(message))
    }

    /// Waits for more response data. Returns false if the router closed the call with status OK.
    pub async fn receive(&mut self) -> Result<bool, Status> {
        let (headers, body) = match &mut self.response_parts {
            Some(response_parts) => response_parts,
            None => {
                let (head, body) = (&mut self.response).await.map_err(h2_status)?.into_parts();
                self.response_parts.insert((head.headers, body))
            }
        };
        if let Some(chunk) = body.data().await {
            let chunk = chunk.map_err(h2_status)?;
            body.flow_control().release_capacity(chunk.len()).map_err(h2_status)?;
            self.recv_buffer.extend_from_slice(&chunk);
            return Ok(true);
        }
        // An error response may have its status in the headers, with no trailers.
        let trailers = body.trailers().await.map_err(h2_status)?;
        let status_headers = trailers.as_ref().unwrap_or(headers);
        if status_headers.get("grpc-status").is_some_and(|code| code == "0") {
            return Ok(false);
        }
        let status = Status::from_header_map(status_headers);
        Err(status.unwrap_or_else(|| {
            Status::unavailable("the response has no gRPC status; check that the address is a router's gRPC port")
        }))
    }
}

/// Maps a lost connection to `Unavailable`, because it implies nothing about the call itself.
fn h2_status(error: h2::Error) -> Status {
    if error.is_io() || error.is_go_away() {
        Status::unavailable(error.to_string())
    } else {
        Status::from_error(error.into())
    }
}
