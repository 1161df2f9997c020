//! Dispatches `GET` check and gate requests without axum's router, whose matching and extractors cost more than the
//! check.
//!
//! Only the plain form is recognized. Any other, such as one with an `Origin` header or a trailing slash, reaches the
//! same handlers through axum's router.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::sync::LazyLock;

use axum::extract::Request;
use axum::http::{Method, header};
use axum::response::{IntoResponse, Response};
use dnc_api::rest::{Params, Problem};
use dnc_pipeline::{PeerState, Ticket};
use dnc_proto::endpoint::{self, Endpoint};

use super::{check, lifecycle};
use crate::State;

const PARAMETER: &str = "{phone}";
const PATTERNS: [&str; 2] = ["/api/v1/dnc/check/{phone}", "/api/v1/dnc/gate/{phone}"];

static ENDPOINTS: LazyLock<[Option<&Endpoint>; 2]> = LazyLock::new(|| PATTERNS.map(|path| endpoint::find("GET", path)));

/// A route that is dispatched directly.
#[derive(Clone, Copy)]
pub enum Route {
    Check,
    Gate,
}

impl Route {
    pub fn for_request(request: &Request) -> Option<Self> {
        if request.method() != Method::GET || request.headers().contains_key(header::ORIGIN) {
            return None;
        }
        [Self::Check, Self::Gate].into_iter().find(|route| route.phone(request.uri().path()).is_some())
    }

    /// The number in a path of this route, if it is digits with an optional plus sign.
    fn phone(self, path: &str) -> Option<&str> {
        let pattern = PATTERNS[self as usize];
        let phone = path.strip_prefix(&pattern[..pattern.len() - PARAMETER.len()])?;
        let digits = phone.strip_prefix('+').or_else(|| phone.strip_prefix("%2B")).unwrap_or(phone);
        (!digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())).then_some(phone)
    }

    pub async fn serve(self, state: &State, peer: &PeerState, request: Request) -> Response {
        let route = (PATTERNS[self as usize], ENDPOINTS[self as usize]);
        lifecycle::serve(state, peer, route, request, |request, ticket| async move {
            self.handle(request.into_parts().0.uri, ticket).await.into_response()
        })
        .await
    }

    async fn handle(self, uri: http::Uri, ticket: Ticket) -> Result<Response, Problem> {
        let phone = self.phone(uri.path()).unwrap_or_default();
        let decoded = phone.strip_prefix("%2B").map(|digits| format!("+{digits}"));
        let phone = decoded.as_deref().unwrap_or(phone);
        let Params(params) = if uri.query().is_some() { Params::parse(&uri)? } else { Params(Default::default()) };
        match self {
            Self::Check => check::by_path(&ticket, phone, params).await,
            Self::Gate => super::gate::respond(&ticket, phone, params).await,
        }
    }
}
