//! What each command does to the state. Deterministic: the same commands in the same order do the
//! same on every replica; nothing here looks at a clock or at what only this replica knows.
//!
//! A command that asks for what cannot be is refused, and then it changes nothing. An error is for
//! what must not be, damage or a bug, and stops the replica.

mod bulk;
mod claims;
mod counters;
mod erase;
mod exemptions;
mod exemptions_many;
mod opt_outs;
mod prune;
mod restore;
mod routers;
mod suppressions;
mod sweep;

use std::sync::atomic::Ordering;

use dnc_consensus::{MachineError, Transition};
use dnc_core::command::{MAX_RUN_BYTES, ShardCommand, ShardRefusal, ShardReply};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_meta_client::heavily;
use dnc_planted::Bug;

pub(super) use self::opt_outs::unsettled;
use super::draft::Draft;
use super::requests::{Answered, Outcome, Seen, Subject};
use super::{Shard, ShardError, keys, records};
use crate::background::in_background;

// A block and its key are far below what the store takes for a pair, and so is whatever a run holds.
const _: () = assert!(MAX_RUN_BYTES < dnc_consensus::COMMAND_BYTES_MAX);

/// What a command comes to: a reply, or why it was refused.
type Done = Result<ShardReply, Stop>;

/// By whose rules a command is carried out: those of the release that wrote it. A replica that does so after an upgrade
/// comes to the state of those that did it before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Release 0.1: opt-outs end no exemptions.
    Level0,
    /// Release 0.2: request ids are shared by all tenants.
    Level4,
    /// See [`ShardCommand::Level5`].
    Level5,
}

/// Why a command was not carried out.
enum Stop {
    /// It asks for what cannot be.
    Refused(ShardRefusal),
    /// Something is broken.
    Broken(MachineError),
}

