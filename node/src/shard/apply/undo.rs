//! Undoes an import or a single opt-out (`docs/contributing/adr/0041`). No record is deleted.
//!
//! An exemption is restored only if it is still `Restorable`, could be granted now, and was in every later replacement
//! of its source. An act that these checks could not see makes the exemption's end final when it arrives.

use std::collections::{BTreeSet, VecDeque};

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::RequestId;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::reassigned::{AnswerKind, AnswerLog};
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::optouts::undo::{Listing, Undo, UndoCounts, UndoState, UndoTarget, restored_id};
use dnc_core::shard::command::ShardReply;
use dnc_core::shard::journal::JournalEvent;

use super::edits::{self, Edit};
use super::erase::{active_suppressions, removed_suppressions};
use super::exemptions::all_exemptions;
use super::exemptions_many::{check_batch_size, reject_withdrawn};
use super::opt_outs::ConsumerOptOuts;
use super::reassigned::reject_former_owner;
use super::refusals::is_refusal_record;
use super::suppressions::{EntryQuota, try_increment};
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::keys::ExemptionKey;
use crate::shard::limits::{self, MAX_TENANT_ENTRIES};
use crate::shard::loaded::LoadedState;
use crate::shard::records::StoredExemption;
use crate::shard::{Shard, ShardError};

// These strings are stored and must be identical on all replicas. Never change them.
const REASON_PREFIX: &str = "undone: ";
const OMITTED_REASON: &str = "not restored: a later file of its source omitted it";

/// A retry follows within seconds, and each undo has one command in flight in a shard.
const MAX_RECENT_UNDOS: usize = 64;

/// The replies to the latest undo commands, by their hashes. A retry finds nothing left to undo, so it gets the first
/// reply. They are only in memory, and never affect the shard's state.
#[derive(Default)]
pub struct RecentUndos(VecDeque<(u128, ShardReply)>);

impl RecentUndos {
    fn first_reply(&mut self, undo: &Undo, reply: ShardReply) -> ShardReply {
        let hash = xxhash_rust::xxh3::xxh3_128(&dnc_core::codec::encode(undo));
        if let Some((_, first)) = self.0.iter().find(|(known, _)| *known == hash) {
            return first.clone();
        }
        self.0.truncate(MAX_RECENT_UNDOS - 1);
        self.0.push_front((hash, reply.clone()));
        reply
    }
}

/// Decides the changes of one undo command.
struct Planner<'a> {
    undo: &'a Undo,
    rules: ApplyRules,
    loaded: &'a LoadedState,
    /// The removal of an entry that is taken back. It has no request ID, which would make it a revocation.
    removal: Removal,
    edits: Vec<Edit>,
    counts: UndoCounts,
}

impl Shard {
    pub(super) fn undo(&self, undo: &Undo, rules: ApplyRules, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        let (reply, edits) = self.plan_undo(undo, rules)?;
        let mut writer = self.writer(tx);
        edits::write_all(edits, &mut writer)?;
        self.commit(writer)?;
        Ok(self.recent_undos.lock().first_reply(undo, reply))
    }

    pub(super) fn plan_undo(&self, undo: &Undo, rules: ApplyRules) -> Result<(ShardReply, Vec<Edit>), ApplyError> {
        let removal = Removal {
            request: None,
            reason: format!("{REASON_PREFIX}{}", undo.reason),
            removed_by: undo.author.clone(),
            removed_ms: undo.at_ms,
            undo: UndoState::Undone,
            opted_in_ms: None,
        };
        limits::check_removal(&removal)?;
        check_batch_size(undo.numbers.len())?;
        let loaded = &*self.loaded_state()?;
        let mut planner = Planner { undo, rules, loaded, removal, edits: Vec::new(), counts: UndoCounts::default() };
        for &number in &undo.numbers {
            self.require_owned(number)?;
            let mut existing = all_exemptions(loaded, (number, undo.tenant))?;
            let mut opt_outs = planner.take_back_opt_outs(number, &existing)?;
            let answers = planner.take_back_answers(number, !existing.is_empty())?;
            opt_outs
                .undone
                .extend(answers.0.iter().filter(|answer| answer.is_undone).filter_map(|answer| answer.import));
            opt_outs.answers = answers;
            let acts = if let UndoTarget::ExemptionImport(import) = undo.target {
                planner.take_back_grants(number, import, &mut existing);
                &BTreeSet::from([import])
            } else {
                // This includes earlier undos, whose exemptions stayed ended because of the opt-out that is undone now.
                &opt_outs.undone
            };
            planner.restore_exemptions(number, acts, &opt_outs, existing);
        }
        Ok((ShardReply::Undone(planner.counts), planner.edits))
    }
}

