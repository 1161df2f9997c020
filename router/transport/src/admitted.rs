//! Responses to gRPC and REST requests that passed authentication and admission control: the tenant headers, and a body
//! that holds the request's admission ticket.

use std::pin::Pin;
use std::task::{Context, Poll};

use dnc_pipeline::{AuthError, Ticket};
use dnc_proto::{TENANT_DEFAULTED_KEY, TENANT_KEY};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::body::{Body, Bytes, Frame, SizeHint};

/// A response body that occupies its request's admission slot until it is sent, and ends early if the key expires or is
/// revoked.
pub struct AdmittedBody<B: Body> {
    body: B,
    ticket: Ticket,
    /// Builds the last frame when the API key is no longer valid.
    error_frame: fn(AuthError) -> Result<Frame<Bytes>, B::Error>,
    /// Resolves when the key is no longer valid. Created only when the body has to wait.
    key_invalidated: Option<BoxFuture<'static, AuthError>>,
    is_finished: bool,
}

/// Adds the request's tenant to the response headers.
pub fn add_tenant_headers(ticket: &Ticket, headers: &mut HeaderMap) {
    if let Some((name, is_defaulted)) = ticket.tenant_name() {
        headers.insert(const { HeaderName::from_static(TENANT_KEY) }, name.clone());
        if is_defaulted {
            headers.insert(const { HeaderName::from_static(TENANT_DEFAULTED_KEY) }, HeaderValue::from_static("true"));
        }
    }
}

// === impl AdmittedBody ===

impl<B: Body> AdmittedBody<B> {
    /// Wraps the body of a response to the ticket's request.
    pub fn new(body: B, ticket: Ticket, error_frame: fn(AuthError) -> Result<Frame<Bytes>, B::Error>) -> Self {
        Self { body, ticket, error_frame, key_invalidated: None, is_finished: false }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for AdmittedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let this = &mut *self;
        let Some(session) = this.ticket.session() else {
            return Pin::new(&mut this.body).poll_frame(context);
        };
        if this.is_finished {
            return Poll::Ready(None);
        }
        let error = match Pin::new(&mut this.body).poll_frame(context) {
            // Recheck the key before each frame: by now, this router has the catalog that the shards' responses were
            // evaluated with, including any revocation.
            Poll::Ready(Some(Ok(frame))) => match session.recheck() {
                Ok(()) => return Poll::Ready(Some(Ok(frame))),
                Err(error) => error,
            },
            Poll::Ready(end) => return Poll::Ready(end),
            Poll::Pending => {
                let key_invalidated = this.key_invalidated.get_or_insert_with(|| session.clone().invalidated().boxed());
                std::task::ready!(key_invalidated.poll_unpin(context))
            }
        };
        this.is_finished = true;
        Poll::Ready(Some((this.error_frame)(error)))
    }

    fn is_end_stream(&self) -> bool {
        self.is_finished || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
