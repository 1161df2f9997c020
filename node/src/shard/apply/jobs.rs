//! Stores the records of jobs (imports and scrubs), and deletes expired ones.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::RequestId;
use dnc_core::codec;
use dnc_core::shard::command::{ShardRejection, ShardReply};
use dnc_core::shard::job::{Job, JobSearch, MAX_BYTES_PER_KIND};

use super::ApplyResult;
use crate::shard::entry_writer::EntryWriter;
use crate::shard::records::read_or_default;
use crate::shard::{Shard, ShardError, jobs, keys, limits};

/// Maximum expired records that one command deletes.
const MAX_EXPIRED_PER_PUT: u32 = 16;

/// Writes one command's job records. It tracks their total sizes by key, because a command cannot read its own writes.
#[derive(Default)]
pub(super) struct JobWriter(BTreeMap<Vec<u8>, u64>);

impl Shard {
    pub(super) fn put_job(&self, job: &Job, expire_before_ms: u64, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        limits::check_job(job)?;
        let stored = jobs::read(tx.state(), job.tenant, job.id)?;
        if stored.as_ref() == Some(job) {
            return Ok(ShardReply::Done);
        }
        if job.version <= stored.as_ref().map_or(0, |stored| stored.version) {
            return Err(ShardRejection::ConcurrentChange.into());
        }
        let expired = JobSearch {
            tenant: job.tenant,
            kinds: vec![job.kind],
            since_ms: 0,
            before: Some((expire_before_ms, RequestId(0))),
            limit: MAX_EXPIRED_PER_PUT,
        };
        let (expired, mut records) = (jobs::find(tx.state(), &expired)?, JobWriter::default());
        if stored.is_none() && expired.is_empty() && *records.total(tx.state(), job)? >= MAX_BYTES_PER_KIND {
            return Err(ShardRejection::HistoryFull.into());
        }
        let mut writer = self.writer(tx);
        for id in expired.into_iter().filter(|id| *id != job.id) {
            let expired = jobs::read(writer.state(), job.tenant, id)?.ok_or(ShardError::Inconsistent)?;
            records.delete(&expired, writer.tx())?;
        }
        records.put(job, &mut writer)?;
        self.commit(writer)?;
        Ok(ShardReply::Done)
    }
}

impl JobWriter {
    /// Stores a record, unless the stored one is at least as new.
    pub(super) fn put(&mut self, job: &Job, writer: &mut EntryWriter<'_, '_>) -> Result<(), ShardError> {
        let stored = jobs::read(writer.state(), job.tenant, job.id)?;
        if job.version <= stored.as_ref().map_or(0, |stored| stored.version) {
            return Ok(());
        }
        writer.log_job(job);
        let (tx, value) = (writer.tx(), codec::encode(job));
        stored.iter().try_for_each(|stored| self.delete(stored, tx))?;
        tx.put(&keys::job(job.tenant, job.id), &value);
        tx.put(&keys::job_position(job.tenant, job.kind, job.position()), &[]);
        self.add_bytes(job, value.len() as i64, tx)
    }

    fn delete(&mut self, job: &Job, tx: &mut ApplyTransaction<'_>) -> Result<(), ShardError> {
        let key = keys::job(job.tenant, job.id);
        let bytes = tx.state().get(&key)?.map_or(0, |value| value.len() as i64);
        tx.delete(&key);
        tx.delete(&keys::job_position(job.tenant, job.kind, job.position()));
        self.add_bytes(job, -bytes, tx)
    }

    fn add_bytes(&mut self, job: &Job, bytes: i64, tx: &mut ApplyTransaction<'_>) -> Result<(), ShardError> {
        let total = self.total(tx.state(), job)?;
        *total = total.saturating_add_signed(bytes);
        tx.put(&keys::job_bytes(job.tenant, job.kind), &codec::encode(total));
        Ok(())
    }

    /// The size of all records with the tenant and kind of `job`.
    fn total(&mut self, state: &Keyspace, job: &Job) -> Result<&mut u64, ShardError> {
        Ok(match self.0.entry(keys::job_bytes(job.tenant, job.kind)) {
            Entry::Occupied(total) => total.into_mut(),
            Entry::Vacant(vacant) => {
                let stored = read_or_default(state, vacant.key())?;
                vacant.insert(stored)
            }
        })
    }
}
