//! Tests that misaddressed, invalid and interrupted RPCs do not affect a replica.
//!
//! An *epoch* is one stored copy of the replica's state; each snapshot is received into a new one. A *generation*
//! counts the group's recoveries from quorum loss.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use dnc_proto::ProtocolVersions;
use tempfile::TempDir;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use crate::config::HostOptions;
use crate::encoding::wire::install_snapshot_request::Part;
use crate::encoding::wire::raft_client::RaftClient;
use crate::encoding::wire::{
    AppendRequest, HeartbeatRequest, InstallSnapshotRequest, InstallSnapshotResponse, SnapshotChunk, SnapshotEnd,
    SnapshotHeader, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use crate::group::Group;
use crate::host::Host;
use crate::network::heartbeats::HeartbeatRound;
use crate::network::identity::Envelope;
use crate::network::pool::{Peers, Pool};
use crate::raft::raft_types::{SnapshotMeta, StoredMembership, Vote, log_id};
use crate::storage::keyspace::delete_other_epochs;
use crate::testing::{Addresses, KvMachine, contents, store};
use crate::types::{GroupId, LogPosition, NodeId};
use dnc_proto::ClusterId;

const CLUSTER: ClusterId = ClusterId(0xd0c);
const LOCAL_ID: NodeId = 2;
const GROUP: GroupId = GroupId(5);

/// One replica behind a real listener, with a raw client for sending it arbitrary requests.
struct TestReplica {
    host: Host,
    group: Group,
    machine: Arc<KvMachine>,
    client: RaftClient<Channel>,
    address: std::net::SocketAddr,
    started: Instant,
    options: HostOptions,
}

async fn start_replica(dir: &TempDir) -> TestReplica {
    let options = HostOptions {
        heartbeat_ms: 50,
        election_ms_min: 200,
        election_ms_max: 400,
        min_follower_lease_ms: 400,
        lease_ms: 500,
        ..HostOptions::default()
    };
    let host = Host::new(store(dir), CLUSTER, LOCAL_ID, Arc::new(Addresses::default()), options.clone()).expect("host");
    let machine = Arc::new(KvMachine::default());
    let started = Instant::now();
    let group = host.start_group(GROUP, machine.clone()).await.expect("start");
    let listener = TcpListener::bind("127.0.0.1:0").expect("listen");
    let address = listener.local_addr().expect("address");
    let serving = host.clone();
    tokio::spawn(async move { serving.serve(listener).await.expect("serve") });
    let channel = Endpoint::from_shared(format!("http://{address}")).expect("address").connect_lazy();
    TestReplica { host, group, machine, client: RaftClient::new(channel), address, started, options }
}

fn envelope() -> Envelope {
    Envelope { cluster: CLUSTER, from: 1, to: LOCAL_ID, group: GROUP, generation: 0, protocol: ProtocolVersions::OURS }
}

impl TestReplica {
    async fn vote(&mut self, envelope: Envelope, term: u64) -> Result<VoteResponse, Status> {
        let last = Some(LogPosition { term: 1, index: 9 }.into());
        let request = VoteRequest { vote: Some(Vote::new(term, 1).into()), last, leadership_transfer: false };
        Ok(self.client.vote(envelope.wrap(request)).await?.into_inner())
    }

    async fn install(&mut self, parts: Vec<Part>) -> Result<InstallSnapshotResponse, Status> {
        let parts = parts.into_iter().map(|part| InstallSnapshotRequest { part: Some(part) });
        let request = envelope().wrap(futures::stream::iter(parts));
        Ok(self.client.install_snapshot(request).await?.into_inner())
    }

    fn delete_leftover_epochs(&self) -> usize {
        let state = self.group.keyspace();
        delete_other_epochs(self.host.store().db(), GROUP, state.epoch()).expect("scan")
    }

    async fn stop(self) {
        let close_watcher = self.host.store().close_watcher();
        self.host.shutdown(Duration::from_secs(5)).await;
        drop(self);
        assert!(close_watcher.wait_closed(Duration::from_secs(5)).await, "the store did not close");
    }
}

fn header() -> Part {
    let voters = openraft::Membership::new_with_defaults(vec![BTreeSet::from([1, LOCAL_ID])], []);
    let meta = SnapshotMeta {
        last_log_id: Some(log_id(LogPosition { term: 1, index: 9 })),
        last_membership: StoredMembership::new(Some(log_id(LogPosition { term: 1, index: 3 })), voters),
    };
    Part::Header((Vote::new_committed(1, 1), meta).into())
}

fn chunk(number: u64, key: &[u8]) -> SnapshotChunk {
    let mut pairs = Vec::new();
    pairs.extend_from_slice(&(key.len() as u32).to_le_bytes());
    pairs.extend_from_slice(&1_u32.to_le_bytes());
    pairs.extend_from_slice(key);
    pairs.push(b'v');
    SnapshotChunk { number, pairs }
}

fn end_marker(chunks: &[&SnapshotChunk]) -> SnapshotEnd {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    for chunk in chunks {
        hasher.update(&chunk.pairs);
    }
    let count = chunks.len() as u64;
    SnapshotEnd { chunks: count, pairs: count, checksum: hasher.digest() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misaddressed_or_incompatible_request_is_rejected() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut replica = start_replica(&dir).await;
    let error =
        replica.vote(Envelope { cluster: ClusterId(1), ..envelope() }, 1).await.expect_err("should be rejected");
    assert_eq!(error.code(), Code::FailedPrecondition);
    assert!(error.message().contains(&CLUSTER.to_string()), "{error}");
    assert!(error.message().contains(&ClusterId(1).to_string()), "{error}");
    let error = replica.vote(Envelope { to: 3, ..envelope() }, 1).await.expect_err("should be rejected");
    assert_eq!(error.code(), Code::FailedPrecondition);
    assert_eq!(error.message(), "this is node 2, but the request is for node 3");
    let newer = ProtocolVersions::new(8, 9).expect("versions");
    let error = replica.vote(Envelope { protocol: newer, ..envelope() }, 1).await.expect_err("should be rejected");
    assert_eq!(error.code(), Code::FailedPrecondition);
    assert!(error.message().contains("8-9"), "{error}");
    let error = replica.vote(Envelope { generation: 1, ..envelope() }, 1).await.expect_err("should be rejected");
    assert_eq!(error.code(), Code::Aborted);
    let error = replica.vote(Envelope { group: GroupId(6), ..envelope() }, 1).await.expect_err("should be rejected");
    assert_eq!(error.code(), Code::NotFound);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_does_not_vote_for_one_lease_after_startup() {
    let dir = tempfile::tempdir().expect("temp dir");
    for run in 1..=2_u64 {
        let mut replica = start_replica(&dir).await;
        let lease = Duration::from_millis(replica.options.lease_ms);
        let initial_term = replica.group.status().term;
        let mut rejections = 0;
        let response = loop {
            let requested_at = Instant::now();
            match replica.vote(envelope(), 10 * run).await {
                Err(error) => {
                    assert_eq!(error.code(), Code::Aborted, "{error}");
                    rejections += 1;
                }
                Ok(response) => {
                    assert!(
                        replica.started.elapsed() >= lease,
                        "voted {:?} after the start",
                        replica.started.elapsed()
                    );
                    break response;
                }
            }
            if requested_at.duration_since(replica.started) < lease / 2 {
                assert_eq!(replica.group.status().term, initial_term, "the replica must not adopt the term");
                let candidate = Some(Vote::new(10 * run, 1).into());
                let pre_vote = envelope().wrap(VoteRequest { vote: candidate, ..VoteRequest::default() });
                assert_eq!(
                    replica.client.pre_vote(pre_vote).await.expect_err("should be rejected").code(),
                    Code::Aborted
                );
                let transfer = envelope().wrap(TransferLeaderRequest::default());
                assert_eq!(
                    replica.client.transfer_leader(transfer).await.expect_err("should be rejected").code(),
                    Code::Aborted
                );
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        };
        assert!(rejections > 1);
        assert!(response.granted);
        replica.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_snapshot_transfer_changes_nothing() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut replica = start_replica(&dir).await;
    let (first, second) = (chunk(0, b"a"), chunk(1, b"b"));
    let bad_checksum = SnapshotEnd { checksum: 1, ..end_marker(&[&first, &second]) };
    let transfers = [
        vec![],
        vec![Part::Chunk(first.clone())],
        vec![Part::Header(SnapshotHeader::default())],
        vec![header(), header()],
        vec![header(), Part::Chunk(first.clone()), Part::Chunk(second.clone())],
        vec![header(), Part::Chunk(second.clone())],
        vec![header(), Part::Chunk(first.clone()), Part::End(end_marker(&[&first, &second]))],
        vec![header(), Part::Chunk(first.clone()), Part::Chunk(second.clone()), Part::End(bad_checksum)],
    ];
    for transfer in transfers {
        let error = replica.install(transfer.clone()).await.expect_err("should be rejected");
        assert_eq!(error.code(), Code::InvalidArgument, "{transfer:?}: {error}");
        assert_eq!(replica.delete_leftover_epochs(), 0);
        assert_eq!(replica.machine.load_count(), 1);
        assert_eq!(replica.group.status().failure, None);
    }
    assert!(contents(&replica.group.keyspace()).is_empty());

    let complete = vec![
        header(),
        Part::Chunk(first.clone()),
        Part::Chunk(second.clone()),
        Part::End(end_marker(&[&first, &second])),
    ];
    replica.install(complete.clone()).await.expect("installed");
    replica.install(complete).await.expect("a retry should succeed without effect");
    assert_eq!(replica.machine.load_count(), 2);
    assert_eq!(contents(&replica.group.keyspace()).len(), 2);
    assert_eq!(replica.group.tail().last, Some(LogPosition { term: 1, index: 9 }));
    assert_eq!(replica.group.tail().membership_at, Some(LogPosition { term: 1, index: 3 }));
    assert_eq!(replica.delete_leftover_epochs(), 0);
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_acknowledges_nothing_after_a_failed_sync() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut replica = start_replica(&dir).await;
    let deadline = Instant::now() + Duration::from_secs(30);
    while replica.vote(envelope(), 10).await.is_err() {
        assert!(Instant::now() < deadline, "the startup election delay did not end");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    replica.host.store().wal().inject_failure("disk gone");
    // The replica does not even repeat its earlier vote, which it can read back but may not be durable.
    for run in 0..2 {
        let error = replica.vote(envelope(), 10).await.expect_err("the vote should fail");
        assert_eq!(error.code(), Code::Aborted, "{error}");
        let empty = futures::stream::empty::<AppendRequest>();
        let error = replica.client.append(envelope().wrap(empty)).await.expect_err("the append should fail");
        assert_eq!(error.code(), Code::Aborted, "{error}");
        assert!(error.message().contains("disk gone"), "{error}");
        assert_eq!(replica.install(vec![header()]).await.expect_err("the snapshot should fail").code(), Code::Aborted);
        if run == 0 {
            // The same applies after the group restarts within the process.
            replica.host.stop_group(GROUP).await.expect("stop");
            replica.group = replica.host.start_group(GROUP, replica.machine.clone()).await.expect("start");
            tokio::time::sleep(Duration::from_millis(replica.options.lease_ms)).await;
        }
    }
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_heartbeat_of_a_batch_gets_the_response_of_its_own_group() {
    use crate::encoding::wire::heartbeat_batch_response::Result as HeartbeatResult;
    use crate::encoding::wire::heartbeat_response::Answer;

    struct OnePeer(String);
    impl Peers for OnePeer {
        fn address(&self, _: NodeId) -> Option<String> {
            Some(self.0.clone())
        }
    }
    let dir = tempfile::tempdir().expect("temp dir");
    let replica = start_replica(&dir).await;
    let other = replica.host.start_group(GroupId(6), Arc::new(KvMachine::default())).await.expect("start").id();
    let options = HostOptions { heartbeat_ms: 20_000, ..HostOptions::default() };
    let pool = Arc::new(Pool::new(CLUSTER, 1, options, Arc::new(OnePeer(replica.address.to_string()))));
    let send = async |&(group, generation, term): &(GroupId, u64, u64)| {
        let request = HeartbeatRequest { vote: Some(Vote::new_committed(term, 1).into()), ..Default::default() };
        match pool.heartbeats.send(LOCAL_ID, (group, generation), request).await {
            None => "not batched",
            Some(HeartbeatResult::Error(_)) => "rejected",
            Some(HeartbeatResult::Response(response)) => match response.answer {
                Some(Answer::Agreed(_)) => "agreed",
                Some(Answer::HigherVote(_)) => "deposed",
                other => panic!("{other:?}"),
            },
        }
    };
    for (batch, expected) in [
        ([(GroupId(9), 0, 3), (GROUP, 0, 3), (other, 1, 3)], ["rejected", "agreed", "rejected"]),
        ([(GROUP, 0, 2), (GROUP, 1, 4), (other, 0, 2)], ["deposed", "rejected", "agreed"]),
    ] {
        let round = HeartbeatRound::start(&pool);
        let (results, ()) = tokio::join!(futures::future::join_all(batch.iter().map(&send)), round.send(batch.len()));
        assert_eq!(results, expected);
        assert_eq!(send(&batch[0]).await, "not batched");
    }
    replica.stop().await;
}
