//! `dnc cluster`: cluster status, rebalancing and membership. A plan is a set of replica moves.
//!
//! [`show`] has the read-only subcommands, and [`change`] those that modify the cluster. [`wait`] polls a plan until it
//! finishes, [`join`] waits for a new node, [`recover`] restores shards that lost their quorum, [`upgrade`] tracks a
//! rolling upgrade, and [`debug`] writes a support bundle.

mod change;
mod clock;
mod debug;
mod join;
mod recover;
mod show;
mod text;
pub mod top;
mod upgrade;
mod wait;

use std::process::ExitCode;

use clap::Subcommand;

use self::wait::WaitArgs;
use crate::args::ClientArgs;

// The subcommands of `dnc cluster` that are clients of a running cluster.
#[derive(Subcommand)]
#[expect(private_interfaces, reason = "only clap builds the variants")]
pub enum ClusterCommand {
    /// Show cluster health, any problems, and how to fix them.
    ///
    /// Exit code 0: healthy. 1: unhealthy. 2: the status could not be retrieved.
    Status {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// List the nodes.
    Nodes {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// List the shards and their replicas.
    Shards {
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show how to add a node, or wait for a given node to join.
    Join(join::JoinArgs),
    /// Move all replicas and leaderships off a node, and assign it no new ones. Fails immediately if the replicas have
    /// nowhere to go.
    Drain {
        /// Node ID, or the address that routers use to reach the node (host:port).
        node: String,
        #[command(flatten)]
        args: StartPlanArgs,
    },
    /// Permanently remove nodes, one at a time: drain each if needed, then retire it. Node IDs are never reused.
    ///
    /// If replicas must move and --wait is not given, this only starts the drain. Run the command again after the drain
    /// to retire the node.
    Decommission {
        /// Node IDs, or the addresses that routers use to reach the nodes (host:port).
        #[arg(required = true)]
        nodes: Vec<String>,
        #[command(flatten)]
        args: StartPlanArgs,
    },
    /// Return a drained node to service. It receives replicas at the next rebalance.
    Recommission {
        /// Node ID.
        node: u64,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Rebuild a lost node's replicas on another node. With --wait, also retire the lost node when the rebuild
    /// finishes.
    Replace {
        /// ID of the node that lost its data.
        old: u64,
        /// ID of the node that receives the replicas (default: any suitable node).
        new: Option<u64>,
        #[command(flatten)]
        args: StartPlanArgs,
    },
    /// Replace a meta voter whose data is lost or corrupt. Start it with an empty data directory first.
    ReplaceVoter {
        /// Voter ID.
        voter: u64,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Add meta voters.
    ///
    /// First start each new voter with an empty data directory and a --voters list of all voters. Then restart the
    /// existing voters with the same list, one at a time.
    AddVoter {
        /// Voter IDs.
        #[arg(required = true, value_name = "VOTER")]
        voters: Vec<u64>,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Remove meta voters, which then exit automatically. Fails if the remaining voters would have no quorum.
    RemoveVoter {
        /// Voter IDs.
        #[arg(required = true, value_name = "VOTER")]
        voters: Vec<u64>,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Preview the recovery of shards that permanently lost their quorum. With --unsafe, resume them from the surviving
    /// replicas.
    ///
    /// Recovery loses any acknowledged writes that only the lost replicas had. You must confirm the affected shards and
    /// nodes by name.
    Recover(recover::RecoverArgs),
    /// Confirm that the opt-outs that a recovery may have lost are re-entered, so that numbers on its shards can be CLEAR.
    ///
    /// Needed only in a cluster with a change log. `dnc cluster status` shows from what time changes may be missing.
    ConfirmRecovery {
        /// Confirm although the change log was not replayed, for example because the backups are lost too.
        #[arg(long)]
        without_replay: bool,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Preview a rebalance: the replica moves, their size and duration, and their effect on nodes, zones and quorums.
    /// Changes nothing.
    Plan(PreviewArgs),
    /// Rebalance the cluster: start the replica moves that `dnc cluster plan` shows.
    #[command(visible_alias = "rebalance")]
    Apply {
        #[command(flatten)]
        args: StartPlanArgs,
    },
    /// Cancel the running plan. Moves in progress are finished or rolled back, and no new ones start.
    Cancel {
        /// Plan ID (default: the running plan).
        plan: Option<String>,
        #[command(flatten)]
        wait_args: WaitArgs,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show the running plan, past plans, and recoveries of shards that lost their quorum.
    History {
        #[command(flatten)]
        wait_args: WaitArgs,
        #[command(flatten)]
        client_args: ClientArgs,
    },
    /// Show which release each voter, node and router runs, and the remaining upgrade steps.
    Upgrade(upgrade::UpgradeArgs),
    /// Confirm the cluster's clock after a jump, or after a downtime of more than 1 day.
    ///
    /// Until 7 days after that, no opt-out expires and no audit record is deleted.
    ConfirmClock(clock::ConfirmClockArgs),
    /// Write a support bundle: one file of diagnostics, without phone numbers.
    #[command(visible_alias = "support-bundle")]
    Debug(debug::DebugArgs),
    /// Explain the state of a shard, a node or a phone number's shard, and suggest what to do.
    #[command(visible_alias = "explain")]
    Why {
        /// A phone number, a shard (`shard 5`) or a node (`node 3`).
        #[arg(num_args = 1..=2, required = true, value_name = "NUMBER|shard N|node N")]
        what: Vec<String>,
        #[command(flatten)]
        client_args: ClientArgs,
    },
}

/// The flags of the subcommands that start a plan.
#[derive(clap::Args)]
struct StartPlanArgs {
    /// Transfer limit for each sending node, in bytes per second, such as 20MB. The minimum is 512KiB (default:
    /// unlimited).
    #[arg(long, value_name = "BYTES", value_parser = text::parse_rate, default_value = "0", hide_default_value = true)]
    throttle: u64,
    /// Idempotency key (a UUID) that makes a retry safe (default: generated).
    #[arg(long, value_name = "UUID", default_value = "")]
    request_id: String,
    #[command(flatten)]
    wait_args: WaitArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
struct PreviewArgs {
    /// Preview draining this node. Can be repeated.
    #[arg(long, value_name = "NODE", conflicts_with = "replace")]
    drain: Vec<u64>,
    /// Preview replacing this node, as if it had lost its data.
    #[arg(long, value_name = "NODE")]
    replace: Option<u64>,
    /// With --replace: the node that receives the replicas.
    #[arg(long, value_name = "NODE", requires = "replace")]
    with: Option<u64>,
    /// Estimate the duration with this transfer limit for each sending node, in bytes per second, such as 20MB. The
    /// minimum is 512KiB.
    #[arg(long, value_name = "BYTES", value_parser = text::parse_rate, default_value = "0", hide_default_value = true)]
    throttle: u64,
    #[command(flatten)]
    client_args: ClientArgs,
}

pub fn run(command: ClusterCommand) -> crate::CommandFuture {
    Box::pin(async move {
        match command {
            ClusterCommand::Status { client_args } => return show::status(&client_args).await,
            ClusterCommand::Nodes { client_args } => show::nodes(&client_args).await?,
            ClusterCommand::Shards { client_args } => show::shards(&client_args).await?,
            ClusterCommand::Join(args) => join::run(args).await?,
            ClusterCommand::Drain { node, args } => return change::drain(&node, args).await,
            ClusterCommand::Decommission { nodes, args } => return change::decommission(&nodes, args).await,
            ClusterCommand::Recommission { node, client_args } => change::recommission(node, &client_args).await?,
            ClusterCommand::Replace { old, new, args } => return change::replace(old, new, args).await,
            ClusterCommand::ReplaceVoter { voter, client_args } => change::replace_voter(voter, &client_args).await?,
            ClusterCommand::AddVoter { voters, client_args } => change::add_voters(&voters, &client_args).await?,
            ClusterCommand::RemoveVoter { voters, client_args } => change::remove_voters(&voters, &client_args).await?,
            ClusterCommand::Recover(args) => recover::run(args).await?,
            ClusterCommand::ConfirmRecovery { without_replay, client_args } => {
                recover::confirm(without_replay, &client_args).await?
            }
            ClusterCommand::Plan(args) => show::plan(args).await?,
            ClusterCommand::Apply { args } => return change::apply(args).await,
            ClusterCommand::Cancel { plan, wait_args, client_args } => {
                change::cancel(plan.as_deref(), &wait_args, &client_args).await?
            }
            ClusterCommand::History { wait_args, client_args } => return show::history(&wait_args, &client_args).await,
            ClusterCommand::ConfirmClock(args) => return args.run().await,
            ClusterCommand::Upgrade(args) => upgrade::run(args).await?,
            ClusterCommand::Debug(args) => debug::run(args).await?,
            ClusterCommand::Why { what: subject, client_args } => show::explain_state(&subject, &client_args).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}
