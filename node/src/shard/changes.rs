//! The recent changes of opt-outs and exemptions, with their content ([`dnc_core::changes`]).

use dnc_consensus::{Keyspace, ReadView};
use dnc_core::changes::{ChangeGroup, ChangeKind, ChangePage, EntryChange};
use dnc_core::feed::{Item, Topic};
use dnc_core::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_core::record::{Record, Table};

use super::keys::{self, EntryName, ExemptionName};
use super::{ShardError, feed, tables};

/// The bytes of entries after which a page ends.
const MAX_BYTES: usize = 1 << 20;

/// The changes after a position.
pub fn page(state: &Keyspace, after: u64) -> Result<ChangePage, ShardError> {
    let feed = feed::page(state, Topic::Changes, Some(after), 0)?;
    let mut page = ChangePage { from: after.max(feed.begin).min(feed.end), ..ChangePage::default() };
    // Taken after the feed was read, so it has every entry that the feed names.
    let view = state.read_view();
    let mut bytes = 0;
    'feed: for (end, entry) in &feed.entries {
        let named = entry.items.iter().flat_map(|item| {
            let entries = if let Item::Changes(group, entries) = item { Some((group, entries)) } else { None };
            entries.into_iter().flat_map(|(group, entries)| entries.iter().map(move |name| (group, name)))
        });
        let known = page.from.saturating_sub(end - entry.events());
        for (group, &(number, id)) in named.skip(usize::try_from(known).unwrap_or(usize::MAX)) {
            if bytes >= MAX_BYTES {
                break 'feed;
            }
            let record = current(&view, group, number, id)?;
            bytes += record.size();
            page.changes.push(EntryChange { at_ms: entry.at_ms, kind: group.kind, record });
        }
    }
    page.more = page.from + (page.changes.len() as u64) < feed.end;
    Ok(page)
}

fn current(view: &ReadView<'_>, group: &ChangeGroup, number: PhoneNumber, id: RequestId) -> Result<Record, ShardError> {
    let ChangeGroup { kind, tenant, registry } = *group;
    let read = |table: Table, key: Vec<u8>| match view.get(&key)? {
        Some(value) => tables::record(view, table, &key, &value).map(Some),
        None => Ok(None),
    };
    let found = match registry {
        None => read(Table::Exemptions, ExemptionName { number, tenant, id }.whole())?,
        Some(registry) => {
            let name = EntryName { number, registry, tenant, id };
            match read(Table::Standing, name.whole(keys::ENTRY))? {
                None => read(Table::Removed, name.whole(keys::TRACE))?,
                active => active,
            }
        }
    };
    let mut record = found.ok_or(ShardError::Index)?;
    // A restore to a time before the removal must not find it here.
    if let Some(removal) = record.removal_mut().filter(|_| kind == ChangeKind::Active) {
        *removal = None;
    }
    Ok(record)
}
