//! What is shown of the cluster: on one screen, as tables, in words.

use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_proto::v1::explain_request::What;
use dnc_proto::v1::{
    ClusterMember, ClusterNode, ClusterProblem, ClusterReplica, ClusterShard, ClusterStatus, NodeEffect, PlanPreview,
    PlanProgress, PreviewPlanRequest, ReplicaMove, ZoneTolerance,
};
use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use super::wait::{Waiting, until_ended};
use super::{Plan, act, recover, text, upgrade};
use crate::args::{Caller, Output};
use crate::output::{self, thousands};
use crate::{client, doctor, explain, plain};

/// The findings that the status shows.
const FINDINGS: usize = 10;

/// Exit code of a cluster that is not healthy.
const NOT_HEALTHY: u8 = 1;
/// The columns of [`node_row`].
pub const NODE_HEAD: &[&str] =
    &["NODE", "ADDRESS", "ZONE", "STATE", "REPLICAS", "LEADERS", "INCOMING", "SIZE", "REACHABLE"];
/// The columns of [`shard_row`].
pub const SHARD_HEAD: &[&str] = &["SHARD", "REPLICAS", "MAY FAIL", "SIZE", "NUMBERS", "OPT-OUTS", "MOVES"];

/// Everything on one screen.
pub async fn status(caller: &Caller) -> Result<ExitCode> {
    let status = client(caller)?.cluster_status().await.map_err(explain).context("failed to get the cluster status")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::json(&status)?,
        Output::Text => screen(&status)?,
    }
    Ok(if status.healthy { ExitCode::SUCCESS } else { ExitCode::from(NOT_HEALTHY) })
}

/// All nodes.
pub async fn nodes(caller: &Caller) -> Result<()> {
    let answer = client(caller)?.list_nodes().await.map_err(explain).context("failed to list the nodes")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.nodes),
        Output::Text => node_table(&answer.nodes),
    }
}

/// All shards.
pub async fn shards(caller: &Caller) -> Result<()> {
    let answer = client(caller)?.list_shards().await.map_err(explain).context("failed to list the shards")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.shards),
        Output::Text => {
            let rows: Vec<_> = answer.shards.iter().map(shard_row).collect();
            output::table(SHARD_HEAD, &rows)
        }
    }
}

/// The moves that the cluster needs.
pub async fn plan(asked: Plan) -> Result<()> {
    let request = PreviewPlanRequest {
        leaving: asked.drain,
        throttle: asked.throttle,
        lost: asked.replace.unwrap_or(0),
        replacement: asked.with.unwrap_or(0),
    };
    let plan =
        client(&asked.caller)?.preview_plan(request).await.map_err(explain).context("failed to preview the plan")?;
    match asked.caller.output {
        Output::Json | Output::Jsonl => output::json(&plan),
        Output::Text => preview(&plan),
    }
}

/// The plan that is carried out, and those that have ended.
pub async fn history(waiting: &Waiting, caller: &Caller) -> Result<ExitCode> {
    let client = client(caller)?;
    let mut exit = ExitCode::SUCCESS;
    if waiting.wait
        && let Some(plan) = act::running(&client).await?
    {
        exit = act::exit_of(&until_ended(&client, &plan, waiting).await?);
    }
    let answer = client.plan_history().await.map_err(explain).context("failed to list the plans")?;
    match caller.output {
        Output::Json | Output::Jsonl => output::list(caller.output, &answer, &answer.plans)?,
        Output::Text => {
            let rows: Vec<_> = answer.plans.iter().map(plan_row).collect();
            output::table(&["STARTED", "ENDED", "STATE", "MOVES", "WHY", "PLAN"], &rows)?;
            answer.recoveries.iter().try_for_each(|past| output::line(recover::in_words(past)))?;
        }
    }
    Ok(exit)
}

/// What something is doing, and what to do about it.
pub async fn why(what: &[String], caller: &Caller) -> Result<()> {
    let told = client(caller)?.explain(named(what)?).await.map_err(explain).context("failed to get an explanation")?;
    if caller.output != Output::Text {
        return output::json(&told);
    }
    output::line(format_args!("{}: {}", told.subject, told.state))?;
    told.details.iter().try_for_each(|detail| output::line(format_args!("  {detail}")))?;
    if told.advice.is_empty() {
        return output::line("no action needed");
    }
    output::line("what to do:")?;
    told.advice.iter().try_for_each(|advice| output::line(format_args!("  {advice}")))
}

/// What is asked about. A small number alone could be a shard or a node.
fn named(what: &[String]) -> Result<What> {
    let words: Vec<&str> = what.iter().flat_map(|word| word.splitn(2, [':', '='])).collect();
    let id = |text: &str, kind: &str| -> Result<u64> { text.parse().with_context(|| format!("invalid {kind} ID")) };
    match words.as_slice() {
        ["shard", text] => Ok(What::Shard(u32::try_from(id(text, "shard")?).context("invalid shard ID")?)),
        ["node", text] => Ok(What::Node(id(text, "node")?)),
        [text] if text.len() < 7 => {
            bail!("ambiguous argument: use `shard {text}`, `node {text}`, or a complete phone number")
        }
        // A number may have a space in it.
        [_] => Ok(What::PhoneNumber(what[0].clone())),
        _ => Ok(What::PhoneNumber(what.join(" "))),
    }
}

