//! Numbers out of a live registry.
//!
//! A removal that is repeated late must not take away an opt-out that came in between. The shard
//! recognises a repetition of what it has done; what it has not seen yet is bounded here: a removal
//! takes the entries that its caller named, or those that are no newer than the time in its own id.
//!
//! A restore loses the shard's memory of requests. A removal is then recognized by the entries that it removed, if the backup has
//! them. Otherwise it was sent after the restored time, which bounds it.

use dnc_clock::now_ms;
use dnc_core::catalog::Restored;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::{BadRequestId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::past::PastQuery;
use dnc_core::query::{By, MAX_PAGE, Search, ShardAnswer, ShardQuery};
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::suppression::{self, MAX_TEXT, Scope, Suppression};
use dnc_proto::v1;

use super::target::Target;
use super::{Error, Removal, Suppressions, entry, ids, outcome_of, scopes};
use crate::telemetry;

/// How far ahead of this router's clock the time in a removal's id may be. Beyond that it bounds nothing.
const MAX_AHEAD_MS: u64 = 60_000;
/// How long after a restore a removal may be a replay of one that the lost cluster received.
const REPLAY_MS: u64 = 72 * 3_600_000;

/// A number whose entries are gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removed {
    /// How many entries there were.
    pub removed: u64,
    /// How many stand, because they are newer than the request.
    pub kept: u64,
    /// The number.
    pub number: PhoneNumber,
    /// The registry.
    pub registry: String,
}

/// Which entries a removal takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Which {
    /// These.
    Named(Vec<RequestId>),
    /// Those of a scope that stand and were added no later than this, or whenever.
    Until(Option<u64>, Of),
}

/// Of which scope the entries are that a removal takes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Of {
    /// Of the only one of which there are any; if there are several, the caller is asked.
    TheOnlyOne,
    /// Of this one.
    This(Scope),
    /// Of all.
    All,
}

/// Who removes, and why.
#[derive(Clone, Debug)]
pub struct Why {
    pub reason: String,
    pub removed_by: String,
}

// === impl Why ===

impl Why {
    /// A reason, and who gives it.
    pub fn new(reason: String, removed_by: String) -> Result<Why, Invalid> {
        Invalid::require("reason", &reason, MAX_TEXT)?;
        Invalid::limit("removed_by", &removed_by, MAX_ID_BYTES)?;
        Ok(Why { reason, removed_by })
    }
}

// === impl Of ===

impl Of {
    /// What a removal says of it.
    pub fn read(scope: &str) -> Result<Of, Invalid> {
        match scope.trim() {
            "" => Ok(Of::TheOnlyOne),
            text if text.eq_ignore_ascii_case("all") => Ok(Of::All),
            text => entry::scope(text).map(Of::This),
        }
    }

    /// Leaves the entries that are meant, or asks which.
    fn choose(&self, entries: &mut Vec<Suppression>) -> Result<(), Error> {
        match self {
            Of::All => {}
            Of::This(scope) => entries.retain(|entry| entry.scope.is_same(scope)),
            Of::TheOnlyOne => {
                let mut scopes: Vec<&Scope> = Vec::new();
                for entry in entries.iter() {
                    if !scopes.iter().any(|known| known.is_same(&entry.scope)) {
                        scopes.push(&entry.scope);
                    }
                }
                if scopes.len() > 1 {
                    return Err(Error::SeveralScopes(scopes.into_iter().map(entry::shown_scope).collect()));
                }
            }
        }
        Ok(())
    }
}

/// Until when the entries were added that a removal under this id takes. An id that came with the request may be a
/// repeated one.
pub fn bounded(
    given: &str,
    request: RequestId,
    now_ms: u64,
    restored: Option<&Restored>,
) -> Result<Option<u64>, Invalid> {
    if given.is_empty() {
        return Ok(None);
    }
    match ids::time_ms(request) {
        // Such as the id that an Idempotency-Key stands for. What it removed once it does not remove again: the shard
        // recognises it. If it was never carried out it takes what stands now, as its caller asks now.
        None => Ok(Some(match restored.filter(|it| it.unconfirmed || now_ms < it.at_ms + REPLAY_MS) {
            Some(Restored { details: Some(details), .. }) => details.complete_through_ms,
            Some(restored) => ids::time_ms(restored.backup).unwrap_or(0),
            None => now_ms,
        })),
        Some(time) if time > now_ms + MAX_AHEAD_MS => {
            Err(Invalid::new("request_id", "its timestamp is ahead of this router's clock; check the client's clock"))
        }
        Some(time) => Ok(Some(time)),
    }
}

/// The entries that a caller named.
fn named(entry_ids: &[String]) -> Result<Vec<RequestId>, Invalid> {
    if entry_ids.len() > MAX_PAGE as usize {
        return Err(Invalid::new("entry_ids", format!("must have at most {MAX_PAGE} items")));
    }
    let read = |text: &String| text.parse().map_err(|why: BadRequestId| Invalid::new("entry_ids", why.to_string()));
    entry_ids.iter().map(read).collect()
}

