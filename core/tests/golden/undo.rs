//! Values of the types for job records and undo, which feature level 6 added.

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::Suppression;
use dnc_core::optouts::undo::{Replacement, Replacements, Undo, UndoState, UndoTarget, restored_id, source_key};
use dnc_core::shard::command::ShardCommand;
use dnc_core::shard::feed::{FeedEntry, FeedItem};
use dnc_core::shard::job::{Job, JobDetails, JobKind, JobUndo};
use dnc_core::shard::record::Record;

use super::commands::removal;
use super::entries::{exemption, suppression};

pub fn commands() -> Vec<ShardCommand> {
    let (id, tenant) = (RequestId(1 << 90), TenantId(2));
    let number = PhoneNumber::from_u64(12_015_550_100).expect("a number");
    let job = Job {
        finished_ms: Some(6),
        details: JobDetails { replace: true, counts: vec![("applied".into(), 3)], ..JobDetails::default() },
        undo: Some(JobUndo {
            reason: "r".into(),
            author: "a".into(),
            key: "k".into(),
            started_ms: 7,
            is_complete: true,
        }),
        ..Job::new(id, tenant, JobKind::Untracked, 5)
    };
    let mut records = vec![
        Record::Suppression {
            number,
            registry: RegistryId(1),
            suppression: Suppression { import: Some(id), ..suppression() },
            removal: Some(removal().with_undo(UndoState::Undone)),
        },
        Record::Exemption {
            number,
            exemption: Exemption { id: restored_id(id), import: Some(id), ..exemption() },
            removal: Some(removal().with_undo(UndoState::Restorable { ended_by: id, listed_by: [id].into() })),
        },
    ];
    records.extend(JobKind::PUBLIC.map(|kind| Record::Job(Box::new(Job::new(id, tenant, kind, kind as u64)))));
    let undo = |target| {
        let known =
            Replacement { import: id, source: Some(source_key("crm")), started_ms: 2, until_ms: 3, is_complete: true };
        let (numbers, replacements) = ([number].into(), Replacements { since_ms: 1, known: vec![known] });
        ShardCommand::Undo(Undo {
            tenant,
            target,
            numbers,
            reason: "r".into(),
            author: "a".into(),
            at_ms: 7,
            replacements,
        })
    };
    vec![
        ShardCommand::Level6(Box::new(ShardCommand::Restore { records })),
        ShardCommand::PutJob { job: Box::new(job), expire_before_ms: 4 },
        ShardCommand::Publish(FeedEntry { at_ms: 1, items: vec![FeedItem::Job(tenant, id)] }),
        undo(UndoTarget::OptOut(id)),
        undo(UndoTarget::OptOutImport(id)),
        undo(UndoTarget::ExemptionImport(id)),
    ]
}
