//! Calls that the shortcut takes out of their connections: taken in, judged and answered as the services do it.

use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use dnc_core::ids::TenantId;
use dnc_meta_client::trace::Parent;
use dnc_proto::v1;
use dnc_shortcut::Judge;
use dnc_shortcut::call::{Answer, Call, CallMetadata, EncodedReply, Request};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::time::Instant;
use tonic::Status;

use super::single::Single;
use super::{named_error, packed, single, status};
use crate::admission::Permit;
use crate::api::state::State;
use crate::authentication::{Peer, Refused, Session, bearer, doors};
use crate::caller;

/// Judges calls that are taken out of their connections.
pub struct ShortcutHandler {
    /// What judges them.
    pub state: State,
    /// Whose connection it is.
    pub peer: Arc<Peer>,
}

/// A call that was taken in, but for what it asks.
pub(super) struct Admitted {
    pub stream: u32,
    pub tenant: TenantId,
    pub request_id: String,
    /// How long its caller waits.
    pub time: Duration,
    pub permit: Permit,
    /// Who calls, if they need a key.
    pub session: Option<Session>,
    /// The span in which its caller asks.
    pub parent: Parent,
}

// === impl ShortcutHandler ===

impl Judge for ShortcutHandler {
    type Permit = Permit;

    fn judge(&self, calls: Vec<Call>) -> BoxStream<'static, Vec<Answer<Permit>>> {
        let (mut refused, mut singles, mut judged) = (Vec::new(), Vec::new(), Vec::new());
        for Call { stream, metadata, request } in calls {
            let taken = self.admit(stream, &metadata).and_then(|call| {
                match request.map_err(|why| status(&why))? {
                    Request::Check(request) => singles.push(Single::read(call, request, self.state.checks.deadline())?),
                    Request::Packed(request) => {
                        let answer = pack(self.state.clone(), call, request);
                        judged.push(stream::once(answer).map(|answer| vec![answer]).boxed());
                    }
                }
                Ok(())
            });
            refused.extend(taken.err().map(|why| {
                let told = Err(Box::new(named_error(why, &caller::request_id(metadata.request_id.as_deref()))));
                Answer { stream, told, _permit: None }
            }));
        }
        judged.extend(single::judge(&self.state.checks, singles));
        stream::iter((!refused.is_empty()).then_some(refused)).chain(stream::select_all(judged)).boxed()
    }
}

impl ShortcutHandler {
    #[allow(clippy::result_large_err)] // tonic's own error type.
    fn admit(&self, stream: u32, metadata: &CallMetadata) -> Result<Admitted, Status> {
        let session = self.enter(metadata).map_err(|why| status(&why))?;
        let tenant =
            session.as_ref().and_then(Session::tenant).map(HeaderValue::as_bytes).or(metadata.tenant.as_deref());
        let permit = self.state.admission.request(tenant).map_err(|why| status(&why))?;
        let tenant = caller::tenant(&self.state.cluster.known(), tenant).map_err(|why| status(&why))?;
        let request_id = caller::request_id(metadata.request_id.as_deref());
        let time = caller::time_for(metadata.timeout, self.state.checks.deadline());
        let parent = Parent::named(metadata.traceparent.as_deref());
        Ok(Admitted { stream, tenant, request_id, time, permit, session, parent })
    }

    fn enter(&self, metadata: &CallMetadata) -> Result<Option<Session>, Refused> {
        let authentication = &self.state.authentication;
        if authentication.is_off() {
            return Ok(None);
        }
        let key = metadata.authorization.as_deref().map(bearer);
        authentication.enter(&self.peer, ("POST", doors::CHECK), key, metadata.tenant.as_deref())
    }
}

// === impl Admitted ===

impl Admitted {
    /// Answers the call, unless its key has ended meanwhile.
    pub fn answered(self, mut told: Result<EncodedReply, Status>) -> Answer<Permit> {
        if let (Some(session), Ok(reply)) = (&self.session, &told)
            && let Err(why) = session.recheck()
        {
            told = Err(named_error(status(&why), &reply.request_id));
        }
        Answer { stream: self.stream, told: told.map_err(Box::new), _permit: Some(self.permit) }
    }
}

/// Answers a call of `PackedCheck`.
async fn pack(state: State, mut call: Admitted, request: v1::PackedCheckRequest) -> Answer<Permit> {
    let (request_id, deadline) = (std::mem::take(&mut call.request_id), Instant::now() + call.time);
    let (session, own) = (call.session.as_ref(), request_id.clone());
    let parent = std::mem::take(&mut call.parent);
    let judged = parent.around(packed::judge(&state, call.tenant, own, session, request, deadline)).await;
    let told = judged.map(|(response, request_id)| EncodedReply::new(request_id, &response));
    call.answered(told.map_err(|why| named_error(why, &request_id)))
}
