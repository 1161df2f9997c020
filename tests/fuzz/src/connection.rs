//! One connection of a caller that says anything at all, through the shortcut to a general HTTP/2 server.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use dnc_proto::v1;
use dnc_shortcut::call::{Answer, Call, EncodedReply};
use dnc_shortcut::{Judge, Shortcut};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::time::timeout;

/// With what every HTTP/2 connection begins, and a frame of settings that says nothing.
const BEGIN: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// Longer than any time limit of the server and of the shortcut. The clock of the target stands still while there is work.
const LONG: Duration = Duration::from_secs(600);

/// Answers every call, the last one first.
struct Echo;

impl Judge for Echo {
    type Permit = ();

    fn judge(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<Answer<()>>> {
        let answer = |call: Call| {
            let reply = EncodedReply { request_id: "id".into(), tenant: None, body: EncodedReply::body(&v1::CheckResponse { may_call: true, ..Default::default() }) };
            Answer { stream: call.stream, told: Ok(reply), _permit: None }
        };
        stream::iter(calls.into_iter().rev().map(answer).map(|answer| vec![answer]).collect::<Vec<_>>()).boxed()
    }
}

/// Says all of this, in pieces of so many bytes, and hears the connection out: it ends, and what came back are whole frames.
pub fn converse(said: &[u8], piece: usize) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        let (mut caller, server) = duplex(64 << 10);
        let services = service_fn(async |_| Ok::<_, Infallible>(hyper::Response::new(Empty::<Bytes>::new())));
        let served = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .serve_connection(TokioIo::new(Shortcut::new(server, Arc::new(Echo))), services);
        let served = tokio::spawn(served);
        let (mut hears, mut says) = tokio::io::split(&mut caller);
        let say = async {
            for piece in [BEGIN].into_iter().chain(said.chunks(piece.max(1))) {
                // Whoever breaks the rules is not heard out.
                if says.write_all(piece).await.is_err() {
                    return;
                }
            }
            let _ = says.shutdown().await;
        };
        let mut heard = Vec::new();
        let (all, ()) = tokio::join!(timeout(LONG, hears.read_to_end(&mut heard)), say);
        all.expect("the connection ends").expect("a pipe in memory breaks never");
        // That it ended in an error is right for most of what is said.
        let _: Result<_, hyper::Error> = served.await.expect("no panic");
        whole_frames(&heard);
    });
}

/// Panics if the last frame is cut off.
fn whole_frames(mut heard: &[u8]) {
    while let Some((head, rest)) = heard.split_first_chunk::<9>() {
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        heard = rest.get(length..).expect("a whole frame");
    }
    assert!(heard.is_empty(), "a whole head");
}
