//! Builds events from shard feed entries, list syncs and checks. Does no I/O.
//!
//! A *feed* is a shard's numbered sequence of events. A *provider* is a list registry, which is `held` if its new list
//! failed a safety check. In a gap event, `of` names the kind of events that were lost. In a violation, `stopped` is
//! whether the call was denied.

use std::sync::Arc;

use dnc_clock::format_rfc3339;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::Origin;
use dnc_core::registry::{ExpiryNotice, Registry, RegistryKind, SyncOutcome, SyncRecord};
use dnc_core::shard::feed::{FeedEntry, FeedItem, LeadsBlocked, OptOutChange, OptOutState, Violation};
use dnc_core::verdict::{Evaluation, Verdict};
use dnc_optouts::suppress::{self, format_scope};
use dnc_proto::v1;
use serde_json::json;

use crate::event::{Event, EventDetails, EventKind, Severity};

/// Expands a feed entry into one event for each feed position that it occupies.
pub fn entry_events(entry: FeedEntry, catalog: &Catalog) -> Vec<Event> {
    let mut events = Vec::new();
    for item in entry.items {
        match item {
            FeedItem::OptOuts(change, entries) => {
                let details = Arc::new(opt_out_details(&change, entry.at_ms, catalog));
                events.extend(entries.iter().map(|(number, id)| Event {
                    details: Arc::clone(&details),
                    number: Some(*number),
                    key: id.0,
                }));
            }
            // Only backups read the change feed.
            FeedItem::Changes(..) | FeedItem::Job(..) | FeedItem::Answers(..) => {}
            FeedItem::Violation(item) => events.push(violation_event(item, catalog)),
            FeedItem::Violations(first, others) => {
                events.push(violation_event(first.clone(), catalog));
                events.extend(others.into_iter().map(|(id, number, at_ms, call_id)| {
                    violation_event(Violation { id, number, at_ms, call_id, ..first.clone() }, catalog)
                }));
            }
            FeedItem::LeadsBlocked(change) => events.push(leads_event(&change, entry.at_ms)),
            FeedItem::Dropped(tenant, count) => {
                let data = json!({ "of": "violations", "cause": "dropped", "count": count });
                let (kind, severity, at_ms) = (EventKind::Gap, Severity::Medium, entry.at_ms);
                let details = EventDetails { kind, tenant: Some(tenant), severity, providers: Vec::new(), at_ms, data };
                events.push(Event {
                    details: Arc::new(details),
                    number: None,
                    key: u128::from(at_ms) << 64 | u128::from(count),
                });
            }
        }
    }
    events
}

fn leads_event(change: &LeadsBlocked, at_ms: u64) -> Event {
    let details = EventDetails {
        kind: EventKind::LeadsBlocked,
        tenant: Some(change.tenant),
        severity: if change.blocked > 0 { Severity::High } else { Severity::Medium },
        providers: Vec::new(),
        at_ms,
        data: json!({ "list": change.list.to_string(), "blocked": change.blocked, "unknown": change.unknown }),
    };
    Event { details: Arc::new(details), number: None, key: change.id.0 }
}

fn opt_out_details(change: &OptOutChange, at_ms: u64, catalog: &Catalog) -> EventDetails {
    let registry = catalog.registries.get(&change.registry);
    let mut data = json!({
        "registry": registry.map_or_else(|| change.registry.to_string(), |entry| entry.name.clone()),
        "scope": format_scope(&change.scope),
        "origin": change.origin.as_str(),
        "expires_at": change.expires_ms.map(format_rfc3339),
    });
    let (kind, severity) = match (change.state, change.origin) {
        (OptOutState::Added, Origin::Consumer) => (EventKind::OptOutAdded, Severity::High),
        (OptOutState::Added, Origin::Company) => (EventKind::OptOutAdded, Severity::Medium),
        (OptOutState::NeedsReview, _) => (EventKind::ReviewNeeded, Severity::High),
        (state, _) => {
            data["still_suppressed"] = change.others_remain.into();
            data["expired"] = (state == OptOutState::Expired).into();
            (EventKind::OptOutRemoved, Severity::Medium)
        }
    };
    EventDetails { kind, tenant: Some(change.tenant), severity, providers: Vec::new(), at_ms, data }
}

/// Builds the event for an active opt-out in a resync, which resends all opt-outs to a webhook.
pub fn resync_event(entry: &v1::Suppression, tenant: TenantId, resync: RequestId) -> Option<Event> {
    let data = json!({
        "registry": entry.registry,
        "scope": entry.scope,
        "origin": entry.origin,
        "expires_at": Some(&entry.expires_at).filter(|expiry| !expiry.is_empty()),
        "resync": resync.to_string(),
    });
    let severity = if entry.origin == Origin::Consumer.as_str() { Severity::High } else { Severity::Medium };
    let at_ms = suppress::parse_time("added_at", &entry.added_at).ok()?;
    let details = EventDetails {
        kind: EventKind::OptOutAdded,
        tenant: Some(tenant),
        severity,
        providers: Vec::new(),
        at_ms,
        data,
    };
    let (number, id) = (PhoneNumber::parse(&entry.phone_number).ok()?, entry.suppression_id.parse::<RequestId>().ok()?);
    Some(Event { details: Arc::new(details), number: Some(number), key: id.0 })
}

