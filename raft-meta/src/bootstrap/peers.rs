//! Polls the other meta voters with `Hello` RPCs until this voter can bootstrap or join a cluster.
//!
//! An *incarnation* is the random ID of a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::LogPosition;
use dnc_core::base::release::{self, ReleaseTooOldError};
use dnc_meta_client::{channel, describe};
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, HelloResponse};
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tracing::{info, warn};

use super::decide::{BootstrapStep, BootstrappedPeer, CommittedMembers, PeerState, decide};
use super::{Bootstrap, BootstrapError, Identity, JoinRecord};
use crate::options::Voter;

const HELLO_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum time between log messages about what the voter is waiting for.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// A peer's response, or the reason that there is none.
pub(crate) type HelloResult = Result<HelloResponse, String>;

/// Clients for all other configured voters. Clones share the connections.
#[derive(Clone)]
pub(crate) struct PeerClients {
    me: Identity,
    services: BTreeMap<u64, MetaServiceClient<Channel>>,
}

// === impl PeerClients ===

impl PeerClients {
    /// Creates clients for all `voters` except `me`. They connect on first use.
    pub(crate) fn new(me: Identity, voters: &[Voter], tls: &Tls) -> Result<Self, BootstrapError> {
        let peers = voters.iter().filter(|voter| voter.id != me.voter);
        let service = |voter: &Voter| match channel(tls, &voter.service) {
            Ok(channel) => Ok((voter.id, MetaServiceClient::new(channel))),
            Err(reason) => Err(BootstrapError::Address { voter: voter.id, reason }),
        };
        Ok(Self { me, services: peers.map(service).collect::<Result<_, _>>()? })
    }

    /// Queries the state of all peers concurrently. Takes at most 1 second.
    pub(crate) async fn poll(&self) -> BTreeMap<u64, PeerState> {
        self.hello().await.into_iter().map(|(peer, reply)| (peer, peer_state(peer, reply))).collect()
    }

    /// Like `poll`, but returns the raw responses.
    pub(crate) async fn hello(&self) -> BTreeMap<u64, HelloResult> {
        let round = self.services.iter().map(|(peer, service)| hello(self.me, *peer, service.clone()));
        join_all(round).await.into_iter().collect()
    }

    /// Fails if any reachable peer reports a feature level that this release does not support.
    pub(crate) async fn check_level(&self) -> Result<(), ReleaseTooOldError> {
        release::ensure_supported(self.hello().await.values().flatten().map(|reply| reply.level).max().unwrap_or(0))
    }
}

