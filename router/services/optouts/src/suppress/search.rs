//! Paginated search of opt-outs by their fields, using the shards' indexes.

use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{RegistryId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_core::shard::query::{MAX_PAGE_SIZE, SearchIndex, SuppressionSearch};
use dnc_meta_client::CatalogSnapshot;

use super::page::{PageRequest, shards_for_range};
use super::target::internal_registry;
use super::{Error, Page, SearchRequest, Suppressions, entry, prefix};

/// Validates the request's filters and returns the index ranges to scan, in order.
fn index_ranges(request: &SearchRequest, is_newest_first: bool) -> Result<Vec<SearchIndex>, InvalidField> {
    let is_set = [
        !request.number.is_empty(),
        !request.prefix.is_empty(),
        !request.reason.is_empty(),
        !request.added_by.is_empty(),
        !request.not_verified_since.is_empty(),
        request.removed,
    ];
    if is_set.iter().filter(|is_set| **is_set).count() > 1 {
        return Err(InvalidField::new(
            "search",
            "specify at most one of number, prefix, reason, added_by, not_verified_since and removed",
        ));
    }
    let has_time_range = !request.from.is_empty() || !request.until.is_empty();
    if has_time_range && (is_set[0] || is_set[1] || is_set[4]) {
        return Err(InvalidField::new(
            "from",
            "`from` and `until` cannot be combined with number, prefix or not_verified_since",
        )
        .with_code("conflicting_fields"));
    }
    let from_ms = if request.from.is_empty() { 0 } else { entry::parse_time("from", &request.from)? };
    let until_ms = if request.until.is_empty() { u64::MAX } else { entry::parse_time("until", &request.until)? };
    if from_ms > until_ms {
        return Err(InvalidField::new("from", "must not be later than `until`"));
    }
    let index = if !request.number.is_empty() {
        let number =
            super::parse_number(&request.number).map_err(|error| InvalidField::new("number", error.detail))?.to_u64();
        SearchIndex::Number { first: number, last: number }
    } else if !request.prefix.is_empty() {
        let ranges = prefix::ranges(&request.prefix)?;
        return Ok(ranges.into_iter().map(|(first, last)| SearchIndex::Number { first, last }).collect());
    } else if !request.reason.is_empty() {
        InvalidField::check_len("reason", &request.reason, MAX_TEXT_BYTES)?;
        SearchIndex::Reason { reason: request.reason.clone(), from_ms, until_ms }
    } else if !request.added_by.is_empty() {
        InvalidField::check_len("added_by", &request.added_by, MAX_ID_BYTES)?;
        SearchIndex::AddedBy { added_by: request.added_by.clone(), from_ms, until_ms }
    } else if !request.not_verified_since.is_empty() {
        SearchIndex::NotVerifiedSince {
            since_ms: entry::parse_time("not_verified_since", &request.not_verified_since)?,
        }
    } else if request.removed {
        SearchIndex::Removed { from_ms, until_ms }
    } else if is_newest_first {
        SearchIndex::Newest { from_ms, until_ms }
    } else if has_time_range {
        SearchIndex::Added { from_ms, until_ms }
    } else {
        SearchIndex::Number { first: 0, last: u64::MAX }
    };
    Ok(vec![index])
}

/// Returns the shards that can contain entries in an index range.
pub fn shards_for_index(index: &SearchIndex, shard_count: u32) -> Vec<ShardId> {
    match index {
        SearchIndex::Number { first, last } => shards_for_range(*first, *last, shard_count),
        _ => (0..shard_count).map(ShardId).collect(),
    }
}

/// Returns a registry's name, or a placeholder if an entry's registry is not in this router's catalog.
pub fn registry_name(snapshot: &CatalogSnapshot, id: RegistryId) -> String {
    snapshot.catalog.registries.get(&id).map_or_else(|| format!("registry {id}"), |registry| registry.name.clone())
}

// === impl Suppressions ===

impl Suppressions {
    /// Returns one page of the tenant's opt-outs that match the request.
    pub async fn search(&self, tenant: TenantId, request: &SearchRequest) -> Result<Page, Error> {
        let indexes = index_ranges(request, request.newest_first && self.cluster.snapshot().catalog.level >= LEVEL_6)?;
        let page = PageRequest::new(request.limit, &request.cursor, self.timeout)?;
        let snapshot = self.await_registries(&[]).await?;
        let registry = match request.registry.as_str() {
            "" => None,
            name => Some(internal_registry(&snapshot, tenant, name)?.id),
        };
        let shard_count = snapshot.catalog.shard_map.shards();
        let search = |index: &SearchIndex| SuppressionSearch {
            tenant,
            index: index.clone(),
            registry,
            after: None,
            limit: MAX_PAGE_SIZE,
        };
        let searches = indexes.iter().map(|index| (search(index), shards_for_index(index, shard_count))).collect();
        let (entries, cursor) = page.fetch(&self.cluster, &(tenant, &indexes, registry), searches).await?;
        let suppressions = entries.into_iter().map(|entry| {
            let registry = registry_name(&snapshot, entry.registry);
            entry::entry_to_proto(entry, &registry)
        });
        Ok(Page { suppressions: suppressions.collect(), cursor })
    }
}
