//! How much is taken in at once: requests and connections beyond a bound are refused early, so that what is taken in is
//! answered in time.
//!
//! One bound for both APIs, of which each tenant has a share ([`share`]). A refused caller is told when to come back ([`turns`]), or
//! goes to another router. Probes are never refused: a router that is busy is not dead.

mod share;
mod turns;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, Request, Response};
use dnc_cluster::SharedCluster;
use dnc_core::failure::{Failure, Kind};
use dnc_proto::{REQUEST_ID_KEY, TENANT_KEY};
use futures::future::{Either, Ready, ready};
use hyper::body::{Body, Bytes, Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tower::Service;

pub use self::share::Permit;
use self::share::{Account, Refused, Shares};
use crate::caller;
use crate::grpc_status::{named_error, status};
use crate::options::Options;

/// Calls that are always taken in.
const PROBES: &str = "/grpc.health.v1.Health/";
/// Subscribers stay for days, and have a bound of their own.
const SUBSCRIBE: &str = "/dnc.v1.EventService/Subscribe";

/// What may be taken in at once. Clones share it.
#[derive(Clone)]
pub struct Admission {
    requests: Arc<Shares>,
    connections: Arc<Semaphore>,
    whose: Arc<Whose>,
    started: Instant,
}

/// Whose request names this tenant, or none, and whether the cluster has no other one.
type Whose = dyn Fn(Option<&[u8]>) -> (Account, bool) + Send + Sync;

/// Too many requests are under way; and how long to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Overloaded {
    /// Whoever asks.
    #[error("this router has as many requests under way as it takes; try again a little later, or another router")]
    Router(Duration),
    /// Of this tenant.
    #[error("this tenant has as many requests under way as are its share of this router; try again a little later")]
    Tenant(Duration),
}

/// A body during which its request is under way: a stream is not over when its first answer is there.
pub struct Held<B> {
    body: B,
    /// None for what needs none.
    _permit: Option<Permit>,
}

/// An answer that is being made, and its place.
pub struct Admitted<F> {
    answer: F,
    place: Option<Permit>,
}

/// gRPC services behind admission.
#[derive(Clone)]
pub struct Admit<S> {
    services: S,
    admission: Admission,
}

/// The tenant that a request names.
pub fn named(headers: &HeaderMap) -> Option<&[u8]> {
    headers.get(TENANT_KEY).map(|name| name.as_bytes())
}

// === impl Failure for Overloaded ===

impl Failure for Overloaded {
    fn kind(&self) -> Kind {
        Kind::Exhausted
    }

    fn retry_after(&self) -> Option<Duration> {
        let (Overloaded::Router(wait) | Overloaded::Tenant(wait)) = self;
        Some(*wait)
    }
}

// === impl Admission ===

impl Admission {
    /// Takes in as much as the options say, for the tenants of this cluster.
    pub fn new(options: &Options, cluster: SharedCluster) -> Self {
        let whose = move |named: Option<&[u8]>| {
            let known = cluster.known();
            (caller::tenant(&known, named).ok(), known.catalog.tenants.len() <= 1)
        };
        Self {
            requests: Shares::new(options.max_in_flight),
            connections: Arc::new(Semaphore::new(options.max_connections.min(Semaphore::MAX_PERMITS))),
            whose: Arc::new(whose),
            started: Instant::now(),
        }
    }

    /// A place for a request that names this tenant, or none, as long as it lives.
    pub fn request(&self, tenant: Option<&[u8]>) -> Result<Permit, Overloaded> {
        let (account, is_alone) = (self.whose)(tenant);
        self.requests.take(account, is_alone, || self.started.elapsed()).map_err(|(why, wait)| {
            let (what, why) = match why {
                Refused::Full => ("request", Overloaded::Router(wait)),
                Refused::Share => ("share", Overloaded::Tenant(wait)),
            };
            metrics::counter!("dnc_router_refused_total", "what" => what).increment(1);
            why
        })
    }