impl Planner<'_> {
    /// The act that this undo takes back, if it added or repeated the opt-out.
    fn act_of(&self, opt_out: &Suppression) -> Option<RequestId> {
        match self.undo.target {
            UndoTarget::OptOut(id) => (opt_out.id == id).then(|| opt_out.first_act()),
            UndoTarget::OptOutImport(import) => {
                (opt_out.import == Some(import) || opt_out.is_repeated_by(import)).then_some(import)
            }
            UndoTarget::ExemptionImport(_) | UndoTarget::AnswerImport(_) => None,
        }
    }

    /// Takes back the target's opt-outs of a number, and returns the number's opt-outs as they are afterward.
    fn take_back_opt_outs(
        &mut self,
        number: PhoneNumber,
        exemptions: &[StoredExemption],
    ) -> Result<ConsumerOptOuts, ShardError> {
        let (state, tenant) = (&self.loaded.state, self.undo.tenant);
        let active = active_suppressions(state, number, tenant)?.into_iter().map(|(key, entry)| (key, entry, None));
        let removed = removed_suppressions(state, number, tenant)?.into_iter();
        let (mut after, mut is_opted_out) = (ConsumerOptOuts::default(), false);
        for (key, opt_out, earlier) in active.chain(removed.map(|(key, (entry, removal))| (key, entry, Some(removal))))
        {
            let is_undone = earlier.as_ref().is_some_and(Removal::is_undone);
            let (stored, mut opt_out) = (opt_out.clone(), opt_out);
            let act = self.act_of(&opt_out).filter(|_| !is_undone);
            // A verification can stand for a repeated request, which has no entry of its own.
            if !act.is_some_and(|act| opt_out.undo_act(act)) || opt_out.verified_ms > opt_out.added_ms {
                self.counts.opt_outs_kept += u64::from(act.is_some());
                is_opted_out |= earlier.is_none();
                self.edits.extend((opt_out != stored).then(|| match earlier {
                    Some(removal) => Edit::PutRemoved(key, Box::new(opt_out.clone()), removal),
                    None => Edit::SetRepeats(key, Box::new([stored, opt_out.clone()])),
                }));
                after.add(opt_out, is_undone);
                continue;
            }
            let ends = exemptions.iter().filter_map(|(_, removal)| removal.as_ref());
            let final_ends = ends.filter(|end| end.request == Some(key.id) && end.undo.is_final());
            self.counts.exemptions_not_restored += final_ends.count() as u64;
            self.counts.opt_outs_undone += 1;
            after.undone.insert(key.id);
            let removal = Removal { request: Some(self.undo.target.id()), ..self.removal.clone() };
            self.edits.push(Edit::UndoOptOut { key, opt_out: Box::new(opt_out), earlier, removal });
        }
        self.counts.still_opted_out += u64::from(is_opted_out);
        Ok(after)
    }

    /// Takes back the target's answers about a number, and returns all as they are afterward.
    fn take_back_answers(&mut self, number: PhoneNumber, has_exemptions: bool) -> Result<AnswerLog, ShardError> {
        let Undo { tenant, target, ref author, .. } = *self.undo;
        let (mut log, mut undone) =
            (crate::shard::reassigned::answers(&self.loaded.state, tenant, number)?, Vec::new());
        for answer in
            log.0.iter_mut().filter(|it| !it.is_undone && it.import.map(UndoTarget::AnswerImport) == Some(target))
        {
            answer.is_undone = true;
            undone.push(*answer);
        }
        if !undone.is_empty() {
            self.counts.answers_undone += undone.len() as u64;
            undone.retain(|answer| has_exemptions || answer.kind != AnswerKind::Deactivated);
            let event = |answer| JournalEvent::Answer { answer, source: String::new(), author: author.clone() };
            self.edits.push(Edit::Answers(tenant, number, log.clone(), undone.into_iter().map(event).collect()));
        }
        Ok(log)
    }

    /// Ends the exemptions that `import` granted, and keeps any other undo from restoring them. Takes back its refusals.
    fn take_back_grants(&mut self, number: PhoneNumber, import: RequestId, existing: &mut [StoredExemption]) {
        for (exemption, removal) in existing.iter_mut().filter(|(exemption, _)| exemption.import == Some(import)) {
            match removal {
                None => {
                    self.counts.exemptions_undone += 1;
                    self.edits.push(Edit::End(number, exemption.clone(), removal.insert(self.removal.clone()).clone()));
                }
                Some(removal) if removal.undo.restorable_by().is_some() => {
                    removal.undo = UndoState::Final;
                    if is_refusal_record(exemption, removal) {
                        removal.undo = UndoState::Undone;
                        let key = ExemptionKey { number, tenant: exemption.tenant, id: exemption.id };
                        self.edits.push(Edit::Audit(key, JournalEvent::RefusalUndone(self.removal.clone()).into()));
                    }
                    self.edits.push(Edit::PutEnded(number, exemption.clone(), removal.clone()));
                }
                Some(_) => {}
            }
        }
    }

    /// Restores the exemptions that only the undone `acts` have ended.
    fn restore_exemptions(
        &mut self,
        number: PhoneNumber,
        acts: &BTreeSet<RequestId>,
        opt_outs: &ConsumerOptOuts,
        existing: Vec<StoredExemption>,
    ) {
        let all = existing.clone();
        let ids: BTreeSet<RequestId> = existing.iter().map(|(exemption, _)| exemption.id).collect();
        let (candidates, others): (Vec<_>, Vec<_>) = existing.into_iter().partition(|(exemption, removal)| {
            removal.as_ref().and_then(|removal| removal.undo.restorable_by()).is_some_and(|act| acts.contains(&act))
                && !ids.contains(&restored_id(exemption.id))
        });
        let (mut active, mut quota) = (others.iter().filter(|(_, end)| end.is_none()).count(), EntryQuota::default());
        for (exemption, removal) in candidates {
            let Some(removal @ Removal { undo: UndoState::Restorable { listed_by, .. }, .. }) = &removal else {
                continue;
            };
            let is_grantable = !exemption.has_expired(self.undo.at_ms)
                && opt_outs.reject_earlier(&exemption, &others).is_ok()
                && reject_former_owner(&opt_outs.answers, &exemption, &all, self.rules).is_ok()
                && reject_withdrawn(&exemption, &others, ApplyRules::Level6).is_ok();
            let mut reserve = || {
                try_increment(&mut active, MAX_TENANT_ENTRIES).is_ok()
                    && quota.reserve_entry(self.loaded, number).is_ok()
            };
            let copy = Exemption { id: restored_id(exemption.id), granted_ms: self.undo.at_ms, ..exemption.clone() };
            match self.undo.replacements.listing(&exemption, removal.removed_ms, listed_by) {
                Listing::Listed if is_grantable && reserve() => {
                    self.counts.exemptions_restored += 1;
                    self.edits.push(Edit::Grant(number, copy));
                    self.edits.push(Edit::PutEnded(number, exemption, removal.with_undo(UndoState::Undone)));
                }
                // Record the withdrawal that the replacement would have made, so that an older file cannot grant it.
                Listing::Omitted => {
                    self.counts.exemptions_not_restored += 1;
                    let withdrawal =
                        Removal { reason: OMITTED_REASON.into(), ..self.removal.with_undo(UndoState::Final) };
                    self.edits.push(Edit::PutEnded(number, copy, withdrawal));
                    self.edits.push(Edit::PutEnded(number, exemption, removal.with_undo(UndoState::Final)));
                }
                Listing::Unknown if is_grantable => self.counts.exemptions_uncertain += 1,
                Listing::Listed | Listing::Unknown => self.counts.exemptions_not_restored += 1,
            }
        }
    }
}
