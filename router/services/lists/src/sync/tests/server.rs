//! A mock HTTP server that sends scripted raw responses: valid, malformed, truncated or stalled.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A scripted response.
#[derive(Clone)]
pub struct Reply {
    bytes: String,
    stall: bool,
}

/// A loopback server that runs until the test exits.
pub struct MockServer {
    /// The loopback address of the server, with a port chosen by the OS.
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

// === impl Reply ===

impl Reply {
    /// A response without a body. Each header must end in CRLF.
    pub fn status(status: &str, headers: &str) -> Self {
        Self::raw(&format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n{headers}Connection: close\r\n\r\n"))
    }

    /// A 200 response with `content` as its body.
    pub fn file(content: &str) -> Self {
        Self::with_headers(content, "")
    }

    /// A 200 response with extra headers. Each must end in CRLF.
    pub fn with_headers(content: &str, headers: &str) -> Self {
        let length = content.len();
        Self::raw(&format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n{headers}Connection: close\r\n\r\n{content}"
        ))
    }

    /// Sends `bytes` and closes the connection.
    pub fn raw(bytes: &str) -> Self {
        Self { bytes: bytes.into(), stall: false }
    }

    /// Sends `bytes` and then stalls with the connection open.
    pub fn stall_after(bytes: &str) -> Self {
        Self { bytes: bytes.into(), stall: true }
    }
}

// === impl MockServer ===

impl MockServer {
    /// Starts a server that sends `replies` in order, and then keeps sending the last one.
    pub async fn start(replies: impl IntoIterator<Item = Reply>) -> Self {
        let mut replies: VecDeque<Reply> = replies.into_iter().collect();
        Self::start_with(move |_| if replies.len() > 1 { replies.pop_front() } else { replies.front().cloned() }).await
    }

    /// Starts a server that calls `handler` with each request's head. `None` closes the connection.
    pub async fn start_with(mut handler: impl FnMut(&str) -> Option<Reply> + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("free port");
        let address = listener.local_addr().expect("bound address");
        let requests: Arc<Mutex<Vec<String>>> = Arc::default();
        let request_log = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let Some(request) = read_head(&mut stream).await else { continue };
                let reply = handler(&request);
                request_log.lock().push(request);
                if let Some(reply) = reply {
                    tokio::spawn(write_reply(stream, reply));
                }
            }
        });
        Self { address, requests }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns the request line and headers of each request so far.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().clone()
    }
}

/// Reads the request line and headers.
async fn read_head(stream: &mut TcpStream) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?);
    }
    String::from_utf8(head).ok()
}

async fn write_reply(mut stream: TcpStream, reply: Reply) {
    if stream.write_all(reply.bytes.as_bytes()).await.is_ok() && reply.stall {
        // Stall until the client disconnects.
        let _ = stream.read_u8().await;
    }
}
