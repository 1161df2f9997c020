//! Adds a consumer's permanent opt-out for a sender that has no request IDs, such as a dialer or a CRM.
//!
//! Those often resend opt-outs, and some push their whole list every night. A shard keeps only 64 entries per number,
//! so a duplicate is stored only a few times, as evidence. Further duplicates are acknowledged without a write, because
//! an equivalent entry is already durable.

use std::time::Duration;

use dnc_core::command::ShardRejection;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;

use super::{Addition, DEFAULT_REGISTRY, Error, SearchRequest, Suppressions, parse_time};

/// Maximum equivalent entries stored for a number. They are at least `DUPLICATE_INTERVAL_MS` apart.
const MAX_DUPLICATES: usize = 4;
const DUPLICATE_INTERVAL_MS: u64 = 24 * 3_600 * 1_000;
/// Timeout for looking up a number's existing entries.
pub const SEARCH_TIMEOUT: Duration = Duration::from_secs(1);

impl Suppressions {
    /// Adds an opt-out with these details unless it is redundant. Returns whether the number had no equivalent one.
    pub async fn add_unless_repeated(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        details: &Addition,
    ) -> Result<bool, Error> {
        let equivalents = || self.equivalent_times_ms(tenant, number, &details.scope);
        let earlier = equivalents().await;
        if is_redundant(&earlier, dnc_clock::now_ms()) {
            return Ok(false);
        }
        match self.add(tenant, Addition { phone_number: number.to_string(), ..details.clone() }).await {
            Ok(_) => Ok(earlier.is_empty()),
            Err(Error::Rejected(ShardRejection::TooManyEntries(_))) if !equivalents().await.is_empty() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The tenant's active opt-outs for a number.
    pub async fn active_opt_outs(&self, tenant: TenantId, number: PhoneNumber) -> Result<Vec<v1::Suppression>, Error> {
        let query = SearchRequest { number: number.to_string(), ..SearchRequest::default() };
        Ok(self.with_timeout(SEARCH_TIMEOUT).search(tenant, &query).await?.suppressions)
    }

    /// Returns when the number's equivalent opt-outs were added. On a read error it returns none, so that the new
    /// opt-out is stored.
    pub async fn equivalent_times_ms(&self, tenant: TenantId, number: PhoneNumber, scope: &str) -> Vec<u64> {
        added_times(&self.active_opt_outs(tenant, number).await.unwrap_or_default(), scope)
    }
}

/// Returns the creation times (Unix milliseconds) of the entries with the same scope and duration as a new opt-out.
fn added_times(entries: &[v1::Suppression], scope: &str) -> Vec<u64> {
    let scope = if scope.is_empty() { "tenant" } else { scope };
    let is_equivalent = |entry: &&v1::Suppression| {
        (entry.registry.as_str(), entry.scope.as_str(), entry.origin.as_str()) == (DEFAULT_REGISTRY, scope, "consumer")
            && entry.expires_at.is_empty()
    };
    entries.iter().filter(is_equivalent).filter_map(|entry| parse_time("added_at", &entry.added_at).ok()).collect()
}

/// Whether equivalent opt-outs from these times make another one unnecessary.
pub fn is_redundant(earlier_ms: &[u64], now_ms: u64) -> bool {
    earlier_ms.len() >= MAX_DUPLICATES
        || earlier_ms.iter().any(|added| now_ms.saturating_sub(*added) < DUPLICATE_INTERVAL_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_is_stored_at_most_daily_and_four_times() {
        let day = DUPLICATE_INTERVAL_MS;
        assert!(!is_redundant(&[], 0));
        assert!(is_redundant(&[0], day - 1));
        assert!(!is_redundant(&[0, day, 2 * day], 3 * day));
        assert!(is_redundant(&[0, day, 2 * day, 3 * day], 99 * day));
    }

    #[test]
    fn narrower_or_expiring_entry_is_not_equivalent() {
        let entry = v1::Suppression {
            registry: "internal".into(),
            scope: "tenant".into(),
            origin: "consumer".into(),
            added_at: "1970-01-01T00:00:01Z".into(),
            ..Default::default()
        };
        let entries = [
            v1::Suppression { scope: "brand acme".into(), ..entry.clone() },
            v1::Suppression { origin: "company".into(), ..entry.clone() },
            v1::Suppression { expires_at: "2099-01-01T00:00:00Z".into(), ..entry.clone() },
            entry,
        ];
        assert_eq!(added_times(&entries, ""), [1_000]);
    }
}
