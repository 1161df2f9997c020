//! A small HTTP client for tests. Each request uses a new connection and has an overall timeout.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_tls::{CaFile, Protocol};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::header::HeaderMap;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// Long enough for the slowest requests, which are imports and restores.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A fully buffered HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// Sends a GET request.
pub async fn get(server: SocketAddr, path: &str) -> Result<Response> {
    send(server, "GET", path, &[], Bytes::new()).await
}

/// Sends a GET request over TLS, verifying the server against the CA file `ca`.
pub async fn get_tls(server: SocketAddr, ca: &Path, path: &str) -> Result<Response> {
    let request = async {
        let stream = CaFile::new(ca).connect(&server.to_string(), Protocol::Http).await.context("connect")?;
        exchange(stream, server, "GET", path, &[], Bytes::new()).await
    };
    tokio::time::timeout(REQUEST_TIMEOUT, request).await?.with_context(|| format!("GET {path} at {server}"))
}

/// Posts JSON.
pub async fn post(server: SocketAddr, path: &str, body: &serde_json::Value) -> Result<Response> {
    let headers = [("content-type", "application/json")];
    send(server, "POST", path, &headers, body.to_string()).await
}

/// Sends a request with any method, headers and body.
pub async fn send(
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Result<Response> {
    let body = body.into();
    let request = async {
        let stream = TcpStream::connect(server).await.context("connect")?;
        exchange(stream, server, method, path, headers, body).await
    };
    tokio::time::timeout(REQUEST_TIMEOUT, request)
        .await
        .with_context(|| format!("no response to {method} {path} within {REQUEST_TIMEOUT:?}"))?
        .with_context(|| format!("{method} {path} at {server}"))
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    server: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Result<Response> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.context("perform the HTTP handshake")?;
    let connection = tokio::spawn(connection);
    let mut request = hyper::Request::builder().method(method).uri(path).header("host", server.to_string());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Full::new(body)).context("build the request")?;
    let response = sender.send_request(request).await.context("send the request")?;
    let status = response.status().as_u16();
    let headers = response.headers().clone();
    let body = response.into_body().collect().await.context("read the response")?.to_bytes();
    connection.abort();
    Ok(Response { status, headers, body })
}

// === impl Response ===

impl Response {
    /// The body as text; bytes that are not UTF-8 are replaced.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> Result<serde_json::Value> {
        serde_json::from_slice(&self.body)
            .with_context(|| format!("the response with status {} is not JSON: {}", self.status, self.text()))
    }

    /// Returns a header's value, or an empty string if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }
}
