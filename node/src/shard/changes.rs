//! Reads the recent changes of entries and job records ([`dnc_core::shard::changes`]). The shard's change feed, a numbered
//! event log, stores only their keys, so their content comes from the current records.

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::changes::{ChangeGroup, ChangeKind, ChangePage, EntryChange};
use dnc_core::shard::feed::{FeedItem, Topic};
use dnc_core::shard::job::{Job, JobKind};
use dnc_core::shard::record::{Record, Table};

use super::keys::{self, ExemptionKey, SuppressionKey};
use super::{ShardError, feed, jobs, tables};

/// A page ends once its entries reach this size.
const MAX_PAGE_BYTES: usize = 1 << 20;

/// Identifies a record that has changed.
enum Changed<'a> {
    Entry(&'a ChangeGroup, PhoneNumber, RequestId),
    Job(TenantId, RequestId),
    Answers(TenantId, PhoneNumber),
}

/// Returns a page of the changes after feed position `after`.
pub fn page(state: &Keyspace, after: u64) -> Result<ChangePage, ShardError> {
    let feed = feed::page(state, Topic::Changes, Some(after), 0)?;
    let mut page = ChangePage { from: after.max(feed.start).min(feed.end), ..ChangePage::default() };
    // Taken after the feed was read, so it contains every entry that the feed refers to.
    let view = state.read_view();
    let mut bytes = 0;
    'feed: for (end, entry) in &feed.entries {
        let changes = entry.items.iter().flat_map(|item| match item {
            FeedItem::Changes(group, entries) => {
                entries.iter().map(|(number, id)| Changed::Entry(group, *number, *id)).collect()
            }
            FeedItem::Job(tenant, id) => vec![Changed::Job(*tenant, *id)],
            FeedItem::Answers(tenant, number) => vec![Changed::Answers(*tenant, *number)],
            _ => Vec::new(),
        });
        let already_read = page.from.saturating_sub(end - entry.event_count());
        for changed in changes.skip(usize::try_from(already_read).unwrap_or(usize::MAX)) {
            if bytes >= MAX_PAGE_BYTES {
                break 'feed;
            }
            let (kind, record) = match changed {
                Changed::Entry(group, number, id) => (group.kind, current_record(&view, group, number, id)?),
                Changed::Answers(tenant, number) => {
                    let answers = super::reassigned::answers(state, tenant, number)?;
                    (ChangeKind::Active, Record::Answers { tenant, number, answers })
                }
                Changed::Job(tenant, id) => {
                    // An expired record keeps its position in the feed with version 0, which a restore ignores.
                    let job = jobs::read(state, tenant, id)?.unwrap_or(Job::new(id, tenant, JobKind::Untracked, 0));
                    (ChangeKind::Active, Record::Job(Box::new(job)))
                }
            };
            bytes += record.size();
            page.changes.push(EntryChange { at_ms: entry.at_ms, kind, record });
        }
    }
    page.more = page.from + (page.changes.len() as u64) < feed.end;
    Ok(page)
}

fn current_record(
    view: &ReadView<'_>,
    group: &ChangeGroup,
    number: PhoneNumber,
    id: RequestId,
) -> Result<Record, ShardError> {
    let ChangeGroup { kind, tenant, registry } = *group;
    let read = |table: Table, key: Vec<u8>| match view.get(&key)? {
        Some(value) => tables::decode_record(view, table, &key, &value).map(Some),
        None => Ok(None),
    };
    let found = match registry {
        None => read(Table::Exemptions, ExemptionKey { number, tenant, id }.record_key())?,
        Some(registry) => {
            let entry_key = SuppressionKey { number, registry, tenant, id };
            match read(Table::Active, entry_key.record_key(keys::ACTIVE))? {
                None => read(Table::Removed, entry_key.record_key(keys::REMOVED))?,
                active => active,
            }
        }
    };
    let mut record = found.ok_or(ShardError::Inconsistent)?;
    // Hide a later removal, so that a restore to a time before it does not apply it.
    if let Some(removal) = record.removal_mut().filter(|_| kind == ChangeKind::Active) {
        *removal = None;
    }
    Ok(record)
}