fn violation_event(violation: Violation, catalog: &Catalog) -> Event {
    let Violation { id, tenant, number, at_ms, stopped, verdict, reasons, registries, call_id } = violation;
    let details = EventDetails {
        kind: EventKind::Violation,
        tenant: Some(tenant),
        severity: if stopped { Severity::High } else { Severity::Critical },
        providers: providers(&registries, catalog),
        at_ms,
        data: json!({ "stopped": stopped, "verdict": verdict, "reasons": reasons, "registries": registries, "call_id": call_id }),
    };
    Event { details: Arc::new(details), number: Some(number), key: id.0 }
}

/// Builds a `dnc.check.performed` event.
pub fn check_event(
    tenant: TenantId,
    number: PhoneNumber,
    evaluation: &Evaluation,
    call_id: &str,
    at_ms: u64,
    catalog: &Catalog,
) -> Event {
    let severity = match evaluation.verdict {
        Verdict::Clear => Severity::Low,
        Verdict::Unknown(_) => Severity::Medium,
        Verdict::Listed => Severity::High,
    };
    let registries = evaluation.registries();
    let providers = providers(&registries, catalog);
    let data = json!({ "verdict": evaluation.verdict.to_string(), "reasons": evaluation.reason_codes(), "registries": registries, "call_id": call_id });
    let details = EventDetails { kind: EventKind::Check, tenant: Some(tenant), severity, providers, at_ms, data };
    Event { details: Arc::new(details), number: Some(number), key: rand::random() }
}

/// Builds the events of a sync or import: one if it activated a list, and one if the provider's status differs from
/// `previous`.
pub fn sync_events(registry: &Registry, record: &SyncRecord, previous: Option<&SyncRecord>) -> Vec<Event> {
    let event = |kind, severity, mut data: serde_json::Value| {
        (data["registry"], data["type"]) = (registry.name.as_str().into(), registry.kind.as_str().into());
        let providers = vec![(registry.name.clone(), registry.kind)];
        let details =
            EventDetails { kind, tenant: registry.owner, severity, providers, at_ms: record.completed_ms, data };
        Event { details: Arc::new(details), number: None, key: record.sync ^ u128::from(registry.id.0) }
    };
    let status = |record: &SyncRecord| match record.outcome {
        SyncOutcome::Done | SyncOutcome::Skipped => "ok",
        SyncOutcome::Failed => "failing",
        SyncOutcome::Held => "held",
    };
    let synced = (record.outcome == SyncOutcome::Done).then(|| {
        let SyncRecord { version, trigger, added, removed, unchanged, .. } = record;
        let data = json!({ "version": version, "trigger": trigger.as_str(), "added": added, "removed": removed, "unchanged": unchanged });
        event(EventKind::ListSynced, Severity::Low, data)
    });
    let (current, previous) = (status(record), previous.map_or("ok", status));
    let severity = if current == "ok" { Severity::Low } else { Severity::High };
    let changed = (current != previous)
        .then(|| event(EventKind::ProviderStatus, severity, json!({ "status": current, "before": previous })));
    synced.into_iter().chain(changed).collect()
}

/// Builds the event for a list that expires soon or has expired.
pub fn expiry_event(registry: &Registry, notice: &ExpiryNotice) -> Event {
    let ExpiryNotice { version, days_left, at_ms, revision, .. } = *notice;
    let details = EventDetails {
        kind: EventKind::ListExpiring,
        tenant: registry.owner,
        severity: if days_left < 0 { Severity::Critical } else { Severity::High },
        providers: vec![(registry.name.clone(), registry.kind)],
        at_ms,
        data: json!({ "registry": registry.name, "type": registry.kind.as_str(), "version": version, "stale_in_days": days_left }),
    };
    Event { details: Arc::new(details), number: None, key: u128::from(at_ms) << 64 | u128::from(revision) }
}

/// Returns the name and kind of each named registry, skipping internal (opt-out) and unknown ones.
fn providers(names: &[String], catalog: &Catalog) -> Vec<(String, RegistryKind)> {
    let registries = names.iter().filter_map(|name| catalog.registry_named(name));
    registries
        .filter(|registry| !registry.kind.is_internal())
        .map(|registry| (registry.name.clone(), registry.kind))
        .collect()
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::RequestId;
    use dnc_core::codec;

    use super::*;

    #[test]
    fn grouped_violations_give_the_same_events_as_separate_ones() {
        // Each of the 5 shared fields changes at a different index.
        let violation = |index: u64| Violation {
            id: RequestId(index.into()),
            number: PhoneNumber::from_u64(12_015_550_100 + index).unwrap(),
            at_ms: index,
            call_id: index.to_string(),
            tenant: TenantId((index > 2).into()),
            stopped: index > 3,
            verdict: (index > 6).to_string(),
            reasons: vec![(index > 9).to_string()],
            registries: vec![(index > 12).to_string()],
        };
        let separate = FeedEntry { at_ms: 1, items: (0..16).map(violation).map(FeedItem::Violation).collect() };
        let mut grouped = FeedEntry { at_ms: 1, items: Vec::new() };
        (0..16).for_each(|index| grouped.add_violation(&violation(index)));
        assert_eq!((grouped.items.len(), grouped.event_count()), (6, 16));
        let events = |entry: FeedEntry| {
            let events = entry_events(codec::decode(&codec::encode(&entry)).unwrap(), &Catalog::default());
            Vec::from_iter(events.iter().map(|event| (event.number, format!("{event:?}"))))
        };
        assert_eq!(events(grouped), events(separate));
    }
}
