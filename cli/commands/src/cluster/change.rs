//! The `dnc cluster` subcommands that modify the cluster: they start and cancel plans (sets of replica moves), and add
//! or remove nodes and meta voters (the servers that store the cluster metadata).
//!
//! In the API, a node's `duty` is its mode, and an `idle` node has no replicas and receives none.

use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use dnc_client::Client;
use dnc_proto::v1::{
    ApplyPlanRequest, ClusterNode, DrainNodeRequest, PlanProgress, PlanStarted, PreviewPlanRequest, ReplaceNodeRequest,
};

use super::join::matches_node;
use super::wait::{WaitArgs, format_remaining, wait_for_plan};
use super::{StartPlanArgs, text};
use crate::args::{ClientArgs, OutputFormat};
use crate::{UserContext, call_and_print, connect, output};

/// The exit code when the awaited plan was canceled.
const EXIT_CANCELED: u8 = 1;

/// Starts a rebalance.
pub async fn apply(args: StartPlanArgs) -> Result<ExitCode> {
    let client = connect(&args.client_args)?;
    let request = ApplyPlanRequest { throttle: args.throttle, request_id: args.request_id.clone() };
    let started = client.apply_plan(request).await.user_context("failed to start the rebalance")?;
    wait_and_print(&client, started, &args).await
}

/// Moves all replicas off the node with the ID or address `target`.
pub async fn drain(target: &str, args: StartPlanArgs) -> Result<ExitCode> {
    let client = connect(&args.client_args)?;
    let Some(node) = find_node(&client, target).await? else {
        bail!("there is no node {target}; see `dnc cluster nodes`");
    };
    let node = node.node;
    // The drain itself reports why a plan is not possible.
    let preview = client.preview_plan(PreviewPlanRequest { leaving: vec![node], ..Default::default() }).await.ok();
    let started = start_drain(&client, node, &args).await?;
    if let Some(plan) = preview.filter(|plan| plan.fewest_zones_after < plan.fewest_zones_before) {
        output::warning(format_args!(
            "this lowers the minimum zones per shard from {} to {}, so the cluster may not survive the loss of a zone",
            plan.fewest_zones_before, plan.fewest_zones_after
        ));
    }
    wait_and_print(&client, started, &args).await
}

