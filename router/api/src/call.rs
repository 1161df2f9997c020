//! The per-request state that a handler receives after authentication and admission control.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::{Principal, Role};
use dnc_core::number::privacy::masked;
use dnc_diagnostic::reason;
use dnc_pipeline::Ticket;

use crate::{Context, Error, Result};

/// One API call (not a phone call). It dereferences to the router's [`Context`].
#[derive(Clone)]
pub struct Call {
    /// The router's shared state.
    pub context: Arc<Context>,
    /// Proof that the request passed authentication and admission control.
    pub ticket: Ticket,
    /// The client's timeout, if it sent one.
    pub timeout: Option<Duration>,
}

impl Call {
    /// The client's identity and role.
    pub fn principal(&self) -> Result<Principal> {
        Ok(self.ticket.principal()?)
    }

    /// For operations that send data elsewhere, which no other role with `cluster:admin` may read.
    pub fn require_admin(&self) -> Result<()> {
        let denied = |_| {
            Error::of(FailureKind::Forbidden, reason!("permission_denied").message("this needs a cluster-wide admin"))
        };
        self.principal()?.check_grant(Role::Admin, None).map_err(denied)
    }

    pub async fn require_level(&self, level: u32) -> Result<()> {
        if self.cluster.wait_for_level(level).await {
            return Ok(());
        }
        let message = format!("this needs feature level {level}; finish the cluster's upgrade first");
        Err(Error::of(FailureKind::Precondition, reason!("upgrade_unfinished").message(message)))
    }

    /// The tenant that admission resolved for the request.
    pub fn tenant(&self) -> Result<TenantId> {
        Ok(self.ticket.tenant()?)
    }

    /// Like [`Self::tenant`], for a request that may apply to all tenants. If it does, it needs a cluster-wide key.
    pub fn tenant_or_all(&self, is_cluster_wide: bool) -> Result<TenantId> {
        if !is_cluster_wide {
            return self.tenant();
        }
        self.ticket.check_cluster_wide()?;
        Ok(self.ticket.tenant_or_default()?)
    }

    /// The request ID for spans, with any phone number in it masked.
    pub fn masked_request_id(&self) -> String {
        masked(self.ticket.request_id(), self.cluster.snapshot().catalog.log_key()).into_owned()
    }
}

impl Deref for Call {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.context
    }
}
