//! Somebody who has come for events by any door: until when they are served, and the records of their coming and going.

use std::sync::Arc;
use std::time::Duration;

use dnc_api::Call;
use dnc_cluster::{SharedCluster, actor};
use dnc_core::audit::Actor;
use dnc_core::ids::TenantId;
use dnc_pipeline::{AuditSink, Session};
use dnc_proof::facts::Outcome;
use dnc_proto::v1;
use futures::future::{BoxFuture, pending};
use futures::{FutureExt, Stream, StreamExt, stream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::{Closing, Error, Events, Message, Subscription};

/// Who takes no message for so long is sent away.
pub const SLOW: Duration = Duration::from_secs(10);
/// Messages that wait for a door.
const WAITING: usize = 8;

/// A subscriber.
pub struct Subscriber {
    /// What they want.
    pub subscription: Subscription,
    session: Option<Session>,
    /// Comes when the router stops, or their key ends.
    end: BoxFuture<'static, Closing>,
    audit: Arc<dyn AuditSink>,
    tenant: TenantId,
    by: Actor,
    door: &'static str,
    sent: u64,
    closed: Option<Closing>,
}

// === impl Subscriber ===

impl Subscriber {
    /// One who wants nothing yet.
    pub fn new(events: &Events, call: &Call, tenant: TenantId, door: &'static str) -> dnc_api::Result<Subscriber> {
        let subscription = events.subscribe(tenant, &call.principal()?)?;
        let session = call.ticket.session().cloned();
        let (stop, key, cluster) = (call.stop.clone(), session.clone(), call.cluster.clone());
        let key_ended = async move {
            match key {
                Some(session) if session.tenant().is_some() => tokio::select! {
                    _ = session.ended() => {}
                    () = suspended(&cluster, tenant) => {}
                },
                Some(session) => _ = session.ended().await,
                None => pending().await,
            }
        };
        let end =
            async move { stop.run_until_cancelled(key_ended).await.map_or(Closing::Shutdown, |()| Closing::KeyEnded) };
        let (audit, by) = (Arc::clone(call.pipeline.audit()), actor::current());
        audit.note(Some(tenant), &by, None, &Outcome::of("stream_opened").with("door", door));
        Ok(Subscriber { subscription, session, end: end.boxed(), audit, tenant, by, door, sent: 0, closed: None })
    }

    /// The next message, or why there is none. Nothing is lost if it is not waited for to the end.
    pub async fn next(&mut self) -> Result<Message, Closing> {
        let message = tokio::select! {
            biased;
            why = &mut self.end => return Err(why),
            message = self.subscription.next() => message,
        };
        if self.session.as_ref().is_some_and(|session| session.recheck().is_err()) {
            return Err(Closing::KeyEnded);
        }
        self.sent += 1;
        Ok(message)
    }

    /// The last message, with the cursor of the last one that was sent.
    pub fn closing(&mut self, why: Closing, cursor: String) -> Message {
        self.closed = Some(why);
        let mut message = self.subscription.closing(why);
        message.cursor = cursor;
        message
    }

    /// All that they ask for, for a door on which they say no more.
    pub async fn stream(mut self, asked: &v1::SubscribeRequest) -> Result<impl Stream<Item = Message> + use<>, Error> {
        let first = self.subscription.set(asked).await?;
        let (door, messages) = mpsc::channel(WAITING);
        let mut cursor = first.cursor.clone();
        // A task of its own: a door that nobody reads asks for nothing, and would never let its subscriber go.
        let last = tokio::spawn(async move {
            let why = loop {
                let next = tokio::select! {
                    () = door.closed() => return None,
                    next = self.next() => next,
                };
                let message = match next {
                    Ok(message) => message,
                    Err(why) => break why,
                };
                let behind = message.cursor.clone();
                match timeout(SLOW, door.send(message)).await {
                    Ok(sent) => cursor = sent.map(|()| behind).ok()?,
                    Err(_) => break Closing::Slow,
                }
            };
            Some(self.closing(why, cursor))
        });
        let last = stream::once(last).filter_map(async |ended| ended.ok().flatten());
        Ok(stream::iter([first]).chain(ReceiverStream::new(messages)).chain(last))
    }
}

/// Resolves when the tenant is suspended.
async fn suspended(cluster: &SharedCluster, tenant: TenantId) {
    let mut revisions = cluster.cache().subscribe();
    while cluster.known().catalog.tenants.get(&tenant).is_none_or(|tenant| tenant.options.suspended.is_none()) {
        if revisions.changed().await.is_err() {
            return pending().await;
        }
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        let outcome = Outcome::of("stream_closed")
            .with("door", self.door)
            .with("opened_at", dnc_clock::time(self.by.at_ms))
            .with("why", self.closed.map_or("left", Closing::as_str))
            .with("messages", self.sent);
        self.audit.note(Some(self.tenant), &Actor { key: self.by.key.clone(), ..actor::current() }, None, &outcome);
    }
}
