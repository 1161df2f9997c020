//! The records of catalog changes.

use dnc_clock::format_rfc3339;
use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::rollout::RolloutStage;
use dnc_core::catalog::{Catalog, Change, ReplacementState, RestoreKind};
use dnc_proof::facts::RecordOutcome;

use super::registry::{with_content, with_settings, with_subscription, with_sync};
use super::tenant::{describe_modes, patch_outcome, with_audit_policy, with_terms};
use super::webhook::with_webhook;
use super::{SYNC_ENDED, VERSION_ACTIVATED, comma_list, or_empty, registry_name};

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
        Change::CreateTenantWithModes { name, terms, modes } => {
            with_terms(outcome("tenant_created").with("tenant", name), terms, catalog)
                .with("modes", describe_modes(modes))
        }
        Change::CloseTenant { .. } => outcome("tenant_closed"),
        Change::DeleteUser { name, .. } => outcome("user_deleted").with("user", name),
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
        Change::AttestClock { now_ms, source } => {
            outcome("clock_attested").with("time", format_rfc3339(*now_ms)).with("source", source)
        }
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
        Change::SetLaw { table, is_undo, .. } => {
            let outcome = outcome(if *is_undo { "law_import_undone" } else { "law_imported" });
            match table {
                Some(table) => outcome.with("law_version", table.version()).with("law_table", table.text()),
                None => outcome.with("law_version", "built_in"),
            }
        }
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
        | Change::LeaseSync { .. }
        | Change::ScheduleSync { .. }
        | Change::RestorePart { .. }
        | Change::RecordExpiryNotice { .. }
        | Change::Audited { .. }
        | Change::OpenAudit { .. }
        | Change::AwaitArchive { .. }
        | Change::TrimArchived { .. } => outcome("cluster_changed"),
    }
}
