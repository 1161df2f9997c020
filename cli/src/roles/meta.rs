//! `dnc meta`: a voter of the meta group.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_consensus::Disk;
use dnc_data_dir::Owner;
use dnc_meta::Voter;
use dnc_meta::owner;
use serde::Serialize;
use tracing::{info, warn};

use super::exposure::History;
use super::{Common, Process, Sockets, machine_name, require, takes_no_writes, tls};
use crate::config::{self, Setting};
use crate::folder::Folder;

/// Flags of `dnc meta`.
#[derive(clap::Args, Serialize)]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    common: Common,
    /// This voter's ID in --voters (default: the voter whose host name, without its domain, is this machine's name).
    #[arg(long)]
    id: Option<u64>,
    /// Data directory.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Listen address for requests from nodes, routers and other voters.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// Listen address for Raft traffic from other voters.
    #[arg(long, value_name = "ADDRESS")]
    raft_listen: Option<String>,
    /// Listen address for /metrics, /healthz and /readyz.
    #[arg(long, value_name = "ADDRESS")]
    http_listen: Option<String>,
    /// All voters, including this one, as id=service/raft. Both addresses are host:port.
    #[arg(long, value_name = "VOTERS", value_delimiter = ',')]
    voters: Option<Vec<String>>,
    /// Failure zone, with the same names as the nodes' zones.
    #[arg(long)]
    zone: Option<String>,
    /// Number of shards in a new cluster. It cannot be changed later.
    #[arg(long, value_name = "N")]
    shards: Option<u32>,
    /// Number of replicas per shard in a new cluster.
    #[arg(long, value_name = "N")]
    replication: Option<u32>,
    /// Number of nodes that must join a new cluster before its shards are placed.
    #[arg(long, value_name = "N")]
    initial_nodes: Option<u32>,
}

/// The default settings.
pub(super) fn defaults() -> (Process, dnc_meta::Options) {
    (
        Process::at(7410, 7411, 7481, tls::Settings::of_voter()),
        dnc_meta::Options::new(0, "data/meta".into(), Vec::new()),
    )
}

/// Runs a voter until a signal ends it.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (process, defaults) = defaults();
    let (process, mut options) = config::load(flags.common.config.as_deref(), &flags, process, defaults)?;
    require(!options.voters.is_empty(), Setting("voters"))?;
    if options.id == 0 {
        options.id = voter_of_this_machine(&options.voters).unwrap_or(0);
    }
    require(options.id != 0, Setting("id"))?;
    options.check()?;

    let voters: Vec<String> = options.voters.iter().map(|voter| voter.service.clone()).collect();
    let me = options.voters.iter().find(|voter| voter.id == options.id);
    let mut addresses: Vec<&str> = me.into_iter().flat_map(|me| [me.service.as_str(), &me.raft]).collect();
    addresses.extend([process.listen.as_str(), &process.raft_listen]);
    let (identity, issuer) = process.tls.voter(options.id, &addresses)?;
    let tls = identity.tls().cloned().unwrap_or_default();
    let found = owner::admit(&options.data_dir, Owner::Voter(options.id), &voters, &tls).await?;
    let _folder = Folder::hold(&options.data_dir)?;
    // Open routers go by the word of any voter, also of a new one on loopback. Asked before binding, or it would wait for itself.
    let is_older = found.is_some() || identity.takes_clear() && owner::is_open(&voters).await;
    let sockets = process.bind()?;
    let history = History::of(&options.data_dir, is_older);
    let exposed = process.check_exposure(&sockets, &identity, &history, &voters).await?;
    options.is_open = identity.takes_clear() && (process.insecure || history.may_have_run_open() || exposed.is_some());
    let Sockets { service, raft, http } = sockets;
    let started = process.start("meta", "dnc-meta", &options.data_dir, format!("meta-{}", options.id))?;
    if let Some(exposed) = exposed {
        warn!("{exposed}");
    }
    let tls = identity.settle().await;
    info!(
        voter = options.id, service = %service.address, raft = %raft.address, http = %http.address,
        "starting meta voter"
    );

    let listeners = dnc_meta::Listeners { service: service.listener, raft: raft.listener, tls, issuer };
    let disk = Disk::default();
    let cannot = takes_no_writes(&disk);
    let work = |ready, stop| async move { Ok(dnc_meta::run(options, listeners, disk, ready, stop).await?) };
    Ok(started.serve(http, cannot, work).await)
}

/// The voter that this machine's name names: where machines are named in order, all voters can have the same settings.
fn voter_of_this_machine(voters: &[Voter]) -> Option<u64> {
    voter_named(&machine_name()?, voters)
}

/// The one voter whose service is at a host of this name, whatever its domain.
fn voter_named(machine: &str, voters: &[Voter]) -> Option<u64> {
    let named = |voter: &&Voter| voter.service.split(['.', ':']).next() == Some(machine);
    let mut found = voters.iter().filter(named);
    match (found.next(), found.next()) {
        (Some(voter), None) => Some(voter.id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_is_known_by_its_machine_and_never_guessed() {
        let voters: Vec<Voter> =
            ["1=dnc-meta-0.dnc-meta:7410/dnc-meta-0.dnc-meta:7411", "2=dnc-meta-1:7410/dnc-meta-1:7411"]
                .map(|text| text.parse().unwrap())
                .into();
        assert_eq!(voter_named("dnc-meta-0", &voters), Some(1));
        assert_eq!(voter_named("dnc-meta-1", &voters), Some(2));
        assert_eq!(voter_named("dnc-meta", &voters), None);
        assert_eq!(voter_named("dnc-meta-0", &[voters[0].clone(), voters[0].clone()]), None);
    }
}
