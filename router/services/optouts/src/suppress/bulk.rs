//! Many numbers in one request, each with an outcome of its own.
//!
//! Items are named by the request's id and their position, so whoever repeats the request names
//! the same entries. Without `partial`, one malformed item stops all before anything is written.

use std::collections::BTreeSet;

use dnc_clock::now_ms;
use dnc_core::command;
use dnc_core::failure::Invalid;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnose, Diagnostic};
use futures::StreamExt;
use tokio::time::Instant;

use super::batch::Item;
use super::remove::{Which, Why, bounded};
use super::target::{Target, live, named, open, shard};
use super::{Bulk, BulkRemoval, Error, Fault, Outcome, Suppressions, entry, ids, scopes};
use crate::telemetry;

/// Most items of one request.
pub const MAX_BULK: usize = 10_000;

/// Numbers that are removed at once.
const REMOVALS_AT_ONCE: usize = 32;

/// What became of a bulk.
#[derive(Clone, Debug)]
pub struct BulkAnswer {
    /// Names the request.
    pub request: RequestId,
    /// One for each item, in their order.
    pub items: Vec<BulkItem>,
    /// Warnings about the scopes of added entries.
    pub notes: BTreeSet<Diagnostic>,
}

/// What became of one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkItem {
    /// In one word.
    pub outcome: Outcome,
    /// The entry, if one was to be added.
    pub id: Option<RequestId>,
    /// The number, if it is one.
    pub number: Option<PhoneNumber>,
    /// Entries removed.
    pub removed: u64,
    /// Entries that stand because they are newer than the request.
    pub kept: u64,
    /// Exemptions of the number that the entry ended.
    pub exemptions_ended: u64,
}

// === impl BulkItem ===

impl BulkItem {
    /// An item of which nothing more is known than this.
    pub fn new(outcome: Outcome, id: Option<RequestId>, number: Option<PhoneNumber>) -> BulkItem {
        BulkItem { outcome, id, number, removed: 0, kept: 0, exemptions_ended: 0 }
    }

