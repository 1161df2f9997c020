//! Single checks in frames of HTTP/2 that are written by hand, as the commands for Redis and PostgreSQL are.
//!
//! A call costs the client of `dnc bench` as much as it costs router and node together, so these often wait for it.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_load::{Caller, Checked, Query, Tally, Window, dial};
use dnc_proto::v1::Verdict;
use dnc_shortcut::frame::{self, HEAD, Head, MAX_PAYLOAD, flag, kind};
use dnc_shortcut::{framing, hpack};
use dnc_tls::Protocol;
use futures::future::try_join_all;
use prost::Message;
use tokio::time::{Instant, timeout};

use super::{CONNECTIONS, DEADLINE};
use crate::drawn::Drawn;
use crate::measure::{self, Rate};
use crate::pipe::Pipe;

/// Bytes of answers that a router is allowed at a time: twice at first, and again whenever as many have come.
const ALLOWED: usize = 1 << 20;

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
    check: Option<Checked>,
}

/// A connection and the calls that are under way on it.
///
/// It does not count what it may send: a few calls are far less than a router allows for, and one that allowed less would end the connection.
struct Calls {
    pipe: Pipe,
    rpc: Rpc,
    /// The headers of every call. None refers to an earlier one.
    block: Vec<u8>,
    headers: hpack::Decoder,
    next_stream: u32,
    under_way: Vec<Call>,
    /// Bytes of answers since the router was last allowed more.
    received: usize,
}

struct Call {
    stream: u32,
    asked: Query,
    begun: Instant,
    answer: Option<Verdict>,
}

/// So many calls at a time on each connection.
pub async fn ask(
    routers: &[SocketAddr],
    caller: &Caller,
    rpc: Rpc,
    at_once: usize,
    drawn: &mut Drawn,
    length: Duration,
) -> Result<Rate> {
    let all = routers.iter().cycle().take(CONNECTIONS * routers.len()).map(|router| Calls::open(*router, caller, rpc));
    let all = timeout(DEADLINE, try_join_all(all)).await.context("connect to the router")??;
    let (drawn, window) = (RefCell::new(drawn), measure::window(length));
    let draw = if rpc == Rpc::Check { Drawn::one } else { Drawn::clear };
    let each = all.into_iter().map(|calls| calls.ask(at_once, || draw(&mut drawn.borrow_mut()), window));
    Rate::of(window, timeout(length + DEADLINE, try_join_all(each)).await.context("wait for answers")??)
}

// === impl Rpc ===

impl Rpc {
    fn verdict(self, response: &[u8]) -> Result<Verdict> {
        if self != Rpc::Gate {
            return Ok(Checked::decode(response)?.verdict());
        }
        let GateResult { passes, check } = GateResult::decode(response)?;
        ensure!(passes, "the gate stopped a call to a number that is not listed");
        Ok(check.unwrap_or_default().verdict())
    }
}

// === impl Calls ===

impl Calls {
    async fn open(router: SocketAddr, caller: &Caller, rpc: Rpc) -> Result<Self> {
        let mut pipe = Pipe::of(dial(&router.to_string(), caller.ca.as_ref(), Protocol::Grpc).await?);
        pipe.out.extend_from_slice(frame::PREFACE);
        Head::new(kind::SETTINGS, 0, 0, 0).write(&mut pipe.out);
        allow(&mut pipe.out, 2 * ALLOWED);
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", "router"),
            (":path", if rpc == Rpc::Gate { "/dnc.v1.GateService/Gate" } else { "/dnc.v1.CheckService/Check" }),
            ("te", "trailers"),
            ("content-type", "application/grpc"),
        ];
        let (key, mut block) = (caller.key.as_ref().map(|key| format!("Bearer {key}")), Vec::new());
        for (name, value) in fields.into_iter().chain(key.as_deref().map(|key| ("authorization", key))) {
            hpack::write(&mut block, name.as_bytes(), value.as_bytes());
        }
        Ok(Self {
            pipe,
            rpc,
            block,
            headers: hpack::Decoder::default(),
            next_stream: 1,
            under_way: Vec::new(),
            received: 0,
        })
    }

    async fn ask(mut self, at_once: usize, mut draw: impl FnMut() -> Query, window: Window) -> Result<Tally> {
        let mut tally = Tally::new(window);
        loop {
            if window.goes_on() {
                (self.under_way.len()..at_once).for_each(|_| self.begin(draw()));
            }
            if self.under_way.is_empty() {
                return Ok(tally);
            }
            self.pipe.flush().await?;
            self.pipe.more().await?;
            while let Some(head) = Head::read(self.pipe.peek()).filter(|it| HEAD + it.length <= self.pipe.peek().len())
            {
                self.read(head, &mut tally)?;
                self.pipe.take(HEAD + head.length);
            }
        }
    }

    fn begin(&mut self, asked: Query) {
        let (stream, request, out) = (self.next_stream, asked.request(), &mut self.pipe.out);
        self.next_stream += 2;
        frame::write_headers(out, stream, false, &self.block);
        Head::new(kind::DATA, flag::END_STREAM, stream, framing::PREFIX + request.encoded_len()).write(out);
        framing::put(out, |out| request.encode_raw(out));
        self.under_way.push(Call { stream, asked, begun: Instant::now(), answer: None });
    }

    /// Reads the frame that has come. A message or a header block in several frames is an error here.
    fn read(&mut self, head: Head, tally: &mut Tally) -> Result<()> {
        let payload = &self.pipe.peek()[HEAD..][..head.length];
        let call = || self.under_way.iter().position(|call| call.stream == head.stream).context("an answer to nothing");
        match head.kind {
            kind::DATA => {
                let at = call()?;
                self.under_way[at].answer = Some(self.rpc.verdict(framing::first(payload, MAX_PAYLOAD)?)?);
                self.received += head.length;
                if self.received >= ALLOWED {
                    allow(&mut self.pipe.out, std::mem::take(&mut self.received));
                }
            }
            kind::HEADERS => {
                let mut is_well = false;
                let read =
                    self.headers.decode(payload, |name, value| is_well |= name == b"grpc-status" && value == b"0");
                ensure!(read.is_ok(), "the headers of an answer cannot be read");
                if head.ends_stream() {
                    let Call { asked, begun, answer, .. } = self.under_way.swap_remove(call()?);
                    let answer = answer.filter(|_| is_well).context("the router refused a call")?;
                    tally.checked(begun, &[asked], [answer].into_iter())?;
                }
            }
            kind::SETTINGS | kind::PING if !head.has(flag::ACK) => {
                let echo = if head.kind == kind::PING { payload.to_vec() } else { Vec::new() };
                Head::new(head.kind, flag::ACK, 0, echo.len()).write(&mut self.pipe.out);
                self.pipe.out.extend(echo);
            }
            kind::SETTINGS | kind::PING | kind::WINDOW_UPDATE => {}
            other => bail!("the router sent a frame of type {other}"),
        }
        Ok(())
    }
}

/// Allows the router so many more bytes of answers.
fn allow(out: &mut Vec<u8>, bytes: usize) {
    Head::new(kind::WINDOW_UPDATE, 0, 0, 4).write(out);
    out.extend_from_slice(&u32::try_from(bytes).expect("some megabytes").to_be_bytes());
}
