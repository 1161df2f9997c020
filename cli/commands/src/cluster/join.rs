//! `dnc cluster join`: explains how to add a node, or waits for one to join.

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Result, bail};
use dnc_proto::v1::ClusterNode;
use dnc_retry::{RetryPolicy, retry};
use serde_json::json;
use tokio::time::Instant;

use super::text;
use crate::args::{ClientArgs, OutputFormat};
use crate::{connect, output};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The command to run on the new node's machine.
const NODE_COMMAND: &str =
    "dnc node --data-dir DIR --meta META --advertise HOST:7420 --advertise-raft HOST:7421 --zone ZONE";

/// Arguments of `dnc cluster join`.
#[derive(clap::Args)]
pub struct JoinArgs {
    /// Node to wait for: its ID, or the address that routers use to reach it (host:port).
    node: Option<String>,
    /// Maximum time to wait, in seconds.
    #[arg(long = "timeout", visible_alias = "limit", value_name = "SECONDS", default_value_t = 300)]
    timeout_s: u64,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Waits until the given node has joined and is reachable (`answers` in the API). If none is given, prints
/// instructions.
pub async fn run(args: JoinArgs) -> Result<()> {
    let Some(target) = &args.node else {
        return args.client_args.output.print(&json!({ "command": NODE_COMMAND }), |_| print_instructions());
    };
    if args.client_args.output == OutputFormat::Text {
        output::note(format_args!("waiting for {target} to join; on its machine, run: {NODE_COMMAND}"));
    }
    let client = connect(&args.client_args)?;
    let deadline = Instant::now() + text::timeout(args.timeout_s);
    let poll = || async {
        // Ignore errors: the next poll retries.
        let nodes = client.list_nodes().await.map(|response| response.nodes).unwrap_or_default();
        match nodes.into_iter().find(|node| matches_node(node, target)) {
            Some(node) if node.answers => ControlFlow::Break(node),
            found => ControlFlow::Continue(found),
        }
    };
    match retry(RetryPolicy::fixed(POLL_INTERVAL), None, Some(deadline), poll).await {
        Ok(node) => args.client_args.output.print(&node, print_joined),
        Err(Some(node)) => bail!("node {} has joined, but is not responding", node.node),
        Err(None) => bail!("{target} has not joined; check its log to see whether it can reach the meta voters"),
    }
}

fn print_instructions() -> Result<()> {
    output::line("To add a node, start it with its own data directory:\n")?;
    output::line(format_args!("  {NODE_COMMAND}\n"))?;
    output::line("META: the service addresses of the meta voters, the same as --meta on the other nodes.")?;
    output::line("ZONE: the node's failure zone. The replicas of a shard are spread across zones.")?;
    output::line(
        "The node gets an ID, but has no data until you rebalance: dnc cluster plan, then dnc cluster \
         apply.",
    )?;
    output::line("To wait for it to join: dnc cluster join HOST:7420")
}

fn print_joined(node: &ClusterNode) -> Result<()> {
    let advice = if node.idle { "; to rebalance, run `dnc cluster plan`, then `dnc cluster apply`" } else { "" };
    output::line(format_args!(
        "node {} at {} has joined, with {} replicas{advice}",
        node.node, node.address, node.replicas
    ))
}

/// Whether `target` is the node's ID or address.
pub fn matches_node(node: &ClusterNode, target: &str) -> bool {
    node.address == target || target.parse() == Ok(node.node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_matches_by_id_or_address() {
        let node = ClusterNode { node: 4, address: "n4:7420".into(), ..ClusterNode::default() };
        assert!(matches_node(&node, "4") && matches_node(&node, "n4:7420"));
        assert!(!matches_node(&node, "44") && !matches_node(&node, "n4") && !matches_node(&node, ""));
    }
}
