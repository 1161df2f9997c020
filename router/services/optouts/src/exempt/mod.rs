//! Exemptions: a business relationship or consent that lets a tenant call a number on a federal or state list. The API
//! calls an exemption's basis its `ground`.
//!
//! A grant may take effect late: until it has propagated, the number stays listed, which is safe. A revocation must not
//! be late: once acknowledged, it is on a quorum of the number's shard, and no later check uses the revoked exemptions.
//! Grants and revocations apply to one tenant.
//!
//! This file handles one number per request. See `bulk` for bulk requests and `search` for queries.

mod bulk;
mod preview;
pub mod reassigned;
mod refusals;
mod search;

use std::time::Duration;

use dnc_clock as clock;
use dnc_cluster::{SharedCluster, can_serve};
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{ParseRequestIdError, RequestId, ShardId, TenantId};
use dnc_core::base::release::{LEVEL_5, LEVEL_6};
use dnc_core::base::scope_name;
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::number::log_key::LogKey;
use dnc_core::optouts::exemption::{Basis, Exemption, ParseBasisError};
use dnc_core::optouts::suppression::{self, MAX_TEXT_BYTES};
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_history::History;
use dnc_proto::v1;
pub use dnc_proto::v1::{GrantExemptionRequest as Grant, RevokeExemptionRequest as Revocation};
use jiff::civil::Date;
use tokio::time::Instant;

use crate::suppress::{
    BulkLimiter, Error, Suppressions, details, format_time, parse_expiry, parse_number, removal_to_proto,
    request_id_or_new, write_result,
};
use crate::telemetry;

/// The maximum number of exemption IDs in one revocation.
const MAX_EXEMPTION_IDS: usize = 1_000;

/// Grants, revokes and lists exemptions.
#[derive(Clone)]
pub struct Exemptions {
    cluster: SharedCluster,
    /// The time limit for each request.
    timeout: Duration,
    limiter: BulkLimiter,
}

/// The result of revoking a number's exemptions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokeResult {
    /// How many exemptions were revoked.
    pub revoked: u64,
    /// The phone number from the request.
    pub number: PhoneNumber,
}

/// Fails while a restore is pending: a grant would miss the backup's revocations, and a revocation would miss its
/// grants.
pub(crate) fn check_restored(catalog: &Catalog) -> Result<(), Error> {
    if catalog.has_pending_restore() { Err(Error::NotRestored) } else { Ok(()) }
}

fn parse_basis(text: &str) -> Result<Basis, InvalidField> {
    text.parse().map_err(|error: ParseBasisError| InvalidField::new("ground", error.to_string()))
}

/// Validates a grant without sending it, and returns its number and basis.
pub fn check_exemption(grant: Grant) -> Result<(PhoneNumber, Basis), InvalidField> {
    let (number, exemption) = parse_grant(grant, RequestId(0), TenantId(0))?;
    Ok((number, exemption.basis))
}

/// Validates a grant and converts it to an exemption of `tenant`.
fn parse_grant(mut grant: Grant, id: RequestId, tenant: TenantId) -> Result<(PhoneNumber, Exemption), InvalidField> {
    let number = parse_number(&grant.phone_number)?;
    let basis = parse_basis(&grant.ground)?;
    let since: Date =
        grant.since.parse().map_err(|_| InvalidField::new("since", "must be a date in YYYY-MM-DD format"))?;
    if since > latest_today() {
        return Err(InvalidField::new("since", "must not be in the future").with_code("date_in_future"));
    }
    if basis.is_placeholder(since) {
        let message =
            format!("{since} is a placeholder date, or a consent date before the TCPA of 1991; use the actual date");
        return Err(InvalidField::new("since", message));
    }
    InvalidField::require("granted_by", &grant.granted_by, MAX_ID_BYTES)?;
    if grant.open_contract && basis != Basis::Purchase {
        return Err(InvalidField::new("open_contract", "applies only to a purchase").with_code("conflicting_fields"));
    }
    grant.brand = grant.brand.trim().into();
    if !grant.brand.is_empty() && scope_name::key(&grant.brand).is_none() {
        // Reference: A brand, campaign or scope name is a placeholder or is not declared; use the real name, or leave
        // it empty.
        return Err(InvalidField::new("brand", "is a placeholder: name the brand, or leave it empty for all brands")
            .with_code("placeholder_name"));
    }
    grant.proof_sha256.make_ascii_lowercase();
    let now_ms = clock::now_ms();
    let exemption = Exemption {
        id,
        tenant,
        basis,
        since,
        expires_ms: parse_expiry(&grant.expires_at, None, now_ms)?,
        granted_ms: now_ms,
        details: details::encode_exemption(&grant.take_details())?,
        import: None,
    };
    Ok((number, exemption))
}