impl Shard {
    /// Carries a committed command out.
    pub(super) fn execute(
        &self,
        command: ShardCommand,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Result<ShardReply, MachineError> {
        let rules = if matches!(command, ShardCommand::Level5(_)) { Rules::Level5 } else { rules };
        let (by, command) = command.bare();
        self.feeds_may_grow.fetch_or(by.is_some() || matches!(command, ShardCommand::Publish(_)), Ordering::Relaxed);
        *self.attribution.lock() = (by, rules);
        match self.try_to_execute(command, rules, tx) {
            Ok(reply) => Ok(reply),
            Err(Stop::Refused(why)) => Ok(ShardReply::Refused(why)),
            Err(Stop::Broken(error)) => Err(error),
        }
    }

    fn try_to_execute(&self, command: ShardCommand, rules: Rules, tx: &mut Transition<'_>) -> Done {
        match command {
            ShardCommand::Suppress(addition) => self.suppress(addition, rules, tx),
            ShardCommand::SuppressMany { request, additions } => {
                in_background(|| self.suppress_many(request, additions, rules, tx))
            }
            ShardCommand::Release { request, number, registry, tenant, entries, removal } => {
                self.release(request, (number, registry, tenant), &entries, removal, rules, tx)
            }
            ShardCommand::Verify { request, number, registry, tenant, verified_ms } => {
                self.verify(request, (number, registry, tenant), verified_ms, rules, tx)
            }
            ShardCommand::Grant { number, exemption, force } => self.grant(number, exemption, force, rules, tx),
            ShardCommand::Revoke { request, number, tenant, exemptions, removal } => {
                self.revoke(request, (number, tenant), &exemptions, &removal, rules, tx)
            }
            ShardCommand::GrantMany { grants, restore_withdrawn } => {
                let keeps_withdrawals = rules >= Rules::Level5 && !restore_withdrawn;
                in_background(|| self.grant_many(grants, keeps_withdrawals, tx))
            }
            ShardCommand::RevokeMany { tenant, exemptions, removal } => {
                in_background(|| self.revoke_many(tenant, &exemptions, &removal, tx))
            }
            ShardCommand::Sweep { now_ms, limit } => heavily(|| self.sweep(now_ms, limit, rules, tx)),
            ShardCommand::Count { request, tenant, day, counts } => self.count(request, tenant, day, &counts, tx),
            ShardCommand::Stage { registry, version, ancestry, run } => {
                heavily(|| self.stage((registry, version), ancestry, run, tx))
            }
            ShardCommand::Amend { registry, version, ancestry, edits } => {
                heavily(|| self.amend((registry, version), ancestry, edits, tx))
            }
            ShardCommand::Seal { registry, version, ancestry } => {
                heavily(|| self.seal((registry, version), ancestry, tx))
            }
            ShardCommand::Drop { registry, version } => heavily(|| self.drop_version((registry, version), tx)),
            ShardCommand::Prune { registry, keep, from, limit } => {
                heavily(|| self.prune(registry, &keep, from, limit, tx))
            }
            ShardCommand::Barrier { revision } => barrier(revision, tx),
            ShardCommand::Claim { request, content } => self.claim(request, content, tx),
            ShardCommand::Unclaim { request } => self.unclaim(request, tx),
            ShardCommand::Restore { records } => heavily(|| self.restore(records, rules, tx)),
            ShardCommand::Erase { number, tenant, dry_run } => self.erase(number, tenant, dry_run, tx),
            ShardCommand::Attributed { .. } | ShardCommand::Level5(_) => unreachable!("the command is bare"),
            ShardCommand::Record { batch, room } => routers::record(batch, room, tx),
            ShardCommand::Trim { through } => routers::trim(through, tx),
            ShardCommand::SetCell(name, cell) => routers::set_cell(name, &cell, tx),
            ShardCommand::Publish(entry) => routers::publish(&entry, self.shards, tx),
        }
    }

    fn refuse_foreign(&self, number: PhoneNumber) -> Result<(), ShardRefusal> {
        if self.owns(number) { Ok(()) } else { Err(ShardRefusal::WrongShard) }
    }

    /// Begins the changes of a command to suppressions and exemptions.
    fn draft<'d, 't>(&self, tx: &'d mut Transition<'t>) -> Draft<'d, 't> {
        Draft::new(tx, self.attribution.lock().clone(), self.shards)
    }

    /// Makes the changes of a command to suppressions and exemptions visible.
    fn commit(&self, draft: Draft<'_, '_>) -> Result<(), Stop> {
        let loaded = self.loaded()?;
        draft.commit(&loaded)?;
        loaded.grow(self.id.0);
        Ok(())
    }

    /// The id under which a tenant's request is remembered, and its outcome if it was applied before.
    fn recall(
        &self,
        tenant: TenantId,
        request: RequestId,
        subject: Subject,
        rules: Rules,
    ) -> Result<(RequestId, Option<Outcome>), ShardRefusal> {
        let requests = self.requests.lock();
        let shared = requests.look(request, subject);
        // The first attempt may have been made before level 5. A subject includes its tenant, so a match is the tenant's own.
        if rules < Rules::Level5 || matches!(shared, Seen::Before(_)) {
            return Ok((request, repeated(shared)?));
        }
        let own = request.within(&tenant.0.to_be_bytes());
        Ok((own, repeated(requests.look(own, subject))?))
    }

    /// Remembers a request, in the same write as what it changes.
    fn remember(&self, answered: Answered, tx: &mut Transition<'_>) {
        let index = tx.at().index;
        tx.put(&keys::request(index), &dnc_core::codec::encode(&answered));
        if let Some(forgotten) = self.requests.lock().remember(index, answered) {
            tx.delete(&keys::request(forgotten));
        }
    }
}

fn barrier(revision: u64, tx: &mut Transition<'_>) -> Done {
    let known: u64 = records::read(tx.state(), &[keys::BARRIER])?.unwrap_or(0);
    if revision > known {
        tx.put(&[keys::BARRIER], &dnc_core::codec::encode(&revision));
        tx.commit()?;
    }
    Ok(ShardReply::Done)
}

/// Refuses a request whose id named another one; what came of it, if it was applied before.
fn repeated(seen: Seen) -> Result<Option<Outcome>, ShardRefusal> {
    match seen {
        _ if dnc_planted::is(Bug::ForgetRequests) => Ok(None),
        Seen::New => Ok(None),
        Seen::Before(outcome) => Ok(Some(outcome)),
        Seen::Other => Err(ShardRefusal::RequestReused),
    }
}

// === impl From for Stop ===

impl From<ShardRefusal> for Stop {
    fn from(why: ShardRefusal) -> Stop {
        Stop::Refused(why)
    }
}

impl From<MachineError> for Stop {
    fn from(error: MachineError) -> Stop {
        Stop::Broken(error)
    }
}

impl From<ShardError> for Stop {
    fn from(error: ShardError) -> Stop {
        Stop::Broken(error.into())
    }
}

impl From<dnc_consensus::StoreError> for Stop {
    fn from(error: dnc_consensus::StoreError) -> Stop {
        Stop::Broken(error.into())
    }
}
