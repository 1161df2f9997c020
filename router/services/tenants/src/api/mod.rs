//! The gRPC and REST API of tenants and their settings, policies, rollouts and keys.

mod messages;
mod policies;
mod session;
mod settings;
mod tenants;
mod users;
mod visitor;

use std::sync::Arc;

use dnc_api::Service;
use dnc_api::grpc::Methods;
use dnc_api::rest::Routes;
use dnc_optouts::exempt::Exemptions;

use crate::Tenants;
use crate::keys::ApiKeys;
use crate::rollout::Rollouts;

dnc_proto::handlers!(tenants, TenantsApi);
dnc_api::from_failures!(crate::Error, crate::keys::Error, crate::rollout::Error, crate::users::Error);

/// The router service for tenants and their settings, policies, rollouts and keys.
pub struct TenantsApi {
    /// Settings and policies.
    pub tenants: Tenants,
    pub keys: ApiKeys,
    pub users: crate::users::Users,
    /// Reports on the gradual enforcement of registries on live calls.
    pub rollouts: Rollouts,
    /// For the warning about a misspelled exemption source.
    pub exemptions: Exemptions,
}

impl Service for TenantsApi {
    fn rest(self: Arc<Self>, routes: &mut Routes) {
        handlers::rest(&self, routes);
        routes.standard.push(session::routes().with_state(self.users.clone()));
    }

    fn grpc(self: Arc<Self>, methods: &mut Methods) {
        handlers::grpc(&self, methods);
    }
}

/// An older process could not read a catalog with a role that it does not know.
async fn require_level_of_role(call: &dnc_api::Call, role: &str) -> dnc_api::Result<()> {
    if role.parse() == Ok(dnc_core::catalog::access::Role::Consent) {
        call.require_level(dnc_core::base::release::LEVEL_7).await?;
    }
    Ok(())
}
