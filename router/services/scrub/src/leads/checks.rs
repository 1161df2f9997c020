//! Checks the numbers of lead lists again.
//!
//! A *recheck* is a recorded scrub of all numbers of a list. A *refresh* is the same without a record, so that it can
//! run before every download.

use std::collections::BTreeMap;
use std::sync::Arc;

use dnc_api::{Error, Result};
use dnc_clock::now_ms;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::codec;
use dnc_core::shard::feed::LeadsBlocked;
use dnc_history::RECHECK_SOURCE;
use dnc_pipeline::{Pipeline, Ticket};
use dnc_scrub::{CleanNumbers, FileDigest, Receipt, RecheckVerdict, Scrub};

use super::index::{CompletedCheck, Fault, ListEntry};
use super::statuses::{ListStatus, StatusChanges};
use super::transaction::Transaction;
use super::{LeadListError, Turn};
use crate::checker::PipelineChecker;

const CHECKED_BY: &str = "recheck of a lead list";

/// The new verdicts of some numbers of a list.
struct ListVerdicts {
    list: ListEntry,
    numbers: CleanNumbers,
    verdicts: Vec<RecheckVerdict>,
}

/// A list whose statuses could not be brought up to date.
pub struct ListFailure {
    pub list: RequestId,
    pub error: Error,
    /// The name of its file of numbers, if that does not exist.
    pub lost_file: Option<String>,
}

impl ListFailure {
    fn new(list: &ListEntry, error: impl Into<Error>) -> Self {
        Self { list: list.id, error: error.into(), lost_file: None }
    }

    pub fn fault(&self) -> Fault {
        if self.lost_file.is_some() { Fault::Lost } else { Fault::failed(&self.error.0.to_string()) }
    }
}

/// A hash of the list versions and settings that a tenant's scrubs depend on.
pub fn inputs_hash(catalog: &Catalog, tenant: TenantId) -> u64 {
    let Some(tenant) = catalog.tenants.get(&tenant) else { return 0 };
    let registries = catalog.registries.values().filter(|it| it.is_in_use() && tenant.uses(it.id, it.owner));
    let versions = Vec::from_iter(registries.map(|registry| (registry.id, registry.active)));
    xxhash_rust::xxh3::xxh3_64(&codec::encode(&(versions, &tenant.terms, &tenant.options.policies)))
}

impl ListVerdicts {
    fn pairs(&self) -> impl Iterator<Item = (u64, RecheckVerdict)> {
        self.numbers.numbers().iter().copied().zip(self.verdicts.iter().copied())
    }

    fn is_complete(&self) -> bool {
        !self.verdicts.contains(&RecheckVerdict::Unavailable)
    }

    /// Returns false, and changes nothing, if the list has ended or lost a number to an erasure since it was read.
    fn apply_to(&self, transaction: &mut Transaction, tenant: TenantId) -> bool {
        let (list, index) = (self.list.id, &transaction.index);
        if !index.list(list).is_ok_and(|current| current.numbers_file == self.list.numbers_file) {
            return false;
        }
        let block_ms = now_ms().max(index.last_block_ms + 1);
        let mut status = transaction.statuses().lists.get(&list).cloned().unwrap_or_default();
        let changes = status.apply(self.pairs(), block_ms);
        if changes != StatusChanges::default() {
            transaction.statuses_mut().lists.insert(list, status);
        }
        let StatusChanges { blocked, unknown, .. } = changes;
        if blocked > 0 {
            transaction.index.last_block_ms = block_ms;
        }
        if blocked + unknown > 0 {
            let id = list.namespaced(&codec::encode(&(&transaction.index.statuses_file, blocked, unknown)));
            transaction.events.push(LeadsBlocked { id, tenant, list, blocked, unknown });
        }
        true
    }
}

