//! Converts verdicts, and changes to opt-outs, exemptions and the catalog, into the stored form of audit records
//! ([`dnc_proof::facts`]). Also converts the times in records.
//!
//! Event and detail names are stored, so they keep older terms: `ground` is an exemption's basis, `holds` are
//! subscriptions, `duty` is a node's mode, `edition` is a resource version, and `words_erased` is the erasure of an
//! entry's personal details.

pub mod policy;

use dnc_clock::format_rfc3339;
use dnc_core::base::ids::{RegistryId, TenantId, VersionId};
use dnc_core::catalog::audit::{Actor, TenantAuditPolicy};
use dnc_core::catalog::rollout::RolloutStage;
use dnc_core::catalog::tenant::{ListTerms, SettingsPatch, Subscriptions};
use dnc_core::catalog::webhook::{Direction, Webhook};
use dnc_core::catalog::{Catalog, Change, ReplacementState, RestoreKind};
use dnc_core::hex;
use dnc_core::number::area::AreaSet;
use dnc_core::optouts::suppression::{Removal, Scope};
use dnc_core::policy::Relationship;
use dnc_core::registry::{Coverage, RegistryKind, Settings, SubscriptionAccount, SyncRecord};
use dnc_core::shard::journal::JournalEvent;
use dnc_core::verdict::Verdict;
use dnc_proof::entry::{CLUSTER, Gap};
use dnc_proof::facts::{RecordContext, RecordEvidence, RecordOutcome};
use dnc_proto::v1;
use dnc_read::evaluation::SharedEvaluation;
use dnc_remote::Location;
use jiff::Timestamp;
use jiff::civil::Date;

use crate::Error;

/// The names of the events that reports look for.
pub const OPT_OUT_ADDED: &str = "opt_out_added";
pub const OPT_OUT_REMOVED: &str = "opt_out_removed";
pub const EXEMPTION_GRANTED: &str = "exemption_granted";
pub const EXEMPTION_ENDED: &str = "exemption_ended";
pub const CONSENT_REFUSED: &str = "consent_refused";
/// A detail of that event: the person asked not to be called.
pub const DO_NOT_CALL: &str = "do_not_call";
pub const REFUSAL_UNDONE: &str = "refusal_undone";
pub const REASSIGNED_ANSWER: &str = "reassigned_answer";
pub const VERSION_ACTIVATED: &str = "version_activated";
pub const SYNC_ENDED: &str = "sync_ended";
pub const GAP: &str = "gap";
pub const ROUTER_RESUMED: &str = "router_resumed";
/// The detail of a CLEAR check that gives the earliest expiry of the lists and exemptions that it relied on. Release
/// 0.2 did not record it.
pub const VALID_UNTIL: &str = "valid_until";
/// The detail that lists the fields of 16 CFR 310.5 that a record lacks, or says `none`. Release 0.2 did not record it.
pub const MISSING_FIELDS: &str = "missing_fields";
/// Set if an opt-out names a brand or campaign that its tenant had not declared, and so applied to all calls.
pub const UNDECLARED_SCOPE: &str = "scope_undeclared";
/// Set if an opt-out was removed by an undo.
pub const UNDONE: &str = "undone";

/// Formats the value of [`MISSING_FIELDS`].
pub fn missing_fields(names: impl IntoIterator<Item = impl ToString>) -> String {
    Some(comma_list(names)).filter(|names| !names.is_empty()).unwrap_or_else(|| "none".into())
}

/// Returns the archive directory for a tenant's records, or for cluster-wide records if `tenant` is `None`.
pub fn archive_dir(catalog: &Catalog, tenant: Option<TenantId>) -> Result<String, Error> {
    match tenant {
        Some(id) => catalog.tenants.get(&id).map(|tenant| tenant.name.clone()).ok_or(Error::NotReady),
        None => Ok(CLUSTER.into()),
    }
}

