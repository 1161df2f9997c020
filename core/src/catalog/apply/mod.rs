//! Applies changes to the catalog (the cluster metadata). The result is a pure function of the catalog and the change.
//!
//! The *view* is the part of the catalog that can affect a verdict. An `edition` is a resource version that detects
//! lost updates.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.
//!
//! An *incarnation* is the random ID of a data directory.

mod audit;
mod cluster;
mod events;
mod feature_level;
mod keys;
mod law;
mod layouts;
mod moves;
mod recoveries;
mod registries;
mod repairs;
mod restore;
mod rules;
mod succession;
mod syncs;
mod tenants;
mod versions;

use std::collections::BTreeMap;

use super::history::ViewParts;
use super::{Catalog, CatalogRejection, Change, Decision};
use crate::base::ids::TenantId;
use crate::base::release::{LEVEL_5, LEVEL_7};
use crate::base::share::{Requester, Shortage, Usage};
use crate::catalog::allowance::Resource;
use crate::catalog::tenant::SettingsPatch;
use crate::codec::{self, CodecError};

impl Catalog {
    /// Decodes a Raft log command and applies it.
    ///
    /// A command written by release 0.1 keeps that release's semantics, because some voters may have applied it while
    /// running 0.1: the coverage of discarded list versions is not recorded.
    pub fn apply_encoded(&mut self, command: &[u8]) -> Result<Decision, CodecError> {
        let change = codec::decode_stored(command)?;
        if !codec::is_codec3(command) {
            return Ok(self.apply(change));
        }
        let saved: BTreeMap<_, _> =
            self.registries.iter().map(|(id, registry)| (*id, registry.discarded_coverage.clone())).collect();
        let decision = self.apply(change);
        for (id, registry) in &mut self.registries {
            registry.discarded_coverage = saved.get(id).cloned().unwrap_or_default();
        }
        Ok(decision)
    }

    /// Applies one change. A rejected or no-op change does not increment the revision. From feature level 5, view
    /// changes are also tracked in the undo history.
    pub fn apply(&mut self, change: Change) -> Decision {
        let (actor, change) = change.into_parts();
        if self.level < LEVEL_5 || !change.is_audited() {
            return self.apply_and_record(actor, change);
        }
        let (revision, tenant, at_ms) =
            (self.view_revision, self.affected_tenant(&change), actor.as_ref().map(|actor| actor.at_ms));
        let is_restore = matches!(change, Change::BeginRestore { .. } | Change::FinishRestore(_));
        let before = at_ms.filter(|_| !is_restore).map(|at_ms| (ViewParts::from_catalog(self), at_ms));
        let decision = self.apply_and_record(actor, change);
        match before {
            _ if self.view_revision == revision => {}
            Some((before, at_ms)) => self.record_history_step(&before, tenant, at_ms),
            None => self.history.restart(at_ms),
        }
        decision
    }

