//! Records refusals of consent. The shards decide which consents end.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::scope_name::DeclaredNames;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, Refusal};
use dnc_core::optouts::suppression::{ENTRY_OVERHEAD_BYTES, MAX_TEXT_BYTES, Scope};
use dnc_core::shard::command::{Refusals, ShardCommand, ShardReply};
use dnc_proto::v1;
use tokio::time::Instant;

use super::{Exemptions, latest_today};
use crate::suppress::bulk::{check_count, check_items};
use crate::suppress::{
    Error, RequestSource, StopRequest, Suppressions, commands, ids, parse_number, parse_scope, request_id_or_new,
};

impl Exemptions {
    /// Succeeds only if every refusal is stored. After a failure, the request can be repeated.
    pub async fn record_refusals(
        &self,
        tenant: TenantId,
        request: v1::RecordRefusalsRequest,
    ) -> Result<v1::RecordRefusalsResponse, Error> {
        let (deadline, id, history) = (Instant::now() + self.timeout, request_id_or_new("")?, self.history());
        let v1::RecordRefusalsRequest { items, source, recorded_by: author, import_id, dry_run, add_opt_outs } =
            request;
        InvalidField::require("source", &source, MAX_TEXT_BYTES)?;
        InvalidField::check_len("recorded_by", &author, MAX_ID_BYTES)?;
        check_count("items", items.len())?;
        let catalog = &self.cluster.snapshot().catalog;
        let brands = catalog.tenants.get(&tenant).map(|tenant| tenant.options.brands.clone()).unwrap_or_default();
        let parse_item = |(index, item)| parse(item, ids::for_item(tenant, id, index), &brands);
        let items = Vec::from_iter(items.iter().enumerate().map(parse_item));
        check_items(&items, /* partial */ false)?;
        history.require_ready().await?;
        let import = history.exemption_import(tenant, &import_id, |job| job.details.source == source).await?;
        let batch = Refusals { tenant, items: Vec::new(), source, author, at_ms: dnc_clock::now_ms(), import };
        let command = |items| ShardCommand::Refuse(Refusals { items, ..batch.clone() });
        let items = latest_of_each(items.into_iter().flatten());
        let requests: BTreeSet<_> =
            items.iter().filter(|item| item.is_do_not_call && add_opt_outs && !dry_run).map(stop_request).collect();
        let size_of = |item: &Refusal| ENTRY_OVERHEAD_BYTES + item.brand.len() + batch.source.len();
        let replies =
            self.write_or_preview((tenant, deadline, dry_run), items, |item| item.number, size_of, command).await?;
        let count = |reply| match reply {
            ShardReply::Revoked { removed } => Ok(removed),
            ShardReply::Rejected(rejection) => Err(Error::Rejected(rejection)),
            _ => Err(Error::Unexpected),
        };
        let consents_ended = replies.into_iter().map(count).sum::<Result<_, _>>()?;
        let previous_ms = match import.filter(|_| !requests.is_empty()) {
            // Opt-outs must not depend on it.
            Some(id) => history.previous_export_ms(tenant, id).await.ok().flatten(),
            None => None,
        };
        let source = RequestSource {
            is_table: true,
            previous_ms,
            reason: "a customer record says not to call",
            name: &batch.source,
            author: &batch.author,
            import,
        };
        let suppressions = Suppressions::new(self.cluster.clone(), self.timeout).with_limiter(self.limiter.clone());
        let counts = suppressions.add_stop_requests(tenant, requests, source).await?;
        Ok(v1::RecordRefusalsResponse {
            consents_ended,
            opt_outs: counts.entered,
            opt_outs_outranked: counts.outranked,
        })
    }

    /// Returns the reply to each command, and fails unless all were confirmed.
    pub(super) async fn write_or_preview<T>(
        &self,
        (tenant, deadline, is_dry_run): (TenantId, Instant, bool),
        items: Vec<T>,
        number_of: fn(&T) -> PhoneNumber,
        size_of: impl Fn(&T) -> usize,
        command: impl Fn(Vec<T>) -> ShardCommand,
    ) -> Result<Vec<ShardReply>, Error> {
        if is_dry_run {
            return Ok(self.history().preview_all(items, number_of, command).await?);
        }
        let shards = self.cluster.snapshot().catalog.shard_map.shards();
        let shard_of = |item: &T| ShardId(number_of(item).block().shard(shards));
        let write = |shard, items| {
            let command = command(items);
            async move { self.cluster.write(shard, &command, deadline).await }
        };
        let replies =
            commands::write_all(&self.limiter.for_tenant(tenant), items, deadline, shard_of, size_of, write).await;
        replies.into_iter().collect::<Result<_, _>>().map_err(|_| Error::Unconfirmed)
    }
}

fn parse(item: &v1::ConsentRefusal, id: RequestId, brands: &DeclaredNames) -> Result<Refusal, InvalidField> {
    InvalidField::check_len("brand", &item.brand, MAX_ID_BYTES)?;
    let date = (!item.date.is_empty()).then(|| item.date.parse()).transpose();
    let date = date.map_err(|_| InvalidField::new("date", "must be a date in YYYY-MM-DD format"))?;
    if date > Some(latest_today()) {
        return Err(InvalidField::new("date", "must not be in the future").with_code("date_in_future"));
    }
    // A placeholder or an undeclared brand must not weaken a refusal.
    let date = date.filter(|date| !Basis::WrittenConsent.is_placeholder(*date));
    let brand = brands.resolve(&item.brand).map_or("", |_| item.brand.trim()).into();
    Ok(Refusal { id, number: parse_number(&item.phone_number)?, date, brand, is_do_not_call: item.do_not_call })
}

fn stop_request(refusal: &Refusal) -> StopRequest {
    let midnight = refusal.date.and_then(|date| jiff::tz::Offset::UTC.to_timestamp(date.into()).ok());
    StopRequest {
        number: refusal.number,
        requested_ms: midnight.map(|time| time.as_millisecond().unsigned_abs()),
        scope: parse_scope(&format!("brand {}", refusal.brand)).unwrap_or(Scope::Tenant),
        call_id: String::new(),
    }
}

/// Keeps the latest refusal of each number, brand and kind, which covers the earlier ones.
fn latest_of_each(items: impl Iterator<Item = Refusal>) -> Vec<Refusal> {
    let mut items = Vec::from_iter(items);
    items.sort_by_key(|item| (item.date.is_none(), item.date));
    BTreeMap::from_iter(items.into_iter().map(|item| ((item.number, item.brand.clone(), item.is_do_not_call), item)))
        .into_values()
        .collect()
}