/// Converts Unix milliseconds to a timestamp, saturating at the maximum.
pub fn timestamp(ms: u64) -> Timestamp {
    i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

/// Converts a timestamp to Unix milliseconds. Returns 0 for times before 1970.
pub fn millis(at: Timestamp) -> u64 {
    u64::try_from(at.as_millisecond()).unwrap_or(0)
}

/// Parses a record's detail as a time in Unix milliseconds. Returns `None` if it is missing or invalid.
pub fn detail_ms(outcome: &RecordOutcome, detail: &str) -> Option<u64> {
    outcome.detail(detail).parse().ok().map(millis)
}

/// Returns the UTC date of a time in Unix milliseconds.
pub fn utc_date(ms: u64) -> Date {
    jiff::tz::Offset::UTC.to_datetime(timestamp(ms)).date()
}

/// Returns the start of a UTC day in Unix milliseconds.
pub fn midnight_ms(day: Date) -> u64 {
    jiff::tz::Offset::UTC.to_timestamp(day.into()).map_or(if day.year() < 0 { 0 } else { u64::MAX }, millis)
}

/// Returns a record context with the API key and router that made a change.
pub fn actor_context(actor: &Actor) -> RecordContext {
    RecordContext { key: actor.key.clone(), router: actor.router.clone(), ..RecordContext::default() }
}

/// Describes a check's verdict and evidence.
pub fn check_outcome(shared: &SharedEvaluation) -> RecordOutcome {
    let (evaluation, proto) = (shared.evaluation(), shared.to_proto());
    let evidence = |proto: v1::Evidence| {
        let v1::Evidence {
            registry,
            listed,
            version,
            list_date,
            file,
            file_sha256,
            suppression_id,
            rule_id,
            // The `rule_added` record already has the description.
            rule: _,
            lifted: overridden,
        } = proto;
        RecordEvidence { registry, listed, version, list_date, file, file_sha256, suppression_id, rule_id, overridden }
    };
    let exemption = proto.exemption.unwrap_or_default();
    let outcome = RecordOutcome {
        verdict: evaluation.verdict.to_string(),
        cause: if let Verdict::Unknown(cause) = evaluation.verdict { cause.as_str().into() } else { String::new() },
        reasons: evaluation.reasons.iter().map(|reason| reason.as_str().into()).collect(),
        evidence: proto.evidence.into_iter().map(evidence).collect(),
        ..RecordOutcome::new("check")
    };
    let missing =
        comma_list(proto.missing.iter().map(|list| format!("{} {}", list.registry, list.fault).trim().to_owned()));
    let outcome = outcome.with("exemption_id", exemption.id).with("ground", exemption.ground).with("missing", missing);
    let outcome = evaluation.state_rules.iter().fold(outcome, policy::with_state_rules);
    let outcome = evaluation.attempts.as_deref().into_iter().fold(outcome, policy::with_attempts);
    outcome.with(VALID_UNTIL, or_empty(evaluation.valid_until_ms.map(format_rfc3339)))
}

/// Describes a change to an opt-out or an exemption.
pub fn event_outcome(event: &JournalEvent, tenant: TenantId, catalog: &Catalog) -> RecordOutcome {
    let removal_outcome = |name, removal: &Removal| {
        RecordOutcome::new(name).with("reason", &removal.reason).with("removed_by", &removal.removed_by)
    };
    match event {
        JournalEvent::Suppressed { registry, scope, origin, added_ms, requested_ms, expires_ms, added_by, missing } => {
            let is_undeclared = catalog.tenants.get(&tenant).is_some_and(|tenant| !tenant.options.recognizes(scope));
            let scope = match scope {
                Scope::Tenant => "tenant".to_owned(),
                Scope::Brand(name) => format!("brand {name}"),
                Scope::Campaign(name) => format!("campaign {name}"),
            };
            let outcome = RecordOutcome::new(OPT_OUT_ADDED)
                .with("registry", registry_name(catalog, *registry))
                .with("scope", scope)
                .with(UNDECLARED_SCOPE, or_empty(is_undeclared.then_some(true)))
                .with("origin", origin.as_str())
                .with("added_at", format_rfc3339(*added_ms))
                .with("expires_at", or_empty(expires_ms.map(format_rfc3339)))
                .with("added_by", added_by)
                .with(MISSING_FIELDS, or_empty(missing.as_ref().map(missing_fields)));
            requested_ms.iter().fold(outcome, |outcome, ms| outcome.with("requested_at", format_rfc3339(*ms)))
        }
        JournalEvent::Unsuppressed(removal) => {
            removal_outcome(OPT_OUT_REMOVED, removal).with(UNDONE, or_empty(removal.is_undone().then_some(true)))
        }
        JournalEvent::Verified => RecordOutcome::new("opt_out_verified"),
        JournalEvent::Granted { exemption, granted_by, proof_sha256, missing } => RecordOutcome::new(EXEMPTION_GRANTED)
            .with(MISSING_FIELDS, or_empty(missing.as_ref().map(missing_fields)))
            .with("ground", exemption.basis.as_str())
            .with("since", exemption.since)
            .with("limited_to_brand", exemption.brand())
            .with("limited_to_purpose", or_empty(exemption.is_informational().then_some("informational")))
            .with("open_contract", or_empty((exemption.relationship() == Some(Relationship::Contract)).then_some(true)))
            .with("expires_at", or_empty(exemption.expires_ms.map(format_rfc3339)))
            .with("granted_by", granted_by)
            .with("proof_sha256", proof_sha256),
        JournalEvent::ExemptionEnded(removal) => removal_outcome(EXEMPTION_ENDED, removal),
        JournalEvent::Refused { date, brand, is_do_not_call, recorded_by, renewed_ms } => {
            RecordOutcome::new(CONSENT_REFUSED)
                .with(DO_NOT_CALL, or_empty(is_do_not_call.then_some(true)))
                .with("since", date)
                .with("limited_to_brand", brand)
                .with("added_by", recorded_by)
                .with("renewed_at", or_empty(renewed_ms.map(format_rfc3339)))
        }
        JournalEvent::RefusalUndone(removal) => removal_outcome(REFUSAL_UNDONE, removal),
        JournalEvent::Answer { answer, source, author } => RecordOutcome::new(REASSIGNED_ANSWER)
            .with("answer", answer.kind.as_str())
            .with("since", answer.since)
            .with("answered_on", answer.answered_on)
            .with("import_id", or_empty(answer.import))
            .with(UNDONE, or_empty(answer.is_undone.then_some(true)))
            .with("source", source)
            .with("added_by", author),
        JournalEvent::Erased => RecordOutcome::new("words_erased"),
    }
}

/// Describes a catalog change. Never includes the digest of an API key or a provider's key.
pub fn change_outcome(change: &Change, catalog: &Catalog) -> RecordOutcome {
    let outcome = RecordOutcome::new;
    let registry_outcome =
        |event, registry: &RegistryId| outcome(event).with("registry", registry_name(catalog, *registry));
    match change {
        Change::CreateRegistry(new) => with_settings(
            outcome("registry_created").with("registry", &new.name).with("type", new.kind.as_str()),
            &new.settings,
        ),
        Change::UpdateRegistry { registry, settings, .. } => {
            with_settings(registry_outcome("registry_updated", registry), settings)
        }
        Change::RetireRegistry { registry } => registry_outcome("registry_retired", registry),
        Change::Activate { registry, version, from, .. } => {
            let activated = with_subscription(
                registry_outcome(VERSION_ACTIVATED, registry).with("version", version),
                catalog,
                *registry,
            );
            with_content(activated.with("replaces", or_empty(*from)), catalog, *registry, *version)
        }
        Change::EndSync { registry, record, .. } => with_sync(registry_outcome(SYNC_ENDED, registry), record),
        Change::CreateTenant { name, terms } => {
            with_terms(outcome("tenant_created").with("tenant", name), terms, catalog)
        }
        Change::UpdateTenant { terms, .. } => with_terms(outcome("tenant_updated"), terms, catalog),
        Change::SetAuditPolicy { policy, .. } => with_audit_policy(outcome("audit_policy_set"), policy),
        Change::SetRollout { registry, stage, .. } => registry_outcome("rollout_set", registry)
            .with("stage", stage.map_or(RolloutStage::ENFORCE.into(), |stage| stage.to_string())),
        Change::PatchTenant(patch) => patch_outcome(patch, catalog),
        Change::SetLayout { name, layout, .. } => {
            outcome(if layout.is_some() { "layout_saved" } else { "layout_deleted" }).with("layout", name)
        }
        Change::SetWebhook { name, webhook, .. } => with_webhook(outcome("webhook_set").with("webhook", name), webhook),
        Change::RemoveWebhook { name, .. } => outcome("webhook_removed").with("webhook", name),
        Change::ObserveClock { now_ms, .. } => outcome("clock_confirmed").with("time", format_rfc3339(*now_ms)),
        Change::CloseAudit => outcome("audit_closed"),
        Change::AddRule(rule) => outcome("rule_added")
            .with("rule_id", rule.id)
            .with("type", rule.pattern.kind())
            .with("pattern", &rule.pattern)
            .with("description", &rule.description)
            .with("author", &rule.author),
        Change::RemoveRule { rule } => outcome("rule_removed").with("rule_id", rule),
        Change::CreateKey(key) => outcome("key_created").with("api_key", key.principal()).with("role", key.role),
        Change::RotateKey { key, expires_ms, successor } => outcome("key_rotated")
            .with("api_key", successor.principal())
            .with("replaces", key)
            .with("ends_at", format_rfc3339(*expires_ms)),
        Change::PutUser { user, event } => outcome(event.as_str())
            .with("user", &user.name)
            .with("role", user.role)
            .with("cluster_wide", user.tenant.is_none()),
        Change::SetAlerts { .. } => outcome("alerts_set"),
        Change::RevokeKey { key, .. } => outcome("key_revoked").with("api_key", key),
        Change::RegisterNode { addresses, .. } => outcome("node_joined").with("address", &addresses.service),
        Change::Announce { node, addresses, release, .. } => {
            outcome("node_changed").with("node", node).with("address", &addresses.service).with("release", release)
        }
        Change::SetNodeMode { node, mode } => {
            outcome("node_duty_set").with("node", node).with("duty", format!("{mode:?}").to_lowercase())
        }
        Change::RetireNode { node } => outcome("node_retired").with("node", node),
        Change::ReportCorruption { .. } => outcome("node_damaged"),
        Change::GrantRepair { node } => outcome("node_repair_granted").with("node", node),
        Change::RecordNodeRepair { .. } => outcome("node_repaired"),
        Change::AdoptPlan { id, info, moves } => {
            outcome("plan_adopted").with("plan", id).with("why", &info.reason).with("moves", moves.len())
        }
        Change::CancelPlan { id } => outcome("plan_cancelled").with("plan", id),
        Change::FinishMove { step, .. } => {
            outcome("replica_moved").with("shard", step.shard).with("from", step.from).with("to", step.to)
        }
        Change::DropMove { step, .. } => outcome("move_dropped").with("shard", step.shard),
        Change::Recover { reason, lost, shards, .. } => outcome("shards_recovered")
            .with("why", reason)
            .with("lost_nodes", comma_list(lost))
            .with("shards", comma_list(shards.iter().map(|survivor| survivor.shard))),
        Change::BeginRestore { backup } => outcome("restore_begun").with("backup", backup),
        Change::FinishRestore(restored) => outcome("restore_finished").with("backup", restored.backup_id()),
        Change::ConfirmRestore => outcome("restore_confirmed"),
        Change::ReopenRestore => outcome("restore_reopened"),
        Change::AwaitRestore { cluster, .. } => outcome("restore_awaited").with("cluster", format!("{cluster:032x}")),
        Change::StartFresh => outcome("started_fresh"),
        Change::SetRestoreKind { cluster, kind } => {
            let event = if *kind == RestoreKind::Copy { "restored_as_copy" } else { "cluster_replaced" };
            outcome(event).with("cluster", format!("{cluster:032x}"))
        }
        Change::ExtendRestore { .. } => outcome("change_log_restored"),
        Change::TakeOver => outcome("took_over"),
        Change::SetSuccessor { cluster, replacement } => outcome(match replacement.state {
            ReplacementState::Contested => "replacement_contested",
            ReplacementState::Stopped => "stopped_as_replaced",
            ReplacementState::Lifted => "replacement_lifted",
        })
        .with("successor", format!("{cluster:032x}")),
        Change::SetBackupKey { key } => outcome("backup_key_set").with("backup_key", key),
        Change::RecordReplay { complete_through_ms, .. } => {
            outcome("recovery_replayed").with("complete_through", format_rfc3339(*complete_through_ms))
        }
        Change::ConfirmRecovery { recovery } => outcome("recovery_confirmed").with("recovery", recovery),
        Change::RestoreKeys { keys, .. } => {
            outcome("keys_restored").with("api_keys", comma_list(keys.iter().map(|key| key.id)))
        }
        Change::RaiseLevel { to } => outcome("level_raised").with("level", to),
        Change::HoldLevel { cap } => outcome("level_held").with("level", or_empty(*cap)),
        // These changes happen before any log is open, or are not recorded.
        Change::Bootstrap(_)
        | Change::PlaceShards(_)
        | Change::Read
        | Change::BeginVersion { .. }
        | Change::BeginRootVersion { .. }
        | Change::SealVersion { .. }
        | Change::Preload { .. }
        | Change::Discard { .. }
        | Change::RemoveDiscarded { .. }
        | Change::ClaimSync { .. }
        | Change::ScheduleSync { .. }
        | Change::RestorePart { .. }
        | Change::RecordExpiryNotice { .. }
        | Change::Audited { .. }
        | Change::OpenAudit { .. }
        | Change::AwaitArchive { .. }
        | Change::TrimArchived { .. } => outcome("cluster_changed"),
    }
}

/// Converts a gap to its API form.
pub fn gap_to_proto(gap: &Gap) -> v1::AuditGap {
    v1::AuditGap {
        cause: gap.cause.as_str().into(),
        router: gap.router.clone(),
        from: gap.from.to_string(),
        until: gap.until.map(|until| until.to_string()),
        records: gap.records,
        message: gap.to_string(),
    }
}

fn with_settings(outcome: RecordOutcome, settings: &Settings) -> RecordOutcome {
    let source = settings.fetch.as_ref().and_then(|fetch| Location::parse(&fetch.url).ok());
    outcome
        .with("enabled", settings.enabled)
        .with("jurisdiction", &settings.jurisdiction)
        .with("max_age_days", settings.max_age_days)
        .with("months_after_purchase", settings.exemption_months.purchase)
        .with("months_after_inquiry", settings.exemption_months.inquiry)
        .with("source", or_empty(source))
        .with("schedule", or_empty(settings.schedule.as_ref().map(|schedule| &schedule.cron)))
        .with("waivers", if settings.waivers.is_empty() { String::new() } else { json(&settings.waivers) })
}

/// Adds the account under which a registry's lists are obtained. 16 CFR 310.5 requires it for the National DNC
/// Registry.
fn with_subscription(outcome: RecordOutcome, catalog: &Catalog, registry: RegistryId) -> RecordOutcome {
    let Some(registry) = catalog.registries.get(&registry) else { return outcome };
    let SubscriptionAccount { account, accessed_by, campaign } = &registry.settings.subscription;
    let fields = [("subscription_account", account), ("accessed_by", accessed_by), ("campaign", campaign)];
    let missing = fields.iter().filter(|(_, text)| text.is_empty()).map(|(name, _)| name);
    let missing = (registry.kind == RegistryKind::Federal).then(|| missing_fields(missing));
    fields
        .iter()
        .fold(outcome, |outcome, (name, text)| outcome.with(name, text))
        .with(MISSING_FIELDS, or_empty(missing))
}

/// Adds a version's size, coverage and source files, if the version is still in the catalog.
fn with_content(outcome: RecordOutcome, catalog: &Catalog, registry: RegistryId, version: VersionId) -> RecordOutcome {
    let Some(content) = catalog.registries.get(&registry).and_then(|entry| entry.versions.get(&version)?.content())
    else {
        return outcome;
    };
    let (covers, sources) = match &content.coverage {
        Coverage::Everywhere(source) => ("everywhere".into(), vec![source]),
        Coverage::Areas(areas) => (comma_list(areas.keys()), areas.values().collect()),
    };
    let files = sources.iter().map(|source| format!("{} {} {}", source.list_date, hex(&source.sha256), source.file));
    let files: std::collections::BTreeSet<String> = files.collect();
    outcome.with("numbers", content.numbers).with("covers", covers).with("files", comma_list(files))
}

fn with_sync(outcome: RecordOutcome, record: &SyncRecord) -> RecordOutcome {
    outcome
        .with("trigger", record.trigger.as_str())
        .with("started_at", format_rfc3339(record.started_ms))
        .with("completed_at", format_rfc3339(record.completed_ms))
        .with("status", record.outcome.as_str())
        .with("added", record.added)
        .with("removed", record.removed)
        .with("unchanged", record.unchanged)
        .with("version", or_empty(record.version))
        .with("message", &record.message)
}

/// A patch of one setting that existed before feature level 5 has the same record as it had then.
fn patch_outcome(patch: &SettingsPatch, catalog: &Catalog) -> RecordOutcome {
    let name =
        |id: &RegistryId| catalog.registries.get(id).map_or_else(|| id.to_string(), |registry| registry.name.clone());
    let stage = |stage: &Option<RolloutStage>| stage.map_or(RolloutStage::ENFORCE.into(), |stage| stage.to_string());
    let mut outcome = RecordOutcome::new(match patch.to_legacy_change() {
        Some(Change::SetRollout { registry, stage: value, .. }) => {
            return RecordOutcome::new("rollout_set").with("registry", name(&registry)).with("stage", stage(&value));
        }
        Some(Change::SetAuditPolicy { .. }) => "audit_policy_set",
        _ => "tenant_updated",
    });
    outcome = patch.terms.iter().fold(outcome, |outcome, value| with_terms(outcome, value, catalog));
    outcome = patch.audit.iter().fold(outcome, with_audit_policy);
    let list = |items: Vec<String>| items.join(", ");
    outcome = outcome.with(
        "rollout",
        list(patch.rollout.iter().map(|(id, value)| format!("{}={}", name(id), stage(value))).collect()),
    );
    outcome = patch.suspension.iter().fold(outcome, |outcome, reason| outcome.with("suspended", reason));
    let Some(options) = &patch.options else { return outcome };
    let sources = options.exemption_sources.iter();
    let sources = sources.map(|(name, source)| format!("{name}={}d from {}", source.max_age_days, source.imported_on));
    policy::with_settings(outcome, options)
        .with("declines", list(options.declines.iter().map(name).collect()))
        .with("brands", list(options.brands.spellings().cloned().collect()))
        .with("campaigns", list(options.campaigns.spellings().cloned().collect()))
        .with("opt_outs_across_campaigns", options.opt_outs_across_campaigns)
        .with("exemption_sources", list(sources.collect()))
        .with("suspended", options.suspended.as_deref().unwrap_or_default())
        .with("company_name", &options.company_name)
        .with("require_tenant", options.require_tenant)
}

fn with_terms(outcome: RecordOutcome, terms: &ListTerms, catalog: &Catalog) -> RecordOutcome {
    let describe = |(registry, areas): (&RegistryId, &AreaSet)| match areas {
        AreaSet::All => registry_name(catalog, *registry),
        AreaSet::Only(areas) => format!("{} ({})", registry_name(catalog, *registry), comma_list(areas)),
    };
    let subscriptions = match &terms.subscriptions {
        Subscriptions::Everything => "everything".into(),
        Subscriptions::Only(registries) => comma_list(registries.iter().map(describe)),
    };
    let requires = comma_list(terms.requires.registries.iter().map(describe));
    outcome.with("holds", subscriptions).with("requires_federal", terms.requires.federal).with("requires", requires)
}

/// Records only the origin of a URL, because its path may contain a secret.
fn with_webhook(outcome: RecordOutcome, webhook: &Webhook) -> RecordOutcome {
    let outcome = outcome.with("edition", webhook.edition);
    match &webhook.direction {
        Direction::Outbound(outbound) => outcome
            .with(
                "target",
                or_empty(reqwest::Url::parse(&outbound.url).ok().map(|url| url.origin().ascii_serialization())),
            )
            .with("event_types", comma_list(&outbound.filter.event_types))
            .with("paused", or_empty(outbound.paused.as_ref()))
            .with("last_skipped_event", or_empty(outbound.options.skipped.last()))
            .with(
                "parked_skipped_at",
                or_empty(Some(outbound.options.skip_parked_ms).filter(|ms| *ms > 0).map(format_rfc3339)),
            ),
        Direction::Inbound(inbound) => {
            let outcome = inbound.options.generic.iter().fold(outcome, |outcome, sender| {
                let condition = format!("{}={}", sender.condition_path, sender.condition_values.join(","));
                outcome.with("number_paths", sender.number_paths.join(",")).with("condition", condition)
            });
            outcome.with("provider", inbound.provider.as_str()).with("scope", &inbound.scope).with(
                "forwards_to",
                or_empty(
                    reqwest::Url::parse(&inbound.options.forward_url)
                        .ok()
                        .map(|url| url.origin().ascii_serialization()),
                ),
            )
        }
    }
}

fn with_audit_policy(outcome: RecordOutcome, policy: &TenantAuditPolicy) -> RecordOutcome {
    outcome
        .with("recording", policy.recording.as_str())
        .with("keep_checks_days", policy.keep_checks)
        .with("keep_changes_days", policy.keep_changes)
        .with("keep_calls_days", policy.keep_calls)
        .with("hold", or_empty(policy.hold.as_ref()))
}

fn registry_name(catalog: &Catalog, registry: RegistryId) -> String {
    catalog.registries.get(&registry).map_or_else(|| registry.to_string(), |entry| entry.name.clone())
}

fn or_empty(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

pub fn comma_list(values: impl IntoIterator<Item = impl ToString>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(", ")
}

/// Serializes a value as compact JSON.
pub fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always serialize")
}
