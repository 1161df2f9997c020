//! A minimal gRPC client for single checks. It writes HTTP/2 frames directly, comparable to the minimal Redis and
//! PostgreSQL clients.
//!
//! The regular `dnc bench` client uses as much CPU per call as the router and node together, so it is often the
//! bottleneck.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_load::{Credentials, Query, SlimCheckResponse, Tally, Window, dial};
use dnc_proto::v1::Verdict;
use dnc_shortcut::frame::{self, FrameHeader, HEADER_LEN, MAX_PAYLOAD, flag, kind};
use dnc_shortcut::{framing, hpack};
use dnc_tls::Protocol;
use futures::future::try_join_all;
use prost::Message;
use tokio::time::{Instant, timeout};

use super::{CONNECTIONS, RESPONSE_TIMEOUT};
use crate::buffered::BufferedConnection;
use crate::measure::{self, Rate};
use crate::queries::QueryPool;

/// The flow control step in bytes. The router initially gets twice this, and the window is replenished each time this
/// much has arrived.
const WINDOW_INCREMENT: usize = 1 << 20;

/// The gRPC method that is called, and with which numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Rpc {
    /// `Check`; half of the numbers are listed.
    Check,
    /// `Check` of CLEAR numbers.
    CheckClear,
    /// `Gate` of CLEAR numbers. Any other number would also publish a violation event.
    Gate,
}

/// The fields of a `GateResponse` that are verified.
#[derive(Clone, PartialEq, Message)]
struct GateResult {
    #[prost(bool, tag = "1")]
    passes: bool,
    #[prost(message, optional, tag = "2")]
    check: Option<SlimCheckResponse>,
}

/// An HTTP/2 connection and its calls in flight.
///
/// The send window is not tracked: a few calls use far less than a router grants, and a router that granted less would
/// close the connection.
struct GrpcConnection {
    io: BufferedConnection,
    rpc: Rpc,
    /// The HPACK header block of every call. It does not refer to the dynamic table.
    header_block: Vec<u8>,
    decoder: hpack::Decoder,
    next_stream_id: u32,
    in_flight: Vec<Call>,
    /// Response bytes received since the last `WINDOW_UPDATE`.
    received_bytes: usize,
}

struct Call {
    stream: u32,
    query: Query,
    started: Instant,
    verdict: Option<Verdict>,
}

/// Measures the routers with `concurrency` calls in flight per connection.
pub async fn measure(
    routers: &[SocketAddr],
    credentials: &Credentials,
    rpc: Rpc,
    concurrency: usize,
    pool: &mut QueryPool,
    duration: Duration,
) -> Result<Rate> {
    let connections = routers
        .iter()
        .cycle()
        .take(CONNECTIONS * routers.len())
        .map(|router| GrpcConnection::open(*router, credentials, rpc));
    let connections = timeout(RESPONSE_TIMEOUT, try_join_all(connections)).await.context("connect to the router")??;
    let (pool, window) = (RefCell::new(pool), measure::window(duration));
    let next_query = if rpc == Rpc::Check { QueryPool::next_query } else { QueryPool::next_unlisted };
    let tasks = connections
        .into_iter()
        .map(|connection| connection.run(concurrency, || next_query(&mut pool.borrow_mut()), window));
    Rate::from_tallies(
        window,
        timeout(duration + RESPONSE_TIMEOUT, try_join_all(tasks)).await.context("wait for responses")??,
    )
}

// === impl Rpc ===

impl Rpc {
    fn verdict(self, response: &[u8]) -> Result<Verdict> {
        if self != Rpc::Gate {
            return Ok(SlimCheckResponse::decode(response)?.verdict());
        }
        let GateResult { passes, check } = GateResult::decode(response)?;
        ensure!(passes, "the gate denied a call to a number that is not listed");
        Ok(check.unwrap_or_default().verdict())
    }
}

// === impl GrpcConnection ===

