//! The gRPC form of the API: `dnc.v1`, with health and reflection.
//!
//! UNKNOWN is an answer here, not an error:
//! a status other than OK means that a request was wrong or a write did not happen. Start at
//! [`services`].

mod bulk;
mod check;
mod direct;
mod gate;
mod guard;
mod packed;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use dnc_api::Call;
use dnc_api::grpc::{MAX_REQUEST_BYTES, Methods, status};
use dnc_meta_client::trace::{Parent, TRACEPARENT};
use dnc_pipeline::{Api, AuthError, Peer, Rejection, RequestHead, Ticket, bearer};
use dnc_proto::endpoint::{self, NO_HANDLER, Weight};
use dnc_proto::served::check_service_server::{self, CheckServiceServer};
use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY, v1};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, header};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::Service;

pub(crate) use self::direct::ShortcutHandler;
use self::guard::GuardedBody;
use super::admitted::{AdmittedBody, name_tenant};
use super::heavy;
use crate::State;

/// All gRPC services. Checks are not looked for among the others, which costs about as much as judging one.
#[derive(Clone)]
pub struct Services {
    state: State,
    checks: CheckServiceServer<check::Service>,
    methods: Arc<Methods>,
    /// Health and reflection.
    others: Routes,
    /// The connection that these requests arrive on.
    peer: Arc<Peer>,
}

/// All gRPC services, and the handle by which health is told.
pub fn services(
    state: &State,
    services: &[Arc<dyn dnc_api::Service>],
) -> Result<(Services, HealthReporter), tonic_reflection::server::Error> {
    let (reporter, health) = tonic_health::server::health_reporter();
    let described = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    // Many tools ask by the older version alone.
    let (reflection, older_reflection) = (described().build_v1()?, described().build_v1alpha()?);
    let mut routes = Routes::builder();
    routes.add_service(health).add_service(reflection).add_service(older_reflection);
    let mut methods = Methods::default();
    methods.add(gate::PATH, Box::new(|call, request| gate::gate(call, request).boxed()));
    services.iter().cloned().for_each(|service| service.grpc(&mut methods));
    let checks = CheckServiceServer::new(check::Service).max_decoding_message_size(MAX_REQUEST_BYTES);
    Ok((
        Services {
            state: state.clone(),
            checks,
            methods: Arc::new(methods),
            others: routes.routes().prepare(),
            peer: Arc::default(),
        },
        reporter,
    ))
}

// === impl Services ===

impl Services {
    /// The services for one connection.
    pub fn for_peer(&self, peer: Arc<Peer>) -> Self {
        Self { peer, ..self.clone() }
    }

    /// Has the pipeline admit a request, and runs its handler.
    async fn respond(mut self, request: Request<Incoming>, request_id: &str) -> Result<Response<Body>, Rejection> {
        let (path, headers) = (request.uri().path(), request.headers());
        let text = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
        let check_method =
            path.strip_prefix('/').and_then(|path| path.strip_prefix(check_service_server::SERVICE_NAME));
        let (is_stream, is_check) =
            (check_method == Some(stream::METHOD), check_method.is_some_and(|it| it.starts_with('/')));
        let (endpoint, parent) = (endpoint::find("POST", path), Parent::named(text(TRACEPARENT)));
        let ticket = self.state.pipeline.admit(RequestHead {
            api: if is_stream { Api::Stream } else { Api::Grpc },
            endpoint,
            peer: &self.peer,
            credential: text(header::AUTHORIZATION.as_str()).map(bearer),
            tenant: text(TENANT_KEY),
            request_id,
            timeout: timeout(headers).filter(|_| !is_stream),
        })?;
        let guarded = |body| GuardedBody::new(body, ticket.clone(), endpoint.unwrap_or(&NO_HANDLER));
        let mut request = request.map(guarded);
        request.extensions_mut().insert(ticket.clone());
        let handler = parent.clone().around(async {
            let Ok(response) = if is_stream {
                Ok(stream::serve(&self.state, &ticket, request, parent))
            } else if is_check {
                self.checks.call(request).await
            } else if let Some(method) = self.methods.get(request.uri().path()) {
                let call = Call {
                    context: Arc::clone(&self.state),
                    ticket: ticket.clone(),
                    timeout: timeout(request.headers()),
                };
                let response = method.serve(call, request.map(Body::new)).map(Ok);
                if endpoint.is_some_and(|endpoint| endpoint.weight == Weight::Heavy) {
                    ticket.take_turns(heavy::answer(response)).await.map(|response| response.map(Body::new))
                } else {
                    response.await
                }
            } else {
                self.others.call(request).await
            };
            response
        });
        let mut response = ticket.run(handler).await?;
        name_tenant(&ticket, response.headers_mut());
        Ok(response.map(|body| Body::new(AdmittedBody::new(body, ticket, key_ended))))
    }
}

impl Service<Request<Incoming>> for Services {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Incoming>) -> Self::Future {
        // Assigned here, so that every response has it, including rejections.
        let request_id = dnc_pipeline::request_id(request.headers().get(REQUEST_ID_KEY).map(HeaderValue::as_bytes));
        let value = HeaderValue::from_str(&request_id).expect("an id is printable");
        request.headers_mut().insert(REQUEST_ID_KEY, value.clone());
        let services = self.clone();
        async move {
            let response = services.respond(request, &request_id).await;
            let mut response = response.unwrap_or_else(|why| status(&why).into_http());
            response.headers_mut().entry(REQUEST_ID_KEY).or_insert(value);
            Ok(response)
        }
        .boxed()
    }
}

/// The trailers of a stream whose key expired or was revoked.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn key_ended(why: AuthError) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status(&why).add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

/// The client's timeout.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    dnc_shortcut::parse_timeout(headers.get("grpc-timeout")?.to_str().ok()?)
}

/// A request's ticket and message.
fn admitted<M>(request: tonic::Request<M>) -> (Ticket, M) {
    let (_, mut extensions, message) = request.into_parts();
    (extensions.remove().expect("`Services` admits every request"), message)
}

/// Tells health whether this router can answer.
pub async fn report(reporter: &HealthReporter, ready: bool) {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    // The empty name is the whole process.
    for service in [""].iter().chain(dnc_proto::endpoint::SERVICES) {
        reporter.set_service_status(service, status).await;
    }
}
