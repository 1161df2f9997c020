//! Adds, lists and removes rules: patterns that block every matching number.
//!
//! A change is acknowledged only once every shard has applied a *barrier* for it, after which no router can evaluate a
//! check without it (see `dnc_cluster::commit`). A tenant sees its own rules and the global ones, never another
//! tenant's, and can remove only its own. Only the default tenant can add or remove global rules.

use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::commit::{self, ChangeError};
use dnc_core::base::failure::{Failure, InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{ParseRequestIdError, RequestId, TenantId};
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_meta_client::{CatalogCache, CatalogSnapshot};
use dnc_proto::v1;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;
use uuid::Uuid;

use crate::telemetry;

/// Adds, lists and removes rules.
#[derive(Clone)]
pub struct Rules {
    cluster: SharedCluster,
}

/// An error from reading, adding or removing a rule.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// The rule does not exist, or belongs to another tenant.
    #[error("no rule has this ID")]
    #[failure(kind = NotFound, code = "rule_not_found")]
    NotFound,
    /// A tenant other than the default one tried to change a global rule.
    ///
    /// Reference: Only the `default` tenant can change global rules or request data for all tenants.
    #[error("only the `default` tenant can add or remove global rules")]
    #[failure(kind = Precondition, code = "default_tenant_required")]
    DefaultTenantRequired,
    /// The new rule was not committed, or not confirmed by every shard.
    #[error("{cause} (request_id {request_id})")]
    #[failure(kind = cause.kind(), reason_of = cause)]
    AddFailed {
        /// The error from the catalog change.
        #[source]
        cause: ChangeError,
        /// The ID that makes a retry idempotent.
        request_id: RequestId,
    },
    /// The change was not committed, or not confirmed by every shard.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
}

// === impl Rules ===

impl Rules {
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster }
    }

    /// Returns the rules visible to `tenant`, ordered by ID, and the snapshot they came from. An empty `kind` means all
    /// types.
    pub fn list(&self, tenant: TenantId, kind: &str) -> Result<(Arc<CatalogSnapshot>, Vec<Arc<Rule>>), InvalidField> {
        if !["", "area_code", "exchange", "prefix", "regex"].contains(&kind) {
            return Err(InvalidField::new("type", "must be area_code, exchange, prefix or regex"));
        }
        let snapshot = self.cluster.snapshot();
        let rules = snapshot.catalog.rules.values().filter(|rule| is_visible_to(tenant, rule));
        let rules = rules.filter(|rule| kind.is_empty() || rule.pattern.kind() == kind).cloned().collect();
        Ok((snapshot, rules))
    }

    /// Returns a rule visible to `tenant`. Waits briefly for an unknown ID, which another router may have just added.
    pub async fn get(&self, tenant: TenantId, id: &str) -> Result<(Arc<CatalogSnapshot>, Arc<Rule>), Error> {
        let id: RequestId =
            id.parse().map_err(|error: ParseRequestIdError| InvalidField::new("id", error.to_string()))?;
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| catalog.rules.contains_key(&id)).await;
        let rule = snapshot.catalog.rules.get(&id).filter(|rule| is_visible_to(tenant, rule)).cloned();
        rule.map(|rule| (snapshot, rule)).ok_or(Error::NotFound)
    }

    /// Adds a rule. A retry with the same request ID returns the rule that the first attempt created.
    pub async fn add(
        &self,
        tenant: TenantId,
        request: v1::AddRuleRequest,
    ) -> Result<(Arc<CatalogSnapshot>, Arc<Rule>), Error> {
        let deadline = commit::deadline();
        let pattern = Pattern::parse(&request.r#type, &request.pattern).map_err(|error| {
            let field = if error == dnc_core::registry::rule::PatternError::Type { "type" } else { "pattern" };
            InvalidField::new(field, error.to_string())
        })?;
        InvalidField::check_len("description", &request.description, MAX_TEXT_BYTES)?;
        InvalidField::check_len("author", &request.author, MAX_ID_BYTES)?;
        let id = match request.request_id.as_str() {
            "" => RequestId(Uuid::now_v7().as_u128()),
            text => {
                text.parse().map_err(|error: ParseRequestIdError| InvalidField::new("request_id", error.to_string()))?
            }
        };
        if request.global && tenant != DEFAULT_TENANT_ID {
            return Err(Error::DefaultTenantRequired);
        }
        let mut rule = Rule {
            id,
            tenant: (!request.global).then_some(tenant),
            pattern,
            description: request.description,
            author: request.author,
            created_ms: now_ms(),
        };
        let snapshot = self
            .insert(&mut rule, deadline)
            .await
            .map_err(|error| Error::AddFailed { cause: error, request_id: id })?;
        let id = rule.id;
        info!(rule = %id, %tenant, kind = rule.pattern.kind(), global = request.global, "rule added");
        // If this is a retry, return the rule that the first attempt stored.
        let rule = snapshot.catalog.rules.get(&id).cloned().unwrap_or_else(|| Arc::new(rule));
        Ok((snapshot, rule))
    }

    /// Commits a rule. Its ID is the request ID, or is derived from it if another owner's rule already has that ID.
    async fn insert(&self, rule: &mut Rule, deadline: Instant) -> Result<Arc<CatalogSnapshot>, ChangeError> {
        let snapshot = self.cluster.snapshot();
        // The derivation uses a secret key, so that no tenant can predict the derived ID and claim it first.
        let key = snapshot.catalog.hmac_key().ok_or(ChangeError::Rejected(CatalogRejection::NotBootstrapped))?;
        let derived = rule.id.namespaced(&[&key[..], &rule.tenant.map_or(0, |tenant| tenant.0).to_be_bytes()].concat());
        if !snapshot.catalog.rules.contains_key(&derived) {
            let result = commit::propose_and_confirm(&self.cluster, &Change::AddRule(rule.clone()), deadline).await;
            if !matches!(result, Err(ChangeError::Rejected(CatalogRejection::RuleIdTaken))) {
                return Ok(result?.1);
            }
            let (_, snapshot) = commit::propose(&self.cluster, &Change::Read, deadline).await?;
            if snapshot.catalog.rules.get(&rule.id).is_some_and(|other| other.tenant == rule.tenant) {
                return Ok(result?.1);
            }
        }
        rule.id = derived;
        Ok(commit::propose_and_confirm(&self.cluster, &Change::AddRule(rule.clone()), deadline).await?.1)
    }

    /// Removes a rule of this tenant.
    pub async fn remove(&self, tenant: TenantId, id: &str) -> Result<Arc<Rule>, Error> {
        let deadline = commit::deadline();
        let (_, rule) = self.get(tenant, id).await?;
        if rule.tenant.is_none() && tenant != DEFAULT_TENANT_ID {
            return Err(Error::DefaultTenantRequired);
        }
        commit::propose_and_confirm(&self.cluster, &Change::RemoveRule { rule: rule.id }, deadline).await?;
        info!(rule = %rule.id, %tenant, "rule removed");
        Ok(rule)
    }
}

