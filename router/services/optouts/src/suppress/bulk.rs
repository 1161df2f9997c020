//! Bulk additions of opt-outs, and the results of all bulk writes. Each item has its own outcome.
//!
//! An item's ID is derived from the request ID and its position, so a retry refers to the same entries. Unless
//! `partial` is set, one malformed item fails the request before anything is written.

use std::collections::BTreeSet;

use dnc_clock::now_ms;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_meta_client::CatalogSnapshot;
use tokio::time::Instant;

use super::batch::PendingEntry;
use super::target::{internal_registry, name_or_default, writable_registry};
use super::{Addition, Bulk, BulkItemOutcome, Error, ItemError, Suppressions, entry, ids, scopes};
use crate::telemetry;

/// The maximum number of items in one request.
pub const MAX_BULK_ITEMS: usize = 10_000;

#[derive(Clone, Debug)]
pub struct BulkWriteResult {
    /// The ID that makes a retry idempotent.
    pub request_id: RequestId,
    /// One result per item, in request order.
    pub items: Vec<BulkItemResult>,
    /// Warnings about the scopes and request dates of added entries.
    pub notes: BTreeSet<Diagnostic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkItemResult {
    /// Whether the item was applied.
    pub outcome: BulkItemOutcome,
    /// The ID of the opt-out or exemption. `None` for opt-out removals and malformed items.
    pub id: Option<RequestId>,
    /// The phone number. `None` if the item is malformed.
    pub number: Option<PhoneNumber>,
    /// How many entries were removed.
    pub removed: u64,
    /// How many entries a removal kept because they are newer than the request. For an exemption or a row of a file: 1 if it was
    /// rejected because of a later event.
    pub kept: u64,
    /// How many of the number's exemptions the opt-out revoked.
    pub exemptions_ended: u64,
    /// Whether a file's row added nothing, because the entry `id` was already active.
    pub is_repeat: bool,
    /// Whether an undated file of unknown age removed a recent opt-out.
    pub is_recent: bool,
}

// === impl BulkItemResult ===

impl BulkItemResult {
    /// Creates a result with all counts at 0.
    pub fn new(outcome: BulkItemOutcome, id: Option<RequestId>, number: Option<PhoneNumber>) -> BulkItemResult {
        BulkItemResult {
            outcome,
            id,
            number,
            removed: 0,
            kept: 0,
            exemptions_ended: 0,
            is_repeat: false,
            is_recent: false,
        }
    }

