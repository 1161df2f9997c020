//! What records say: verdicts, and changes of opt-outs, exemptions and the catalog, in the words of [`dnc_proof::facts`].

pub mod policy;

use dnc_clock::time;
use dnc_core::audit::{Actor, Policy};
use dnc_core::catalog::{Catalog, Change};
use dnc_core::gate::Stage;
use dnc_core::hex;
use dnc_core::ids::{RegistryId, TenantId, VersionId};
use dnc_core::journal::Event;
use dnc_core::registry::{Coverage, RegistryKind, Settings, Subscription, SyncRecord};
use dnc_core::suppression::{Removal, Scope};
use dnc_core::tenant::SettingsPatch;
use dnc_core::tenant::{AreaSet, Holds, Terms};
use dnc_core::verdict::Verdict;
use dnc_core::webhook::{Direction, Webhook};
use dnc_proof::entry::{CLUSTER, Gap};
use dnc_proof::facts::{Context, Evidence, Outcome};
use dnc_proto::v1;
use dnc_read::judgement::SharedJudgement;
use dnc_remote::Location;
use jiff::Timestamp;
use jiff::civil::Date;

use crate::Error;

/// Events that reports look for.
pub const SUPPRESSED: &str = "opt_out_added";
pub const RELEASED: &str = "opt_out_removed";
pub const GRANTED: &str = "exemption_granted";
pub const ENDED: &str = "exemption_ended";
pub const ACTIVATED: &str = "version_activated";
pub const SYNCED: &str = "sync_ended";
pub const GAP: &str = "gap";
pub const RESUMED: &str = "router_resumed";
/// The detail of a CLEAR check that says when the first list or exemption behind it expires. Release 0.2 did not record it.
pub const VALID_UNTIL: &str = "valid_until";
/// The detail that lists the fields of 16 CFR 310.5 that a record lacks, or says `none`. Release 0.2 did not record it.
pub const MISSING_FIELDS: &str = "missing_fields";

/// The value of [`MISSING_FIELDS`].
pub fn missing_fields(names: impl IntoIterator<Item = impl ToString>) -> String {
    Some(joined(names)).filter(|names| !names.is_empty()).unwrap_or_else(|| "none".into())
}

/// The folder of the archive with the records of a tenant, or of the whole cluster.
pub fn folder(catalog: &Catalog, tenant: Option<TenantId>) -> Result<String, Error> {
    match tenant {
        Some(id) => catalog.tenants.get(&id).map(|tenant| tenant.name.clone()).ok_or(Error::NotReady),
        None => Ok(CLUSTER.into()),
    }
}

