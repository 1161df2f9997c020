//! `dnc cluster recover`: shards that lost their majority for good. It says what is left and what would be lost; having it
//! done takes `--unsafe`, and the names of what is given up.

use std::collections::BTreeSet;
use std::io::{BufRead, IsTerminal};

use anyhow::{Context, Result, bail};
use dnc_proto::v1::{RecoverShardsRequest, Recovery, RecoveryPreview};

use crate::args::{Caller, Output};
use crate::output::{self, thousands};
use crate::{client, explain, plain};

/// Most shards that a range of names can stand for.
const SHARDS_MAX: u32 = 4_096;

/// Arguments of `dnc cluster recover`.
#[derive(clap::Args)]
pub struct Recover {
    /// Run the recovery. Acknowledged writes that only the lost replicas had are lost.
    #[arg(long = "unsafe", conflicts_with = "dry_run")]
    break_promises: bool,
    /// Only show the surviving replicas and what would be lost. This is the default without --unsafe.
    #[arg(long)]
    dry_run: bool,
    /// Affected shards and nodes, as the preview names them, such as shard-3,shard-7..9,node-2,node-5. Without this
    /// flag, a terminal prompts for them.
    #[arg(long, value_name = "NAMES", requires = "break_promises")]
    confirm: Option<String>,
    /// Reason for the recovery. It is stored permanently in the cluster's history.
    #[arg(
        long,
        visible_alias = "reason",
        value_name = "TEXT",
        default_value = "the majority of replicas was permanently lost"
    )]
    why: String,
    /// Idempotency key (a UUID) that makes a retry safe (default: generated).
    #[arg(long, value_name = "UUID", default_value = "")]
    request_id: String,
    #[command(flatten)]
    caller: Caller,
}

/// What somebody gives up.
#[derive(Debug, Default, PartialEq, Eq)]
struct GivenUp {
    shards: BTreeSet<u32>,
    nodes: BTreeSet<u64>,
}

/// Says what is left, and has it done if that is wanted and confirmed.
pub async fn run(asked: Recover) -> Result<()> {
    let client = client(&asked.caller)?;
    let preview = client.preview_recovery().await.map_err(explain).context("failed to preview the recovery")?;
    let told = asked.caller.output;
    if !asked.break_promises {
        return match told {
            Output::Json | Output::Jsonl => output::json(&preview),
            Output::Text => {
                show(&preview)?;
                if preview.confirm.is_empty() {
                    return Ok(());
                }
                output::line(format_args!(
                    "\nnothing was changed; to accept the loss and recover, run: dnc cluster recover --unsafe \
                     --confirm {}",
                    preview.confirm
                ))
            }
        };
    }
    let confirm = match asked.confirm {
        Some(names) => names,
        None => ask(&preview)?,
    };
    let GivenUp { shards, nodes } = parse(&confirm).context("invalid --confirm")?;
    let (shards, gone) = (shards.into_iter().collect(), nodes.into_iter().collect());
    // Repeated with the id of one that was done, it is told again: so it is asked even if nothing is left to do.
    let request = RecoverShardsRequest { shards, gone, why: asked.why, request_id: asked.request_id };
    let done = client.recover_shards(request).await.map_err(explain).context("failed to recover the shards")?;
    match told {
        Output::Json | Output::Jsonl => output::json(&done),
        Output::Text => {
            output::line(in_words(&done))?;
            output::line(
                "the shards resume from the surviving replicas, and the other replicas are rebuilt on \
                 available nodes (see `dnc cluster status`); re-import opt-outs from your dialers' records",
            )
        }
    }
}

/// Shows what is left, and asks for the names of what is given up.
fn ask(preview: &RecoveryPreview) -> Result<String> {
    if preview.confirm.is_empty() {
        show(preview)?;
        bail!("nothing can be recovered now");
    }
    if !std::io::stdin().is_terminal() {
        bail!("confirm the affected shards and nodes by name: --confirm {}", preview.confirm);
    }
    show(preview)?;
    output::line(format_args!("\nto accept the loss and recover, type these names ({}):", preview.confirm))?;
    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).context("failed to read the confirmation")?;
    if parse(&answer).ok() != parse(&preview.confirm).ok() {
        bail!("the names do not match; nothing was changed");
    }
    Ok(answer)
}

