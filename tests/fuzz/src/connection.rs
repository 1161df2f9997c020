//! Feeds arbitrary client bytes through the router's HTTP/2 fast path (the "shortcut") to a regular HTTP/2 server.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use dnc_proto::v1;
use dnc_shortcut::call::{Call, CallResponse, EncodedReply};
use dnc_shortcut::{CallHandler, Shortcut};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::time::timeout;

/// The HTTP/2 client preface, followed by an empty SETTINGS frame.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Longer than any timeout of the server or the fast path. Tokio's clock is paused, so it advances only when all tasks
/// are idle.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(600);

/// Allows every call, and responds in reverse order.
struct StubHandler;

impl CallHandler for StubHandler {
    type Permit = ();

    fn handle(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<CallResponse<()>>> {
        let response = |call: Call| {
            let reply = EncodedReply {
                request_id: "id".into(),
                tenant: None,
                body: EncodedReply::encode_body(&v1::CheckResponse { may_call: true, ..Default::default() }),
            };
            CallResponse { stream: call.stream, result: Ok(reply), _permit: None }
        };
        stream::iter(calls.into_iter().rev().map(response).map(|response| vec![response]).collect::<Vec<_>>()).boxed()
    }
}

/// Sends `input` in writes of `chunk` bytes. Asserts that the connection closes and that the server sent only complete
/// frames.
pub fn run_connection(input: &[u8], chunk: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("build the runtime").block_on(async {
        let (mut client, server) = duplex(64 << 10);
        let services = service_fn(async |_| Ok::<_, Infallible>(hyper::Response::new(Empty::<Bytes>::new())));
        let server_task = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(Shortcut::new(server, Arc::new(StubHandler))), services);
        let server_task = tokio::spawn(server_task);
        let (mut reader, mut writer) = tokio::io::split(&mut client);
        let send = async {
            for chunk in [PREFACE].into_iter().chain(input.chunks(chunk.max(1))) {
                // The server may close the connection early after a protocol violation.
                if writer.write_all(chunk).await.is_err() {
                    return;
                }
            }
            let _ = writer.shutdown().await;
        };
        let mut received = Vec::new();
        let (read_result, ()) = tokio::join!(timeout(CLOSE_TIMEOUT, reader.read_to_end(&mut received)), send);
        read_result.expect("the connection should close").expect("an in-memory pipe cannot fail");
        // A connection error is the correct result for most inputs.
        let _: Result<_, hyper::Error> = server_task.await.expect("the server should not panic");
        assert_complete_frames(&received);
    });
}

/// Panics if the last frame is truncated.
fn assert_complete_frames(mut received: &[u8]) {
    while let Some((head, rest)) = received.split_first_chunk::<9>() {
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        received = rest.get(length..).expect("the frame payload should be complete");
    }
    assert!(received.is_empty(), "truncated frame header");
}
