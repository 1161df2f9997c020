//! A client of the event stream on any transport (gRPC, SSE or WebSocket). Decides when its stream closes, and writes
//! the opening and closing to the audit log.
//!
//! In those audit records, `door` is the transport, and `why` is the close reason, or `left` if the client
//! disconnected.
//! A request's `ticket` proves that it was authenticated and admitted.

use std::sync::Arc;
use std::time::Duration;

use dnc_api::Call;
use dnc_cluster::{SharedCluster, actor};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::audit::Actor;
use dnc_pipeline::{AuditSink, Session};
use dnc_proof::facts::RecordOutcome;
use dnc_proto::v1;
use futures::future::{BoxFuture, pending};
use futures::{FutureExt, Stream, StreamExt, stream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::{Error, Events, Message, StreamCloseReason, Subscription};

/// A subscriber that accepts no message for this long is disconnected.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of messages that are buffered for the transport.
const CHANNEL_CAPACITY: usize = 8;

/// A connected client of the event stream.
pub struct Subscriber {
    /// The client's filter and read positions.
    pub subscription: Subscription,
    session: Option<Session>,
    /// Resolves when the router shuts down, the client's API key expires or is revoked, or the key's tenant is
    /// suspended.
    close_signal: BoxFuture<'static, StreamCloseReason>,
    audit: Arc<dyn AuditSink>,
    tenant: TenantId,
    actor: Actor,
    transport: &'static str,
    sent_count: u64,
    close_reason: Option<StreamCloseReason>,
}

// === impl Subscriber ===

impl Subscriber {
    /// Admits a subscriber and writes an audit record. It receives no events until its filter is set.
    pub fn new(events: &Events, call: &Call, tenant: TenantId, transport: &'static str) -> dnc_api::Result<Subscriber> {
        let subscription = events.subscribe(tenant, &call.principal()?)?;
        let session = call.ticket.session().cloned();
        let (stop, key_session, cluster) = (call.stop.clone(), session.clone(), call.cluster.clone());
        let key_invalidated = async move {
            match key_session {
                Some(session) if session.tenant().is_some() => tokio::select! {
                    _ = session.invalidated() => {}
                    () = suspended(&cluster, tenant) => {}
                },
                Some(session) => _ = session.invalidated().await,
                None => pending().await,
            }
        };
        let close_signal = async move {
            stop.run_until_cancelled(key_invalidated)
                .await
                .map_or(StreamCloseReason::Shutdown, |()| StreamCloseReason::KeyInvalidated)
        };
        let (audit, actor) = (Arc::clone(call.pipeline.audit()), actor::current());
        audit.record_action(Some(tenant), &actor, None, &RecordOutcome::new("stream_opened").with("door", transport));
        Ok(Subscriber {
            subscription,
            session,
            close_signal: close_signal.boxed(),
            audit,
            tenant,
            actor,
            transport,
            sent_count: 0,
            close_reason: None,
        })
    }

    /// Returns the next message, or the reason to close the stream. Cancel safe.
    pub async fn next(&mut self) -> Result<Message, StreamCloseReason> {
        let message = tokio::select! {
            biased;
            reason = &mut self.close_signal => return Err(reason),
            message = self.subscription.next() => message,
        };
        if self.session.as_ref().is_some_and(|session| session.recheck().is_err()) {
            return Err(StreamCloseReason::KeyInvalidated);
        }
        self.sent_count += 1;
        Ok(message)
    }

    /// Builds the stream's final message. `cursor` is the cursor of the last message sent.
    pub fn closing_message(&mut self, reason: StreamCloseReason, cursor: String) -> Message {
        self.close_reason = Some(reason);
        let mut message = self.subscription.closing_message(reason);
        message.cursor = cursor;
        message
    }

    /// Subscribes with `request` and returns the messages, for transports on which the client sends nothing further.
    pub async fn stream(
        mut self,
        request: &v1::SubscribeRequest,
    ) -> Result<impl Stream<Item = Message> + use<>, Error> {
        let first = self.subscription.set_filter(request).await?;
        let (sender, messages) = mpsc::channel(CHANNEL_CAPACITY);
        let mut cursor = first.cursor.clone();
        // Use a separate task. A stream that the client does not read is never polled, so it could never disconnect the
        // subscriber.
        let last = tokio::spawn(async move {
            let reason = loop {
                let next = tokio::select! {
                    () = sender.closed() => return None,
                    next = self.next() => next,
                };
                let message = match next {
                    Ok(message) => message,
                    Err(reason) => break reason,
                };
                let next_cursor = message.cursor.clone();
                match timeout(SEND_TIMEOUT, sender.send(message)).await {
                    Ok(sent) => cursor = sent.map(|()| next_cursor).ok()?,
                    Err(_) => break StreamCloseReason::Slow,
                }
            };
            Some(self.closing_message(reason, cursor))
        });
        let last = stream::once(last).filter_map(async |result| result.ok().flatten());
        Ok(stream::iter([first]).chain(ReceiverStream::new(messages)).chain(last))
    }
}

/// Resolves when the tenant is suspended.
async fn suspended(cluster: &SharedCluster, tenant: TenantId) {
    let mut revisions = cluster.cache().subscribe();
    while cluster.snapshot().catalog.tenants.get(&tenant).is_none_or(|tenant| tenant.options.suspended.is_none()) {
        if revisions.changed().await.is_err() {
            return pending().await;
        }
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        let outcome = RecordOutcome::new("stream_closed")
            .with("door", self.transport)
            .with("opened_at", dnc_clock::format_rfc3339(self.actor.at_ms))
            .with("why", self.close_reason.map_or("left", StreamCloseReason::as_str))
            .with("messages", self.sent_count);
        self.audit.record_action(
            Some(self.tenant),
            &Actor { key: self.actor.key.clone(), ..actor::current() },
            None,
            &outcome,
        );
    }
}
