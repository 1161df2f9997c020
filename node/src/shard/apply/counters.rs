//! Applies increments to the daily counters of tenants.

use dnc_consensus::Transition;
use dnc_core::codec;
use dnc_core::counts::Counts;
use dnc_core::ids::{RequestId, TenantId};
use jiff::civil::Date;

use super::{ApplyResult, previous_outcome};
use crate::shard::requests::{AppliedRequest, Fingerprint, Outcome, RequestKind};
use crate::shard::{Shard, keys, limits, records};

impl Shard {
    pub(super) fn add_counts(
        &self,
        request: RequestId,
        tenant: TenantId,
        day: Date,
        increments: &Counts,
        tx: &mut Transition<'_>,
    ) -> ApplyResult {
        // The fingerprint includes the increments, so the same ID with other values is a different request.
        let fingerprint = Fingerprint::new(RequestKind::Count, &(tenant, day, increments));
        if let Some(outcome) = previous_outcome(self.requests.lock().status(request, fingerprint))? {
            return Ok(outcome.reply(request));
        }
        let key = keys::counts(day, tenant);
        let mut counts: Counts = records::read(tx.state(), &key)?.unwrap_or_default();
        limits::check_increments(&counts, increments)?;
        counts.add(increments);
        tx.put(&key, &codec::encode(&counts));
        self.record_request(AppliedRequest { request, subject: fingerprint, outcome: Outcome::Counted }, tx);
        tx.commit()?;
        Ok(Outcome::Counted.reply(request))
    }
}
