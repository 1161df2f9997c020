//! The load client, which sends checks through one of the 4 check RPCs.
//!
//! A packed check is a bulk check with the phone numbers as integers.

use std::collections::VecDeque;
use std::time::Duration;

use dnc_proto::v1::{BulkCheckRequest, BulkItem, CheckRequest, PackedCheckRequest, PackedVerdict, Verdict};
use prost::Message;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use crate::connection::Connection;
use crate::{Credentials, Query, Tally, Window};

/// The delay after a failure, so that a worker does not busy-loop against a router that rejects its requests.
const FAILURE_BACKOFF: Duration = Duration::from_millis(10);

/// The RPC that a [`Client`] uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckMethod {
    /// `Check`, with one number per call.
    Unary,
    /// `BulkCheck`, with the given batch size.
    Bulk(usize),
    /// `PackedCheck`, with the given batch size.
    Packed(usize),
    /// `CheckStream`, with the given count of requests in flight.
    Stream(usize),
}

/// Sends checks to a router, one call at a time. Clones share a connection.
#[derive(Clone)]
pub struct Client {
    connection: Connection,
    method: CheckMethod,
    response_timeout: Duration,
}

/// Decodes only the verdict of a `CheckResponse`. An unspecified verdict means that the number had an error.
#[derive(Clone, PartialEq, Message)]
pub struct SlimCheckResponse {
    /// A [`Verdict`].
    #[prost(enumeration = "Verdict", tag = "2")]
    pub verdict: i32,
}

/// Decodes only the verdicts of a `BulkCheckResponse`.
#[derive(Clone, PartialEq, Message)]
struct SlimBulkResponse {
    #[prost(message, repeated, tag = "1")]
    results: Vec<SlimCheckResponse>,
}

/// Decodes only the verdicts of a `PackedCheckResponse`.
#[derive(Clone, PartialEq, Message)]
struct SlimPackedResponse {
    #[prost(bytes = "vec", tag = "1")]
    verdicts: Vec<u8>,
}

// === impl Client ===

impl Client {
    /// Connects to `http://host:port` or `https://host:port`. `response_timeout` limits the wait for each response.
    pub async fn connect(
        router: &str,
        credentials: &Credentials,
        method: CheckMethod,
        response_timeout: Duration,
    ) -> Result<Self, Status> {
        let path = match method {
            CheckMethod::Unary => "/dnc.v1.CheckService/Check",
            CheckMethod::Bulk(_) => "/dnc.v1.CheckService/BulkCheck",
            CheckMethod::Packed(_) => "/dnc.v1.CheckService/PackedCheck",
            CheckMethod::Stream(_) => "/dnc.v1.CheckService/CheckStream",
        };
        Ok(Self { connection: Connection::open(router, credentials, path).await?, method, response_timeout })
    }

    /// Checks the numbers from `next_query` until the window ends.
    pub async fn run(mut self, mut next_query: impl FnMut() -> Query, window: Window) -> Tally {
        let mut tally = Tally::new(window);
        while window.is_running() {
            let result = match self.method {
                CheckMethod::Stream(max_in_flight) => {
                    self.stream(max_in_flight, &mut next_query, &mut tally, window).await
                }
                CheckMethod::Unary => self.call(vec![next_query()], &mut tally).await,
                CheckMethod::Bulk(size) | CheckMethod::Packed(size) => {
                    self.call((0..size).map(|_| next_query()).collect(), &mut tally).await
                }
            };
            if let Err(status) = result {
                tally.record_failure(&status);
                sleep(FAILURE_BACKOFF).await;
            }
        }
        tally
    }

    /// Makes one call, for a caller with its own schedule. The client's method must be [`CheckMethod::Unary`].
    pub async fn check(mut self, query: Query) -> Result<Verdict, Status> {
        Ok(self.timed_call::<SlimCheckResponse>(&query.request()).await?.1.verdict())
    }

