//! Authentication before the handlers of REST.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{MatchedPath, Request, State as Shared};
use axum::http::{HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_cluster::actor;
use dnc_proto::{API_KEY, TENANT_KEY};

use super::problem::Problem;
use super::socket;
use crate::api::state::State;
use crate::authentication::body::Guarded;
use crate::authentication::{Peer, bearer, doors};

/// Lets in who may ask, and has them answered as long as their key is good.
pub async fn authenticate(Shared(state): Shared<State>, mut request: Request, next: Next) -> Response {
    if request.uri().path() == socket::PATH {
        socket::headers_from_protocols(request.headers_mut());
    }
    // Where there is no route there is nothing to guard; and who asks for the options of one has no key yet (Fetch, section 3.2.2).
    let route = request.extensions().get::<MatchedPath>().cloned();
    let Some(route) = route.filter(|_| !state.authentication.is_off() && request.method() != Method::OPTIONS) else {
        return next.run(request).await;
    };
    let (method, path) = (request.method().as_str(), route.as_str());
    if doors::find(method, path).is_none() {
        let mut response = Problem::method_not_allowed().into_response();
        let allowed = HeaderValue::from_str(&doors::methods(route.as_str())).expect("methods are plain");
        response.headers_mut().insert(header::ALLOW, allowed);
        return response;
    }
    let peer = request.extensions().get::<Arc<Peer>>().cloned().unwrap_or_default();
    let headers = request.headers();
    let key = headers.get(API_KEY).map(HeaderValue::as_bytes);
    let key = key.or_else(|| headers.get(header::AUTHORIZATION).map(|value| bearer(value.as_bytes())));
    let tenant = headers.get(TENANT_KEY).map(HeaderValue::as_bytes);
    let session = match state.authentication.enter(&peer, (method, path), key, tenant) {
        Ok(Some(session)) => session,
        Ok(None) => return next.run(request).await,
        Err(why) => return Problem::of(&why).into_response(),
    };
    if let Some(tenant) = session.tenant() {
        request.headers_mut().insert(TENANT_KEY, tenant.clone());
    }
    request.extensions_mut().insert(session.clone());
    let is_check = doors::asks_shards(route.as_str());
    if !is_check && let Err(why) = session.confirm().await {
        return Problem::of(&why).into_response();
    }
    let response = tokio::select! {
        biased;
        response = actor::acting(Arc::clone(session.name()), next.run(request)) => response,
        why = session.clone().ended() => return Problem::of(&why.meanwhile(is_check)).into_response(),
    };
    match session.recheck() {
        Ok(()) if response.status().is_informational() => response,
        // Nothing but the end of the connection says that an answer is not whole.
        Ok(()) => response.map(|body| Body::new(Guarded::new(body, session, |why| Err(axum::Error::new(why))))),
        Err(why) => Problem::of(&why.meanwhile(is_check)).into_response(),
    }
}
