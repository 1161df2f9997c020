//! `dnc cluster recover`: recovers shards that permanently lost their quorum.
//!
//! By default, it only shows the surviving replicas and what would be lost. Running the recovery requires `--unsafe`
//! and the names of the affected shards and nodes. In the API, `gone` lists the lost nodes, and `refused` the shards
//! that cannot be recovered.

use std::collections::BTreeSet;
use std::io::{BufRead, IsTerminal};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use dnc_client::Client;
use dnc_proto::v1::{ConfirmRecoveryRequest, RecoverShardsRequest, Recovery, RecoveryPreview};

use crate::args::{ClientArgs, OutputFormat};
use crate::output::{self, thousands};
use crate::{UserContext, call_and_print, connect, sanitize};

/// Limits shard IDs, and so the size of a range such as `shard-7..9`.
const MAX_SHARDS: u32 = 4_096;
/// How long the command waits for the replay of the change log, which continues without it.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(60);

/// Arguments of `dnc cluster recover`.
#[derive(clap::Args)]
pub struct RecoverArgs {
    /// Run the recovery. Acknowledged writes that only the lost replicas had are lost.
    #[arg(long = "unsafe", conflicts_with = "dry_run")]
    allow_data_loss: bool,
    /// Only show the surviving replicas and what would be lost. This is the default without --unsafe.
    #[arg(long)]
    dry_run: bool,
    /// Affected shards and nodes, as the preview names them, such as shard-3,shard-7..9,node-2,node-5. Without this
    /// flag, a terminal prompts for them.
    #[arg(long, value_name = "NAMES", requires = "allow_data_loss")]
    confirm: Option<String>,
    /// Reason for the recovery. It is stored permanently in the cluster's history.
    #[arg(
        long = "reason",
        visible_alias = "why",
        value_name = "TEXT",
        default_value = "the majority of replicas was permanently lost"
    )]
    reason: String,
    /// Idempotency key (a UUID) that makes a retry safe (default: generated).
    #[arg(long, value_name = "UUID", default_value = "")]
    request_id: String,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// The shards that may lose writes and the nodes to abandon, as confirmed by the operator.
#[derive(Debug, Default, PartialEq, Eq)]
struct Confirmation {
    shards: BTreeSet<u32>,
    nodes: BTreeSet<u64>,
}

/// Previews the recovery, or runs it if `--unsafe` is set and the operator confirms.
pub async fn run(args: RecoverArgs) -> Result<()> {
    let client = connect(&args.client_args)?;
    let preview = client.preview_recovery().await.user_context("failed to preview the recovery")?;
    let format = args.client_args.output;
    if !args.allow_data_loss {
        return format.print(&preview, |preview| {
            print_preview(preview)?;
            if preview.confirm.is_empty() {
                return Ok(());
            }
            output::line(format_args!(
                "\nnothing was changed; to accept the loss and recover, run: dnc cluster recover --unsafe --confirm {}",
                preview.confirm
            ))
        });
    }
    let confirm = match args.confirm {
        Some(names) => names,
        None => prompt(&preview)?,
    };
    let Confirmation { shards, nodes } = parse_names(&confirm).context("invalid --confirm")?;
    let (shards, lost_nodes) = (shards.into_iter().collect(), nodes.into_iter().collect());
    // Send the request even if nothing needs recovery: a retry with the ID of a completed recovery returns its result.
    let request = RecoverShardsRequest { shards, gone: lost_nodes, why: args.reason, request_id: args.request_id };
    let recovery = client.recover_shards(request).await.user_context("failed to recover the shards")?;
    format.print(&recovery, |recovery| {
        output::line(format_recovery(recovery))?;
        output::line(
            "the shards resume from the surviving replicas, and the other replicas are rebuilt on available nodes \
             (see `dnc cluster status`)",
        )
    })?;
    if format == OutputFormat::Text {
        output::line(describe_replay(&client).await)?;
    }
    Ok(())
}

