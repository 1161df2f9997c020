//! Somebody made sure that a number's entries still hold.

use dnc_clock::now_ms;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;

use super::{Error, Suppressions, Verification, entry, outcome_of};
use crate::telemetry;

/// What was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// How many entries.
    pub entries: u64,
    /// The number.
    pub number: PhoneNumber,
    /// The registry.
    pub registry: String,
    /// When, milliseconds since 1970.
    pub verified_ms: u64,
}

impl From<Verified> for v1::VerifySuppressionResponse {
    fn from(verified: Verified) -> Self {
        Self {
            verified: verified.entries,
            phone_number: verified.number.to_string(),
            registry: verified.registry,
            last_verified_at: entry::shown_time(verified.verified_ms),
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Notes that the entries of a number were verified now.
    pub async fn verify(&self, tenant: TenantId, verification: Verification) -> Result<Verified, Error> {
        let outcome = self.try_verify(tenant, verification).await;
        telemetry::suppression("verify", outcome_of(&outcome));
        outcome
    }

    async fn try_verify(&self, tenant: TenantId, verification: Verification) -> Result<Verified, Error> {
        let number = entry::number(&verification.phone_number)?;
        let request = entry::request_id(&verification.request_id)?;
        let may_be_repeated = !verification.request_id.is_empty();
        let target = self.target(tenant, number, &verification.registry, request).await?;
        let mut verified_ms = now_ms();
        let command = ShardCommand::Verify { request, number, registry: target.registry, tenant, verified_ms };
        let entries = match self.write(&target, &command).await? {
            ShardReply::Verified { entries } => entries,
            _ => return Err(Error::Unexpected),
        };
        if may_be_repeated && entries > 0 {
            // The first of these requests was earlier, and its time is what was noted.
            let noted = self.entries(tenant, &target).await?.into_iter().map(|entry| entry.verified_ms).max();
            verified_ms = noted.unwrap_or(verified_ms);
        }
        self.log(&target, "opt-outs verified");
        Ok(Verified { entries, number, registry: target.registry_name, verified_ms })
    }
}
