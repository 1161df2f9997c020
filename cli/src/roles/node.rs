//! `dnc node`: a storage process.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_consensus::Disk;
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_tls::Role;
use serde::Serialize;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::exposure::History;
use super::{Common, Process, Sockets, require, takes_no_writes, tls};
use crate::config::{self, Setting};
use crate::folder::Folder;
use crate::listen::Bound;

/// Flags of `dnc node`.
#[derive(clap::Args, Serialize)]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    common: Common,
    /// Data directory.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Listen address for requests from routers.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// Listen address for Raft traffic from other nodes.
    #[arg(long, value_name = "ADDRESS")]
    raft_listen: Option<String>,
    /// Listen address for /metrics, /healthz and /readyz.
    #[arg(long, value_name = "ADDRESS")]
    http_listen: Option<String>,
    /// Address (host:port) that routers use to reach this node (default: the --listen address).
    #[arg(long, value_name = "ADDRESS")]
    advertise: Option<String>,
    /// Address (host:port) that other nodes use to reach this node (default: the --raft-listen address).
    #[arg(long, value_name = "ADDRESS")]
    advertise_raft: Option<String>,
    /// Failure zone. The replicas of a shard are spread across zones.
    #[arg(long)]
    zone: Option<String>,
    /// Service addresses of the meta voters.
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    meta: Option<Vec<String>>,
}

/// The default settings.
pub(super) fn defaults() -> (Process, dnc_node::Options) {
    (Process::at(7420, 7421, 7482, tls::Settings::of_member()), dnc_node::Options::default())
}

/// Runs a node until a signal ends it.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (process, defaults) = defaults();
    let (process, mut options) = config::load(flags.common.config.as_deref(), &flags, process, defaults)?;
    require(!options.meta.is_empty(), Setting("meta"))?;

    let reached = |given: &str, listen: &str| if given.is_empty() { listen.to_owned() } else { given.to_owned() };
    let service = reached(&options.advertise, &process.listen);
    let raft = reached(&options.advertise_raft, &process.raft_listen);
    let kept = options.data_dir.join(dnc_node::CERTIFICATE);
    let identity = process.tls.member(&[Role::Node], &[&service, &raft], &options.meta, Some(kept))?;
    let found = match identity.tls() {
        Some(tls) => owner::admit(&options.data_dir, Owner::Node(None), &options.meta, tls).await?,
        // Voters do not speak with it yet.
        None => owner::check(&options.data_dir, Owner::Node(None))?,
    };
    let _folder = Folder::hold(&options.data_dir)?;
    let sockets = process.bind()?;
    let history = History::of(&options.data_dir, found.is_some());
    let exposed = process.check_exposure(&sockets, &identity, &history, &options.meta).await?;
    let Sockets { service, raft, http } = sockets;
    advertise(&mut options.advertise, &service, Setting("advertise"))?;
    advertise(&mut options.advertise_raft, &raft, Setting("advertise_raft"))?;
    let started = process.start("node", "dnc-node", &options.data_dir, options.advertise.clone())?;
    if let Some(exposed) = exposed {
        warn!("{exposed}");
    }
    info!(
        service = %service.address, raft = %raft.address, http = %http.address, advertise = options.advertise,
        "starting node"
    );

    let disk = Disk::default();
    let cannot = takes_no_writes(&disk);
    let work = |ready, stop: CancellationToken| async move {
        let was_known = identity.tls().is_some();
        let Some(tls) = stop.run_until_cancelled(identity.settle()).await else { return Ok(()) };
        if !was_known {
            owner::admit(&options.data_dir, Owner::Node(None), &options.meta, &tls).await?;
        }
        let listeners = dnc_node::Listeners { service: service.listener, raft: raft.listener, tls };
        Ok(dnc_node::run(options, listeners, disk, ready, stop).await?)
    };
    Ok(started.serve(http, cannot, work).await)
}

/// Fills in where it is reached, unless that was given. An address that stands for all interfaces is nowhere to connect to.
fn advertise(given: &mut String, bound: &Bound, setting: Setting) -> Result<()> {
    if given.is_empty() {
        require(!bound.address.ip().is_unspecified(), setting)?;
        *given = bound.address.to_string();
    }
    Ok(())
}