/// Converts an exemption to its API form.
pub fn exemption_to_proto(
    number: PhoneNumber,
    exemption: Exemption,
    removal: Option<suppression::Removal>,
) -> v1::Exemption {
    let message = v1::Exemption {
        exemption_id: exemption.id.to_string(),
        phone_number: number.to_string(),
        ground: exemption.basis.as_str().into(),
        since: exemption.since.to_string(),
        expires_at: exemption.expires_ms.map_or_else(String::new, format_time),
        granted_at: format_time(exemption.granted_ms),
        removal: removal.map(removal_to_proto),
        ..v1::Exemption::default()
    };
    message.with_details(details::decode(&exemption.details))
}

/// Returns today's date in the time zone that is furthest ahead, so that no client's current date counts as in the
/// future.
fn latest_today() -> Date {
    suppression::latest_day(clock::now_ms())
}

impl From<RevokeResult> for v1::RevokeExemptionResponse {
    fn from(revoked: RevokeResult) -> Self {
        Self { revoked: revoked.revoked, phone_number: revoked.number.to_string(), ..Self::default() }
    }
}

// === impl Exemptions ===

impl Exemptions {
    /// Creates the service. `timeout` limits each request.
    pub fn new(cluster: SharedCluster, timeout: Duration) -> Self {
        Self { cluster, timeout, limiter: BulkLimiter::default() }
    }

    /// Shares the bulk limiter of `suppressions`, because both services write to the same shards.
    pub fn sharing_limiter_with(self, suppressions: &Suppressions) -> Self {
        Self { limiter: suppressions.limiter().clone(), ..self }
    }

    /// The records of imports, on the same cluster.
    pub fn history(&self) -> History {
        History::new(self.cluster.clone(), self.timeout)
    }

    pub async fn grant(&self, tenant: TenantId, grant: Grant) -> Result<v1::Exemption, Error> {
        let result = self.try_grant(tenant, grant).await;
        telemetry::count_exemptions("grant", result.is_ok(), 1);
        result
    }

    pub async fn revoke(&self, tenant: TenantId, revocation: Revocation) -> Result<RevokeResult, Error> {
        let result = self.try_revoke(tenant, revocation).await;
        telemetry::count_exemptions("revoke", result.is_ok(), 1);
        result
    }

    /// Returns the names of the tenants that have an exemption for `number`. Empty if the shard cannot be queried, or
    /// below feature level 5, which added the query.
    pub async fn exempt_tenants(&self, number: PhoneNumber) -> Vec<String> {
        let (snapshot, deadline) = (self.cluster.snapshot(), Instant::now() + self.timeout);
        let Some(shard) = self.shard(number).ok().filter(|_| snapshot.catalog.level >= LEVEL_5) else {
            return Vec::new();
        };
        let Ok(QueryResponse::Tenants(ids)) =
            self.cluster.query(shard, &ShardQuery::ExemptTenants(number), deadline).await
        else {
            return Vec::new();
        };
        ids.iter().filter_map(|id| snapshot.catalog.tenants.get(id)).map(|tenant| tenant.name.clone()).collect()
    }

    /// Returns the exemptions of a number in the order granted, including as many revoked and expired ones as fit in
    /// the shard's response.
    pub async fn list(&self, tenant: TenantId, phone_number: &str) -> Result<(PhoneNumber, Vec<v1::Exemption>), Error> {
        let deadline = Instant::now() + self.timeout;
        let number = parse_number(phone_number)?;
        let shard = self.shard(number)?;
        let mut exemptions = self.query_exemptions(tenant, number, shard, deadline).await?;
        exemptions.sort_by_key(|(exemption, _)| (exemption.granted_ms, exemption.id));
        let exemptions =
            exemptions.into_iter().map(|(exemption, removal)| exemption_to_proto(number, exemption, removal));
        Ok((number, exemptions.collect()))
    }

    async fn try_grant(&self, tenant: TenantId, grant: Grant) -> Result<v1::Exemption, Error> {
        let deadline = Instant::now() + self.timeout;
        let request_id = request_id_or_new(&grant.request_id)?;
        self.check_feature_level([&grant]).await?;
        let (may_be_retry, force) = (!grant.request_id.is_empty(), grant.force);
        let (number, exemption) = parse_grant(grant, request_id, tenant)?;
        let shard = self.shard(number)?;
        let command = ShardCommand::Grant { number, exemption: exemption.clone(), force };
        let ShardReply::Granted { id } = self.write(shard, request_id, &command, deadline).await? else {
            return Err(Error::Unexpected);
        };
        self.log(number, request_id, "exemption granted");
        if may_be_retry {
            // If this is a retry, return the exemption that the first attempt stored.
            let exemptions = self.query_exemptions(tenant, number, shard, deadline).await.unwrap_or_default();
            if let Some((stored, removal)) = exemptions.into_iter().find(|(stored, _)| stored.id == id) {
                return Ok(exemption_to_proto(number, stored, removal));
            }
        }
        Ok(exemption_to_proto(number, Exemption { id, ..exemption }, None))
    }