/// A time, milliseconds since 1970, as a moment.
pub fn moment(ms: u64) -> Timestamp {
    i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

/// The other way round; 0 for what was before.
pub fn millis(at: Timestamp) -> u64 {
    u64::try_from(at.as_millisecond()).unwrap_or(0)
}

/// The time in a detail of a record, if it has one.
pub fn time_of(outcome: &Outcome, detail: &str) -> Option<u64> {
    outcome.detail(detail).parse().ok().map(millis)
}

/// Its day, UTC.
pub fn day(ms: u64) -> Date {
    jiff::tz::Offset::UTC.to_datetime(moment(ms)).date()
}

/// When a day begins.
pub fn midnight(day: Date) -> u64 {
    jiff::tz::Offset::UTC.to_timestamp(day.into()).map_or(if day.year() < 0 { 0 } else { u64::MAX }, millis)
}

/// Who has made a change.
pub fn by(actor: &Actor) -> Context {
    Context { key: actor.key.clone(), router: actor.router.clone(), ..Context::default() }
}

/// A verdict.
pub fn check(judged: &SharedJudgement) -> Outcome {
    let (judgement, told) = (judged.judgement(), judged.told());
    let evidence = |told: &v1::Evidence| {
        let v1::Evidence {
            registry,
            listed,
            version,
            list_date,
            file,
            file_sha256,
            suppression_id,
            rule_id,
            // The record of the rule has its description.
            rule: _,
            lifted,
        } = told.clone();
        Evidence { registry, listed, version, list_date, file, file_sha256, suppression_id, rule_id, lifted }
    };
    let exemption = told.exemption.clone().unwrap_or_default();
    let outcome = Outcome {
        verdict: judgement.verdict.to_string(),
        cause: if let Verdict::Unknown(cause) = judgement.verdict { cause.as_str().into() } else { String::new() },
        reasons: judgement.reasons.iter().map(|reason| reason.as_str().into()).collect(),
        evidence: told.evidence.iter().map(evidence).collect(),
        ..Outcome::of("check")
    };
    let missing = joined(told.missing.iter().map(|list| format!("{} {}", list.registry, list.fault).trim().to_owned()));
    let outcome = outcome.with("exemption_id", exemption.id).with("ground", exemption.ground).with("missing", missing);
    outcome.with(VALID_UNTIL, maybe(judgement.valid_until_ms.map(time)))
}

/// What has become of an opt-out or an exemption.
pub fn event(event: &Event, catalog: &Catalog) -> Outcome {
    let ended = |name, removal: &Removal| {
        Outcome::of(name).with("reason", &removal.reason).with("removed_by", &removal.removed_by)
    };
    match event {
        Event::Suppressed { registry, scope, origin, added_ms, requested_ms, expires_ms, added_by, missing } => {
            let scope = match scope {
                Scope::Tenant => "tenant".to_owned(),
                Scope::Brand(name) => format!("brand {name}"),
                Scope::Campaign(name) => format!("campaign {name}"),
            };
            let outcome = Outcome::of(SUPPRESSED)
                .with("registry", name_of(catalog, *registry))
                .with("scope", scope)
                .with("origin", origin.as_str())
                .with("added_at", time(*added_ms))
                .with("expires_at", maybe(expires_ms.map(time)))
                .with("added_by", added_by)
                .with(MISSING_FIELDS, maybe(missing.as_ref().map(missing_fields)));
            requested_ms.iter().fold(outcome, |outcome, ms| outcome.with("requested_at", time(*ms)))
        }
        Event::Released(removal) => ended(RELEASED, removal),
        Event::Verified => Outcome::of("opt_out_verified"),
        Event::Granted { exemption, granted_by, proof_sha256, missing } => Outcome::of(GRANTED)
            .with(MISSING_FIELDS, maybe(missing.as_ref().map(missing_fields)))
            .with("ground", exemption.ground.as_str())
            .with("since", exemption.since)
            .with("limited_to_brand", exemption.brand())
            .with("expires_at", maybe(exemption.expires_ms.map(time)))
            .with("granted_by", granted_by)
            .with("proof_sha256", proof_sha256),
        Event::Ended(removal) => ended(ENDED, removal),
        Event::Erased => Outcome::of("words_erased"),
    }
}

/// A change of the catalog. Neither the digest of an API key nor the key of a provider is in it.
pub fn change(change: &Change, catalog: &Catalog) -> Outcome {
    let of = Outcome::of;
    let of_registry = |event, registry: &RegistryId| of(event).with("registry", name_of(catalog, *registry));
    match change {
        Change::CreateRegistry(new) => {
            settings(of("registry_created").with("registry", &new.name).with("type", new.kind.as_str()), &new.settings)
        }
        Change::UpdateRegistry { registry, settings: now, .. } => {
            settings(of_registry("registry_updated", registry), now)
        }
        Change::RetireRegistry { registry } => of_registry("registry_retired", registry),
        Change::Activate { registry, version, from, .. } => {
            let activated = subscription(of_registry(ACTIVATED, registry).with("version", version), catalog, *registry);
            content(activated.with("replaces", maybe(*from)), catalog, *registry, *version)
        }
        Change::EndSync { registry, record, .. } => sync(of_registry(SYNCED, registry), record),
        Change::CreateTenant { name, terms: now } => terms(of("tenant_created").with("tenant", name), now, catalog),
        Change::UpdateTenant { terms: now, .. } => terms(of("tenant_updated"), now, catalog),
        Change::SetAuditPolicy { policy: now, .. } => policy(of("audit_policy_set"), now),
        Change::SetRollout { registry, stage, .. } => of_registry("rollout_set", registry)
            .with("stage", stage.map_or(Stage::ENFORCE.into(), |stage| stage.to_string())),
        Change::PatchTenant(patch) => patched(patch, catalog),
        Change::SetWebhook { name, webhook: now, .. } => webhook(of("webhook_set").with("webhook", name), now),
        Change::RemoveWebhook { name, .. } => of("webhook_removed").with("webhook", name),
        Change::ObserveClock { now_ms, .. } => of("clock_confirmed").with("time", time(*now_ms)),
        Change::CloseAudit => of("audit_closed"),
        Change::AddRule(rule) => of("rule_added")
            .with("rule_id", rule.id)
            .with("type", rule.pattern.kind())
            .with("pattern", &rule.pattern)
            .with("description", &rule.description)
            .with("author", &rule.author),
        Change::RemoveRule { rule } => of("rule_removed").with("rule_id", rule),
        Change::CreateKey(key) => of("key_created").with("api_key", key.principal()).with("role", key.role),
        Change::RotateKey { key, ends_ms, successor } => of("key_rotated")
            .with("api_key", successor.principal())
            .with("replaces", key)
            .with("ends_at", time(*ends_ms)),
        Change::RevokeKey { key, .. } => of("key_revoked").with("api_key", key),
        Change::RegisterNode { addresses, .. } => of("node_joined").with("address", &addresses.service),
        Change::Announce { node, addresses, runs, .. } => {
            of("node_changed").with("node", node).with("address", &addresses.service).with("release", runs)
        }
        Change::SetDuty { node, duty } => {
            of("node_duty_set").with("node", node).with("duty", format!("{duty:?}").to_lowercase())
        }
        Change::RetireNode { node } => of("node_retired").with("node", node),
        Change::ReportDamage { .. } => of("node_damaged"),
        Change::GrantRepair { node } => of("node_repair_granted").with("node", node),
        Change::Succeed { .. } => of("node_repaired"),
        Change::AdoptPlan { id, purpose, moves } => {
            of("plan_adopted").with("plan", id).with("why", &purpose.why).with("moves", moves.len())
        }
        Change::CancelPlan { id } => of("plan_cancelled").with("plan", id),
        Change::FinishMove { step, .. } => {
            of("replica_moved").with("shard", step.shard).with("from", step.from).with("to", step.to)
        }
        Change::DropMove { step, .. } => of("move_dropped").with("shard", step.shard),
        Change::Recover { why, lost, shards, .. } => of("shards_recovered")
            .with("why", why)
            .with("lost_nodes", joined(lost))
            .with("shards", joined(shards.iter().map(|left| left.shard))),
        Change::BeginRestore { backup } => of("restore_begun").with("backup", backup),
        Change::FinishRestore(restored) => of("restore_finished").with("backup", restored.backup_id()),
        Change::ConfirmRestore => of("restore_confirmed"),
        Change::AwaitRestore { cluster, .. } => of("restore_awaited").with("cluster", format!("{cluster:032x}")),
        Change::StartFresh => of("started_fresh"),
        Change::RestoreKeys { keys, .. } => of("keys_restored").with("api_keys", joined(keys.iter().map(|key| key.id))),
        Change::RaiseLevel { to } => of("level_raised").with("level", to),
        Change::HoldLevel { at } => of("level_held").with("level", maybe(*at)),
        // These come before any log is open, or leave no record.
        Change::Found(_)
        | Change::PlaceShards(_)
        | Change::Read
        | Change::BeginVersion { .. }
        | Change::SealVersion { .. }
        | Change::Summon { .. }
        | Change::Discard { .. }
        | Change::Forget { .. }
        | Change::ClaimSync { .. }
        | Change::ScheduleSync { .. }
        | Change::RestorePart { .. }
        | Change::NoteExpiry { .. }
        | Change::Audited { .. }
        | Change::OpenAudit { .. }
        | Change::Archived { .. } => of("cluster_changed"),
    }
}

/// A gap, as answers show it.
pub fn gap(gap: &Gap) -> v1::AuditGap {
    v1::AuditGap {
        cause: gap.cause.as_str().into(),
        router: gap.router.clone(),
        from: gap.from.to_string(),
        until: gap.until.map(|until| until.to_string()),
        records: gap.records,
        message: gap.to_string(),
    }
}

fn settings(outcome: Outcome, settings: &Settings) -> Outcome {
    let source = settings.fetch.as_ref().and_then(|fetch| Location::parse(&fetch.url).ok());
    outcome
        .with("enabled", settings.enabled)
        .with("jurisdiction", &settings.jurisdiction)
        .with("max_age_days", settings.max_age_days)
        .with("months_after_purchase", settings.exemption_months.purchase)
        .with("months_after_inquiry", settings.exemption_months.inquiry)
        .with("source", maybe(source))
        .with("schedule", maybe(settings.schedule.as_ref().map(|schedule| &schedule.cron)))
        .with("waivers", if settings.waivers.is_empty() { String::new() } else { json(&settings.waivers) })
}

/// Under which account a registry's lists are obtained. 16 CFR 310.5 requires that for the National DNC Registry.
fn subscription(outcome: Outcome, catalog: &Catalog, registry: RegistryId) -> Outcome {
    let Some(registry) = catalog.registries.get(&registry) else { return outcome };
    let Subscription { account, accessed_by, campaign } = &registry.settings.subscription;
    let fields = [("subscription_account", account), ("accessed_by", accessed_by), ("campaign", campaign)];
    let missing = fields.iter().filter(|(_, text)| text.is_empty()).map(|(name, _)| name);
    let missing = (registry.kind == RegistryKind::Federal).then(|| missing_fields(missing));
    fields.iter().fold(outcome, |outcome, (name, text)| outcome.with(name, text)).with(MISSING_FIELDS, maybe(missing))
}

/// What a version holds, as long as the catalog still knows it.
fn content(outcome: Outcome, catalog: &Catalog, registry: RegistryId, version: VersionId) -> Outcome {
    let Some(content) = catalog.registries.get(&registry).and_then(|known| known.versions.get(&version)?.content())
    else {
        return outcome;
    };
    let (covers, sources) = match &content.coverage {
        Coverage::Everywhere(source) => ("everywhere".into(), vec![source]),
        Coverage::Areas(areas) => (joined(areas.keys()), areas.values().collect()),
    };
    let files = sources.iter().map(|source| format!("{} {} {}", source.list_date, hex(&source.sha256), source.file));
    let files: std::collections::BTreeSet<String> = files.collect();
    outcome.with("numbers", content.numbers).with("covers", covers).with("files", joined(files))
}

fn sync(outcome: Outcome, record: &SyncRecord) -> Outcome {
    outcome
        .with("trigger", record.trigger.as_str())
        .with("started_at", time(record.started_ms))
        .with("completed_at", time(record.completed_ms))
        .with("status", record.outcome.as_str())
        .with("added", record.added)
        .with("removed", record.removed)
        .with("unchanged", record.unchanged)
        .with("version", maybe(record.version))
        .with("message", &record.message)
}

/// A patch of one setting that existed before feature level 5 has the same record as it had then.
fn patched(patch: &SettingsPatch, catalog: &Catalog) -> Outcome {
    let name =
        |id: &RegistryId| catalog.registries.get(id).map_or_else(|| id.to_string(), |registry| registry.name.clone());
    let stage = |stage: &Option<Stage>| stage.map_or(Stage::ENFORCE.into(), |stage| stage.to_string());
    let mut outcome = Outcome::of(match patch.single_change() {
        Some(Change::SetRollout { registry, stage: now, .. }) => {
            return Outcome::of("rollout_set").with("registry", name(&registry)).with("stage", stage(&now));
        }
        Some(Change::SetAuditPolicy { .. }) => "audit_policy_set",
        _ => "tenant_updated",
    });
    outcome = patch.terms.iter().fold(outcome, |outcome, now| terms(outcome, now, catalog));
    outcome = patch.audit.iter().fold(outcome, policy);
    let list = |items: Vec<String>| items.join(", ");
    outcome = outcome
        .with("rollout", list(patch.rollout.iter().map(|(id, now)| format!("{}={}", name(id), stage(now))).collect()));
    let Some(options) = &patch.options else { return outcome };
    let sources = options.exemption_sources.iter();
    let sources = sources.map(|(name, source)| format!("{name}={}d from {}", source.max_age_days, source.imported_on));
    policy::settings(outcome, options)
        .with("declines", list(options.declines.iter().map(name).collect()))
        .with("brands", list(options.brands.spellings().cloned().collect()))
        .with("campaigns", list(options.campaigns.spellings().cloned().collect()))
        .with("opt_outs_across_campaigns", options.opt_outs_across_campaigns)
        .with("exemption_sources", list(sources.collect()))
        .with("suspended", options.suspended.as_deref().unwrap_or_default())
        .with("company_name", &options.company_name)
        .with("require_tenant", options.require_tenant)
}

fn terms(outcome: Outcome, terms: &Terms, catalog: &Catalog) -> Outcome {
    let named = |(registry, areas): (&RegistryId, &AreaSet)| match areas {
        AreaSet::All => name_of(catalog, *registry),
        AreaSet::These(areas) => format!("{} ({})", name_of(catalog, *registry), joined(areas)),
    };
    let holds = match &terms.holds {
        Holds::Everything => "everything".into(),
        Holds::These(registries) => joined(registries.iter().map(named)),
    };
    let requires = joined(terms.requires.registries.iter().map(named));
    outcome.with("holds", holds).with("requires_federal", terms.requires.federal).with("requires", requires)
}

/// Its path may hold a secret, so only its host is named.
fn webhook(outcome: Outcome, webhook: &Webhook) -> Outcome {
    let outcome = outcome.with("edition", webhook.edition);
    match &webhook.direction {
        Direction::Outbound(to) => outcome
            .with("target", maybe(reqwest::Url::parse(&to.url).ok().map(|url| url.origin().ascii_serialization())))
            .with("event_types", joined(&to.filter.event_types))
            .with("paused", maybe(to.paused.as_ref()))
            .with("last_skipped_event", maybe(to.options.skipped.last()))
            .with("parked_skipped_at", maybe(Some(to.options.skip_parked_ms).filter(|ms| *ms > 0).map(time))),
        Direction::Inbound(from) => outcome.with("provider", from.provider.as_str()).with("scope", &from.scope).with(
            "forwards_to",
            maybe(reqwest::Url::parse(&from.options.forward_url).ok().map(|url| url.origin().ascii_serialization())),
        ),
    }
}

fn policy(outcome: Outcome, policy: &Policy) -> Outcome {
    outcome
        .with("recording", policy.recording.as_str())
        .with("keep_checks_days", policy.keep_checks)
        .with("keep_changes_days", policy.keep_changes)
        .with("keep_calls_days", policy.keep_calls)
        .with("hold", maybe(policy.hold.as_ref()))
}

fn name_of(catalog: &Catalog, registry: RegistryId) -> String {
    catalog.registries.get(&registry).map_or_else(|| registry.to_string(), |known| known.name.clone())
}

fn maybe(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

pub fn joined(values: impl IntoIterator<Item = impl ToString>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(", ")
}

/// A value as JSON.
pub fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("texts and numbers are JSON")
}
