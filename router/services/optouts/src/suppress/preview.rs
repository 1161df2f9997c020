//! The effect that a bulk addition or removal of opt-outs would have.

use std::collections::{BTreeMap, BTreeSet};

use dnc_clock::now_ms;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::ids::{ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::number_history::HistoryQuery;
use dnc_core::query::{QueryResponse, ShardQuery};
use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_proto::v1::BulkEffect;
use tokio::time::Instant;

use super::bulk::{check_count, parse_item};
use super::remove::removal_cutoff;
use super::target::{internal_registry, name_or_default, shard_for};
use super::{Bulk, BulkRemoval, Error, Suppressions, entry, new_request_id, scopes};
use crate::history::History;

impl Suppressions {
    /// Counts the valid opt-outs of a request, and the exemptions that they would end.
    pub async fn preview_additions(&self, tenant: TenantId, request: Bulk) -> Result<BulkEffect, Error> {
        let (count, id, now) = (request.items.len(), new_request_id(), now_ms());
        check_count("items", count)?;
        History::check_preview_ids(&request.request_id, &request.import_id)?;
        let snapshot = self.await_registries(&[]).await?;
        let mut additions: Vec<_> =
            request.items.into_iter().filter_map(|item| parse_item(&snapshot, tenant, item, id, now).ok()).collect();
        additions.iter_mut().for_each(|addition| addition.suppression.details.clear());
        let mut effect = BulkEffect { rejected: (count - additions.len()) as u64, ..BulkEffect::default() };
        let command = |additions| ShardCommand::SuppressMany { request: id, additions };
        for reply in self.history().preview_all(additions, |addition| addition.number, command).await? {
            let ShardReply::SuppressedMany { added, exemptions_ended } = reply else { return Err(Error::Unexpected) };
            effect.applied += added;
            effect.exemptions_ended += exemptions_ended.iter().map(|(_, ended)| ended).sum::<u64>();
        }
        Ok(effect)
    }

    /// Counts the opt-outs that a request would remove.
    pub async fn preview_removals(&self, tenant: TenantId, request: BulkRemoval) -> Result<BulkEffect, Error> {
        check_count("phone_numbers", request.phone_numbers.len())?;
        InvalidField::require("reason", &request.reason, MAX_TEXT_BYTES)?;
        InvalidField::check_len("removed_by", &request.removed_by, MAX_ID_BYTES)?;
        self.history().require_ready().await?;
        let (name, deadline) = (name_or_default(&request.registry), Instant::now() + self.timeout);
        let snapshot = self.await_registries(&[name]).await?;
        let registry = internal_registry(&snapshot, tenant, name)?.id;
        let filter = scopes::removal_filter(&snapshot.catalog, tenant, &request.scope)?;
        let id = entry::request_id_or_new(&request.request_id)?;
        let cutoff_ms = removal_cutoff(&request.request_id, id, now_ms(), snapshot.catalog.restored.as_ref())?;
        let (mut effect, mut by_shard) = (BulkEffect::default(), BTreeMap::<ShardId, BTreeSet<PhoneNumber>>::new());
        for text in &request.phone_numbers {
            match entry::parse_number(text) {
                Ok(number) => by_shard.entry(shard_for(&snapshot, number)).or_default().extend([number]),
                Err(_) => effect.rejected += 1,
            }
        }
        for (shard, mut pending) in by_shard {
            while !pending.is_empty() {
                let query = HistoryQuery { tenant, numbers: pending.iter().copied().collect(), versions: Vec::new() };
                let histories = match self.cluster.query(shard, &ShardQuery::NumberHistory(query), deadline).await? {
                    QueryResponse::NumberHistory(page) if !page.numbers.is_empty() => page.numbers,
                    _ => return Err(Error::Unexpected),
                };
                for history in histories {
                    pending.pop_first();
                    let active = history.opt_outs.into_iter().filter(|(id, _, end)| *id == registry && end.is_none());
                    match filter.select(active.map(|(_, opt_out, _)| opt_out).collect(), cutoff_ms) {
                        Ok((ids, _)) => {
                            effect.applied += u64::from(!ids.is_empty());
                            effect.opt_outs_removed += ids.len() as u64;
                        }
                        Err(_) => effect.rejected += 1,
                    }
                }
            }
        }
        effect.unchanged = request.phone_numbers.len() as u64 - effect.applied - effect.rejected;
        Ok(effect)
    }
}
