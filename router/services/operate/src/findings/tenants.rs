//! Findings (issues that need attention) about tenants: their settings, rollouts, webhooks and API keys.
//!
//! A *rollout* enforces a registry gradually at the *gate*, the endpoint that allows or denies calls. A *parked* event
//! was set aside because the webhook's receiver rejects it.

use dnc_clock::DAY_MS;
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::access::{KeyRecord, Permission, Principal};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, Tenant};
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Severity::{Critical, Info, Warning};
use super::lists::list_title;
use super::{Finding, FindingInputs};

/// How long before its expiry an API key is reported.
const KEY_NOTICE_MS: u64 = 14 * DAY_MS;
const SUBSCRIPTION_NOTICE_DAYS: i32 = 30;
const FIRST_MESSAGE_MS: u64 = 3 * DAY_MS;
/// A webhook's backlog is reported once it is older than this.
const MAX_BACKLOG_MS: u64 = 900_000;

/// Returns the findings for the client's tenant, or for all tenants if the client has a cluster-wide key.
pub fn all(inputs: &FindingInputs<'_>, principal: &Principal) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_visible = |tenant| principal.tenant.is_none() || principal.tenant == tenant;
    // Without `--tenant`, a suggested command run with a cluster-wide key would change the default tenant.
    let tenant_flag = |id: TenantId| match inputs.catalog.tenants.get(&id) {
        Some(tenant) if principal.tenant.is_none() && id != DEFAULT_TENANT_ID => format!(" --tenant {}", tenant.name),
        _ => String::new(),
    };
    for tenant in inputs.catalog.tenants.values().filter(|tenant| is_visible(Some(tenant.id))) {
        findings.extend(settings_findings(inputs, tenant, principal.tenant.is_some(), &tenant_flag(tenant.id)));
    }
    let may_list_webhooks = principal.roles().any(|role| role.permissions().contains(&Permission::Compliance));
    for (tenant, webhook) in inputs.webhooks.iter().filter(|(tenant, ..)| is_visible(Some(*tenant))) {
        let stored = inputs.catalog.tenants.get(tenant).and_then(|tenant| tenant.webhooks.get(&webhook.name));
        let created_ms = stored.and_then(|stored| uuid::Uuid::from_u128(stored.id.0).get_timestamp());
        let created_ms = created_ms.map_or(0, |time| time.to_unix().0 * 1_000);
        // An operator on call must see the problem, even without the right to see the webhook.
        let name = if may_list_webhooks { webhook.name.clone() } else { "NAME".into() };
        let webhook = &v1::Webhook { name, ..webhook.clone() };
        findings.extend(
            webhook_findings(webhook, inputs.now_ms, &tenant_flag(*tenant))
                .into_iter()
                .chain(waiting_webhook(inputs, webhook, created_ms))
                .map(|finding| finding.with_subject(Some(*tenant), &webhook.name)),
        );
    }
    let is_unread = |webhook: &v1::Webhook| !webhook.path.is_empty() && webhook.waiting.is_none();
    if inputs.catalog.level >= LEVEL_5
        && inputs.webhooks.iter().any(|(tenant, webhook)| is_visible(Some(*tenant)) && is_unread(webhook))
    {
        let message = "it is not known whether opt-outs are arriving, because the activity of webhooks cannot be read";
        // Reference: The activity of inbound webhooks cannot be read; check the cluster's status.
        findings.push(Finding::new(Warning, reason!("inbound_unknown"), message, "check again in a minute"));
    }
    if principal.roles().any(|role| role.permissions().contains(&Permission::Keys)) {
        let keys = inputs.catalog.keys.all.values().filter(|key| is_visible(key.tenant));
        findings.extend(expiring_keys(keys.map(AsRef::as_ref).collect(), inputs.now_ms));
    }
    findings
}

