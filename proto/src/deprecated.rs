//! Aliases for names that earlier releases exported. Programs that use the Rust client also depend on this crate.

use crate::internal::{NodeCheckRequest, VoterSeen, VotersResponse};
use crate::{CheckResponseEncoder, MalformedCheckError, ProtocolVersions, ShardCheck};

/// The earlier name of [`CheckResponseEncoder`].
#[deprecated(since = "0.4.0", note = "renamed to `CheckResponseEncoder`")]
pub type Preparing = CheckResponseEncoder;

/// The earlier name of [`ShardCheck`].
#[deprecated(since = "0.4.0", note = "renamed to `ShardCheck`")]
pub type ShardQuestion = ShardCheck;

/// The earlier name of [`MalformedCheckError`].
#[deprecated(since = "0.4.0", note = "renamed to `MalformedCheckError`")]
pub type BadQuestion = MalformedCheckError;

impl ProtocolVersions {
    /// The earlier name of [`Self::IMPLICIT`].
    #[deprecated(since = "0.4.0", note = "renamed to `IMPLICIT`")]
    pub const UNSAID: Self = Self::IMPLICIT;
}

impl NodeCheckRequest {
    /// The earlier name of [`Self::push_shard`].
    #[deprecated(since = "0.4.0", note = "renamed to `push_shard`")]
    pub fn ask(&mut self, shard: u32, generation: u64, digits: impl ExactSizeIterator<Item = u64>) {
        self.push_shard(shard, generation, digits);
    }

    /// The earlier name of [`Self::shard_checks`].
    #[deprecated(since = "0.4.0", note = "renamed to `shard_checks`")]
    pub fn questions(&self) -> Result<impl Iterator<Item = ShardCheck> + '_, MalformedCheckError> {
        self.shard_checks()
    }
}

impl VoterSeen {
    /// The earlier name of [`Self::is_member`].
    #[deprecated(since = "0.4.0", note = "renamed to `is_member`")]
    pub fn belongs(&self) -> bool {
        self.is_member()
    }
}

impl VotersResponse {
    /// The earlier name of [`Self::has_quorum`].
    #[deprecated(since = "0.4.0", note = "renamed to `has_quorum`")]
    pub fn decides(&self) -> bool {
        self.has_quorum()
    }
}
