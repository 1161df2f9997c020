//! The read-only `dnc cluster` subcommands, and their text output. A plan is a set of replica moves.
//!
//! In the API, a node's `duty` is its mode, `answers` means that it is reachable, a replica is `away` if its node is
//! unreachable, and `What` is the subject to explain.

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_client::Client;
use dnc_proto::v1::explain_request::What;
use dnc_proto::v1::{
    ClusterMember, ClusterNode, ClusterProblem, ClusterReplica, ClusterShard, ClusterStatus, Explanation, NodeEffect,
    PlanPreview, PlanProgress, PreviewPlanRequest, ReplicaMove, ZoneTolerance,
};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::wait::{WaitArgs, wait_for_plan};
use super::{PreviewArgs, change, recover, text, upgrade};
use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{UserContext, call, call_and_print, call_and_print_list, connect, doctor, sanitize};

/// The most `dnc doctor` findings that the status shows.
const MAX_FINDINGS: usize = 10;

const EXIT_UNHEALTHY: u8 = 1;
/// The columns of [`node_row`].
pub const NODE_HEADER: &[&str] =
    &["NODE", "ADDRESS", "ZONE", "STATE", "REPLICAS", "LEADERS", "INCOMING", "SIZE", "REACHABLE"];
/// The columns of [`shard_row`].
pub const SHARD_HEADER: &[&str] = &["SHARD", "REPLICAS", "MAY FAIL", "SIZE", "NUMBERS", "OPT-OUTS", "MOVES"];

/// Prints the cluster status. The exit code reports whether the cluster is healthy.
pub async fn status(client_args: &ClientArgs) -> Result<ExitCode> {
    let status = call(client_args, "failed to get the cluster status", Client::cluster_status).await?;
    client_args.output.print(&status, print_status)?;
    Ok(if status.healthy { ExitCode::SUCCESS } else { ExitCode::from(EXIT_UNHEALTHY) })
}

pub async fn nodes(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the nodes",
        Client::list_nodes,
        |list| &list.nodes,
        |list| print_nodes(&list.nodes),
    )
    .await
}

pub async fn shards(client_args: &ClientArgs) -> Result<()> {
    call_and_print_list(
        client_args,
        "failed to list the shards",
        Client::list_shards,
        |list| &list.shards,
        |list| output::table(SHARD_HEADER, list.shards.iter().map(shard_row)),
    )
    .await
}

/// Previews the replica moves of a rebalance, drain or replacement.
pub async fn plan(args: PreviewArgs) -> Result<()> {
    let request = PreviewPlanRequest {
        leaving: args.drain,
        throttle: args.throttle,
        lost: args.replace.unwrap_or(0),
        replacement: args.with.unwrap_or(0),
    };
    let send = async |client: &Client| client.preview_plan(request).await;
    call_and_print(&args.client_args, "failed to preview the plan", send, print_preview).await
}

/// Lists the running and past plans. With `--wait`, first waits for the running plan.
pub async fn history(wait_args: &WaitArgs, client_args: &ClientArgs) -> Result<ExitCode> {
    let client = connect(client_args)?;
    let mut code = ExitCode::SUCCESS;
    if wait_args.wait
        && let Some(plan) = change::running_plan(&client).await?
    {
        code = change::exit_code(&wait_for_plan(&client, &plan, wait_args).await?);
    }
    let response = client.plan_history().await.user_context("failed to list the plans")?;
    client_args.output.print_list(&response, &response.plans, |history| {
        output::table(&["STARTED", "ENDED", "STATE", "MOVES", "WHY", "PLAN"], history.plans.iter().map(plan_row))?;
        history.recoveries.iter().try_for_each(|recovery| output::line(recover::format_recovery(recovery)))
    })?;
    Ok(code)
}

/// Explains the state of a shard, a node or a phone number's shard, and suggests what to do.
pub async fn explain_state(args: &[String], client_args: &ClientArgs) -> Result<()> {
    let client = connect(client_args)?;
    let explanation = client.explain(parse_subject(args)?).await.user_context("failed to get an explanation")?;
    client_args.output.print(&explanation, print_explanation)
}

