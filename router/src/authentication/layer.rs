//! Authentication before the gRPC services.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::http::{HeaderMap, HeaderValue, Request, Response, header};
use dnc_cluster::actor;
use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY};
use futures::future::{BoxFuture, Either, MapOk, ready};
use futures::{FutureExt, TryFutureExt};
use hyper::body::{Bytes, Frame};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

use super::body::Guarded;
use super::{Authentication, Peer, Refused, Session, doors};
use crate::admission::Held;
use crate::caller;
use crate::grpc_status::{named_error, status};

/// Services of one connection that are there for those who may call them.
#[derive(Clone)]
pub struct Authenticate<S> {
    services: S,
    authentication: Authentication,
    peer: Arc<Peer>,
}

type Answer = Response<Guarded<Held<Body>>>;

/// The key that a header `authorization` holds, if it is one.
pub fn bearer(value: &[u8]) -> &[u8] {
    const SCHEME: &[u8] = b"bearer ";
    match value.split_at_checked(SCHEME.len()) {
        Some((scheme, key)) if scheme.eq_ignore_ascii_case(SCHEME) => key.trim_ascii(),
        // Of another scheme: then it is no key either.
        _ => value,
    }
}

/// What a gRPC caller is told that was refused. It names the request as that named itself.
fn refused(why: Refused, request_id: Option<&HeaderValue>) -> Answer {
    let id = caller::request_id(request_id.map(HeaderValue::as_bytes));
    named_error(status(&why), &id).into_http().map(|body| Guarded::open(Held::free(body)))
}

/// The end of a stream whose key has ended.
#[allow(clippy::result_large_err)] // tonic's own error type.
fn end(why: Refused) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    status(&why).add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

// === impl Authenticate ===

impl<S> Authenticate<S> {
    /// Puts authentication before services, for the calls of one connection.
    pub fn new(services: S, authentication: Authentication, peer: Arc<Peer>) -> Self {
        Self { services, authentication, peer }
    }
}

impl<S, R> Service<Request<R>> for Authenticate<S>
where
    S: Service<Request<R>, Response = Response<Held<Body>>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send + 'static,
    R: Send + 'static,
{
    type Response = Answer;
    type Error = Infallible;
    type Future =
        Either<BoxFuture<'static, Result<Answer, Infallible>>, MapOk<S::Future, fn(Response<Held<Body>>) -> Answer>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.services.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<R>) -> Self::Future {
        let open: fn(Response<Held<Body>>) -> Answer = |answer| answer.map(Guarded::open);
        if self.authentication.is_off() {
            return Either::Right(self.services.call(request).map_ok(open));
        }
        let (path, headers) = (request.uri().path(), request.headers());
        let key = headers.get(header::AUTHORIZATION).map(|value| bearer(value.as_bytes()));
        let tenant = headers.get(TENANT_KEY).map(|name| name.as_bytes());
        let is_check = doors::asks_shards(path);
        match self.authentication.enter(&self.peer, ("POST", path), key, tenant) {
            Err(why) => Either::Left(ready(Ok(refused(why, request.headers().get(REQUEST_ID_KEY)))).boxed()),
            Ok(None) => Either::Right(self.services.call(request).map_ok(open)),
            Ok(Some(session)) => {
                if let Some(tenant) = session.tenant() {
                    request.headers_mut().insert(TENANT_KEY, tenant.clone());
                }
                request.extensions_mut().insert(session.clone());
                Either::Left(answer(self.services.clone(), request, session, is_check).boxed())
            }
        }
    }
}

/// Has a call answered as long as its key is good.
async fn answer<S, R>(
    mut services: S,
    request: Request<R>,
    session: Session,
    is_check: bool,
) -> Result<Answer, Infallible>
where
    S: Service<Request<R>, Response = Response<Held<Body>>, Error = Infallible>,
{
    let id = request.headers().get(REQUEST_ID_KEY).cloned();
    if !is_check && let Err(why) = session.confirm().await {
        return Ok(refused(why, id.as_ref()));
    }
    let answer = tokio::select! {
        biased;
        answer = actor::acting(Arc::clone(session.name()), services.call(request)) => answer?,
        why = session.clone().ended() => return Ok(refused(why.meanwhile(is_check), id.as_ref())),
    };
    Ok(match session.recheck() {
        Ok(()) => answer.map(|body| Guarded::new(body, session, end)),
        Err(why) => refused(why.meanwhile(is_check), id.as_ref()),
    })
}
