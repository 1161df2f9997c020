//! Tests of the ownership check, for each kind of data directory and each kind of process.

use std::collections::BTreeMap;
use std::fs;

use dnc_consensus::{NodeId, Store, StoreOptions};
use dnc_core::codec;
use dnc_data_dir::{NODE_CARD, NODE_IDENTITY, NodeIdentity, write};

use super::*;
use crate::bootstrap::{self, Bootstrap, JoinRecord};

const CLUSTER: ClusterId = ClusterId(7);

fn cluster_of(dir: &Path, ours: Owner) -> Option<ClusterId> {
    check(dir, ours).expect("the owner should be accepted").and_then(|recorded| recorded.cluster)
}

fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir().expect("a temp dir")
}

fn open_store(dir: &Path) -> Store {
    Store::open(dir, StoreOptions::default()).expect("open")
}

/// Writes a voter's store without an owner file, as older releases did.
fn init_voter_dir(dir: &Path, id: u64) -> ClusterId {
    let store = open_store(dir);
    let me = bootstrap::load_or_create_identity(&store, id).expect("created");
    let initial = Bootstrap::new(BTreeMap::from([(id, me.incarnation)]));
    let cluster = initial.cluster_id();
    bootstrap::save_join_record(&store, &JoinRecord::initial(initial)).expect("saved");
    cluster
}

fn init_node_dir(dir: &Path, id: NodeId) {
    open_store(dir)
        .local_put_sync(NODE_IDENTITY, &codec::encode(&NodeIdentity { cluster: CLUSTER.0, node: id }))
        .expect("put");
}

/// Returns the rejection message, with the path replaced by `F`. Asserts that no file was added, removed or resized.
fn rejection(dir: &Path, ours: Owner) -> String {
    let file_sizes = || {
        let entries = fs::read_dir(dir).expect("listed").map(|entry| entry.expect("entry"));
        entries.map(|entry| (entry.file_name(), entry.metadata().expect("metadata").len())).collect::<BTreeMap<_, _>>()
    };
    let before = file_sizes();
    let message = check(dir, ours).expect_err("the directory should be rejected").to_string();
    assert_eq!(file_sizes(), before);
    message.replace(&dir.display().to_string(), "F")
}

#[test]
fn dir_without_owner_file_is_identified_by_store() {
    let (voter, node) = (temp_dir(), temp_dir());
    let cluster = init_voter_dir(voter.path(), 2);
    init_node_dir(node.path(), 6);
    assert_eq!(cluster_of(voter.path(), Owner::Voter(2)), Some(cluster));
    assert_eq!(cluster_of(node.path(), Owner::Node(None)), Some(CLUSTER));
    assert_eq!(
        rejection(node.path(), Owner::Voter(2)),
        "data directory F belongs to node 6, but this process is meta voter 2: start it with its own data directory, \
         or with an empty one if it has none yet"
    );
    assert!(
        rejection(voter.path(), Owner::Voter(3)).contains("belongs to meta voter 2, but this process is meta voter 3")
    );
    assert!(rejection(voter.path(), Owner::Node(None)).contains("belongs to meta voter 2, but this process is a node"));
    assert!(rejection(voter.path(), Owner::Dev).contains("but this process is a `dnc dev` cluster"));
}

#[test]
fn node_dir_once_opened_by_voter_still_belongs_to_node() {
    let dir = temp_dir();
    init_node_dir(dir.path(), 6);
    bootstrap::load_or_create_identity(&open_store(dir.path()), 2).expect("created");
    assert_eq!(cluster_of(dir.path(), Owner::Node(None)), Some(CLUSTER));
    assert!(rejection(dir.path(), Owner::Voter(2)).contains("belongs to node 6"));
}

#[test]
fn owner_file_is_trusted_unless_corrupt() {
    let dir = temp_dir();
    init_node_dir(dir.path(), 6);
    write(dir.path(), Owner::Node(Some(6)), CLUSTER);
    let owner_file = dir.path().join("dnc.owner");
    let text = fs::read_to_string(&owner_file).expect("written");
    assert!(text.contains(r#""role":"node","id":6,"cluster":"00000000000000000000000000000007""#), "{text}");
    let recorded = vec![Ownership { owner: Owner::Node(Some(6)), cluster: Some(CLUSTER) }];
    assert_eq!(find(dir.path()).expect("read"), recorded);
    // A later release may add fields.
    fs::write(&owner_file, text.replacen('{', r#"{"more":[1],"#, 1)).expect("changed");
    assert_eq!(find(dir.path()).expect("read"), recorded);
    fs::write(&owner_file, &text[..9]).expect("truncated");
    assert_eq!(find(dir.path()).expect("read"), recorded, "should fall back to the store");
}

#[test]
fn dir_in_newer_format_is_always_rejected() {
    let dir = temp_dir();
    fs::write(dir.path().join("dnc.owner"), r#"{"format":9,"release":"7.1.0","role":"witness"}"#).expect("written");
    for ours in [Owner::Voter(1), Owner::Node(None), Owner::Dev] {
        let message = rejection(dir.path(), ours);
        assert!(message.contains("written by dnc 7.1.0 in a format that this release"), "{message}");
        assert!(message.ends_with("start it with dnc 7.1.0"), "{message}");
    }
}

#[test]
fn dir_without_store_is_identified_by_its_files() {
    let [dev, backups, node_without_store, empty] = [(); 4].map(|()| temp_dir());
    for part in ["meta-1", "node-1"] {
        fs::create_dir(dev.path().join(part)).expect("created");
    }
    let backup = backups.path().join("20261109T010203Z-0a1b2c3d");
    fs::create_dir(&backup).expect("created");
    fs::write(backup.join("manifest.json"), "{}").expect("written");
    fs::write(node_without_store.path().join(NODE_CARD), "").expect("written");
    fs::write(empty.path().join("notes.txt"), "").expect("written");
    assert_eq!(cluster_of(dev.path(), Owner::Dev), None);
    assert!(
        rejection(dev.path(), Owner::Node(None)).contains("belongs to a `dnc dev` cluster, but this process is a node")
    );
    assert!(
        rejection(backups.path(), Owner::Node(None)).contains("contains backups, but this process is a node: start")
    );
    assert_eq!(cluster_of(node_without_store.path(), Owner::Node(None)), None);
    assert!(
        rejection(node_without_store.path(), Owner::Voter(1))
            .contains("belongs to a node, but this process is meta voter 1")
    );
    for ours in [Owner::Voter(1), Owner::Node(None), Owner::Dev] {
        assert_eq!(check(empty.path(), ours).expect("an unowned directory is accepted"), None);
        assert_eq!(check(&empty.path().join("not there"), ours).expect("an unowned directory is accepted"), None);
    }
}

#[test]
fn cluster_id_requires_majority_of_voters() {
    let majority_of = |clusters: &[u128]| majority(clusters.iter().copied().map(ClusterId), 3);
    assert_eq!(majority_of(&[7, 8, 7]), Some(ClusterId(7)));
    assert_eq!(majority_of(&[7, 8]), None);
    assert_eq!(majority_of(&[]), None);
}
