//! Findings about tenants: their settings, rollouts, webhooks and API keys.

use dnc_core::access::{KeyRecord, Permission, Principal};
use dnc_core::ids::TenantId;
use dnc_core::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Severity::{Critical, Info, Warning};
use super::{DAY_MS, Facts, Finding};

/// How long before its end a key is reported.
const KEY_NOTICE_MS: u64 = 14 * DAY_MS;
/// The age of a webhook's backlog from which it is reported.
const MAX_BACKLOG_MS: u64 = 900_000;

/// The findings about the client's tenant, or about all.
pub fn all(facts: &Facts<'_>, by: &Principal) -> Vec<Finding> {
    let mut found = Vec::new();
    let is_visible = |tenant| by.tenant.is_none() || by.tenant == tenant;
    // Without it, a cluster-wide key's command would change the default tenant.
    let flag = |id: TenantId| match facts.catalog.tenants.get(&id) {
        Some(tenant) if by.tenant.is_none() && id != DEFAULT_TENANT_ID => format!(" --tenant {}", tenant.name),
        _ => String::new(),
    };
    for tenant in facts.catalog.tenants.values().filter(|tenant| is_visible(Some(tenant.id))) {
        found.extend(settings(facts, tenant, by.tenant.is_some(), &flag(tenant.id)));
    }
    for (tenant, webhook) in facts.webhooks.iter().filter(|(tenant, ..)| is_visible(Some(*tenant))) {
        found.extend(
            of_webhook(webhook, facts.now_ms, &flag(*tenant))
                .into_iter()
                .map(|finding| finding.about(Some(*tenant), &webhook.name)),
        );
    }
    if by.roles().any(|role| role.permissions().contains(&Permission::Keys)) {
        let keys = facts.catalog.keys.all.values().filter(|key| is_visible(key.tenant));
        found.extend(expiring(keys.map(AsRef::as_ref).collect(), facts.now_ms));
    }
    found
}

fn settings(facts: &Facts<'_>, tenant: &Tenant, is_own: bool, flag: &str) -> Vec<Finding> {
    let mut found = Vec::new();
    if tenant.options.suspended.is_some() {
        let message = format!("tenant {} is suspended: its checks are rejected", tenant.name);
        let fix = format!("an administrator can resume it: dnc tenant update {} --resume", tenant.name);
        found.push(
            Finding::new(if is_own { Critical } else { Info }, reason!("tenant_suspended"), message, fix)
                .about(Some(tenant.id), ""),
        );
    }
    for (id, stage) in &tenant.rollout {
        let Some(registry) = facts.catalog.registries.get(id).filter(|registry| !registry.retired) else { continue };
        let name = &registry.name;
        let message = format!(
            "registry {name} is at rollout stage {stage}, not enforced: the gate may allow calls to numbers that it lists"
        );
        found.push(
            Finding::new(
                Warning,
                reason!("rollout_not_enforced", registry = name, stage = stage.to_string()),
                message,
                format!("enforce it: dnc rollout set {name} enforce{flag}"),
            )
            .about(Some(tenant.id), name),
        );
    }
    found
}

/// The keys that expire soon and have no successor, which has the same name, tenant and role.
fn expiring(keys: Vec<&KeyRecord>, now_ms: u64) -> Vec<Finding> {
    let (lasting, ending): (Vec<_>, Vec<_>) =
        keys.into_iter().filter(|key| key.is_live(now_ms)).partition(|key| key.is_live(now_ms + KEY_NOTICE_MS));
    let identity = |key: &KeyRecord| (key.name.clone(), key.tenant, key.role.as_str());
    let succeeded: std::collections::BTreeSet<_> = lasting.into_iter().map(identity).collect();
    let finding = |key: &KeyRecord| {
        let message = format!(
            "API key {} ({}) expires at {}",
            key.name,
            key.id,
            dnc_clock::time(key.expires_ms.unwrap_or(now_ms))
        );
        Finding::new(
            Warning,
            reason!("key_expiring", key = key.id.to_string()),
            message,
            format!("replace it: dnc key rotate {}", key.id),
        )
        .about(key.tenant, &key.name)
    };
    ending.into_iter().filter(|key| !succeeded.contains(&identity(key))).map(finding).collect()
}

fn of_webhook(webhook: &v1::Webhook, now_ms: u64, flag: &str) -> Vec<Finding> {
    let (name, mut found) = (&webhook.name, Vec::new());
    let mut add = |applies: bool, severity, code, what: String, fix: String| {
        found.extend(applies.then(|| Finding::new(severity, code, format!("webhook {name} {what}"), fix)));
    };
    let ms = |time: &str| dnc_optouts::suppress::time("time", time).ok();
    let log = format!("see why with dnc webhook log {name}{flag}");
    let what = format!("has been failing since {}: its events are not delivered", webhook.failing_since);
    let (code, fix) = if matches!(&*webhook.problem_code, "no_router" | "cannot_start") {
        (
            reason!("webhook_stalled", webhook = name),
            format!("no router runs its delivery; see why with dnc webhook list{flag}"),
        )
    } else {
        (reason!("webhook_failing", webhook = name), format!("{log}, and fix the receiver"))
    };
    add(webhook.state == "failing", Critical, code, what, fix);
    let resume = format!("resume it: dnc webhook resume {name}{flag}");
    let (severity, what, fix) = if webhook.problem_code == "gave_up" {
        (Critical, "was paused after failing for a day", format!("{log}, fix the receiver, and {resume}"))
    } else {
        (Warning, "is paused", resume)
    };
    add(
        webhook.state == "paused",
        severity,
        reason!("webhook_paused", webhook = name),
        format!("{what}: its events are not delivered"),
        fix,
    );
    let what = format!("has parked events that its receiver rejects: {}", webhook.parked);
    add(
        webhook.parked > 0,
        Warning,
        reason!("webhook_parked", webhook = name, count = webhook.parked),
        what,
        format!("{log}; fix the receiver, or use dnc webhook skip {name} EVENT_ID{flag}"),
    );
    let what = "has missed opt-out events, so its receiver may lack opt-outs".into();
    add(
        !webhook.missed_events_at.is_empty(),
        Critical,
        reason!("webhook_missed_events", webhook = name),
        what,
        format!("send them all again: dnc webhook resync {name}{flag}"),
    );
    let is_behind = webhook.state == "active"
        && ms(&webhook.backlog_since).is_some_and(|since_ms| since_ms + MAX_BACKLOG_MS < now_ms);
    let what = format!("is still sending events from {}", webhook.backlog_since);
    add(
        is_behind,
        Warning,
        reason!("webhook_backlog", webhook = name),
        what,
        "wait, or make the receiver faster; new single opt-outs go first".into(),
    );
    let is_refusing = ms(&webhook.last_refusal_at).is_some_and(|at_ms| at_ms + DAY_MS > now_ms)
        && ms(&webhook.last_refusal_at) >= ms(&webhook.last_message_at);
    let what = format!("rejected its last request at {}, so opt-outs may be lost", webhook.last_refusal_at);
    add(
        is_refusing,
        Warning,
        reason!("inbound_refused", webhook = name),
        what,
        format!("see why with dnc webhook list{flag}"),
    );
    found
}