    fn dispatch(&mut self, change: Change) -> Decision {
        let (before, entries) = (self.revision, self.entry_count());
        let adds_key = matches!(change, Change::CreateKey(_) | Change::RotateKey { .. });
        if self.bootstrap.is_none() && !matches!(change, Change::Bootstrap(_)) {
            return Decision::Rejected(CatalogRejection::NotBootstrapped);
        }
        if !self.may_change(&change) {
            return Decision::Rejected(CatalogRejection::Restoring);
        }
        if self.is_kept_empty() && change.prevents_restore() {
            return Decision::Rejected(CatalogRejection::AwaitingRestore);
        }
        let decision = match change {
            Change::Bootstrap(config) => self.apply_bootstrap(config),
            Change::RegisterNode { incarnation, addresses, zone, release } => {
                self.register_node(incarnation, addresses, zone, release)
            }
            Change::PlaceShards(map) => self.place_shards(map),
            Change::SetNodeMode { node, mode } => self.set_node_mode(node, mode),
            Change::RetireNode { node } => self.retire_node(node),
            Change::AdoptPlan { id, info, moves } => self.adopt_plan(id, info, moves),
            Change::FinishMove { plan, step, now_ms } => self.finish_move(plan, step, now_ms),
            Change::DropMove { plan, step, now_ms } => self.drop_move(plan, step, now_ms),
            Change::CancelPlan { id } => self.cancel_plan(id),
            Change::ReportCorruption { incarnation } => self.report_corruption(incarnation),
            Change::GrantRepair { node } => self.grant_repair(node),
            Change::RecordNodeRepair { old_incarnation, incarnation } => {
                self.record_node_repair(old_incarnation, incarnation)
            }
            Change::CreateRegistry(new) => self.create_registry(new),
            Change::UpdateRegistry { registry, edition, settings } => self.update_registry(registry, edition, settings),
            Change::RetireRegistry { registry } => self.retire_registry(registry),
            Change::BeginVersion { registry, import_id, now_ms } => {
                self.begin_version(registry, import_id, now_ms, /* is_root */ false)
            }
            Change::BeginRootVersion { registry, import_id, now_ms } => {
                self.begin_version(registry, import_id, now_ms, /* is_root */ true)
            }
            Change::SealVersion { registry, version, content } => self.seal_version(registry, version, content),
            Change::Activate { registry, version, from, now_ms } => self.activate(registry, version, from, now_ms),
            Change::Preload { registry, version } => self.preload(registry, version),
            Change::Discard { registry, version } => self.discard(registry, version),
            Change::RemoveDiscarded { registry, versions, still_stored } => {
                self.remove_discarded(registry, &versions, &still_stored)
            }
            Change::CreateTenant { name, terms } => self.create_tenant(name, terms, None),
            Change::CreateTenantWithModes { name, terms, modes } => self.create_tenant(name, terms, Some(modes)),
            Change::CloseTenant { tenant, now_ms } => self.close_tenant(tenant, now_ms),
            Change::DeleteUser { name, tenant } => self.delete_user(&name, tenant),
            Change::UpdateTenant { tenant, edition, terms } => {
                self.patch_tenant(0, SettingsPatch { terms: Some(terms), ..SettingsPatch::new(tenant, Some(edition)) })
            }
            Change::AddRule(rule) => self.add_rule(rule),
            Change::RemoveRule { rule } => self.remove_rule(rule),
            Change::LeaseSync { registry, lease } => self.lease_sync(registry, lease),
            Change::EndSync { registry, record, next_ms } => self.end_sync(registry, record, next_ms),
            Change::ScheduleSync { registry, next_ms } => self.schedule_sync(registry, next_ms),
            Change::BeginRestore { backup } => self.begin_restore(backup),
            Change::RestorePart { backup, part } => self.restore_part(backup, part),
            Change::FinishRestore(restored) => self.finish_restore(restored),
            Change::ConfirmRestore => self.confirm_restore(),
            Change::AwaitRestore { cluster, clue } => self.await_restore(cluster, clue),
            Change::StartFresh => self.start_fresh(),
            Change::SetRestoreKind { cluster, kind } => self.set_restore_kind(cluster, kind),
            Change::ExtendRestore { complete_through_ms, merged_changes } => {
                self.extend_restore(complete_through_ms, merged_changes)
            }
            Change::ReopenRestore => self.reopen_restore(),
            Change::TakeOver => self.take_over(),
            Change::AwaitArchive { owner } => self.await_archive(owner),
            Change::SetSuccessor { cluster, replacement } => self.set_successor(cluster, replacement),
            Change::SetBackupKey { key } => self.set_backup_key(key),
            Change::RecordReplay { recovery, complete_through_ms } => self.record_replay(recovery, complete_through_ms),
            Change::ConfirmRecovery { recovery } => self.confirm_recovery(recovery),
            Change::RestoreKeys { hmac_keys, keys } => self.restore_keys(hmac_keys, keys),
            Change::RecordExpiryNotice { registry, notice } => self.record_expiry_notice(registry, notice),
            Change::Read => self.success(),
            Change::Recover { id, reason, lost, shards, now_ms } => self.recover(id, reason, lost, shards, now_ms),
            Change::Announce { node, incarnation, addresses, zone, release } => {
                self.announce(node, incarnation, addresses, zone, release)
            }
            Change::RaiseLevel { to } => self.raise_level(to),
            Change::HoldLevel { cap } => self.hold_level(cap),
            Change::CreateKey(key) => self.create_key(key),
            Change::RotateKey { key, expires_ms, successor } => self.rotate_key(key, expires_ms, successor),
            Change::RevokeKey { key, now_ms } => self.revoke_key(key, now_ms),
            Change::Audited { .. } => unreachable!("the change was already unwrapped"),
            Change::OpenAudit { key } => self.open_audit(key),
            Change::CloseAudit => self.close_audit(),
            Change::TrimArchived { through } => self.trim_archived(through),
            Change::SetAuditPolicy { tenant, edition, policy } => {
                let patch = SettingsPatch { audit: Some(policy), ..SettingsPatch::new(tenant, Some(edition)) };
                self.patch_tenant(crate::catalog::audit::AUDIT_LEVEL, patch)
            }
            Change::SetRollout { tenant, registry, stage } => {
                let patch = SettingsPatch { rollout: [(registry, stage)].into(), ..SettingsPatch::new(tenant, None) };
                self.patch_tenant(crate::base::release::EVENTS_LEVEL, patch)
            }
            Change::PatchTenant(patch) => self.patch_tenant(LEVEL_5, *patch),
            Change::ObserveClock { now_ms, confirm } => self.observe_clock(now_ms, confirm),
            Change::AttestClock { now_ms, .. } => self.attest_clock(now_ms),
            Change::PutUser { user, event } => self.put_user(*user, event),
            Change::SetLaw { edition, table, is_undo } => self.set_law(edition, table, is_undo),
            Change::SetAlerts { settings } => self.set_alerts(settings),
            Change::SetLayout { tenant, name, layout } => self.set_layout(tenant, name, layout),
            Change::SetWebhook { tenant, name, webhook } => self.set_webhook(tenant, name, *webhook),
            Change::RemoveWebhook { tenant, name } => self.remove_webhook(tenant, &name),
        };
        debug_assert!(self.revision == before || self.revision == before + 1);
        if self.level >= LEVEL_7 && self.revision > before && self.entry_count() < entries + usize::from(adds_key) {
            self.removal_revision = self.revision;
        }
        decision.unwrap_or_else(Decision::Rejected)
    }

