//! Folders of everybody, given to everybody.

use std::collections::BTreeMap;
use std::fs;

use dnc_consensus::{NodeId, Store, StoreOptions};
use dnc_core::codec;
use dnc_data_dir::{NODE_CARD, NODE_IDENTITY, NodeIdentity, write};

use super::*;
use crate::bootstrap::{self, Bootstrap, Joined};

const CLUSTER: ClusterId = ClusterId(7);

fn cluster_of(folder: &Path, ours: Owner) -> Option<ClusterId> {
    check(folder, ours).expect("its own").and_then(|found| found.cluster)
}

fn folder() -> tempfile::TempDir {
    tempfile::tempdir().expect("folder")
}

fn store(folder: &Path) -> Store {
    Store::open(folder, StoreOptions::default()).expect("open")
}

/// As a release wrote it that did not mark its folders.
fn of_voter(folder: &Path, id: u64) -> ClusterId {
    let store = store(folder);
    let me = bootstrap::identity(&store, id).expect("made");
    let agreed = Bootstrap::of(BTreeMap::from([(id, me.incarnation)]));
    let cluster = agreed.cluster_id();
    bootstrap::keep(&store, &Joined::founder(agreed)).expect("kept");
    cluster
}

fn of_node(folder: &Path, id: NodeId) {
    store(folder)
        .local_put_sync(NODE_IDENTITY, &codec::encode(&NodeIdentity { cluster: CLUSTER.0, node: id }))
        .expect("put");
}

/// Why a folder is refused; nothing in it has changed.
fn refused(folder: &Path, ours: Owner) -> String {
    let names = || {
        let entries = fs::read_dir(folder).expect("listed").map(|entry| entry.expect("entry"));
        entries.map(|entry| (entry.file_name(), entry.metadata().expect("told").len())).collect::<BTreeMap<_, _>>()
    };
    let before = names();
    let why = check(folder, ours).expect_err("refused").to_string();
    assert_eq!(names(), before);
    why.replace(&folder.display().to_string(), "F")
}

#[test]
fn a_folder_without_a_mark_is_known_by_its_store() {
    let (voter, node) = (folder(), folder());
    let cluster = of_voter(voter.path(), 2);
    of_node(node.path(), 6);
    assert_eq!(cluster_of(voter.path(), Owner::Voter(2)), Some(cluster));
    assert_eq!(cluster_of(node.path(), Owner::Node(None)), Some(CLUSTER));
    assert_eq!(
        refused(node.path(), Owner::Voter(2)),
        "data directory F belongs to node 6, but this process is meta voter 2: start it with its own data directory, \
         or with an empty one if it has none yet"
    );
    assert!(
        refused(voter.path(), Owner::Voter(3)).contains("belongs to meta voter 2, but this process is meta voter 3")
    );
    assert!(refused(voter.path(), Owner::Node(None)).contains("belongs to meta voter 2, but this process is a node"));
    assert!(refused(voter.path(), Owner::Dev).contains("but this process is a `dnc dev` cluster"));
}

#[test]
fn a_node_that_was_once_started_as_a_voter_by_mistake_is_a_node() {
    let folder = folder();
    of_node(folder.path(), 6);
    bootstrap::identity(&store(folder.path()), 2).expect("made");
    assert_eq!(cluster_of(folder.path(), Owner::Node(None)), Some(CLUSTER));
    assert!(refused(folder.path(), Owner::Voter(2)).contains("belongs to node 6"));
}

#[test]
fn a_mark_is_taken_at_its_word_and_a_damaged_one_is_none() {
    let folder = folder();
    of_node(folder.path(), 6);
    write(folder.path(), Owner::Node(Some(6)), CLUSTER);
    let mark = folder.path().join("dnc.owner");
    let text = fs::read_to_string(&mark).expect("written");
    assert!(text.contains(r#""role":"node","id":6,"cluster":"00000000000000000000000000000007""#), "{text}");
    let found = vec![Found { owner: Owner::Node(Some(6)), cluster: Some(CLUSTER) }];
    assert_eq!(find(folder.path()).expect("read"), found);
    // A later release may add to it.
    fs::write(&mark, text.replacen('{', r#"{"more":[1],"#, 1)).expect("changed");
    assert_eq!(find(folder.path()).expect("read"), found);
    fs::write(&mark, &text[..9]).expect("cut");
    assert_eq!(find(folder.path()).expect("read"), found, "by the store");
}

#[test]
fn a_folder_of_a_newer_release_is_refused_whatever_else_it_says() {
    let folder = folder();
    fs::write(folder.path().join("dnc.owner"), r#"{"format":9,"release":"7.1.0","role":"witness"}"#).expect("written");
    for ours in [Owner::Voter(1), Owner::Node(None), Owner::Dev] {
        let why = refused(folder.path(), ours);
        assert!(why.contains("written by dnc 7.1.0 in a format that this release"), "{why}");
        assert!(why.ends_with("start it with dnc 7.1.0"), "{why}");
    }
}

#[test]
fn what_is_no_store_is_known_by_what_lies_in_it() {
    let [dev, backups, lost, empty] = [(); 4].map(|()| folder());
    for part in ["meta-1", "node-1"] {
        fs::create_dir(dev.path().join(part)).expect("made");
    }
    let backup = backups.path().join("20261109T010203Z-0a1b2c3d");
    fs::create_dir(&backup).expect("made");
    fs::write(backup.join("manifest.json"), "{}").expect("written");
    fs::write(lost.path().join(NODE_CARD), "").expect("written");
    fs::write(empty.path().join("notes.txt"), "").expect("written");
    assert_eq!(cluster_of(dev.path(), Owner::Dev), None);
    assert!(
        refused(dev.path(), Owner::Node(None)).contains("belongs to a `dnc dev` cluster, but this process is a node")
    );
    assert!(refused(backups.path(), Owner::Node(None)).contains("contains backups, but this process is a node: start"));
    assert_eq!(cluster_of(lost.path(), Owner::Node(None)), None);
    assert!(refused(lost.path(), Owner::Voter(1)).contains("belongs to a node, but this process is meta voter 1"));
    for ours in [Owner::Voter(1), Owner::Node(None), Owner::Dev] {
        assert_eq!(check(empty.path(), ours).expect("nobody's"), None);
        assert_eq!(check(&empty.path().join("not there"), ours).expect("nobody's"), None);
    }
}

#[test]
fn a_cluster_is_that_of_most_voters_or_none() {
    let of = |clusters: &[u128]| most(clusters.iter().copied().map(ClusterId), 3);
    assert_eq!(of(&[7, 8, 7]), Some(ClusterId(7)));
    assert_eq!(of(&[7, 8]), None);
    assert_eq!(of(&[]), None);
}