fn settings_findings(
    inputs: &FindingInputs<'_>,
    tenant: &Tenant,
    is_own_tenant: bool,
    tenant_flag: &str,
) -> Vec<Finding> {
    let mut findings = Vec::from_iter(ftc_subscription(inputs, tenant));
    if tenant.options.suspended.is_some() {
        let message = "checks are rejected, because the account is suspended";
        let fix = format!("an administrator can resume it: dnc tenant update {} --resume", tenant.name);
        findings.push(
            Finding::new(if is_own_tenant { Critical } else { Info }, reason!("tenant_suspended"), message, fix)
                .with_subject(Some(tenant.id), ""),
        );
    }
    for id in tenant.options.unconfirmed_removals.iter().map(ToString::to_string) {
        let message = "people who opted out may be called, because one removal took over 20% of the opt-outs";
        let fix = format!(
            "undo it: dnc imports undo {id} --reason TEXT{tenant_flag}; if it was intended: dnc imports confirm {id}{tenant_flag}"
        );
        // Reference: A removal took over 100 opt-outs and over 20% of the list without confirmation; undo or confirm it.
        let finding = Finding::new(Critical, reason!("large_removal", id), message, fix);
        findings.push(finding.with_subject(Some(tenant.id), &id));
    }
    for (name, source) in tenant.options.exemption_sources.iter().filter(|(_, source)| source.is_overdue(inputs.today))
    {
        let date = source.imported_on.to_string();
        let message = format!("the exemptions of source {name:?} do not apply, because its last import was on {date}");
        let fix = format!("import its current export: dnc exempt import FILE --source {name:?}{tenant_flag}");
        findings.push(
            Finding::new(Warning, reason!("exemption_source_overdue", source = name, date), message, fix)
                .with_subject(Some(tenant.id), name),
        );
    }
    for (id, stage) in &tenant.rollout {
        let Some(registry) = inputs.catalog.registries.get(id).filter(|registry| !registry.retired) else { continue };
        let name = &registry.name;
        let message = format!(
            "calls to numbers on {} can get through, because it is not enforced yet (rollout stage {stage})",
            list_title(registry)
        );
        findings.push(
            Finding::new(
                Warning,
                // Reference: A registry is at a rollout stage, so the gate does not block all of its numbers; enforce
                // it.
                reason!("rollout_not_enforced", registry = name, stage = stage.to_string()),
                message,
                format!("enforce it: dnc rollout set {name} enforce{tenant_flag}"),
            )
            .with_subject(Some(tenant.id), name),
        );
    }
    findings
}

fn ftc_subscription(inputs: &FindingInputs<'_>, tenant: &Tenant) -> Option<Finding> {
    let last_day = tenant.options.ftc_subscription.expires_on?;
    let (date, fix) = (
        last_day.to_string(),
        format!(
            "renew it with the FTC, and enter its new last day: dnc tenant update {} --ftc-expires DATE",
            tenant.name
        ),
    );
    let (severity, reason, message) = match (last_day - inputs.today).get_days() {
        ..0 => (
            Critical,
            // Reference: The tenant's FTC subscription has expired, so US numbers are UNKNOWN; renew it, and enter its new
            // last day.
            reason!("ftc_subscription_expired", date),
            format!(
                "calls that need the National DNC list are blocked, because the FTC subscription expired on {last_day}"
            ),
        ),
        0..=SUBSCRIPTION_NOTICE_DAYS => (
            Warning,
            // Reference: The tenant's FTC subscription expires within 30 days; renew it, and enter its new last day.
            reason!("ftc_subscription_expiring", date),
            format!("calls will be blocked after {last_day}, when the FTC subscription expires"),
        ),
        _ => return None,
    };
    Some(Finding::new(severity, reason, message, fix).with_subject(Some(tenant.id), ""))
}

/// Reports API keys that expire soon and have no successor: a longer-lived key with the same name, tenant and role.
fn expiring_keys(keys: Vec<&KeyRecord>, now_ms: u64) -> Vec<Finding> {
    let (long_lived, expiring): (Vec<_>, Vec<_>) =
        keys.into_iter().filter(|key| key.is_active(now_ms)).partition(|key| key.is_active(now_ms + KEY_NOTICE_MS));
    let identity = |key: &KeyRecord| (key.name.clone(), key.tenant, key.role.as_str());
    let successors: std::collections::BTreeSet<_> = long_lived.into_iter().map(identity).collect();
    let finding = |key: &KeyRecord| {
        let message = format!(
            "API key {} ({}) expires at {}",
            key.name,
            key.id,
            dnc_clock::format_rfc3339(key.expires_ms.unwrap_or(now_ms))
        );
        Finding::new(
            Warning,
            // Reference: An API key expires soon; rotate it.
            reason!("key_expiring", key = key.id.to_string()),
            message,
            format!("replace it: dnc key rotate {}", key.id),
        )
        .with_subject(key.tenant, &key.name)
    };
    expiring.into_iter().filter(|key| !successors.contains(&identity(key))).map(finding).collect()
}

/// A connection that has never worked must not look healthy. A provider may take days to send its first message.
fn waiting_webhook(inputs: &FindingInputs<'_>, webhook: &v1::Webhook, created_ms: u64) -> Option<Finding> {
    let is_unreachable = inputs.setup.is_untrusted && webhook.generic.is_none();
    let is_before_removal = |at: jiff::Timestamp| at.as_millisecond() <= inputs.setup.public_name_removed_ms as i64;
    let is_cut_off = is_unreachable && webhook.last_message_at.parse().is_ok_and(is_before_removal);
    // A rejected request has its own finding.
    let name =
        Some(&webhook.name).filter(|_| is_cut_off || (webhook.waiting() && webhook.last_refusal_at.is_empty()))?;
    let (cause, fix) = match is_unreachable {
        true => (
            ", and SMS providers reject the server's own certificate",
            "get a public certificate: in the console, open System, and then Certificate",
        ),
        false => ("", "send it a test opt-out, and check its URL at the sender"),
    };
    // A backup does not have the time of a webhook's last message.
    let restored = inputs.catalog.restored.as_ref().and_then(|restored| restored.details.as_ref());
    let (since_ms, since) = match restored.map(|details| details.complete_through_ms).filter(|ms| *ms > created_ms) {
        _ if is_cut_off => (inputs.setup.public_name_removed_ms, "since the public certificate was removed"),
        Some(restored_ms) => (restored_ms, "since the restore"),
        None => (created_ms, "yet"),
    };
    let severity = if is_unreachable || since_ms.abs_diff(inputs.now_ms) > FIRST_MESSAGE_MS { Warning } else { Info };
    let message =
        format!("opt-outs may not be arriving, because webhook {name} has not received a message {since}{cause}");
    // Reference: An inbound webhook has not received its first message; send it a test, and check that the sender trusts
    // the server's certificate.
    Some(Finding::new(severity, reason!("inbound_waiting", webhook = name), message, fix))
}

