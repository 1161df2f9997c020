//! Finds entries by what they say, through the shards' indexes, a page at a time.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::{RegistryId, ShardId, TenantId};
use dnc_core::query::{By, MAX_PAGE, Search};
use dnc_core::suppression::MAX_TEXT;
use dnc_meta_client::CatalogSnapshot;

use super::page::{PageRequest, shards_of};
use super::target::live;
use super::{Error, Page, Question, Suppressions, entry, prefix};

/// The indexes that a question walks, one after the other.
fn indexes(asked: &Question) -> Result<Vec<By>, Invalid> {
    let given = [
        !asked.number.is_empty(),
        !asked.prefix.is_empty(),
        !asked.reason.is_empty(),
        !asked.added_by.is_empty(),
        !asked.not_verified_since.is_empty(),
        asked.removed,
    ];
    if given.iter().filter(|given| **given).count() > 1 {
        return Err(Invalid::new(
            "search",
            "specify at most one of number, prefix, reason, added_by, not_verified_since and removed",
        ));
    }
    let timed = !asked.from.is_empty() || !asked.until.is_empty();
    if timed && (given[0] || given[1] || given[4]) {
        return Err(Invalid::new(
            "from",
            "`from` and `until` cannot be combined with number, prefix or not_verified_since",
        )
        .with_code("conflicting_fields"));
    }
    let from_ms = if asked.from.is_empty() { 0 } else { entry::time("from", &asked.from)? };
    let until_ms = if asked.until.is_empty() { u64::MAX } else { entry::time("until", &asked.until)? };
    if from_ms > until_ms {
        return Err(Invalid::new("from", "must not be later than `until`"));
    }
    let by = if !asked.number.is_empty() {
        let number = entry::number(&asked.number).map_err(|why| Invalid::new("number", why.detail))?.to_u64();
        By::Number { first: number, last: number }
    } else if !asked.prefix.is_empty() {
        let ranges = prefix::ranges(&asked.prefix)?;
        return Ok(ranges.into_iter().map(|(first, last)| By::Number { first, last }).collect());
    } else if !asked.reason.is_empty() {
        Invalid::limit("reason", &asked.reason, MAX_TEXT)?;
        By::Reason { reason: asked.reason.clone(), from_ms, until_ms }
    } else if !asked.added_by.is_empty() {
        Invalid::limit("added_by", &asked.added_by, MAX_ID_BYTES)?;
        By::AddedBy { added_by: asked.added_by.clone(), from_ms, until_ms }
    } else if !asked.not_verified_since.is_empty() {
        By::NotVerifiedSince { since_ms: entry::time("not_verified_since", &asked.not_verified_since)? }
    } else if asked.removed {
        By::Removed { from_ms, until_ms }
    } else if timed {
        By::Added { from_ms, until_ms }
    } else {
        By::Number { first: 0, last: u64::MAX }
    };
    Ok(vec![by])
}

/// The shards that can hold entries of an index.
pub fn shards(by: &By, count: u32) -> Vec<ShardId> {
    match by {
        By::Number { first, last } => shards_of(*first, *last, count),
        _ => (0..count).map(ShardId).collect(),
    }
}

/// The name of a registry, of which entries can outlive what this router knows.
pub fn name(known: &CatalogSnapshot, id: RegistryId) -> String {
    known.catalog.registries.get(&id).map_or_else(|| format!("registry {id}"), |registry| registry.name.clone())
}

// === impl Suppressions ===

impl Suppressions {
    /// A page of what is to be found.
    pub async fn search(&self, tenant: TenantId, question: &Question) -> Result<Page, Error> {
        let indexes = indexes(question)?;
        let asked = PageRequest::new(question.limit, &question.cursor, self.limit)?;
        let known = self.catalog(&[]).await?;
        let registry = match question.registry.as_str() {
            "" => None,
            name => Some(live(&known, tenant, name)?.id),
        };
        let count = known.catalog.shard_map.shards();
        let search = |by: &By| Search { tenant, by: by.clone(), registry, after: None, limit: MAX_PAGE };
        let searches = indexes.iter().map(|by| (search(by), shards(by, count))).collect();
        let (found, cursor) = asked.find(&self.cluster, &(tenant, &indexes, registry), searches).await?;
        let suppressions = found.into_iter().map(|entry| {
            let registry = name(&known, entry.registry);
            entry::shown(entry, &registry)
        });
        Ok(Page { suppressions: suppressions.collect(), cursor })
    }
}
