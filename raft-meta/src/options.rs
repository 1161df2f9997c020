//! The startup configuration of a meta voter.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use dnc_consensus::{DiskOptions, HostOptions};
use dnc_core::catalog::{MAX_NODES, MAX_SHARDS};
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::bootstrap::member::VOTER_ID_LIMIT;

/// More voters would only slow down commits.
pub(crate) const MAX_VOTERS: usize = 7;

/// A meta voter's configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Options {
    /// This voter's ID, which must be in `voters`.
    pub id: u64,
    /// The directory for all of this voter's data.
    pub data_dir: PathBuf,
    /// All voters, including this one, as a list of strings or one comma-separated string.
    #[serde(deserialize_with = "voters")]
    pub voters: Vec<Voter>,
    /// The number of shards. Used only at bootstrap.
    #[serde(default = "default_shards")]
    pub shards: u32,
    /// The number of replicas per shard. Used only at bootstrap.
    #[serde(default = "default_replication")]
    pub replication: u32,
    /// How many nodes must join before the shards are placed. Used only at bootstrap.
    #[serde(default = "default_initial_nodes")]
    pub initial_nodes: u32,
    /// A node's replicas are rebuilt on other nodes after it has been down for this many seconds. 0 means never.
    #[serde(default = "default_replace_after_s")]
    pub replace_after_s: u64,
    /// How many corrupt nodes may be replaced automatically at the same time. 0 disables this.
    #[serde(default = "default_repairs_at_once")]
    pub repairs_at_once: usize,
    /// Whether replicas are moved onto new nodes without an operator.
    #[serde(default)]
    pub auto_rebalance: bool,
    /// Failure zone, for the cluster status.
    #[serde(default)]
    pub zone: String,
    /// The thresholds for a full or stalled disk, at which the voter gives up leadership and stops writing.
    #[serde(default = "default_disk")]
    pub disk: DiskOptions,
    /// Timing of the Raft group.
    #[serde(default)]
    pub raft: HostOptions,
    /// Whether the voter deliberately accepts unauthenticated connections. This is reported to other processes.
    #[serde(skip)]
    pub is_open: bool,
    /// Whether the whole cluster runs in this process, and therefore on this release.
    #[serde(skip)]
    pub is_one_process: bool,
}

/// A voter's ID and addresses. The text form is `id=host:port/host:port`, with the service address before the Raft
/// address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The voter ID, from 1 to 999.
    pub id: u64,
    /// The gRPC address for nodes, routers, and other voters during bootstrap.
    pub service: String,
    /// The address for Raft traffic from other voters.
    pub raft: String,
}

/// The text is not a valid [`Voter`].
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "invalid voter {0:?}: expected id=host:port/host:port (service address, then Raft address), with an ID from 1 \
     to 999"
)]
pub struct ParseVoterError(String);

/// Why [`Options`] are invalid.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum MetaOptionsError {
    /// No voters, or too many.
    #[error("a meta group must have 1 to {MAX_VOTERS} voters, but {0} are listed")]
    VoterCount(usize),
    #[error("voter {0} is listed twice")]
    DuplicateVoter(u64),
    #[error("this is voter {0}, which is not in the voter list")]
    NotAVoter(u64),
    /// The bootstrap settings are out of range or inconsistent.
    #[error(
        "a cluster must have 1 to {MAX_SHARDS} shards, 1 to 7 replicas per shard, and at least as many initial \
         nodes as replicas (at most {MAX_NODES}); the settings have {shards} shards, {replication} replicas and \
         {initial_nodes} initial nodes"
    )]
    BootstrapSettings {
        /// The configured number of shards.
        shards: u32,
        /// The configured number of replicas per shard.
        replication: u32,
        /// The configured number of initial nodes.
        initial_nodes: u32,
    },
}

fn default_shards() -> u32 {
    16
}

fn default_replication() -> u32 {
    3
}

/// Longer than a machine takes to reboot.
fn default_replace_after_s() -> u64 {
    900
}

fn default_repairs_at_once() -> usize {
    1
}

/// Lower thresholds than a node's. On a shared disk the nodes stop writing first, and the meta group can still commit
/// the changes that free space.
fn default_disk() -> DiskOptions {
    DiskOptions { free_mib_min: 128, free_percent_min: 0, ..DiskOptions::default() }
}

fn default_initial_nodes() -> u32 {
    3
}

// === impl Options ===

impl Options {
    /// Creates options for one voter, with defaults for all other settings.
    pub fn new(id: u64, data_dir: PathBuf, voters: Vec<Voter>) -> Self {
        Self {
            id,
            data_dir,
            voters,
            shards: default_shards(),
            replication: default_replication(),
            initial_nodes: default_initial_nodes(),
            replace_after_s: default_replace_after_s(),
            repairs_at_once: default_repairs_at_once(),
            auto_rebalance: false,
            zone: String::new(),
            disk: default_disk(),
            raft: HostOptions::default(),
            is_open: false,
            is_one_process: false,
        }
    }

