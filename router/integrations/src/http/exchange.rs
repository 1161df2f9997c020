//! One HTTP request: its parameters, its client, and the headers that every response gets.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use axum::body::{Body, HttpBody};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use dnc_core::base::failure::FailureKind;
use dnc_core::verdict::Evaluation;
use dnc_pipeline::{Api, PeerState, Ticket, bearer_credential};
use dnc_proto::{API_KEY, REQUEST_ID_KEY, TENANT_DEFAULTED_KEY, TENANT_KEY};
use futures::TryStreamExt;

use super::params::Params;
use crate::Integrations;
use crate::admission::{Client, LOGIN_ENDPOINT, MemoryReservation, TRANSFER_TIMEOUT};
use crate::error::AdapterError;

/// Large enough for 100,000 numbers in every encoding.
pub const MAX_BODY_BYTES: usize = 2 << 20;

/// A body up to this size needs no reservation, so that nothing can keep an opt-out from being read.
const MAX_UNRESERVED_BYTES: usize = 8 << 10;

/// A request that is being served.
pub struct Exchange<'a> {
    pub integrations: &'a Integrations,
    pub head: Parts,
    pub params: Params,
    /// Memory reserved for the body.
    pub reservation: MemoryReservation,
    api: Api,
    peer: &'a PeerState,
    request_id: String,
    basic_password: Option<Vec<u8>>,
    /// The tenant's name and whether it was defaulted, for the response headers.
    tenant: Option<(HeaderValue, bool)>,
    reason: Option<String>,
    /// Overrides the status code of the error's kind with a more specific one.
    status_override: Option<StatusCode>,
}