    fn malformed(why: &Invalid) -> BulkItem {
        BulkItem::new(Outcome::Refused(why.diagnostic()), None, None)
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Lists many numbers.
    pub async fn add_bulk(&self, tenant: TenantId, bulk: Bulk) -> Result<BulkAnswer, Error> {
        let deadline = Instant::now() + self.limit;
        let request = entry::request_id(&bulk.request_id)?;
        check_count("items", bulk.items.len())?;
        let names: BTreeSet<String> = bulk.items.iter().map(|item| named(&item.registry).to_owned()).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let known = self.catalog(&names).await?;
        // That is no fault of an item: the client must retry.
        if names.iter().any(|name| matches!(open(&known, tenant, name), Err(Error::Restoring))) {
            return Err(Error::Restoring);
        }

        let (now, mut notes) = (now_ms(), BTreeSet::new());
        let mut answers = Vec::with_capacity(bulk.items.len());
        let (mut items, mut faults) = (Vec::with_capacity(bulk.items.len()), Vec::new());
        for (position, addition) in bulk.items.into_iter().enumerate() {
            let read = || -> Result<command::Addition, Invalid> {
                if !addition.request_id.is_empty() {
                    return Err(Invalid::new("request_id", "must not be set on an item; set it on the bulk request"));
                }
                let registry = open(&known, tenant, named(&addition.registry));
                let registry = registry.map_err(|why| Invalid::new("registry", why.to_string()))?.id;
                let (number, suppression) =
                    entry::read(addition, ids::of_item(tenant, request, position), tenant, now)?;
                Ok(command::Addition { number, registry, suppression })
            };
            match read() {
                Ok(mut addition) => {
                    notes.extend(scopes::settle(&known.catalog, &mut addition.suppression));
                    let (id, number) = (addition.suppression.id, addition.number);
                    answers.push(BulkItem::new(Outcome::Unknown, Some(id), Some(number)));
                    items.push(Item { at: position as u64, addition });
                }
                Err(why) => {
                    answers.push(BulkItem::malformed(&why));
                    faults.push(Fault { position, why });
                }
            }
        }
        if !faults.is_empty() && !bulk.partial {
            return Err(Error::Malformed(faults));
        }
        notes.extend(self.date_note(items.iter().any(|item| item.addition.suppression.requested_ms.is_some())).await);
        let written = self.write_items(tenant, request, items, deadline).await;
        let place = |at: u64| usize::try_from(at).expect("a position");
        for (at, outcome) in written.outcomes {
            answers[place(at)].outcome = outcome;
        }
        for (at, ended) in written.exemptions_ended {
            answers[place(at)].exemptions_ended = ended;
        }
        let answer = BulkAnswer { request, items: answers, notes };
        answer.account("add");
        self.counting.suppressions(tenant, answer.acknowledged(), 0);
        Ok(answer)
    }

    /// Removes the entries of many numbers.
    pub async fn remove_bulk(&self, tenant: TenantId, bulk: BulkRemoval) -> Result<BulkAnswer, Error> {
        let deadline = Instant::now() + self.limit;
        let why = Why::new(bulk.reason, bulk.removed_by)?;
        let request = entry::request_id(&bulk.request_id)?;
        let which = Which::Until(
            bounded(&bulk.request_id, request, now_ms(), self.cluster.known().catalog.restored.as_ref())?,
            scopes::of_removal(&self.cluster.known().catalog, tenant, &bulk.scope)?,
        );
        check_count("phone_numbers", bulk.phone_numbers.len())?;
        let name = named(&bulk.registry);
        let known = self.catalog(&[name]).await?;
        let registry = live(&known, tenant, name)?;

        let numbers: Vec<_> = bulk.phone_numbers.iter().map(|text| entry::number(text)).collect();
        check_items(&numbers, bulk.partial)?;
        let removals = numbers.into_iter().enumerate().map(|(position, number)| {
            let target = number.map(|number| Target {
                number,
                registry: registry.id,
                registry_name: registry.name.clone(),
                shard: shard(&known, number),
                request: ids::of_item(tenant, request, position),
                deadline,
            });
            let (which, why) = (which.clone(), &why);
            async move {
                match target {
                    Ok(target) => self.remove_item(tenant, &target, which, why).await,
                    Err(why) => BulkItem::malformed(&why),
                }
            }
        });
        let items = futures::stream::iter(removals).buffered(REMOVALS_AT_ONCE).collect().await;
        let answer = BulkAnswer { request, items, notes: BTreeSet::new() };
        answer.account("remove");
        self.counting.suppressions(tenant, 0, answer.items.iter().map(|item| item.removed).sum());
        Ok(answer)
    }

    /// Fails unless removals from this registry and scope are possible, whatever their numbers.
    pub(crate) async fn validate_removal(&self, tenant: TenantId, registry: &str, scope: &str) -> Result<(), Error> {
        let known = self.catalog(&[named(registry)]).await?;
        scopes::of_removal(&known.catalog, tenant, scope)?;
        live(&known, tenant, named(registry)).map(drop)
    }

    async fn remove_item(&self, tenant: TenantId, target: &Target, which: Which, why: &Why) -> BulkItem {
        let done = if Instant::now() < target.deadline {
            self.release(tenant, target, which, why).await
        } else {
            Err(Error::NotDone { why: "timed out before the write started".into(), request_id: target.request })
        };
        let number = Some(target.number);
        let item = |outcome| BulkItem::new(outcome, None, number);
        match done {
            Ok(done) => BulkItem { removed: done.removed, kept: done.kept, ..item(Outcome::Acknowledged) },
            Err(Error::NotDone { why, .. }) => item(Outcome::NotDone(why)),
            Err(Error::Unknown { .. } | Error::Unexpected) => item(Outcome::Unknown),
            Err(why) => item(Outcome::Refused(why.diagnostic())),
        }
    }
}

// === impl BulkAnswer ===

impl BulkAnswer {
    /// How many items were done.
    pub fn acknowledged(&self) -> u64 {
        self.items.iter().filter(|item| item.outcome == Outcome::Acknowledged).count() as u64
    }

    /// Counts the outcomes in metrics and the log.
    fn account(&self, op: &'static str) {
        let mut not_done = 0_u64;
        for item in &self.items {
            let word = match item.outcome {
                Outcome::Acknowledged => "done",
                Outcome::Refused(_) => "refused",
                Outcome::NotDone(_) => "unavailable",
                Outcome::Unknown => "unknown",
            };
            not_done += u64::from(item.outcome != Outcome::Acknowledged);
            telemetry::suppression(op, word);
        }
        tracing::info!(op, write = %self.request, items = self.items.len(), not_done, "bulk opt-out request finished");
    }
}

/// Refuses a bulk with malformed items, unless it is to be done in part.
pub fn check_items<T>(items: &[Result<T, Invalid>], partial: bool) -> Result<(), Error> {
    let fault = |(position, read): (usize, &Result<T, Invalid>)| {
        read.as_ref().err().map(|why| Fault { position, why: why.clone() })
    };
    let faults: Vec<Fault> = items.iter().enumerate().filter_map(fault).collect();
    if faults.is_empty() || partial { Ok(()) } else { Err(Error::Malformed(faults)) }
}

/// Refuses a bulk of none or too many items.
pub fn check_count(field: &'static str, count: usize) -> Result<(), Invalid> {
    if (1..=MAX_BULK).contains(&count) {
        return Ok(());
    }
    Err(Invalid::new(field, format!("must have 1 to {MAX_BULK} items")))
}
