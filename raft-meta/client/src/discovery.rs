//! Chooses the cluster for a process that has no stored cluster ID: the one that a majority of its configured addresses
//! point to.
//!
//! A mistyped address may point to another cluster, which has different lists. While the correct addresses are
//! unreachable, it would be the only one to respond. So an address counts for a cluster only if the process there
//! belongs to it, or if the address is unreachable and a member of the cluster lists it as a peer.

use std::collections::{BTreeMap, BTreeSet};

pub use dnc_proto::ClusterId;

/// The response from one configured address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryReply {
    /// The responder's cluster.
    pub cluster: ClusterId,
    /// The addresses of the responder's peers in the same role.
    pub peers: Vec<String>,
}

/// The addresses point to several clusters, and none has a majority.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the voter addresses point to different clusters, and no cluster has a majority of them: {0}; configure the \
     addresses of one cluster"
)]
pub struct AmbiguousClusterError(String);

/// Returns the cluster that more than half of the addresses point to, or `None` while that is still undetermined.
pub fn choose(
    configured: &[String],
    replies: &BTreeMap<String, DiscoveryReply>,
) -> Result<Option<ClusterId>, AmbiguousClusterError> {
    let configured: BTreeSet<&String> = configured.iter().collect();
    let cluster_at = |address: &&String| match replies.get(*address) {
        Some(reply) => Some(reply.cluster),
        None => {
            let mut claimants =
                replies.values().filter(|reply| reply.peers.contains(*address)).map(|reply| reply.cluster);
            let first = claimants.next()?;
            claimants.all(|other| other == first).then_some(first)
        }
    };
    let chosen = majority(configured.iter().filter_map(cluster_at), configured.len());
    let reply_count = |cluster| replies.values().filter(|reply| reply.cluster == cluster).count();
    // True if the cluster would lack a majority even with all unreachable addresses.
    let cannot_win = |reply: &DiscoveryReply| {
        (reply_count(reply.cluster) + configured.len() - replies.len()) * 2 <= configured.len()
    };
    if chosen.is_none() && !replies.is_empty() && replies.values().all(cannot_win) {
        return Err(AmbiguousClusterError(format_replies(replies)));
    }
    Ok(chosen)
}

/// Returns the cluster that more than half of `voters` report, if any.
pub fn majority(clusters: impl Iterator<Item = ClusterId>, voters: usize) -> Option<ClusterId> {
    let mut counts = BTreeMap::new();
    for cluster in clusters {
        *counts.entry(cluster).or_insert(0) += 1;
    }
    counts.into_iter().find(|(_, count)| count * 2 > voters).map(|(cluster, _)| cluster)
}

fn format_replies(replies: &BTreeMap<String, DiscoveryReply>) -> String {
    let entries = replies.iter().map(|(address, reply)| format!("{address} to {}", reply.cluster));
    entries.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [&str; 3] = ["a", "b", "c"];

    fn choose_from(
        configured: &[&str],
        replies: &[(&str, u128, &[&str])],
    ) -> Result<Option<u128>, AmbiguousClusterError> {
        let text = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let replies = replies.iter().map(|(address, cluster, peers)| {
            ((*address).to_owned(), DiscoveryReply { cluster: ClusterId(*cluster), peers: text(peers) })
        });
        Ok(choose(&text(configured), &replies.collect())?.map(|cluster| cluster.0))
    }

    #[test]
    fn majority_wins_despite_one_wrong_address() {
        assert_eq!(choose_from(&ALL, &[("a", 7, &[]), ("b", 8, &[]), ("c", 7, &[])]), Ok(Some(7)));
        assert_eq!(choose_from(&ALL, &[("a", 7, &[]), ("c", 7, &[])]), Ok(Some(7)));
        assert_eq!(choose_from(&["a"], &[("a", 7, &[])]), Ok(Some(7)));
        assert_eq!(choose_from(&["a", "a"], &[("a", 7, &[])]), Ok(Some(7)), "a duplicate address counts once");
    }

    #[test]
    fn lone_responder_wins_if_it_lists_configured_addresses() {
        assert_eq!(choose_from(&ALL, &[]), Ok(None));
        assert_eq!(choose_from(&ALL, &[("a", 7, &ALL)]), Ok(Some(7)), "the other voters are down");
        assert_eq!(choose_from(&ALL, &[("c", 8, &["c", "d", "e"])]), Ok(None), "only the wrong address responds");
        assert_eq!(
            choose_from(&ALL, &[("b", 8, &ALL), ("c", 7, &ALL)]),
            Ok(None),
            "both claim the unreachable address"
        );
    }

    #[test]
    fn fails_once_no_cluster_can_reach_majority() {
        let error =
            choose_from(&["a", "b"], &[("a", 7, &["a", "x"]), ("b", 8, &["b", "y"])]).expect_err("two clusters");
        assert!(error.to_string().contains("a to 00000000000000000000000000000007, b to"), "{error}");
        assert_eq!(choose_from(&ALL, &[("a", 7, &[]), ("b", 8, &[])]), Ok(None), "the third decides");
        assert!(
            choose_from(&["a", "b", "c", "d"], &[("a", 7, &[]), ("b", 7, &[]), ("c", 8, &[]), ("d", 8, &[])]).is_err()
        );
    }
}
