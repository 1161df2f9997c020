//! The one implementation of each unary operation: a method of [`Call`] with the name of its RPC.
//!
//! The generated gRPC services and REST handlers call these methods, so an RPC without one does not compile. A method takes the
//! tenant if the RPC is declared with one, and the request message. The services below make the decisions.

mod attribution;
mod audit;
mod cluster;
mod optouts;
mod overview;
mod policies;
mod registries;
mod reports;
mod settings;
mod syncs;
mod tenants;

use std::ops::Deref;
use std::time::Duration;

use dnc_core::access::Principal;
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::TenantId;
use dnc_lists::import;
use dnc_proto::v1;

use super::state::State;
use dnc_pipeline::Ticket;

/// The result of an operation.
pub type Result<T> = std::result::Result<T, Error>;

/// One request to an operation. It dereferences to the services.
pub struct Call {
    /// The services.
    pub state: State,
    /// The request's admission.
    pub ticket: Ticket,
    /// How long the client waits, if it said so.
    pub timeout: Option<Duration>,
}

/// The error of an operation. The error types of the services convert to it.
pub struct Error(pub Box<Details>);

/// What gRPC and REST report about a failure.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Details {
    kind: Kind,
    message: String,
    retry_after: Option<Duration>,
    invalid: Option<Invalid>,
    /// The bad lines or failed safety checks of an import or activation.
    pub import: Option<v1::ImportFailure>,
}

impl Call {
    /// The client's identity and role.
    pub fn principal(&self) -> Result<Principal> {
        Ok(self.ticket.principal()?)
    }

    /// The request's tenant.
    pub fn tenant(&self) -> Result<TenantId> {
        Ok(self.ticket.tenant()?)
    }

    /// The same for a request that may concern all tenants. If it does, it needs a cluster-wide key.
    pub fn tenant_or_all(&self, is_cluster_wide: bool) -> Result<TenantId> {
        if !is_cluster_wide {
            return self.tenant();
        }
        self.ticket.check_cluster_wide()?;
        Ok(self.ticket.tenant_or_default()?)
    }
}

impl Deref for Call {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl Error {
    /// A failed import or activation, with its details.
    pub fn of_import(failure: import::Error) -> Self {
        let import = failure.details();
        Self(Box::new(Details { import, ..*Self::from(failure).0 }))
    }

    fn new(failure: &impl Failure) -> Self {
        Self(Box::new(Details {
            kind: failure.kind(),
            message: failure.to_string(),
            retry_after: failure.retry_after(),
            invalid: failure.invalid().cloned(),
            import: None,
        }))
    }
}

/// A blanket `impl<F: Failure> From<F>` would overlap with conversions between openraft's associated types in dnc-consensus.
macro_rules! from_failures {
    ($($failure:ty),* $(,)?) => {$(
        impl From<$failure> for Error {
            fn from(failure: $failure) -> Self {
                Self::new(&failure)
            }
        }
    )*};
}

from_failures!(
    Invalid,
    dnc_pipeline::AuthError,
    dnc_pipeline::Rejection,
    dnc_pipeline::TenantError,
    dnc_scrub::Error,
    super::upload::UploadError,
    dnc_admin::backup::Error,
    dnc_admin::keys::Error,
    dnc_admin::operate::Error,
    dnc_admin::report::Error,
    dnc_admin::rollout::Error,
    dnc_admin::tenants::Error,
    dnc_audit::Error,
    dnc_events::Error,
    dnc_lists::import::Error,
    dnc_lists::registries::Error,
    dnc_lists::sync::Error,
    dnc_optouts::exempt::Error,
    dnc_optouts::rules::Error,
    dnc_optouts::suppress::Error,
);

impl Failure for Details {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    fn invalid(&self) -> Option<&Invalid> {
        self.invalid.as_ref()
    }
}
