//! The rounds of questions: asks all peers who they are, until the decision is made.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::LogPosition;
use dnc_core::release::{self, TooOld};
use dnc_meta_client::{channel, describe};
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, HelloResponse};
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tracing::{info, warn};

use super::decide::{Answer, Members, Step, Told, decide};
use super::{Bootstrap, BootstrapError, Identity, Joined};
use crate::options::Voter;

/// Time for one peer's answer.
const ANSWER: Duration = Duration::from_secs(1);
/// Pause between rounds.
const PAUSE: Duration = Duration::from_millis(200);
/// Who is missing is logged this often at most.
const COMPLAIN: Duration = Duration::from_secs(5);

/// What a voter said, or why it is silent.
pub(crate) type Heard = Result<HelloResponse, String>;

/// The other voters, to be asked who they are. Clones share the connections.
#[derive(Clone)]
pub(crate) struct Others {
    me: Identity,
    services: BTreeMap<u64, MetaServiceClient<Channel>>,
}

// === impl Others ===

impl Others {
    /// The others of these voters; connects when they are asked.
    pub(crate) fn of(me: Identity, voters: &[Voter], tls: &Tls) -> Result<Self, BootstrapError> {
        let others = voters.iter().filter(|voter| voter.id != me.voter);
        let service = |voter: &Voter| match channel(tls, &voter.service) {
            Ok(channel) => Ok((voter.id, MetaServiceClient::new(channel))),
            Err(why) => Err(BootstrapError::Address { voter: voter.id, why }),
        };
        Ok(Self { me, services: others.map(service).collect::<Result<_, _>>()? })
    }

    /// Asks all of them once, at the same time; takes a second at most.
    pub(crate) async fn ask(&self) -> BTreeMap<u64, Answer> {
        self.hello().await.into_iter().map(|(peer, heard)| (peer, read(peer, heard))).collect()
    }

    /// The same, with all that they said; or why they are silent.
    pub(crate) async fn hello(&self) -> BTreeMap<u64, Heard> {
        let round = self.services.iter().map(|(peer, service)| hello(self.me, *peer, service.clone()));
        join_all(round).await.into_iter().collect()
    }

    /// Refuses a cluster that has gone on without this release, by the word of whoever answers.
    pub(crate) async fn check_level(&self) -> Result<(), TooOld> {
        release::check(self.hello().await.values().flatten().map(|heard| heard.level).max().unwrap_or(0))
    }
}

/// Asks the others in rounds until this voter belongs to a cluster. Waits for ever: there is nothing else to do.
///
/// A voter that waits to be added is ready meanwhile. Nobody misses it, and whoever restarts the others one after the other, each
/// when the one before is ready, must get past it: only then do they know of it, and it can be added.
pub(crate) async fn settle(
    me: Identity,
    voters: &[Voter],
    others: &Others,
    ready: &watch::Sender<bool>,
) -> Result<Joined, BootstrapError> {
    let configured: BTreeSet<u64> = voters.iter().map(|voter| voter.id).collect();
    let mut complained: Option<Instant> = None;
    loop {
        let step = decide(me, &configured, &others.ask().await);
        let complains = complained.is_none_or(|at| at.elapsed() >= COMPLAIN);
        ready.send_if_modified(|ready| std::mem::replace(ready, step == Step::New) != *ready);
        match step {
            Step::Found(joined) => {
                info!(
                    voter = me.voter,
                    cluster = %joined.bootstrap.cluster_id(),
                    "all voters are present; bootstrapping the cluster"
                );
                return Ok(joined);
            }
            Step::Adopt(joined) => {
                info!(
                    voter = me.voter,
                    cluster = %joined.bootstrap.cluster_id(),
                    "joining the existing cluster of the other voters"
                );
                return Ok(joined);
            }
            Step::Refuse(refused) => return Err(refused.into()),
            Step::Wait(missing) if complains => {
                info!(voter = me.voter, ?missing, "waiting for the other voters before bootstrapping the cluster");
            }
            Step::Lost if complains => {
                warn!(
                    voter = me.voter,
                    "this voter lost its data directory, including its votes and log entries, and is not \
                     participating; to replace it, run: dnc cluster replace-voter {}",
                    me.voter
                );
            }
            Step::New if complains => {
                info!(
                    voter = me.voter,
                    "this voter is waiting to be added to the cluster; once it is in the --voters list of all \
                     other voters, run: dnc cluster add-voter {}",
                    me.voter
                );
            }
            Step::Wait(_) | Step::Lost | Step::New => {}
        }
        if complains {
            complained = Some(Instant::now());
        }
        sleep(PAUSE).await;
    }
}

