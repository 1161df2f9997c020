//! Applies increments to the daily counters of tenants.

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::codec;
use dnc_core::shard::counts::Counts;
use jiff::civil::Date;

use super::{ApplyResult, previous_outcome};
use crate::shard::requests::{AppliedOutcome, AppliedRequest, Fingerprint, RequestKind};
use crate::shard::{Shard, keys, limits, records};

impl Shard {
    pub(super) fn add_counts(
        &self,
        request: RequestId,
        tenant: TenantId,
        day: Date,
        increments: &Counts,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        // The fingerprint includes the increments, so the same ID with other values is a different request.
        let fingerprint = Fingerprint::new(RequestKind::AddCounts, &(tenant, day, increments));
        if let Some(outcome) = previous_outcome(self.requests.lock().status(request, fingerprint))? {
            return Ok(outcome.to_reply(request));
        }
        let key = keys::counts(day, tenant);
        let mut counts: Counts = records::read(tx.state(), &key)?.unwrap_or_default();
        limits::check_increments(&counts, increments)?;
        counts.add(increments);
        tx.put(&key, &codec::encode(&counts));
        self.record_request(AppliedRequest { request, fingerprint, outcome: AppliedOutcome::Counted }, tx);
        tx.commit()?;
        Ok(AppliedOutcome::Counted.to_reply(request))
    }
}
