//! The effect that a bulk addition or removal of opt-outs would have.

use std::collections::{BTreeMap, BTreeSet};

use dnc_clock::now_ms;
use dnc_core::base::ids::TenantId;
use dnc_history::History;
use dnc_proto::v1::BulkEffect;
use tokio::time::Instant;

use super::bulk::{check_count, check_items, parse_item, parse_removals};
use super::remove::RemovalReason;
use super::reused_file::{date_old_rows, is_undated_file, valid_numbers};
use super::target::{internal_registry, name_or_default};
use super::{Bulk, BulkRemoval, Error, Suppressions, ids, request_id_or_new};

impl Suppressions {
    /// Counts the valid opt-outs of a request, and the exemptions that they would end.
    pub async fn preview_additions(&self, tenant: TenantId, request: Bulk) -> Result<BulkEffect, Error> {
        let (count, now) = (request.items.len(), now_ms());
        check_count("items", count)?;
        History::check_preview_ids(&request.request_id, &request.import_id)?;
        let snapshot = self.await_registries(&[]).await?;
        let id = request_id_or_new(&request.request_id)?;
        let parse = |(position, item)| parse_item(&snapshot, tenant, item, ids::for_item(tenant, id, position), now);
        let items = Vec::from_iter(request.items.into_iter().enumerate().map(parse));
        check_items(&items, request.partial)?;
        let mut additions = Vec::from_iter(items.into_iter().flatten());
        let import = request.import_id.parse().ok();
        for addition in &mut additions {
            (addition.suppression.details, addition.suppression.import) = (Vec::new(), import);
            super::scopes::normalize(&snapshot.catalog, &mut addition.suppression);
        }
        let mut effect = BulkEffect::default();
        let command = |additions| self.addition_command(id, additions);
        for reply in self.history().preview_all(additions, |addition| addition.number, command).await? {
            let (added, repeats, exemptions_ended) = reply.into_additions().map_err(|_| Error::Unexpected)?;
            effect.unchanged += repeats.len() as u64;
            effect.applied += added;
            effect.exemptions_ended += exemptions_ended.iter().map(|(_, ended)| ended).sum::<u64>();
        }
        Ok(BulkEffect { rejected: count as u64 - effect.applied - effect.unchanged, ..effect })
    }

    /// Counts the opt-outs that a request would remove.
    pub async fn preview_removals(&self, tenant: TenantId, request: BulkRemoval) -> Result<BulkEffect, Error> {
        let (mut items, is_undated) = (parse_removals(&request)?, is_undated_file(&request));
        check_items(&items, request.partial)?;
        RemovalReason::new(request.reason, request.removed_by)?;
        self.history().require_ready().await?;
        let (name, deadline) = (name_or_default(&request.registry), Instant::now() + self.timeout);
        let snapshot = self.await_registries(&[name]).await?;
        let registry = internal_registry(&snapshot, tenant, name)?.id;
        let filter = self.removal_filter(tenant, &request.request_id, &request.scope)?;
        let filter = filter.with_opt_in(self.history().first_removal_ms(tenant, &request.file_sha256).await?);
        let histories = self.opt_out_histories((tenant, registry), valid_numbers(&items), deadline).await?;
        if is_undated {
            date_old_rows(&mut items, &histories);
        }
        let rejected = items.iter().filter(|item| item.is_err()).count() as u64;
        // A number's latest opt-in decides.
        let opt_ins = BTreeMap::from_iter(BTreeSet::from_iter(items.into_iter().flatten()));
        let mut effect = BulkEffect { rejected, ..BulkEffect::default() };
        for (number, history) in histories {
            match filter.with_opt_in(opt_ins[&number]).select(history.active) {
                Ok((ids, _)) => {
                    effect.applied += u64::from(!ids.is_empty());
                    effect.opt_outs_removed += ids.len() as u64;
                }
                Err(_) => effect.rejected += 1,
            }
        }
        effect.unchanged = request.phone_numbers.len() as u64 - effect.applied - effect.rejected;
        Ok(effect)
    }
}
