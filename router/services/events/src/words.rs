//! What events say: of entries of feeds, of syncs, and of checks. Pure.

use std::sync::Arc;

use dnc_clock::time;
use dnc_core::catalog::Catalog;
use dnc_core::feed::{FeedEntry, Item, OptOutChange, OptOutState, Violation};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::registry::{ExpiryNotice, Outcome, Registry, RegistryKind, SyncRecord};
use dnc_core::suppression::Origin;
use dnc_core::verdict::{Judgement, Verdict};
use dnc_optouts::suppress::{self, shown_scope};
use dnc_proto::v1;
use serde_json::json;

use crate::event::{About, Event, Kind, Severity};

/// The events of an entry, as many as it counts.
pub fn of_entry(entry: FeedEntry, catalog: &Catalog) -> Vec<Event> {
    let mut events = Vec::new();
    for item in entry.items {
        match item {
            Item::OptOuts(change, entries) => {
                let about = Arc::new(opt_out(&change, entry.at_ms, catalog));
                events.extend(entries.iter().map(|(number, id)| Event {
                    about: Arc::clone(&about),
                    number: Some(*number),
                    key: id.0,
                }));
            }
            // Only backups read that feed.
            Item::Changes(..) => {}
            Item::Violation(one) => events.push(violation(one, catalog)),
            Item::Dropped(tenant, count) => {
                let data = json!({ "of": "violations", "cause": "dropped", "count": count });
                let (kind, severity, at_ms) = (Kind::Gap, Severity::Medium, entry.at_ms);
                let about = About { kind, tenant: Some(tenant), severity, providers: Vec::new(), at_ms, data };
                events.push(Event {
                    about: Arc::new(about),
                    number: None,
                    key: u128::from(at_ms) << 64 | u128::from(count),
                });
            }
        }
    }
    events
}

fn opt_out(change: &OptOutChange, at_ms: u64, catalog: &Catalog) -> About {
    let registry = catalog.registries.get(&change.registry);
    let mut data = json!({
        "registry": registry.map_or_else(|| change.registry.to_string(), |known| known.name.clone()),
        "scope": shown_scope(&change.scope),
        "origin": change.origin.as_str(),
        "expires_at": change.expires_ms.map(time),
    });
    let (kind, severity) = match (change.state, change.origin) {
        (OptOutState::Added, Origin::Consumer) => (Kind::Suppressed, Severity::High),
        (OptOutState::Added, Origin::Company) => (Kind::Suppressed, Severity::Medium),
        (OptOutState::NeedsReview, _) => (Kind::ReviewNeeded, Severity::High),
        (state, _) => {
            data["still_suppressed"] = change.others_remain.into();
            data["expired"] = (state == OptOutState::Expired).into();
            (Kind::Released, Severity::Medium)
        }
    };
    About { kind, tenant: Some(change.tenant), severity, providers: Vec::new(), at_ms, data }
}

/// The event for an active opt-out in a resync.
pub fn of_resync(entry: &v1::Suppression, tenant: TenantId, resync: RequestId) -> Option<Event> {
    let data = json!({
        "registry": entry.registry,
        "scope": entry.scope,
        "origin": entry.origin,
        "expires_at": Some(&entry.expires_at).filter(|end| !end.is_empty()),
        "resync": resync.to_string(),
    });
    let severity = if entry.origin == Origin::Consumer.as_str() { Severity::High } else { Severity::Medium };
    let at_ms = suppress::time("added_at", &entry.added_at).ok()?;
    let about = About { kind: Kind::Suppressed, tenant: Some(tenant), severity, providers: Vec::new(), at_ms, data };
    let (number, id) = (PhoneNumber::parse(&entry.phone_number).ok()?, entry.suppression_id.parse::<RequestId>().ok()?);
    Some(Event { about: Arc::new(about), number: Some(number), key: id.0 })
}