impl From<Removed> for v1::RemoveSuppressionResponse {
    fn from(removed: Removed) -> Self {
        Self {
            removed: removed.removed,
            phone_number: removed.number.to_string(),
            registry: removed.registry,
            kept: removed.kept,
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Removes entries of a number.
    pub async fn remove(&self, tenant: TenantId, removal: Removal) -> Result<Removed, Error> {
        let outcome = self.try_remove(tenant, removal).await;
        telemetry::suppression("remove", outcome_of(&outcome));
        self.counting.suppressions(tenant, 0, outcome.as_ref().map_or(0, |removed| removed.removed));
        outcome
    }

    async fn try_remove(&self, tenant: TenantId, removal: Removal) -> Result<Removed, Error> {
        let why = Why::new(removal.reason, removal.removed_by)?;
        let request = entry::request_id(&removal.request_id)?;
        let which = match named(&removal.entry_ids)? {
            entries if entries.is_empty() => Which::Until(
                bounded(&removal.request_id, request, now_ms(), self.cluster.known().catalog.restored.as_ref())?,
                scopes::of_removal(&self.cluster.known().catalog, tenant, &removal.scope)?,
            ),
            _ if !removal.scope.is_empty() => {
                return Err(Invalid::new("scope", "cannot be combined with entry_ids")
                    .with_code("conflicting_fields")
                    .into());
            }
            entries => Which::Named(entries),
        };
        let number = entry::number(&removal.phone_number)?;
        let target = self.target(tenant, number, &removal.registry, request).await?;
        self.release(tenant, &target, which, &why).await
    }

    /// Removes what is to be removed of one number.
    pub(super) async fn release(
        &self,
        tenant: TenantId,
        target: &Target,
        which: Which,
        why: &Why,
    ) -> Result<Removed, Error> {
        let may_be_repeated = !matches!(which, Which::Until(None, _));
        let (entries, kept) = match which {
            Which::Named(entries) => (entries, 0),
            Which::Until(until, of) => {
                let standing = self.entries(tenant, target).await?;
                if may_be_repeated && let removed @ 1.. = self.removed_in_backup(tenant, target).await? {
                    let (kept, registry) = (standing.len() as u64, target.registry_name.clone());
                    return Ok(Removed { removed, kept, number: target.number, registry });
                }
                let is_newer = |entry: &Suppression| until.is_some_and(|until| entry.added_ms > until);
                let (newer, mut older): (Vec<_>, Vec<_>) = standing.into_iter().partition(is_newer);
                of.choose(&mut older)?;
                (older.into_iter().map(|entry| entry.id).collect(), newer.len() as u64)
            }
        };
        // With nothing to remove there is nothing to write, unless the caller may be repeating
        // itself: then the shard knows what the first time removed, or remembers this as the first
        // time, so that a still later repetition takes away no entry made in between.
        let removed = if entries.is_empty() && !may_be_repeated {
            0
        } else {
            let command = ShardCommand::Release {
                request: target.request,
                number: target.number,
                registry: target.registry,
                tenant,
                entries,
                removal: suppression::Removal {
                    request: Some(target.request),
                    reason: why.reason.clone(),
                    removed_by: why.removed_by.clone(),
                    removed_ms: now_ms(),
                },
            };
            match self.write(target, &command).await? {
                ShardReply::Released { removed } => removed,
                _ => return Err(Error::Unexpected),
            }
        };
        self.log(target, "opt-outs removed");
        Ok(Removed { removed, kept, number: target.number, registry: target.registry_name.clone() })
    }

    /// In a restored cluster: the count of entries that this request has already removed.
    async fn removed_in_backup(&self, tenant: TenantId, target: &Target) -> Result<u64, Error> {
        let known = self.cluster.known();
        if known.catalog.restored.is_none() || known.catalog.level < TENANT_ISOLATION {
            return Ok(0);
        }
        let query = ShardQuery::Past(PastQuery { tenant, numbers: vec![target.number], versions: Vec::new() });
        let answer = self.cluster.query(target.shard, &query, target.deadline).await;
        let ShardAnswer::Past(page) =
            answer.map_err(|why| Error::NotDone { why: why.to_string(), request_id: target.request })?
        else {
            return Err(Error::Unexpected);
        };
        let removals =
            page.numbers.iter().flat_map(|past| &past.opt_outs).filter_map(|(_, _, removal)| removal.as_ref());
        Ok(removals.filter(|removal| removal.request == Some(target.request)).count() as u64)
    }

    /// The entries that the tenant has for a number.
    pub(super) async fn entries(&self, tenant: TenantId, target: &Target) -> Result<Vec<Suppression>, Error> {
        let number = target.number.to_u64();
        let search = Search {
            tenant,
            by: By::Number { first: number, last: number },
            registry: Some(target.registry),
            after: None,
            limit: MAX_PAGE,
        };
        let answer = self.cluster.query(target.shard, &ShardQuery::Search(search), target.deadline).await;
        match answer.map_err(|why| Error::NotDone { why: why.to_string(), request_id: target.request })? {
            ShardAnswer::Entries { entries, .. } => Ok(entries.into_iter().map(|entry| entry.suppression).collect()),
            _ => Err(Error::Unexpected),
        }
    }
}
