//! Computes a command's reply without writing anything, with the code that decides its changes when it is applied.

use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};

use super::opt_outs::{EndedExemptions, consumer_opt_outs};
use super::repeats::RepeatedRows;
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::records::{EntryState, suppression_state};
use crate::shard::{Shard, ShardError};

impl Shard {
    /// An opt-out counts unless it was added and then removed.
    pub(in crate::shard) fn preview(&self, command: &ShardCommand) -> Result<ShardReply, ShardError> {
        // Unlike a command, a preview can run during a write, and briefly see the index disagree with the store.
        match self.try_preview(command, ApplyRules::Level6).or_else(|_| self.try_preview(command, ApplyRules::Level6)) {
            Ok(reply) => Ok(reply),
            Err(ApplyError::Rejected(rejection)) => Ok(ShardReply::Rejected(rejection)),
            Err(ApplyError::Fatal(error)) => {
                tracing::warn!(shard = self.id.0, %error, "failed to preview a write");
                Err(ShardError::Inconsistent)
            }
        }
    }

    fn try_preview(&self, command: &ShardCommand, rules: ApplyRules) -> ApplyResult {
        match command {
            ShardCommand::SuppressMany { additions, .. } | ShardCommand::SuppressRows { additions, .. } => {
                let (loaded, mut ended, mut added) = (self.loaded_state()?, EndedExemptions::default(), 0);
                let (is_file, mut repeats) =
                    (matches!(command, ShardCommand::SuppressRows { .. }), RepeatedRows::default());
                for addition in additions {
                    let key = self.validate_addition(addition)?;
                    match suppression_state(&loaded, key)? {
                        // After an undo, the same upload gets new IDs.
                        EntryState::Removed
                            if !consumer_opt_outs(&loaded, key.number, key.tenant)?.undone.contains(&key.id) => {}
                        EntryState::Active if is_file => repeats.ids.push((key.id, key.id)),
                        _ if is_file && repeats.add(&loaded, key, &addition.suppression)? => {}
                        _ => {
                            ended.add_opt_out(&loaded, key, &addition.suppression, rules)?;
                            added += 1;
                        }
                    }
                }
                Ok(match is_file {
                    true => ShardReply::SuppressedRows { added, repeats: repeats.ids, exemptions_ended: ended.counts },
                    false => ShardReply::SuppressedMany { added, exemptions_ended: ended.counts },
                })
            }
            ShardCommand::Level7(command) => self.try_preview(command, ApplyRules::Level7),
            ShardCommand::GrantMany { grants, restore_withdrawn } => {
                Ok(self.plan_grants(grants.clone(), !restore_withdrawn, rules)?.0)
            }
            ShardCommand::Refuse(refusals) => Ok(self.plan_refusals(refusals)?.0),
            ShardCommand::Attempts(requests) => self.preview_attempts(requests),
            ShardCommand::RecordAnswers(batch) => Ok(self.plan_answers(batch, rules)?.0),
            ShardCommand::Undo(undo) => Ok(self.plan_undo(undo, rules)?.0),
            _ => Err(ShardRejection::InvalidDetails.into()),
        }
    }
}
