//! The gRPC API: `dnc.v1`, with health and reflection.
//!
//! An UNKNOWN verdict is a successful response. A status other than OK means that a request was invalid or a write
//! failed. Start at [`services`].
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

mod bulk;
mod check;
mod gate;
mod guard;
mod packed;
mod shortcut;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use dnc_api::Call;
use dnc_api::grpc::{MAX_REQUEST_BYTES, Methods, status};
use dnc_meta_client::trace::{RemoteParent, TRACEPARENT};
use dnc_pipeline::{Api, AuthError, PeerState, Rejection, RequestHead, Ticket, bearer_credential};
use dnc_proto::endpoint::{self, NO_HANDLER, Weight};
use dnc_proto::served::check_service_server::{self, CheckServiceServer};
use dnc_proto::{OMIT_KEY, REQUEST_ID_KEY, TENANT_KEY, v1};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;
use tower::Service;

use self::guard::GuardedBody;
pub(crate) use self::shortcut::ShortcutHandler;
use super::admitted::{AdmittedBody, add_tenant_headers};
use super::heavy;
use crate::State;

/// All gRPC services. Checks bypass the route lookup, which costs about as much as evaluating a check.
#[derive(Clone)]
pub struct Services {
    state: State,
    checks: CheckServiceServer<check::Service>,
    methods: Arc<Methods>,
    /// Health and reflection.
    standard_services: Routes,
    /// The connection that these requests arrive on.
    peer: Arc<PeerState>,
}

/// Builds all gRPC services, and the handle that sets their health status.
pub fn services(
    state: &State,
    services: &[Arc<dyn dnc_api::Service>],
) -> Result<(Services, HealthReporter), tonic_reflection::server::Error> {
    let (reporter, health) = tonic_health::server::health_reporter();
    let reflection_builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            // Tools need `google.rpc.ErrorInfo` to print the details of an error.
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
    };
    // Many tools support only v1alpha.
    let (reflection, reflection_v1alpha) = (reflection_builder().build_v1()?, reflection_builder().build_v1alpha()?);
    let mut routes = Routes::builder();
    routes.add_service(health).add_service(reflection).add_service(reflection_v1alpha);
    let mut methods = Methods::default();
    methods.add(gate::PATH, Box::new(|call, request| gate::gate(call, request).boxed()));
    services.iter().cloned().for_each(|service| service.grpc(&mut methods));
    let checks = CheckServiceServer::new(check::Service).max_decoding_message_size(MAX_REQUEST_BYTES);
    Ok((
        Services {
            state: state.clone(),
            checks,
            methods: Arc::new(methods),
            standard_services: routes.routes().prepare(),
            peer: Arc::default(),
        },
        reporter,
    ))
}

// === impl Services ===

impl Services {
    /// The services for one connection.
    pub fn for_peer(&self, peer: Arc<PeerState>) -> Self {
        Self { peer, ..self.clone() }
    }

    /// Admits a request through the pipeline, and runs its handler.
    async fn respond(mut self, request: Request<Incoming>, request_id: &str) -> Result<Response<Body>, Rejection> {
        let (path, headers) = (request.uri().path(), request.headers());
        let header_bytes = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
        let check_method =
            path.strip_prefix('/').and_then(|path| path.strip_prefix(check_service_server::SERVICE_NAME));
        let (is_stream, is_check) =
            (check_method == Some(stream::METHOD), check_method.is_some_and(|method| method.starts_with('/')));
        let (endpoint, parent) = (endpoint::find("POST", path), RemoteParent::from_header(header_bytes(TRACEPARENT)));
        let ticket = self.state.pipeline.admit(RequestHead {
            api: if is_stream { Api::Stream } else { Api::Grpc },
            endpoint,
            peer: &self.peer,
            forwarded_for: crate::forwarded_for(headers),
            credential: header_bytes(header::AUTHORIZATION.as_str()).map(bearer_credential),
            tenant: header_bytes(TENANT_KEY),
            request_id,
            timeout: client_timeout(headers).filter(|_| !is_stream),
            omit: header_bytes(OMIT_KEY),
        })?;
        let guarded = |body| GuardedBody::new(body, ticket.clone(), endpoint.unwrap_or(&NO_HANDLER));
        let mut request = request.map(guarded);
        request.extensions_mut().insert(ticket.clone());
        let handler = parent.clone().scope(async {
            let Ok(response) = if is_stream {
                Ok(stream::serve(&self.state, &ticket, request, parent))
            } else if is_check {
                self.checks.call(request).await
            } else if let Some(method) = self.methods.get(request.uri().path()) {
                let call = Call {
                    context: Arc::clone(&self.state),
                    ticket: ticket.clone(),
                    timeout: client_timeout(request.headers()),
                };
                let response = method.serve(call, request.map(Body::new)).map(Ok);
                if endpoint.is_some_and(|endpoint| endpoint.weight == Weight::Heavy) {
                    ticket.run_cpu_limited(heavy::run(response)).await.map(|response| response.map(Body::new))
                } else {
                    response.await
                }
            } else {
                self.standard_services.call(request).await
            };
            response
        });
        let mut response = ticket.run(handler).await?;
        add_tenant_headers(&ticket, response.headers_mut());
        Ok(response.map(|body| Body::new(AdmittedBody::new(body, ticket, auth_error_trailers))))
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
        // gRPC reports its errors with status 200, which a proxy that was pointed at this port would take for a yes.
        let content_type = request.headers().get(header::CONTENT_TYPE).map(HeaderValue::as_bytes);
        if !content_type.is_some_and(|kind| kind.starts_with(b"application/grpc"))
            || request.uri().path().starts_with("/authz")
        {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return std::future::ready(Ok(response)).boxed();
        }
        // Assigned here, so that every response has it, including rejections.
        let request_id = dnc_pipeline::request_id(request.headers().get(REQUEST_ID_KEY).map(HeaderValue::as_bytes));
        let value = HeaderValue::from_str(&request_id).expect("request IDs are printable");
        request.headers_mut().insert(REQUEST_ID_KEY, value.clone());
        let services = self.clone();
        async move {
            let response = services.respond(request, &request_id).await;
            let mut response = response.unwrap_or_else(|error| status(&error).into_http());
            response.headers_mut().entry(REQUEST_ID_KEY).or_insert(value);
            Ok(response)
        }
        .boxed()
    }
}

/// The trailers of a stream whose key expired or was revoked.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn auth_error_trailers(error: AuthError) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status(&error).add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

/// Parses the `grpc-timeout` header.
fn client_timeout(headers: &HeaderMap) -> Option<Duration> {
    dnc_shortcut::parse_timeout(headers.get("grpc-timeout")?.to_str().ok()?)
}

/// A request's ticket and message.
fn split_request<M>(request: tonic::Request<M>) -> (Ticket, M) {
    let (_, mut extensions, message) = request.into_parts();
    (extensions.remove().expect("`Services` admits every request"), message)
}

/// Sets the health status of every service.
pub async fn report_health(reporter: &HealthReporter, ready: bool) {
    let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    // The empty name means the whole server.
    for service in [""].iter().chain(dnc_proto::endpoint::SERVICES) {
        reporter.set_service_status(service, status).await;
    }
}