fn show(preview: &RecoveryPreview) -> Result<()> {
    if preview.shards.is_empty() && preview.refused.is_empty() {
        return output::line(
            "every shard has a quorum: nothing to recover; to replace a node that lost its data, run `dnc \
             cluster replace`",
        );
    }
    let rows = preview.shards.iter().flat_map(|shard| {
        shard.replicas.iter().map(move |replica| {
            let at = |known: String| if replica.state == "gone" { "-".to_owned() } else { known };
            vec![
                shard.shard.to_string(),
                replica.node.to_string(),
                replica.state.clone(),
                at(replica.term.to_string()),
                at(replica.index.to_string()),
                at(replica.applied.to_string()),
                if replica.state == "survivor" { thousands(shard.suppressions) } else { "-".into() },
            ]
        })
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        output::table(&["SHARD", "NODE", "REPLICA", "TERM", "LOG ENDS AT", "APPLIED", "OPT-OUTS"], &rows)?;
    }
    for node in &preview.gone {
        let others = match node.other_replicas {
            0 => String::new(),
            some => format!("; its {some} replicas of other shards will be rebuilt elsewhere"),
        };
        let error = plain(&node.error);
        output::line(format_args!(
            "to be abandoned permanently: node {} at {} ({error}){others}",
            node.node,
            plain(&node.address)
        ))?;
    }
    for shard in &preview.refused {
        output::line(format_args!("shard {} cannot be recovered: {}", shard.shard, shard.why))?;
        output::line(format_args!("  -> {}", shard.advice))?;
    }
    preview.warnings.iter().try_for_each(|warning| output::line(format_args!("! {warning}")))
}

/// A recovery that was done, in one line.
pub fn in_words(recovery: &Recovery) -> String {
    let shards: Vec<String> =
        recovery.shards.iter().map(|shard| format!("{} from node {}", shard.shard, shard.survivor)).collect();
    format!(
        "recovered without a quorum at {}: shards {}; permanently abandoned: nodes {:?}; {} ({})",
        recovery.at,
        shards.join(", "),
        recovery.gone,
        plain(&recovery.why),
        recovery.recovery_id
    )
}

/// Shards and nodes by name: "shard-3,shard-7..9,node-2".
fn parse(names: &str) -> Result<GivenUp> {
    let mut given = GivenUp::default();
    for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let strange = || format!("{name} is not a shard or node name; use names such as shard-3, shard-7..9 or node-2");
        if let Some(node) = name.strip_prefix("node-") {
            given.nodes.insert(node.parse().with_context(strange)?);
            continue;
        }
        let id = |text: &str| text.parse::<u32>().ok().filter(|id| *id < SHARDS_MAX).with_context(strange);
        let range = name.strip_prefix("shard-").with_context(strange)?;
        let (first, last) = range.split_once("..").unwrap_or((range, range));
        given.shards.extend(id(first)?..=id(last)?);
    }
    Ok(given)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_named_one_by_one_or_by_runs_and_nodes_one_by_one() {
        let given = |shards: &[u32], nodes: &[u64]| GivenUp {
            shards: shards.iter().copied().collect(),
            nodes: nodes.iter().copied().collect(),
        };
        assert_eq!(parse("shard-3,shard-7..9,node-2").expect("names"), given(&[3, 7, 8, 9], &[2]));
        assert_eq!(parse(" shard-0, node-12,node-4 \n").expect("names"), given(&[0], &[4, 12]));
        assert_eq!(parse("").expect("no names"), GivenUp::default());
        for bad in ["3", "shard-", "shard-x", "shard-1..", "shard-0..4294967295", "node-", "node-1..2", "yes"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
