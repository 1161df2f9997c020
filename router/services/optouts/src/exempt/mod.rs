//! Exemptions: why a tenant may call a number although a federal or state registry lists it.
//!
//! A grant may be late: until it is known everywhere the number is still listed, which is the safe
//! side. A revocation may not: once it is answered, it is on a majority of the number's shard, and
//! no later check is lifted by what it ended. Both belong to one tenant.
//!
//! Below is one number at a time; `bulk` is many in one request, `search` finds them.

mod bulk;
mod search;

use std::time::Duration;

use dnc_clock as clock;
use dnc_cluster::{QueryError, SharedCluster, WriteError, can_answer};
use dnc_core::catalog::Catalog;
use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::exemption::{Exemption, Ground, UnknownGround};
use dnc_core::failure::{Failure, Invalid, Kind, MAX_ID_BYTES};
use dnc_core::ids::{BadRequestId, RequestId, ShardId, TenantId};
use dnc_core::log_key::LogKey;
use dnc_core::number::PhoneNumber;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::scope_name;
use dnc_core::suppression::{self, MAX_TEXT};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_proto::v1;
pub use dnc_proto::v1::{GrantExemptionRequest as Grant, RevokeExemptionRequest as Revocation};
use jiff::civil::Date;
use tokio::time::Instant;

use crate::suppress::{BulkRoom, Suppressions, ends, limits, number, request_id, shown_removal, shown_time};
use crate::telemetry;

/// Most exemptions that one revocation names.
const MAX_NAMED: usize = 1_000;

/// Grants, revokes and lists exemptions.
#[derive(Clone)]
pub struct Exemptions {
    cluster: SharedCluster,
    /// Time for one request.
    limit: Duration,
    room: BulkRoom,
}

/// A number whose exemptions are ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revoked {
    /// How many there were.
    pub revoked: u64,
    /// The number.
    pub number: PhoneNumber,
}