/// Healthy or not, and what may fail.
pub fn headline(status: &ClusterStatus) -> String {
    let state = if status.healthy { "healthy" } else { "NOT HEALTHY" };
    let attention = if status.findings.iter().any(|it| it.severity == "critical") { "; NEEDS ATTENTION" } else { "" };
    match status.failures_tolerated {
        0 => format!("{state}; cannot survive a node failure{attention}"),
        1 => format!("{state}; can survive 1 node failure{attention}"),
        some => format!("{state}; can survive {some} node failures{attention}"),
    }
}

/// A line for what is so, and one for what to do.
pub fn problem(problem: &ClusterProblem) -> [String; 2] {
    [format!("  {}: {}", problem.severity, problem.what), format!("    -> {}", problem.advice)]
}

/// A line for the shards, and one for the moves.
pub fn counts(status: &ClusterStatus) -> [String; 2] {
    let ClusterStatus { shards, shards_led, shards_under_replicated, shards_without_majority, plan, .. } = status;
    let shards = format!(
        "{shards} shards: {shards_led} with a leader, {shards_under_replicated} under-replicated, \
         {shards_without_majority} without a quorum"
    );
    [shards, plan.as_ref().map_or_else(|| "no moves".into(), |plan| format!("moves: {}", act::in_words(plan)))]
}

fn zones(ZoneTolerance { zones, critical_zones, includes_voters }: &ZoneTolerance) -> String {
    let names: Vec<String> = critical_zones.iter().map(|zone| format!("{zone:?}")).collect();
    match (names.is_empty(), includes_voters) {
        (true, true) => format!("{zones} zones: can survive the loss of any one"),
        (true, false) => {
            format!("{zones} zones: the shards can survive the loss of any one; the meta voters' zones are unknown")
        }
        (false, _) => format!("{zones} zones: cannot survive the loss of {}", names.join(" or ")),
    }
}

fn screen(status: &ClusterStatus) -> Result<()> {
    output::line(headline(status))?;
    status.problems.iter().flat_map(problem).try_for_each(output::line)?;
    if let Some(summary) = doctor::summary(&status.findings) {
        output::line(summary)?;
        status.findings.iter().take(FINDINGS).flat_map(doctor::lines).try_for_each(output::line)?;
        if status.findings.len() > FINDINGS {
            output::line("  see the rest with dnc doctor")?;
        }
    }
    let id = Some(&status.cluster_id).filter(|id| !id.is_empty()).map(|id| format!("cluster ID: {}", plain(id)));
    let lines: Vec<String> =
        counts(status).into_iter().chain(status.zone_tolerance.as_ref().map(zones)).chain(id).collect();
    output::line(format_args!("\n{}\n", lines.join("\n")))?;
    node_table(&status.nodes)?;
    output::line("")?;
    upgrade::member_table(&status.members)?;
    match first_to_end(&status.members) {
        Some((member, ends)) => output::line(format_args!("\ncertificates: the first expires on {ends} ({member})")),
        None => Ok(()),
    }
}

/// Whose certificate ends first, and on which day.
fn first_to_end(members: &[ClusterMember]) -> Option<(String, Date)> {
    let ends = |member: &ClusterMember| member.certificate_ends_at.as_ref().map(|at| at.seconds);
    let (first, seconds) =
        members.iter().filter_map(|member| Some((member, ends(member)?))).min_by_key(|(_, at)| *at)?;
    let id = first.id.map_or_else(String::new, |id| format!(" {id}"));
    let day = Timestamp::from_second(seconds).ok()?.to_zoned(TimeZone::UTC).date();
    Some((format!("{}{id} at {}", first.role, plain(&first.address)), day))
}

fn node_table(nodes: &[ClusterNode]) -> Result<()> {
    output::table(NODE_HEAD, &nodes.iter().map(node_row).collect::<Vec<_>>())
}

/// A node in a table.
pub fn node_row(node: &ClusterNode) -> Vec<String> {
    let answers =
        if node.answers { "yes".into() } else { format!("no: {}", plain(node.error.as_deref().unwrap_or(""))) };
    vec![
        node.node.to_string(),
        plain(&node.address),
        plain(&node.zone),
        node.duty.clone(),
        node.replicas.to_string(),
        node.leaders.to_string(),
        node.incoming.to_string(),
        text::size(node.bytes),
        answers,
    ]
}

/// A shard in a table.
pub fn shard_row(shard: &ClusterShard) -> Vec<String> {
    // The usual is left out, so that what is not stands out.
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
        shard.r#move.as_ref().map_or_else(|| "-".into(), |step| format!("{} -> {}", step.from, step.to)),
    ]
}

