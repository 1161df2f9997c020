//! Starts, lists and ends lead lists.

use dnc_api::{Call, Result};
use dnc_clock::now_ms;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::shard::job::{Job, JobKind};
use dnc_proto::v1;
use dnc_scrub::CleanNumbers;

use super::checks::recheck_settings;
use super::index::{Fault, ListEntry, ListScope};
use super::{LeadListError, LeadLists, Turn};
use crate::checker::PipelineChecker;
use crate::store::StoreError;

pub fn parse_list_id(id: &str) -> Result<RequestId> {
    Ok(id.parse().map_err(|_| LeadListError::UnknownList)?)
}

impl LeadLists {
    /// The record of a scrub, by its own ID or that of the receipt.
    pub(super) async fn find_scrub(&self, tenant: TenantId, id: &str) -> Result<Job> {
        let job = self.history.get(tenant, id).await?;
        if job.kind != JobKind::Scrub || job.details.source == dnc_history::RECHECK_SOURCE {
            return Err(InvalidField::new("id", "must be the ID of a lead file's scrub").into());
        }
        Ok(job)
    }

    /// Marks a scrub as in use with its stored numbers. If it already is, only checks it again.
    pub(super) async fn use_stored(&self, call: &Call, tenant: TenantId, id: &str) -> Result<v1::LeadList> {
        let (scrub, turn) = (self.find_scrub(tenant, id).await?, self.turn(tenant).await?);
        let existing =
            turn.index().await?.lists.into_iter().find(|it| it.id == scrub.id && it.fault != Some(Fault::Lost));
        if let Some(list) = existing {
            return Ok(turn.recheck(&call.pipeline, &list).await?.to_proto(now_ms()));
        }
        let generation = self.store.generation(tenant).await?;
        let numbers = match self.store.clean_numbers(tenant, &scrub.id.to_string()).await {
            Err(StoreError::NotKept(_)) => return Err(LeadListError::NumbersNotKept.into()),
            numbers => numbers?,
        };
        turn.add(call, &scrub, &generation, numbers).await
    }

    pub(super) async fn list(&self, call: &Call, tenant: TenantId) -> Result<v1::LeadLists> {
        let turn = self.turn(tenant).await?;
        let (failures, mut index) = (turn.refresh(&call.pipeline, None).await?, turn.index().await?);
        for failure in failures {
            index.list_mut(failure.list).into_iter().for_each(|list| list.fault = Some(failure.fault()));
        }
        Ok(index.to_proto(now_ms()))
    }

    pub(super) async fn end(&self, tenant: TenantId, id: RequestId) -> Result<v1::LeadLists> {
        let turn = self.turn(tenant).await?;
        let removal = turn.change(|transaction| {
            transaction.index.list(id)?;
            transaction.index.lists.retain(|list| list.id != id);
            transaction.statuses_mut().lists.remove(&id);
            Ok(())
        });
        Ok(removal.await?.1.to_proto(now_ms()))
    }
}

impl Turn<'_> {
    /// Adds a list and checks it. `generation` is that of the stored results before `numbers` were read.
    pub async fn add(&self, call: &Call, scrub: &Job, generation: &str, numbers: CleanNumbers) -> Result<v1::LeadList> {
        let (tenant, count) = (self.tenant, numbers.numbers().len() as u64);
        if count == 0 {
            return Err(LeadListError::Empty.into());
        }
        PipelineChecker::new(call.pipeline.admit_recheck(tenant)?, &recheck_settings(&numbers)).context()?;
        dnc_cluster::commit::change_options(&self.lists.cluster, tenant, |options| options.has_lead_lists = true)
            .await?;
        let attempt = || async {
            let mut transaction = self.begin().await?;
            let mut list = ListEntry::new(scrub.id, &scrub.details.file_name, &scrub.details.sha256, count, now_ms());
            list.scope = ListScope::new(&numbers.brand, &numbers.campaign);
            transaction.index.check_capacity(&list)?;
            // An erasure that starts after this makes the commit fail, or finds the list.
            if self.lists.store.generation(tenant).await? != generation {
                return Err(LeadListError::NumbersNotKept.into());
            }
            list.numbers_file = self.write_numbers(transaction.version, numbers.clone()).await?;
            transaction.index.lists.retain(|other| other.id != list.id);
            transaction.index.lists.push(list.clone());
            transaction.statuses_mut().lists.remove(&list.id);
            Ok(self.commit(transaction).await?.map(|_| list))
        };
        let list = self.retrying(attempt).await?;
        Ok(self.recheck(&call.pipeline, &list).await?.to_proto(now_ms()))
    }
}
