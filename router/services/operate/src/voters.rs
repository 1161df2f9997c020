//! Diagnoses, adds, removes and replaces meta voters, the members of the Raft group that stores the catalog.
//!
//! The meta leader (`dnc_meta`) decides whether a membership change is allowed. `VoterSeen` is a voter's reported
//! status: `Votes` (a voting member), `Learns` (a learner), `Silent` (unreachable), `Lost` (lost its data), `New`
//! (waiting to be added) or `Outside` (configured, but not a member).
//! `advice` is the fix suggested to the operator.

use dnc_cluster::commit;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::{VoterSeen, VoterState, VotersResponse};
use dnc_proto::v1;
use tokio::time::Instant;
use tracing::warn;

use super::advice::RESTORE_META_QUORUM;
use super::health::{DISK_ADVICE, Problem, Severity};
use super::{ClusterAdmin, Error};

// === impl ClusterAdmin ===

impl ClusterAdmin {
    /// Lets a meta voter that lost its data directory rejoin with an empty one.
    pub async fn replace_voter(&self, request: v1::ReplaceVoterRequest) -> Result<v1::VoterReplaced, Error> {
        let voter = request.voter;
        Ok(v1::VoterReplaced { voter, revision: self.change_voter(voter, VoterChange::Replace).await? })
    }

    /// Adds a voter to the meta group.
    pub async fn add_voter(&self, request: v1::AddVoterRequest) -> Result<v1::VoterAdded, Error> {
        let voter = request.voter;
        let revision = self.change_voter(voter, VoterChange::Add).await?;
        let voters = self.count_voters().await;
        Ok(v1::VoterAdded {
            voter,
            voters,
            note: dnc_diagnostic::messages(&even_count_note(voters)).concat(),
            diagnostics: even_count_note(voters),
            revision,
        })
    }

    /// Removes a voter from the meta group.
    pub async fn remove_voter(&self, request: v1::RemoveVoterRequest) -> Result<v1::VoterRemoved, Error> {
        let voter = request.voter;
        let revision = self.change_voter(voter, VoterChange::Remove).await?;
        let voters = self.count_voters().await;
        Ok(v1::VoterRemoved {
            voter,
            voters,
            note: dnc_diagnostic::messages(&even_count_note(voters)).concat(),
            diagnostics: even_count_note(voters),
            revision,
        })
    }

    /// Applies a membership change and returns the catalog revision after it.
    async fn change_voter(&self, voter: u64, change: VoterChange) -> Result<u64, Error> {
        let deadline = commit::deadline();
        if let Some(problem) = quorum_problem(&self.cluster.voters().await) {
            return Err(Error::Precondition(format!("{}: {}", problem.diagnostic, problem.advice)));
        }
        warn!(voter, ?change, "changing the meta voters");
        let remaining = deadline.saturating_duration_since(Instant::now());
        let result = self.cluster.change_voter(voter, change, remaining).await;
        let (_, snapshot) = commit::await_revision(&self.cluster, result, deadline).await?;
        Ok(snapshot.catalog.revision)
    }

    /// Counts the group's members, including learners. Returns 0 if no voter responds.
    async fn count_voters(&self) -> u32 {
        self.cluster.voters().await.map_or(0, |response| u32::try_from(response.members().count()).unwrap_or(u32::MAX))
    }
}

/// Returns a note if the number of voters is even.
fn even_count_note(voters: u32) -> Vec<Diagnostic> {
    if voters == 0 || voters % 2 == 1 {
        return Vec::new();
    }
    vec![
        // Reference: An even number of meta voters tolerates no more failures than one voter fewer; add or remove one.
        reason!("even_voter_count", count = voters)
            .message(format!("{voters} voters tolerate no more failures than {}: add or remove one", voters - 1)),
    ]
}

/// Returns the problems of the meta voters. They never count as an outage, because checks continue without any voter,
/// as do opt-outs.
pub fn problems(response: &Result<VotersResponse, String>) -> Vec<Problem> {
    let no_quorum = quorum_problem(response);
    let Ok(response) = response else { return no_quorum.into_iter().collect() };
    let per_voter = response.voters.iter().filter_map(|voter| voter_problem(voter, response));
    no_quorum
        .into_iter()
        .chain(per_voter)
        .chain(response.members().filter_map(|voter| unconfigured_voter(voter.voter, response)))
        .collect()
}