fn print_explanation(explanation: &Explanation) -> Result<()> {
    output::line(format_args!("{}: {}", explanation.subject, explanation.state))?;
    explanation.details.iter().try_for_each(|detail| output::line(format_args!("  {detail}")))?;
    if explanation.advice.is_empty() {
        return output::line("no action needed");
    }
    output::line("what to do:")?;
    explanation.advice.iter().try_for_each(|advice| output::line(format_args!("  {advice}")))
}

/// Parses the arguments of `dnc cluster why`. A bare short number is rejected, because it could be a shard or a node.
fn parse_subject(args: &[String]) -> Result<What> {
    let words: Vec<&str> = args.iter().flat_map(|word| word.splitn(2, [':', '='])).collect();
    let id = |text: &str, kind: &str| -> Result<u64> { text.parse().with_context(|| format!("invalid {kind} ID")) };
    match words.as_slice() {
        ["shard", text] => Ok(What::Shard(u32::try_from(id(text, "shard")?).context("invalid shard ID")?)),
        ["node", text] => Ok(What::Node(id(text, "node")?)),
        [text] if text.len() < 7 => {
            bail!("ambiguous argument: use `shard {text}`, `node {text}`, or a complete phone number")
        }
        // A phone number may contain a space, and so arrive as 1 or 2 arguments.
        [_] => Ok(What::PhoneNumber(args[0].clone())),
        _ => Ok(What::PhoneNumber(args.join(" "))),
    }
}

/// States whether the cluster is healthy and how many node failures it can survive.
pub fn headline(status: &ClusterStatus) -> String {
    let state = if status.healthy { "healthy" } else { "NOT HEALTHY" };
    let attention =
        if status.findings.iter().any(|finding| finding.severity == "critical") { "; NEEDS ATTENTION" } else { "" };
    let machine =
        if status.depends_on_one_machine { ", but not the loss of the machine that the nodes share" } else { "" };
    match status.failures_tolerated {
        0 => format!("{state}; cannot survive a node failure{attention}"),
        1 => format!("{state}; can survive 1 node failure{machine}{attention}"),
        count => format!("{state}; can survive {count} node failures{machine}{attention}"),
    }
}

/// Formats a problem as 2 lines: its description and the advice.
pub fn problem_lines(problem: &ClusterProblem) -> [String; 2] {
    [format!("  {}: {}", problem.severity, problem.what), format!("    -> {}", problem.advice)]
}

/// Returns 2 lines: the shard counts and the progress of replica moves.
pub fn summary_lines(status: &ClusterStatus) -> [String; 2] {
    let ClusterStatus { shards, shards_led, shards_under_replicated, shards_without_majority, plan, .. } = status;
    let shards = format!(
        "{shards} shards: {shards_led} with a leader, {shards_under_replicated} under-replicated, \
         {shards_without_majority} without a quorum"
    );
    [shards, plan.as_ref().map_or_else(|| "no moves".into(), |plan| format!("moves: {}", change::format_plan(plan)))]
}

fn format_zone_tolerance(ZoneTolerance { zones, critical_zones, includes_voters }: &ZoneTolerance) -> String {
    let names: Vec<String> = critical_zones.iter().map(|zone| format!("{zone:?}")).collect();
    match (names.is_empty(), includes_voters) {
        (true, true) => format!("{zones} zones: can survive the loss of any one"),
        (true, false) => {
            format!("{zones} zones: the shards can survive the loss of any one; the meta voters' zones are unknown")
        }
        (false, _) => format!("{zones} zones: cannot survive the loss of {}", names.join(" or ")),
    }
}

