//! Binds listening sockets before a server starts, so that a port conflict is reported first.

use std::io;
use std::net::{SocketAddr, TcpListener};

use anyhow::{Context, Result};

use crate::config::Setting;

pub struct BoundSocket {
    /// The socket, in non-blocking mode as tokio requires.
    pub listener: TcpListener,
    /// The local address, with the assigned port if port 0 was requested.
    pub address: SocketAddr,
}

/// Raises the open file limit to the hard limit. Shells default to 1,024, and each event subscriber uses one
/// descriptor.
pub fn raise_open_file_limit() {
    use nix::sys::resource::{Resource::RLIMIT_NOFILE, getrlimit, setrlimit};
    // Best effort: on failure, the current limit stays.
    let _ = getrlimit(RLIMIT_NOFILE).and_then(|(_, hard_limit)| setrlimit(RLIMIT_NOFILE, hard_limit, hard_limit));
}

/// Binds `address` (`host:port`; port 0 picks a free port). The error names `setting` as the way to change it.
pub fn bind(setting: Setting, address: &str) -> Result<BoundSocket> {
    bind_nonblocking(address).map_err(|error| {
        let reason = match error.kind() {
            io::ErrorKind::AddrInUse => "the address is in use by another process".to_owned(),
            _ => error.to_string(),
        };
        anyhow::anyhow!("cannot listen on `{address}`: {reason}; change it with {setting}")
    })
}

/// Binds a free port on loopback.
pub fn bind_loopback() -> Result<BoundSocket> {
    bind_nonblocking("127.0.0.1:0").context("failed to listen on loopback")
}

fn bind_nonblocking(address: &str) -> io::Result<BoundSocket> {
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let address = listener.local_addr()?;
    Ok(BoundSocket { listener, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_conflict_error_names_address_and_setting() {
        let existing = bind_loopback().unwrap();
        let address = existing.address.to_string();
        let error = bind(Setting("grpc_listen"), &address).err().unwrap().to_string();
        assert!(error.contains(&address), "{error}");
        assert!(error.contains("another process"), "{error}");
        assert!(error.contains("--grpc-listen, DNC_GRPC_LISTEN or `grpc_listen`"), "{error}");
    }
}
