//! The effect that a bulk addition or removal of opt-outs would have.

use dnc_clock::now_ms;
use dnc_core::base::ids::TenantId;
use dnc_history::History;
use dnc_proto::v1::BulkEffect;
use tokio::time::Instant;

use super::bulk::{check_count, check_items, parse_item};
use super::remove::RemovalReason;
use super::target::{internal_registry, name_or_default};
use super::{Bulk, BulkItemOutcome, BulkRemoval, Error, Suppressions, ids, request_id_or_new};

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
        let outranked = self
            .outranked_rows(additions.iter().filter(|_| request.keep_opt_ins), Instant::now() + self.timeout / 2)
            .await;
        additions.retain(|addition| !outranked.contains(&addition.suppression.id));
        let mut effect = BulkEffect { superseded: outranked.len() as u64, ..Default::default() };
        let command = |additions| self.addition_command(id, additions);
        for reply in self.history().preview_all(additions, |addition| addition.number, command).await? {
            let (added, repeats, exemptions_ended) = reply.into_additions().map_err(|_| Error::Unexpected)?;
            effect.unchanged += repeats.len() as u64;
            effect.applied += added;
            effect.exemptions_ended += exemptions_ended.iter().map(|(_, ended)| ended).sum::<u64>();
        }
        Ok(BulkEffect { rejected: count as u64 - effect.applied - effect.unchanged - effect.superseded, ..effect })
    }

    /// Counts the opt-outs that a request would remove.
    pub async fn preview_removals(&self, tenant: TenantId, request: BulkRemoval) -> Result<BulkEffect, Error> {
        History::check_preview_ids("", &request.import_id)?;
        let parsed = self.parse_removal(tenant, &request).await?;
        RemovalReason::new(request.reason, request.removed_by)?;
        self.history().require_ready().await?;
        let (name, deadline) = (name_or_default(&request.registry), Instant::now() + self.timeout);
        let snapshot = self.await_registries(&[name]).await?;
        let list = (tenant, internal_registry(&snapshot, tenant, name)?.id);
        let (request_id, mut effect) = (request_id_or_new(&request.request_id)?, BulkEffect::default());
        for plan in self.plan_removal(&parsed, list, request_id, deadline).await {
            effect.opt_outs_removed += plan.entries();
            *match (plan.entries(), plan.result.outcome) {
                (_, BulkItemOutcome::NotApplied(reason)) => return Err(Error::NotApplied { reason, request_id }),
                (_, BulkItemOutcome::Rejected(_) | BulkItemOutcome::Unknown) => &mut effect.rejected,
                (0, BulkItemOutcome::Acknowledged) => &mut effect.unchanged,
                (_, BulkItemOutcome::Acknowledged) => &mut effect.applied,
            } += 1;
        }
        let opt_outs_active = self.count_active(list, deadline).await?;
        Ok(BulkEffect { opt_outs_active, large_removals_need_force: self.needs_force(tenant), ..effect })
    }
}
