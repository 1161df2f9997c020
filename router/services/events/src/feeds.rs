//! Where durable events come from, and how a part of them is read.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::catalog::Catalog;
use dnc_core::feed::{FeedPage, Topic, VIOLATIONS_SHARD};
use dnc_core::ids::{ShardId, TenantId};
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::registry::MAX_HISTORY;
use serde_json::json;
use tokio::time::Instant;

use crate::cursor::Place;
use crate::event::{Event, Kind, Severity};
use crate::filter::Filter;
use crate::words;

/// Time for a shard to answer, besides the time that it is to wait.
const ASK: Duration = Duration::from_secs(2);

/// One feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feed {
    /// The syncs that the catalog remembers.
    Syncs,
    /// One that a shard keeps.
    Shard(ShardId, Topic),
}

/// What comes behind a place.
#[derive(Debug, Default)]
pub struct Page {
    /// Says that events are missing before these.
    pub gap: Option<Event>,
    /// Where it begins: the place that was asked for, unless there is a gap.
    pub begin: Place,
    /// Each with the place behind it.
    pub events: Vec<(u64, Event)>,
    /// Where it ends.
    pub end: Place,
    /// The opt-outs that were added one at a time, each with the place behind its entry.
    pub singles: Vec<(u64, Event)>,
}

// === impl Feed ===

impl Feed {
    /// Those of a cluster, in the order of cursors.
    pub fn all(catalog: &Catalog) -> impl Iterator<Item = Feed> + use<> {
        let opt_outs = (0..catalog.shard_map.shards()).map(|shard| Feed::Shard(ShardId(shard), Topic::OptOuts));
        [Feed::Syncs, Feed::Shard(VIOLATIONS_SHARD, Topic::Violations)].into_iter().chain(opt_outs)
    }

    pub fn generation(self, catalog: &Catalog) -> u64 {
        if let Feed::Shard(shard, _) = self { catalog.generation(shard) } else { 0 }
    }

    /// Whether a filter takes anything of it.
    pub fn is_wanted(self, filter: &Filter) -> bool {
        match self {
            Feed::Syncs => {
                [Kind::Synced, Kind::ProviderStatus, Kind::ListExpiring].into_iter().any(|kind| filter.wants(kind))
            }
            Feed::Shard(_, Topic::Changes) => false,
            Feed::Shard(_, Topic::Violations) => filter.wants(Kind::Violation),
            Feed::Shard(_, Topic::OptOuts) => {
                [Kind::Suppressed, Kind::Released, Kind::ReviewNeeded].into_iter().any(|kind| filter.wants(kind))
            }
        }
    }

    /// What comes behind a place, after waiting so long for anything; without a place, only where it ends. None if it cannot be read now.
    /// What is read for one tenant may lack what is of others.
    pub async fn read(
        self,
        cluster: &SharedCluster,
        place: Option<Place>,
        wait: Duration,
        tenant: Option<TenantId>,
    ) -> Option<Page> {
        let Feed::Shard(shard, topic) = self else {
            let after = place.map(|place| place.after);
            let _ = cluster.wait_for(wait, |catalog| after.is_none_or(|after| 2 * catalog.revision > after)).await;
            return Some(syncs(&cluster.known().catalog, after, tenant));
        };
        let generation = self.generation(&cluster.known().catalog);
        // Nobody knows from where on a recovered shard differs, so all that it has is read again.
        let after = match place {
            Some(place) if place.generation > generation => return None,
            Some(place) if place.generation < generation => Some(0),
            place => place.map(|place| place.after),
        };
        let query = ShardQuery::Feed { topic, after, wait_ms: wait.as_millis() as u32 };
        let Ok(ShardAnswer::Feed(read)) = cluster.query(shard, &query, Instant::now() + wait + ASK).await else {
            return None;
        };
        let known = cluster.known();
        if self.generation(&known.catalog) != generation {
            return None;
        }
        let FeedPage { begin, end, entries, .. } = read;
        let begin = Place { generation, after: after.map_or(end, |after| after.max(begin).min(end)) };
        let (mut events, mut singles) = (Vec::new(), Vec::new());
        for (last, entry) in entries {
            let of_entry = words::of_entry(entry, &known.catalog);
            if let [added, rest @ ..] = &of_entry[..]
                && added.about.kind == Kind::Suppressed
                && rest.iter().all(|event| event.about.kind == Kind::ReviewNeeded)
            {
                singles.push((last, added.clone()));
            }
            let first = last + 1 - of_entry.len() as u64;
            events.extend((first..).zip(of_entry).filter(|(at, _)| *at > begin.after));
        }
        let of = if topic == Topic::OptOuts { "opt_outs" } else { "violations" };
        Some(Page {
            gap: place.filter(|place| *place != begin).map(|place| {
                gap(of, if place.generation == generation && place < begin { "expired" } else { "recovered" })
            }),
            begin,
            end: Place { generation, after: events.last().map_or(begin.after, |(at, _)| *at) },
            events,
            singles,
        })
    }

    /// The place before the first event from a time on; `None` if the feed cannot be read now.
    pub async fn place_at(self, cluster: &SharedCluster, since_ms: u64) -> Option<Place> {
        let end = self.read(cluster, None, Duration::ZERO, None).await?.end;
        let (mut low, mut high, mut probe) = (0, end.after, 0);
        while low < high {
            let page = self.read(cluster, Some(Place { after: probe, ..end }), Duration::ZERO, None).await?;
            match page.events.iter().position(|(_, event)| event.about.at_ms >= since_ms) {
                // If older events have expired, reading from here reports the gap.
                Some(0) => high = probe,
                Some(first) => return Some(Place { after: page.events[first - 1].0, ..end }),
                None if page.events.is_empty() => high = probe.max(page.end.after.min(high)),
                None => low = page.end.after.min(high),
            }
            if page.events.is_empty() {
                break;
            }
            probe = low + (high - low) / 2;
        }
        Some(Place { after: high, ..end })
    }
}

/// The events of the syncs behind a place. A revision has two places, for a sync has two events at most.
fn syncs(catalog: &Catalog, after: Option<u64>, tenant: Option<TenantId>) -> Page {
    let after = after.unwrap_or(2 * catalog.revision);
    let (begin, end) =
        (Place { generation: 0, after }, Place { generation: 0, after: after.max(2 * catalog.revision) });
    let mut page = Page { begin, end, ..Page::default() };
    for registry in
        catalog.registries.values().filter(|it| it.owner.zip(tenant).is_none_or(|(owner, tenant)| owner == tenant))
    {
        let (history, revisions) = (&registry.sync.history, &registry.sync.revisions);
        if let Some(notice) = registry.sync.expiry.filter(|notice| 2 * notice.revision > after) {
            page.events.push((2 * notice.revision, words::of_expiry(registry, &notice)));
        }
        if revisions.len() == MAX_HISTORY && 2 * revisions[0] > after {
            page.gap = Some(gap("syncs", "expired"));
        }
        for (at, revision) in
            (history.len().saturating_sub(revisions.len())..).zip(revisions).filter(|(_, made)| 2 * **made > after)
        {
            let events = words::of_sync(registry, &history[at], at.checked_sub(1).map(|before| &history[before]));
            page.events.extend((2 * revision - 1..).zip(events).filter(|(at, _)| *at > after));
        }
    }
    page.events.sort_by_key(|(at, _)| *at);
    page
}

fn gap(of: &str, cause: &str) -> Event {
    Event::now(Kind::Gap, Severity::Critical, json!({ "of": of, "cause": cause }))
}
