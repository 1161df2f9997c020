//! Enters the requests not to be called that other records contain: reported calls, and the rows of customer files.

use std::collections::BTreeSet;

use dnc_clock::now_ms;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::suppression::{Origin, PREVIOUS_IMPORT_FIELD, Scope, Suppression};
use dnc_core::shard::command::Addition;
use dnc_proto::internal::SuppressionDetails;
use prost::Message;
use tokio::time::Instant;

use super::batch::PendingEntry;
use super::target::writable_registry;
use super::{BulkItemOutcome, DEFAULT_REGISTRY, Error, Suppressions, ids, new_request_id, scopes};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StopRequest {
    pub number: PhoneNumber,
    /// In Unix milliseconds. Without it, the request counts as made now.
    pub requested_ms: Option<u64>,
    pub scope: Scope,
    /// Empty unless the request was made in a call with an ID.
    pub call_id: String,
}

/// Where requests were read.
pub struct RequestSource<'a> {
    pub reason: &'static str,
    pub name: &'a str,
    pub author: &'a str,
    pub import: Option<RequestId>,
    /// Whether it is a table that is exported again and again, so that a date can be that of the row's last change.
    pub is_table: bool,
    /// When the same table was last imported whole, in Unix milliseconds. A new request was made after that export.
    pub previous_ms: Option<u64>,
}

#[derive(Default)]
pub struct RequestCounts {
    /// Requests that have an active opt-out now.
    pub entered: u64,
    /// Requests that the person has taken back, by opting in later.
    pub outranked: u64,
}

impl Suppressions {
    /// Fails unless each request has an opt-out or was outranked. A retry adds nothing twice.
    pub async fn add_stop_requests(
        &self,
        tenant: TenantId,
        requests: BTreeSet<StopRequest>,
        source: RequestSource<'_>,
    ) -> Result<RequestCounts, Error> {
        let (deadline, mut counts) = (Instant::now() + self.timeout, RequestCounts::default());
        if requests.is_empty() {
            return Ok(counts);
        }
        let snapshot = self.await_registries(&[DEFAULT_REGISTRY]).await?;
        let registry = writable_registry(&snapshot, tenant, DEFAULT_REGISTRY)?.id;
        let numbers = requests.iter().map(|request| request.number).filter(|_| snapshot.catalog.level >= LEVEL_5);
        let histories = self.opt_out_histories((tenant, registry), numbers.collect(), deadline).await?;
        let (now, mut items, mut is_blocked) = (now_ms(), Vec::new(), Vec::new());
        for request in requests {
            let history = histories.get(&request.number);
            if request.requested_ms.is_some_and(|ms| history.is_some_and(|history| history.last_opt_in_ms > Some(ms))) {
                counts.outranked += 1;
                continue;
            }
            let identity =
                format!("{:?}", (request.number.to_u64(), request.requested_ms, &request.scope, &request.call_id));
            let hash = source.import.unwrap_or(RequestId(0)).namespaced(identity.as_bytes());
            // An entry that has ended can never be active again, so the next one needs another ID.
            let mut ids = (0..).map(|generation| ids::for_stop_request(tenant, hash, generation));
            let id = ids.find(|id| history.is_none_or(|history| !history.ended.contains(id))).expect("endless");
            let (number, mut suppression) = (request.number, request.into_entry(id, tenant, &source, now));
            scopes::normalize(&snapshot.catalog, &mut suppression);
            let blocking = history.iter().flat_map(|history| &history.active).filter(|entry| {
                (entry.origin, &entry.scope, entry.expires_ms) == (Origin::Consumer, &Scope::Tenant, None)
            });
            let blocked_ms = blocking.map(|entry| entry.requested_ms.unwrap_or(entry.added_ms)).max();
            // Without its date, the row is a repeat, unless it ends an exemption.
            if source.is_table && blocked_ms.is_some() && suppression.requested_ms > blocked_ms {
                suppression.requested_ms = None;
            }
            is_blocked.push(blocked_ms.is_some());
            items.push(PendingEntry {
                position: items.len() as u64,
                addition: Addition { number, registry, suppression },
            });
        }
        let request_id = new_request_id();
        let summary = self.write_items(tenant, request_id, items, deadline).await;
        self.counters.add_suppressions(tenant, summary.added, 0);
        for (position, outcome) in summary.outcomes {
            match outcome {
                BulkItemOutcome::Acknowledged => {}
                BulkItemOutcome::Rejected(error)
                    if error.code == "too_many_entries" && is_blocked[position as usize] => {}
                BulkItemOutcome::Unknown => return Err(Error::Unconfirmed),
                failed => {
                    let cause = failed.diagnostic().map(|error| error.message).unwrap_or_default();
                    return Err(Error::NotApplied { reason: format!("an opt-out was not added: {cause}"), request_id });
                }
            }
            counts.entered += 1;
        }
        Ok(counts)
    }
}

impl StopRequest {
    fn into_entry(self, id: RequestId, tenant: TenantId, source: &RequestSource<'_>, now_ms: u64) -> Suppression {
        let previous = source.previous_ms.filter(|_| self.requested_ms.is_none());
        let previous = previous.map(|ms| (PREVIOUS_IMPORT_FIELD.into(), dnc_clock::format_rfc3339(ms)));
        let details = SuppressionDetails {
            reason: source.reason.into(),
            source: source.name.into(),
            added_by: source.author.into(),
            metadata: (!self.call_id.is_empty())
                .then(|| ("call_id".into(), self.call_id))
                .into_iter()
                .chain(previous)
                .collect(),
            ..Default::default()
        };
        Suppression {
            scope: self.scope,
            requested_ms: self.requested_ms.map(|ms| ms.min(now_ms)),
            details: details.encode_to_vec(),
            import: source.import,
            ..Suppression::new(id, tenant, Origin::Consumer, now_ms)
        }
    }
}