async fn hello(me: Identity, peer: u64, mut service: MetaServiceClient<Channel>) -> (u64, Heard) {
    let request = HelloRequest { voter: me.voter, incarnation: to_text(me.incarnation) };
    let heard = match timeout(ANSWER, service.hello(request)).await {
        Err(_) => Err("request timed out".into()),
        Ok(Err(status)) => Err(describe(&status)),
        Ok(Ok(response)) => Ok(response.into_inner()),
    };
    (peer, heard)
}

/// What a peer's answer means.
pub(crate) fn read(peer: u64, heard: Heard) -> Answer {
    let response = match heard {
        Ok(response) => response,
        Err(why) => return Answer::Silent(why),
    };
    if response.voter != peer {
        return Answer::AnotherVoter(response.voter);
    }
    told(response).unwrap_or_else(|| Answer::Silent("failed to decode the response".into()))
}

fn told(response: HelloResponse) -> Option<Answer> {
    let incarnation = from_text(&response.incarnation)?;
    let configured = response.configured.into_iter().collect();
    if response.cluster.is_empty() {
        return Some(Answer::Fresh { incarnation, configured });
    }
    let voters = response.voters.iter().map(|voter| Some((voter.id, from_text(&voter.incarnation)?)));
    let bootstrap = Bootstrap { cluster: from_text(&response.cluster)?, voters: voters.collect::<Option<_>>()? };
    let members = response.members_at.map(|at| Members {
        at: LogPosition { term: at.term, index: at.index },
        ids: response.members.into_iter().collect(),
    });
    Some(Answer::Bootstrapped(Told { incarnation, configured, bootstrap, members, ailment: response.ailment }))
}

/// 128 bits as they are written on the wire.
pub(crate) fn to_text(bits: u128) -> String {
    format!("{bits:032x}")
}

fn from_text(text: &str) -> Option<u128> {
    let plain = text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit());
    plain.then(|| u128::from_str_radix(text, 16).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_proto::internal::{LogPosition as WirePosition, Voter as WireVoter};

    #[test]
    fn answers_are_read_and_what_makes_no_sense_is_silence() {
        let fresh =
            HelloResponse { voter: 2, incarnation: to_text(22), configured: vec![2, 1], ..HelloResponse::default() };
        let configured = BTreeSet::from([1, 2]);
        assert_eq!(read(2, Ok(fresh.clone())), Answer::Fresh { incarnation: 22, configured });
        assert_eq!(read(3, Ok(fresh.clone())), Answer::AnotherVoter(2));
        let bootstrap = Bootstrap::of(BTreeMap::from([(1, 11), (2, 22)]));
        let voters = bootstrap.voters.iter().map(|(id, made)| WireVoter { id: *id, incarnation: to_text(*made) });
        let known = HelloResponse { cluster: to_text(bootstrap.cluster), voters: voters.collect(), ..fresh.clone() };
        let told = Told::new(22, bootstrap);
        assert_eq!(read(2, Ok(known.clone())), Answer::Bootstrapped(told.clone()));
        let members_at = Some(WirePosition { term: 3, index: 4 });
        let members = Members { at: LogPosition { term: 3, index: 4 }, ids: [1, 2].into() };
        let counts = Told { members: Some(members), ..told };
        assert_eq!(
            read(2, Ok(HelloResponse { members_at, members: vec![1, 2], ..known })),
            Answer::Bootstrapped(counts)
        );
        for odd in ["+1", "xyz", "00000000000000000000000000000000000"] {
            let odd = HelloResponse { incarnation: odd.into(), ..fresh.clone() };
            assert!(matches!(read(2, Ok(odd)), Answer::Silent(_)));
        }
    }
}
