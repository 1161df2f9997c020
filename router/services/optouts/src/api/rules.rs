//! RPC handlers for rules, the patterns that block every matching number. A rule without a tenant is global, and
//! removing it requires cluster-wide access.
//!
//! A request's `ticket` proves that it was authenticated and admitted.

use std::sync::Arc;

use dnc_api::messages::{millis_to_proto, tenant_name};
use dnc_api::{Call, Result};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::registry::rule::Rule;
use dnc_proto::v1;

use crate::OptOutsApi;

impl OptOutsApi {
    pub(crate) async fn add_rule(&self, _: &Call, tenant: TenantId, request: v1::AddRuleRequest) -> Result<v1::Rule> {
        let (snapshot, rule) = self.rules.add(tenant, request).await?;
        Ok(self::rule_with_examples(&snapshot.catalog, &rule))
    }

    pub(crate) async fn get_rule(&self, _: &Call, tenant: TenantId, request: v1::GetRuleRequest) -> Result<v1::Rule> {
        let (snapshot, rule) = self.rules.get(tenant, &request.id).await?;
        Ok(self::rule_with_examples(&snapshot.catalog, &rule))
    }

    pub(crate) async fn list_rules(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListRulesRequest,
    ) -> Result<v1::ListRulesResponse> {
        let (snapshot, rules) = self.rules.list(tenant, &request.r#type)?;
        Ok(self::rules_to_proto(&snapshot.catalog, &rules))
    }

    pub(crate) async fn remove_rule(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::RemoveRuleRequest,
    ) -> Result<v1::RemoveRuleResponse> {
        if self.rules.get(tenant, &request.id).await?.1.tenant.is_none() {
            call.ticket.check_cluster_wide()?;
        }
        let rule = self.rules.remove(tenant, &request.id).await?;
        Ok(v1::RemoveRuleResponse { rule: Some(self::rule_to_proto(&call.cluster.snapshot().catalog, &rule)) })
    }
}

fn rules_to_proto(catalog: &Catalog, rules: &[Arc<Rule>]) -> v1::ListRulesResponse {
    v1::ListRulesResponse {
        rules: rules.iter().map(|rule| rule_to_proto(catalog, rule)).collect(),
        revision: catalog.revision,
    }
}

fn rule_to_proto(catalog: &Catalog, rule: &Rule) -> v1::Rule {
    v1::Rule {
        id: rule.id.to_string(),
        r#type: rule.pattern.kind().into(),
        pattern: rule.pattern.to_string(),
        tenant: rule.tenant.map_or_else(String::new, |tenant| tenant_name(catalog, tenant)),
        description: rule.description.clone(),
        author: rule.author.clone(),
        created_at: millis_to_proto(rule.created_ms),
        examples: Vec::new(),
    }
}

/// Converts a rule and adds examples of matching numbers, which are slow to compute.
fn rule_with_examples(catalog: &Catalog, rule: &Rule) -> v1::Rule {
    let examples = rule.pattern.examples().unwrap_or_default();
    v1::Rule { examples: examples.iter().map(ToString::to_string).collect(), ..rule_to_proto(catalog, rule) }
}