/// Why an exemption was not granted, revoked or listed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The shard says no.
    #[error(transparent)]
    Refused(ShardRefusal),
    /// Nothing was written.
    #[error("{why}; nothing was changed, so it is safe to retry (request_id {request_id})")]
    NotDone {
        /// What it failed of.
        why: String,
        /// Names the request.
        request_id: RequestId,
    },
    /// It may have been written.
    #[error(
        "the write was not confirmed in time and may have been applied; it is safe to retry with request_id \
         {request_id}"
    )]
    Unknown {
        /// Names the request.
        request_id: RequestId,
    },
    /// The catalog is not here yet.
    #[error("this router has not loaded the catalog yet; nothing was changed, so it is safe to retry")]
    NotReady,
    /// The change could conflict with the backup's exemptions.
    #[error(
        "exemptions cannot be changed until the cluster is restored from its backup; nothing was changed, so retry later"
    )]
    NotRestored,
    /// A question that was not answered.
    #[error("{0}; try again")]
    Unanswered(#[from] QueryError),
    /// The shard answered what it should not have.
    #[error("the shard returned an unexpected response")]
    Unexpected,
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::Refused(ShardRefusal::WrongShard) | Error::Unexpected => Kind::Internal,
            Error::Refused(_) => Kind::Precondition,
            Error::NotDone { .. }
            | Error::Unknown { .. }
            | Error::NotReady
            | Error::NotRestored
            | Error::Unanswered(_) => Kind::Unavailable,
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

/// What an exemption is said to rest on.
/// Before a restore, a grant would miss the backup's revocations, and a revocation would miss its grants.
fn check_restored(catalog: &Catalog) -> Result<(), Error> {
    if catalog.is_kept_empty() || catalog.restoring.is_some() { Err(Error::NotRestored) } else { Ok(()) }
}

fn ground(text: &str) -> Result<Ground, Invalid> {
    text.parse().map_err(|why: UnknownGround| Invalid::new("ground", why.to_string()))
}

/// The number and the ground of a grant that is as it must be: for whoever wants to know before anything is sent.
pub fn check_exemption(grant: Grant) -> Result<(PhoneNumber, Ground), Invalid> {
    let (number, exemption) = read(grant, RequestId(0), TenantId(0))?;
    Ok((number, exemption.ground))
}

/// What a grant says, as an exemption of this tenant.
fn read(mut grant: Grant, id: RequestId, tenant: TenantId) -> Result<(PhoneNumber, Exemption), Invalid> {
    let number = number(&grant.phone_number)?;
    let ground = ground(&grant.ground)?;
    let since: Date = grant.since.parse().map_err(|_| Invalid::new("since", "must be a date in YYYY-MM-DD format"))?;
    if since > latest_today() {
        return Err(Invalid::new("since", "must not be in the future").with_code("date_in_future"));
    }
    if ground.is_placeholder(since) {
        let why =
            format!("{since} is a placeholder date, or a consent date before the TCPA of 1991; use the actual date");
        return Err(Invalid::new("since", why));
    }
    Invalid::require("granted_by", &grant.granted_by, MAX_ID_BYTES)?;
    grant.brand = grant.brand.trim().into();
    if !grant.brand.is_empty() && scope_name::key(&grant.brand).is_none() {
        return Err(Invalid::new("brand", "is a placeholder: name the brand, or leave it empty for all brands")
            .with_code("placeholder_name"));
    }
    grant.proof_sha256.make_ascii_lowercase();
    let now_ms = clock::now_ms();
    let exemption = Exemption {
        id,
        tenant,
        ground,
        since,
        expires_ms: ends(&grant.expires_at, None, now_ms)?,
        granted_ms: now_ms,
        details: limits::exemption(&grant.take_details())?,
    };
    Ok((number, exemption))
}

/// An exemption as callers see it.
pub fn shown(number: PhoneNumber, exemption: Exemption, removal: Option<suppression::Removal>) -> v1::Exemption {
    let typed = v1::Exemption {
        exemption_id: exemption.id.to_string(),
        phone_number: number.to_string(),
        ground: exemption.ground.as_str().into(),
        since: exemption.since.to_string(),
        expires_at: exemption.expires_ms.map_or_else(String::new, shown_time),
        granted_at: shown_time(exemption.granted_ms),
        removal: removal.map(shown_removal),
        ..v1::Exemption::default()
    };
    typed.with_details(limits::read(&exemption.details))
}

/// The day that it is where it is latest: a caller's today is never in the future.
fn latest_today() -> Date {
    suppression::latest_day(clock::now_ms())
}

impl From<Revoked> for v1::RevokeExemptionResponse {
    fn from(revoked: Revoked) -> Self {
        Self { revoked: revoked.revoked, phone_number: revoked.number.to_string(), ..Self::default() }
    }
}

// === impl Exemptions ===

impl Exemptions {
    /// Writes to this cluster; each request has this long.
    pub fn new(cluster: SharedCluster, limit: Duration) -> Self {
        Self { cluster, limit, room: BulkRoom::default() }
    }

    /// Shares the room for bulks with these opt-outs: both wait for the same shards.
    pub fn beside(self, suppressions: &Suppressions) -> Self {
        Self { room: suppressions.room().clone(), ..self }
    }

    /// Exempts a number.
    pub async fn grant(&self, tenant: TenantId, grant: Grant) -> Result<v1::Exemption, Error> {
        let outcome = self.try_grant(tenant, grant).await;
        telemetry::exemptions("grant", outcome.is_ok(), 1);
        outcome
    }

    /// Ends exemptions of a number.
    pub async fn revoke(&self, tenant: TenantId, revocation: Revocation) -> Result<Revoked, Error> {
        let outcome = self.try_revoke(tenant, revocation).await;
        telemetry::exemptions("revoke", outcome.is_ok(), 1);
        outcome
    }

    /// The names of the tenants that have an exemption for a number. Empty if the shard cannot say.
    pub async fn exempt_tenants(&self, number: PhoneNumber) -> Vec<String> {
        let (known, deadline) = (self.cluster.known(), Instant::now() + self.limit);
        let Some(shard) = self.shard(number).ok().filter(|_| known.catalog.level >= TENANT_ISOLATION) else {
            return Vec::new();
        };
        let Ok(ShardAnswer::Tenants(ids)) =
            self.cluster.query(shard, &ShardQuery::ExemptTenants(number), deadline).await
        else {
            return Vec::new();
        };
        ids.iter().filter_map(|id| known.catalog.tenants.get(id)).map(|tenant| tenant.name.clone()).collect()
    }

    /// All exemptions of a number, ended ones included, in the order in which they were granted.
    pub async fn list(&self, tenant: TenantId, phone_number: &str) -> Result<(PhoneNumber, Vec<v1::Exemption>), Error> {
        let deadline = Instant::now() + self.limit;
        let number = number(phone_number)?;
        let shard = self.shard(number)?;
        let mut found = self.of_number(tenant, number, shard, deadline).await?;
        found.sort_by_key(|(exemption, _)| (exemption.granted_ms, exemption.id));
        let found = found.into_iter().map(|(exemption, removal)| shown(number, exemption, removal));
        Ok((number, found.collect()))
    }

    async fn try_grant(&self, tenant: TenantId, grant: Grant) -> Result<v1::Exemption, Error> {
        let deadline = Instant::now() + self.limit;
        let request = request_id(&grant.request_id)?;
        self.check_level([&grant]).await?;
        let (may_be_repeated, force) = (!grant.request_id.is_empty(), grant.force);
        let (number, exemption) = read(grant, request, tenant)?;
        let shard = self.shard(number)?;
        let command = ShardCommand::Grant { number, exemption: exemption.clone(), force };
        let ShardReply::Granted { id } = self.write(shard, request, &command, deadline).await? else {
            return Err(Error::Unexpected);
        };
        self.log(number, request, "exemption granted");
        if may_be_repeated {
            // As the first of these requests made it.
            let found = self.of_number(tenant, number, shard, deadline).await.unwrap_or_default();
            if let Some((known, removal)) = found.into_iter().find(|(known, _)| known.id == id) {
                return Ok(shown(number, known, removal));
            }
        }
        Ok(shown(number, Exemption { id, ..exemption }, None))
    }

    /// Nodes of an earlier release cannot store express consent, and would apply a brand's exemption to every brand.
    async fn check_level(&self, grants: impl IntoIterator<Item = &Grant>) -> Result<(), Invalid> {
        let is_new = |grant: &Grant| !grant.brand.is_empty() || grant.ground == Ground::ExpressConsent.as_str();
        let has_new = grants.into_iter().any(is_new);
        if !has_new || self.cluster.reaches_level(TENANT_ISOLATION).await {
            return Ok(());
        }
        let why = format!(
            "a brand or express consent needs feature level {TENANT_ISOLATION}; `dnc cluster upgrade` shows the remaining steps"
        );
        Err(Invalid::new("ground", why))
    }

    async fn try_revoke(&self, tenant: TenantId, revocation: Revocation) -> Result<Revoked, Error> {
        let deadline = Instant::now() + self.limit;
        Invalid::require("reason", &revocation.reason, MAX_TEXT)?;
        Invalid::limit("revoked_by", &revocation.revoked_by, MAX_ID_BYTES)?;
        let request = request_id(&revocation.request_id)?;
        let number = number(&revocation.phone_number)?;
        let exemptions = named(&revocation.exemption_ids)?;
        let shard = self.shard(number)?;
        let removal = suppression::Removal {
            request: Some(request),
            reason: revocation.reason,
            removed_by: revocation.revoked_by,
            removed_ms: clock::now_ms(),
        };
        // Also where nothing stands: what came before this must not be granted after it.
        let command = ShardCommand::Revoke { request, number, tenant, exemptions, removal };
        let ShardReply::Revoked { removed: revoked } = self.write(shard, request, &command, deadline).await? else {
            return Err(Error::Unexpected);
        };
        self.log(number, request, "exemptions revoked");
        Ok(Revoked { revoked, number })
    }

    async fn of_number(
        &self,
        tenant: TenantId,
        number: PhoneNumber,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<Vec<(Exemption, Option<suppression::Removal>)>, Error> {
        match self.cluster.query(shard, &ShardQuery::Exemptions { tenant, number }, deadline).await? {
            ShardAnswer::Exemptions(found) => Ok(found),
            _ => Err(Error::Unexpected),
        }
    }

    fn shard(&self, number: PhoneNumber) -> Result<ShardId, Error> {
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        Ok(ShardId(number.block().shard(known.catalog.shard_map.shards())))
    }

    async fn write(
        &self,
        shard: ShardId,
        request_id: RequestId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, Error> {
        check_restored(&self.cluster.known().catalog)?;
        self.room.single();
        match self.cluster.write(shard, command, deadline).await {
            Ok(ShardReply::Refused(why)) => Err(Error::Refused(why)),
            Ok(reply) => Ok(reply),
            Err(why @ (WriteError::NoLeader(_) | WriteError::Held { .. } | WriteError::NotPlaced)) => {
                Err(Error::NotDone { why: why.to_string(), request_id })
            }
            Err(WriteError::Unknown(_) | WriteError::BadReply(_)) => Err(Error::Unknown { request_id }),
        }
    }

    fn log(&self, number: PhoneNumber, request: RequestId, what: &'static str) {
        let known = self.cluster.known();
        let number = known.catalog.founding.as_ref().map(|founding| LogKey(founding.log_key).of(number));
        tracing::info!(number, write = %request, "{what}");
    }
}

/// The exemptions that a caller named.
fn named(exemption_ids: &[String]) -> Result<Vec<RequestId>, Invalid> {
    if exemption_ids.len() > MAX_NAMED {
        return Err(Invalid::new("exemption_ids", format!("must have at most {MAX_NAMED} items")));
    }
    let read = |text: &String| text.parse().map_err(|why: BadRequestId| Invalid::new("exemption_ids", why.to_string()));
    exemption_ids.iter().map(read).collect()
}

#[cfg(test)]
mod bulk_tests;
#[cfg(test)]
mod tests;

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::NotDone { request_id, .. } => reason!("write_not_applied", request_id = request_id.to_string()),
            Self::Unknown { request_id } => reason!("outcome_unknown", request_id = request_id.to_string()),
            Self::Invalid(why) => why.reason(),
            Self::Refused(why) => why.reason(),
            Self::NotReady => reason!("not_ready"),
            Self::NotRestored => reason!("awaiting_restore"),
            Self::Unanswered(..) => reason!("shard_unavailable"),
            Self::Unexpected => reason!("internal"),
        }
    }
}