impl Turn<'_> {
    /// Scrubs all numbers of a list, and stores the result or the failure.
    pub async fn recheck(&self, pipeline: &Pipeline, list: &ListEntry) -> Result<ListEntry> {
        let (at_ms, inputs) = (now_ms(), inputs_hash(&self.lists.cluster.snapshot().catalog, self.tenant));
        let outcome = self.scrub_all(pipeline, list).await;
        let (_, index) = self
            .change(|transaction| {
                let (fault, check) = match &outcome {
                    Ok((verdicts, _)) if !verdicts.apply_to(transaction, self.tenant) => return Ok(()),
                    Ok((verdicts, valid_until_ms)) if verdicts.is_complete() => {
                        (None, Some(CompletedCheck { at_ms, valid_until_ms: *valid_until_ms, inputs }))
                    }
                    Ok(_) => (Some(ListFailure::new(list, LeadListError::Unavailable).fault()), None),
                    Err(failure) => (Some(failure.fault()), None),
                };
                let entry = transaction.index.list_mut(list.id)?;
                if entry.numbers_file == list.numbers_file {
                    (entry.attempt_ms, entry.last_check) = (fault.is_some().then(now_ms), check.or(entry.last_check));
                    entry.fault = fault;
                }
                Ok(())
            })
            .await?;
        Ok(index.list(list.id)?.clone())
    }

    /// Brings the statuses of one list, or of all, up to date with every acknowledged change.
    pub async fn refresh(&self, pipeline: &Pipeline, only: Option<RequestId>) -> Result<Vec<ListFailure>> {
        let (before, mut results, mut failures) = (self.begin().await?, Vec::new(), Vec::new());
        only.map(|id| before.index.list(id)).transpose()?;
        for list in before.index.lists.iter().filter(|list| only.is_none_or(|id| id == list.id)) {
            match self.scrub_changed(pipeline, list, before.statuses().lists.get(&list.id)).await {
                Ok(verdicts) => results.extend(verdicts),
                Err(failure) => failures.push(failure),
            }
        }
        drop(before);
        let apply = |transaction: &mut Transaction| {
            let mut skipped = Vec::new();
            for verdicts in &results {
                if !verdicts.apply_to(transaction, self.tenant) {
                    skipped.push(ListFailure::new(&verdicts.list, LeadListError::Busy));
                } else if !verdicts.is_complete() {
                    skipped.push(ListFailure::new(&verdicts.list, LeadListError::Unavailable));
                }
            }
            Ok(skipped)
        };
        if !results.is_empty() {
            failures.extend(self.change(apply).await?.0);
        }
        Ok(failures)
    }

    /// Also returns when the first clean number's result expires.
    async fn scrub_all(
        &self,
        pipeline: &Pipeline,
        list: &ListEntry,
    ) -> std::result::Result<(ListVerdicts, Option<u64>), ListFailure> {
        let (ticket, numbers) = self.prepare(pipeline, list).await?;
        let work = async {
            // A recorded UNKNOWN ends the cover of the last scrub, which an outage of dnc must not do.
            let (trial, _) = scrub(&ticket, list, numbers, /* is_dry_run */ true).await?;
            if !trial.is_complete() {
                return Ok((trial, None));
            }
            let (verdicts, receipt) = scrub(&ticket, list, trial.numbers, /* is_dry_run */ false).await?;
            let (mut start, mut result) = receipt.to_record();
            start.source = RECHECK_SOURCE.into();
            result.counts.iter_mut().filter(|it| it.name == "rows").for_each(|it| it.name = "numbers".into());
            for note in self.lists.history.record(self.tenant, (start, result)).await.diagnostics {
                tracing::warn!(%note, "the recheck of a lead list has no history record");
            }
            Ok((verdicts, receipt.valid_until.map(|time| time.as_millisecond().unsigned_abs())))
        };
        work.await.map_err(|error: Error| ListFailure::new(list, error))
    }

    async fn scrub_changed(
        &self,
        pipeline: &Pipeline,
        list: &ListEntry,
        status: Option<&ListStatus>,
    ) -> std::result::Result<Option<ListVerdicts>, ListFailure> {
        let (ticket, numbers) = self.prepare(pipeline, list).await?;
        let work = async {
            let (mut found, _) = scrub(&ticket, list, numbers, /* is_dry_run */ true).await?;
            let has_changed = |(number, verdict): &(u64, RecheckVerdict)| {
                *verdict != status.map_or(RecheckVerdict::Clear, |status| status.verdict(*number))
            };
            let changes = BTreeMap::from_iter(found.pairs().filter(has_changed));
            // The last recheck may have ended the cover of a number that is CLEAR again, so that needs a record.
            let cleared = found.numbers.subset(|number| changes.get(&number) == Some(&RecheckVerdict::Clear));
            let (recorded, _) = scrub(&ticket, list, cleared, /* is_dry_run */ false).await?;
            let changes = BTreeMap::from_iter(changes.into_iter().chain(recorded.pairs()));
            found.numbers = found.numbers.subset(|number| changes.contains_key(&number));
            found.verdicts = changes.into_values().collect();
            Ok((!found.verdicts.is_empty()).then_some(found))
        };
        work.await.map_err(|error: Error| ListFailure::new(list, error))
    }

    async fn prepare(
        &self,
        pipeline: &Pipeline,
        list: &ListEntry,
    ) -> std::result::Result<(Ticket, CleanNumbers), ListFailure> {
        let ticket = pipeline.admit_recheck(self.tenant).map_err(|error| ListFailure::new(list, error))?;
        let numbers = self.read_numbers(list).await.map_err(|error| ListFailure::new(list, error))?;
        Ok((
            ticket,
            numbers.ok_or_else(|| ListFailure {
                lost_file: Some(list.numbers_file.clone()),
                ..ListFailure::new(list, LeadListError::Lost)
            })?,
        ))
    }
}

/// The settings of a new scrub with the facts of the original one.
pub fn recheck_settings(numbers: &CleanNumbers) -> Scrub {
    Scrub {
        id: dnc_scrub::new_id(),
        checked_by: CHECKED_BY.into(),
        brand: numbers.brand.clone(),
        campaign: numbers.campaign.clone(),
        call: numbers.call.clone(),
        ..Scrub::default()
    }
}

async fn scrub(
    ticket: &Ticket,
    list: &ListEntry,
    numbers: CleanNumbers,
    is_dry_run: bool,
) -> Result<(ListVerdicts, Receipt)> {
    let settings = recheck_settings(&numbers);
    let checker = Arc::new(PipelineChecker::new(ticket.clone(), &settings).dry_run(is_dry_run));
    let input = FileDigest { name: list.file_name.clone(), bytes: 0, sha256: list.sha256.clone() };
    let result = settings.recheck(&numbers, input, checker).await;
    let (verdicts, receipt) = result.map_err(|error| Error::new(&dnc_scrub::Error::from(error)))?;
    Ok((ListVerdicts { list: list.clone(), numbers, verdicts }, receipt))
}