fn webhook_findings(webhook: &v1::Webhook, now_ms: u64, tenant_flag: &str) -> Vec<Finding> {
    let (name, mut findings) = (&webhook.name, Vec::new());
    let mut add = |applies: bool, severity, reason, description: String, fix: String| {
        findings.extend(applies.then(|| Finding::new(severity, reason, description, fix)));
    };
    let parse_ms = |time: &str| dnc_optouts::suppress::parse_time("time", time).ok();
    let log_hint = format!("see why with dnc webhook log {name}{tenant_flag}");
    let description =
        format!("events are not delivered, because webhook {name} has been failing since {}", webhook.failing_since);
    let (reason, fix) = if matches!(&*webhook.problem_code, "no_router" | "cannot_start") {
        (
            // Reference: No router is delivering the webhook's events; see its status for the cause.
            reason!("webhook_stalled", webhook = name),
            format!("no router runs its delivery; see why with dnc webhook list{tenant_flag}"),
        )
    } else {
        // Reference: Deliveries to the webhook are failing; see its delivery log, and fix the receiver.
        (reason!("webhook_failing", webhook = name), format!("{log_hint}, and fix the receiver"))
    };
    add(webhook.state == "failing", Critical, reason, description, fix);
    let resume = format!("resume it: dnc webhook resume {name}{tenant_flag}");
    let (severity, description, fix) = if webhook.problem_code == "gave_up" {
        (Critical, "was paused after failing for a day", format!("{log_hint}, fix the receiver, and {resume}"))
    } else {
        (Warning, "is paused", resume)
    };
    add(
        webhook.state == "paused",
        severity,
        // Reference: The webhook is paused, so its events are not delivered; resume it.
        reason!("webhook_paused", webhook = name),
        format!("events are not delivered, because webhook {name} {description}"),
        fix,
    );
    let description = format!(
        "some events are not delivered, because the receiver of webhook {name} rejects them: {}",
        webhook.parked
    );
    add(
        webhook.parked > 0,
        Warning,
        // Reference: Some events of the webhook are parked after failed deliveries; fix the receiver, or skip them.
        reason!("webhook_parked", webhook = name, count = webhook.parked),
        description,
        format!("{log_hint}; fix the receiver, or use dnc webhook skip {name} EVENT_ID{tenant_flag}"),
    );
    let description =
        format!("the receiver of webhook {name} may lack opt-outs, because the webhook has missed events");
    add(
        !webhook.missed_events_at.is_empty(),
        Critical,
        // Reference: The webhook missed events; resync it.
        reason!("webhook_missed_events", webhook = name),
        description,
        format!("send them all again: dnc webhook resync {name}{tenant_flag}"),
    );
    let is_behind = webhook.state == "active"
        && parse_ms(&webhook.backlog_since).is_some_and(|since_ms| since_ms + MAX_BACKLOG_MS < now_ms);
    let description =
        format!("events arrive late: webhook {name} is still sending those from {}", webhook.backlog_since);
    add(
        is_behind,
        Warning,
        // Reference: The webhook has a backlog of events; wait, or make the receiver faster.
        reason!("webhook_backlog", webhook = name),
        description,
        "wait, or make the receiver faster; new single opt-outs go first".into(),
    );
    // An SMS provider retries, so a later message ends the warning. A CRM's rejected opt-out may never come again.
    let is_rejecting = parse_ms(&webhook.last_refusal_at).is_some_and(|at_ms| at_ms + DAY_MS > now_ms)
        && (webhook.generic.is_some() || parse_ms(&webhook.last_refusal_at) >= parse_ms(&webhook.last_message_at));
    let description =
        format!("opt-outs may be lost, because webhook {name} rejected a request at {}", webhook.last_refusal_at);
    add(
        is_rejecting,
        Warning,
        // Reference: An inbound webhook rejected requests, which may have been opt-outs; see its status for the cause.
        reason!("inbound_refused", webhook = name),
        description,
        format!("see why with dnc webhook list{tenant_flag}"),
    );
    findings
}
