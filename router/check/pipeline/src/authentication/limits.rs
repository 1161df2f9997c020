//! How fast keys and tenants may ask on this router, whatever connections they call on.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use dnc_core::access::{KeyId, KeyRecord, Rate};
use dnc_core::ids::TenantId;
use dnc_core::registry::check_name;
use dnc_meta_client::CatalogSnapshot;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// Stands for each tenant that has no limit by its name.
const OTHERS: &str = "*";

/// Numbers a second that all keys and tokens of a tenant together may check: `acme=5000`, or `*=1000`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct TenantLimit {
    tenant: String,
    numbers_per_s: NonZeroU32,
}

/// Text that is no limit.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid limit {0:?}: expected a tenant name or *, then = and the numbers per second (above 0), as in \"acme=5000\""
)]
pub struct BadTenantLimit(String);

/// A key's limit, counted twice: a dialer that uses it up by checks must still be able to enter an opt-out.
pub(super) struct KeyRates {
    pub checks: Rate,
    pub others: Rate,
}

/// The rates of those who have a limit.
pub(super) struct Limits {
    configured: Vec<TenantLimit>,
    keys: Mutex<HashMap<KeyId, Arc<KeyRates>>>,
    tenants: Mutex<HashMap<TenantId, Arc<Rate>>>,
}

// === impl TenantLimit ===

impl TryFrom<String> for TenantLimit {
    type Error = BadTenantLimit;

    fn try_from(text: String) -> Result<Self, BadTenantLimit> {
        let limit = text.split_once('=').and_then(|(tenant, rate)| {
            let (tenant, numbers_per_s) = (tenant.trim().to_owned(), rate.trim().parse().ok()?);
            (tenant == OTHERS || check_name(&tenant).is_ok()).then_some(TenantLimit { tenant, numbers_per_s })
        });
        limit.ok_or(BadTenantLimit(text))
    }
}

impl From<TenantLimit> for String {
    fn from(limit: TenantLimit) -> String {
        format!("{}={}", limit.tenant, limit.numbers_per_s)
    }
}

// === impl Limits ===

impl Limits {
    pub fn new(configured: Vec<TenantLimit>) -> Limits {
        Limits { configured, keys: Mutex::default(), tenants: Mutex::default() }
    }

    pub fn of_key(&self, known: &CatalogSnapshot, record: &KeyRecord) -> Option<Arc<KeyRates>> {
        let limit = record.numbers_per_s?;
        let mut rates = self.keys.lock();
        // Never more than the catalog has keys.
        rates.retain(|id, _| known.catalog.keys.all.contains_key(id));
        let new = || Arc::new(KeyRates { checks: Rate::new(limit), others: Rate::new(limit) });
        Some(Arc::clone(rates.entry(record.id).or_insert_with(new)))
    }

    pub fn of_tenant(&self, known: &CatalogSnapshot, id: TenantId) -> Option<Arc<Rate>> {
        let named = |name: &str| self.configured.iter().find(|limit| limit.tenant == name);
        let limit = named(&known.view.tenant(id)?.name).or_else(|| named(OTHERS))?.numbers_per_s;
        let mut rates = self.tenants.lock();
        if rates.len() > known.catalog.tenants.len() {
            rates.retain(|id, _| known.catalog.tenants.contains_key(id));
        }
        Some(Arc::clone(rates.entry(id).or_insert_with(|| Arc::new(Rate::new(limit.get())))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_names_a_tenant_and_a_rate_above_zero() {
        let read = |text: &str| TenantLimit::try_from(text.to_owned()).map(String::from).ok();
        assert_eq!(read("acme = 5000").as_deref(), Some("acme=5000"));
        assert_eq!(read("*=1").as_deref(), Some("*=1"));
        for bad in ["", "acme", "=5", "acme=0", "acme=-1", "acme=5k", "ac*=5"] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }
}
