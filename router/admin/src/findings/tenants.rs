//! Findings about tenants: their settings, rollouts, webhooks and API keys.

use dnc_core::access::{KeyRecord, Permission, Principal};
use dnc_core::tenant::Tenant;

use super::Severity::{Critical, Info, Warning};
use super::{DAY_MS, Facts, Finding};

/// How long before its end a key is reported.
const KEY_NOTICE_MS: u64 = 14 * DAY_MS;

/// The findings about the client's tenant, or about all.
pub fn all(facts: &Facts<'_>, by: &Principal) -> Vec<Finding> {
    let mut found = Vec::new();
    let is_visible = |tenant| by.tenant.is_none() || by.tenant == tenant;
    for tenant in facts.catalog.tenants.values().filter(|tenant| is_visible(Some(tenant.id))) {
        found.extend(settings(facts, tenant, by.tenant.is_some()));
    }
    for (tenant, webhook) in facts.webhooks.iter().filter(|(tenant, _)| is_visible(Some(*tenant))) {
        let name = &webhook.name;
        let finding = match webhook.state.as_str() {
            "failing" => {
                let message = format!(
                    "webhook {name} has been failing since {}: its events are not delivered",
                    webhook.failing_since
                );
                Finding::new(
                    Critical,
                    "webhook_failing",
                    message,
                    "see why with dnc webhook list, and fix the receiver",
                )
            }
            _ => Finding::new(
                Warning,
                "webhook_paused",
                format!("webhook {name} is paused: its events are not delivered"),
                format!("resume it: dnc webhook resume {name}"),
            ),
        };
        found.push(finding.about(Some(*tenant), name));
    }
    if by.roles().any(|role| role.permissions().contains(&Permission::Keys)) {
        let keys = facts.catalog.keys.all.values().filter(|key| is_visible(key.tenant));
        found.extend(expiring(keys.map(AsRef::as_ref).collect(), facts.now_ms));
    }
    found
}

fn settings(facts: &Facts<'_>, tenant: &Tenant, is_own: bool) -> Vec<Finding> {
    let mut found = Vec::new();
    if tenant.options.suspended.is_some() {
        let message = format!("tenant {} is suspended: its checks are rejected", tenant.name);
        let fix = format!("an administrator can resume it: dnc tenant update {} --resume", tenant.name);
        found.push(
            Finding::new(if is_own { Critical } else { Info }, "tenant_suspended", message, fix)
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
                "rollout_not_enforced",
                message,
                format!("enforce it: dnc rollout set {name} enforce"),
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
        Finding::new(Warning, "key_expiring", message, format!("replace it: dnc key rotate {}", key.id))
            .about(key.tenant, &key.name)
    };
    ending.into_iter().filter(|key| !succeeded.contains(&identity(key))).map(finding).collect()
}