fn plan_row(plan: &PlanProgress) -> Vec<String> {
    vec![
        plan.made_at.clone(),
        plan.ended_at.clone().unwrap_or_else(|| "-".into()),
        plan.state.clone(),
        format!("{} of {}", plan.done, plan.moves),
        plain(&plan.why),
        plan.plan_id.clone(),
    ]
}

fn preview(plan: &PlanPreview) -> Result<()> {
    if plan.moves.is_empty() {
        return output::line("no replicas need to move");
    }
    let row = |step: &ReplicaMove| {
        vec![step.shard.to_string(), step.from.to_string(), step.to.to_string(), text::size(step.bytes)]
    };
    let rows: Vec<_> = plan.moves.iter().map(row).collect();
    output::table(&["SHARD", "FROM", "TO", "SIZE"], &rows)?;
    output::line("")?;
    let row = |node: &NodeEffect| {
        vec![node.node.to_string(), node.replicas_before.to_string(), node.replicas_after.to_string()]
    };
    let rows: Vec<_> = plan.nodes.iter().map(row).collect();
    output::table(&["NODE", "REPLICAS NOW", "REPLICAS AFTER"], &rows)?;
    output::line(format_args!("\n{}", in_words(plan)))?;
    output::line("nothing was changed; to start these moves, run `dnc cluster apply`, `drain` or `replace`")
}

/// What a plan comes to.
fn in_words(plan: &PlanPreview) -> String {
    let (now, then) = (plan.failures_tolerated_before, plan.failures_tolerated_after);
    format!(
        "{} moves, {}; about {} at {}/s{}\nnode failures tolerated: {now} now, {} during the moves, {then} afterward\n\
         minimum zones per shard: {} now, {} afterward",
        plan.moves.len(),
        text::size(plan.bytes),
        text::time(plan.expected_seconds),
        text::size(plan.bytes_per_second),
        if plan.rate_is_assumed { " (assumed rate)" } else { "" },
        now.min(then),
        plan.fewest_zones_before,
        plan.fewest_zones_after,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(words: &[&str]) -> Result<What> {
        named(&words.iter().map(|word| word.to_string()).collect::<Vec<_>>())
    }

    #[test]
    fn what_is_asked_about_is_a_shard_a_node_or_a_number() {
        assert_eq!(asked(&["shard", "5"]).unwrap(), What::Shard(5));
        assert_eq!(asked(&["node:3"]).unwrap(), What::Node(3));
        assert_eq!(asked(&["2015550100"]).unwrap(), What::PhoneNumber("2015550100".into()));
        assert_eq!(asked(&["201", "5550100"]).unwrap(), What::PhoneNumber("201 5550100".into()));
        let why = asked(&["5"]).unwrap_err().to_string();
        assert!(why.contains("`shard 5`") && why.contains("`node 5`"), "{why}");
        assert!(asked(&["shard", "x"]).is_err());
    }

    #[test]
    fn the_certificate_that_ends_first_is_named_with_its_day() {
        let member = |id, seconds: Option<i64>| ClusterMember {
            role: "node".into(),
            id: Some(id),
            address: "n:1".into(),
            certificate_ends_at: seconds.map(|seconds| prost_types::Timestamp { seconds, nanos: 0 }),
            ..ClusterMember::default()
        };
        assert_eq!(first_to_end(&[member(1, None)]), None);
        let (who, day) =
            first_to_end(&[member(1, None), member(2, Some(86_400 * 40)), member(3, Some(86_400))]).unwrap();
        assert_eq!((who.as_str(), day.to_string().as_str()), ("node 3 at n:1", "1970-01-02"));
    }

    #[test]
    fn replicas_that_are_not_as_usual_stand_out() {
        let replica = |node, state: &str| ClusterReplica { node, state: state.into() };
        let replicas = vec![replica(1, "leader"), replica(2, "follower"), replica(3, "away")];
        let shard = ClusterShard { replicas, failures_tolerated: Some(0), ..ClusterShard::default() };
        assert_eq!(shard_row(&shard)[1..3], ["1* 2 3(away)", "0"]);
        let lost = ClusterShard { failures_tolerated: None, ..shard };
        assert_eq!(shard_row(&lost)[2], "no quorum");
    }

    #[test]
    fn a_preview_says_what_is_assumed_and_what_may_fail_meanwhile() {
        let plan = PlanPreview {
            expected_seconds: 61,
            bytes_per_second: 1_024,
            rate_is_assumed: true,
            failures_tolerated_after: 1,
            ..PlanPreview::default()
        };
        let told = in_words(&plan);
        assert!(told.contains("about 1 min 1 s at 1.00 KiB/s (assumed rate)"), "{told}");
        assert!(told.contains("0 now, 0 during the moves, 1 afterward"), "{told}");
    }
}
