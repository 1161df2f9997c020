//! Reads from the shards the opt-outs, refusals and removals that were entered while the audit log was closed, or just
//! before a restore. They can amend a call that was reported earlier.

use std::collections::{BTreeMap, BTreeSet};

use dnc_audit::search::CATCH_UP_TIMEOUT;
use dnc_audit::{Error, convert};
use dnc_core::base::ids::{ShardId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::tenant::TenantOptions;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::REFUSED_REASON;
use dnc_core::optouts::suppression::{Origin, Scope};
use dnc_core::shard::number_history::{HistoryQuery, NumberHistory};
use tokio::time::Instant;

use crate::ComplianceService;
use crate::calls::history::query_history;
use crate::period::Period;
use crate::violations::events::{
    AnswerEvent, EventKind, OptOutEvent, RemovalEvent, ReportEvent, UNLOGGED, latest_request_ms,
};
use crate::violations::facts::{ScopeHash, TextHash};

const MAX_NUMBERS_PER_QUERY: usize = if cfg!(test) { 1 } else { 2_000 };

impl ComplianceService {
    /// Returns all stored entries of these numbers if the log may lack some, and otherwise none. The matcher drops
    /// those that the log has too.
    pub(crate) async fn unlogged_events(
        &self,
        tenant: TenantId,
        period: &Period,
        numbers: impl IntoIterator<Item = u64>,
    ) -> Result<Vec<ReportEvent>, Error> {
        let (catalog, mut events) = (&self.cluster.snapshot().catalog, Vec::new());
        let reopened_ms =
            period.coverage.last_reopened_ms().max(period.restored_ms).filter(|_| catalog.level >= LEVEL_5);
        let Some((reopened_ms, owner)) = reopened_ms.zip(catalog.tenants.get(&tenant)) else { return Ok(events) };
        let mut by_shard = BTreeMap::<_, Vec<_>>::new();
        for number in BTreeSet::from_iter(numbers).into_iter().flat_map(PhoneNumber::from_u64) {
            by_shard.entry(ShardId(number.block().shard(catalog.shard_map.shards()))).or_default().push(number);
        }
        for (shard, numbers) in by_shard {
            for numbers in numbers.chunks(MAX_NUMBERS_PER_QUERY) {
                let query = HistoryQuery { tenant, numbers: numbers.into(), versions: Vec::new() };
                let (_, page) = query_history(&self.cluster, shard, query, Instant::now() + CATCH_UP_TIMEOUT).await;
                if page.numbers.len() < numbers.len() {
                    return Err(dnc_cluster::QueryError::NoResponse(shard).into());
                }
                for (number, history) in numbers.iter().zip(&page.numbers) {
                    let event = |kind| ReportEvent { number: number.to_u64(), at_ms: 0, record: UNLOGGED, kind };
                    events.extend(stored_events(history, &owner.options, reopened_ms).into_iter().map(event));
                }
            }
        }
        Ok(events)
    }
}

/// An imported entry keeps its original time, so all that is known is that it was entered by `reopened_ms`.
fn stored_events(history: &NumberHistory, options: &TenantOptions, reopened_ms: u64) -> Vec<EventKind> {
    let mut events = Vec::new();
    for (_, opt_out, removal) in &history.opt_outs {
        let (id, from_ms) = (TextHash::new(&opt_out.id.to_string()), opt_out.added_ms);
        let requested_ms = opt_out.requested_ms.map_or([from_ms; 2], |ms| [ms, latest_request_ms(ms)]);
        events.push(EventKind::OptOut(Box::new(OptOutEvent {
            id,
            brand: if let Scope::Brand(name) = &opt_out.scope { name.as_str().into() } else { Box::default() },
            names: match &opt_out.scope {
                Scope::Tenant => ScopeHash::default(),
                Scope::Brand(name) => ScopeHash::new(name, ""),
                Scope::Campaign(name) => ScopeHash::new("", name),
            },
            is_undeclared: !options.recognizes(&opt_out.scope),
            is_by_consumer: opt_out.origin == Origin::Consumer,
            // The history omits the author, so any entry of the company's may be a reply that awaits review.
            is_review: opt_out.origin != Origin::Consumer,
            is_undated: opt_out.import.is_some() && opt_out.requested_ms.is_none(),
            undated_from_ms: 0,
            is_do_not_call: false,
            entered_ms: from_ms.max(reopened_ms),
            from_ms,
            requested_ms: requested_ms.map(|ms| ms.min(from_ms)),
            until_ms: opt_out.expires_ms.unwrap_or(u64::MAX),
        })));
        let removal = removal.iter().map(|end| RemovalEvent { id, at_ms: end.removed_ms, is_undo: end.is_undone() });
        events.extend(removal.map(EventKind::Removal));
    }
    events.extend(history.answers.0.iter().map(|answer| EventKind::Answer(AnswerEvent(u64::MAX, *answer).into())));
    for (refusal, end) in &history.exemptions {
        if end.as_ref().is_some_and(|end| end.reason == REFUSED_REASON && !end.is_undone()) {
            let entered_ms = refusal.granted_ms;
            events.push(EventKind::Refusal(Box::new(OptOutEvent {
                id: TextHash::new(&refusal.id.to_string()),
                names: ScopeHash::new(&refusal.brand(), ""),
                brand: refusal.brand().into(),
                is_undeclared: false,
                is_by_consumer: true,
                is_review: false,
                is_undated: false,
                undated_from_ms: 0,
                is_do_not_call: !refusal.basis.is_consent(),
                entered_ms,
                from_ms: entered_ms,
                // Only the log says whether the person consented again, so every call until the entry is in doubt.
                requested_ms: [convert::midnight_ms(refusal.since).min(entered_ms), entered_ms],
                until_ms: entered_ms,
            })));
        }
    }
    events
}