/// A rule is visible to a tenant if it applies to that tenant's checks.
fn is_visible_to(tenant: TenantId, rule: &Rule) -> bool {
    rule.tenant.is_none_or(|owner| owner == tenant)
}

/// Keeps the gauge of this router's active rules up to date until `stop` is canceled.
pub async fn update_metrics(cache: CatalogCache, stop: CancellationToken) {
    let mut revisions = cache.subscribe();
    let mut last_revision = None;
    loop {
        revisions.borrow_and_update();
        let snapshot = cache.get();
        if last_revision != Some(snapshot.view.revision) {
            last_revision = Some(snapshot.view.revision);
            let mut counts = [("area_code", 0u32), ("exchange", 0), ("prefix", 0), ("regex", 0)];
            for rule in snapshot.catalog.rules.values() {
                let kind = rule.pattern.kind();
                counts.iter_mut().filter(|(name, _)| *name == kind).for_each(|(_, count)| *count += 1);
            }
            counts.iter().for_each(|(kind, count)| telemetry::set_rule_count(kind, *count));
        }
        tokio::select! {
            changed = revisions.changed() => if changed.is_err() { return },
            () = stop.cancelled() => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{FakeCluster, number};
    use dnc_core::base::failure::FailureKind;
    use dnc_core::catalog::tenant::ListTerms;
    use dnc_proto::v1::AddRuleRequest;

    use super::*;

    fn request(kind: &str, pattern: &str) -> AddRuleRequest {
        AddRuleRequest { r#type: kind.into(), pattern: pattern.into(), ..AddRuleRequest::default() }
    }

    fn global(kind: &str, pattern: &str) -> AddRuleRequest {
        AddRuleRequest { global: true, ..request(kind, pattern) }
    }

    /// A cluster with a second tenant.
    fn two_tenant_cluster() -> (FakeCluster, TenantId) {
        let fake = FakeCluster::bootstrapped();
        fake.change(Change::CreateTenant { name: "acme".into(), terms: ListTerms::everything() });
        let acme = fake.snapshot().catalog.tenant_named("acme").expect("a tenant").id;
        (fake, acme)
    }

    fn patterns(rules: &Rules, tenant: TenantId) -> Vec<String> {
        let (_, rules) = rules.list(tenant, "").expect("rules");
        rules.iter().map(|rule| rule.pattern.to_string()).collect()
    }

    #[tokio::test]
    async fn rule_is_active_on_all_shards_before_it_is_acknowledged() {
        let (fake, _) = two_tenant_cluster();
        let rules = Rules::new(fake.shared());
        for (kind, pattern) in [("area_code", "201"), ("exchange", "555"), ("prefix", "201555"), ("regex", "^\\+1201")]
        {
            let (snapshot, rule) = rules.add(DEFAULT_TENANT_ID, request(kind, pattern)).await.expect(kind);
            assert_eq!((rule.pattern.kind(), rule.pattern.to_string().as_str()), (kind, pattern));
            assert_eq!(fake.barriers().last(), Some(&snapshot.catalog.revision));
        }
        assert_eq!(fake.snapshot().view.rules.matching(number("2015550100"), DEFAULT_TENANT_ID).len(), 4);
        let (_, regexes) = rules.list(DEFAULT_TENANT_ID, "regex").expect("rules");
        assert_eq!(regexes.len(), 1);
    }

    #[tokio::test]
    async fn retry_returns_the_original_rule() {
        let (fake, acme) = two_tenant_cluster();
        let rules = Rules::new(fake.into());
        let id = "01234567-89ab-cdef-0123-456789abcdef";
        let add_request = AddRuleRequest { request_id: id.into(), ..request("area_code", "201") };
        let (_, first) = rules.add(acme, add_request.clone()).await.expect("added");
        let (_, again) = rules.add(acme, add_request.clone()).await.expect("the retry should succeed");
        assert_eq!(first, again);
        let other = rules
            .add(acme, AddRuleRequest { pattern: "202".into(), ..add_request })
            .await
            .expect_err("the ID is in use");
        assert_eq!(other.kind(), FailureKind::Exists);
        assert_eq!(patterns(&rules, acme), ["201"]);
    }

    #[tokio::test(start_paused = true)]
    async fn tenant_cannot_see_or_remove_another_tenants_rules() {
        let (fake, acme) = two_tenant_cluster();
        let rules = Rules::new(fake.shared());
        let (_, mine) = rules.add(acme, request("area_code", "201")).await.expect("added");
        let (_, theirs) = rules.add(DEFAULT_TENANT_ID, request("area_code", "202")).await.expect("added");
        let (_, global_rule) = rules.add(DEFAULT_TENANT_ID, global("area_code", "203")).await.expect("added");
        assert_eq!(patterns(&rules, acme), ["201", "203"]);
        assert_eq!(patterns(&rules, DEFAULT_TENANT_ID), ["202", "203"]);
        for result in [
            rules.get(acme, &theirs.id.to_string()).await.map(|(_, rule)| rule),
            rules.remove(acme, &theirs.id.to_string()).await,
        ] {
            assert_eq!(result.expect_err("the rule belongs to another tenant").kind(), FailureKind::NotFound);
        }
        assert!(matches!(rules.remove(acme, &global_rule.id.to_string()).await, Err(Error::DefaultTenantRequired)));
        assert!(matches!(rules.add(acme, global("area_code", "204")).await, Err(Error::DefaultTenantRequired)));
        assert_eq!(rules.remove(acme, &mine.id.to_string()).await.expect("removed"), mine);
        assert_eq!(fake.barriers().last(), Some(&fake.snapshot().catalog.revision));
        assert_eq!(
            rules.remove(acme, &mine.id.to_string()).await.expect_err("already removed").kind(),
            FailureKind::NotFound
        );
        rules.remove(DEFAULT_TENANT_ID, &global_rule.id.to_string()).await.expect("removed");
        assert_eq!(patterns(&rules, acme), [""; 0]);
    }

    #[tokio::test]
    async fn invalid_rule_is_rejected_with_field_name() {
        let (fake, acme) = two_tenant_cluster();
        let rules = Rules::new(fake.into());
        let long = "x".repeat(MAX_TEXT_BYTES + 1);
        for (field, add_request) in [
            ("type", request("area", "201")),
            ("pattern", request("area_code", "20")),
            ("pattern", request("regex", "(")),
            ("pattern", request("regex", "")),
            ("description", AddRuleRequest { description: long.clone(), ..request("area_code", "201") }),
            ("author", AddRuleRequest { author: long, ..request("area_code", "201") }),
            ("request_id", AddRuleRequest { request_id: "7".into(), ..request("area_code", "201") }),
        ] {
            let error = rules.add(acme, add_request).await.expect_err(field);
            assert!(matches!(&error, Error::Invalid(invalid) if invalid.field == field), "{error}");
        }
        assert!(rules.list(acme, "area").is_err());
        assert_eq!(rules.get(acme, "x").await.expect_err("invalid ID").kind(), FailureKind::Invalid);
    }

    #[tokio::test]
    async fn unconfirmed_rule_returns_request_id_for_retry() {
        let (fake, acme) = two_tenant_cluster();
        fake.fail_barriers();
        let rules = Rules::new(fake.shared());
        let error = rules.add(acme, request("area_code", "201")).await.expect_err("the barrier should fail");
        assert_eq!(error.kind(), FailureKind::Unavailable);
        let Error::AddFailed { request_id: id, .. } = error else { panic!("{error}") };
        assert_eq!(patterns(&rules, acme), ["201"]);
        fake.restore_barriers();
        let again = AddRuleRequest { request_id: id.to_string(), ..request("area_code", "201") };
        rules.add(acme, again).await.expect("confirmed");
        assert_eq!(fake.barriers().len(), 1);
    }
}
