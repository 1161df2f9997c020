//! A claim binds a request ID to its content before the request is executed. Reusing the ID with other content is
//! rejected, even if that content would go to another shard.

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::RequestId;
use dnc_core::shard::command::ShardReply;

use super::{ApplyResult, previous_outcome};
use crate::shard::requests::{AppliedOutcome, AppliedRequest, Fingerprint, RequestKind};
use crate::shard::{Shard, keys};

impl Shard {
    pub(super) fn claim(&self, request: RequestId, content_hash: u128, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        let fingerprint = Fingerprint::new(RequestKind::Claim, &content_hash);
        if previous_outcome(self.requests.lock().status(request, fingerprint))?.is_some() {
            return Ok(ShardReply::Claimed { first: false });
        }
        self.record_request(AppliedRequest { request, fingerprint, outcome: AppliedOutcome::Claimed }, tx);
        tx.commit()?;
        Ok(ShardReply::Claimed { first: true })
    }

    pub(super) fn unclaim(&self, request: RequestId, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        if let Some(index) = self.requests.lock().remove(request) {
            tx.delete(&keys::request(index));
        }
        tx.commit()?;
        Ok(ShardReply::Done)
    }
}
