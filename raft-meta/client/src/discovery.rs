//! Which cluster a process belongs to that remembers none: the one that most of the addresses lead to that it was given.
//!
//! Addresses are typed by people. Some may lead to another cluster, whose catalog answers for other lists; while the right ones
//! are silent that one would be all that is heard. So an address counts for a cluster if who answers there belongs to it, or
//! if it is silent and who belongs to the cluster says that one of its own serves there.

use std::collections::{BTreeMap, BTreeSet};

pub use dnc_proto::ClusterId;

/// What was said at an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryReply {
    /// The cluster of who answers there.
    pub cluster: ClusterId,
    /// Where the others of that cluster serve who do the same.
    pub others: Vec<String>,
}

/// The addresses lead to several clusters, and to none of them most.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the voter addresses point to different clusters, and no cluster has a majority of them: {0}; configure the \
     addresses of one cluster"
)]
pub struct SeveralClusters(String);

/// The cluster that more than half of the given addresses lead to; none as long as that cannot be told.
pub fn choose(given: &[String], said: &BTreeMap<String, DiscoveryReply>) -> Result<Option<ClusterId>, SeveralClusters> {
    let given: BTreeSet<&String> = given.iter().collect();
    let leads_to = |address: &&String| match said.get(*address) {
        Some(said) => Some(said.cluster),
        None => {
            let mut named = said.values().filter(|said| said.others.contains(*address)).map(|said| said.cluster);
            let first = named.next()?;
            named.all(|other| other == first).then_some(first)
        }
    };
    let chosen = most(given.iter().filter_map(leads_to), given.len());
    let answer = |cluster| said.values().filter(|said| said.cluster == cluster).count();
    // Even if all that are silent belonged to it.
    let has_no_chance = |one: &DiscoveryReply| (answer(one.cluster) + given.len() - said.len()) * 2 <= given.len();
    if chosen.is_none() && !said.is_empty() && said.values().all(has_no_chance) {
        return Err(SeveralClusters(named(said)));
    }
    Ok(chosen)
}

/// The cluster that more than half of so many voters name.
pub fn most(named: impl Iterator<Item = ClusterId>, voters: usize) -> Option<ClusterId> {
    let mut counts = BTreeMap::new();
    for cluster in named {
        *counts.entry(cluster).or_insert(0) += 1;
    }
    counts.into_iter().find(|(_, count)| count * 2 > voters).map(|(cluster, _)| cluster)
}

fn named(said: &BTreeMap<String, DiscoveryReply>) -> String {
    let named = said.iter().map(|(address, said)| format!("{address} to {}", said.cluster));
    named.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [&str; 3] = ["a", "b", "c"];

    fn chosen(given: &[&str], said: &[(&str, u128, &[&str])]) -> Result<Option<u128>, SeveralClusters> {
        let text = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let said = said.iter().map(|(address, cluster, others)| {
            ((*address).to_owned(), DiscoveryReply { cluster: ClusterId(*cluster), others: text(others) })
        });
        Ok(choose(&text(given), &said.collect())?.map(|cluster| cluster.0))
    }

    #[test]
    fn most_addresses_decide_and_one_wrong_one_changes_nothing() {
        assert_eq!(chosen(&ALL, &[("a", 7, &[]), ("b", 8, &[]), ("c", 7, &[])]), Ok(Some(7)));
        assert_eq!(chosen(&ALL, &[("a", 7, &[]), ("c", 7, &[])]), Ok(Some(7)));
        assert_eq!(chosen(&["a"], &[("a", 7, &[])]), Ok(Some(7)));
        assert_eq!(chosen(&["a", "a"], &[("a", 7, &[])]), Ok(Some(7)), "one that is given twice");
    }

    #[test]
    fn who_answers_alone_is_believed_if_its_cluster_is_the_one_that_was_given() {
        assert_eq!(chosen(&ALL, &[]), Ok(None));
        assert_eq!(chosen(&ALL, &[("a", 7, &ALL)]), Ok(Some(7)), "the others are away");
        assert_eq!(chosen(&ALL, &[("c", 8, &["c", "d", "e"])]), Ok(None), "a wrong one, and the right ones are away");
        assert_eq!(chosen(&ALL, &[("b", 8, &ALL), ("c", 7, &ALL)]), Ok(None), "both claim the one that is silent");
    }

    #[test]
    fn addresses_of_two_clusters_are_refused_once_none_can_have_most() {
        let why = chosen(&["a", "b"], &[("a", 7, &["a", "x"]), ("b", 8, &["b", "y"])]).expect_err("two clusters");
        assert!(why.to_string().contains("a to 00000000000000000000000000000007, b to"), "{why}");
        assert_eq!(chosen(&ALL, &[("a", 7, &[]), ("b", 8, &[])]), Ok(None), "the third decides");
        assert!(chosen(&["a", "b", "c", "d"], &[("a", 7, &[]), ("b", 7, &[]), ("c", 8, &[]), ("d", 8, &[])]).is_err());
    }
}
