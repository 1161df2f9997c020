//! Reads pages from feeds: the numbered sequences of durable events that the shards and the catalog retain.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::{ShardId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::registry::MAX_HISTORY;
use dnc_core::shard::feed::{FeedPage, Topic, VIOLATIONS_SHARD};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use serde_json::json;
use tokio::time::Instant;

use crate::convert;
use crate::cursor::EventPosition;
use crate::event::{Event, EventKind, Severity};
use crate::filter::Filter;

/// The time limit for a shard's response, in addition to the long-poll wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A source of durable events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feed {
    /// The list sync history in the catalog.
    Syncs,
    /// One shard's events of one topic.
    Shard(ShardId, Topic),
}

/// The events that follow a position in a feed.
#[derive(Debug, Default)]
pub struct EventPage {
    /// A gap event, if events are missing before this page. Its `of` field names the feed.
    pub gap: Option<Event>,
    /// The requested position, unless there is a gap.
    pub start: EventPosition,
    /// Each event with the position after it.
    pub events: Vec<(u64, Event)>,
    /// The position to read the next page from.
    pub end: EventPosition,
    /// The opt-outs that were added individually rather than in a batch, each with the position after its feed entry.
    pub single_opt_outs: Vec<(u64, Event)>,
}

// === impl Feed ===

impl Feed {
    /// Returns all feeds of the cluster, in the order that cursors list them.
    pub fn all(catalog: &Catalog) -> impl Iterator<Item = Feed> + use<> {
        let opt_outs = (0..catalog.shard_map.shards()).map(|shard| Feed::Shard(ShardId(shard), Topic::OptOuts));
        [Feed::Syncs, Feed::Shard(VIOLATIONS_SHARD, Topic::Violations)].into_iter().chain(opt_outs)
    }

    pub fn generation(self, catalog: &Catalog) -> u64 {
        if let Feed::Shard(shard, _) = self { catalog.generation(shard) } else { 0 }
    }

    /// Whether `filter` selects any event type of this feed.
    pub fn is_wanted(self, filter: &Filter) -> bool {
        match self {
            Feed::Syncs => [EventKind::ListSynced, EventKind::ProviderStatus, EventKind::ListExpiring]
                .into_iter()
                .any(|kind| filter.wants(kind)),
            Feed::Shard(_, Topic::Changes) => false,
            Feed::Shard(_, Topic::Violations) => {
                filter.wants(EventKind::Violation) || filter.wants(EventKind::LeadsBlocked)
            }
            Feed::Shard(_, Topic::OptOuts) => {
                [EventKind::OptOutAdded, EventKind::OptOutRemoved, EventKind::ReviewNeeded]
                    .into_iter()
                    .any(|kind| filter.wants(kind))
            }
        }
    }

    /// Reads the events after `position`, waiting up to `wait` for one. Without a position, returns an empty page at
    /// the end of the feed. Returns `None` if the feed is currently unavailable.
    ///
    /// If `tenant` is set, the page may omit other tenants' events.
    pub async fn read(
        self,
        cluster: &SharedCluster,
        position: Option<EventPosition>,
        wait: Duration,
        tenant: Option<TenantId>,
    ) -> Option<EventPage> {
        let Feed::Shard(shard, topic) = self else {
            let after = position.map(|position| position.after);
            let _ = cluster.wait_for(wait, |catalog| after.is_none_or(|after| 2 * catalog.revision > after)).await;
            return Some(read_syncs(&cluster.snapshot().catalog, after, tenant));
        };
        let generation = self.generation(&cluster.snapshot().catalog);
        // A shard that was recovered without a quorum (a new generation) may have diverged at any point, so its feed is
        // read again from the start.
        let after = match position {
            Some(position) if position.generation > generation => return None,
            Some(position) if position.generation < generation => Some(0),
            position => position.map(|position| position.after),
        };
        let query = ShardQuery::Feed { topic, after, wait_ms: wait.as_millis() as u32 };
        let Ok(QueryResponse::Feed(response)) =
            cluster.query(shard, &query, Instant::now() + wait + QUERY_TIMEOUT).await
        else {
            return None;
        };
        let snapshot = cluster.snapshot();
        if self.generation(&snapshot.catalog) != generation {
            return None;
        }
        let FeedPage { start, end, entries, .. } = response;
        let start = EventPosition { generation, after: after.map_or(end, |after| after.max(start).min(end)) };
        let (mut events, mut single_opt_outs) = (Vec::new(), Vec::new());
        for (last, entry) in entries {
            let entry_events = convert::entry_events(entry, &snapshot.catalog);
            if let [added, rest @ ..] = &entry_events[..]
                && added.details.kind == EventKind::OptOutAdded
                && rest.iter().all(|event| event.details.kind == EventKind::ReviewNeeded)
            {
                single_opt_outs.push((last, added.clone()));
            }
            let first = last + 1 - entry_events.len() as u64;
            events.extend((first..).zip(entry_events).filter(|(seq, _)| *seq > start.after));
        }
        let feed_name = if topic == Topic::OptOuts { "opt_outs" } else { "violations" };
        Some(EventPage {
            gap: position.filter(|position| *position != start).map(|position| {
                gap_event(
                    feed_name,
                    if position.generation == generation && position < start { "expired" } else { "recovered" },
                )
            }),
            start,
            end: EventPosition { generation, after: events.last().map_or(start.after, |(seq, _)| *seq) },
            events,
            single_opt_outs,
        })
    }

