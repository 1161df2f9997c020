//! The gRPC form of the API: `dnc.v1`, with health and reflection.
//!
//! Reads messages, calls the rooms above, writes messages. UNKNOWN is an answer here, not an error:
//! a status other than OK means that a request was wrong or a write did not happen. Start at
//! [`services`].

mod batches;
mod bulk;
mod check;
mod direct;
mod gate;
mod packed;
mod services;
mod single;
mod stream;
mod transfers;

use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY};
use std::convert::Infallible;
use std::task::{Context, Poll};

use dnc_core::failure::Failure;
use dnc_core::ids::TenantId;
use dnc_core::privacy::{log_key, masked};
use dnc_core::privacy::{log_key, masked};
use dnc_meta_client::trace::{Parent, TRACEPARENT};
use dnc_proto::served::check_service_server::{self, CheckServiceServer};
use dnc_proto::v1;
use futures::future::{BoxFuture, ready};
use futures::{FutureExt, TryFutureExt};
use http::HeaderValue;
use hyper::body::Incoming;
use hyper::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::Service;

pub use self::direct::ShortcutHandler;
use super::heavy;
use super::state::State;
use crate::caller;
use crate::grpc_status::{name, named_error, status};

/// Largest request, bytes: a bulk of the most numbers with the longest ids, or a piece of an import.
const MAX_REQUEST_BYTES: usize = 16 << 20;

/// All gRPC services. Checks are not looked for among the others, which costs about as much as judging one.
#[derive(Clone)]
pub struct Services {
    state: State,
    checks: CheckServiceServer<check::Service>,
    others: Routes,
}

/// All gRPC services, and the handle by which health is told.
pub fn services(state: &State) -> Result<(Services, HealthReporter), tonic_reflection::server::Error> {
    let (reporter, health) = tonic_health::server::health_reporter();
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    // Many tools ask by the older version alone.
    let (reflection, older_reflection) = (described().build_v1()?, described().build_v1alpha()?);
    let mut routes = Routes::builder();
    services::add_services(&mut routes, state);
    routes.add_service(health).add_service(reflection).add_service(older_reflection);
    let checks = CheckServiceServer::new(check::Service(state.clone())).max_decoding_message_size(MAX_REQUEST_BYTES);
    Ok((Services { state: state.clone(), checks, others: routes.routes().prepare() }, reporter))
}

// === impl Services ===

impl Service<Request<Incoming>> for Services {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Incoming>) -> Self::Future {
        // Given here, so that errors name their request too, whoever makes them.
        let given = caller::request_id(request.headers().get(REQUEST_ID_KEY).map(HeaderValue::as_bytes));
        let id = HeaderValue::from_str(&given).expect("an id is printable");
        request.headers_mut().insert(REQUEST_ID_KEY, id.clone());
        let parent = Parent::named(request.headers().get(TRACEPARENT).map(HeaderValue::as_bytes));
        let path = request.uri().path();
        let answered =
            match path.strip_prefix('/').and_then(|path| path.strip_prefix(check_service_server::SERVICE_NAME)) {
                Some(stream::METHOD) => ready(Ok(stream::serve(&self.state, request, parent.clone()))).boxed(),
                Some(method) if method.starts_with('/') => self.checks.call(request),
                _ if heavy::is_heavy("POST", path) => {
                    heavy::answer(self.others.call(request)).map_ok(|response| response.map(Body::new)).boxed()
                }
                _ => self.others.call(request).boxed(),
            };
        let with_id = |mut response: Response<Body>| {
            response.headers_mut().entry(REQUEST_ID_KEY).or_insert(id);
            response
        };
        parent.around(answered.map_ok(with_id)).boxed()
    }
}

/// Tells health whether this router can answer.
pub async fn report(reporter: &HealthReporter, ready: bool) {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    // The empty name is the whole process.
    for service in [""].iter().chain(dnc_proto::endpoint::SERVICES) {
        reporter.set_service_status(service, status).await;
    }
}

/// The tenant that a call names in its metadata.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn tenant(state: &State, metadata: &MetadataMap) -> Result<TenantId, Status> {
    let given = metadata.get(TENANT_KEY).map(|name| name.as_bytes());
    caller::tenant(&state.cluster.known(), given).map_err(|why| status(&why))
}

/// A request's id as spans show it: with the numbers that it may hold named by the cluster's key.
fn shown_id(state: &State, request_id: &str) -> String {
    masked(request_id, log_key(&state.cluster.known().catalog)).into_owned()
}

/// An answer that names its request.
fn named<T>(message: T, request_id: &str) -> tonic::Response<T> {
    let mut response = tonic::Response::new(message);
    name(response.metadata_mut(), request_id);
    response
}
