//! The meta voters: what is wrong with them, and having them come, go, or begin anew.
//!
//! Whether they may is decided by the voter that leads the others (`dnc_meta`).

use dnc_cluster::decide;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::{VoterSeen, VoterState, VotersResponse};
use dnc_proto::v1;
use tokio::time::Instant;
use tracing::warn;

use super::health::{FOR_A_DISK, Problem, Severity};
use super::{Error, Operators};

// === impl Operators ===

impl Operators {
    /// Has a meta voter that has lost its data folder begin anew with an empty one.
    pub async fn replace_voter(&self, request: v1::ReplaceVoterRequest) -> Result<v1::VoterReplaced, Error> {
        let voter = request.voter;
        Ok(v1::VoterReplaced { voter, revision: self.change_voter(voter, VoterChange::Replace).await? })
    }

    /// Has a meta voter take part that does not yet.
    pub async fn add_voter(&self, request: v1::AddVoterRequest) -> Result<v1::VoterAdded, Error> {
        let voter = request.voter;
        let revision = self.change_voter(voter, VoterChange::Add).await?;
        let voters = self.count_voters().await;
        Ok(v1::VoterAdded {
            voter,
            voters,
            note: dnc_diagnostic::messages(&note(voters)).concat(),
            diagnostics: note(voters),
            revision,
        })
    }

    /// Has the other meta voters go on without one.
    pub async fn remove_voter(&self, request: v1::RemoveVoterRequest) -> Result<v1::VoterRemoved, Error> {
        let voter = request.voter;
        let revision = self.change_voter(voter, VoterChange::Remove).await?;
        let voters = self.count_voters().await;
        Ok(v1::VoterRemoved {
            voter,
            voters,
            note: dnc_diagnostic::messages(&note(voters)).concat(),
            diagnostics: note(voters),
            revision,
        })
    }

    /// The catalog's revision when it was done.
    async fn change_voter(&self, voter: u64, change: VoterChange) -> Result<u64, Error> {
        let deadline = decide::deadline();
        if let Some(none) = leaderless(&self.cluster.voters().await) {
            return Err(Error::Unfit(format!("{}: {}", none.what, none.advice)));
        }
        warn!(voter, ?change, "changing the meta voters");
        let left = deadline.saturating_duration_since(Instant::now());
        let changed = self.cluster.change_voter(voter, change, left).await;
        let (_, known) = decide::heard(&self.cluster, changed, deadline).await?;
        Ok(known.catalog.revision)
    }

    /// How many there are, those included that have no vote yet; 0 if nobody says so.
    async fn count_voters(&self) -> u32 {
        self.cluster.voters().await.map_or(0, |told| u32::try_from(told.members().count()).unwrap_or(u32::MAX))
    }
}

/// What is to be known of so many voters.
fn note(voters: u32) -> Vec<Diagnostic> {
    if voters == 0 || voters % 2 == 1 {
        return Vec::new();
    }
    vec![
        reason!("even_voter_count", count = voters)
            .message(format!("{voters} voters tolerate no more failures than {}: add or remove one", voters - 1)),
    ]
}

/// What is not as it should be with the meta voters. Checks and opt-outs go on without any of them.
pub fn problems(told: &Result<VotersResponse, String>) -> Vec<Problem> {
    let leaderless = leaderless(told);
    let Ok(told) = told else { return leaderless.into_iter().collect() };
    let seen = told.voters.iter().filter_map(|voter| of_voter(voter, &started_without(voter.voter, told)));
    leaderless.into_iter().chain(seen).chain(told.members().filter_map(|voter| unknown(voter.voter, told))).collect()
}

/// The meta group cannot decide anything, or nobody knows. Who leads alone goes on as if it could, and others believe in it: so
/// those who take part are counted, too.
fn leaderless(told: &Result<VotersResponse, String>) -> Option<Problem> {
    let why = match told {
        Ok(told) if told.decides() => return None,
        Ok(told) => {
            let voting = told.voters.iter().filter(|seen| seen.state() == VoterState::Votes).count();
            format!("{voting} of {} are voting", told.members().count())
        }
        Err(why) => format!("none is reachable: {why}"),
    };
    Some(Problem {
        severity: Severity::Degraded,
        what: reason!("meta_unavailable").message(format!(
            "the meta group has no leader with a quorum ({why}), so imports, rule changes, node joins and other \
             metadata changes are blocked"
        )),
        advice: "an election takes about 2 seconds; if this persists, restart voters until a majority is running"
            .into(),
    })
}

