//! Restricts where webhooks may be sent, to prevent server-side request forgery (SSRF).
//!
//! Tenants choose the URLs, and must not use them to reach internal hosts through the router. Only public addresses
//! over TLS are allowed, unless an operator allowlists a network. An IP address in a URL is checked directly. A
//! hostname is checked in the DNS resolver, so the check applies to the addresses that are actually connected to.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_remote::http_cause;
use ipnet::IpNet;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, RequestBuilder, Url, redirect};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_URL_BYTES: usize = 1_024;
const NOT_ALLOWED: &str = "must be an https:// URL with a public address, unless its network is listed in the router \
    setting events.private_targets, or for this tenant in events.tenant_targets";

/// Ranges that are not globally reachable according to IANA's special-purpose registries, plus IPv6 ranges that tunnel
/// to IPv4.
static NON_PUBLIC_NETWORKS: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 \
     192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3 \
     ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16 3fff::/20"
        .split_whitespace()
        .map(|network| network.parse().expect("a network"))
        .collect()
});

/// An address policy and a lazily built HTTP client for each scheme: HTTPS first, then HTTP.
pub struct TargetClients([(AddressPolicy, OnceLock<Result<Client, String>>); 2]);

/// The IP addresses that an HTTP client may connect to.
#[derive(Clone)]
struct AddressPolicy {
    allowlist: Arc<[IpNet]>,
    allow_public: bool,
}

// === impl TargetClients ===

impl TargetClients {
    /// Allows public addresses over HTTPS, and the networks in `allowlist` over either scheme.
    pub fn new(allowlist: &[IpNet]) -> TargetClients {
        TargetClients(
            [true, false]
                .map(|allow_public| (AddressPolicy { allowlist: allowlist.into(), allow_public }, OnceLock::new())),
        )
    }

    /// Parses and validates a target URL. A hostname's addresses are checked later, each time it is resolved.
    pub fn parse_url(&self, url: &str) -> Result<Url, InvalidField> {
        self.parse_url_field("url", url)
    }

    /// Like [`Self::parse_url`], but reports errors for the request field `field`.
    pub fn parse_url_field(&self, field: &'static str, url: &str) -> Result<Url, InvalidField> {
        InvalidField::check_len(field, url, MAX_URL_BYTES)?;
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| InvalidField::new(field, "must be a URL, such as https://crm.example/dnc"))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(InvalidField::new(
                field,
                "must not contain a username or password; requests are signed instead",
            ));
        }
        let (policy, _) = self.for_scheme(&url);
        let is_allowed = match url.host_str().unwrap_or_default().trim_matches(['[', ']']).parse() {
            Ok(address) => policy.allows(address),
            Err(_) => policy.allow_public || !policy.allowlist.is_empty(),
        };
        if is_allowed { Ok(url) } else { Err(InvalidField::new(field, NOT_ALLOWED)) }
    }

    /// Starts building a POST request. Fails if the URL is not allowed or the client cannot be built.
    pub fn post(&self, url: &str) -> Result<RequestBuilder, String> {
        let url = self.parse_url(url).map_err(|error| error.to_string())?;
        let (policy, client) = self.for_scheme(&url);
        let client = client.get_or_init(|| {
            // The crypto provider is process-wide. An error only means that the same one is already installed.
            let _ = rustls::crypto::ring::default_provider().install_default();
            let client =
                Client::builder().user_agent(concat!("dnc/", env!("CARGO_PKG_VERSION"))).timeout(REQUEST_TIMEOUT);
            // A proxy or a redirect would bypass the resolver's address check.
            client
                .no_proxy()
                .redirect(redirect::Policy::none())
                .dns_resolver(policy.clone())
                .build()
                .map_err(http_cause)
        });
        client.as_ref().map(|client| client.post(url)).map_err(Clone::clone)
    }

    /// Resolves a host for another protocol, under the same rules. Connect to the result, and not to the name.
    pub async fn resolve(&self, host: &str, uses_tls: bool) -> Result<Vec<IpAddr>, String> {
        let found = tokio::net::lookup_host((host, 0)).await.map_err(|error| error.to_string())?;
        let (policy, _) = &self.0[usize::from(!uses_tls)];
        Ok(found.map(|address| address.ip()).filter(|address| policy.allows(*address)).collect())
    }

    fn for_scheme(&self, url: &Url) -> &(AddressPolicy, OnceLock<Result<Client, String>>) {
        &self.0[usize::from(url.scheme() != "https")]
    }
}

// === impl AddressPolicy ===

impl AddressPolicy {
    fn allows(&self, address: IpAddr) -> bool {
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address.to_canonical()));
        is_in(&self.allowlist) || (self.allow_public && !is_in(&NON_PUBLIC_NETWORKS))
    }
}

impl Resolve for AddressPolicy {
    fn resolve(&self, name: Name) -> Resolving {
        let policy = self.clone();
        Box::pin(async move {
            let resolved = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let resolved: Vec<SocketAddr> = resolved.filter(|resolved| policy.allows(resolved.ip())).collect();
            if resolved.is_empty() {
                return Err(InvalidField::new("url", NOT_ALLOWED).into());
            }
            Ok(Box::new(resolved.into_iter()) as Addrs)
        })
    }
}
