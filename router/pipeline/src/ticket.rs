//! An admitted request.

use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::actor;
use dnc_core::ids::TenantId;
use dnc_proto::endpoint::Weight;
use http::HeaderValue;

use crate::admission::Permit;
use crate::{Api, AuthError, Rejection, RequestHead, Session, Stages, UnknownTenant, tenant};

/// The most that is subtracted from a client's timeout, to leave time for sending the response.
const MARGIN_MAX: Duration = Duration::from_millis(20);

/// Proof that a request was authenticated and admitted. It occupies its admission slot until the last clone is dropped.
#[derive(Clone)]
pub struct Ticket(pub(crate) Arc<TicketData>);

pub(crate) struct TicketData {
    pub stages: Arc<Stages>,
    pub api: Api,
    pub request_id: String,
    pub tenant: Result<TenantId, UnknownTenant>,
    pub session: Option<Session>,
    /// The time for each check.
    pub budget: Duration,
    is_check: bool,
    _permit: Option<Permit>,
}

// === impl Ticket ===

impl Ticket {
    pub(crate) fn issue(stages: &Arc<Stages>, head: RequestHead<'_>) -> Result<Self, Rejection> {
        let session = stages.authentication.authenticate(&head)?;
        let known = stages.cluster.known();
        // A tenant's key decides the tenant; a header that names another one was rejected above.
        let named = session.as_ref().and_then(Session::tenant).map(HeaderValue::as_bytes).or(head.tenant);
        let tenant = tenant(&known, named);
        let weight = head.endpoint.map(|endpoint| endpoint.weight);
        let permit = match weight {
            Some(weight) if !weight.takes_slot() => None,
            _ => Some(stages.admission.request(tenant.ok(), known.catalog.tenants.len() <= 1)?),
        };
        Ok(Self(Arc::new(TicketData {
            stages: Arc::clone(stages),
            api: head.api,
            request_id: head.request_id.to_owned(),
            tenant,
            session,
            budget: budget(head.timeout, stages.limits.deadline),
            is_check: weight == Some(Weight::Check),
            _permit: permit,
        })))
    }

    /// The request's id.
    pub fn request_id(&self) -> &str {
        &self.0.request_id
    }

    /// The request's tenant: that of its key, or the one that it names, or the default tenant.
    pub fn tenant(&self) -> Result<TenantId, UnknownTenant> {
        self.0.tenant
    }

    /// The client's session, if it needed a key.
    pub fn session(&self) -> Option<&Session> {
        self.0.session.as_ref()
    }

    /// Runs a handler for as long as the key is valid. Changes that the handler makes are recorded under the key's name.
    pub async fn run<F: Future>(&self, handler: F) -> Result<F::Output, AuthError> {
        let (Some(session), is_check) = (self.session(), self.0.is_check) else {
            return Ok(handler.await);
        };
        // A check learns of revocations from the shards' responses. Any other request has to ask first.
        if !is_check {
            Box::pin(session.confirm()).await?;
        }
        let output = tokio::select! {
            biased;
            output = actor::acting(Arc::clone(session.name()), handler) => output,
            why = session.clone().ended() => return Err(why.meanwhile(is_check)),
        };
        session.recheck().map(|()| output).map_err(|why| why.meanwhile(is_check))
    }
}

/// The time for a request: the default, or a little less than the client's timeout.
pub fn budget(timeout: Option<Duration>, default: Duration) -> Duration {
    timeout.map_or(default, |timeout| default.min(timeout - (timeout / 10).min(MARGIN_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shorter_timeout_applies_less_a_margin_for_the_response() {
        let second = Duration::from_secs(1);
        assert_eq!(budget(None, second), second);
        assert_eq!(budget(Some(Duration::from_secs(9)), second), second);
        assert_eq!(budget(Some(Duration::from_millis(300)), second), Duration::from_millis(280));
        assert_eq!(budget(Some(Duration::from_millis(10)), second), Duration::from_millis(9));
        assert_eq!(budget(Some(Duration::ZERO), second), Duration::ZERO);
    }
}