    /// Validates the options. Call it before writing any data or serving requests.
    pub fn validate(&self) -> Result<(), MetaOptionsError> {
        if !(1..=MAX_VOTERS).contains(&self.voters.len()) {
            return Err(MetaOptionsError::VoterCount(self.voters.len()));
        }
        let mut ids = BTreeSet::new();
        for voter in &self.voters {
            if !ids.insert(voter.id) {
                return Err(MetaOptionsError::DuplicateVoter(voter.id));
            }
        }
        if !ids.contains(&self.id) {
            return Err(MetaOptionsError::NotAVoter(self.id));
        }
        let is_valid = (1..=MAX_SHARDS).contains(&self.shards)
            && (1..=7).contains(&self.replication)
            && self.initial_nodes >= self.replication
            && self.initial_nodes as usize <= MAX_NODES;
        if !is_valid {
            return Err(MetaOptionsError::BootstrapSettings {
                shards: self.shards,
                replication: self.replication,
                initial_nodes: self.initial_nodes,
            });
        }
        Ok(())
    }
}

// === impl Voter ===

impl fmt::Display for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}/{}", self.id, self.service, self.raft)
    }
}

impl FromStr for Voter {
    type Err = ParseVoterError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = || ParseVoterError(text.to_owned());
        let (id, addresses) = text.trim().split_once('=').ok_or_else(invalid)?;
        let (service, raft) = addresses.split_once('/').ok_or_else(invalid)?;
        let id: u64 = id.parse().map_err(|_| invalid())?;
        if !(1..VOTER_ID_LIMIT).contains(&id) || !is_address(service) || !is_address(raft) {
            return Err(invalid());
        }
        Ok(Self { id, service: service.to_owned(), raft: raft.to_owned() })
    }
}

/// Whether `text` has the form `host:port`. The host is not resolved.
fn is_address(text: &str) -> bool {
    text.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && !host.contains(|c: char| c.is_whitespace() || c == '/')
            && port.parse::<u16>().is_ok_and(|port| port != 0)
    })
}

impl Serialize for Voter {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Voter {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

/// Deserializes voters from a list (config files) or a comma-separated string (flags and environment variables).
fn voters<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Voter>, D::Error> {
    struct VoterListVisitor;

    impl<'de> Visitor<'de> for VoterListVisitor {
        type Value = Vec<Voter>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("voters as id=host:port/host:port, in a list or separated by commas")
        }

        fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self::Value, E> {
            text.split(',').map(|voter| voter.parse().map_err(E::custom)).collect()
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
            let mut voters = Vec::new();
            while let Some(voter) = seq.next_element()? {
                voters.push(voter);
            }
            Ok(voters)
        }
    }

    deserializer.deserialize_any(VoterListVisitor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three_voters() -> Vec<Voter> {
        ["1=a:1/a:2", "2=b:1/b:2", "3=[::1]:1/c.example:2"].iter().map(|text| text.parse().expect("a voter")).collect()
    }

    #[test]
    fn voter_round_trips_through_text() {
        for voter in three_voters() {
            assert_eq!(voter.to_string().parse(), Ok(voter));
        }
        for invalid in ["", "1", "1=a:1", "0=a:1/a:2", "1000=a:1/a:2", "x=a:1/a:2", "1=a/a:2", "1=:1/a:2", "1=a:1/a:0"]
        {
            assert_eq!(invalid.parse::<Voter>(), Err(ParseVoterError(invalid.to_owned())), "{invalid}");
        }
    }

    #[test]
    fn voters_parse_from_list_or_comma_separated_string() {
        let list = r#"{"id":1,"data_dir":"d","voters":["1=a:1/a:2","2=b:1/b:2"]}"#;
        let commas = r#"{"id":1,"data_dir":"d","voters":"1=a:1/a:2, 2=b:1/b:2"}"#;
        for text in [list, commas] {
            let options: Options = serde_json::from_str(text).expect("options");
            assert_eq!(options.voters, three_voters()[..2]);
            assert_eq!((options.shards, options.replication), (16, 3));
        }
    }

    #[test]
    fn invalid_options_are_rejected() {
        let valid = Options::new(1, "d".into(), three_voters());
        assert_eq!(valid.validate(), Ok(()));
        let error_with = |change: fn(&mut Options)| {
            let mut options = valid.clone();
            change(&mut options);
            options.validate().expect_err("the options should be rejected")
        };
        assert_eq!(error_with(|o| o.voters.clear()), MetaOptionsError::VoterCount(0));
        assert_eq!(error_with(|o| o.voters[1].id = 1), MetaOptionsError::DuplicateVoter(1));
        assert_eq!(error_with(|o| o.id = 9), MetaOptionsError::NotAVoter(9));
        assert!(matches!(error_with(|o| o.initial_nodes = 2), MetaOptionsError::BootstrapSettings { .. }));
        assert!(matches!(error_with(|o| o.shards = 0), MetaOptionsError::BootstrapSettings { .. }));
    }
}
