//! Reports processes with skewed clocks, and reports and confirms jumps of the cluster's clock.
//!
//! `advice` is the fix suggested to the operator.

use dnc_clock::compare::{ClockComparison, ClockOffset, TOLERANCE_MS};
use dnc_cluster::commit;
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::{Catalog, Change};
use dnc_diagnostic::reason;
use dnc_proto::internal::{Router, VotersResponse};
use dnc_proto::v1;
use jiff::civil::Date;

use super::health::{Problem, Severity};
use super::{ClusterAdmin, Error};

/// Returns a problem for each process whose clock is skewed. The offsets of other routers (`clock_off_ms`) come from
/// the meta voters, the metadata servers, and can be up to a minute old.
pub fn problems(comparison: Option<&ClockComparison>, voters: Option<&VotersResponse>) -> Vec<Problem> {
    let Some(comparison) = comparison else { return Vec::new() };
    let mut clocks = vec![("this router".to_owned(), comparison.router)];
    clocks.extend(comparison.nodes.iter().map(|(node, offset)| (format!("node {node}"), *offset)));
    if let Some(response) = voters {
        let with_clock = response.voters.iter().filter(|report| report.now_ms > 0);
        clocks.extend(with_clock.map(|report| {
            (format!("meta voter {}", report.voter), ClockOffset::between(report.now_ms, comparison.now_ms))
        }));
        // The list includes this router, and other routers on its machine have the same offset. Report it only once.
        let has_our_offset = |router: &&Router| router.clock_off_ms.abs_diff(comparison.router.0) <= TOLERANCE_MS;
        let others = response.routers.iter().filter(|router| !has_our_offset(router));
        clocks.extend(
            others.map(|router| (format!("the router at {}", router.address), ClockOffset(router.clock_off_ms))),
        );
    }
    clocks
        .into_iter()
        .filter(|(_, offset)| offset.is_skewed())
        .map(|(process, offset)| skew_problem(&process, offset))
        .collect()
}

/// Returns a problem if a clock jump is waiting for an operator's confirmation.
pub fn unconfirmed_jump(catalog: &Catalog, now_ms: u64) -> Option<Problem> {
    let [trusted, now] =
        [catalog.clock_jump_from(now_ms)?, now_ms].map(|ms| dnc_clock::format_rfc3339(ms / 1_000 * 1_000));
    Some(Problem {
        severity: Severity::Notice,
        // Reference: The cluster's clock jumped ahead or the cluster was down for long, so nothing expires; correct the
        // clock, or confirm the date.
        diagnostic: reason!("clock_jumped", from = trusted, to = now).message(format!(
            "opt-outs and audit records do not expire until the date is confirmed, because the cluster was off from {trusted} to {now}, or its clock jumped"
        )),
        advice: "if the clock is wrong, correct it; otherwise run `dnc cluster confirm-clock` with today's date".into(),
    })
}

impl ClusterAdmin {
    /// Accepts the cluster's time after a jump, if it is within 1 day of the operator's date.
    pub async fn confirm_clock(&self, request: v1::ConfirmClockRequest) -> Result<v1::ConfirmedClock, Error> {
        let date: Date =
            request.date.parse().map_err(|_| InvalidField::new("date", "must be a date in YYYY-MM-DD format"))?;
        let now = dnc_clock::now();
        if (now.today - date).get_days().abs() > 1 {
            return Err(InvalidField::new(
                "date",
                format!("the cluster's clock shows {}; correct the clocks of its machines", now.today),
            )
            .into());
        }
        let change = Change::ObserveClock { now_ms: now.ms, confirm: true };
        let (_, snapshot) = commit::propose(&self.cluster, &change, commit::deadline()).await?;
        let grace_until = Some(snapshot.catalog.clock.grace_until_ms).filter(|until| *until > now.ms);
        Ok(v1::ConfirmedClock {
            now: dnc_clock::format_rfc3339(now.ms),
            grace_until: grace_until.map(dnc_clock::format_rfc3339).unwrap_or_default(),
        })
    }
}

fn skew_problem(process: &str, offset: ClockOffset) -> Problem {
    Problem {
        severity: Severity::Degraded,
        // Reference: The clock of a process differs from the cluster's; synchronize it with NTP.
        diagnostic: reason!("clock_skew").message(format!(
            "the clock of {process} is {offset}; list ages are computed from the cluster clock instead"
        )),
        advice: "correct that machine's clock and synchronize it with NTP (chrony, systemd-timesyncd)".into(),
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::{DAY_MS, compare::compare};
    use dnc_cluster::testing::nodes_with_clocks;
    use dnc_proto::internal::VoterSeen;

    use super::*;

    const NOW_MS: u64 = 1_797_768_000_000;

    fn skew_messages(own_ms: u64, nodes: [Option<u64>; 3], voters: Option<&VotersResponse>) -> Vec<String> {
        let problems = problems(compare(own_ms, &dnc_cluster::node_clocks(&nodes_with_clocks(nodes))).as_ref(), voters);
        problems
            .into_iter()
            .map(|problem| problem.diagnostic.message.split(';').next().unwrap_or_default().to_owned())
            .collect()
    }

    #[test]
    fn each_skewed_clock_is_reported_once_with_its_offset() {
        let in_sync = [Some(NOW_MS), Some(NOW_MS + 900), Some(NOW_MS)];
        let voter = |voter, now_ms| VoterSeen { voter, now_ms, ..VoterSeen::default() };
        let router =
            |address: &str, clock_off_ms| Router { address: address.into(), clock_off_ms, ..Router::default() };
        let behind = -864_000_000;
        let voters = VotersResponse {
            voters: vec![voter(1, NOW_MS), voter(2, NOW_MS + 40_000), voter(3, 0)],
            routers: vec![router("a:1", 0), router("b:1", behind - 40)],
            ..VotersResponse::default()
        };
        assert!(skew_messages(NOW_MS, in_sync, None).is_empty());
        assert_eq!(
            skew_messages(NOW_MS, in_sync, Some(&voters)),
            ["the clock of meta voter 2 is 40 seconds ahead", "the clock of the router at b:1 is 10 days behind"]
        );
        assert_eq!(
            skew_messages(NOW_MS - 10 * DAY_MS, in_sync, Some(&voters)),
            ["the clock of this router is 10 days behind", "the clock of meta voter 2 is 40 seconds ahead"]
        );
        assert_eq!(
            skew_messages(NOW_MS, [Some(NOW_MS), None, Some(NOW_MS - DAY_MS / 2)], None),
            ["the clock of node 3 is 12 hours behind"]
        );
    }
}