    fn malformed(error: &InvalidField) -> BulkItemResult {
        BulkItemResult::new(BulkItemOutcome::Rejected(error.diagnostic()), None, None)
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Adds opt-outs for many numbers.
    pub async fn add_bulk(&self, tenant: TenantId, request: Bulk) -> Result<BulkWriteResult, Error> {
        self.add_items(tenant, request, /* is_verified */ false).await
    }

    /// Adds the opt-outs of a list that a dialer pushes repeatedly. They are stored as verified, so that no undo takes
    /// them back, and later pushes need no write.
    pub async fn add_pushed_list(&self, tenant: TenantId, request: Bulk) -> Result<BulkWriteResult, Error> {
        let has_undo = self.cluster.snapshot().catalog.level >= LEVEL_6;
        self.add_items(tenant, request, has_undo).await
    }

    async fn add_items(&self, tenant: TenantId, request: Bulk, is_verified: bool) -> Result<BulkWriteResult, Error> {
        let deadline = Instant::now() + self.timeout;
        let request_id = super::request_id_or_new(&request.request_id)?;
        check_count("items", request.items.len())?;
        let import = self.history().opt_out_import(&request.import_id).await?;
        let namespace = dnc_history::entry_namespace(request_id, import);
        let names: BTreeSet<String> =
            request.items.iter().map(|item| name_or_default(&item.registry).to_owned()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let snapshot = self.await_registries(&names).await?;
        // A restore in progress is not an item's error. Fail the whole request, so that the client retries.
        if names.iter().any(|name| matches!(writable_registry(&snapshot, tenant, name), Err(Error::Restoring))) {
            return Err(Error::Restoring);
        }

        let (now, mut notes) = (now_ms(), BTreeSet::new());
        let mut results = Vec::with_capacity(request.items.len());
        let (mut items, mut errors) = (Vec::with_capacity(request.items.len()), Vec::new());
        for (position, addition) in request.items.into_iter().enumerate() {
            match parse_item(&snapshot, tenant, addition, ids::for_item(tenant, namespace, position), now) {
                Ok(mut addition) => {
                    addition.suppression.import = import;
                    addition.suppression.verified_ms += u64::from(is_verified);
                    notes.extend(scopes::normalize(&snapshot.catalog, &mut addition.suppression));
                    let (id, number) = (addition.suppression.id, addition.number);
                    results.push(BulkItemResult::new(BulkItemOutcome::Unknown, Some(id), Some(number)));
                    items.push(PendingEntry { position: position as u64, addition });
                }
                Err(error) => {
                    results.push(BulkItemResult::malformed(&error));
                    errors.push(ItemError { position, error });
                }
            }
        }
        if !errors.is_empty() && !request.partial {
            return Err(Error::InvalidItems(errors));
        }
        notes
            .extend(self.date_warning(items.iter().any(|item| item.addition.suppression.requested_ms.is_some())).await);
        let index = |position: u64| usize::try_from(position).expect("positions come from usize indexes");
        let outranked = self.outranked_rows(items.iter().map(|item| &item.addition), deadline - self.timeout / 2).await;
        let is_outranked = |item: &PendingEntry| outranked.contains(&item.addition.suppression.id);
        for item in items.extract_if(.., |item| request.keep_opt_ins && is_outranked(item)) {
            // Reference: The row adds no opt-out, because the person opted in again after its request date; if they
            // have asked again, correct that date.
            let error = reason!("opted_in_since")
                .message("not added: the person opted in again after this request date; if they have asked again, correct the date");
            let result = &mut results[index(item.position)];
            (result.outcome, result.id, result.kept) = (BulkItemOutcome::Rejected(error), None, 1);
        }
        let reversing: Vec<u64> = items.iter().filter(|item| is_outranked(item)).map(|item| item.position).collect();
        let summary = self.write_items(tenant, request_id, items, deadline).await;
        for (position, outcome) in summary.outcomes {
            results[index(position)].outcome = outcome;
        }
        for (position, ended) in summary.exemptions_ended {
            results[index(position)].exemptions_ended = ended;
        }
        for &(position, id) in &summary.repeats {
            let result = &mut results[index(position)];
            // A row that finds its own entry was added by an earlier attempt of this request.
            (result.id, result.is_repeat) = (Some(id), result.id != Some(id));
        }
        let is_new = |result: &BulkItemResult| result.outcome == BulkItemOutcome::Acknowledged && !result.is_repeat;
        if reversing.into_iter().any(|position| is_new(&results[index(position)])) {
            // A CRM may keep the first date when a person opts out again, so only the sender knows what such a row means.
            // Reference: Some rows block people who opted in again after the row's date; if the file is a log of past
            // requests, undo the import and repeat it with `keep_opt_ins`.
            notes.insert(
                reason!("opt_ins_reversed")
                    .warning("some rows block people who opted in again after the row's request date"),
            );
        }
        let result = BulkWriteResult { request_id, items: results, notes };
        result.record_outcomes("add");
        self.counters.add_suppressions(tenant, result.acknowledged() - summary.repeats.len() as u64, 0);
        Ok(result)
    }

    /// Validates the registry and scope for a file of removals, independently of any phone number.
    pub async fn validate_removal(&self, tenant: TenantId, registry: &str, scope: &str) -> Result<(), Error> {
        let snapshot = self.await_registries(&[name_or_default(registry)]).await?;
        scopes::removal_filter(&snapshot.catalog, tenant, scope)?;
        internal_registry(&snapshot, tenant, name_or_default(registry)).map(drop)
    }
}

// === impl BulkWriteResult ===

impl BulkWriteResult {
    /// Returns how many items were acknowledged.
    pub fn acknowledged(&self) -> u64 {
        self.items.iter().filter(|item| item.outcome == BulkItemOutcome::Acknowledged).count() as u64
    }

    /// Counts the outcomes in metrics and the log.
    pub(super) fn record_outcomes(&self, op: &'static str) {
        let mut unacknowledged = 0_u64;
        for item in &self.items {
            let label = match item.outcome {
                BulkItemOutcome::Acknowledged => "done",
                BulkItemOutcome::Rejected(_) => "refused",
                BulkItemOutcome::NotApplied(_) => "unavailable",
                BulkItemOutcome::Unknown => "unknown",
            };
            unacknowledged += u64::from(item.outcome != BulkItemOutcome::Acknowledged);
            telemetry::count_suppression(op, label);
        }
        tracing::info!(op, write = %self.request_id, items = self.items.len(), not_done = unacknowledged, "bulk opt-out request finished");
    }
}

/// Validates one item of a bulk addition.
pub(super) fn parse_item(
    snapshot: &CatalogSnapshot,
    tenant: TenantId,
    addition: Addition,
    id: RequestId,
    now: u64,
) -> Result<command::Addition, InvalidField> {
    if !addition.request_id.is_empty() {
        return Err(InvalidField::new("request_id", "must not be set on an item; set it on the bulk request"));
    }
    let registry = writable_registry(snapshot, tenant, name_or_default(&addition.registry));
    let registry = registry.map_err(|error| InvalidField::new("registry", error.to_string()))?.id;
    let (number, suppression) = entry::parse_addition(addition, id, tenant, snapshot.catalog.tenants.law(), now)?;
    Ok(command::Addition { number, registry, suppression })
}

/// Fails if any item is malformed, unless `partial` is set.
pub fn check_items<T>(items: &[Result<T, InvalidField>], partial: bool) -> Result<(), Error> {
    let to_error = |(position, parsed): (usize, &Result<T, InvalidField>)| {
        parsed.as_ref().err().map(|error| ItemError { position, error: error.clone() })
    };
    let errors: Vec<ItemError> = items.iter().enumerate().filter_map(to_error).collect();
    if errors.is_empty() || partial { Ok(()) } else { Err(Error::InvalidItems(errors)) }
}

/// Fails unless a request has 1 to [`MAX_BULK_ITEMS`] items.
pub fn check_count(field: &'static str, count: usize) -> Result<(), InvalidField> {
    if (1..=MAX_BULK_ITEMS).contains(&count) {
        return Ok(());
    }
    Err(InvalidField::new(field, format!("must have 1 to {MAX_BULK_ITEMS} items")))
}
