//! Adds a consumer's permanent opt-out for a sender that has no request IDs, such as a dialer or a CRM.
//!
//! Those often resend opt-outs, and some push their whole list every night. A shard keeps only 64 entries per number,
//! so a duplicate is stored only a few times, as evidence. Further duplicates are acknowledged without a write, because
//! an equivalent entry is already durable. That entry is first marked as verified, which keeps an undo from taking it
//! back. Until a restore or recovery is confirmed, every duplicate is stored, because the removal of the earlier
//! entries may still arrive from the change log.

use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_6;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardCommand, ShardRejection};
use dnc_proto::v1;

use super::{Addition, DEFAULT_REGISTRY, Error, SearchRequest, Suppressions, new_request_id, parse_time};

/// Maximum equivalent entries stored for a number. They are at least `DUPLICATE_INTERVAL_MS` apart.
const MAX_DUPLICATES: usize = 4;
const DUPLICATE_INTERVAL_MS: u64 = 24 * 3_600 * 1_000;
/// Timeout for looking up a number's existing entries.
pub const SEARCH_TIMEOUT: Duration = Duration::from_secs(1);

/// A number's active opt-outs that have the same scope and duration as a new one.
#[derive(Default)]
pub struct Equivalents {
    /// When each was added, in Unix milliseconds.
    pub added_ms: Vec<u64>,
    /// Whether one of them would survive an undo.
    pub is_protected: bool,
    /// Whether they may have been removed by a change that is not restored yet.
    pub is_unconfirmed: bool,
}

impl Equivalents {
    /// Whether they make another opt-out unnecessary, once one of them is protected.
    pub fn suffice(&self, now_ms: u64) -> bool {
        !self.is_unconfirmed && is_redundant(&self.added_ms, now_ms)
    }
}

impl Suppressions {
    /// Adds an opt-out with these details unless it is redundant. Returns whether the number had no equivalent one.
    pub async fn add_unless_repeated(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        details: &Addition,
    ) -> Result<bool, Error> {
        let earlier = self.equivalents(tenant, number, &details.scope).await;
        let protect = || self.protect_equivalent(tenant, number, &details.scope);
        if earlier.suffice(dnc_clock::now_ms()) && (earlier.is_protected || protect().await?) {
            return Ok(false);
        }
        match self.add(tenant, Addition { phone_number: number.to_string(), ..details.clone() }).await {
            Ok(_) => Ok(earlier.added_ms.is_empty()),
            Err(Error::Rejected(ShardRejection::TooManyEntries(_))) if !earlier.is_unconfirmed && protect().await? => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Verifies the number's opt-outs if necessary. Returns whether an equivalent one would now survive an undo.
    async fn protect_equivalent(&self, tenant: TenantId, number: PhoneNumber, scope: &str) -> Result<bool, Error> {
        let Equivalents { added_ms, is_protected, .. } = self.equivalents(tenant, number, scope).await;
        let Some(first_ms) = added_ms.into_iter().min().filter(|_| !is_protected) else { return Ok(is_protected) };
        let (request, verified_ms) = (new_request_id(), dnc_clock::now_ms().max(first_ms + 1));
        let target = self.resolve_target(tenant, number, DEFAULT_REGISTRY, request).await?;
        let command = ShardCommand::Verify { request, number, registry: target.registry, tenant, verified_ms };
        self.write(&target, &command).await?;
        // An undo may have come first.
        Ok(self.equivalents(tenant, number, scope).await.is_protected)
    }

    /// Whether the number's entries may have changes that a restore or recovery has yet to bring.
    pub(super) fn is_unconfirmed(&self, number: PhoneNumber) -> bool {
        let view = &self.cluster.snapshot().view;
        view.restore_unconfirmed || view.is_shard_unconfirmed(number)
    }

    /// The tenant's active opt-outs for a number.
    pub async fn active_opt_outs(&self, tenant: TenantId, number: PhoneNumber) -> Result<Vec<v1::Suppression>, Error> {
        let query = SearchRequest { number: number.to_string(), ..SearchRequest::default() };
        Ok(self.with_timeout(SEARCH_TIMEOUT).search(tenant, &query).await?.suppressions)
    }

    /// Returns the number's equivalent opt-outs. On a read error it returns none, so that the new opt-out is stored.
    pub async fn equivalents(&self, tenant: TenantId, number: PhoneNumber, scope: &str) -> Equivalents {
        let was_unconfirmed = self.is_unconfirmed(number);
        let mut entries = self.active_opt_outs(tenant, number).await.unwrap_or_default();
        let added_ms = added_times(&entries, scope);
        if self.cluster.snapshot().catalog.level >= LEVEL_6 {
            let ms = |time: &str| parse_time("time", time).ok();
            entries.retain(|entry| ms(&entry.last_verified_at) > ms(&entry.added_at));
        }
        Equivalents {
            added_ms,
            is_protected: !added_times(&entries, scope).is_empty(),
            is_unconfirmed: was_unconfirmed || self.is_unconfirmed(number),
        }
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
fn is_redundant(earlier_ms: &[u64], now_ms: u64) -> bool {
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
