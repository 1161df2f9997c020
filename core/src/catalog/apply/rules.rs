//! Adds and removes rules, which block every number that matches a pattern.

use std::sync::Arc;

use crate::base::ids::RequestId;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::optouts::suppression::MAX_TEXT_BYTES;
use crate::registry::rule::{MAX_REGEX_BYTES, MAX_REGEX_RULES, MAX_RULES, Pattern, Rule};

impl Catalog {
    pub(super) fn add_rule(&mut self, rule: Rule) -> Result<Decision, CatalogRejection> {
        if let Some(existing) = self.rules.get(&rule.id) {
            let same = existing.pattern == rule.pattern && existing.tenant == rule.tenant;
            return if same { self.success() } else { Err(CatalogRejection::RuleIdTaken) };
        }
        if rule.tenant.is_some_and(|tenant| !self.tenants.contains_key(&tenant)) {
            return Err(CatalogRejection::UnknownTenant);
        }
        if rule.description.len() > MAX_TEXT_BYTES || rule.author.len() > MAX_TEXT_BYTES {
            return Err(CatalogRejection::InvalidRule);
        }
        // Counting is slow, and below this size no tenant can have used up its fair share of the limit.
        if self.rules.len() >= MAX_RULES / 4 {
            self.check_share("rules", MAX_RULES, rule.tenant, self.rules.values().map(|other| other.tenant))?;
        }
        if let Pattern::Regex(text) = &rule.pattern {
            let regexes = self.rules.values().filter(|r| matches!(r.pattern, Pattern::Regex(_)));
            if text.len() > MAX_REGEX_BYTES {
                return Err(CatalogRejection::InvalidRule);
            }
            self.check_share("regular expressions", MAX_REGEX_RULES, rule.tenant, regexes.map(|other| other.tenant))?;
        }
        self.rules.insert(rule.id, Arc::new(rule));
        self.bump_view_revision();
        self.success()
    }

    pub(super) fn remove_rule(&mut self, rule: RequestId) -> Result<Decision, CatalogRejection> {
        if self.rules.remove(&rule).is_none() {
            return Err(CatalogRejection::UnknownRule);
        }
        self.bump_view_revision();
        self.success()
    }
}
