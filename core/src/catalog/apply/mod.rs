//! How a change changes the catalog: a pure function of the two.

mod audit;
mod cluster;
mod events;
mod feature_level;
mod keys;
mod moves;
mod recoveries;
mod registries;
mod repairs;
mod restore;
mod rules;
mod syncs;
mod tenants;
mod versions;

use std::collections::BTreeMap;

use super::history::ViewParts;
use super::{Catalog, Change, Decision, Refusal};
use crate::codec::{self, CodecError};
use crate::ids::TenantId;
use crate::release::TENANT_ISOLATION;
use crate::share::{Claimant, Shortage, Usage};
use crate::tenant::SettingsPatch;

impl Catalog {
    /// Opens a command of the log and applies it. One that release 0.1 wrote is applied as it did that: it did not remember what
    /// versions covered that it gave up, and some voters may have applied the command then.
    pub fn apply_encoded(&mut self, command: &[u8]) -> Result<Decision, CodecError> {
        let change = codec::open(command)?;
        if !codec::is_codec3(command) {
            return Ok(self.apply(change));
        }
        let known: BTreeMap<_, _> = self.registries.iter().map(|(id, known)| (*id, known.given_up.clone())).collect();
        let decision = self.apply(change);
        for (id, registry) in &mut self.registries {
            registry.given_up = known.get(id).cloned().unwrap_or_default();
        }
        Ok(decision)
    }

    /// Applies one change. A refused one, or one that says what is the case already, leaves the revision as it is.
    pub fn apply(&mut self, change: Change) -> Decision {
        let (by, change) = change.bare();
        if self.level < TENANT_ISOLATION || !change.is_recorded() {
            return self.apply_recorded(by, change);
        }
        let (revision, tenant, at_ms) = (self.view_revision, self.tenant_of(&change), by.as_ref().map(|by| by.at_ms));
        let is_restore = matches!(change, Change::BeginRestore { .. } | Change::FinishRestore(_));
        let before = at_ms.filter(|_| !is_restore).map(|at_ms| (ViewParts::of(self), at_ms));
        let decision = self.apply_recorded(by, change);
        match before {
            _ if self.view_revision == revision => {}
            Some((before, at_ms)) => self.remember(&before, tenant, at_ms),
            None => self.history.restart(at_ms),
        }
        decision
    }

