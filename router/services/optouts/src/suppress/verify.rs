//! Records that a client has confirmed that a number's opt-outs are still valid.

use dnc_clock::now_ms;
use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_proto::v1;

use super::{Error, Suppressions, Verification, entry, outcome_label};
use crate::telemetry;

/// The result of marking a number's opt-outs as verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyResult {
    /// How many entries were marked.
    pub entries: u64,
    /// The phone number from the request.
    pub number: PhoneNumber,
    pub registry: String,
    /// The verification time, in Unix milliseconds.
    pub verified_ms: u64,
}

impl From<VerifyResult> for v1::VerifySuppressionResponse {
    fn from(verified: VerifyResult) -> Self {
        Self {
            verified: verified.entries,
            phone_number: verified.number.to_string(),
            registry: verified.registry,
            last_verified_at: entry::format_time(verified.verified_ms),
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Sets the last-verified time of a number's entries to now.
    pub async fn verify(&self, tenant: TenantId, verification: Verification) -> Result<VerifyResult, Error> {
        let result = self.try_verify(tenant, verification).await;
        telemetry::count_suppression("verify", outcome_label(&result));
        result
    }

    async fn try_verify(&self, tenant: TenantId, verification: Verification) -> Result<VerifyResult, Error> {
        let number = super::parse_number(&verification.phone_number)?;
        let request_id = super::request_id_or_new(&verification.request_id)?;
        let may_be_retry = !verification.request_id.is_empty();
        let target = self.resolve_target(tenant, number, &verification.registry, request_id).await?;
        let mut verified_ms = now_ms();
        let command =
            ShardCommand::Verify { request: request_id, number, registry: target.registry, tenant, verified_ms };
        let entries = match self.write(&target, &command).await? {
            ShardReply::Verified { entries } => entries,
            _ => return Err(Error::Unexpected),
        };
        if may_be_retry && entries > 0 {
            // If this is a retry, the shard stored the first attempt's time, so return that.
            let stored_ms =
                self.active_entries(tenant, &target).await?.into_iter().map(|entry| entry.verified_ms).max();
            verified_ms = stored_ms.unwrap_or(verified_ms);
        }
        self.log(&target, "opt-outs verified");
        Ok(VerifyResult { entries, number, registry: target.registry_name, verified_ms })
    }
}
