//! The settings of the integrations.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use dnc_wire::dialed::DialPrefix;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// Settings of the HTTP integrations, and settings shared by all integrations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct IntegrationOptions {
    /// Whether the REST port also serves the HTTP integrations.
    pub on_rest_port: bool,
    /// Whether the integrations' own port uses the router's certificate, if it has one.
    pub tls: bool,
    /// Timeout for a per-call check, in milliseconds.
    pub timeout_ms: u64,
    /// Whether `/pdnc` may remove opt-outs.
    pub allow_removal: bool,
}

/// Settings of the Redis protocol listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RespOptions {
    /// Whether the listener uses the router's certificate, if it has one.
    pub tls: bool,
    /// The Redis key names that refer to the DNC set.
    pub sets: Vec<String>,
    /// The prefixes to strip from numbers.
    pub dial_prefixes: Vec<DialPrefix>,
}

/// Settings of the SIP redirect server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SipOptions {
    /// The allowed switches, by name. If empty, only loopback is allowed.
    pub peers: BTreeMap<String, PeerOptions>,
    /// The certificate chain for SIP over TLS.
    pub tls_cert: PathBuf,
    /// The private key of `tls_cert`.
    pub tls_key: PathBuf,
    /// The CAs of client certificates.
    pub tls_client_ca: PathBuf,
}

/// The settings of a SIP peer: one switch, or a group of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PeerOptions {
    /// The peer's source addresses.
    pub sources: Vec<Network>,
    /// A DNS name in the peer's client certificate.
    pub certificate: String,
    /// The peer's tenant, if the API key does not determine one.
    pub tenant: String,
    /// The file with the API key under which the peer's calls are checked.
    pub key_file: PathBuf,
    /// The brand of the peer's calls.
    pub brand: String,
    /// The campaign of the peer's calls.
    pub campaign: String,
    /// The prefixes to strip from numbers.
    pub dial_prefixes: Vec<DialPrefix>,
    /// The host and port in a redirect's Contact; empty for the sender's own address.
    pub contact_host: String,
    /// The status code for CLEAR.
    pub clear_status: u16,
}

/// An IP address or a CIDR range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Network(pub IpNet);

impl Default for IntegrationOptions {
    fn default() -> Self {
        // `timeout_ms` is below 1 second, because switches wait that long, and some allow the call after a timeout.
        Self { on_rest_port: false, tls: true, timeout_ms: 800, allow_removal: false }
    }
}

impl Default for RespOptions {
    fn default() -> Self {
        Self { tls: true, sets: vec!["dnc".into()], dial_prefixes: Vec::new() }
    }
}

impl Default for PeerOptions {
    fn default() -> Self {
        Self {
            sources: Vec::new(),
            certificate: String::new(),
            tenant: String::new(),
            key_file: PathBuf::new(),
            brand: String::new(),
            campaign: String::new(),
            dial_prefixes: Vec::new(),
            contact_host: String::new(),
            clear_status: 302,
        }
    }
}

impl TryFrom<String> for Network {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        let error = |_| format!("invalid source `{text}`: expected an IP address or a range such as 10.0.0.0/24");
        network.map(|network| Self(network.trunc())).map_err(error)
    }
}

impl From<Network> for String {
    fn from(network: Network) -> String {
        network.0.to_string()
    }
}
