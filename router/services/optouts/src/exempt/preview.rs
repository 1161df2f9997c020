//! The effect that a bulk grant of exemptions would have.

use std::collections::BTreeSet;

use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_history::History;
use dnc_proto::v1::{BulkEffect, BulkGrantExemptionsRequest};

use super::Exemptions;
use super::bulk::{is_outdated, parse_item};
use crate::suppress::bulk::{check_count, check_items};
use crate::suppress::{Error, ids, request_id_or_new};

impl Exemptions {
    /// Counts the exemptions of a request that would be new, unchanged, superseded or rejected.
    pub async fn preview_grants(
        &self,
        tenant: TenantId,
        request: BulkGrantExemptionsRequest,
    ) -> Result<BulkEffect, Error> {
        History::check_preview_ids(&request.request_id, &request.import_id)?;
        let BulkGrantExemptionsRequest { items, source, restore_withdrawn, .. } = request;
        InvalidField::require("source", &source, MAX_TEXT_BYTES)?;
        check_count("items", items.len())?;
        let id = request_id_or_new("")?;
        let parse = |(position, item)| parse_item(item, &source, ids::for_item(tenant, id, position), tenant);
        let items = Vec::from_iter(items.into_iter().enumerate().map(parse));
        check_items(&items, /* partial */ false)?;
        let mut grants = Vec::from_iter(items.into_iter().flatten());
        grants.iter_mut().for_each(|(_, exemption)| exemption.details = exemption.details_for_checks());
        let mut new_ids: BTreeSet<_> = grants.iter().map(|(_, exemption)| exemption.id).collect();
        let mut effect = BulkEffect::default();
        let command = |grants| ShardCommand::GrantMany { grants, restore_withdrawn };
        for reply in self.history().preview_all(grants, |(number, _)| *number, command).await? {
            let ShardReply::GrantedMany(outcomes) = reply else { return Err(Error::Unexpected) };
            for outcome in outcomes {
                match outcome {
                    Ok(id) if new_ids.remove(&id) => effect.applied += 1,
                    Ok(_) => effect.unchanged += 1,
                    Err(rejection) if is_outdated(&rejection) => effect.superseded += 1,
                    Err(_) => effect.rejected += 1,
                }
            }
        }
        Ok(effect)
    }
}
