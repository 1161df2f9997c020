//! A fake trace collector for tests, which accepts every export and stores its raw bytes.

use std::convert::Infallible;
use std::future::ready;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use http_body_util::combinators::WithTrailers;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{HeaderMap, HeaderValue};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// A fake OpenTelemetry (OTLP over gRPC) collector. It stops listening on drop.
pub struct TraceCollector {
    address: SocketAddr,
    received: Arc<Mutex<Vec<u8>>>,
    server_task: JoinHandle<()>,
}

/// The trailers that end a gRPC response.
type Trailers = std::future::Ready<Option<Result<HeaderMap, Infallible>>>;

// === impl TraceCollector ===

impl TraceCollector {
    /// Listens on loopback.
    pub async fn start() -> Result<TraceCollector> {
        let listener = TcpListener::bind("127.0.0.1:0").await.context("listen for traces")?;
        let address = listener.local_addr()?;
        let received = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&received);
        let server_task = tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let sink = Arc::clone(&sink);
                tokio::spawn(async move {
                    let service = service_fn(move |request| handle_export(request, Arc::clone(&sink)));
                    // Ignore connection errors: exports that arrived before a disconnect are already stored.
                    let _ =
                        http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(socket), service).await;
                });
            }
        });
        Ok(TraceCollector { address, received, server_task })
    }

    /// Returns the environment variable that makes a process send its traces here.
    pub fn env_var(&self) -> (String, String) {
        ("DNC_OTLP_ENDPOINT".into(), format!("http://{}", self.address))
    }

    /// Returns the protobuf bytes received so far. Strings appear in them verbatim.
    pub fn received(&self) -> Vec<u8> {
        self.received.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for TraceCollector {
    fn drop(&mut self) {
        self.server_task.abort();
    }
}

/// Stores the body of any gRPC request and responds with OK.
async fn handle_export(
    request: Request<Incoming>,
    received: Arc<Mutex<Vec<u8>>>,
) -> Result<Response<WithTrailers<Full<Bytes>, Trailers>>, hyper::Error> {
    let body = request.into_body().collect().await?.to_bytes();
    received.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(&body);
    let trailers =
        HeaderMap::from_iter([("grpc-status".parse().expect("valid header name"), HeaderValue::from_static("0"))]);
    // The 5-byte gRPC prefix of an empty message.
    let body = Full::new(Bytes::from_static(&[0; 5])).with_trailers(ready(Some(Ok(trailers))));
    let mut response = Response::new(body);
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/grpc"));
    Ok(response)
}
