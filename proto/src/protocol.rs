//! Which versions of the protocol between the cluster's own processes a release speaks.
//!
//! Messages grow by fields that older releases pass over, and that needs no new version. One is counted up when a process
//! has to know whether its peer understands something; the old one is given up when no supported release needs it. Every
//! call names what its sender speaks, under [`PROTOCOL_KEY`], and both sides go by the newest version that they share.

use std::fmt;
use std::str::FromStr;

/// Metadata key under which a call names the versions that its sender speaks: `OLDEST-NEWEST`.
pub const PROTOCOL_KEY: &str = "dnc-protocol";

/// A range of protocol versions. It is never empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProtocolVersions {
    oldest: u32,
    newest: u32,
}

/// The text is not `OLDEST-NEWEST`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid protocol versions {0:?}: expected OLDEST-NEWEST")]
pub struct ParseProtocolVersionsError(String);

/// Two processes that have no protocol version in common.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "no common protocol version: this process supports {ours} and its peer supports {theirs}; upgrade the older one"
)]
pub struct NoCommonVersion {
    /// What the process speaks that was called.
    pub ours: ProtocolVersions,
    /// What its caller speaks.
    pub theirs: ProtocolVersions,
}

// === impl ProtocolVersions ===

impl ProtocolVersions {
    /// What this release speaks.
    pub const OURS: Self = Self { oldest: 1, newest: 1 };

    /// What a process speaks that does not say.
    pub const UNSAID: Self = Self { oldest: 1, newest: 1 };

    /// The versions from `oldest` to `newest`; `None` if there are none.
    pub const fn new(oldest: u32, newest: u32) -> Option<Self> {
        if oldest <= newest { Some(Self { oldest, newest }) } else { None }
    }

    /// The newest version that both this process and its caller speak.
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
    fn two_releases_go_by_the_newest_version_that_both_speak() {
        for (ours, theirs, common) in [("1-1", "1-1", 1), ("1-3", "2-5", 3), ("2-5", "1-3", 3), ("4-4", "1-9", 4)] {
            assert_eq!(versions(ours).common(versions(theirs)), Ok(common), "{ours} and {theirs}");
        }
    }

    #[test]
    fn who_has_no_version_in_common_is_told_both_ranges() {
        for (ours, theirs) in [("1-2", "3-4"), ("3-4", "1-2")] {
            let refused = versions(ours).common(versions(theirs)).expect_err("nothing in common").to_string();
            assert!(refused.contains(&format!("this process supports {ours}")), "{refused}");
            assert!(refused.contains(&format!("its peer supports {theirs}")), "{refused}");
        }
    }

    #[test]
    fn versions_survive_their_text_and_nonsense_is_refused() {
        assert_eq!(versions("2-17").to_string(), "2-17");
        for text in ["", "1", "-", "2-1", "1-", "a-b", "1-2-3", "-1-2"] {
            assert!(text.parse::<ProtocolVersions>().is_err(), "{text:?}");
        }
    }
}
