//! The gRPC services, generated from the .proto files by `proto/codegen/grpc.rs`.

use dnc_core::privacy::{log_key, masked};
use dnc_proto::status::with_failure;
use dnc_proto::v1;
use futures::stream::BoxStream;
use tonic::{Request, Status};
use tracing::Instrument;

use super::gate::gate;
use super::{MAX_REQUEST_BYTES, admitted, status, timeout};
use crate::api::operations::{Call, Error};
use crate::api::state::State;

/// The messages of a server stream.
pub type Responses<T> = BoxStream<'static, Result<T, Status>>;

struct Service(State);

dnc_proto::grpc_services!();

impl Service {
    /// The call that a request makes, and its message.
    fn begin<M>(&self, request: Request<M>) -> (Call, M) {
        let timeout = timeout(request.metadata().as_ref());
        let (ticket, message) = admitted(request);
        (Call { state: self.0.clone(), ticket, timeout }, message)
    }
}

/// A request's id for spans, with any phone number in it masked.
fn shown_id(call: &Call) -> String {
    masked(call.ticket.request_id(), log_key(&call.cluster.known().catalog)).into_owned()
}

impl From<Error> for Status {
    fn from(Error(details): Error) -> Self {
        let plain = status(&*details);
        match &details.import {
            Some(failure) => with_failure(&plain, failure),
            None => plain,
        }
    }
}
