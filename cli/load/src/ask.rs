//! The ways to ask.

use std::collections::VecDeque;
use std::time::Duration;

use dnc_proto::v1::{BulkCheckRequest, BulkItem, CheckRequest, PackedCheckRequest, PackedVerdict, Verdict};
use prost::Message;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use crate::connection::Connection;
use crate::{Caller, Query, Tally, Window};

/// After a failure a worker waits this long, so that a router that refuses is not asked in a busy loop.
const BACK_OFF: Duration = Duration::from_millis(10);

/// How numbers are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// `Check`: one number a call.
    Unary,
    /// `BulkCheck`, of so many numbers.
    Bulk(usize),
    /// `PackedCheck`, of so many numbers.
    Packed(usize),
    /// `CheckStream`, so many numbers under way.
    Stream(usize),
}

/// Asks a router, one call at a time. Clones share a connection.
#[derive(Clone)]
pub struct Client {
    connection: Connection,
    way: Way,
    deadline: Duration,
}

/// A `CheckResponse` of which only the verdict is read; without one the number had an error.
#[derive(Clone, PartialEq, Message)]
pub struct Checked {
    /// A [`Verdict`].
    #[prost(enumeration = "Verdict", tag = "2")]
    pub verdict: i32,
}

/// A `BulkCheckResponse` of such.
#[derive(Clone, PartialEq, Message)]
struct BulkChecked {
    #[prost(message, repeated, tag = "1")]
    results: Vec<Checked>,
}

/// The verdicts of a `PackedCheckResponse`.
#[derive(Clone, PartialEq, Message)]
struct PackedChecked {
    #[prost(bytes = "vec", tag = "1")]
    verdicts: Vec<u8>,
}

// === impl Client ===

impl Client {
    /// Connects to `http://host:port` or `https://host:port`. An answer may take as long as `deadline`.
    pub async fn connect(router: &str, caller: &Caller, way: Way, deadline: Duration) -> Result<Self, Status> {
        let method = match way {
            Way::Unary => "/dnc.v1.CheckService/Check",
            Way::Bulk(_) => "/dnc.v1.CheckService/BulkCheck",
            Way::Packed(_) => "/dnc.v1.CheckService/PackedCheck",
            Way::Stream(_) => "/dnc.v1.CheckService/CheckStream",
        };
        Ok(Self { connection: Connection::open(router, caller, method).await?, way, deadline })
    }

    /// Asks about the numbers that are drawn until the window ends.
    pub async fn ask(mut self, mut draw: impl FnMut() -> Query, window: Window) -> Tally {
        let mut tally = Tally::new(window);
        while window.goes_on() {
            let done = match self.way {
                Way::Stream(in_flight) => self.stream(in_flight, &mut draw, &mut tally, window).await,
                Way::Unary => self.call(vec![draw()], &mut tally).await,
                Way::Bulk(size) | Way::Packed(size) => self.call((0..size).map(|_| draw()).collect(), &mut tally).await,
            };
            if let Err(status) = done {
                tally.failed(&status);
                sleep(BACK_OFF).await;
            }
        }
        tally
    }

    /// One call about these numbers.
    async fn call(&mut self, asked: Vec<Query>, tally: &mut Tally) -> Result<(), Status> {
        match self.way {
            Way::Packed(_) => {
                let numbers = asked.iter().map(|one| one.digits).collect();
                let request = PackedCheckRequest { numbers, ..PackedCheckRequest::default() };
                let (begun, answer): (_, PackedChecked) = self.answer(&request).await?;
                tally.checked(begun, &asked, answer.verdicts.iter().map(|verdict| unpacked(*verdict)))
            }
            Way::Bulk(_) => {
                let item = |one: &Query| BulkItem { phone_number: text(*one), ..BulkItem::default() };
                let request =
                    BulkCheckRequest { items: asked.iter().map(item).collect(), ..BulkCheckRequest::default() };
                let (begun, answer): (_, BulkChecked) = self.answer(&request).await?;
                tally.checked(begun, &asked, answer.results.iter().map(Checked::verdict))
            }
            Way::Unary | Way::Stream(_) => {
                let (begun, answer): (_, Checked) = self.answer(&asked[0].request()).await?;
                tally.checked(begun, &asked, [answer.verdict()].into_iter())
            }
        }
    }

    /// Makes a call: when it began, and the answer.
    async fn answer<M: Message + Default>(&mut self, request: &impl Message) -> Result<(Instant, M), Status> {
        let begun = Instant::now();
        let answer = within(self.deadline, async {
            let mut call = self.connection.call().await?;
            call.ask(request);
            call.send(true);
            // The answer counts only if the router says that all was well.
            while call.more().await? {}
            call.next()?.ok_or_else(|| Status::data_loss("a result is missing from the response"))
        });
        Ok((begun, answer.await?))
    }

    /// One stream, until the window ends or the stream breaks. Answers come in the order of the requests.
    async fn stream(
        &mut self,
        in_flight: usize,
        draw: &mut impl FnMut() -> Query,
        tally: &mut Tally,
        window: Window,
    ) -> Result<(), Status> {
        let mut call = within(self.deadline, self.connection.call()).await?;
        let mut under_way = VecDeque::with_capacity(in_flight);
        while window.goes_on() {
            while under_way.len() < in_flight {
                let asked = draw();
                call.ask(&asked.request());
                under_way.push_back((asked, Instant::now()));
            }
            let answer: Checked = loop {
                if let Some(answer) = call.next()? {
                    break answer;
                }
                call.send(false);
                if !within(self.deadline, call.more()).await? {
                    return Err(Status::data_loss("the stream closed before all responses arrived"));
                }
            };
            let (asked, begun) =
                under_way.pop_front().ok_or_else(|| Status::internal("received a response without a request"))?;
            tally.checked(begun, &[asked], [answer.verdict()].into_iter())?;
        }
        Ok(())
    }
}

// === impl Query ===

impl Query {
    /// A single check of it.
    pub fn request(self) -> CheckRequest {
        CheckRequest { phone_number: text(self), ..CheckRequest::default() }
    }
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    timeout(limit, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("the request timed out")))
}

/// E.164.
fn text(asked: Query) -> String {
    format!("+{}", asked.digits)
}

fn unpacked(verdict: u8) -> Verdict {
    match PackedVerdict::try_from(i32::from(verdict)) {
        Ok(PackedVerdict::Clear) => Verdict::Clear,
        Ok(PackedVerdict::Listed) => Verdict::Listed,
        Ok(PackedVerdict::Invalid | PackedVerdict::Unspecified) | Err(_) => Verdict::Unspecified,
        Ok(_) => Verdict::Unknown,
    }
}

#[cfg(test)]
mod tests;