fn print_status(status: &ClusterStatus) -> Result<()> {
    output::line(headline(status))?;
    status.problems.iter().flat_map(problem_lines).try_for_each(output::line)?;
    if let Some(summary) = doctor::summary(&status.findings) {
        output::line(summary)?;
        status.findings.iter().take(MAX_FINDINGS).flat_map(doctor::finding_lines).try_for_each(output::line)?;
        if status.findings.len() > MAX_FINDINGS {
            output::line("  see the rest with dnc doctor")?;
        }
    }
    let id = Some(&status.cluster_id).filter(|id| !id.is_empty()).map(|id| format!("cluster ID: {}", sanitize(id)));
    let lines: Vec<String> = summary_lines(status)
        .into_iter()
        .chain(
            status
                .zone_tolerance
                .as_ref()
                .filter(|zones| !status.depends_on_one_machine || !zones.critical_zones.is_empty())
                .map(format_zone_tolerance),
        )
        .chain(id)
        .collect();
    output::line(format_args!("\n{}\n", lines.join("\n")))?;
    print_nodes(&status.nodes)?;
    output::line("")?;
    upgrade::print_members(&status.members)?;
    match earliest_certificate_expiry(&status.members) {
        Some((member, expiry)) => {
            output::line(format_args!("\ncertificates: the first expires on {expiry} ({member})"))
        }
        None => Ok(()),
    }
}

/// Returns the member whose certificate expires first, and the expiry date (UTC).
fn earliest_certificate_expiry(members: &[ClusterMember]) -> Option<(String, Date)> {
    let expiry = |member: &ClusterMember| member.certificate_ends_at.as_ref().map(|time| time.seconds);
    let (first, seconds) =
        members.iter().filter_map(|member| Some((member, expiry(member)?))).min_by_key(|(_, time)| *time)?;
    let id = first.id.map_or_else(String::new, |id| format!(" {id}"));
    let day = Timestamp::from_second(seconds).ok()?.to_zoned(TimeZone::UTC).date();
    Some((format!("{}{id} at {}", first.role, sanitize(&first.address)), day))
}

fn print_nodes(nodes: &[ClusterNode]) -> Result<()> {
    output::table(NODE_HEADER, nodes.iter().map(node_row))
}

/// Formats a node as a row under [`NODE_HEADER`].
pub fn node_row(node: &ClusterNode) -> Vec<String> {
    let reachable =
        if node.answers { "yes".into() } else { format!("no: {}", sanitize(node.error.as_deref().unwrap_or(""))) };
    vec![
        node.node.to_string(),
        node.address.clone(),
        node.zone.clone(),
        node.duty.clone(),
        node.replicas.to_string(),
        node.leaders.to_string(),
        node.incoming.to_string(),
        text::size(node.bytes),
        reachable,
    ]
}

/// Formats a shard as a row under [`SHARD_HEADER`].
pub fn shard_row(shard: &ClusterShard) -> Vec<String> {
    // Omit the normal states, so that abnormal ones stand out.
    let replica = |replica: &ClusterReplica| match replica.state.as_str() {
        "follower" => replica.node.to_string(),
        "leader" => format!("{}*", replica.node),
        state => format!("{}({state})", replica.node),
    };
    let replicas: Vec<String> = shard.replicas.iter().map(replica).collect();
    vec![
        shard.shard.to_string(),
        replicas.join(" "),
        shard.failures_tolerated.map_or_else(|| "no quorum".into(), |count| count.to_string()),
        text::size(shard.bytes),
        thousands(shard.numbers),
        thousands(shard.suppressions),
        shard
            .r#move
            .as_ref()
            .map_or_else(|| "-".into(), |replica_move| format!("{} -> {}", replica_move.from, replica_move.to)),
    ]
}

fn plan_row(plan: &PlanProgress) -> Vec<String> {
    vec![
        plan.made_at.clone(),
        plan.ended_at.clone().unwrap_or_else(|| "-".into()),
        plan.state.clone(),
        format!("{} of {}", plan.done, plan.moves),
        plan.why.clone(),
        plan.plan_id.clone(),
    ]
}

