//! One HTTP request: its parameters, its client, and the headers that every response gets.

use axum::body::{Body, HttpBody};
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use dnc_core::failure::Kind;
use dnc_core::verdict::Judgement;
use dnc_pipeline::{Api, Peer, Ticket, bearer};
use dnc_proto::{API_KEY, REQUEST_ID_KEY, TENANT_DEFAULTED_KEY, TENANT_KEY};
use futures::TryStreamExt;

use super::params::Params;
use crate::Integrations;
use crate::admission::{ANONYMOUS, Client, MemoryLease, TRANSFER_LIMIT};
use crate::refusal::Refusal;

/// The largest body: 100,000 numbers fit in every encoding.
pub const MAX_BODY_BYTES: usize = 2 << 20;

/// A request that is being served.
pub struct Exchange<'a> {
    pub integrations: &'a Integrations,
    pub head: Parts,
    pub params: Params,
    /// The memory of the body.
    pub lease: MemoryLease,
    api: Api,
    peer: &'a Peer,
    request_id: String,
    basic_password: Option<Vec<u8>>,
    /// For the response's headers.
    tenant: Option<(HeaderValue, bool)>,
    reason: Option<String>,
    /// A status code that says more than the kind of the refusal.
    status: Option<StatusCode>,
}

impl<'a> Exchange<'a> {
    pub fn new(integrations: &'a Integrations, api: Api, peer: &'a Peer, head: Parts) -> Self {
        let value = |name: &str| head.headers.get(name).map(HeaderValue::as_bytes);
        Self {
            request_id: dnc_pipeline::request_id(value(REQUEST_ID_KEY)),
            basic_password: value("authorization").and_then(basic_password),
            params: Params::default(),
            lease: MemoryLease::default(),
            tenant: None,
            reason: None,
            status: None,
            integrations,
            head,
            api,
            peer,
        }
    }

    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.head.headers.get(name).map(HeaderValue::as_bytes)
    }

    /// The client. Many dialers can send a key only in the URL or the form.
    pub fn client(&self) -> Client<'_> {
        let credential = (self.header(API_KEY).or_else(|| self.header("loginid")))
            .or_else(|| self.params.first(&["loginid", "key"]).map(str::as_bytes))
            .or(self.basic_password.as_deref())
            .or_else(|| self.header("authorization").map(bearer));
        // An empty name, from a dial plan's unset variable, is an error and not the default tenant.
        let tenant = self.header(TENANT_KEY).or_else(|| self.params.get("tenant").map(str::as_bytes));
        Client { api: self.api, peer: self.peer, credential, tenant, request_id: &self.request_id }
    }

    /// Notes the tenant of an admitted request for the response.
    pub fn admitted(&mut self, ticket: Ticket) -> Ticket {
        self.tenant = ticket.tenant_name().map(|(name, is_defaulted)| (name.clone(), is_defaulted));
        ticket
    }

    /// Reads the query of a GET.
    pub fn read_query(&mut self) -> Result<(), Refusal> {
        self.allow(&[Method::GET], "use GET")?;
        self.params.add_form(self.head.uri.query().unwrap_or_default().as_bytes())
    }

    /// Reads the query and the body of a GET or POST. The key may be in the body, so its memory is charged to the client's address.
    pub async fn read_form(&mut self, body: Body) -> Result<(), Refusal> {
        self.allow(&[Method::GET, Method::POST], "use GET or POST")?;
        self.params.add_form(self.head.uri.query().unwrap_or_default().as_bytes())?;
        if body.is_end_stream() {
            return Ok(());
        }
        let late = |_| Refusal::new(Kind::Unavailable, "timed out reading the request body");
        let bytes = tokio::time::timeout(TRANSFER_LIMIT, self.receive(body)).await.map_err(late)??;
        let content_type = self.head.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
        self.params.add_body(content_type.unwrap_or_default(), bytes).await
    }

    async fn receive(&mut self, body: Body) -> Result<Vec<u8>, Refusal> {
        let mut expected = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        let (mut chunks, mut bytes, mut lease) = (body.into_data_stream(), Vec::new(), MemoryLease::default());
        loop {
            if expected > MAX_BODY_BYTES {
                return Err(self.too_large(format!("the body can have at most {MAX_BODY_BYTES} bytes")));
            }
            lease.cover(self.integrations, self.client(), &ANONYMOUS, expected).await?;
            match chunks.try_next().await.map_err(|_| Refusal::invalid("failed to read the request body"))? {
                Some(chunk) => bytes.extend_from_slice(&chunk),
                None => break,
            }
            expected = expected.max(bytes.len());
        }
        self.lease = lease;
        Ok(bytes)
    }

    pub fn too_large(&mut self, limit: String) -> Refusal {
        self.status = Some(StatusCode::PAYLOAD_TOO_LARGE);
        Refusal::invalid(format!("{limit}; split the request"))
    }

    fn allow(&mut self, methods: &[Method], advice: &str) -> Result<(), Refusal> {
        if methods.contains(&self.head.method) {
            return Ok(());
        }
        self.status = Some(StatusCode::METHOD_NOT_ALLOWED);
        Err(Refusal::invalid(format!("unsupported method; {advice}")))
    }

    /// Rejects a write that a web page may have made a browser send.
    ///
    /// It is stricter than the REST API's guard, because these writes work by GET: an image on a plain HTTP page is requested
    /// with neither `Origin` nor `Sec-Fetch-Site`.
    pub fn reject_web_pages(&self) -> Result<(), Refusal> {
        let is_browser = self.header("user-agent").is_some_and(|agent| agent.starts_with(b"Mozilla/"))
            && self.header("accept-language").is_some();
        let is_foreign = match self.header("sec-fetch-site") {
            Some(site) => !matches!(site, b"same-origin" | b"none"),
            None => is_browser || self.header("origin").is_some(),
        };
        let message = "web pages cannot change opt-outs through this URL; call it from a server, or use the REST API";
        if is_foreign { Err(Refusal::new(Kind::Forbidden, message)) } else { Ok(()) }
    }

    /// Notes why a number is not CLEAR.
    pub fn explain(&mut self, judgement: &Judgement) {
        self.reason = Some(judgement.grounds().join(", ")).filter(|grounds| !grounds.is_empty());
    }

    /// Records a refusal, and returns its usual status code.
    pub fn refuse(&mut self, refusal: &Refusal) -> StatusCode {
        self.integrations.failures().record(self.api, refusal);
        self.reason = Some(refusal.message.clone());
        self.status.unwrap_or(status(refusal.kind))
    }

    /// The response to a write that failed, or to a request that could not be read.
    pub fn error(&mut self, refusal: Refusal) -> Response {
        (self.refuse(&refusal), format!("ERROR: {}", refusal.message)).into_response()
    }

    pub fn finish(self, mut response: Response) -> Response {
        let (tenant, is_defaulted) = self.tenant.unzip();
        let headers = [
            // A cached response would still be CLEAR after an opt-out.
            ("cache-control", Some(HeaderValue::from_static("no-store"))),
            ("x-content-type-options", Some(HeaderValue::from_static("nosniff"))),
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

pub fn status(kind: Kind) -> StatusCode {
    match kind {
        Kind::Invalid => StatusCode::BAD_REQUEST,
        Kind::Unauthenticated => StatusCode::UNAUTHORIZED,
        Kind::Forbidden => StatusCode::FORBIDDEN,
        Kind::NotFound => StatusCode::NOT_FOUND,
        Kind::Precondition | Kind::Exists | Kind::Aborted => StatusCode::CONFLICT,
        Kind::Exhausted => StatusCode::TOO_MANY_REQUESTS,
        Kind::Unavailable | Kind::Internal => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// The password of `http://user:password@host`, which every switch's HTTP client can send.
fn basic_password(authorization: &[u8]) -> Option<Vec<u8>> {
    let (_, encoded) =
        authorization.split_at_checked(6).filter(|(scheme, _)| scheme.eq_ignore_ascii_case(b"basic "))?;
    let decoded = BASE64_STANDARD.decode(encoded.trim_ascii()).ok()?;
    decoded.splitn(2, |byte| *byte == b':').nth(1).map(<[u8]>::to_vec)
}
