//! Exemptions of many numbers in one request, each with an outcome of its own, as opt-outs in bulk have one.

use dnc_clock as clock;
use dnc_cluster::can_answer;
use dnc_cluster::decide::{self, ChangeError, RETRIES};
use dnc_core::catalog::{Change, Refusal};
use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::exemption::{Exemption, SUPERSEDED};
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::{BadRequestId, RequestId, ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{FIXED_BYTES, MAX_TEXT, Removal};
use dnc_core::tenant::SettingsPatch;
use dnc_diagnostic::Diagnose;
use dnc_proto::v1::{BulkGrantExemptionsRequest, BulkRevokeExemptionsRequest, NamedExemption};
use tokio::time::Instant;

use super::{Exemptions, Grant, read};
use crate::suppress::bulk::{check_count, check_items};
use crate::suppress::{BulkAnswer, BulkItem, Error, Outcome, commands, ids, number, request_id};
use crate::telemetry;

/// What an item asks for: a number, one exemption of it by its id, and what that is to be.
type Read<T> = Result<(PhoneNumber, RequestId, T), Invalid>;

/// An item on its way.
struct Item<T> {
    /// Where it stands in the request.
    position: usize,
    number: PhoneNumber,
    id: RequestId,
    exemption: T,
}

// === impl Exemptions ===

impl Exemptions {
    /// Exempts many numbers. What stands already is granted once.
    pub async fn grant_bulk(&self, tenant: TenantId, bulk: BulkGrantExemptionsRequest) -> Result<BulkAnswer, Error> {
        let deadline = Instant::now() + self.limit;
        let request = request_id(&bulk.request_id)?;
        Invalid::require("source", &bulk.source, MAX_TEXT)?;
        check_count("items", bulk.items.len())?;
        self.check_level(&bulk.items).await?;
        let read = |(position, mut grant): (usize, Grant)| {
            if !grant.request_id.is_empty() {
                return Err(Invalid::new("request_id", "must not be set on an item; set it on the bulk request"));
            }
            if grant.force {
                return Err(Invalid::new(
                    "force",
                    "is not allowed in a bulk request, which could override later opt-outs; force one number at a time",
                ));
            }
            if grant.source.is_empty() {
                grant.source.clone_from(&bulk.source);
            }
            let (number, exemption) = read(grant, ids::of_item(tenant, request, position), tenant)?;
            Ok((number, exemption.id, exemption))
        };
        let items = bulk.items.into_iter().enumerate().map(read).collect();
        let size = |exemption: &Exemption| FIXED_BYTES + exemption.details.len();
        let command = |batch: &[Item<Exemption>]| ShardCommand::GrantMany {
            grants: batch.iter().map(|item| (item.number, item.exemption.clone())).collect(),
            restore_withdrawn: bulk.restore_withdrawn,
        };
        let answer = self.write_many(tenant, request, items, size, command, deadline).await?;
        account("grant", &answer);
        let noted = self.note_import(tenant, &bulk.source).await;
        noted.map_err(|why| Error::Stopped {
            why: format!("failed to record the import date: {why}"),
            done: answer.acknowledged(),
        })?;
        Ok(answer)
    }

    /// Ends many exemptions, those that are named.
    pub async fn revoke_bulk(&self, tenant: TenantId, bulk: BulkRevokeExemptionsRequest) -> Result<BulkAnswer, Error> {
        let deadline = Instant::now() + self.limit;
        Invalid::require("reason", &bulk.reason, MAX_TEXT)?;
        Invalid::limit("revoked_by", &bulk.revoked_by, MAX_ID_BYTES)?;
        let request = request_id(&bulk.request_id)?;
        check_count("items", bulk.items.len())?;
        let items = bulk.items.iter().map(named).collect();
        let removal = Removal {
            request: (!bulk.left_out).then_some(request),
            reason: if bulk.left_out && bulk.corrected { SUPERSEDED.into() } else { bulk.reason },
            removed_by: bulk.revoked_by,
            removed_ms: clock::now_ms(),
        };
        let command = |batch: &[Item<()>]| ShardCommand::RevokeMany {
            tenant,
            exemptions: batch.iter().map(|item| (item.number, item.id)).collect(),
            removal: removal.clone(),
        };
        let answer = self.write_many(tenant, request, items, |_| FIXED_BYTES, command, deadline).await?;
        account("revoke", &answer);
        Ok(answer)
    }

    /// Records that a source with a maximum age was imported today.
    async fn note_import(&self, tenant: TenantId, source: &str) -> Result<(), ChangeError> {
        let (deadline, today, mut known) = (decide::deadline(), clock::today(), self.cluster.known());
        for _ in 0..=RETRIES {
            let Some(current) = known.catalog.tenants.get(&tenant) else { return Ok(()) };
            let mut options = current.options.clone();
            match options.exemption_sources.get_mut(source) {
                Some(source) if source.imported_on < today => source.imported_on = today,
                _ => return Ok(()),
            }
            let patch = SettingsPatch { options: Some(options), ..SettingsPatch::new(tenant, Some(current.edition)) };
            match decide::propose(&self.cluster, &Change::PatchTenant(patch.into()), deadline).await {
                Err(ChangeError::Refused(Refusal::Edited)) => {
                    known = decide::propose(&self.cluster, &Change::Read, deadline).await?.1
                }
                proposed => return proposed.map(drop),
            }
        }
        Err(ChangeError::Refused(Refusal::Edited))
    }

    /// Has the shards carry out what the items ask for, a command of some hundred at a time.
    async fn write_many<T>(
        &self,
        tenant: TenantId,
        request: RequestId,
        read: Vec<Read<T>>,
        size: impl Fn(&T) -> usize,
        command: impl Fn(&[Item<T>]) -> ShardCommand,
        deadline: Instant,
    ) -> Result<BulkAnswer, Error> {
        check_items(&read, false)?;
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        super::check_restored(&known.catalog).map_err(|_| Error::NotRestored)?;
        let item = |(position, (number, id, exemption))| Item { position, number, id, exemption };
        let items: Vec<Item<T>> = read.into_iter().flatten().enumerate().map(item).collect();
        let known_of = |item: &Item<T>| BulkItem::new(Outcome::Unknown, Some(item.id), Some(item.number));
        let mut answers: Vec<BulkItem> = items.iter().map(known_of).collect();
        let shards = known.catalog.shard_map.shards();
        let shard_of = |item: &Item<T>| ShardId(item.number.block().shard(shards));
        let size_of = |item: &Item<T>| size(&item.exemption);
        let write = |shard, batch: Vec<Item<T>>| {
            let command = command(&batch);
            let positions: Vec<usize> = batch.iter().map(|item| item.position).collect();
            async move { (positions, self.cluster.write(shard, &command, deadline).await) }
        };
        for (positions, reply) in
            commands::write_all(&self.room.of(tenant), items, deadline, shard_of, size_of, write).await
        {
            let all = match reply {
                Ok(ShardReply::GrantedMany(outcomes)) if outcomes.len() == positions.len() => {
                    for (position, outcome) in positions.into_iter().zip(outcomes) {
                        let answer = &mut answers[position];
                        match outcome {
                            Ok(id) => (answer.outcome, answer.id) = (Outcome::Acknowledged, Some(id)),
                            Err(why) => {
                                answer.kept = u64::from(is_newer(&why));
                                answer.outcome = Outcome::Refused(why.diagnostic());
                            }
                        }
                    }
                    continue;
                }
                Ok(ShardReply::Revoked { .. }) => Outcome::Acknowledged,
                Ok(ShardReply::Refused(why)) => Outcome::Refused(why.diagnostic()),
                Ok(_) => Outcome::Unknown,
                Err(why) => why.into(),
            };
            for position in positions {
                answers[position].outcome = all.clone();
            }
        }
        Ok(BulkAnswer { request, items: answers, notes: Default::default() })
    }
}

fn named(item: &NamedExemption) -> Read<()> {
    let id = item.exemption_id.parse();
    let id = id.map_err(|why: BadRequestId| Invalid::new("exemption_id", why.to_string()))?;
    Ok((number(&item.phone_number)?, id, ()))
}

/// Whether an exemption was refused for what came after the day that it rests on.
fn is_newer(why: &ShardRefusal) -> bool {
    use ShardRefusal::{Ended, Later, OptedOut, Revoked, Withdrawn};
    matches!(why, OptedOut(_) | Revoked(_) | Later(_) | Ended | Withdrawn { .. })
}

/// Counts the outcomes in metrics and the log.
fn account(op: &'static str, answer: &BulkAnswer) {
    let (items, done) = (answer.items.len() as u64, answer.acknowledged());
    telemetry::exemptions(op, true, done);
    telemetry::exemptions(op, false, items - done);
    tracing::info!(op, write = %answer.request, items, not_done = items - done, "bulk exemption request finished");
}
