//! A virtual network for a test cluster: one network namespace per process, joined by a bridge.
//!
//! The bridge has its own namespace (the hub), so that the host's packet filter and routes do not affect it. One veth
//! link connects it to the clients, which run in this program's namespace. All names share one prefix, everything is
//! deleted when the [`Network`] is dropped, and no packet leaves the network.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use anyhow::{Context, Result};

use super::{ClusterEnv, Placement, ProcessRef};
use crate::command::run;
use crate::process::{ProcessOptions, Role};

/// Ports can be fixed, because each process has its own IP address.
const GRPC_PORT: u16 = 7_400;
const ROUTER_BASE_PORT: u16 = 7_500;
const RAFT_PORT: u16 = 7_401;
const HTTP_PORT: u16 = 7_402;

/// The last octet of the clients' address.
const CLIENT_HOST: u8 = 1;
/// The last octet of the first process's address.
const FIRST_PROCESS_HOST: u8 = 10;

/// The namespaces and their bridge.
pub struct Network {
    /// Also the name of the clients' network interface, so it is limited to 15 characters.
    prefix: String,
    subnet: [u8; 3],
    hosts: BTreeMap<ProcessRef, Ipv4Addr>,
}

// === impl Network ===

impl Network {
    /// Creates a network with only the bridge and the clients' link. Requires root.
    pub fn new() -> Result<Network> {
        let subnet = free_subnet()?;
        let prefix = format!("dncx{}-{}", std::process::id(), subnet[2]);
        let network = Network { prefix, subnet, hosts: BTreeMap::new() };
        network.build().context("create network namespaces (requires root and the ip command)")?;
        Ok(network)
    }

    fn build(&self) -> Result<()> {
        let (hub, client_link) = (self.hub(), self.prefix.clone());
        run("ip", &["netns", "add", &hub])?;
        run("ip", &["-n", &hub, "link", "add", "bridge", "type", "bridge"])?;
        run("ip", &["-n", &hub, "link", "set", "bridge", "up"])?;
        run("ip", &["link", "add", &client_link, "type", "veth", "peer", "name", "clients", "netns", &hub])?;
        run("ip", &["-n", &hub, "link", "set", "clients", "master", "bridge", "up"])?;
        let address = format!("{}/24", self.address(CLIENT_HOST));
        run("ip", &["addr", "add", &address, "dev", &client_link])?;
        run("ip", &["link", "set", &client_link, "up"])?;
        Ok(())
    }

    /// The namespace of the bridge.
    pub fn hub(&self) -> String {
        format!("{}-hub", self.prefix)
    }

    fn address(&self, host: u8) -> Ipv4Addr {
        let [a, b, c] = self.subnet;
        Ipv4Addr::new(a, b, c, host)
    }

    pub fn namespace(&self, process: ProcessRef) -> String {
        format!("{}-{}{}", self.prefix, process.role.as_str(), process.index)
    }

    /// The IP address of a process. Panics if it was not placed on this network.
    pub fn host(&self, process: ProcessRef) -> Ipv4Addr {
        self.hosts[&process]
    }

    /// The name of the bridge's end of a process's veth link.
    pub fn bridge_port(process: ProcessRef) -> String {
        format!("{}{}", process.role.as_str(), process.index)
    }
}

impl ClusterEnv for Network {
    fn place(&mut self, process: ProcessRef, _: &Path) -> Result<Placement> {
        let host = FIRST_PROCESS_HOST + u8::try_from(self.hosts.len()).context("too many processes for the subnet")?;
        let (address, namespace, hub) = (self.address(host), self.namespace(process), self.hub());
        let port = Network::bridge_port(process);
        run("ip", &["netns", "add", &namespace])?;
        self.hosts.insert(process, address);
        run("ip", &["-n", &hub, "link", "add", &port, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
        run("ip", &["-n", &hub, "link", "set", &port, "master", "bridge", "up"])?;
        run("ip", &["-n", &namespace, "addr", "add", &format!("{address}/24"), "dev", "eth0"])?;
        run("ip", &["-n", &namespace, "link", "set", "lo", "up"])?;
        run("ip", &["-n", &namespace, "link", "set", "eth0", "up"])?;
        let with_port = |port| SocketAddr::from((address, port));
        // Plaintext is safe, because the network is local to this machine.
        let env_vars = vec![("DNC_INSECURE".into(), "true".into())];
        let options = ProcessOptions { namespace: Some(namespace), env_vars, cores: Vec::new() };
        // A router is identified by its host name and gRPC port. All share one host name here, so their ports must
        // differ.
        let grpc = if process.role == Role::Router { ROUTER_BASE_PORT + u16::from(host) } else { GRPC_PORT };
        Ok(Placement { grpc: with_port(grpc), http: with_port(HTTP_PORT), raft: with_port(RAFT_PORT), options })
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // Deleting the hub would also remove the clients' link, but too late: namespaces are torn down asynchronously.
        let _ = run("ip", &["link", "del", &self.prefix]);
        for &process in self.hosts.keys() {
            let _ = run("ip", &["netns", "del", &self.namespace(process)]);
        }
        let _ = run("ip", &["netns", "del", &self.hub()]);
    }
}

/// Finds a private /24 subnet that this machine has no route to.
fn free_subnet() -> Result<[u8; 3]> {
    let routes = run("ip", &["-4", "route", "show", "table", "all"])?;
    let free = (0..=255).map(|last| [10, 213, last]).find(|[a, b, c]| !routes.contains(&format!("{a}.{b}.{c}.")));
    free.context("all of 10.213.0.0/16 is in use")
}
