//! `dnc cluster`: how the cluster stands, which replicas move where, and which nodes come and go.
//!
//! [`show`] prints, [`act`] changes, [`wait`] follows a plan until it has ended, [`join`] waits for a
//! node, [`recover`] is for shards that lost their majority, [`upgrade`] for new releases, [`debug`] for maintainers.

mod act;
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

use self::wait::Waiting;
use crate::args::Caller;

/// Arguments of `dnc cluster`.
#[derive(clap::Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    act: Act,
}

#[derive(Subcommand)]
enum Act {
    /// Show cluster health, any problems, and how to fix them.
    ///
    /// Exit code 0: healthy. 1: unhealthy. 2: the status could not be retrieved.
    Status {
        #[command(flatten)]
        caller: Caller,
    },
    /// List the nodes.
    Nodes {
        #[command(flatten)]
        caller: Caller,
    },
    /// List the shards and their replicas.
    Shards {
        #[command(flatten)]
        caller: Caller,
    },
    /// Show how to add a node, or wait for a given node to join.
    Join(join::Join),
    /// Move all replicas and leaderships off a node, and assign it no new ones. Fails immediately if the replicas have
    /// nowhere to go.
    Drain {
        /// Node ID, or the address that routers use to reach the node (host:port).
        node: String,
        #[command(flatten)]
        start: Start,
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
        start: Start,
    },
    /// Return a drained node to service. It receives replicas at the next rebalance.
    Recommission {
        /// Node ID.
        node: u64,
        #[command(flatten)]
        caller: Caller,
    },
    /// Rebuild a lost node's replicas on another node. With --wait, also retire the lost node when the rebuild
    /// finishes.
    Replace {
        /// ID of the node that lost its data.
        old: u64,
        /// ID of the node that receives the replicas (default: any suitable node).
        new: Option<u64>,
        #[command(flatten)]
        start: Start,
    },
    /// Replace a meta voter whose data is lost or corrupt. Start it with an empty data directory first.
    ReplaceVoter {
        /// Voter ID.
        voter: u64,
        #[command(flatten)]
        caller: Caller,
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
        caller: Caller,
    },
    /// Remove meta voters, which then exit automatically. Fails if the remaining voters would have no quorum.
    RemoveVoter {
        /// Voter IDs.
        #[arg(required = true, value_name = "VOTER")]
        voters: Vec<u64>,
        #[command(flatten)]
        caller: Caller,
    },
    /// Preview the recovery of shards that permanently lost their quorum. With --unsafe, resume them from the surviving
    /// replicas.
    ///
    /// Recovery loses any acknowledged writes that only the lost replicas had. You must confirm the affected shards and
    /// nodes by name.
    Recover(recover::Recover),
    /// Preview a rebalance: the replica moves, their size and duration, and their effect on nodes, zones and quorums.
    /// Changes nothing.
    Plan(Plan),
    /// Rebalance the cluster: start the replica moves that `dnc cluster plan` shows.
    #[command(visible_alias = "rebalance")]
    Apply {
        #[command(flatten)]
        start: Start,
    },
    /// Cancel the running plan. Moves in progress are finished or rolled back, and no new ones start.
    Cancel {
        /// Plan ID (default: the running plan).
        plan: Option<String>,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        caller: Caller,
    },
    /// Show the running plan, past plans, and recoveries of shards that lost their quorum.
    History {
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        caller: Caller,
    },
    /// Show which release each voter, node and router runs, and the remaining upgrade steps.
    Upgrade(upgrade::Upgrade),
    /// Confirm the cluster's clock after a jump, or after a downtime of more than 1 day.
    ///
    /// Until 7 days after that, no opt-out expires and no audit record is deleted.
    ConfirmClock(clock::ConfirmClock),
    /// Write a support bundle: one file of diagnostics, without phone numbers.
    #[command(visible_alias = "support-bundle")]
    Debug(debug::Debug),
    /// Explain the state of a shard, a node or a phone number's shard, and suggest what to do.
    #[command(visible_alias = "explain")]
    Why {
        /// A phone number, a shard (`shard 5`) or a node (`node 3`).
        #[arg(num_args = 1..=2, required = true, value_name = "NUMBER|shard N|node N")]
        what: Vec<String>,
        #[command(flatten)]
        caller: Caller,
    },
}

/// How a plan is carried out.
#[derive(clap::Args)]
struct Start {
    /// Transfer limit for each sending node, in bytes per second, such as 20MB. The minimum is 512KiB (default:
    /// unlimited).
    #[arg(long, value_name = "BYTES", value_parser = text::rate, default_value = "0", hide_default_value = true)]
    throttle: u64,
    /// Idempotency key (a UUID) that makes a retry safe (default: generated).
    #[arg(long, value_name = "UUID", default_value = "")]
    request_id: String,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    caller: Caller,
}

#[derive(clap::Args)]
struct Plan {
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
    #[arg(long, value_name = "BYTES", value_parser = text::rate, default_value = "0", hide_default_value = true)]
    throttle: u64,
    #[command(flatten)]
    caller: Caller,
}

/// Does what was asked.
pub fn run(asked: ClusterArgs) -> crate::Run {
    Box::pin(async move {
        match asked.act {
            Act::Status { caller } => return show::status(&caller).await,
            Act::Nodes { caller } => show::nodes(&caller).await?,
            Act::Shards { caller } => show::shards(&caller).await?,
            Act::Join(asked) => join::run(asked).await?,
            Act::Drain { node, start } => return act::drain(&node, start).await,
            Act::Decommission { nodes, start } => return act::decommission(&nodes, start).await,
            Act::Recommission { node, caller } => act::recommission(node, &caller).await?,
            Act::Replace { old, new, start } => return act::replace(old, new, start).await,
            Act::ReplaceVoter { voter, caller } => act::replace_voter(voter, &caller).await?,
            Act::AddVoter { voters, caller } => act::add_voters(&voters, &caller).await?,
            Act::RemoveVoter { voters, caller } => act::remove_voters(&voters, &caller).await?,
            Act::Recover(asked) => recover::run(asked).await?,
            Act::Plan(asked) => show::plan(asked).await?,
            Act::Apply { start } => return act::apply(start).await,
            Act::Cancel { plan, waiting, caller } => act::cancel(plan.as_deref(), &waiting, &caller).await?,
            Act::History { waiting, caller } => return show::history(&waiting, &caller).await,
            Act::ConfirmClock(asked) => return asked.run().await,
            Act::Upgrade(asked) => upgrade::run(asked).await?,
            Act::Debug(asked) => debug::run(asked).await?,
            Act::Why { what, caller } => show::why(&what, &caller).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}