    /// A place for a connection.
    pub fn connection(&self) -> Option<OwnedSemaphorePermit> {
        let place = Arc::clone(&self.connections).try_acquire_owned().ok();
        if place.is_none() {
            metrics::counter!("dnc_router_refused_total", "what" => "connection").increment(1);
        }
        place
    }
}

// === impl Held ===

impl<B> Held<B> {
    /// Keeps the place for as long as the body is being sent.
    pub fn new(body: B, place: Permit) -> Self {
        Self { body, _permit: Some(place) }
    }

    /// A body that needs no place.
    pub fn free(body: B) -> Self {
        Self { body, _permit: None }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for Held<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

// === impl Admit ===

impl<S> Admit<S> {
    /// Puts admission before services.
    pub fn new(services: S, admission: Admission) -> Self {
        Self { services, admission }
    }
}

impl<S, R> Service<Request<R>> for Admit<S>
where
    S: Service<Request<R>, Response = Response<tonic::body::Body>>,
    S::Future: Unpin,
{
    type Response = Response<Held<tonic::body::Body>>;
    type Error = S::Error;
    type Future = Either<Ready<Result<Self::Response, S::Error>>, Admitted<S::Future>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.services.poll_ready(context)
    }

    fn call(&mut self, request: Request<R>) -> Self::Future {
        let place = match request.uri().path().starts_with(PROBES) || request.uri().path() == SUBSCRIBE {
            true => Ok(None),
            false => self.admission.request(named(request.headers())).map(Some),
        };
        match place {
            Ok(place) => Either::Right(Admitted { answer: self.services.call(request), place }),
            Err(why) => {
                let id = caller::request_id(request.headers().get(REQUEST_ID_KEY).map(|id| id.as_bytes()));
                Either::Left(ready(Ok(named_error(status(&why), &id).into_http().map(Held::free))))
            }
        }
    }
}

// === impl Admitted ===

impl<F, E> Future for Admitted<F>
where
    F: Future<Output = Result<Response<tonic::body::Body>, E>> + Unpin,
{
    type Output = Result<Response<Held<tonic::body::Body>>, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = ready!(Pin::new(&mut self.answer).poll(context))?;
        let place = self.place.take();
        Poll::Ready(Ok(answer.map(|body| Held { body, _permit: place })))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use dnc_cluster::testing::Fake;
    use dnc_proto::PUSHBACK_KEY;
    use tower::ServiceExt;

    use super::*;

    fn two() -> Admission {
        Admission::new(&Options { max_in_flight: 2, max_connections: 1, ..Options::default() }, Fake::founded().into())
    }

    async fn call(admission: &Admission, path: &str) -> Response<Held<tonic::body::Body>> {
        let services = tower::service_fn(|_: Request<()>| {
            ready(Ok::<_, Infallible>(Response::new(tonic::body::Body::new(axum::body::Body::from("answer")))))
        });
        let request = Request::builder().uri(path).body(()).expect("a request");
        Admit::new(services, admission.clone()).oneshot(request).await.expect("infallible")
    }

    #[tokio::test]
    async fn what_is_beyond_the_bound_is_refused_with_a_time_to_come_back() {
        let admission = two();
        let (first, second) = (call(&admission, "/x").await, call(&admission, "/x").await);
        let refused = call(&admission, "/x").await;
        assert_eq!(refused.headers()["grpc-status"], "8");
        let wait: u64 = refused.headers()[PUSHBACK_KEY].to_str().expect("text").parse().expect("milliseconds");
        assert!((10..=1_000).contains(&wait), "{wait}");
        assert!(!call(&admission, "/grpc.health.v1.Health/Check").await.headers().contains_key("grpc-status"));
        // Over once its body is.
        drop((first, second));
        assert!(!call(&admission, "/x").await.headers().contains_key("grpc-status"));
    }

    #[tokio::test]
    async fn connections_have_a_bound_of_their_own() {
        let admission = two();
        let place = admission.connection().expect("free");
        assert!(admission.connection().is_none());
        assert!(admission.request(None).is_ok());
        drop(place);
        assert!(admission.connection().is_some());
    }
}
