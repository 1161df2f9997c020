//! `dnc node`: runs a storage node.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use dnc_consensus::DiskMonitor;
use dnc_data_dir::Owner;
use dnc_meta::owner;
use dnc_tls::Role;
use serde::Serialize;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::exposure::ExposureHistory;
use super::{CommonFlags, ProcessSettings, Sockets, disk_limitation, require, tls};
use crate::config::{self, Setting};
use crate::data_dir::DataDirLock;
use crate::listen::BoundSocket;

/// Flags of `dnc node`.
#[derive(clap::Args, Serialize)]
pub struct Flags {
    #[command(flatten)]
    #[serde(flatten)]
    common: CommonFlags,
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

/// The default settings. The ports are for the service, Raft and HTTP.
pub(super) fn defaults() -> (ProcessSettings, dnc_node::Options) {
    (ProcessSettings::with_ports(7420, 7421, 7482, tls::Settings::member_defaults()), dnc_node::Options::default())
}

/// Runs a node until a shutdown signal arrives.
pub async fn run(flags: Flags) -> Result<ExitCode> {
    let (process, defaults) = defaults();
    let (process, mut options) = config::load(flags.common.config.as_deref(), &flags, process, defaults)?;
    require(!options.meta.is_empty(), Setting("meta"))?;

    let advertised_or =
        |advertised: &str, listen: &str| if advertised.is_empty() { listen.to_owned() } else { advertised.to_owned() };
    let service = advertised_or(&options.advertise, &process.listen);
    let raft = advertised_or(&options.advertise_raft, &process.raft_listen);
    let cert_path = options.data_dir.join(dnc_node::CERTIFICATE_FILE);
    let identity = process.tls.member_identity(&[Role::Node], &[&service, &raft], &options.meta, Some(cert_path))?;
    let ownership = match identity.tls() {
        Some(tls) => owner::admit(&options.data_dir, Owner::Node(None), &options.meta, tls).await?,
        // The node cannot query the voters until it has a certificate.
        None => owner::check(&options.data_dir, Owner::Node(None))?,
    };
    let _dir_lock = DataDirLock::acquire(&options.data_dir)?;
    let sockets = process.bind()?;
    let history = ExposureHistory::new(&options.data_dir, ownership.is_some());
    let warning = process.check_exposure(&sockets, &identity, &history, &options.meta).await?;
    let Sockets { service, raft, http } = sockets;
    default_advertise(&mut options.advertise, &service, Setting("advertise"))?;
    default_advertise(&mut options.advertise_raft, &raft, Setting("advertise_raft"))?;
    let runtime = process.start("node", "dnc-node", &options.data_dir, options.advertise.clone())?;
    if let Some(warning) = warning {
        warn!("{warning}");
    }
    info!(
        service = %service.address, raft = %raft.address, http = %http.address, advertise = options.advertise,
        "starting node"
    );

    let disk = DiskMonitor::default();
    let limitation = disk_limitation(&disk);
    let server = |ready, stop: CancellationToken| async move {
        let is_cluster_verified = identity.tls().is_some();
        let Some(tls) = stop.run_until_cancelled(identity.activate()).await else { return Ok(()) };
        if !is_cluster_verified {
            owner::admit(&options.data_dir, Owner::Node(None), &options.meta, &tls).await?;
        }
        let listeners = dnc_node::Listeners { service: service.listener, raft: raft.listener, tls };
        Ok(dnc_node::run(options, listeners, disk, ready, stop).await?)
    };
    Ok(runtime.serve(http, limitation, server).await)
}

/// Defaults an empty advertised address to the bound one. Fails if that is a wildcard address, which peers cannot
/// connect to.
fn default_advertise(advertised: &mut String, bound: &BoundSocket, setting: Setting) -> Result<()> {
    if advertised.is_empty() {
        require(!bound.address.ip().is_unspecified(), setting)?;
        *advertised = bound.address.to_string();
    }
    Ok(())
}
