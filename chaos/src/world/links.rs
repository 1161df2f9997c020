//! Describes network faults and renders them as nftables rules. Does no I/O.
//!
//! A fault applies to packets from one process to another, and is enforced at the receiver. Each process therefore has
//! its own table, and a two-way partition consists of two one-way faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use dnc_tests::cluster::ProcessRef;

/// The name of the table in each namespace.
pub const TABLE: &str = "chaos";

/// A fault that affects packets from one process to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// Drops all packets.
    Cut,
    /// Drops this percentage of packets.
    Loss(u32),
}

/// The active faults, keyed by sender and receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LinkFaults(BTreeMap<(ProcessRef, ProcessRef), LinkFault>);

// === impl LinkFaults ===

impl LinkFaults {
    /// Applies `fault` to the links from each process in `from` to each process in `to`.
    pub fn insert(&mut self, from: &[ProcessRef], to: &[ProcessRef], fault: LinkFault) {
        let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (*from, *to)));
        self.0.extend(pairs.filter(|(from, to)| from != to).map(|pair| (pair, fault)));
    }

    /// Returns the processes that have a fault on an incoming link.
    pub fn receivers(&self) -> BTreeSet<ProcessRef> {
        self.0.keys().map(|(_, to)| *to).collect()
    }

    /// Returns whether there are no faults.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// How many rules there are at one receiver.
    pub fn rules_at(&self, receiver: ProcessRef) -> usize {
        self.0.keys().filter(|(_, to)| *to == receiver).count()
    }

    /// Returns an nftables script that atomically replaces the receiver's table.
    pub fn nft_script(&self, receiver: ProcessRef, address: impl Fn(ProcessRef) -> Ipv4Addr) -> String {
        let mut text = format!("add table ip {TABLE}\ndelete table ip {TABLE}\n");
        let mut rules = String::new();
        for ((from, _), fault) in self.0.iter().filter(|((_, to), _)| *to == receiver) {
            let chance = match fault {
                LinkFault::Cut => String::new(),
                LinkFault::Loss(percent) => format!("numgen random mod 100 < {percent} "),
            };
            rules.push_str(&format!("    ip saddr {} {chance}counter drop\n", address(*from)));
        }
        if !rules.is_empty() {
            text.push_str(&format!(
                "table ip {TABLE} {{\n  chain arriving {{\n    type filter hook input priority 0; policy accept;\n{rules}  }}\n}}\n"
            ));
        }
        text
    }
}

/// Parses the output of `nft list ruleset` into the number of packets that each rule has dropped.
pub fn parse_drop_counts(ruleset: &str) -> Vec<u64> {
    let parse_counter =
        |line: &str| line.split_once("counter packets ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
    ruleset.lines().filter_map(parse_counter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_tests::process::Role;

    fn node(index: usize) -> ProcessRef {
        ProcessRef { role: Role::Node, index }
    }

    fn address(process: ProcessRef) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 0, u8::try_from(process.index).expect("the index should fit in a byte"))
    }

    #[test]
    fn one_way_cut_is_enforced_only_at_receivers() {
        let mut links = LinkFaults::default();
        links.insert(&[node(0)], &[node(1), node(2)], LinkFault::Cut);
        assert_eq!(links.receivers(), [node(1), node(2)].into());
        assert!(links.nft_script(node(1), address).contains("ip saddr 10.0.0.0 counter drop"));
        assert!(!links.nft_script(node(0), address).contains("drop"));
        assert_eq!((links.rules_at(node(0)), links.rules_at(node(1))), (0, 1));
    }

    #[test]
    fn process_is_not_cut_off_from_itself() {
        let mut links = LinkFaults::default();
        links.insert(&[node(0), node(1)], &[node(0), node(1)], LinkFault::Cut);
        assert_eq!(links.rules_at(node(0)), 1);
    }

    #[test]
    fn loss_drops_a_percentage() {
        let mut links = LinkFaults::default();
        links.insert(&[node(0)], &[node(1)], LinkFault::Loss(5));
        assert!(links.nft_script(node(1), address).contains("numgen random mod 100 < 5 counter drop"));
    }

    #[test]
    fn parses_rule_counters() {
        let ruleset = "table ip chaos {\n chain arriving {\n type filter hook input priority filter; policy accept;\n \
                      ip saddr 10.0.0.1 counter packets 12 bytes 720 drop\n ip saddr 10.0.0.2 counter packets 0 bytes 0 drop\n }\n}\n";
        assert_eq!(parse_drop_counts(ruleset), [12, 0]);
    }
}