/// "voters 1, 2", those that belong to the group and were started with a list without this one; empty if there are none.
fn started_without(voter: u64, told: &VotersResponse) -> String {
    let lack = |seen: &&VoterSeen| !seen.configured.is_empty() && !seen.configured.contains(&voter);
    let ids: Vec<String> = told.members().filter(lack).map(|seen| seen.voter.to_string()).collect();
    match ids.as_slice() {
        [] => String::new(),
        [one] => format!("voter {one}"),
        _ => format!("voters {}", ids.join(", ")),
    }
}

/// A voter that others cannot reach, because they were started without it.
fn unknown(voter: u64, told: &VotersResponse) -> Option<Problem> {
    let without = Some(started_without(voter, told)).filter(|without| !without.is_empty())?;
    Some(Problem {
        severity: Severity::Degraded,
        what: reason!("voter_not_configured", voter).message(format!(
            "meta voter {voter} is missing from the --voters list of {without}, so it is unreachable from there"
        )),
        advice: format!(
            "restart {without} with a list that includes it, or remove it from the group: dnc cluster \
             remove-voter {voter}"
        ),
    })
}

/// What is wrong with one. `without` are those that were started without it.
fn of_voter(seen: &VoterSeen, without: &str) -> Option<Problem> {
    let VoterSeen { voter, address, why, .. } = seen;
    let mut severity = Severity::Degraded;
    let (what, advice) = match seen.state() {
        VoterState::Votes if why.is_empty() => return None,
        // Nobody could ask it: that is another problem.
        _ if seen.belongs() && address.is_empty() => return None,
        VoterState::Votes => (
            reason!("voter_read_only", voter)
                .message(format!("meta voter {voter} is read-only and cannot lead: {why}")),
            FOR_A_DISK.to_owned(),
        ),
        VoterState::Learns => (
            reason!("voter_catching_up", voter)
                .message(format!("meta voter {voter} is catching up and is not voting yet")),
            "wait: it starts voting automatically when it has caught up".to_owned(),
        ),
        VoterState::Lost => (
            reason!("voter_lost", voter)
                .message(format!("meta voter {voter} lost its data directory and is not participating")),
            format!("replace it: dnc cluster replace-voter {voter}"),
        ),
        VoterState::New => {
            severity = Severity::Notice;
            let restart = match without {
                "" => String::new(),
                without => {
                    format!("restart {without}, one at a time, with a --voters list that includes it; then ")
                }
            };
            (
                reason!("voter_not_added", voter)
                    .message(format!("meta voter {voter} is running but has not been added to the group")),
                format!("{restart}add it: dnc cluster add-voter {voter}"),
            )
        }
        VoterState::Outside => {
            severity = Severity::Notice;
            (
                reason!("voter_not_member", voter).message(format!(
                    "meta voter {voter} is in the --voters lists but is not a member of the group ({why})"
                )),
                format!(
                    "remove it from the lists, or start it with an empty data directory and run: dnc cluster \
                     add-voter {voter}"
                ),
            )
        }
        VoterState::Silent | VoterState::Unspecified => (
            reason!("voter_unreachable", voter).message(format!("meta voter {voter} is unreachable ({why})")),
            format!(
                "restart it at {address}; if its data is lost or corrupt, start it with an empty data directory \
                 and run: dnc cluster replace-voter {voter}"
            ),
        ),
    };
    Some(Problem { severity, what, advice })
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_core::failure::{Failure, Kind};

    use super::*;

    fn operators<const N: usize>(states: [VoterState; N]) -> (Fake, Operators) {
        let fake = Fake::founded();
        fake.voters_are(states);
        (fake.clone(), Operators::new(fake.into()))
    }

    async fn said(operators: &Operators) -> Vec<String> {
        let problems = operators.status(true).await.problems;
        problems.into_iter().filter(|problem| problem.what.contains("meta")).map(|problem| problem.advice).collect()
    }

    #[tokio::test]
    async fn a_voter_that_has_lost_its_folder_begins_anew_when_it_is_told_to() {
        use VoterState::{Learns, Lost, Votes};
        let (fake, operators) = operators([Votes, Votes, Lost]);
        assert_eq!(said(&operators).await, ["replace it: dnc cluster replace-voter 3"]);
        for _ in 0..2 {
            let replaced = operators.replace_voter(v1::ReplaceVoterRequest { voter: 3 }).await.expect("it is lost");
            assert_eq!((replaced.voter, replaced.revision), (3, fake.known().catalog.revision));
        }
        assert_eq!(fake.shared().voters().await.expect("told").voters[2].state(), Learns);
        assert!(said(&operators).await[0].starts_with("wait"));
        fake.voters_are([Votes; 3]);
        assert!(said(&operators).await.is_empty());
    }

    #[tokio::test]
    async fn a_voter_that_answers_with_its_data_or_not_at_all_stays() {
        use VoterState::{Silent, Votes};
        let (_, operators) = operators([Votes, Votes, Silent]);
        assert!(
            said(&operators).await[0]
                .contains("start it with an empty data directory and run: dnc cluster replace-voter 3")
        );
        for (voter, kind) in [(1, Kind::Precondition), (3, Kind::Precondition), (4, Kind::NotFound)] {
            let why = operators.replace_voter(v1::ReplaceVoterRequest { voter }).await.expect_err("it stays");
            assert_eq!(why.kind(), kind, "{why}");
        }
    }

    #[tokio::test]
    async fn without_a_majority_nobody_is_replaced() {
        use VoterState::{Lost, Silent, Votes};
        let (_, operators) = operators([Votes, Silent, Lost]);
        assert!(said(&operators).await[0].contains("restart voters until a majority is running"));
        let why = operators.replace_voter(v1::ReplaceVoterRequest { voter: 3 }).await.expect_err("no majority");
        assert!(why.kind() == Kind::Precondition && why.to_string().contains("1 of 3 are voting"), "{why}");
    }

    #[tokio::test]
    async fn a_voter_is_added_and_removed_and_an_even_number_is_worth_a_note() {
        use VoterState::{New, Outside, Votes};
        let (fake, operators) = operators([Votes, Votes, Votes, New]);
        assert_eq!(said(&operators).await, ["add it: dnc cluster add-voter 4"]);
        let status = operators.status(true).await;
        assert!(status.problems.iter().any(|problem| problem.severity == "notice" && problem.what.contains("voter 4")));
        assert!(status.members.iter().all(|member| member.id != Some(4) || member.role != "voter"));
        for _ in 0..2 {
            let added = operators.add_voter(v1::AddVoterRequest { voter: 4 }).await.expect("it is there");
            assert_eq!((added.voter, added.voters), (4, 4));
            assert_eq!(added.note, "4 voters tolerate no more failures than 3: add or remove one");
        }
        let removed = operators.remove_voter(v1::RemoveVoterRequest { voter: 2 }).await.expect("it may go");
        assert_eq!((removed.voters, removed.note.as_str()), (3, ""));
        assert_eq!(fake.shared().voters().await.expect("told").voters[1].state(), Outside);
        assert!(said(&operators).await.iter().any(|advice| advice.starts_with("remove it from the lists")));
        let why = operators.add_voter(v1::AddVoterRequest { voter: 2 }).await.expect_err("its folder is an old one");
        assert_eq!(why.kind(), Kind::Precondition, "{why}");
    }

    #[tokio::test]
    async fn a_voter_that_others_were_started_without_is_named_with_what_mends_it() {
        use VoterState::{New, Votes};
        let (fake, operators) = operators([Votes, Votes, New]);
        fake.voters_know(&[1, 2]);
        let restart = "restart voters 1, 2, one at a time, with a --voters list that includes it; then add it";
        assert!(said(&operators).await[0].starts_with(restart));
        fake.voters_are([Votes; 3]);
        fake.voters_know(&[1, 3]);
        let advice = said(&operators).await;
        assert!(advice.len() == 1 && advice[0].ends_with("dnc cluster remove-voter 2"), "{advice:?}");
    }
}