    fn tenant_limit(&self, resource: Resource, limit: usize) -> CatalogRejection {
        let resource = resource.as_str().into();
        if self.level >= LEVEL_7 {
            CatalogRejection::TenantLimit { resource, limit }
        } else {
            CatalogRejection::Full(resource)
        }
    }

    /// Checks that `owner` may add one more entry without exceeding `limit` or, from feature level 5, its fair share of
    /// that limit. `owners` yields the owner of each existing entry.
    fn check_share(
        &self,
        resource: &str,
        limit: usize,
        owner: Option<TenantId>,
        owners: impl Iterator<Item = Option<TenantId>>,
    ) -> Result<(), CatalogRejection> {
        let (total, own) = owners.fold((0, 0), |(total, own), other| (total + 1, own + usize::from(other == owner)));
        // Only administrators create entries without an owner, so those have no share.
        let has_share = owner.is_some() && self.level >= LEVEL_5 && self.tenants.len() > 1;
        let requester = if has_share { Requester::Tenant } else { Requester::OnlyTenant };
        Usage { limit, total, own }.check(requester, 1).map_err(|shortage| match shortage {
            Shortage::Limit => CatalogRejection::Full(resource.into()),
            Shortage::Share => CatalogRejection::QuotaExceeded(resource.into()),
        })
    }

    fn bump_revision(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    /// Like `bump_revision`, for a change that can affect a verdict.
    fn bump_view_revision(&mut self) -> u64 {
        self.view_revision = self.bump_revision();
        self.revision
    }

    fn success(&self) -> Result<Decision, CatalogRejection> {
        Ok(Decision::Done { revision: self.revision })
    }
}
