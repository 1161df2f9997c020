//! `RuleService`.

use dnc_proto::v1;
use dnc_proto::v1::rule_service_server::RuleService;
use tonic::{Request, Response, Status};
use tracing::Instrument;

use super::{named, status, tenant};
use crate::api::catalog;
use crate::api::state::State;
use crate::caller::grpc_request_id;

/// Rules over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl RuleService for Service {
    async fn add_rule(&self, request: Request<v1::AddRuleRequest>) -> Result<Response<v1::Rule>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "add_rule", &request_id);
        let added = self.0.rules.add(tenant, request.into_inner()).instrument(span).await;
        let (known, rule) = added.map_err(|why| status(&why))?;
        Ok(named(catalog::rule_with_examples(&known.catalog, &rule), &request_id))
    }

    async fn get_rule(&self, request: Request<v1::GetRuleRequest>) -> Result<Response<v1::Rule>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let found = self.0.rules.get(tenant, &request.into_inner().id).await;
        let (known, rule) = found.map_err(|why| status(&why))?;
        Ok(named(catalog::rule_with_examples(&known.catalog, &rule), &request_id))
    }

    async fn list_rules(
        &self,
        request: Request<v1::ListRulesRequest>,
    ) -> Result<Response<v1::ListRulesResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let listed = self.0.rules.list(tenant, &request.into_inner().r#type);
        let (known, rules) = listed.map_err(|why| status(&why))?;
        Ok(named(catalog::rules(&known.catalog, &rules), &request_id))
    }

    async fn remove_rule(
        &self,
        request: Request<v1::RemoveRuleRequest>,
    ) -> Result<Response<v1::RemoveRuleResponse>, Status> {
        let request_id = grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let span = call_span!(self, "remove_rule", &request_id);
        let removed = self.0.rules.remove(tenant, &request.into_inner().id).instrument(span).await;
        let rule = removed.map_err(|why| status(&why))?;
        let rule = Some(catalog::rule(&self.0.cluster.known().catalog, &rule));
        Ok(named(v1::RemoveRuleResponse { rule }, &request_id))
    }
}
