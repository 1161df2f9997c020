//! Stores answers about reassigned numbers. A disconnection ends the exemptions up to its date, and no opt-out. From
//! feature level 7, it also ends later purchases, which may be the former owner's automatic payments.

use std::collections::BTreeMap;

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::RequestId;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::reassigned::{AGING_DAYS, AnswerBatch, AnswerKind, AnswerLog, DISCONNECTED_REASON};
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::command::{ShardRejection, ShardReply};
use dnc_core::shard::journal::JournalEvent;
use jiff::ToSpan;
use jiff::civil::Date;

use super::edits::{self, Edit};
use super::exemptions::all_exemptions;
use super::exemptions_many::check_batch_size;
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::reassigned::answers;
use crate::shard::records::StoredExemption;
use crate::shard::{Shard, limits};

pub(super) fn disconnection(author: &str, removed_ms: u64, import: Option<RequestId>) -> Removal {
    Removal {
        request: None,
        reason: DISCONNECTED_REASON.into(),
        removed_by: author.into(),
        removed_ms,
        undo: UndoState::after(import),
        opted_in_ms: None,
    }
}

/// Rejects a purchase for a disconnected number until someone confirms its new owner. A carrier's file also has numbers
/// whose former owner was never a customer, so there it needs an earlier exemption, or a purchase too soon for a new owner.
pub(super) fn reject_former_owner(
    answers: &AnswerLog,
    new: &Exemption,
    existing: &[StoredExemption],
    rules: ApplyRules,
) -> Result<(), ShardRejection> {
    let applies = rules >= ApplyRules::Level7 && new.basis == Basis::Purchase;
    let was_customer = |day: Date| {
        answers.has_yes()
            || new.since <= day.saturating_add(AGING_DAYS.days())
            || existing.iter().any(|(old, _)| old.since <= day)
    };
    match answers.unconfirmed_since(new.since).filter(|_| applies) {
        Some(day) if was_customer(day) => Err(ShardRejection::FormerOwner(day)),
        _ => Ok(()),
    }
}

impl Shard {
    pub(super) fn record_answers(
        &self,
        batch: &AnswerBatch,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        check_batch_size(batch.items.len())?;
        let (reply, edits) = self.plan_answers(batch, rules)?;
        let mut writer = self.writer(tx);
        edits::write_all(edits, &mut writer)?;
        self.commit(writer)?;
        Ok(reply)
    }

    pub(super) fn plan_answers(
        &self,
        batch: &AnswerBatch,
        rules: ApplyRules,
    ) -> Result<(ShardReply, Vec<Edit>), ApplyError> {
        let AnswerBatch { tenant, ref items, ref source, ref author, at_ms } = *batch;
        limits::check_removal(&disconnection(author, at_ms, None))?;
        let (loaded, mut by_number, mut edits) = (self.loaded_state()?, BTreeMap::<_, Vec<_>>::new(), Vec::new());
        items.iter().for_each(|(number, answer)| by_number.entry(*number).or_default().push(*answer));
        let (mut ended, mut kept) = (0, 0);
        for (number, mut new) in by_number {
            self.require_owned(number)?;
            let mut log = answers(&loaded.state, tenant, number)?;
            for confirmation in new.iter().filter(|answer| answer.kind == AnswerKind::NewOwner) {
                match log.former_owner_until() {
                    None => return Err(ShardRejection::NotDisconnected.into()),
                    Some(day) if confirmation.since <= day => return Err(ShardRejection::Disconnected(day).into()),
                    Some(_) => {}
                }
            }
            new.retain(|answer| log.insert(*answer));
            let latest = new.iter().filter(|answer| answer.kind.ends_exemptions()).max_by_key(|answer| answer.since);
            // A confirmation can correct an earlier one.
            let confirmation = new.iter().find(|answer| answer.kind == AnswerKind::NewOwner);
            let exemptions =
                if latest.or(confirmation).is_some() { all_exemptions(&loaded, (number, tenant))? } else { Vec::new() };
            // Most numbers in a carrier's file mean nothing to the tenant, and would fill its audit log.
            let audited = new.iter().filter(|answer| answer.kind != AnswerKind::Deactivated || !exemptions.is_empty());
            let events =
                audited.map(|&answer| JournalEvent::Answer { answer, source: source.clone(), author: author.clone() });
            edits.extend((!new.is_empty()).then(|| Edit::Answers(tenant, number, log.clone(), events.collect())));
            for (exemption, _) in exemptions.iter().filter(|(_, end)| end.is_none()) {
                let may_be_former_owners = reject_former_owner(&log, exemption, &exemptions, rules).is_err();
                let dated_before = latest.filter(|answer| exemption.since <= answer.since);
                match dated_before.or(latest.or(confirmation).filter(|_| may_be_former_owners)) {
                    Some(answer) => {
                        ended += 1;
                        edits.push(Edit::End(number, exemption.clone(), disconnection(author, at_ms, answer.import)));
                    }
                    None => kept += u64::from(latest.is_some()),
                }
            }
        }
        Ok((ShardReply::AnswersRecorded { ended, kept }, edits))
    }
}
