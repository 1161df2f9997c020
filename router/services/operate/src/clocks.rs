//! Whose clock is wrong and by how much, and jumps of the cluster's clock.

use dnc_clock::compare::{ClockComparison, ClockOffset, TOLERANCE_MS};
use dnc_cluster::decide;
use dnc_core::catalog::{Catalog, Change};
use dnc_core::failure::Invalid;
use dnc_diagnostic::reason;
use dnc_proto::internal::{Router, VotersResponse};
use dnc_proto::v1;
use jiff::civil::Date;

use super::health::{Problem, Severity};
use super::{Error, Operators};

/// The processes whose clocks are off; what the voters say of other routers is up to a minute old.
pub fn problems(compared: Option<&ClockComparison>, voters: Option<&VotersResponse>) -> Vec<Problem> {
    let Some(compared) = compared else { return Vec::new() };
    let mut clocks = vec![("this router".to_owned(), compared.router)];
    clocks.extend(compared.nodes.iter().map(|(node, off)| (format!("node {node}"), *off)));
    if let Some(told) = voters {
        let tell = told.voters.iter().filter(|seen| seen.now_ms > 0);
        clocks.extend(
            tell.map(|seen| (format!("meta voter {}", seen.voter), ClockOffset::of(seen.now_ms, compared.now_ms))),
        );
        // This router is among them, and others on its machine are off by as much: that has been told.
        let ours = |router: &&Router| router.clock_off_ms.abs_diff(compared.router.0) <= TOLERANCE_MS;
        let others = told.routers.iter().filter(|router| !ours(router));
        clocks.extend(
            others.map(|router| (format!("the router at {}", router.address), ClockOffset(router.clock_off_ms))),
        );
    }
    clocks.into_iter().filter(|(_, off)| off.is_off()).map(|(whose, off)| problem(&whose, off)).collect()
}

/// A clock jump that waits for confirmation.
pub fn jump(catalog: &Catalog, now_ms: u64) -> Option<Problem> {
    let [trusted, now] = [catalog.clock_jump_from(now_ms)?, now_ms].map(|ms| dnc_clock::time(ms / 1_000 * 1_000));
    Some(Problem {
        severity: Severity::Notice,
        what: reason!("clock_jumped", from = trusted, to = now).message(format!(
            "the cluster's clock jumped from {trusted} to {now}, or the cluster was down that long; opt-outs and audit records do not expire"
        )),
        advice: "if the clock is wrong, correct it; otherwise run `dnc cluster confirm-clock` with today's date".into(),
    })
}

impl Operators {
    /// Accepts the cluster's time after a jump, if it agrees with the operator's date.
    pub async fn confirm_clock(&self, request: v1::ConfirmClockRequest) -> Result<v1::ConfirmedClock, Error> {
        let date: Date =
            request.date.parse().map_err(|_| Invalid::new("date", "must be a date in YYYY-MM-DD format"))?;
        let now = dnc_clock::now();
        if (now.today - date).get_days().abs() > 1 {
            return Err(Invalid::new(
                "date",
                format!("the cluster's clock shows {}; correct the clocks of its machines", now.today),
            )
            .into());
        }
        let change = Change::ObserveClock { now_ms: now.ms, confirm: true };
        let (_, known) = decide::propose(&self.cluster, &change, decide::deadline()).await?;
        let grace_until = Some(known.catalog.clock.grace_until_ms).filter(|until| *until > now.ms);
        Ok(v1::ConfirmedClock {
            now: dnc_clock::time(now.ms),
            grace_until: grace_until.map(dnc_clock::time).unwrap_or_default(),
        })
    }
}

fn problem(whose: &str, off: ClockOffset) -> Problem {
    Problem {
        severity: Severity::Degraded,
        what: reason!("clock_skew")
            .message(format!("the clock of {whose} is {off}; list ages are computed from the cluster clock instead")),
        advice: "correct that machine's clock and synchronize it with NTP (chrony, systemd-timesyncd)".into(),
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::compare::compare;
    use dnc_cluster::testing::clocks_of_nodes;
    use dnc_proto::internal::VoterSeen;

    use super::*;

    const NOW: u64 = 1_797_768_000_000;
    const DAY: u64 = 86_400_000;

    fn named(own_ms: u64, nodes: [Option<u64>; 3], voters: Option<&VotersResponse>) -> Vec<String> {
        let problems = problems(compare(own_ms, &dnc_cluster::node_clocks(&clocks_of_nodes(nodes))).as_ref(), voters);
        problems
            .into_iter()
            .map(|problem| problem.what.message.split(';').next().unwrap_or_default().to_owned())
            .collect()
    }

    #[test]
    fn each_process_whose_clock_is_wrong_is_named_once_with_the_difference() {
        let right = [Some(NOW), Some(NOW + 900), Some(NOW)];
        let voter = |voter, now_ms| VoterSeen { voter, now_ms, ..VoterSeen::default() };
        let router =
            |address: &str, clock_off_ms| Router { address: address.into(), clock_off_ms, ..Router::default() };
        let behind = -864_000_000;
        let voters = VotersResponse {
            voters: vec![voter(1, NOW), voter(2, NOW + 40_000), voter(3, 0)],
            routers: vec![router("a:1", 0), router("b:1", behind - 40)],
            ..VotersResponse::default()
        };
        assert!(named(NOW, right, None).is_empty());
        assert_eq!(
            named(NOW, right, Some(&voters)),
            ["the clock of meta voter 2 is 40 seconds ahead", "the clock of the router at b:1 is 10 days behind"]
        );
        assert_eq!(
            named(NOW - 10 * DAY, right, Some(&voters)),
            ["the clock of this router is 10 days behind", "the clock of meta voter 2 is 40 seconds ahead"]
        );
        assert_eq!(
            named(NOW, [Some(NOW), None, Some(NOW - DAY / 2)], None),
            ["the clock of node 3 is 12 hours behind"]
        );
    }
}
