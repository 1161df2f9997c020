//! Paginated searches for suppressions (opt-outs) by their indexed fields.
//!
//! A search scans an index from a given position (an entry's sort key), with limits on the entries returned, their
//! bytes, and the index keys scanned. If it stops early with results, it reports that there may be more, and the client
//! resumes after the last entry's position. It never reports the end without reaching it: finding nothing before the
//! deadline is an error.

use std::ops::ControlFlow;
use std::time::Instant;

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::codec;
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::shard::query::{MAX_PAGE_SIZE, QueryResponse, SearchIndex, SuppressionEntry, SuppressionSearch};

use super::bundles::BundleCursor;
use super::keys::{self, IndexPosition, SuppressionKey};
use super::query::{MAX_RESPONSE_BYTES, MAX_SCANNED};
use super::records::{RemovedSuppression, decode_suppression, hash_text, suppression_details};
use super::{ShardError, try_scan};

/// The index and range that a search scans.
#[derive(Clone)]
struct IndexScan<'a> {
    /// Prefix of the index's keys.
    prefix: Vec<u8>,
    /// The prefix and last timestamp of the index's bundles (keys shared by several entries), if it has any.
    bundles: Option<(Vec<u8>, u64)>,
    /// The leading bytes of the first and last positions, inclusive.
    first: Vec<u8>,
    last: Vec<u8>,
    /// The table with the full records.
    table: u8,
    /// The text that an entry must match, because the index stores only its hash.
    text_filter: TextFilter<'a>,
}