/// Reports a meta group that cannot commit changes or cannot be reached. A leader that has lost its quorum still claims
/// leadership and its followers believe it, so the voting members are counted too.
fn quorum_problem(response: &Result<VotersResponse, String>) -> Option<Problem> {
    let detail = match response {
        Ok(response) if response.has_quorum() => return None,
        Ok(response) => {
            let voting = response.voters.iter().filter(|report| report.state() == VoterState::Votes).count();
            format!("{voting} of {} are voting", response.members().count())
        }
        Err(detail) => format!("none is reachable: {detail}"),
    };
    Some(Problem {
        severity: Severity::Degraded,
        diagnostic: reason!("meta_unavailable").message(format!(
            "the meta group has no leader with a quorum ({detail}), so imports, rule changes, node joins and other \
             metadata changes are blocked"
        )),
        advice: "an election takes about 2 seconds; if this persists, restart voters until a majority is running"
            .into(),
    })
}

/// Formats the members whose `--voters` list omits `voter`, as "voters 1, 2". Empty if there are none.
fn members_omitting(voter: u64, response: &VotersResponse) -> String {
    let omits_voter = |report: &&VoterSeen| !report.configured.is_empty() && !report.configured.contains(&voter);
    let ids: Vec<String> = response.members().filter(omits_voter).map(|report| report.voter.to_string()).collect();
    match ids.as_slice() {
        [] => String::new(),
        [one] => format!("voter {one}"),
        _ => format!("voters {}", ids.join(", ")),
    }
}

/// Reports a voter that others cannot reach because it is missing from their `--voters` lists.
fn unconfigured_voter(voter: u64, response: &VotersResponse) -> Option<Problem> {
    let omitted_by = Some(members_omitting(voter, response)).filter(|omitted_by| !omitted_by.is_empty())?;
    Some(Problem {
        severity: Severity::Degraded,
        // Reference: A meta voter is missing from the `--voters` list of some processes, which therefore cannot reach
        // it.
        diagnostic: reason!("voter_not_configured", voter).message(format!(
            "meta voter {voter} is missing from the --voters list of {omitted_by}, so it is unreachable from there"
        )),
        advice: match can_remove(voter, response) {
            true => format!(
                "restart {omitted_by} with a list that includes it, or remove it from the group: dnc cluster \
                 remove-voter {voter}"
            ),
            false => format!("restart {omitted_by} with a list that includes it"),
        },
    })
}

/// Whether the meta leader would remove `voter`: a majority of the other members must be voting and writable.
fn can_remove(voter: u64, response: &VotersResponse) -> bool {
    let others = || response.members().filter(|report| report.voter != voter);
    let healthy = others().filter(|report| report.state() == VoterState::Votes && report.why.is_empty());
    response.has_quorum() && healthy.count() > others().count() / 2
}

/// The advice for a running voter that is not a member yet. The meta leader adds it only if its `--voters` list and
/// those of the members include each other.
fn addition_advice(report: &VoterSeen, response: &VotersResponse) -> String {
    let omitted_by = members_omitting(report.voter, response);
    let voting = || response.members().filter(|member| member.state() == VoterState::Votes);
    if !omitted_by.is_empty() {
        format!("to add it, first restart {omitted_by}, one at a time, with a --voters list that includes it")
    } else if voting().any(|member| member.configured.is_empty()) {
        "to add it, first upgrade all voters".into()
    } else if response.members().any(|member| !report.configured.contains(&member.voter)) {
        "to add it, first restart it with a --voters list that includes all voters".into()
    } else {
        offer(response, "add it", &format!("add-voter {}", report.voter))
    }
}