impl GrpcConnection {
    async fn open(router: SocketAddr, credentials: &Credentials, rpc: Rpc) -> Result<Self> {
        let mut io = BufferedConnection::new(dial(&router.to_string(), credentials.ca.as_ref(), Protocol::Grpc).await?);
        io.write_buffer.extend_from_slice(frame::PREFACE);
        FrameHeader::new(kind::SETTINGS, 0, 0, 0).write(&mut io.write_buffer);
        write_window_update(&mut io.write_buffer, 2 * WINDOW_INCREMENT);
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", "router"),
            (":path", if rpc == Rpc::Gate { "/dnc.v1.GateService/Gate" } else { "/dnc.v1.CheckService/Check" }),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
        ];
        let (key, mut header_block) = (credentials.key.as_ref().map(|key| format!("Bearer {key}")), Vec::new());
        for (name, value) in fields.into_iter().chain(key.as_deref().map(|key| ("authorization", key))) {
            hpack::write(&mut header_block, name.as_bytes(), value.as_bytes());
        }
        Ok(Self {
            io,
            rpc,
            header_block,
            decoder: hpack::Decoder::default(),
            next_stream_id: 1,
            in_flight: Vec::new(),
            received_bytes: 0,
        })
    }

    async fn run(mut self, concurrency: usize, mut next_query: impl FnMut() -> Query, window: Window) -> Result<Tally> {
        let mut tally = Tally::new(window);
        loop {
            if window.is_running() {
                (self.in_flight.len()..concurrency).for_each(|_| self.start_call(next_query()));
            }
            if self.in_flight.is_empty() {
                return Ok(tally);
            }
            self.io.flush().await?;
            self.io.read_more().await?;
            while let Some(header) =
                FrameHeader::read(self.io.peek()).filter(|header| HEADER_LEN + header.length <= self.io.peek().len())
            {
                self.handle_frame(header, &mut tally)?;
                self.io.consume(HEADER_LEN + header.length);
            }
        }
    }

    fn start_call(&mut self, query: Query) {
        let (stream, request, out) = (self.next_stream_id, query.request(), &mut self.io.write_buffer);
        self.next_stream_id += 2;
        frame::write_headers(out, stream, false, &self.header_block);
        FrameHeader::new(kind::DATA, flag::END_STREAM, stream, framing::PREFIX_LEN + request.encoded_len()).write(out);
        framing::write_message(out, |out| request.encode_raw(out));
        self.in_flight.push(Call { stream, query, started: Instant::now(), verdict: None });
    }

    /// Handles one fully buffered frame. A message or header block that spans several frames is an error.
    fn handle_frame(&mut self, header: FrameHeader, tally: &mut Tally) -> Result<()> {
        let payload = &self.io.peek()[HEADER_LEN..][..header.length];
        let find_call = || {
            self.in_flight
                .iter()
                .position(|find_call| find_call.stream == header.stream)
                .context("a response on an unknown stream")
        };
        match header.kind {
            kind::DATA => {
                let index = find_call()?;
                self.in_flight[index].verdict = Some(self.rpc.verdict(framing::first_message(payload, MAX_PAYLOAD)?)?);
                self.received_bytes += header.length;
                if self.received_bytes >= WINDOW_INCREMENT {
                    write_window_update(&mut self.io.write_buffer, std::mem::take(&mut self.received_bytes));
                }
            }
            kind::HEADERS => {
                let mut status_ok = false;
                let decoded =
                    self.decoder.decode(payload, |name, value| status_ok |= name == b"grpc-status" && value == b"0");
                ensure!(decoded.is_ok(), "cannot decode the response headers");
                if header.ends_stream() {
                    let Call { query, started, verdict, .. } = self.in_flight.swap_remove(find_call()?);
                    let verdict = verdict.filter(|_| status_ok).context("the router rejected a call")?;
                    tally.record_verdicts(started, &[query], [verdict].into_iter())?;
                }
            }
            kind::SETTINGS | kind::PING if !header.has(flag::ACK) => {
                let echo = if header.kind == kind::PING { payload.to_vec() } else { Vec::new() };
                FrameHeader::new(header.kind, flag::ACK, 0, echo.len()).write(&mut self.io.write_buffer);
                self.io.write_buffer.extend(echo);
            }
            kind::SETTINGS | kind::PING | kind::WINDOW_UPDATE => {}
            other => bail!("the router sent a frame of type {other}"),
        }
        Ok(())
    }
}

/// Increases the connection's flow control window by `bytes`.
fn write_window_update(out: &mut Vec<u8>, bytes: usize) {
    FrameHeader::new(kind::WINDOW_UPDATE, 0, 0, 4).write(out);
    out.extend_from_slice(&u32::try_from(bytes).expect("the increment fits in u32").to_be_bytes());
}
