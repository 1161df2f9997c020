//! Version negotiation for the protocol between the cluster's own processes.
//!
//! Adding a field that older releases ignore needs no new version. The version is incremented when a process must know
//! whether its peer supports something, and an old version is dropped when no supported release needs it. Every RPC
//! carries its sender's range under [`PROTOCOL_KEY`], and both sides use the newest version that they share.

use std::fmt;
use std::str::FromStr;

/// Metadata key for the versions that an RPC's sender supports, as `OLDEST-NEWEST`.
pub const PROTOCOL_KEY: &str = "dnc-protocol";

/// A range of protocol versions. It is never empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProtocolVersions {
    oldest: u32,
    newest: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid protocol versions {0:?}: expected OLDEST-NEWEST")]
pub struct ParseProtocolVersionsError(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "no common protocol version: this process supports {ours} and its peer supports {theirs}; upgrade the older one"
)]
pub struct NoCommonVersion {
    /// The versions that the server supports.
    pub ours: ProtocolVersions,
    /// The versions that the client supports.
    pub theirs: ProtocolVersions,
}

// === impl ProtocolVersions ===

impl ProtocolVersions {
    /// The versions that this release supports.
    pub const OURS: Self = Self { oldest: 1, newest: 1 };

    /// The versions assumed for a peer that sends none.
    pub const IMPLICIT: Self = Self { oldest: 1, newest: 1 };

    /// The inclusive range from `oldest` to `newest`, or `None` if it is empty.
    pub const fn new(oldest: u32, newest: u32) -> Option<Self> {
        if oldest <= newest { Some(Self { oldest, newest }) } else { None }
    }

    /// The newest version that both this process and its peer support.
    pub fn common(self, theirs: Self) -> Result<u32, NoCommonVersion> {
        let newest = self.newest.min(theirs.newest);
        if newest >= self.oldest.max(theirs.oldest) { Ok(newest) } else { Err(NoCommonVersion { ours: self, theirs }) }
    }
}

impl fmt::Display for ProtocolVersions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.oldest, self.newest)
    }
}

impl FromStr for ProtocolVersions {
    type Err = ParseProtocolVersionsError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let range = || {
            let (oldest, newest) = text.split_once('-')?;
            Self::new(oldest.parse().ok()?, newest.parse().ok()?)
        };
        range().ok_or_else(|| ParseProtocolVersionsError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(text: &str) -> ProtocolVersions {
        text.parse().expect("versions")
    }

    #[test]
    fn negotiates_newest_common_version() {
        for (ours, theirs, common) in [("1-1", "1-1", 1), ("1-3", "2-5", 3), ("2-5", "1-3", 3), ("4-4", "1-9", 4)] {
            assert_eq!(versions(ours).common(versions(theirs)), Ok(common), "{ours} and {theirs}");
        }
    }

    #[test]
    fn no_common_version_error_has_both_ranges() {
        for (ours, theirs) in [("1-2", "3-4"), ("3-4", "1-2")] {
            let error = versions(ours).common(versions(theirs)).expect_err("nothing in common").to_string();
            assert!(error.contains(&format!("this process supports {ours}")), "{error}");
            assert!(error.contains(&format!("its peer supports {theirs}")), "{error}");
        }
    }

    #[test]
    fn parses_valid_ranges_and_rejects_invalid_ones() {
        assert_eq!(versions("2-17").to_string(), "2-17");
        for text in ["", "1", "-", "2-1", "1-", "a-b", "1-2-3", "-1-2"] {
            assert!(text.parse::<ProtocolVersions>().is_err(), "{text:?}");
        }
    }
}
