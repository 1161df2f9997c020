//! The system that a workload runs against: a real cluster through the public client, or a fake in the harness's own
//! tests.

use std::future::Future;

use anyhow::Result;
use dnc_client::{Client, Error};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_proto::v1;
use tonic::Code;

use crate::cluster::RouterEndpoint;
use crate::grpc;
use crate::history::{MIXED_REVISIONS_ERROR, WriteOutcome};

/// A system that serves checks and writes.
pub trait Target: Send + Sync + 'static {
    fn check(&self, number: PhoneNumber) -> impl Future<Output = Result<Verdict, String>>;

    /// Checks several numbers in one request, and returns one result per number, in order.
    fn check_all(&self, numbers: &[PhoneNumber]) -> impl Future<Output = Vec<Result<Verdict, String>>>;

    fn suppress(&self, number: PhoneNumber) -> impl Future<Output = WriteOutcome>;

    /// Removes all suppressions of a number.
    fn remove_suppression(&self, number: PhoneNumber) -> impl Future<Output = WriteOutcome>;
}

/// A real cluster, accessed through its routers with the documented retry policy.
#[derive(Clone)]
pub struct ClusterTarget {
    client: Client,
}

// === impl ClusterTarget ===

impl ClusterTarget {
    /// Creates a target that tries these routers in order.
    pub fn new(endpoints: &[RouterEndpoint]) -> Result<ClusterTarget> {
        Ok(ClusterTarget { client: RouterEndpoint::client(endpoints)? })
    }

    /// Creates one target per client, each with its own connections. The preferred router is assigned round-robin.
    pub fn for_clients(endpoints: &[RouterEndpoint], clients: u32) -> Result<Vec<ClusterTarget>> {
        let mut endpoints = endpoints.to_vec();
        (0..clients)
            .map(|_| {
                let target = ClusterTarget::new(&endpoints);
                endpoints.rotate_left(1);
                target
            })
            .collect()
    }
}

impl Target for ClusterTarget {
    async fn check(&self, number: PhoneNumber) -> Result<Verdict, String> {
        let request = v1::CheckRequest { phone_number: number.to_string(), ..v1::CheckRequest::default() };
        let response = self.client.check(request).await.map_err(|error| error.to_string())?;
        extract_verdict(number, &response)
    }

    async fn check_all(&self, numbers: &[PhoneNumber]) -> Vec<Result<Verdict, String>> {
        let item = |number: &PhoneNumber| v1::BulkItem { phone_number: number.to_string(), ..v1::BulkItem::default() };
        let request =
            v1::BulkCheckRequest { items: numbers.iter().map(item).collect(), ..v1::BulkCheckRequest::default() };
        let failed = |error: String| vec![Err(error); numbers.len()];
        match self.client.bulk_check(request).await {
            Ok(response) if response.results.iter().any(|result| result.revision != response.revision) => {
                failed(MIXED_REVISIONS_ERROR.into())
            }
            Ok(response) if response.results.len() == numbers.len() => {
                numbers.iter().zip(&response.results).map(|(number, result)| extract_verdict(*number, result)).collect()
            }
            Ok(response) => failed(format!("{} results for {} numbers", response.results.len(), numbers.len())),
            Err(error) => failed(error.to_string()),
        }
    }

    async fn suppress(&self, number: PhoneNumber) -> WriteOutcome {
        let request = v1::AddSuppressionRequest {
            phone_number: number.to_string(),
            reason: "asked not to be called".into(),
            added_by: "workload".into(),
            ..v1::AddSuppressionRequest::default()
        };
        outcome(self.client.add_suppression(request).await)
    }

    async fn remove_suppression(&self, number: PhoneNumber) -> WriteOutcome {
        let request = v1::RemoveSuppressionRequest {
            phone_number: number.to_string(),
            reason: "entered by mistake".into(),
            removed_by: "workload".into(),
            ..v1::RemoveSuppressionRequest::default()
        };
        outcome(self.client.remove_suppression(request).await)
    }
}

fn extract_verdict(number: PhoneNumber, response: &v1::CheckResponse) -> Result<Verdict, String> {
    if response.phone_number != number.to_string() {
        return Err("the response is for a different number".into());
    }
    grpc::verdict(response).map_err(|error| error.to_string())
}

/// A write counts as rejected only if the error guarantees that it had no effect.
fn outcome<T>(result: Result<T, Error>) -> WriteOutcome {
    let Err(error) = result else {
        return WriteOutcome::Acknowledged;
    };
    match error {
        Error::Status(status) => match status.code() {
            Code::InvalidArgument | Code::NotFound | Code::FailedPrecondition => WriteOutcome::Rejected,
            _ => WriteOutcome::Unknown,
        },
        _ => WriteOutcome::Unknown,
    }
}