/// Waits for the change log to be replayed, if the cluster has one, and says what may still be missing.
async fn describe_replay(client: &Client) -> String {
    let deadline = Instant::now() + REPLAY_TIMEOUT;
    loop {
        let Ok(status) = client.cluster_status().await else {
            return "to see what may be missing, run `dnc cluster status`".into();
        };
        match status
            .problems
            .iter()
            .find(|problem| ["recovery_not_replayed", "recovery_unconfirmed"].contains(&&*problem.code))
        {
            None => return "there is no change log to replay: re-import opt-outs from your dialers' records".into(),
            Some(problem) if problem.code == "recovery_unconfirmed" || Instant::now() > deadline => {
                return format!("{}\n{}", sanitize(&problem.what), sanitize(&problem.advice));
            }
            Some(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}

/// Runs `dnc cluster confirm-recovery`.
pub async fn confirm(without_replay: bool, args: &ClientArgs) -> Result<()> {
    let send = async |client: &Client| client.confirm_recovery(ConfirmRecoveryRequest { without_replay }).await;
    call_and_print(args, "failed to confirm the recovery", send, |result| {
        if result.shards.is_empty() {
            return output::line("no recovery needs to be confirmed; nothing was changed");
        }
        output::line(format_args!(
            "numbers on the recovered shards can be CLEAR again as of revision {}",
            result.revision
        ))
    })
    .await
}

/// Prints the preview, and prompts for the names of the affected shards and nodes.
fn prompt(preview: &RecoveryPreview) -> Result<String> {
    if preview.confirm.is_empty() {
        print_preview(preview)?;
        bail!("nothing can be recovered now");
    }
    if !std::io::stdin().is_terminal() {
        bail!("confirm the affected shards and nodes by name: --confirm {}", preview.confirm);
    }
    print_preview(preview)?;
    output::line(format_args!("\nto accept the loss and recover, type these names ({}):", preview.confirm))?;
    let mut input = String::new();
    std::io::stdin().lock().read_line(&mut input).context("failed to read the confirmation")?;
    if parse_names(&input).ok() != parse_names(&preview.confirm).ok() {
        bail!("the names do not match; nothing was changed");
    }
    Ok(input)
}

fn print_preview(preview: &RecoveryPreview) -> Result<()> {
    if preview.shards.is_empty() && preview.refused.is_empty() {
        return output::line(
            "every shard has a quorum: nothing to recover; to replace a node that lost its data, run `dnc \
             cluster replace`",
        );
    }
    let rows = preview.shards.iter().flat_map(|shard| {
        shard.replicas.iter().map(move |replica| {
            let dash_if_lost = |value: String| if replica.state == "gone" { "-".to_owned() } else { value };
            vec![
                shard.shard.to_string(),
                replica.node.to_string(),
                replica.state.clone(),
                dash_if_lost(replica.term.to_string()),
                dash_if_lost(replica.index.to_string()),
                dash_if_lost(replica.applied.to_string()),
                if replica.state == "survivor" { thousands(shard.suppressions) } else { "-".into() },
            ]
        })
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        output::table(&["SHARD", "NODE", "REPLICA", "TERM", "LOG ENDS AT", "APPLIED", "OPT-OUTS"], rows)?;
    }
    for node in &preview.gone {
        let others = match node.other_replicas {
            0 => String::new(),
            count => format!("; its {count} replicas of other shards will be rebuilt elsewhere"),
        };
        let error = sanitize(&node.error);
        output::line(format_args!(
            "to be abandoned permanently: node {} at {} ({error}){others}",
            node.node,
            sanitize(&node.address)
        ))?;
    }
    for shard in &preview.refused {
        output::line(format_args!("shard {} cannot be recovered: {}", shard.shard, shard.why))?;
        output::line(format_args!("  -> {}", shard.advice))?;
    }
    preview.warnings.iter().try_for_each(|warning| output::line(format_args!("! {warning}")))
}

/// Summarizes a completed recovery in one line.
pub fn format_recovery(recovery: &Recovery) -> String {
    let shards: Vec<String> =
        recovery.shards.iter().map(|shard| format!("{} from node {}", shard.shard, shard.survivor)).collect();
    format!(
        "recovered without a quorum at {}: shards {}; permanently abandoned: nodes {:?}; {} ({})",
        recovery.at,
        shards.join(", "),
        recovery.gone,
        sanitize(&recovery.why),
        recovery.recovery_id
    )
}

/// Parses shard and node names, such as `shard-3,shard-7..9,node-2`.
fn parse_names(names: &str) -> Result<Confirmation> {
    let mut confirmation = Confirmation::default();
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let invalid_name =
            || format!("{name} is not a shard or node name; use names such as shard-3, shard-7..9 or node-2");
        if let Some(node) = name.strip_prefix("node-") {
            confirmation.nodes.insert(node.parse().with_context(invalid_name)?);
            continue;
        }
        let id = |text: &str| text.parse::<u32>().ok().filter(|id| *id < MAX_SHARDS).with_context(invalid_name);
        let range = name.strip_prefix("shard-").with_context(invalid_name)?;
        let (first, last) = range.split_once("..").unwrap_or((range, range));
        confirmation.shards.extend(id(first)?..=id(last)?);
    }
    Ok(confirmation)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_shard_ranges_but_not_node_ranges() {
        let confirmation = |shards: &[u32], nodes: &[u64]| Confirmation {
            shards: shards.iter().copied().collect(),
            nodes: nodes.iter().copied().collect(),
        };
        assert_eq!(
            parse_names("shard-3,shard-7..9,node-2").expect("the names are valid"),
            confirmation(&[3, 7, 8, 9], &[2])
        );
        assert_eq!(
            parse_names(" shard-0, node-12,node-4 \n").expect("the names are valid"),
            confirmation(&[0], &[4, 12])
        );
        assert_eq!(parse_names("").expect("an empty list is valid"), Confirmation::default());
        for invalid in ["3", "shard-", "shard-x", "shard-1..", "shard-0..4294967295", "node-", "node-1..2", "yes"] {
            assert!(parse_names(invalid).is_err(), "{invalid}");
        }
    }
}
