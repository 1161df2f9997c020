//! Tests that a node cannot use its certificate to impersonate another node.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use dnc_proto::{ClusterId, ProtocolVersions};
use dnc_tls::issue::Authority;
use dnc_tls::{PemFiles, Role, Tls};
use tempfile::TempDir;
use tonic::transport::Endpoint;
use tonic::{Code, Status};

use crate::config::HostOptions;
use crate::encoding::wire::VoteRequest;
use crate::encoding::wire::raft_client::RaftClient;
use crate::host::Host;
use crate::network::identity::Envelope;
use crate::network::pool::Peers;
use crate::raft::raft_types::Vote;
use crate::testing::{KvMachine, store};
use crate::types::{GroupId, NodeId};

const CLUSTER: ClusterId = ClusterId(0xd0c);
const LOCAL_ID: NodeId = 2;
const GROUP: GroupId = GroupId(5);

/// Resolves node N to 127.0.0.N, for N from 11 to 99. Other nodes are unknown.
struct LoopbackPeers(Tls);

impl Peers for LoopbackPeers {
    fn address(&self, node: NodeId) -> Option<String> {
        (11..100).contains(&node).then(|| format!("127.0.0.{node}:1"))
    }

    fn tls(&self) -> (Tls, Role) {
        (self.0.clone(), Role::Node)
    }
}

fn node_tls(dir: &TempDir, ca: &Authority, host: &str) -> Tls {
    let issued = ca.issue(Role::Node, host, &[host.to_owned()], Duration::from_secs(3_600)).expect("a certificate");
    let path_for = |part: &str| dir.path().join(format!("{host}.{part}"));
    let files = PemFiles { cert: path_for("cert"), key: path_for("key"), ca: path_for("ca") };
    for (path, text) in [(&files.cert, &issued.cert), (&files.key, &issued.key), (&files.ca, &ca.pem().to_owned())] {
        std::fs::write(path, text).expect("written");
    }
    Tls::load(&files, &[Role::Node]).expect("valid TLS files")
}

#[tokio::test]
async fn node_can_only_act_as_the_host_in_its_certificate() {
    let (dir, data_dir) = (TempDir::new().expect("temp dir"), TempDir::new().expect("temp dir"));
    let (ca, _) = Authority::new("test", Duration::from_secs(3_600)).expect("a CA");
    let peers = Arc::new(LoopbackPeers(node_tls(&dir, &ca, "127.0.0.1")));
    let host = Host::new(store(&data_dir), CLUSTER, LOCAL_ID, peers, HostOptions::default()).expect("host");
    host.start_group(GROUP, Arc::new(KvMachine::default())).await.expect("start");
    let listener = TcpListener::bind("127.0.0.1:0").expect("listen");
    let address = listener.local_addr().expect("address");
    let serving = host.clone();
    tokio::spawn(async move { serving.serve(listener).await.expect("serve") });

    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("address");
    let client = RaftClient::new(node_tls(&dir, &ca, "127.0.0.11").channel(&endpoint, Role::Node));
    let vote = async |from, voted_for| -> Result<_, Status> {
        let protocol = ProtocolVersions::OURS;
        let envelope = Envelope { cluster: CLUSTER, from, to: LOCAL_ID, group: GROUP, generation: 0, protocol };
        let request =
            VoteRequest { vote: Some(Vote::new(1, voted_for).into()), last: None, leadership_transfer: false };
        client.clone().pre_vote(envelope.wrap(request)).await
    };
    // Wait out the startup delay, during which the replica rejects vote requests before verifying the vote.
    while vote(11, 11).await.is_err_and(|status| status.code() == Code::Aborted) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for (from, voted_for) in [(12, 12), (11, 12), (7, 7)] {
        let error = vote(from, voted_for).await.expect_err("the certificate belongs to node 11");
        assert_eq!(error.code(), Code::PermissionDenied, "{from}, {voted_for}: {error}");
    }
    vote(11, 11).await.expect("node 11 may send its own vote");
    host.shutdown(Duration::from_secs(5)).await;
}