    /// Checks `queries` in one call, and records the result.
    async fn call(&mut self, queries: Vec<Query>, tally: &mut Tally) -> Result<(), Status> {
        match self.method {
            CheckMethod::Packed(_) => {
                let numbers = queries.iter().map(|query| query.digits).collect();
                let request = PackedCheckRequest { numbers, ..PackedCheckRequest::default() };
                let (started, response): (_, SlimPackedResponse) = self.timed_call(&request).await?;
                tally.record_verdicts(
                    started,
                    &queries,
                    response.verdicts.iter().map(|verdict| unpack_verdict(*verdict)),
                )
            }
            CheckMethod::Bulk(_) => {
                let item = |query: &Query| BulkItem { phone_number: e164(*query), ..BulkItem::default() };
                let request =
                    BulkCheckRequest { items: queries.iter().map(item).collect(), ..BulkCheckRequest::default() };
                let (started, response): (_, SlimBulkResponse) = self.timed_call(&request).await?;
                tally.record_verdicts(started, &queries, response.results.iter().map(SlimCheckResponse::verdict))
            }
            CheckMethod::Unary | CheckMethod::Stream(_) => {
                let (started, response): (_, SlimCheckResponse) = self.timed_call(&queries[0].request()).await?;
                tally.record_verdicts(started, &queries, [response.verdict()].into_iter())
            }
        }
    }

    /// Makes a unary call. Returns its start time and the response.
    async fn timed_call<M: Message + Default>(&mut self, request: &impl Message) -> Result<(Instant, M), Status> {
        let started = Instant::now();
        let response = with_timeout(self.response_timeout, async {
            let mut call = self.connection.start_call().await?;
            call.enqueue(request);
            call.flush(true);
            // Read to the end of the call: the response is valid only if the gRPC status is OK.
            while call.receive().await? {}
            call.try_decode()?.ok_or_else(|| Status::data_loss("a result is missing from the response"))
        });
        Ok((started, response.await?))
    }

    /// Runs one stream until the window ends or the stream fails. Responses arrive in request order.
    async fn stream(
        &mut self,
        max_in_flight: usize,
        next_query: &mut impl FnMut() -> Query,
        tally: &mut Tally,
        window: Window,
    ) -> Result<(), Status> {
        let mut call = with_timeout(self.response_timeout, self.connection.start_call()).await?;
        let mut pending = VecDeque::with_capacity(max_in_flight);
        while window.is_running() {
            while pending.len() < max_in_flight {
                let query = next_query();
                call.enqueue(&query.request());
                pending.push_back((query, Instant::now()));
            }
            let response: SlimCheckResponse = loop {
                if let Some(response) = call.try_decode()? {
                    break response;
                }
                call.flush(false);
                if !with_timeout(self.response_timeout, call.receive()).await? {
                    return Err(Status::data_loss("the stream closed before all responses arrived"));
                }
            };
            let (query, started) =
                pending.pop_front().ok_or_else(|| Status::internal("received a response without a request"))?;
            tally.record_verdicts(started, &[query], [response.verdict()].into_iter())?;
        }
        Ok(())
    }
}

// === impl Query ===

impl Query {
    /// Builds the request that checks this number.
    pub fn request(self) -> CheckRequest {
        CheckRequest { phone_number: e164(self), ..CheckRequest::default() }
    }
}

async fn with_timeout<T>(duration: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    timeout(duration, call).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("the request timed out")))
}

fn e164(query: Query) -> String {
    format!("+{}", query.digits)
}

fn unpack_verdict(verdict: u8) -> Verdict {
    match PackedVerdict::try_from(i32::from(verdict)) {
        Ok(PackedVerdict::Clear) => Verdict::Clear,
        Ok(PackedVerdict::Listed) => Verdict::Listed,
        Ok(PackedVerdict::Invalid | PackedVerdict::Unspecified) | Err(_) => Verdict::Unspecified,
        Ok(_) => Verdict::Unknown,
    }
}

#[cfg(test)]
mod tests;
