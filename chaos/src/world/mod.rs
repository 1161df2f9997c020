//! The [`Network`] that the cluster lives in, and what is done to it. Start at [`World::new`]; `links` is what can be wrong.

mod links;
mod relay;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::cluster::{Credentials, Guarded, Network, Place, Places, Victim};
use dnc_tests::command::{fed, run};

pub use self::links::{Harm, Links};
use self::relay::{Program, Relay};

/// What is put around a process by others than the network.
pub trait LaunchWrapper {
    /// The variables that a process is started with; called before it is, with its data folder.
    fn dress(&mut self, process: Victim, data: &Path) -> Result<Vec<(String, String)>>;
}

/// Namespaces, the bridge, and what is wrong with the links now.
pub struct World {
    links: Links,
    relay: Option<Program>,
    relays: Vec<Relay>,
    /// Dropped after the relays, which run in it.
    network: Network,
    dress: Box<dyn LaunchWrapper>,
    /// None in the clear.
    guarded: Option<Guarded>,
}

// === impl World ===

impl World {
    /// An empty world: the bridge and the clients' link. An error where namespaces or nftables are not to be had.
    pub fn new(dress: Box<dyn LaunchWrapper>, secured: bool) -> Result<World> {
        run("nft", &["--version"]).context("harm a network: this needs nft")?;
        let guarded = secured.then(Guarded::new).transpose()?;
        Ok(World { links: Links::default(), relay: None, relays: Vec::new(), network: Network::new()?, dress, guarded })
    }

    /// Makes the network as `links` say, and makes sure that it is so.
    pub fn set(&mut self, links: Links) -> Result<()> {
        let mut touched = self.links.receivers();
        touched.extend(links.receivers());
        for receiver in touched {
            let table = links.table(receiver, |of| self.network.host(of));
            self.nft(receiver, &["-f", "-"], &table)?;
            let listed = self.nft(receiver, &["list", "ruleset"], "")?;
            let rules = links::dropped(&listed).len();
            let wanted = links.rules_at(receiver);
            ensure!(rules == wanted, "{rules} rules of {wanted} are in effect at {receiver}");
        }
        self.links = links;
        Ok(())
    }

    /// Whatever a process sends and receives comes later by this much, and by up to `jitter` more.
    pub fn delay(&mut self, process: Victim, delay: Duration, jitter: Duration) -> Result<()> {
        if self.relay.is_none() {
            self.relay = Some(Program::build()?);
        }
        let program = self.relay.as_ref().context("it was built just now")?;
        self.relays.push(Relay::begin(program, &self.network.hub(), &Network::port(process), delay, jitter)?);
        Ok(())
    }

    /// The network is whole again; how many packets were dropped or came late.
    pub fn mend(&mut self) -> Result<u64> {
        ensure!(!self.links.is_whole() || !self.relays.is_empty(), "the network is whole");
        let mut harmed = self.dropped()?;
        self.set(Links::default())?;
        for relay in std::mem::take(&mut self.relays) {
            harmed += relay.end()?;
        }
        Ok(harmed)
    }

    /// What is wrong with the network now.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// How many packets were dropped since the network was set.
    fn dropped(&self) -> Result<u64> {
        let mut dropped = 0;
        for receiver in self.links.receivers() {
            dropped += links::dropped(&self.nft(receiver, &["list", "ruleset"], "")?).iter().sum::<u64>();
        }
        Ok(dropped)
    }

    fn nft(&self, at: Victim, arguments: &[&str], input: &str) -> Result<String> {
        let namespace = self.network.namespace(at);
        let words: Vec<&str> = ["netns", "exec", &namespace, "nft"].iter().chain(arguments).copied().collect();
        fed("ip", &words, input)
    }
}

impl Places for World {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.network.place(process, data)?;
        place.around.variables.extend(self.dress.dress(process, data)?);
        match &mut self.guarded {
            Some(guarded) => guarded.secure(process, data, place),
            None => Ok(place),
        }
    }

    fn credentials(&self) -> Option<Credentials> {
        self.guarded.as_ref()?.credentials()
    }
}
