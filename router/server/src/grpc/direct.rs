//! The adapter between the shortcut and the pipeline.

use std::sync::{Arc, LazyLock};

use dnc_api::grpc::{named_error, status};
use dnc_meta_client::trace::Parent;
use dnc_pipeline::{Api, GateDecision, Peer, Pipeline, Rejection, RequestHead, Ticket, bearer};
use dnc_proto::PreparedResponse;
use dnc_proto::endpoint::{self, Endpoint};
use dnc_shortcut::Judge;
use dnc_shortcut::call::{Answer, Call, EncodedReply, Method, Request};
use futures::StreamExt;
use futures::stream::{BoxStream, FuturesUnordered};
use tonic::Status;

use super::{check, packed};
use crate::admitted::name_tenant;

/// The endpoint of each [`Method`], looked up once.
static ENDPOINTS: LazyLock<[Option<&Endpoint>; 3]> =
    LazyLock::new(|| Method::ALL.map(|method| endpoint::find("POST", method.path())));

/// Handles the calls that the shortcut takes out of one connection.
pub struct ShortcutHandler {
    /// The pipeline.
    pub pipeline: Pipeline,
    /// The connection.
    pub peer: Arc<Peer>,
}

/// A `GateResponse` whose check is already encoded.
#[derive(prost::Message)]
struct PreparedGateResponse {
    #[prost(bool, tag = "1")]
    passes: bool,
    #[prost(message, optional, tag = "2")]
    check: Option<PreparedResponse>,
}

impl Judge for ShortcutHandler {
    type Permit = Ticket;

    fn judge(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<Answer<Ticket>>> {
        let count = calls.len().max(1);
        calls.into_iter().map(|call| self.start(call)).collect::<FuturesUnordered<_>>().ready_chunks(count).boxed()
    }
}

impl ShortcutHandler {
    /// Admits a call now. The future checks it.
    fn start(&self, Call { stream, method, metadata, request }: Call) -> impl Future<Output = Answer<Ticket>> + use<> {
        let request_id = dnc_pipeline::request_id(metadata.request_id.as_deref());
        let admitted = self.pipeline.admit(RequestHead {
            api: Api::Grpc,
            endpoint: ENDPOINTS[method as usize],
            peer: &self.peer,
            credential: metadata.authorization.as_deref().map(bearer),
            tenant: metadata.tenant.as_deref(),
            request_id: &request_id,
            timeout: metadata.timeout,
        });
        Parent::named(metadata.traceparent.as_deref()).around(async move {
            let failed = |why: Status, request_id: &str| Err(Box::new(named_error(why, request_id)));
            let told = match (&admitted, request) {
                (Ok(ticket), Ok(request)) => match respond(ticket, request).await {
                    Ok(body) => {
                        let tenant = ticket.tenant_name().map(|(name, is_defaulted)| (name.clone(), is_defaulted));
                        Ok(EncodedReply { request_id, tenant, body })
                    }
                    Err(why) => {
                        let mut status = status(&why);
                        name_tenant(ticket, status.metadata_mut().as_mut());
                        failed(status, &request_id)
                    }
                },
                (Ok(_), Err(why)) => failed(status(&why), &request_id),
                (Err(why), _) => failed(status(why), &request_id),
            };
            Answer { stream, told, _permit: admitted.ok() }
        })
    }
}

/// The encoded response.
async fn respond(ticket: &Ticket, request: Request) -> Result<Vec<u8>, Rejection> {
    Ok(match request {
        Request::Check(request) => EncodedReply::body(&check::single(ticket, request).await?),
        Request::Gate(request) => {
            let (GateDecision { passes, answer }, correlation_id) = check::gate(ticket, request).await?;
            EncodedReply::body(&PreparedGateResponse { passes, check: Some(answer.into_prepared(&correlation_id)) })
        }
        // Boxed, so that single checks do not pay for the size of this future.
        Request::Packed(request) => EncodedReply::body(&Box::pin(packed::check(ticket, request)).await?),
    })
}
