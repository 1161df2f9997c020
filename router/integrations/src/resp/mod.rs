//! The Redis protocol, for dialers that keep a DNC set in Redis.
//!
//! `connection` reads commands and writes replies. Consecutive checks in a pipeline become one lookup (`checks`), and a
//! single check shares its lookup with other connections. `session` has the login and all other commands. Nothing here
//! deletes an opt-out.

mod checks;
mod connection;
mod session;
#[cfg(test)]
mod tests;

use std::io;
use std::net::TcpListener;

use dnc_tls::{PortKind, Tls};
use futures::future::BoxFuture;

use self::connection::Connection;
use crate::Integrations;

/// The server of the Redis protocol.
pub struct RespServer;

impl RespServer {
    /// Serves until the router shuts down, and then finishes the commands in progress.
    pub fn run(integrations: Integrations, listener: TcpListener, tls: Tls) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let serve = |socket, _, peer| {
                let (integrations, tls) = (integrations.clone(), tls.clone());
                async move {
                    // Redis clients send no ALPN, so the HTTP port's configuration suits them.
                    let Some(socket) = tls.accept(socket, PortKind::Http).await else { return Ok(()) };
                    Connection::new(integrations, peer, socket).serve().await
                }
            };
            integrations.accept(listener, |_| true, serve).await
        })
    }
}
