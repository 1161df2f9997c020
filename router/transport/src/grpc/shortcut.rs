//! Connects the shortcut, the HTTP/2 fast path for unary checks, to the check pipeline.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::{Arc, LazyLock};

use dnc_api::grpc::{status, status_with_request_id};
use dnc_meta_client::trace::RemoteParent;
use dnc_pipeline::{Api, GateDecision, PeerState, Pipeline, Rejection, RequestHead, Ticket, bearer_credential};
use dnc_proto::PreparedResponse;
use dnc_proto::endpoint::{self, Endpoint};
use dnc_shortcut::CallHandler;
use dnc_shortcut::call::{Call, CallResponse, EncodedReply, Method, Request};
use futures::StreamExt;
use futures::stream::{BoxStream, FuturesUnordered};
use tonic::Status;

use super::{check, packed};
use crate::admitted::add_tenant_headers;

/// The endpoint of each [`Method`], looked up once.
static ENDPOINTS: LazyLock<[Option<&Endpoint>; 3]> =
    LazyLock::new(|| Method::ALL.map(|method| endpoint::find("POST", method.path())));

/// Handles the calls that the shortcut intercepts on one connection.
pub struct ShortcutHandler {
    /// Admits and evaluates the calls.
    pub pipeline: Pipeline,
    /// The client at the other end of the connection.
    pub peer: Arc<PeerState>,
}

/// A `GateResponse` whose check is already encoded.
#[derive(prost::Message)]
struct PreparedGateResponse {
    #[prost(bool, tag = "1")]
    allowed: bool,
    #[prost(message, optional, tag = "2")]
    check: Option<PreparedResponse>,
}

impl CallHandler for ShortcutHandler {
    type Permit = Ticket;

    fn handle(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<CallResponse<Ticket>>> {
        let count = calls.len().max(1);
        calls.into_iter().map(|call| self.start(call)).collect::<FuturesUnordered<_>>().ready_chunks(count).boxed()
    }
}

impl ShortcutHandler {
    /// Admits a call immediately. The returned future runs the check.
    fn start(
        &self,
        Call { stream, method, metadata, request }: Call,
    ) -> impl Future<Output = CallResponse<Ticket>> + use<> {
        let request_id = dnc_pipeline::request_id(metadata.request_id.as_deref());
        let admission = self.pipeline.admit(RequestHead {
            api: Api::Grpc,
            endpoint: ENDPOINTS[method as usize],
            peer: &self.peer,
            forwarded_for: None,
            credential: metadata.authorization.as_deref().map(bearer_credential),
            tenant: metadata.tenant.as_deref(),
            request_id: &request_id,
            timeout: metadata.timeout,
            omit: metadata.omit.as_deref(),
        });
        RemoteParent::from_header(metadata.traceparent.as_deref()).scope(async move {
            let failed = |error: Status, request_id: &str| Err(Box::new(status_with_request_id(error, request_id)));
            let result = match (&admission, request) {
                (Ok(ticket), Ok(request)) => match respond(ticket, request).await {
                    Ok(body) => {
                        let tenant = ticket.tenant_name().map(|(name, is_defaulted)| (name.clone(), is_defaulted));
                        Ok(EncodedReply { request_id, tenant, body })
                    }
                    Err(error) => {
                        let mut status = status(&error);
                        add_tenant_headers(ticket, status.metadata_mut().as_mut());
                        failed(status, &request_id)
                    }
                },
                (Ok(_), Err(error)) => failed(status(&error), &request_id),
                (Err(error), _) => failed(status(error), &request_id),
            };
            CallResponse { stream, result, _permit: admission.ok() }
        })
    }
}

/// Runs the check and encodes its response.
async fn respond(ticket: &Ticket, request: Request) -> Result<Vec<u8>, Rejection> {
    Ok(match request {
        Request::Check(request) => EncodedReply::encode_body(&check::single(ticket, request).await?),
        Request::Gate(request) => {
            let (GateDecision { allowed, result }, correlation_id) = check::gate(ticket, request).await?;
            EncodedReply::encode_body(&PreparedGateResponse {
                allowed,
                check: Some(result.into_prepared(&correlation_id)),
            })
        }
        // Boxed, so that single checks do not pay for the size of this future.
        Request::Packed(request) => EncodedReply::encode_body(&Box::pin(packed::check(ticket, request)).await?),
    })
}