fn violation(violation: Violation, catalog: &Catalog) -> Event {
    let Violation { id, tenant, number, at_ms, stopped, verdict, reasons, registries, call_id } = violation;
    let about = About {
        kind: Kind::Violation,
        tenant: Some(tenant),
        severity: if stopped { Severity::High } else { Severity::Critical },
        providers: providers(&registries, catalog),
        at_ms,
        data: json!({ "stopped": stopped, "verdict": verdict, "reasons": reasons, "registries": registries, "call_id": call_id }),
    };
    Event { about: Arc::new(about), number: Some(number), key: id.0 }
}

/// The event of a check.
pub fn check(
    tenant: TenantId,
    number: PhoneNumber,
    judged: &Judgement,
    call_id: &str,
    at_ms: u64,
    catalog: &Catalog,
) -> Event {
    let severity = match judged.verdict {
        Verdict::Clear => Severity::Low,
        Verdict::Unknown(_) => Severity::Medium,
        Verdict::Listed => Severity::High,
    };
    let registries = judged.registries();
    let providers = providers(&registries, catalog);
    let data = json!({ "verdict": judged.verdict.to_string(), "reasons": judged.grounds(), "registries": registries, "call_id": call_id });
    let about = About { kind: Kind::Check, tenant: Some(tenant), severity, providers, at_ms, data };
    Event { about: Arc::new(about), number: Some(number), key: rand::random() }
}

/// What comes of a sync or an import: that a list is active, and that its source is well again or not any more.
pub fn of_sync(registry: &Registry, record: &SyncRecord, before: Option<&SyncRecord>) -> Vec<Event> {
    let event = |kind, severity, mut data: serde_json::Value| {
        (data["registry"], data["type"]) = (registry.name.as_str().into(), registry.kind.as_str().into());
        let providers = vec![(registry.name.clone(), registry.kind)];
        let about = About { kind, tenant: registry.owner, severity, providers, at_ms: record.completed_ms, data };
        Event { about: Arc::new(about), number: None, key: record.sync ^ u128::from(registry.id.0) }
    };
    let status = |record: &SyncRecord| match record.outcome {
        Outcome::Done | Outcome::Skipped => "ok",
        Outcome::Failed => "failing",
        Outcome::Held => "held",
    };
    let synced = (record.outcome == Outcome::Done).then(|| {
        let SyncRecord { version, trigger, added, removed, unchanged, .. } = record;
        let data = json!({ "version": version, "trigger": trigger.as_str(), "added": added, "removed": removed, "unchanged": unchanged });
        event(Kind::Synced, Severity::Low, data)
    });
    let (now, before) = (status(record), before.map_or("ok", status));
    let severity = if now == "ok" { Severity::Low } else { Severity::High };
    let changed =
        (now != before).then(|| event(Kind::ProviderStatus, severity, json!({ "status": now, "before": before })));
    synced.into_iter().chain(changed).collect()
}

/// The event for a list that expires soon or has expired.
pub fn of_expiry(registry: &Registry, notice: &ExpiryNotice) -> Event {
    let ExpiryNotice { version, days_left, at_ms, revision, .. } = *notice;
    let about = About {
        kind: Kind::ListExpiring,
        tenant: registry.owner,
        severity: if days_left < 0 { Severity::Critical } else { Severity::High },
        providers: vec![(registry.name.clone(), registry.kind)],
        at_ms,
        data: json!({ "registry": registry.name, "type": registry.kind.as_str(), "version": version, "stale_in_days": days_left }),
    };
    Event { about: Arc::new(about), number: None, key: u128::from(at_ms) << 64 | u128::from(revision) }
}

/// The lists among some registries.
fn providers(names: &[String], catalog: &Catalog) -> Vec<(String, RegistryKind)> {
    let known = names.iter().filter_map(|name| catalog.registry_named(name));
    known.filter(|registry| !registry.kind.is_live()).map(|registry| (registry.name.clone(), registry.kind)).collect()
}