/// Polls the peers until this voter belongs to a cluster. There is no timeout, since the voter can do nothing else.
///
/// A voter that waits to be added reports ready. The group does not depend on it yet, and a rolling restart that waits
/// for readiness must get past it: it can be added only after the others have restarted with it in their voter lists.
pub(crate) async fn bootstrap_or_join(
    me: Identity,
    voters: &[Voter],
    peers: &PeerClients,
    ready: &watch::Sender<bool>,
) -> Result<JoinRecord, BootstrapError> {
    let configured: BTreeSet<u64> = voters.iter().map(|voter| voter.id).collect();
    let mut last_logged: Option<Instant> = None;
    loop {
        let step = decide(me, &configured, &peers.poll().await);
        let should_log = last_logged.is_none_or(|logged_at| logged_at.elapsed() >= LOG_INTERVAL);
        ready.send_if_modified(|ready| std::mem::replace(ready, step == BootstrapStep::AwaitAdd) != *ready);
        match step {
            BootstrapStep::Bootstrap(joined) => {
                info!(
                    voter = me.voter,
                    cluster = %joined.bootstrap.cluster_id(),
                    "all voters are present; bootstrapping the cluster"
                );
                return Ok(joined);
            }
            BootstrapStep::Join(joined) => {
                info!(
                    voter = me.voter,
                    cluster = %joined.bootstrap.cluster_id(),
                    "joining the existing cluster of the other voters"
                );
                return Ok(joined);
            }
            BootstrapStep::Reject(rejection) => return Err(rejection.into()),
            BootstrapStep::Wait(missing) if should_log => {
                info!(voter = me.voter, ?missing, "waiting for the other voters before bootstrapping the cluster");
            }
            BootstrapStep::AwaitReplace if should_log => {
                warn!(
                    voter = me.voter,
                    "this voter lost its data directory, including its votes and log entries, and is not \
                     participating; to replace it, run: dnc cluster replace-voter {}",
                    me.voter
                );
            }
            BootstrapStep::AwaitAdd if should_log => {
                info!(
                    voter = me.voter,
                    "this voter is waiting to be added to the cluster; once it is in the --voters list of all \
                     other voters, run: dnc cluster add-voter {}",
                    me.voter
                );
            }
            BootstrapStep::Wait(_) | BootstrapStep::AwaitReplace | BootstrapStep::AwaitAdd => {}
        }
        if should_log {
            last_logged = Some(Instant::now());
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn hello(me: Identity, peer: u64, mut service: MetaServiceClient<Channel>) -> (u64, HelloResult) {
    let request = HelloRequest { voter: me.voter, incarnation: to_hex(me.incarnation) };
    let reply = match timeout(HELLO_TIMEOUT, service.hello(request)).await {
        Err(_) => Err("request timed out".into()),
        Ok(Err(status)) => Err(describe(&status)),
        Ok(Ok(response)) => Ok(response.into_inner()),
    };
    (peer, reply)
}

/// Interprets a peer's response. A malformed one counts as unreachable.
pub(crate) fn peer_state(peer: u64, reply: HelloResult) -> PeerState {
    let response = match reply {
        Ok(response) => response,
        Err(reason) => return PeerState::Unreachable(reason),
    };
    if response.voter != peer {
        return PeerState::WrongVoter(response.voter);
    }
    parse_hello(response).unwrap_or_else(|| PeerState::Unreachable("failed to decode the response".into()))
}

fn parse_hello(response: HelloResponse) -> Option<PeerState> {
    let incarnation = from_hex(&response.incarnation)?;
    let configured = response.configured.into_iter().collect();
    if response.cluster.is_empty() {
        return Some(PeerState::Fresh { incarnation, configured });
    }
    let voters = response.voters.iter().map(|voter| Some((voter.id, from_hex(&voter.incarnation)?)));
    let bootstrap = Bootstrap { cluster: from_hex(&response.cluster)?, voters: voters.collect::<Option<_>>()? };
    let members = response.members_at.map(|position| CommittedMembers {
        position: LogPosition { term: position.term, index: position.index },
        ids: response.members.into_iter().collect(),
    });
    Some(PeerState::Bootstrapped(BootstrappedPeer {
        incarnation,
        configured,
        bootstrap,
        members,
        disk_error: response.ailment,
    }))
}

/// Formats a 128-bit ID for the wire.
pub(crate) fn to_hex(bits: u128) -> String {
    format!("{bits:032x}")
}

fn from_hex(text: &str) -> Option<u128> {
    let is_valid = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
    is_valid.then(|| u128::from_str_radix(text, 16).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_proto::internal::{LogPosition as WirePosition, Voter as WireVoter};

    #[test]
    fn parses_responses_and_treats_malformed_as_unreachable() {
        let fresh =
            HelloResponse { voter: 2, incarnation: to_hex(22), configured: vec![2, 1], ..HelloResponse::default() };
        let configured = BTreeSet::from([1, 2]);
        assert_eq!(peer_state(2, Ok(fresh.clone())), PeerState::Fresh { incarnation: 22, configured });
        assert_eq!(peer_state(3, Ok(fresh.clone())), PeerState::WrongVoter(2));
        let bootstrap = Bootstrap::new(BTreeMap::from([(1, 11), (2, 22)]));
        let voters =
            bootstrap.voters.iter().map(|(id, incarnation)| WireVoter { id: *id, incarnation: to_hex(*incarnation) });
        let bootstrapped =
            HelloResponse { cluster: to_hex(bootstrap.cluster), voters: voters.collect(), ..fresh.clone() };
        let peer = BootstrappedPeer::new(22, bootstrap);
        assert_eq!(peer_state(2, Ok(bootstrapped.clone())), PeerState::Bootstrapped(peer.clone()));
        let members_at = Some(WirePosition { term: 3, index: 4 });
        let members = CommittedMembers { position: LogPosition { term: 3, index: 4 }, ids: [1, 2].into() };
        let with_members = BootstrappedPeer { members: Some(members), ..peer };
        assert_eq!(
            peer_state(2, Ok(HelloResponse { members_at, members: vec![1, 2], ..bootstrapped })),
            PeerState::Bootstrapped(with_members)
        );
        for malformed in ["+1", "xyz", "00000000000000000000000000000000000"] {
            let malformed = HelloResponse { incarnation: malformed.into(), ..fresh.clone() };
            assert!(matches!(peer_state(2, Ok(malformed)), PeerState::Unreachable(_)));
        }
    }
}
