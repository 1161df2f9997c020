//! Where webhooks may be sent. Tenants choose the URLs, and must not reach by them what only the router can: so public addresses alone,
//! over TLS, unless an operator names a network. The addresses that are checked are those that are connected to.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_remote::http_cause;
use ipnet::IpNet;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, RequestBuilder, Url, redirect};

/// Time for one request.
const LIMIT: Duration = Duration::from_secs(15);
const MAX_URL: usize = 1_024;
const NOT_ALLOWED: &str = "must be an https:// URL with a public address, unless its network is listed in the router \
    setting events.private_targets";

/// What is not reachable from everywhere, by IANA's registries of special addresses; with tunnels that lead to IPv4.
static SPECIAL: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 \
     192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3 \
     ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 2002::/16 3fff::/20"
        .split_whitespace()
        .map(|network| network.parse().expect("a network"))
        .collect()
});

/// What may be reached with TLS, and what without.
pub struct Targets([(Allowed, OnceLock<Result<Client, String>>); 2]);

/// Which addresses.
#[derive(Clone)]
struct Allowed {
    named: Arc<[IpNet]>,
    public: bool,
}

// === impl Targets ===

impl Targets {
    /// Public addresses, and these networks.
    pub fn new(named: &[IpNet]) -> Targets {
        Targets([true, false].map(|public| (Allowed { named: named.into(), public }, OnceLock::new())))
    }

    /// Reads a URL. Where a name leads is looked at each time that it is resolved.
    pub fn read(&self, url: &str) -> Result<Url, Invalid> {
        self.read_as("url", url)
    }

    /// The same for another field of a request.
    pub fn read_as(&self, field: &'static str, url: &str) -> Result<Url, Invalid> {
        Invalid::limit(field, url, MAX_URL)?;
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| Invalid::new(field, "must be a URL, such as https://crm.example/dnc"))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(Invalid::new(field, "must not contain a username or password; requests are signed instead"));
        }
        let (allowed, _) = self.of(&url);
        let is_allowed = match url.host_str().unwrap_or_default().trim_matches(['[', ']']).parse() {
            Ok(address) => allowed.has(address),
            Err(_) => allowed.public || !allowed.named.is_empty(),
        };
        if is_allowed { Ok(url) } else { Err(Invalid::new(field, NOT_ALLOWED)) }
    }

    /// Begins a request, or says why there can be none.
    pub fn post(&self, url: &str) -> Result<RequestBuilder, String> {
        let url = self.read(url).map_err(|why| why.to_string())?;
        let (allowed, client) = self.of(&url);
        let client = client.get_or_init(|| {
            // One TLS library for the process; a second installation is the same one.
            let _ = rustls::crypto::ring::default_provider().install_default();
            let client = Client::builder().user_agent(concat!("dnc/", env!("CARGO_PKG_VERSION"))).timeout(LIMIT);
            // A proxy or a redirect would lead past the resolver.
            client
                .no_proxy()
                .redirect(redirect::Policy::none())
                .dns_resolver(allowed.clone())
                .build()
                .map_err(http_cause)
        });
        client.as_ref().map(|client| client.post(url)).map_err(Clone::clone)
    }

    fn of(&self, url: &Url) -> &(Allowed, OnceLock<Result<Client, String>>) {
        &self.0[usize::from(url.scheme() != "https")]
    }
}

// === impl Allowed ===

impl Allowed {
    fn has(&self, address: IpAddr) -> bool {
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&address.to_canonical()));
        is_in(&self.named) || (self.public && !is_in(&SPECIAL))
    }
}

impl Resolve for Allowed {
    fn resolve(&self, name: Name) -> Resolving {
        let allowed = self.clone();
        Box::pin(async move {
            let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let found: Vec<SocketAddr> = found.filter(|found| allowed.has(found.ip())).collect();
            if found.is_empty() {
                return Err(Invalid::new("url", NOT_ALLOWED).into());
            }
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}
