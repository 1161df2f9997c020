//! How a voter stands, by what it answered and by who belongs to the group.

use dnc_consensus::{Membership, NodeId};

use crate::bootstrap::member::places;
use crate::bootstrap::{Answer, Bootstrap, Identity};

/// How a voter stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It belongs to the group and does not answer, or not as this voter of this cluster; why.
    Silent(String),
    /// It takes part.
    Votes,
    /// It receives the log, and has no vote yet, or shares it still with the member that it was.
    Learns,
    /// It has lost its data folder; the member that it would be with the new one.
    Lost(NodeId),
    /// It does not belong to the group, and could; the member that it would be.
    New(NodeId),
    /// It does not belong to the group, and does not answer as one that could; why.
    Outside(String),
}

/// How a voter stands by what it answered.
pub(crate) fn standing(voter: u64, answer: &Answer, bootstrap: &Bootstrap, members: &Membership) -> Standing {
    let belongs = places(members.voters()).contains(&voter);
    let absent = |why: &str| if belongs { Standing::Silent(why.to_owned()) } else { Standing::Outside(why.to_owned()) };
    let (incarnation, is_fresh) = match answer {
        Answer::Silent(why) => return absent(why),
        Answer::AnotherVoter(other) => return absent(&format!("voter {other} responds at its address")),
        Answer::Bootstrapped(told) if told.bootstrap.cluster != bootstrap.cluster => {
            return absent("the process at its address belongs to another cluster");
        }
        Answer::Bootstrapped(told) => (told.incarnation, false),
        Answer::Fresh { incarnation, .. } => (*incarnation, true),
    };
    let member = bootstrap.member(Identity { voter, incarnation });
    let votes_in = members.configs.iter().filter(|voters| voters.contains(&member)).count();
    if votes_in > 0 && votes_in == members.configs.len() {
        Standing::Votes
    } else if votes_in > 0 || members.learners.contains(&member) {
        // While the members change, the one that it takes the place of still counts: nobody else may go yet.
        Standing::Learns
    } else if is_fresh {
        if belongs { Standing::Lost(member) } else { Standing::New(member) }
    } else {
        // It ends as soon as it hears of it.
        absent("the process at its address is no longer a member of the group")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::bootstrap::Told;
    use crate::voters::testing::{NEW_3, agreed, fresh, members};

    #[test]
    fn a_voter_stands_by_the_folder_that_it_answers_from() {
        let group = members(&[&[1, 2, 3]], &[]);
        let stands = |answer: &Answer, group: &Membership| standing(3, answer, &agreed(), group);
        let told = |incarnation, bootstrap| Answer::Bootstrapped(Told::new(incarnation, bootstrap));
        assert_eq!(stands(&told(33, agreed()), &group), Standing::Votes);
        assert_eq!(stands(&fresh(33), &group), Standing::Votes, "it has just begun");
        let lost = fresh(4);
        assert_eq!(stands(&lost, &group), Standing::Lost(NEW_3));
        assert_eq!(stands(&lost, &members(&[&[1, 2, 3]], &[NEW_3])), Standing::Learns);
        let half_done = members(&[&[1, 2, 3], &[1, 2, NEW_3]], &[]);
        assert_eq!(stands(&told(4, agreed()), &half_done), Standing::Learns);
        let replaced = members(&[&[1, 2, NEW_3]], &[]);
        assert_eq!(stands(&told(4, agreed()), &replaced), Standing::Votes);
        let other = Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        for silent in [Answer::Silent("why".into()), Answer::AnotherVoter(2), told(33, other), told(33, agreed())] {
            assert!(matches!(stands(&silent, &replaced), Standing::Silent(_)), "{silent:?}");
            let removed = members(&[&[1, 2]], &[]);
            assert!(matches!(stands(&silent, &removed), Standing::Outside(_)), "{silent:?}");
        }
    }

    #[test]
    fn a_voter_without_a_place_in_the_group_has_lost_nothing() {
        let stands = |members: Membership| standing(3, &fresh(4), &agreed(), &members);
        assert_eq!(stands(members(&[&[1, 2]], &[])), Standing::New(NEW_3));
        // A folder that was lost before it had a vote leaves no place behind.
        assert_eq!(stands(members(&[&[1, 2]], &[7_003])), Standing::New(NEW_3));
        assert_eq!(stands(members(&[&[1, 2]], &[NEW_3])), Standing::Learns);
    }
}
