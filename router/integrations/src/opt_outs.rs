//! Stores opt-outs from dialers. Each is recorded as the consumer's own request, is permanent, and applies to all of
//! the tenant's calls.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use std::collections::HashMap;
use std::time::Duration;

use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Evaluation, Reason, Verdict};
use dnc_optouts::suppress::bulk::MAX_BULK_ITEMS;
use dnc_optouts::suppress::repeated::{Equivalents, SEARCH_TIMEOUT};
use dnc_optouts::suppress::{Addition, Bulk, BulkItemOutcome, Error};
use dnc_pipeline::{Rejection, Ticket};
use futures::{FutureExt, StreamExt, stream};
use tokio::time::Instant;

use crate::Integrations;
use crate::admission::{BULK_OPT_OUT_ENDPOINT, Client, OPT_OUT_ENDPOINT};
use crate::error::AdapterError;

/// A request with more numbers than this is a bulk write, which a key with only `dnc:check` cannot make.
const BULK_THRESHOLD: usize = 100;
/// How many numbers are looked up or written concurrently.
pub const CONCURRENCY: usize = 32;
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

impl Integrations {
    /// Admits a request to add `count` opt-outs.
    pub(crate) async fn admit_opt_outs(&self, client: Client<'_>, count: usize) -> Result<Ticket, AdapterError> {
        if count > MAX_BULK_ITEMS {
            return Err(AdapterError::invalid(format!(
                "a request can add at most {MAX_BULK_ITEMS} numbers; none were added"
            )));
        }
        self.admit_or_wait(client, if count > BULK_THRESHOLD { &BULK_OPT_OUT_ENDPOINT } else { &OPT_OUT_ENDPOINT })
            .await
    }

    /// Stores opt-outs with these details, and returns how many of the numbers had none. Fails unless all are durable.
    pub(crate) async fn add_opt_outs(
        &self,
        ticket: Ticket,
        mut numbers: Vec<PhoneNumber>,
        details: Addition,
    ) -> Result<usize, AdapterError> {
        let (this, tenant) = (self.clone(), ticket.tenant().map_err(Rejection::from)?);
        numbers.sort_unstable();
        numbers.dedup();
        // Spawn a task, so that the writes finish even if the dialer disconnects without waiting for the response.
        let task = tokio::spawn(async move {
            tokio::time::timeout(REQUEST_TIMEOUT, ticket.run(this.add_all(tenant, numbers, &details))).await
        });
        match task.await {
            // These protocols have no request ID to retry with.
            Err(_) | Ok(Err(_) | Ok(Ok(Err(Error::OutcomeUnknown { .. })))) => Err(AdapterError::new(
                FailureKind::Unavailable,
                "not all opt-outs were confirmed in time; it is safe to retry",
            )),
            Ok(Ok(added)) => Ok(added??),
        }
    }

    /// Returns how many opt-outs are new. Small requests are written individually, so that they do not queue behind an
    /// import.
    async fn add_all(
        &self,
        tenant: TenantId,
        mut numbers: Vec<PhoneNumber>,
        details: &Addition,
    ) -> Result<usize, Error> {
        let mut added = 0;
        if numbers.len() > BULK_THRESHOLD {
            let stored = self.add_in_bulk(tenant, &numbers, details).await;
            added = stored.values().filter(|is_new| **is_new).count();
            numbers.retain(|number| !stored.contains_key(number));
        }
        // One unavailable shard does not keep the other numbers from being stored.
        let writes = stream::iter(numbers)
            .map(|number| self.services().suppressions.add_unless_repeated(tenant, number, details));
        let results: Vec<_> = writes.buffer_unordered(CONCURRENCY).collect().await;
        results.into_iter().try_fold(added, |added, is_new| Ok(added + usize::from(is_new?)))
    }

    /// Returns the numbers whose opt-outs are durable, and whether each is new. The caller writes the rest
    /// individually, which surfaces their errors.
    async fn add_in_bulk(
        &self,
        tenant: TenantId,
        numbers: &[PhoneNumber],
        details: &Addition,
    ) -> HashMap<PhoneNumber, bool> {
        // One bulk check identifies the numbers without an opt-out, which need no search.
        let scope = CallScope { tenant, brand: None, campaign: None };
        let results = self.services().cluster.check(numbers, &scope, "", Instant::now() + SEARCH_TIMEOUT).await;
        let is_new = |index| results.evaluations.get(index).is_some_and(|result| lacks_opt_out(result.evaluation()));
        let (new, others): (Vec<_>, Vec<_>) =
            numbers.iter().copied().enumerate().partition(|(index, _)| is_new(*index));
        let search = |(_, number)| {
            let earlier = self.services().suppressions.equivalents(tenant, number, &details.scope);
            earlier.map(move |earlier| (number, earlier))
        };
        let searches = stream::iter(others).map(search).buffer_unordered(CONCURRENCY);
        let mut existing: Vec<_> = searches.take_until(tokio::time::sleep(REQUEST_TIMEOUT / 4)).collect().await;
        existing.extend(new.into_iter().map(|(_, number)| (number, Equivalents::default())));
        let now_ms = dnc_clock::now_ms();
        let (redundant, needed): (Vec<_>, Vec<_>) =
            existing.iter().partition(|(_, earlier)| earlier.is_protected && earlier.suffice(now_ms));
        let mut stored: HashMap<_, _> = redundant.iter().map(|(number, _)| (*number, false)).collect();
        let items = needed.iter().map(|(number, _)| Addition { phone_number: number.to_string(), ..details.clone() });
        let bulk = Bulk { items: items.collect(), ..Bulk::default() };
        if !needed.is_empty()
            && let Ok(response) = self.services().suppressions.add_pushed_list(tenant, bulk).await
        {
            let written =
                needed.iter().zip(response.items).filter(|(_, item)| item.outcome == BulkItemOutcome::Acknowledged);
            stored.extend(written.map(|((number, earlier), _)| (*number, earlier.added_ms.is_empty())));
        }
        stored
    }
}

fn lacks_opt_out(evaluation: &Evaluation) -> bool {
    matches!(evaluation.verdict, Verdict::Clear | Verdict::Listed)
        && !evaluation.reasons.contains(&Reason::ConsumerOptOut)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_definite_verdict_without_opt_out_skips_search() {
        use dnc_cluster::testing::{clear_evaluation, listed_evaluation};
        let listed_for = |reason| Evaluation { reasons: vec![reason], ..listed_evaluation("any") };
        let evaluations = [
            clear_evaluation("federal"),
            listed_for(Reason::FederalDncRegistry),
            listed_for(Reason::ConsumerOptOut),
            Evaluation::unavailable(),
        ];
        assert_eq!(evaluations.each_ref().map(lacks_opt_out), [true, true, false, false]);
    }
}
