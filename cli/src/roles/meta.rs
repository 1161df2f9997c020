//! `dnc meta`: runs a voter of the Raft group that stores the cluster metadata.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_consensus::DiskMonitor;
use dnc_data_dir::Owner;
use dnc_meta::Voter;
use dnc_meta::owner;
use serde::Serialize;
use tracing::{info, warn};

use super::exposure::ExposureHistory;
use super::{CommonFlags, ProcessSettings, Sockets, disk_limitation, hostname, require, tls};
use crate::config::{self, Setting};
use crate::data_dir::DataDirLock;

/// Flags of `dnc meta`.
#[derive(clap::Args, Serialize)]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    common: CommonFlags,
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

/// The default settings. The ports are for the service, Raft and HTTP, and a voter ID of 0 means unset.
pub(super) fn defaults() -> (ProcessSettings, dnc_meta::Options) {
    (
        ProcessSettings::with_ports(7410, 7411, 7481, tls::Settings::voter_defaults()),
        dnc_meta::Options::new(0, "data/meta".into(), Vec::new()),
    )
}

/// Runs a voter until a shutdown signal arrives.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (process, defaults) = defaults();
    let (process, mut options) = config::load(flags.common.config.as_deref(), &flags, process, defaults)?;
    require(!options.voters.is_empty(), Setting("voters"))?;
    if options.id == 0 {
        options.id = local_voter_id(&options.voters).unwrap_or(0);
    }
    require(options.id != 0, Setting("id"))?;
    options.validate()?;

    let voters: Vec<String> = options.voters.iter().map(|voter| voter.service.clone()).collect();
    let local_voter = options.voters.iter().find(|voter| voter.id == options.id);
    let mut addresses: Vec<&str> =
        local_voter.into_iter().flat_map(|local_voter| [local_voter.service.as_str(), &local_voter.raft]).collect();
    addresses.extend([process.listen.as_str(), &process.raft_listen]);
    let (identity, issuer) = process.tls.voter_identity(options.id, &addresses)?;
    let tls = identity.tls().cloned().unwrap_or_default();
    let ownership = owner::admit(&options.data_dir, Owner::Voter(options.id), &voters, &tls).await?;
    let _dir_lock = DataDirLock::acquire(&options.data_dir)?;
    // An unprotected router may ask any voter whether the cluster is open (runs without protection), even a new voter
    // on loopback, so a new voter inherits that state. Query before binding, or this voter would wait for its own
    // response.
    let is_existing =
        ownership.is_some() || identity.accepts_plaintext() && owner::any_voter_allows_unauthenticated(&voters).await;
    let sockets = process.bind()?;
    let history = ExposureHistory::new(&options.data_dir, is_existing);
    let warning = process.check_exposure(&sockets, &identity, &history, &voters).await?;
    options.is_open =
        identity.accepts_plaintext() && (process.insecure || history.may_have_run_unprotected() || warning.is_some());
    let Sockets { service, raft, http } = sockets;
    let runtime = process.start("meta", "dnc-meta", &options.data_dir, format!("meta-{}", options.id))?;
    if let Some(warning) = warning {
        warn!("{warning}");
    }
    let tls = identity.activate().await;
    info!(
        voter = options.id, service = %service.address, raft = %raft.address, http = %http.address,
        "starting meta voter"
    );

    let listeners = dnc_meta::Listeners { service: service.listener, raft: raft.listener, tls, issuer };
    let disk = DiskMonitor::default();
    let limitation = disk_limitation(&disk);
    let server = |ready, stop| async move { Ok(dnc_meta::run(options, listeners, disk, ready, stop).await?) };
    Ok(runtime.serve(http, limitation, server).await)
}

/// Infers the voter ID from this machine's host name, so that voters on sequentially named hosts can share one
/// configuration.
fn local_voter_id(voters: &[Voter]) -> Option<u64> {
    voter_id_for_host(&hostname()?, voters)
}

/// Returns the voter whose service host is `host`, ignoring the domain. Returns `None` unless exactly one matches.
fn voter_id_for_host(host: &str, voters: &[Voter]) -> Option<u64> {
    let is_on_host = |voter: &&Voter| voter.service.split(['.', ':']).next() == Some(host);
    let mut matching = voters.iter().filter(is_on_host);
    match (matching.next(), matching.next()) {
        (Some(voter), None) => Some(voter.id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voter_id_needs_exactly_one_matching_host() {
        let voters: Vec<Voter> =
            ["1=dnc-meta-0.dnc-meta:7410/dnc-meta-0.dnc-meta:7411", "2=dnc-meta-1:7410/dnc-meta-1:7411"]
                .map(|text| text.parse().unwrap())
                .into();
        assert_eq!(voter_id_for_host("dnc-meta-0", &voters), Some(1));
        assert_eq!(voter_id_for_host("dnc-meta-1", &voters), Some(2));
        assert_eq!(voter_id_for_host("dnc-meta", &voters), None);
        assert_eq!(voter_id_for_host("dnc-meta-0", &[voters[0].clone(), voters[0].clone()]), None);
    }
}
