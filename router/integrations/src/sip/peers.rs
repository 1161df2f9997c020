//! The configured SIP peers (switches), and their lookup by source address and client certificate.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use axum::http::uri::Authority;
use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::catalog::access::ApiKey;
use dnc_keyring::api_key::read_key;
use dnc_pipeline::PeerState;
use ipnet::IpNet;
use parking_lot::Mutex;

use super::transactions::Transactions;
use super::{REDIRECT, SipSettingsError};
use crate::SipOptions;
use crate::options::{Network, PeerOptions};

pub struct SipPeers(Vec<Arc<SipPeer>>);

/// A configured switch.
pub struct SipPeer {
    pub name: String,
    pub options: PeerOptions,
    pub key: Option<ApiKey>,
    /// The pipeline's per-connection state for this peer's UDP requests, which have no connection.
    pub udp_auth_state: PeerState,
    /// Per peer, so that a busy peer does not evict the transactions of others.
    pub transactions: Mutex<Transactions>,
}

impl SipPeers {
    pub fn load(options: &SipOptions, needs_key: bool) -> Result<Self, SipSettingsError> {
        let mut configured = options.peers.clone();
        if configured.is_empty() {
            let sources = [IpNet::new_assert(Ipv4Addr::LOCALHOST.into(), 8), IpAddr::from(Ipv6Addr::LOCALHOST).into()];
            configured
                .insert("loopback".into(), PeerOptions { sources: sources.map(Network).into(), ..Default::default() });
        }
        let mut peers: Vec<Arc<SipPeer>> = Vec::new();
        for (name, peer) in configured {
            let duplicate = peers.iter().find(|other| are_indistinguishable(&peer, &other.options));
            let duplicate = duplicate.map(|other| format!("it has the same source or certificate as {}", other.name));
            if let Some(problem) = config_problem(&name, &peer, options, needs_key).map(String::from).or(duplicate) {
                return Err(SipSettingsError::Peer(name, problem));
            }
            let key = read_key(&peer.key_file).map_err(|error| SipSettingsError::Key(name.clone(), error))?;
            let (udp_auth_state, transactions) = Default::default();
            peers.push(Arc::new(SipPeer { name, options: peer, key, udp_auth_state, transactions }));
        }
        Ok(Self(peers))
    }

    /// The peer at an address, given the DNS names of its verified certificate. A certificate match takes precedence
    /// over an address match, and a smaller range over a larger one. A tie returns `None`, because the wrong tenant's
    /// opt-outs could make a number CLEAR.
    pub fn find(&self, source: IpAddr, cert_names: &[String]) -> Option<&Arc<SipPeer>> {
        let rank = |peer: &SipPeer| {
            let name = &peer.options.certificate;
            let is_certified = cert_names.iter().any(|dns_name| dns_name.eq_ignore_ascii_case(name));
            Some((is_certified, peer.longest_prefix(source).filter(|_| is_certified || name.is_empty())?))
        };
        let best = self.0.iter().filter_map(|peer| rank(peer)).max()?;
        let mut winners = self.0.iter().filter(|peer| rank(peer) == Some(best));
        winners.next().filter(|_| winners.next().is_none())
    }

    /// Whether an address could be a peer's, with the right certificate.
    pub fn could_match_address(&self, source: IpAddr) -> bool {
        self.0.iter().any(|peer| peer.longest_prefix(source).is_some())
    }
}

impl SipPeer {
    /// The prefix length of the smallest range that contains `source`. A peer with only a certificate matches any
    /// address.
    fn longest_prefix(&self, source: IpAddr) -> Option<u8> {
        let ranges = self.options.sources.iter().filter(|range| range.0.contains(&source.to_canonical()));
        ranges.map(|range| range.0.prefix_len()).max().or(self.options.sources.is_empty().then_some(0))
    }
}

fn are_indistinguishable(a: &PeerOptions, b: &PeerOptions) -> bool {
    a.certificate.eq_ignore_ascii_case(&b.certificate)
        && (a.sources == b.sources || a.sources.iter().any(|range| b.sources.contains(range)))
}

fn config_problem(name: &str, peer: &PeerOptions, options: &SipOptions, needs_key: bool) -> Option<&'static str> {
    let is_host = |host: &str| host.parse::<Authority>().is_ok() && !host.contains(['@', ';', ',']);
    Some(match peer {
        _ if peer.sources.is_empty() && peer.certificate.is_empty() => "set sources, certificate or both",
        _ if !peer.certificate.is_empty() && options.tls_client_ca.as_os_str().is_empty() => {
            "certificate needs sip.tls_client_ca"
        }
        _ if needs_key && peer.key_file.as_os_str().is_empty() => {
            "authentication is required, so set key_file to a file with an API key of the role telephony"
        }
        _ if ![REDIRECT, 404, 503].contains(&peer.clear_status) => "clear_status must be 302, 404 or 503",
        _ if !peer.contact_host.is_empty() && !is_host(&peer.contact_host) => {
            "contact_host must be a host with an optional port, such as carrier.example:5060"
        }
        _ if [name, &peer.brand, &peer.campaign].iter().any(|text| text.len() > MAX_ID_BYTES) => {
            "its name, brand and campaign can each have at most 128 bytes"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn load(peers: Value, needs_key: bool) -> Result<SipPeers, SipSettingsError> {
        SipPeers::load(&serde_json::from_value(json!({"peers": peers, "tls_client_ca": "ca.pem"})).unwrap(), needs_key)
    }

    #[test]
    fn the_most_specific_peer_wins_and_a_tie_has_no_winner() {
        let peers = json!({
            "site": {"sources": ["10.0.0.0/8"]},
            "sbc": {"sources": ["10.0.0.7"]},
            "cloud": {"certificate": "cloud.example"},
            "other": {"certificate": "other.example"},
            "pinned": {"certificate": "pinned.example", "sources": ["192.0.2.0/24"]},
        });
        let peers = load(peers, /* needs_key */ false).unwrap();
        let find = |source: &str, cert_names: &[&str]| {
            let cert_names: Vec<String> = cert_names.iter().map(|name| name.to_string()).collect();
            peers.find(source.parse().unwrap(), &cert_names).map(|peer| peer.name.as_str())
        };
        assert_eq!(find("10.1.1.1", &[]), Some("site"));
        assert_eq!(find("::ffff:10.0.0.7", &[]), Some("sbc"));
        assert_eq!(find("10.0.0.7", &["CLOUD.example"]), Some("cloud"));
        assert_eq!(find("192.0.2.1", &["pinned.example"]), Some("pinned"));
        assert_eq!(find("192.0.2.1", &[]), None);
        assert_eq!(find("198.51.100.1", &["pinned.example"]), None);
        assert_eq!(find("198.51.100.1", &["cloud.example", "other.example"]), None);
        assert_eq!(find("127.0.0.1", &[]), None);
    }

    #[test]
    fn a_peer_that_cannot_work_is_rejected_at_startup() {
        for (peers, needs_key, part) in [
            (json!({"a": {}}), false, "set sources"),
            (json!({"a": {"sources": ["10.0.0.1"]}}), true, "key_file"),
            (json!({"a": {"sources": ["10.0.0.1"], "clear_status": 200}}), false, "clear_status"),
            (json!({"a": {"sources": ["10.0.0.1"], "contact_host": "sip:a@b"}}), false, "contact_host"),
            (json!({"a": {"sources": ["10.0.0.1/8"]}, "b": {"sources": ["10.0.0.0/8", "::1"]}}), false, "same source"),
        ] {
            let error = load(peers, needs_key).err().unwrap().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
