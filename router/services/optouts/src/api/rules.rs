//! Rules.

use std::sync::Arc;

use dnc_api::messages::{at, tenant_name};
use dnc_api::{Call, Result};
use dnc_core::catalog::Catalog;
use dnc_core::ids::TenantId;
use dnc_core::rule::Rule;
use dnc_proto::v1;

use crate::OptOutsApi;

impl OptOutsApi {
    pub(crate) async fn add_rule(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::AddRuleRequest,
    ) -> Result<v1::Rule> {
        let (known, rule) = self.rules.add(tenant, call.attributed(request)).await?;
        Ok(self::rule_with_examples(&known.catalog, &rule))
    }

    pub(crate) async fn get_rule(&self, _: &Call, tenant: TenantId, request: v1::GetRuleRequest) -> Result<v1::Rule> {
        let (known, rule) = self.rules.get(tenant, &request.id).await?;
        Ok(self::rule_with_examples(&known.catalog, &rule))
    }

    pub(crate) async fn list_rules(
        &self,
        _: &Call,
        tenant: TenantId,
        request: v1::ListRulesRequest,
    ) -> Result<v1::ListRulesResponse> {
        let (known, rules) = self.rules.list(tenant, &request.r#type)?;
        Ok(self::rules(&known.catalog, &rules))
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
        Ok(v1::RemoveRuleResponse { rule: Some(self::rule(&call.cluster.known().catalog, &rule)) })
    }
}

/// Rules of a catalog.
fn rules(catalog: &Catalog, rules: &[Arc<Rule>]) -> v1::ListRulesResponse {
    v1::ListRulesResponse {
        rules: rules.iter().map(|found| rule(catalog, found)).collect(),
        revision: catalog.revision,
    }
}

/// A rule.
fn rule(catalog: &Catalog, rule: &Rule) -> v1::Rule {
    v1::Rule {
        id: rule.id.to_string(),
        r#type: rule.pattern.kind().into(),
        pattern: rule.pattern.to_string(),
        tenant: rule.tenant.map_or_else(String::new, |tenant| tenant_name(catalog, tenant)),
        description: rule.description.clone(),
        author: rule.author.clone(),
        created_at: at(rule.created_ms),
        examples: Vec::new(),
    }
}

/// A rule with numbers that it lists, which take a while to find.
fn rule_with_examples(catalog: &Catalog, one: &Rule) -> v1::Rule {
    let examples = one.pattern.examples().unwrap_or_default();
    v1::Rule { examples: examples.iter().map(ToString::to_string).collect(), ..rule(catalog, one) }
}
