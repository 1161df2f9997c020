//! An admitted HTTP request, for gRPC and REST: its response names the tenant, and its ticket stays with the response body.

use std::pin::Pin;
use std::task::{Context, Poll};

use dnc_pipeline::{AuthError, Ticket};
use dnc_proto::{TENANT_DEFAULTED_KEY, TENANT_KEY};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue};
use hyper::body::{Body, Bytes, Frame, SizeHint};

/// A response body that occupies its request's admission slot until it is sent, and ends early if the key expires or is revoked.
pub struct AdmittedBody<B: Body> {
    body: B,
    ticket: Ticket,
    /// The last frame when the key is no longer valid.
    end: fn(AuthError) -> Result<Frame<Bytes>, B::Error>,
    /// Resolves when the key is no longer valid. Created only when the body has to wait.
    ended: Option<BoxFuture<'static, AuthError>>,
    is_over: bool,
}

/// Names the request's tenant in the headers of its response.
pub fn name_tenant(ticket: &Ticket, headers: &mut HeaderMap) {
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
    pub fn new(body: B, ticket: Ticket, end: fn(AuthError) -> Result<Frame<Bytes>, B::Error>) -> Self {
        Self { body, ticket, end, ended: None, is_over: false }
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
        if this.is_over {
            return Poll::Ready(None);
        }
        let why = match Pin::new(&mut this.body).poll_frame(context) {
            // What shards were asked for meanwhile is judged by a catalog that this router knows by now.
            Poll::Ready(Some(Ok(frame))) => match session.recheck() {
                Ok(()) => return Poll::Ready(Some(Ok(frame))),
                Err(why) => why,
            },
            Poll::Ready(end) => return Poll::Ready(end),
            Poll::Pending => {
                let ended = this.ended.get_or_insert_with(|| session.clone().ended().boxed());
                std::task::ready!(ended.poll_unpin(context))
            }
        };
        this.is_over = true;
        Poll::Ready(Some((this.end)(why)))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
