//! nginx with one worker that returns 204 for every request: a reference for what HTTP/1.1 alone costs.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;

use crate::measure::Rate;
use crate::queries::QueryPool;
use crate::server::{self, Server};
use crate::setup::Transport;
use crate::wrk::{self, Endpoint};

pub struct Nginx {
    plaintext: SocketAddr,
    tls: SocketAddr,
    pub server: Server,
    _dir: TempDir,
}

// === impl Nginx ===

impl Nginx {
    /// Starts nginx in a temporary directory, on free ports.
    pub async fn start() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("dnc-bench-nginx-").tempdir()?;
        let (plaintext, tls) = (dnc_tests::ports::free()?, dnc_tests::ports::free()?);
        let files = server::write_certificate(dir.path())?;
        let (cert, key) = (files.cert.display(), files.key.display());
        // By default nginx closes a connection after 1,000 requests, and writes to system directories.
        let config = format!(
            r#"daemon off; worker_processes 1; pid nginx.pid;
            events {{}}
            http {{
                access_log off; keepalive_requests 1000000000;
                client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
                ssl_protocols TLSv1.3; ssl_certificate "{cert}"; ssl_certificate_key "{key}";
                server {{ listen {plaintext}; listen {tls} ssl; return 204; }}
            }}"#
        );
        std::fs::write(dir.path().join("nginx.conf"), config)?;
        let mut command = Command::new("nginx");
        command.arg("-p").arg(dir.path()).args(["-c", "nginx.conf", "-e", "stderr"]);
        let server = Server::start("nginx", command, plaintext.port()).await?;
        Ok(Self { plaintext, tls, server, _dir: dir })
    }

    /// Measures nginx with the same requests that a router gets.
    pub fn measure(&self, transport: Transport, pool: &mut QueryPool, window: Duration) -> Result<Rate> {
        let address = if transport == Transport::Tls { self.tls } else { self.plaintext };
        wrk::run(address, transport, Endpoint::Static, None, pool, window)
    }
}
