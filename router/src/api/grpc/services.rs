//! The gRPC services, generated from the .proto files by `proto/codegen/grpc.rs`.

use dnc_proto::status::with_failure;
use dnc_proto::v1;
use futures::stream::BoxStream;
use tonic::{Request, Status};
use tracing::Instrument;

use super::gate::gate;
use super::{MAX_REQUEST_BYTES, named, shown_id, status, tenant};
use crate::api::operations::{Call, Error};
use crate::api::state::State;
use crate::caller::{grpc_request_id, grpc_timeout};

/// The messages of a server stream.
pub type Responses<T> = BoxStream<'static, Result<T, Status>>;

struct Service(State);

dnc_proto::grpc_services!();

impl Service {
    /// The call that a request makes, and its request id.
    fn begin<M>(&self, request: &Request<M>) -> (Call, String) {
        let (session, metadata) = (request.extensions().get().cloned(), request.metadata());
        (Call { state: self.0.clone(), session, timeout: grpc_timeout(metadata.as_ref()) }, grpc_request_id(metadata))
    }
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