    /// Finds the position before the first event at or after `since_ms`. Returns `None` if the feed is currently
    /// unavailable.
    pub async fn position_at(self, cluster: &SharedCluster, since_ms: u64) -> Option<EventPosition> {
        let end = self.read(cluster, None, Duration::ZERO, None).await?.end;
        let (mut low, mut high, mut probe) = (0, end.after, 0);
        while low < high {
            let page = self.read(cluster, Some(EventPosition { after: probe, ..end }), Duration::ZERO, None).await?;
            match page.events.iter().position(|(_, event)| event.details.at_ms >= since_ms) {
                // If older events have expired, reading from here reports the gap.
                Some(0) => high = probe,
                Some(first) => return Some(EventPosition { after: page.events[first - 1].0, ..end }),
                None if page.events.is_empty() => high = probe.max(page.end.after.min(high)),
                None => low = page.end.after.min(high),
            }
            if page.events.is_empty() {
                break;
            }
            probe = low + (high - low) / 2;
        }
        Some(EventPosition { after: high, ..end })
    }
}

/// Returns the list sync events after a position. Each catalog revision spans 2 positions, because a sync produces up
/// to 2 events.
fn read_syncs(catalog: &Catalog, after: Option<u64>, tenant: Option<TenantId>) -> EventPage {
    let after = after.unwrap_or(2 * catalog.revision);
    let (start, end) = (
        EventPosition { generation: 0, after },
        EventPosition { generation: 0, after: after.max(2 * catalog.revision) },
    );
    let mut page = EventPage { start, end, ..EventPage::default() };
    for registry in catalog
        .registries
        .values()
        .filter(|registry| registry.owner.zip(tenant).is_none_or(|(owner, tenant)| owner == tenant))
    {
        let (history, revisions) = (&registry.sync.history, &registry.sync.revisions);
        if let Some(notice) = registry.sync.expiry.filter(|notice| 2 * notice.revision > after) {
            page.events.push((2 * notice.revision, convert::expiry_event(registry, &notice)));
        }
        if revisions.len() == MAX_HISTORY && 2 * revisions[0] > after {
            page.gap = Some(gap_event("syncs", "expired"));
        }
        for (index, revision) in (history.len().saturating_sub(revisions.len())..)
            .zip(revisions)
            .filter(|(_, revision)| 2 * **revision > after)
        {
            let events =
                convert::sync_events(registry, &history[index], index.checked_sub(1).map(|before| &history[before]));
            page.events.extend((2 * revision - 1..).zip(events).filter(|(position, _)| *position > after));
        }
    }
    page.events.sort_by_key(|(position, _)| *position);
    page
}

fn gap_event(feed_name: &str, cause: &str) -> Event {
    Event::now(EventKind::Gap, Severity::Critical, json!({ "of": feed_name, "cause": cause }))
}
