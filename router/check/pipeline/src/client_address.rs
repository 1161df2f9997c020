//! Finds a client's address behind trusted proxies.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

/// Follows `X-Forwarded-For` from the right for as long as a trusted proxy wrote the entry. A client can forge the rest.
pub fn resolve(peer: IpAddr, forwarded_for: Option<&[u8]>, trusted: &[IpNet]) -> IpAddr {
    let mut entries = forwarded_for.unwrap_or_default().rsplit(|byte| *byte == b',');
    let mut address = peer.to_canonical();
    while trusted.iter().any(|network| network.contains(&address))
        && let Some(earlier) = entries.next().and_then(parse)
    {
        address = earlier.to_canonical();
    }
    address
}

/// Some proxies add the port.
fn parse(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim();
    text.parse().or_else(|_| text.parse().map(|socket: SocketAddr| socket.ip())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trusted_proxy_can_name_the_client() {
        let trusted = ["10.0.0.0/8".parse().expect("a network")];
        for (peer, header, expected) in [
            ("192.0.2.1", "198.51.100.7", "192.0.2.1"),
            ("10.0.0.1", "203.0.113.9, 198.51.100.7", "198.51.100.7"),
            ("::ffff:10.0.0.1", "198.51.100.7:5060, 10.0.0.2", "198.51.100.7"),
            ("10.0.0.1", "[2001:db8::1]:443", "2001:db8::1"),
            ("10.0.0.1", "198.51.100.7, unknown", "10.0.0.1"),
            ("10.0.0.1", "", "10.0.0.1"),
        ] {
            let address = resolve(peer.parse().expect("an address"), Some(header.as_bytes()), &trusted);
            assert_eq!(address.to_string(), expected, "{header}");
        }
    }
}
