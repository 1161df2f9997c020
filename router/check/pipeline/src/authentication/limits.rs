//! Rate limits for API keys and tenants. Each limit applies across all connections to this router.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::{KeyId, KeyRecord, RateLimiter};
use dnc_core::registry::check_name;
use dnc_meta_client::CatalogSnapshot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Matches every tenant that has no limit of its own.
const WILDCARD: &str = "*";

/// The phone numbers per second that all keys and tokens of a tenant may check on one router: `acme=5000`, or `*=1000`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TenantLimit {
    tenant: String,
    numbers_per_s: NonZeroU32,
}

/// A string that does not parse as a [`TenantLimit`].
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid limit {0:?}: expected a tenant name or *, then = and the numbers per second (above 0), as in \"acme=5000\""
)]
pub struct ParseTenantLimitError(String);

/// A key's limit applies separately to checks and to other requests, so that a dialer that exhausts it with checks can
/// still record an opt-out.
pub(super) struct KeyRates {
    pub checks: RateLimiter,
    pub others: RateLimiter,
}

/// The rate limiters of the keys and tenants that have a limit.
pub(super) struct RateLimiters {
    configured: Vec<TenantLimit>,
    keys: Mutex<HashMap<KeyId, Arc<KeyRates>>>,
    tenants: Mutex<HashMap<TenantId, Arc<RateLimiter>>>,
}

// === impl TenantLimit ===

impl TryFrom<String> for TenantLimit {
    type Error = ParseTenantLimitError;

    fn try_from(text: String) -> Result<Self, ParseTenantLimitError> {
        let limit = text.split_once('=').and_then(|(tenant, rate)| {
            let (tenant, numbers_per_s) = (tenant.trim().to_owned(), rate.trim().parse().ok()?);
            (tenant == WILDCARD || check_name(&tenant).is_ok()).then_some(TenantLimit { tenant, numbers_per_s })
        });
        limit.ok_or(ParseTenantLimitError(text))
    }
}

impl From<TenantLimit> for String {
    fn from(limit: TenantLimit) -> String {
        format!("{}={}", limit.tenant, limit.numbers_per_s)
    }
}

// === impl RateLimiters ===

impl RateLimiters {
    pub fn new(configured: Vec<TenantLimit>) -> RateLimiters {
        RateLimiters { configured, keys: Mutex::default(), tenants: Mutex::default() }
    }

    pub fn for_key(&self, snapshot: &CatalogSnapshot, record: &KeyRecord) -> Option<Arc<KeyRates>> {
        let limit = record.numbers_per_s?;
        let mut rates = self.keys.lock();
        // Bounds the map by the number of keys in the catalog.
        rates.retain(|id, _| snapshot.catalog.keys.all.contains_key(id));
        let new = || Arc::new(KeyRates { checks: RateLimiter::new(limit), others: RateLimiter::new(limit) });
        Some(Arc::clone(rates.entry(record.id).or_insert_with(new)))
    }

    pub fn for_tenant(&self, snapshot: &CatalogSnapshot, id: TenantId) -> Option<Arc<RateLimiter>> {
        let limit_for = |name: &str| self.configured.iter().find(|limit| limit.tenant == name);
        let limit = limit_for(&snapshot.view.tenant(id)?.name).or_else(|| limit_for(WILDCARD))?.numbers_per_s;
        let mut rates = self.tenants.lock();
        if rates.len() > snapshot.catalog.tenants.len() {
            rates.retain(|id, _| snapshot.catalog.tenants.contains_key(id));
        }
        Some(Arc::clone(rates.entry(id).or_insert_with(|| Arc::new(RateLimiter::new(limit.get())))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_requires_tenant_and_positive_rate() {
        let parse = |text: &str| TenantLimit::try_from(text.to_owned()).map(String::from).ok();
        assert_eq!(parse("acme = 5000").as_deref(), Some("acme=5000"));
        assert_eq!(parse("*=1").as_deref(), Some("*=1"));
        for bad in ["", "acme", "=5", "acme=0", "acme=-1", "acme=5k", "ac*=5"] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