#[derive(Clone)]
enum TextFilter<'a> {
    Any,
    Reason(&'a str),
    AddedBy(&'a str),
}

/// Returns one page of results.
pub fn page(state: &Keyspace, search: &SuppressionSearch, deadline: Instant) -> Result<QueryResponse, ShardError> {
    let limit = search.limit.clamp(1, MAX_PAGE_SIZE) as usize;
    let mut entries: Vec<SuppressionEntry> = Vec::new();
    let mut more = false;
    let Some(scan) = IndexScan::for_search(search) else {
        return Ok(QueryResponse::Entries { entries, more });
    };
    let start = scan.start_position(&search.index, search.after.as_deref())?;
    let (mut scanned, mut bytes) = (0, 0);
    let view = state.read_view();
    let visit = |position: &[u8], value: Option<&[u8]>| {
        scanned += 1;
        if scanned % MAX_SCANNED == 0 {
            if !entries.is_empty() {
                more = true;
                return Ok(ControlFlow::Break(()));
            }
            if Instant::now() >= deadline {
                return Err(ShardError::ScanTimeout(scanned));
            }
        }
        let IndexPosition { number, registry, id, ms: _ } = IndexPosition::parse(position)?;
        if search.registry.is_some_and(|wanted| wanted != registry) {
            return Ok(ControlFlow::Continue(()));
        }
        if entries.len() == limit || bytes >= MAX_RESPONSE_BYTES {
            more = true;
            return Ok(ControlFlow::Break(()));
        }
        let entry_key = SuppressionKey { number, registry, tenant: search.tenant, id };
        if let Some((suppression, removal, size)) = load_record(&view, entry_key, scan.table, value)?
            && scan.text_filter.matches(&suppression)?
        {
            bytes += size;
            entries.push(SuppressionEntry { sort_key: position.to_vec(), number, registry, suppression, removal });
        }
        Ok(ControlFlow::Continue(()))
    };
    match search.index {
        SearchIndex::Newest { .. } => scan.for_each_newest_position(&view, &start, visit)?,
        _ => scan.for_each_position(&view, &start, visit)?,
    }
    Ok(QueryResponse::Entries { entries, more })
}

fn leading_time(position: &[u8]) -> Result<u64, ShardError> {
    position.first_chunk().map(|time| u64::from_be_bytes(*time)).ok_or(ShardError::InvalidPosition)
}

/// Converts between a stored position and one that sorts newest first.
fn invert_time(position: &[u8]) -> Vec<u8> {
    position.iter().enumerate().map(|(index, byte)| if index < size_of::<u64>() { !byte } else { *byte }).collect()
}

/// Returns a suppression, its removal if any, and their size in bytes. Reads the store unless `value` is provided.
fn load_record(
    view: &ReadView<'_>,
    entry_key: SuppressionKey,
    table: u8,
    value: Option<&[u8]>,
) -> Result<Option<(Suppression, Option<Removal>, usize)>, ShardError> {
    let key = entry_key.record_key(table);
    let Some(bytes) = value.map_or_else(|| view.get(&key), |value| Ok(Some(value.to_vec())))? else {
        return Ok(None);
    };
    if table == keys::ACTIVE {
        let (_, suppression) = decode_suppression(&key, &bytes, |key| view.get(key))?;
        let size = suppression.size();
        return Ok(Some((suppression, None, size)));
    }
    let (suppression, removal): RemovedSuppression = codec::decode_stored(&bytes)?;
    Ok(Some((suppression, Some(removal), bytes.len())))
}

// === impl IndexScan ===

impl IndexScan<'_> {
    fn for_search(search: &SuppressionSearch) -> Option<IndexScan<'_>> {
        let SuppressionSearch { tenant, index, .. } = search;
        let unbundled = |index_table, table, from: u64, until: u64| IndexScan {
            prefix: keys::index(index_table, *tenant, None),
            bundles: None,
            first: from.to_be_bytes().to_vec(),
            last: until.to_be_bytes().to_vec(),
            table,
            text_filter: TextFilter::Any,
        };
        let bundled = |index_table, text: Option<&str>, from, until| IndexScan {
            prefix: keys::index(index_table, *tenant, text.map(hash_text)),
            bundles: Some((keys::bundles(index_table, *tenant, text.map(hash_text)), until)),
            ..unbundled(index_table, keys::ACTIVE, from, until)
        };
        Some(match index {
            SearchIndex::Number { first, last } => unbundled(keys::ACTIVE, keys::ACTIVE, *first, *last),
            SearchIndex::Removed { from_ms, until_ms } => {
                unbundled(keys::BY_REMOVED_TIME, keys::REMOVED, *from_ms, *until_ms)
            }
            SearchIndex::Added { from_ms, until_ms } => bundled(keys::BY_ADDED_TIME, None, *from_ms, *until_ms),
            SearchIndex::Newest { from_ms, until_ms } => bundled(keys::BY_ADDED_TIME, None, !until_ms, !from_ms),
            SearchIndex::NotVerifiedSince { since_ms } => {
                bundled(keys::BY_VERIFIED_TIME, None, 0, since_ms.checked_sub(1)?)
            }
            SearchIndex::Reason { reason, from_ms, until_ms } => IndexScan {
                text_filter: TextFilter::Reason(reason),
                ..bundled(keys::BY_REASON, Some(reason), *from_ms, *until_ms)
            },
            SearchIndex::AddedBy { added_by, from_ms, until_ms } => IndexScan {
                text_filter: TextFilter::AddedBy(added_by),
                ..bundled(keys::BY_AUTHOR, Some(added_by), *from_ms, *until_ms)
            },
        })
    }

    fn start_position(&self, index: &SearchIndex, after: Option<&[u8]>) -> Result<Vec<u8>, ShardError> {
        let Some(after) = after else { return Ok(self.first.clone()) };
        let position = IndexPosition::parse(after).map_err(|_| ShardError::InvalidPosition)?;
        if position.ms.is_none() != matches!(index, SearchIndex::Number { .. }) {
            return Err(ShardError::InvalidPosition);
        }
        // The smallest position after `after`.
        let next = [after, &[0]].concat();
        Ok(next.max(self.first.clone()))
    }

    /// Like [`Self::for_each_position`], but all positions have inverted times. It scans one timestamp at a time.
    fn for_each_newest_position(
        &self,
        view: &ReadView<'_>,
        start: &[u8],
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<ControlFlow<()>, ShardError>,
    ) -> Result<(), ShardError> {
        let (mut until_ms, from_ms) = (Some(!leading_time(start)?), !leading_time(&self.last)?);
        while let Some(limit) = until_ms
            && let Some(ms) = self.latest_time(view, limit)?.filter(|ms| *ms >= from_ms)
        {
            let bundles = self.bundles.as_ref().map(|(prefix, _)| (prefix.clone(), ms));
            let one_time = IndexScan { bundles, last: ms.to_be_bytes().into(), ..self.clone() };
            until_ms = ms.checked_sub(1);
            one_time.for_each_position(view, &invert_time(start.max(&(!ms).to_be_bytes())), |position, value| {
                let flow = visit(&invert_time(position), value)?;
                until_ms.take_if(|_| flow.is_break());
                Ok(flow)
            })?;
        }
        Ok(())
    }

    /// The index's last timestamp up to `until_ms`.
    fn latest_time(&self, view: &ReadView<'_>, until_ms: u64) -> Result<Option<u64>, ShardError> {
        let mut prefixes = self.bundles.iter().map(|(prefix, _)| prefix).chain([&self.prefix]);
        prefixes.try_fold(None, |latest: Option<u64>, prefix| {
            let key = view.last_key(prefix, &[prefix.as_slice(), &until_ms.to_be_bytes()].concat())?;
            Ok(latest.max(key.map(|key| leading_time(&key[prefix.len()..])).transpose()?))
        })
    }

    /// Calls `visit` for each position from `start` in order, until it breaks. Also passes the value when scanning the
    /// record table itself.
    fn for_each_position(
        &self,
        view: &ReadView<'_>,
        start: &[u8],
        mut visit: impl FnMut(&[u8], Option<&[u8]>) -> Result<ControlFlow<()>, ShardError>,
    ) -> Result<(), ShardError> {
        let mut visit = |position: &[u8], value: Option<&[u8]>| match position.get(..self.last.len()) {
            Some(leading) if leading <= self.last.as_slice() => visit(position, value),
            _ => Ok(ControlFlow::Break(())),
        };
        let mut cursor = self.bundles.as_ref().map(|(prefix, last)| BundleCursor::new(view, prefix, start, *last));
        let mut flow = ControlFlow::Continue(());
        let from = [self.prefix.as_slice(), start].concat();
        try_scan(
            |visit| view.scan_from(&self.prefix, &from, visit),
            |key, value| {
                let position = &key[self.prefix.len()..];
                while flow.is_continue()
                    && let Some(earlier) =
                        cursor.as_mut().map_or(Ok(None), |cursor| cursor.next_before(Some(position)))?
                {
                    flow = visit(&earlier, None)?;
                }
                if flow.is_continue() {
                    flow = visit(position, (key[0] == self.table).then_some(value))?;
                }
                Ok(flow)
            },
        )?;
        while flow.is_continue()
            && let Some(position) = cursor.as_mut().map_or(Ok(None), |cursor| cursor.next_before(None))?
        {
            flow = visit(&position, None)?;
        }
        Ok(())
    }
}

// === impl TextFilter ===

impl TextFilter<'_> {
    fn matches(&self, suppression: &Suppression) -> Result<bool, ShardError> {
        Ok(match self {
            TextFilter::Any => true,
            TextFilter::Reason(reason) => suppression_details(suppression)?.reason == *reason,
            TextFilter::AddedBy(added_by) => suppression_details(suppression)?.added_by == *added_by,
        })
    }
}