    /// Rejects brands and express consent below feature level 5. Nodes of an earlier release cannot store express
    /// consent, and would apply a brand's exemption to every brand. Open contracts need level 6.
    async fn check_feature_level(&self, grants: impl IntoIterator<Item = &Grant>) -> Result<(), InvalidField> {
        let needs = |grant: &Grant| match !grant.brand.is_empty() || grant.ground == Basis::ExpressConsent.as_str() {
            _ if grant.open_contract => Some((LEVEL_6, "an open contract")),
            is_needed => is_needed.then_some((LEVEL_5, "a brand or express consent")),
        };
        let Some((level, feature)) = grants.into_iter().filter_map(needs).max() else { return Ok(()) };
        if self.cluster.wait_for_level(level).await {
            return Ok(());
        }
        let message = format!("{feature} needs feature level {level}; `dnc cluster upgrade` shows the remaining steps");
        Err(InvalidField::new("ground", message))
    }

    async fn try_revoke(&self, tenant: TenantId, revocation: Revocation) -> Result<RevokeResult, Error> {
        let deadline = Instant::now() + self.timeout;
        InvalidField::require("reason", &revocation.reason, MAX_TEXT_BYTES)?;
        InvalidField::check_len("revoked_by", &revocation.revoked_by, MAX_ID_BYTES)?;
        let request_id = request_id_or_new(&revocation.request_id)?;
        let number = parse_number(&revocation.phone_number)?;
        let exemptions = parse_exemption_ids(&revocation.exemption_ids)?;
        let shard = self.shard(number)?;
        let removal = suppression::Removal {
            request: Some(request_id),
            reason: revocation.reason,
            removed_by: revocation.revoked_by,
            removed_ms: clock::now_ms(),
            undo: Default::default(),
            opted_in_ms: None,
        };
        // Write the revocation even if no exemption is active, so that an earlier purchase, inquiry or consent cannot
        // be granted later.
        let command = ShardCommand::Revoke { request: request_id, number, tenant, exemptions, removal };
        let ShardReply::Revoked { removed: revoked } = self.write(shard, request_id, &command, deadline).await? else {
            return Err(Error::Unexpected);
        };
        self.log(number, request_id, "exemptions revoked");
        Ok(RevokeResult { revoked, number })
    }

    async fn query_exemptions(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<Vec<(Exemption, Option<suppression::Removal>)>, Error> {
        match self.cluster.query(shard, &ShardQuery::Exemptions { tenant, number }, deadline).await? {
            QueryResponse::Exemptions(exemptions) => Ok(exemptions),
            _ => Err(Error::Unexpected),
        }
    }

    fn shard(&self, number: PhoneNumber) -> Result<ShardId, Error> {
        let snapshot = self.cluster.snapshot();
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        Ok(ShardId(number.block().shard(snapshot.catalog.shard_map.shards())))
    }

    async fn write(
        &self,
        shard: ShardId,
        request_id: RequestId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, Error> {
        check_restored(&self.cluster.snapshot().catalog)?;
        self.limiter.record_single_write();
        write_result(self.cluster.write(shard, command, deadline).await, request_id)
    }

    fn log(&self, number: PhoneNumber, request_id: RequestId, event: &'static str) {
        let snapshot = self.cluster.snapshot();
        let number = snapshot.catalog.bootstrap.as_ref().map(|config| LogKey(config.log_key).pseudonym(number));
        tracing::info!(number, write = %request_id, "{event}");
    }
}

fn parse_exemption_ids(exemption_ids: &[String]) -> Result<Vec<RequestId>, InvalidField> {
    if exemption_ids.len() > MAX_EXEMPTION_IDS {
        return Err(InvalidField::new("exemption_ids", format!("must have at most {MAX_EXEMPTION_IDS} items")));
    }
    let parse = |text: &String| {
        text.parse().map_err(|error: ParseRequestIdError| InvalidField::new("exemption_ids", error.to_string()))
    };
    exemption_ids.iter().map(parse).collect()
}

#[cfg(test)]
mod bulk_tests;
#[cfg(test)]
mod tests;
