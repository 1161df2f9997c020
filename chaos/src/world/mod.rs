//! The cluster's isolated [`Network`], with fault injection. Start at [`FaultyNetwork::new`]. `links` describes packet
//! drops, and `relay` adds delay.

mod links;
mod relay;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{AuthenticatedEnv, ClusterEnv, Credentials, Network, Placement, ProcessRef};
use dnc_tests::command::{run, run_with_input};

pub use self::links::{LinkFault, LinkFaults};
use self::relay::{Relay, RelayBinary};

/// Adds launch settings that are unrelated to the network.
pub trait LaunchWrapper {
    /// Prepares the launch of a process, and returns its extra environment variables.
    fn prepare(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Vec<(String, String)>>;
}

/// The network namespaces, their bridge, and the active link faults.
pub struct FaultyNetwork {
    links: LinkFaults,
    relay_binary: Option<RelayBinary>,
    relays: Vec<Relay>,
    /// Dropped after the relays, which run in it.
    network: Network,
    wrapper: Box<dyn LaunchWrapper>,
    /// `None` if the cluster runs without TLS and API keys.
    auth: Option<AuthenticatedEnv>,
}

// === impl FaultyNetwork ===

impl FaultyNetwork {
    /// Creates the bridge and the clients' link, with no processes yet. Fails if network namespaces or nftables are
    /// unavailable.
    pub fn new(wrapper: Box<dyn LaunchWrapper>, secured: bool) -> Result<FaultyNetwork> {
        run("nft", &["--version"]).context("network faults require nft")?;
        let auth = secured.then(AuthenticatedEnv::new).transpose()?;
        Ok(FaultyNetwork {
            links: LinkFaults::default(),
            relay_binary: None,
            relays: Vec::new(),
            network: Network::new()?,
            wrapper,
            auth,
        })
    }

    /// Replaces the link faults, and verifies that the nftables rules are installed.
    pub fn set_link_faults(&mut self, links: LinkFaults) -> Result<()> {
        let mut affected = self.links.receivers();
        affected.extend(links.receivers());
        for receiver in affected {
            let table = links.nft_script(receiver, |process| self.network.host(process));
            self.nft(receiver, &["-f", "-"], &table)?;
            let ruleset = self.nft(receiver, &["list", "ruleset"], "")?;
            let rules = links::parse_drop_counts(&ruleset).len();
            let expected = links.rules_at(receiver);
            ensure!(rules == expected, "{rules} rules of {expected} are in effect at {receiver}");
        }
        self.links = links;
        Ok(())
    }

    /// Delays all of a process's incoming and outgoing packets by `delay`, plus up to `jitter`.
    pub fn delay(&mut self, process: ProcessRef, delay: Duration, jitter: Duration) -> Result<()> {
        if self.relay_binary.is_none() {
            self.relay_binary = Some(RelayBinary::build()?);
        }
        let program = self.relay_binary.as_ref().context("the relay should be built")?;
        self.relays.push(Relay::start(program, &self.network.hub(), &Network::bridge_port(process), delay, jitter)?);
        Ok(())
    }

    /// Removes all faults, and returns the number of packets that were dropped or delayed.
    pub fn heal(&mut self) -> Result<u64> {
        ensure!(!self.links.is_empty() || !self.relays.is_empty(), "there is no network fault to heal");
        let mut affected = self.dropped_packets()?;
        self.set_link_faults(LinkFaults::default())?;
        for relay in std::mem::take(&mut self.relays) {
            affected += relay.stop()?;
        }
        Ok(affected)
    }

    /// The issuer of the cluster's certificates, or `None` without TLS.
    pub fn auth(&self) -> Option<&AuthenticatedEnv> {
        self.auth.as_ref()
    }

    /// The active link faults.
    pub fn link_faults(&self) -> &LinkFaults {
        &self.links
    }

    /// Returns the number of packets dropped since the faults were last set.
    fn dropped_packets(&self) -> Result<u64> {
        let mut dropped = 0;
        for receiver in self.links.receivers() {
            dropped += links::parse_drop_counts(&self.nft(receiver, &["list", "ruleset"], "")?).iter().sum::<u64>();
        }
        Ok(dropped)
    }

    fn nft(&self, process: ProcessRef, arguments: &[&str], input: &str) -> Result<String> {
        let namespace = self.network.namespace(process);
        let ip_args: Vec<&str> = ["netns", "exec", &namespace, "nft"].iter().chain(arguments).copied().collect();
        run_with_input("ip", &ip_args, input)
    }
}

impl ClusterEnv for FaultyNetwork {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.network.place(process, data_dir)?;
        placement.options.env_vars.extend(self.wrapper.prepare(process, data_dir)?);
        match &mut self.auth {
            Some(auth) => auth.secure(process, data_dir, placement),
            None => Ok(placement),
        }
    }

    fn credentials(&self) -> Option<Credentials> {
        self.auth.as_ref()?.credentials()
    }
}