/// Decommissions the nodes in order. Stops at the first one that fails or whose drain is canceled.
pub async fn decommission(targets: &[String], args: StartPlanArgs) -> Result<ExitCode> {
    ensure!(
        targets.len() == 1 || args.request_id.is_empty(),
        "--request-id identifies a single request, so it can be used with only one node"
    );
    let client = connect(&args.client_args)?;
    for target in targets {
        let code = decommission_node(&client, target, &args).await?;
        if code != ExitCode::SUCCESS {
            return Ok(code);
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Drains a node if it has replicas, then retires it. Without `--wait`, returns as soon as a drain is running.
async fn decommission_node(client: &Client, target: &str, args: &StartPlanArgs) -> Result<ExitCode> {
    let Some(info) = find_node(client, target).await? else {
        // IDs are never reused, so an unknown ID is an error. An address without a node is already in the desired
        // state.
        ensure!(target.parse::<u64>().is_err(), "there is no node {target}; see `dnc cluster nodes`");
        output::note(format_args!("no node is at {target}: nothing to decommission"));
        return Ok(ExitCode::SUCCESS);
    };
    let node = info.node;
    let active_plan = running_plan(client).await?;
    let plan = match (info.duty.as_str(), active_plan) {
        _ if info.idle && info.duty != "serving" => None,
        // Assume that the running plan is the one that drains this node.
        ("draining" | "lost", Some(plan)) => Some(plan),
        ("lost", None) => bail!(
            "node {node} is marked as lost but still has replicas; run `dnc cluster apply` to rebuild \
             them elsewhere"
        ),
        _ => start_drain(client, node, args).await?.plan,
    };
    if let Some(plan) = plan {
        if !args.wait_args.wait {
            args.client_args.output.print(&plan, |plan| {
                print_plan(plan)?;
                output::line(format_args!("when the moves finish, run: dnc cluster decommission {node}"))
            })?;
            return Ok(ExitCode::SUCCESS);
        }
        let finished = wait_for_plan(client, &plan, &args.wait_args).await?;
        if finished.dropped > 0 {
            args.client_args.output.print(&finished, print_plan)?;
            return Ok(ExitCode::from(EXIT_CANCELED));
        }
    }
    retire(client, node, args.client_args.output).await?;
    Ok(ExitCode::SUCCESS)
}

/// Finds the node with the ID or address `target`.
async fn find_node(client: &Client, target: &str) -> Result<Option<ClusterNode>> {
    let nodes = client.list_nodes().await.user_context("failed to list the nodes")?.nodes;
    Ok(nodes.into_iter().find(|node| matches_node(node, target)))
}

/// Returns a drained node to service.
pub async fn recommission(node: u64, client_args: &ClientArgs) -> Result<()> {
    let send = async |client: &Client| client.recommission_node(node).await;
    call_and_print(client_args, "failed to recommission the node", send, |node| {
        output::line(format_args!(
            "node {} is back in service with {} replicas; it receives more at the next rebalance",
            node.node, node.replicas
        ))
    })
    .await
}

/// Rebuilds a lost node's replicas elsewhere, and retires the node if the rebuild completes.
pub async fn replace(old: u64, new: Option<u64>, args: StartPlanArgs) -> Result<ExitCode> {
    let client = connect(&args.client_args)?;
    let request = ReplaceNodeRequest {
        node: old,
        replacement: new.unwrap_or(0),
        throttle: args.throttle,
        request_id: args.request_id.clone(),
    };
    let started = client.replace_node(request).await.user_context("failed to replace the node")?;
    let done = match &started.plan {
        None => true,
        Some(_) if !args.wait_args.wait => false,
        Some(plan) => wait_for_plan(&client, plan, &args.wait_args).await?.dropped == 0,
    };
    if done {
        retire(&client, old, args.client_args.output).await?;
        return Ok(ExitCode::SUCCESS);
    }
    if args.client_args.output == OutputFormat::Text && !args.wait_args.wait {
        output::line(format_args!("when the moves finish, run: dnc cluster decommission {old}"))?;
    }
    wait_and_print(&client, started, &args).await
}

/// Lets a meta voter that lost its data directory rejoin as a new member.
pub async fn replace_voter(voter: u64, client_args: &ClientArgs) -> Result<()> {
    let send = async |client: &Client| client.replace_voter(voter).await;
    call_and_print(client_args, "failed to replace the meta voter", send, |_| {
        output::line(format_args!(
            "meta voter {voter} is being replaced; it starts voting once it has caught up (see `dnc cluster status`)"
        ))
    })
    .await
}

/// Adds meta voters, one at a time.
pub async fn add_voters(voters: &[u64], client_args: &ClientArgs) -> Result<()> {
    let client = connect(client_args)?;
    let mut note = String::new();
    for voter in voters {
        let added = client.add_voter(*voter).await.user_context("failed to add the meta voter")?;
        client_args.output.print(&added, |added| {
            output::line(format_args!(
                "meta voter {voter} is one of {} now; it starts voting once it has caught up (see `dnc cluster \
                 status`)",
                added.voters
            ))
        })?;
        note = added.note;
    }
    print_final_note(&note);
    Ok(())
}

/// Removes meta voters, one at a time.
pub async fn remove_voters(voters: &[u64], client_args: &ClientArgs) -> Result<()> {
    let client = connect(client_args)?;
    let mut note = String::new();
    for voter in voters {
        let removed = client.remove_voter(*voter).await.user_context("failed to remove the meta voter")?;
        client_args.output.print(&removed, |removed| {
            output::line(format_args!(
                "meta voter {voter} is removed (voters remaining: {}); remove it from --voters on the other voters",
                removed.voters
            ))
        })?;
        note = removed.note;
    }
    print_final_note(&note);
    Ok(())
}

/// Prints the note of the last voter change. Earlier notes only describe intermediate states.
fn print_final_note(note: &str) {
    if !note.is_empty() {
        output::note(note);
    }
}

/// Cancels a plan, so that it starts no more moves. `None` means the running plan.
pub async fn cancel(plan: Option<&str>, wait_args: &WaitArgs, client_args: &ClientArgs) -> Result<()> {
    let client = connect(client_args)?;
    let mut progress = client.cancel_plan(plan.unwrap_or("")).await.user_context("failed to cancel the plan")?;
    if wait_args.wait && progress.ended_at.is_none() {
        progress = wait_for_plan(&client, &progress, wait_args).await?;
    }
    client_args.output.print(&progress, print_plan)
}

/// Returns the plan in progress, if any.
pub async fn running_plan(client: &Client) -> Result<Option<PlanProgress>> {
    let history = client.plan_history().await.user_context("failed to get the running plan")?;
    Ok(history.plans.into_iter().find(|plan| plan.ended_at.is_none()))
}

/// Returns the exit code for an awaited plan: a failure if any of its moves were dropped.
pub fn exit_code(plan: &PlanProgress) -> ExitCode {
    if plan.dropped > 0 { ExitCode::from(EXIT_CANCELED) } else { ExitCode::SUCCESS }
}

async fn start_drain(client: &Client, node: u64, args: &StartPlanArgs) -> Result<PlanStarted> {
    let request = DrainNodeRequest { node, throttle: args.throttle, request_id: args.request_id.clone() };
    client.drain_node(request).await.user_context("failed to drain the node")
}

/// Waits for the plan if `--wait` is set, then prints it.
async fn wait_and_print(client: &Client, mut started: PlanStarted, args: &StartPlanArgs) -> Result<ExitCode> {
    if let (true, Some(plan)) = (args.wait_args.wait, &started.plan) {
        started.plan = Some(wait_for_plan(client, plan, &args.wait_args).await?);
    }
    args.client_args.output.print(&started, |started| match &started.plan {
        Some(plan) => print_plan(plan),
        None => output::line("no replicas need to move"),
    })?;
    Ok(started.plan.as_ref().map_or(ExitCode::SUCCESS, exit_code))
}

async fn retire(client: &Client, node: u64, format: OutputFormat) -> Result<()> {
    let retired = client.retire_node(node).await.user_context("failed to retire the node")?;
    format.print(&retired, |_| output::line(format_args!("node {node} is retired; its ID will not be reused")))
}

fn print_plan(plan: &PlanProgress) -> Result<()> {
    output::line(format_plan(plan))
}

/// Summarizes a plan in one line.
pub fn format_plan(plan: &PlanProgress) -> String {
    let PlanProgress { why: reason, plan_id, moves, done, dropped, throttle, .. } = plan;
    let rate = if *throttle > 0 { format!(", {}/s per sender", text::size(*throttle)) } else { String::new() };
    match (plan.ended_at.is_some(), *dropped) {
        (true, 0) => format!("{reason}: done, {done} moves (plan {plan_id})"),
        (true, _) => format!("{reason}: canceled after {done} of {moves} moves (plan {plan_id})"),
        (false, _) => {
            format!("{reason}: {done} of {moves} moves done{rate}; {} (plan {plan_id})", format_remaining(plan))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_running_finished_and_canceled_plans() {
        let plan = PlanProgress {
            plan_id: "7".into(),
            why: "drain node 3".into(),
            moves: 4,
            done: 1,
            throttle: 1_024,
            seconds_left: Some(9),
            ..PlanProgress::default()
        };
        let expected = "drain node 3: 1 of 4 moves done, 1.00 KiB/s per sender; 0 B, about 9 s left (plan 7)";
        assert_eq!(format_plan(&plan), expected);
        let finished = PlanProgress { done: 4, ended_at: Some("then".into()), ..plan };
        assert_eq!(format_plan(&finished), "drain node 3: done, 4 moves (plan 7)");
        let canceled = PlanProgress { done: 3, dropped: 1, ..finished };
        assert_eq!(format_plan(&canceled), "drain node 3: canceled after 3 of 4 moves (plan 7)");
    }
}
