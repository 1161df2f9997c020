//! Changes to entries that a command has decided on. Applying the command writes them, and a preview drops them.

use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::reassigned::AnswerLog;
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::journal::JournalEvent;

use crate::shard::ShardError;
use crate::shard::entry_writer::EntryWriter;
use crate::shard::keys::{ExemptionKey, SuppressionKey};

pub(super) enum Edit {
    Grant(PhoneNumber, Exemption),
    /// Ends an active exemption.
    End(PhoneNumber, Exemption, Removal),
    /// Stores the record of an exemption that is not active.
    PutEnded(PhoneNumber, Exemption, Removal),
    /// Adds an audit event, for an entry whose own edit has none.
    Audit(ExemptionKey, Box<JournalEvent>),
    /// Replaces a number's answers about its reassignment.
    Answers(TenantId, PhoneNumber, AnswerLog, Vec<JournalEvent>),
    /// Changes the repeats of an active opt-out. It has the stored entry and the new one.
    SetRepeats(SuppressionKey, Box<[Suppression; 2]>),
    /// Stores the record of an opt-out that is not active.
    PutRemoved(SuppressionKey, Box<Suppression>, Removal),
    /// Takes back an opt-out. If it was removed `earlier`, that removal keeps its author, time and reason.
    UndoOptOut {
        key: SuppressionKey,
        opt_out: Box<Suppression>,
        earlier: Option<Removal>,
        removal: Removal,
    },
}

pub(super) fn write_all(edits: Vec<Edit>, writer: &mut EntryWriter<'_, '_>) -> Result<(), ShardError> {
    let key_of = |number, exemption: &Exemption| ExemptionKey { number, tenant: exemption.tenant, id: exemption.id };
    for edit in edits {
        match edit {
            Edit::Grant(number, entry) => writer.grant(key_of(number, &entry), entry),
            Edit::End(number, entry, removal) => writer.end_exemption(key_of(number, &entry), entry, removal),
            Edit::PutEnded(number, entry, removal) => {
                writer.put_ended_exemption(key_of(number, &entry), entry, removal)
            }
            Edit::Answers(tenant, number, log, events) => {
                writer.put_answers(tenant, number, &log)?;
                events.into_iter().for_each(|event| writer.audit(tenant, number, None, || event));
            }
            Edit::SetRepeats(key, versions) => writer.update_and_log(key, &versions[0], &versions[1])?,
            Edit::PutRemoved(key, opt_out, removal) => writer.put_removed(key, *opt_out, removal),
            Edit::Audit(key, event) => writer.audit(key.tenant, key.number, Some(key.id), || *event),
            Edit::UndoOptOut { key, opt_out, earlier: None, removal } => {
                writer.remove_suppression(key, *opt_out, removal)?;
            }
            Edit::UndoOptOut { key, opt_out, earlier: Some(earlier), removal } => {
                writer.audit(key.tenant, key.number, Some(key.id), || JournalEvent::Unsuppressed(removal));
                writer.put_removed(key, *opt_out, earlier.with_undo(UndoState::Undone));
            }
        }
    }
    Ok(())
}