/// Names a `dnc cluster` subcommand only if the group has the quorum to accept it.
fn offer(response: &VotersResponse, goal: &str, subcommand: &str) -> String {
    match response.has_quorum() {
        true => format!("{goal}: dnc cluster {subcommand}"),
        false => format!("to {goal}, first {RESTORE_META_QUORUM}"),
    }
}

/// Returns one voter's problem, if any.
fn voter_problem(report: &VoterSeen, response: &VotersResponse) -> Option<Problem> {
    let VoterSeen { voter, address, why: error, .. } = report;
    let mut severity = Severity::Degraded;
    let (diagnostic, advice) = match report.state() {
        VoterState::Votes if error.is_empty() => return None,
        // A member without an address could not be polled. That is reported as a separate problem.
        _ if report.is_member() && address.is_empty() => return None,
        VoterState::Votes => (
            // Reference: A meta voter cannot write to its disk, so it cannot lead; free or repair the disk.
            reason!("voter_read_only", voter)
                .message(format!("meta voter {voter} is read-only and cannot lead: {error}")),
            DISK_ADVICE.to_owned(),
        ),
        VoterState::Learns => (
            // Reference: A meta voter is catching up, and starts voting automatically when it has.
            reason!("voter_catching_up", voter)
                .message(format!("meta voter {voter} is catching up and is not voting yet")),
            "wait: it starts voting automatically when it has caught up".to_owned(),
        ),
        VoterState::Lost => (
            // Reference: A meta voter lost its data directory and is not participating; replace it.
            reason!("voter_lost", voter)
                .message(format!("meta voter {voter} lost its data directory and is not participating")),
            offer(response, "replace it", &format!("replace-voter {voter}")),
        ),
        VoterState::New => {
            severity = Severity::Notice;
            (
                reason!("voter_not_added", voter)
                    .message(format!("meta voter {voter} is running but has not been added to the group")),
                addition_advice(report, response),
            )
        }
        VoterState::Outside => {
            severity = Severity::Notice;
            (
                // Reference: A meta voter is in the `--voters` lists, but is not a member of the group; remove it from
                // the lists, or add it.
                reason!("voter_not_member", voter).message(format!(
                    "meta voter {voter} is in the --voters lists but is not a member of the group ({error})"
                )),
                "remove it from the lists, or start it with an empty data directory; the status then shows how to add it"
                    .to_owned(),
            )
        }
        VoterState::Silent | VoterState::Unspecified => (
            // Reference: A meta voter does not respond; restart it.
            reason!("voter_unreachable", voter).message(format!("meta voter {voter} is unreachable ({error})")),
            format!(
                "restart it at {address}; if its data is lost or corrupt, start it with an empty data directory; \
                 the status then shows how to replace it"
            ),
        ),
    };
    Some(Problem { severity, diagnostic, advice })
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::base::failure::{Failure, FailureKind};

    use super::*;

    fn cluster_with_voters<const N: usize>(states: [VoterState; N]) -> (FakeCluster, ClusterAdmin) {
        let fake = FakeCluster::bootstrapped();
        fake.set_voter_states(states);
        (fake.clone(), ClusterAdmin::new(fake.into()))
    }

    async fn voter_advice(admin: &ClusterAdmin) -> Vec<String> {
        let problems = admin.status(/* is_router_ready */ true).await.problems;
        problems.into_iter().filter(|problem| problem.what.contains("meta")).map(|problem| problem.advice).collect()
    }

    #[tokio::test]
    async fn voter_that_lost_its_data_can_be_replaced() {
        use VoterState::{Learns, Lost, Votes};
        let (fake, admin) = cluster_with_voters([Votes, Votes, Lost]);
        assert_eq!(voter_advice(&admin).await, ["replace it: dnc cluster replace-voter 3"]);
        for _ in 0..2 {
            let replaced =
                admin.replace_voter(v1::ReplaceVoterRequest { voter: 3 }).await.expect("the voter lost its data");
            assert_eq!((replaced.voter, replaced.revision), (3, fake.snapshot().catalog.revision));
        }
        assert_eq!(fake.shared().voters().await.expect("the voters' state").voters[2].state(), Learns);
        assert!(voter_advice(&admin).await[0].starts_with("wait"));
        fake.set_voter_states([Votes; 3]);
        assert!(voter_advice(&admin).await.is_empty());
    }

    #[tokio::test]
    async fn healthy_or_unreachable_voter_cannot_be_replaced() {
        use VoterState::{Silent, Votes};
        let (_, admin) = cluster_with_voters([Votes, Votes, Silent]);
        assert!(
            voter_advice(&admin).await[0]
                .contains("start it with an empty data directory; the status then shows how to replace it")
        );
        for (voter, kind) in
            [(1, FailureKind::Precondition), (3, FailureKind::Precondition), (4, FailureKind::NotFound)]
        {
            let error =
                admin.replace_voter(v1::ReplaceVoterRequest { voter }).await.expect_err("the replacement should fail");
            assert_eq!(error.kind(), kind, "{error}");
        }
    }

    #[tokio::test]
    async fn removal_is_not_advised_if_the_remaining_voters_would_have_no_quorum() {
        use VoterState::{Silent, Votes};
        let (fake, admin) = cluster_with_voters([Votes, Votes, Silent]);
        fake.set_configured_voters(&[1, 3]);
        let advice = voter_advice(&admin).await;
        assert!(advice.len() == 2 && !advice.concat().contains("remove-voter"), "{advice:?}");
    }

    #[tokio::test]
    async fn replacement_requires_quorum() {
        use VoterState::{Lost, Silent, Votes};
        let (_, admin) = cluster_with_voters([Votes, Silent, Lost]);
        assert!(voter_advice(&admin).await[0].contains("restart voters until a majority is running"));
        let error = admin.replace_voter(v1::ReplaceVoterRequest { voter: 3 }).await.expect_err("no quorum");
        assert!(
            error.kind() == FailureKind::Precondition && error.to_string().contains("1 of 3 are voting"),
            "{error}"
        );
    }

    #[tokio::test]
    async fn voters_are_added_and_removed_with_a_note_on_even_counts() {
        use VoterState::{New, Outside, Votes};
        let (fake, admin) = cluster_with_voters([Votes, Votes, Votes, New]);
        assert_eq!(voter_advice(&admin).await, ["add it: dnc cluster add-voter 4"]);
        let status = admin.status(/* is_router_ready */ true).await;
        assert!(status.problems.iter().any(|problem| problem.severity == "notice" && problem.what.contains("voter 4")));
        assert!(status.members.iter().all(|member| member.id != Some(4) || member.role != "voter"));
        for _ in 0..2 {
            let added = admin.add_voter(v1::AddVoterRequest { voter: 4 }).await.expect("the voter is running");
            assert_eq!((added.voter, added.voters), (4, 4));
            assert_eq!(added.note, "4 voters tolerate no more failures than 3: add or remove one");
        }
        let removed = admin.remove_voter(v1::RemoveVoterRequest { voter: 2 }).await.expect("the removal is allowed");
        assert_eq!((removed.voters, removed.note.as_str()), (3, ""));
        assert_eq!(fake.shared().voters().await.expect("the voters' state").voters[1].state(), Outside);
        assert!(voter_advice(&admin).await.iter().any(|advice| advice.starts_with("remove it from the lists")));
        let error = admin.add_voter(v1::AddVoterRequest { voter: 2 }).await.expect_err("its data directory is stale");
        assert_eq!(error.kind(), FailureKind::Precondition, "{error}");
    }

    #[tokio::test]
    async fn voter_missing_from_peer_lists_is_reported_with_fix() {
        use VoterState::{New, Votes};
        let (fake, admin) = cluster_with_voters([Votes, Votes, New]);
        fake.set_configured_voters(&[1, 2]);
        let restart = "to add it, first restart voters 1, 2, one at a time, with a --voters list that includes it";
        assert!(voter_advice(&admin).await[0].starts_with(restart));
        fake.set_voter_states([Votes; 3]);
        fake.set_configured_voters(&[1, 3]);
        let advice = voter_advice(&admin).await;
        assert!(advice.len() == 1 && advice[0].ends_with("dnc cluster remove-voter 2"), "{advice:?}");
    }
}