fn print_preview(plan: &PlanPreview) -> Result<()> {
    if plan.moves.is_empty() {
        return output::line("no replicas need to move");
    }
    let row = |replica_move: &ReplicaMove| {
        vec![
            replica_move.shard.to_string(),
            replica_move.from.to_string(),
            replica_move.to.to_string(),
            text::size(replica_move.bytes),
        ]
    };
    let rows = plan.moves.iter().map(row);
    output::table(&["SHARD", "FROM", "TO", "SIZE"], rows)?;
    output::line("")?;
    let row = |node: &NodeEffect| {
        vec![node.node.to_string(), node.replicas_before.to_string(), node.replicas_after.to_string()]
    };
    let rows = plan.nodes.iter().map(row);
    output::table(&["NODE", "REPLICAS NOW", "REPLICAS AFTER"], rows)?;
    output::line(format_args!("\n{}", format_preview(plan)))?;
    output::line("nothing was changed; to start these moves, run `dnc cluster apply`, `drain` or `replace`")
}

/// Summarizes a plan's size, duration and effect on fault tolerance.
fn format_preview(plan: &PlanPreview) -> String {
    let (before, after) = (plan.failures_tolerated_before, plan.failures_tolerated_after);
    format!(
        "{} moves, {}; about {} at {}/s{}\nnode failures tolerated: {before} now, {} during the moves, {after} afterward\n\
         minimum zones per shard: {} now, {} afterward",
        plan.moves.len(),
        text::size(plan.bytes),
        text::duration(plan.expected_seconds),
        text::size(plan.bytes_per_second),
        if plan.rate_is_assumed { " (assumed rate)" } else { "" },
        before.min(after),
        plan.fewest_zones_before,
        plan.fewest_zones_after,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &[&str]) -> Result<What> {
        parse_subject(&words.iter().map(|word| word.to_string()).collect::<Vec<_>>())
    }

    #[test]
    fn subject_is_a_shard_node_or_phone_number() {
        assert_eq!(parse(&["shard", "5"]).unwrap(), What::Shard(5));
        assert_eq!(parse(&["node:3"]).unwrap(), What::Node(3));
        assert_eq!(parse(&["2015550100"]).unwrap(), What::PhoneNumber("2015550100".into()));
        assert_eq!(parse(&["201", "5550100"]).unwrap(), What::PhoneNumber("201 5550100".into()));
        let error = parse(&["5"]).unwrap_err().to_string();
        assert!(error.contains("`shard 5`") && error.contains("`node 5`"), "{error}");
        assert!(parse(&["shard", "x"]).is_err());
    }

    #[test]
    fn finds_the_earliest_certificate_expiry() {
        let member = |id, seconds: Option<i64>| ClusterMember {
            role: "node".into(),
            id: Some(id),
            address: "n:1".into(),
            certificate_ends_at: seconds.map(|seconds| prost_types::Timestamp { seconds, nanos: 0 }),
            ..ClusterMember::default()
        };
        assert_eq!(earliest_certificate_expiry(&[member(1, None)]), None);
        let (name, day) =
            earliest_certificate_expiry(&[member(1, None), member(2, Some(86_400 * 40)), member(3, Some(86_400))])
                .unwrap();
        assert_eq!((name.as_str(), day.to_string().as_str()), ("node 3 at n:1", "1970-01-02"));
    }

    #[test]
    fn shard_row_labels_abnormal_replicas() {
        let replica = |node, state: &str| ClusterReplica { node, state: state.into() };
        let replicas = vec![replica(1, "leader"), replica(2, "follower"), replica(3, "away")];
        let shard = ClusterShard { replicas, failures_tolerated: Some(0), ..ClusterShard::default() };
        assert_eq!(shard_row(&shard)[1..3], ["1* 2 3(away)", "0"]);
        let lost = ClusterShard { failures_tolerated: None, ..shard };
        assert_eq!(shard_row(&lost)[2], "no quorum");
    }

    #[test]
    fn preview_shows_assumed_rate_and_fault_tolerance() {
        let plan = PlanPreview {
            expected_seconds: 61,
            bytes_per_second: 1_024,
            rate_is_assumed: true,
            failures_tolerated_after: 1,
            ..PlanPreview::default()
        };
        let summary = format_preview(&plan);
        assert!(summary.contains("about 1 min 1 s at 1.00 KiB/s (assumed rate)"), "{summary}");
        assert!(summary.contains("0 now, 0 during the moves, 1 afterward"), "{summary}");
    }
}