impl<'a> Exchange<'a> {
    pub fn new(integrations: &'a Integrations, api: Api, peer: &'a PeerState, head: Parts) -> Self {
        let value = |name: &str| head.headers.get(name).map(HeaderValue::as_bytes);
        Self {
            request_id: dnc_pipeline::request_id(value(REQUEST_ID_KEY)),
            basic_password: value("authorization").and_then(basic_password),
            params: Params::default(),
            reservation: MemoryReservation::default(),
            tenant: None,
            reason: None,
            status_override: None,
            integrations,
            head,
            api,
            peer,
        }
    }

    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.head.headers.get(name).map(HeaderValue::as_bytes)
    }

    /// Extracts the client's credentials and tenant. Many dialers can send a key only in the URL or the form.
    pub fn client(&self) -> Client<'_> {
        let credential = (self.header(API_KEY).or_else(|| self.header("loginid")))
            .or_else(|| self.header("x-vapi-secret").filter(|secret| !secret.is_empty()))
            .or_else(|| self.params.first(&["loginid", "key"]).map(str::as_bytes))
            .or(self.basic_password.as_deref())
            .or_else(|| self.header("authorization").map(bearer_credential));
        // An empty name, from a dial plan's unset variable, is an error and not the default tenant.
        let tenant = self.header(TENANT_KEY).or_else(|| self.params.get("tenant").map(str::as_bytes));
        Client { api: self.api, peer: self.peer, credential, tenant, request_id: &self.request_id }
    }

    /// Saves the ticket's tenant for the response headers, and returns the ticket.
    pub fn record_tenant(&mut self, ticket: Ticket) -> Ticket {
        self.tenant = ticket.tenant_name().map(|(name, is_defaulted)| (name.clone(), is_defaulted));
        ticket
    }

    /// Reads the query of a GET.
    pub fn read_query(&mut self) -> Result<(), AdapterError> {
        self.require_method(&[Method::GET], "use GET")?;
        self.params.add_form(self.head.uri.query().unwrap_or_default().as_bytes())
    }

    /// Reads the query and the body of a GET or POST.
    pub async fn read_form(&mut self, body: Body) -> Result<(), AdapterError> {
        self.require_method(&[Method::GET, Method::POST], "use GET or POST")?;
        let bytes = self.read_query_and_body(body).await?;
        let content_type = self.head.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        if bytes.is_empty() {
            Ok(())
        } else {
            self.reservation.parse(self.params.add_body(content_type.unwrap_or_default(), bytes)).await
        }
    }

    /// Reads the query of a POST, and returns its body.
    pub async fn read_post(&mut self, body: Body) -> Result<Vec<u8>, AdapterError> {
        self.require_method(&[Method::POST], "use POST")?;
        self.read_query_and_body(body).await
    }

    async fn read_query_and_body(&mut self, body: Body) -> Result<Vec<u8>, AdapterError> {
        self.params.add_form(self.head.uri.query().unwrap_or_default().as_bytes())?;
        let timed_out = |_| AdapterError::new(FailureKind::Unavailable, "timed out reading the request body");
        tokio::time::timeout(TRANSFER_TIMEOUT, self.receive(body)).await.map_err(timed_out)?
    }

    /// Charges the body to the tenant if the head of the request has its key. Otherwise the key may be in the body, and
    /// the client's address is charged, but only for the bytes that have arrived.
    async fn receive(&mut self, body: Body) -> Result<Vec<u8>, AdapterError> {
        let declared = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let (mut chunks, mut bytes) = (body.into_data_stream(), Vec::new());
        let (mut reservation, mut tries_key) = (MemoryReservation::default(), self.client().credential.is_some());
        loop {
            if declared.max(bytes.len()) > MAX_BODY_BYTES {
                return Err(self.too_large(format!("the body can have at most {MAX_BODY_BYTES} bytes")));
            }
            if bytes.len() > MAX_UNRESERVED_BYTES {
                if std::mem::take(&mut tries_key) {
                    // The handler reports an invalid key, in its protocol's own way.
                    let _ = reservation.reserve(self.integrations, self.client(), &LOGIN_ENDPOINT, declared).await;
                }
                reservation.grow(self.integrations, self.client(), bytes.len()).await?;
            }
            match chunks.try_next().await.map_err(|_| AdapterError::invalid("failed to read the request body"))? {
                Some(chunk) => bytes.extend_from_slice(&chunk),
                None => break,
            }
        }
        self.reservation = reservation;
        Ok(bytes)
    }

    pub fn too_large(&mut self, limit: String) -> AdapterError {
        self.status_override = Some(StatusCode::PAYLOAD_TOO_LARGE);
        AdapterError::invalid(format!("{limit}; split the request"))
    }

    fn require_method(&mut self, methods: &[Method], advice: &str) -> Result<(), AdapterError> {
        if methods.contains(&self.head.method) {
            return Ok(());
        }
        self.status_override = Some(StatusCode::METHOD_NOT_ALLOWED);
        Err(AdapterError::invalid(format!("unsupported method; {advice}")))
    }

    /// Rejects a write that a web page may have triggered in a browser (CSRF).
    ///
    /// This is stricter than the REST API's guard, because these writes work by GET: an image on a plain HTTP page is
    /// requested with neither `Origin` nor `Sec-Fetch-Site`, and a page's prefetch has `Sec-Fetch-Site: none`.
    pub fn reject_cross_site(&self) -> Result<(), AdapterError> {
        let is_browser = self.header("user-agent").is_some_and(|agent| agent.starts_with(b"Mozilla/"))
            && self.header("accept-language").is_some();
        let is_cross_site = match self.header("sec-fetch-site") {
            Some(site) => site != b"same-origin",
            None => is_browser || self.header("origin").is_some(),
        };
        let message = "web pages cannot change opt-outs through this URL; call it from a server, or use the REST API";
        if is_cross_site { Err(AdapterError::new(FailureKind::Forbidden, message)) } else { Ok(()) }
    }

    /// Sets the `dnc-reason` header to the reasons that a number is not CLEAR.
    pub fn set_reason(&mut self, evaluation: &Evaluation) {
        self.reason = Some(evaluation.reason_codes().join(", ")).filter(|codes| !codes.is_empty());
    }

    /// Counts and logs an error, sets `dnc-reason`, and returns the matching status code.
    pub fn record_error(&mut self, error: &AdapterError) -> StatusCode {
        self.integrations.failure_log().record(self.api, error);
        self.reason = Some(error.message.clone());
        self.status_override.unwrap_or(status(error.kind))
    }

    /// The response to a write that failed, or to a request that could not be read.
    pub fn error_response(&mut self, error: AdapterError) -> Response {
        (self.record_error(&error), format!("ERROR: {}", error.message)).into_response()
    }

    pub fn finish(self, mut response: Response) -> Response {
        let (tenant, is_defaulted) = self.tenant.unzip();
        // libcurl, as FreeSWITCH uses it, sends the password of a URL only after this challenge.
        let challenges = self.api == Api::Switch && response.status() == StatusCode::UNAUTHORIZED;
        let headers = [
            // A cached response would still be CLEAR after an opt-out.
            ("cache-control", Some(HeaderValue::from_static("no-store"))),
            ("x-content-type-options", Some(HeaderValue::from_static("nosniff"))),
            ("www-authenticate", challenges.then_some(HeaderValue::from_static("Basic realm=\"dnc\""))),
            (REQUEST_ID_KEY, self.request_id.try_into().ok()),
            (TENANT_KEY, tenant),
            (TENANT_DEFAULTED_KEY, (is_defaulted == Some(true)).then_some(HeaderValue::from_static("true"))),
            ("dnc-reason", self.reason.and_then(|reason| reason.try_into().ok())),
        ];
        let present = headers.into_iter().filter_map(|(name, value)| Some((HeaderName::from_static(name), value?)));
        response.headers_mut().extend(present);
        response
    }
}

pub fn status(kind: FailureKind) -> StatusCode {
    match kind {
        FailureKind::Invalid => StatusCode::BAD_REQUEST,
        FailureKind::Unauthenticated => StatusCode::UNAUTHORIZED,
        FailureKind::Forbidden => StatusCode::FORBIDDEN,
        FailureKind::NotFound => StatusCode::NOT_FOUND,
        FailureKind::Precondition | FailureKind::Exists | FailureKind::Aborted => StatusCode::CONFLICT,
        FailureKind::Exhausted => StatusCode::TOO_MANY_REQUESTS,
        FailureKind::Unavailable | FailureKind::Internal => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The password of `http://user:password@host`, which every switch's HTTP client can send.
fn basic_password(authorization: &[u8]) -> Option<Vec<u8>> {
    let (_, encoded) =
        authorization.split_at_checked(6).filter(|(scheme, _)| scheme.eq_ignore_ascii_case(b"basic "))?;
    let decoded = BASE64_STANDARD.decode(encoded.trim_ascii()).ok()?;
    decoded.splitn(2, |byte| *byte == b':').nth(1).map(<[u8]>::to_vec)
}