    fn apply_bare(&mut self, change: Change) -> Decision {
        let before = self.revision;
        if self.founding.is_none() && !matches!(change, Change::Found(_)) {
            return Decision::Refused(Refusal::NotFounded);
        }
        if !self.may_change(&change) {
            return Decision::Refused(Refusal::Restoring);
        }
        if self.is_kept_empty() && change.prevents_restore() {
            return Decision::Refused(Refusal::AwaitingRestore);
        }
        let decision = match change {
            Change::Found(founding) => self.found(founding),
            Change::RegisterNode { incarnation, addresses, zone, runs } => {
                self.register_node(incarnation, addresses, zone, runs)
            }
            Change::PlaceShards(map) => self.place_shards(map),
            Change::SetDuty { node, duty } => self.set_duty(node, duty),
            Change::RetireNode { node } => self.retire_node(node),
            Change::AdoptPlan { id, purpose, moves } => self.adopt_plan(id, purpose, moves),
            Change::FinishMove { plan, step, now_ms } => self.finish_move(plan, step, now_ms),
            Change::DropMove { plan, step, now_ms } => self.drop_move(plan, step, now_ms),
            Change::CancelPlan { id } => self.cancel_plan(id),
            Change::ReportDamage { incarnation } => self.report_damage(incarnation),
            Change::GrantRepair { node } => self.grant_repair(node),
            Change::Succeed { damaged, incarnation } => self.succeed(damaged, incarnation),
            Change::CreateRegistry(new) => self.create_registry(new),
            Change::UpdateRegistry { registry, edition, settings } => self.update_registry(registry, edition, settings),
            Change::RetireRegistry { registry } => self.retire_registry(registry),
            Change::BeginVersion { registry, load, now_ms } => self.begin_version(registry, load, now_ms),
            Change::SealVersion { registry, version, content } => self.seal_version(registry, version, content),
            Change::Activate { registry, version, from, now_ms } => self.activate(registry, version, from, now_ms),
            Change::Summon { registry, version } => self.summon(registry, version),
            Change::Discard { registry, version } => self.discard(registry, version),
            Change::Forget { registry, versions, holding } => self.forget(registry, &versions, &holding),
            Change::CreateTenant { name, terms } => self.create_tenant(name, terms),
            Change::UpdateTenant { tenant, edition, terms } => {
                self.patch_tenant(0, SettingsPatch { terms: Some(terms), ..SettingsPatch::new(tenant, Some(edition)) })
            }
            Change::AddRule(rule) => self.add_rule(rule),
            Change::RemoveRule { rule } => self.remove_rule(rule),
            Change::ClaimSync { registry, claim } => self.claim_sync(registry, claim),
            Change::EndSync { registry, record, next_ms } => self.end_sync(registry, record, next_ms),
            Change::ScheduleSync { registry, next_ms } => self.schedule_sync(registry, next_ms),
            Change::BeginRestore { backup } => self.begin_restore(backup),
            Change::RestorePart { backup, part } => self.restore_part(backup, part),
            Change::FinishRestore(restored) => self.finish_restore(restored),
            Change::ConfirmRestore => self.confirm_restore(),
            Change::AwaitRestore { cluster, clue } => self.await_restore(cluster, clue),
            Change::StartFresh => self.start_fresh(),
            Change::RestoreKeys { hmac_keys, keys } => self.restore_keys(hmac_keys, keys),
            Change::NoteExpiry { registry, notice } => self.note_expiry(registry, notice),
            Change::Read => self.done(),
            Change::Recover { id, why, lost, shards, now_ms } => self.recover(id, why, lost, shards, now_ms),
            Change::Announce { node, incarnation, addresses, zone, runs } => {
                self.announce(node, incarnation, addresses, zone, runs)
            }
            Change::RaiseLevel { to } => self.raise_level(to),
            Change::HoldLevel { at } => self.hold_level(at),
            Change::CreateKey(key) => self.create_key(key),
            Change::RotateKey { key, ends_ms, successor } => self.rotate_key(key, ends_ms, successor),
            Change::RevokeKey { key, now_ms } => self.revoke_key(key, now_ms),
            Change::Audited { .. } => unreachable!("the change is bare"),
            Change::OpenAudit { key } => self.open_audit(key),
            Change::CloseAudit => self.close_audit(),
            Change::Archived { through } => self.forget_archived(through),
            Change::SetAuditPolicy { tenant, edition, policy } => {
                let patch = SettingsPatch { audit: Some(policy), ..SettingsPatch::new(tenant, Some(edition)) };
                self.patch_tenant(crate::audit::LEVEL, patch)
            }
            Change::SetRollout { tenant, registry, stage } => {
                let patch = SettingsPatch { rollout: [(registry, stage)].into(), ..SettingsPatch::new(tenant, None) };
                self.patch_tenant(crate::feed::LEVEL, patch)
            }
            Change::PatchTenant(patch) => self.patch_tenant(TENANT_ISOLATION, *patch),
            Change::ObserveClock { now_ms, confirm } => self.observe_clock(now_ms, confirm),
            Change::SetWebhook { tenant, name, webhook } => self.set_webhook(tenant, name, *webhook),
            Change::RemoveWebhook { tenant, name } => self.remove_webhook(tenant, &name),
        };
        debug_assert!(self.revision == before || self.revision == before + 1);
        decision.unwrap_or_else(Decision::Refused)
    }

    /// Rejects one more entry for `owner` beyond the limit or the owner's share. `owners` has the owner of each existing entry.
    fn check_share(
        &self,
        what: &str,
        limit: usize,
        owner: Option<TenantId>,
        owners: impl Iterator<Item = Option<TenantId>>,
    ) -> Result<(), Refusal> {
        let (total, own) = owners.fold((0, 0), |(total, own), other| (total + 1, own + usize::from(other == owner)));
        // Only administrators create entries without an owner, so those have no share.
        let has_share = owner.is_some() && self.level >= TENANT_ISOLATION && self.tenants.len() > 1;
        let claimant = if has_share { Claimant::Tenant } else { Claimant::OnlyTenant };
        Usage { limit, total, own }.check(claimant, 1).map_err(|why| match why {
            Shortage::Limit => Refusal::Full(what.into()),
            Shortage::Share => Refusal::ShareUsed(what.into()),
        })
    }

    fn bump(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    /// Like `bump`, for a change that can change a verdict.
    fn bump_view(&mut self) -> u64 {
        self.view_revision = self.bump();
        self.revision
    }

    fn done(&self) -> Result<Decision, Refusal> {
        Ok(Decision::Done { revision: self.revision })
    }
}

/// A cluster of two shards, each three times, without nodes.
#[cfg(test)]
pub(super) fn founded() -> Catalog {
    let mut catalog = Catalog::default();
    catalog.apply(Change::Found(crate::catalog::Founding {
        cluster: 1,
        log_key: [0; 32],
        shards: 2,
        replication: 3,
        initial_nodes: 3,
    }));
    catalog
}
